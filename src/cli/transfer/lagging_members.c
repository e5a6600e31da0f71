/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/lagging_members.h"

#include "os/text.h"

#define WAIT_MS 2000

/* The value in an array of names and values, or an empty one. */
static const redisReply *value_of(const redisReply *map, const char *name)
{
    static const redisReply absent = { 0 };
    for (size_t i = 0; map && i + 1 < map->elements; i += 2)
        if (bytes_equal(redis_reply_bytes(map->element[i]), bytes_of_text(name))) return map->element[i + 1];
    return &absent;
}

static bool has_state(const redisReply *member, const char *state)
{
    return bytes_equal(redis_reply_bytes(value_of(member, "state")), bytes_of_text(state));
}

static redisReply *read_cluster(struct pipeline *node, size_t shard)
{
    pipeline_shard_command(node, shard, "QUIPU.CLUSTER", 0);
    return pipeline_expect(node, "QUIPU.CLUSTER", REDIS_REPLY_ARRAY);
}

/* A member that has just been cut off still seems to be alive. */
static bool live_peers_confirm(struct pipeline *node, size_t shard)
{
    redisReply *cluster = read_cluster(node, shard);
    const redisReply *members = value_of(cluster, "members");
    int64_t peers = -1, confirmed = 0;
    for (size_t i = 0; i < members->elements; i++) peers += has_state(members->element[i], "alive");
    freeReplyObject(cluster);
    if (peers <= 0) return true;
    pipeline_shard_command(node, shard, "WAIT", 2);
    pipeline_integer(node, peers);
    pipeline_integer(node, WAIT_MS);
    return pipeline_expect_integer(node, "WAIT", &confirmed) && confirmed >= peers;
}

void lagging_members_warn(struct pipeline *node, const struct output *out)
{
    for (size_t shard = 0; shard < pipeline_shard_count(node); shard++) {
        const bool is_confirmed = live_peers_confirm(node, shard);
        redisReply *cluster = read_cluster(node, shard);
        const redisReply *members = value_of(cluster, "members");
        for (size_t i = 0; i < members->elements; i++) {
            const redisReply *m = members->element[i];
            const bool lags = !is_confirmed && value_of(m, "lag_ms")->integer >= WAIT_MS / 2;
            char name[300];
            if (has_state(m, "left") || (has_state(m, "alive") && !lags)) continue;
            text_show(redis_reply_bytes(value_of(m, "node")), name, sizeof name);
            output_error(out,
                         "warning: the member %s is unreachable or behind; until it has caught up, an imported event "
                         "or budget step that is sent to it again counts twice",
                         name);
        }
        freeReplyObject(cluster);
    }
    if (node->failed) output_error(out, "warning: some members may lack the imported keys: %s", node->failure.text);
}
