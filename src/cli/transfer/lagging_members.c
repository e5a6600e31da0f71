/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/lagging_members.h"

#include "os/text.h"

#define WAIT_MS 2000

static const redisReply *read_members(struct pipeline *node, size_t shard)
{
    pipeline_shard_command(node, shard, "QUIPU.CLUSTER", 0);
    return redis_reply_field(pipeline_expect(node, "QUIPU.CLUSTER", REDIS_REPLY_ARRAY), "members");
}

/* A member that has just been cut off still seems to be alive. */
static bool live_peers_confirm(struct pipeline *node, size_t shard)
{
    const redisReply *members = read_members(node, shard);
    int64_t peers = -1, confirmed = 0;
    for (size_t i = 0; i < members->elements; i++) peers += redis_reply_field_is(members->element[i], "state", "alive");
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
        const redisReply *members = read_members(node, shard);
        for (size_t i = 0; i < members->elements; i++) {
            const redisReply *m = members->element[i];
            const bool lags = !is_confirmed && redis_reply_field(m, "lag_ms")->integer >= WAIT_MS / 2;
            char name[300];
            if (redis_reply_field_is(m, "state", "left") || (redis_reply_field_is(m, "state", "alive") && !lags))
                continue;
            text_show(redis_reply_bytes(redis_reply_field(m, "node")), name, sizeof name);
            output_error(out,
                         "warning: the member %s is unreachable or behind; until it has caught up, an imported event "
                         "or budget step that is sent to it again counts twice",
                         name);
        }
    }
    if (node->failed) output_error(out, "warning: some members may lack the imported keys: %s", node->failure.text);
}
