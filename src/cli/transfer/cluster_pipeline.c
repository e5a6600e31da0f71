/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/cluster_pipeline.h"

#include "cli/ask.h"
#include "cli/nodes.h"
#include "cli/shard_set.h"
#include "cli/transfer/redis_status.h"
#include "resp/commands/counter.h"

#define PROXY_TIMEOUT_MS 2000

/* An HTTP proxy need not pass the route. A sharded cluster then refuses the keys of other shards. */
static bool proxy_shows_shards(const struct options *o)
{
    json_t *map = ask_quietly(&o->node, &o->caller, "/v1/shards", PROXY_TIMEOUT_MS, NULL);
    const bool is_sharded = json_array_size(json_object_get(map, "shards")) > 1;
    json_decref(map);
    return is_sharded;
}

bool cluster_pipeline_open(struct pipeline *p, const struct options *o, const struct output *out,
                           const struct endpoint *node, uint32_t reply_timeout_ms)
{
    if (!spans_shards(o)) {
        struct redis_status status = { 0 };
        struct options seed = *o;
        seed.node = *node;
        const struct pipeline_target target = { node, &o->caller, .reply_timeout_ms = reply_timeout_ms };
        const bool is_open = pipeline_open(p, &target) && redis_status_read(&status, p);
        if (!(is_open ? status.is_sharded : p->needs_http && proxy_shows_shards(&seed))) return is_open;
        pipeline_close(p);
        if (!ask_shards(&seed, out, 0) || !spans_shards(o))
            return pipeline_fail(p, "cannot find the shards of %s", node->text);
    }
    return pipeline_open_shards(p, o, reply_timeout_ms);
}

struct failover failover_start(const struct options *o)
{
    struct failover f = { .node = o->node };
    while (f.index + 1 < o->nodes_count && strcmp(nodes_at(o, f.index).text, f.node.text) != 0) f.index++;
    return f;
}

void failover_next(struct failover *f, const struct options *o, const struct pipeline *failed)
{
    if (spans_shards(o))
        o->shards->items[failed->last_shard].preferred++;
    else if (o->nodes_count > 1)
        f->node = nodes_at(o, ++f->index);
}

bool failover_is_due(const redisReply *reply)
{
    if (!redis_reply_is_error(reply, "")) return false;
    return redis_reply_is_error(reply, "LOADING") || redis_reply_is_error(reply, "MISCONF") ||
           strstr(reply->str, refusal_text(ERR_CLOSED)) || strstr(reply->str, refusal_text(ERR_FENCED));
}
