/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/lagging_members.h"

#include "os/text.h"

#include <stdio.h>

#define WAIT_MS 2000
#define WAIT_FOR_ALL_MS 10000 /* longer than a restarted member takes to reconnect */

static const redisReply *read_members(struct pipeline *node, size_t shard)
{
    pipeline_shard_command(node, shard, "QUIPU.CLUSTER", 0);
    return redis_reply_field(pipeline_expect(node, "QUIPU.CLUSTER", REDIS_REPLY_ARRAY), "members");
}

enum wanted_peers { PEERS_ONE, PEERS_ALIVE, PEERS_ALL };

/* A member that has just been cut off still seems to be alive, so only WAIT shows that it has the writes. */
static bool peers_confirm(struct pipeline *node, size_t shard, enum wanted_peers wanted, int64_t timeout_ms)
{
    const bool only_alive = wanted == PEERS_ALIVE;
    const redisReply *members = read_members(node, shard);
    int64_t peers = -1, confirmed = 0;
    for (size_t i = 0; i < members->elements; i++)
        peers += redis_reply_field_is(members->element[i], "state", only_alive ? "alive" : "left") == only_alive;
    if (peers <= 0) return !node->failed;
    if (wanted == PEERS_ONE) peers = 1;
    pipeline_shard_command(node, shard, "WAIT", 2);
    pipeline_integer(node, peers);
    pipeline_integer(node, timeout_ms);
    return pipeline_expect_integer(node, "WAIT", &confirmed) && confirmed >= peers;
}

static bool lags(const redisReply *member, bool is_confirmed)
{
    if (!redis_reply_field_is(member, "state", "alive")) return !redis_reply_field_is(member, "state", "left");
    return !is_confirmed && redis_reply_field(member, "lag_ms")->integer >= WAIT_MS / 2;
}

bool lagging_members_await_all(struct pipeline *node, size_t shard, char ret_name[MEMBER_NAME_BYTES])
{
    if (peers_confirm(node, shard, PEERS_ALL, WAIT_FOR_ALL_MS)) return true;
    const redisReply *members = read_members(node, shard);
    snprintf(ret_name, MEMBER_NAME_BYTES, "that lags in quipu status");
    for (size_t i = 0; i < members->elements; i++) {
        if (lags(members->element[i], false))
            text_show(redis_reply_bytes(redis_reply_field(members->element[i], "node")), ret_name, MEMBER_NAME_BYTES);
    }
    return false;
}

bool lagging_members_await_one(struct pipeline *node)
{
    for (size_t shard = 0; shard < pipeline_shard_count(node); shard++)
        if (!peers_confirm(node, shard, PEERS_ONE, WAIT_MS)) return false;
    return true;
}

void lagging_members_warn(struct pipeline *node, const struct output *out)
{
    for (size_t shard = 0; shard < pipeline_shard_count(node); shard++) {
        const bool is_confirmed = peers_confirm(node, shard, PEERS_ALIVE, WAIT_MS);
        const redisReply *members = read_members(node, shard);
        for (size_t i = 0; i < members->elements; i++) {
            const redisReply *m = members->element[i];
            char name[MEMBER_NAME_BYTES];
            if (!lags(m, is_confirmed)) continue;
            text_show(redis_reply_bytes(redis_reply_field(m, "node")), name, sizeof name);
            output_error(out,
                         "warning: the member %s is unreachable or behind; until it has caught up, an imported event "
                         "or budget step that is sent to it again counts twice",
                         name);
        }
    }
    if (node->failed) output_error(out, "warning: some members may lack the imported keys: %s", node->failure.text);
}
