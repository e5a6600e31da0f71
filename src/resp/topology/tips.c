/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/topology/tips.h"

#include "resp/shared.h"

#define ALL_NODES "request_policy:all_nodes"
#define ALL_SHARDS "request_policy:all_shards"
#define MULTI_SHARD "request_policy:multi_shard"
#define ALL_SUCCEEDED "response_policy:all_succeeded"
#define SUM "response_policy:agg_sum"
#define MINIMUM "response_policy:agg_min"
#define SPECIAL "response_policy:special"

static const struct {
    const char *name, *request, *response; /* response NULL: the default */
} policies[] = {
    { "acl|save", ALL_NODES, ALL_SUCCEEDED },
    { "client|setinfo", ALL_NODES, ALL_SUCCEEDED },
    { "client|setname", ALL_NODES, ALL_SUCCEEDED },
    { "config|resetstat", ALL_NODES, ALL_SUCCEEDED },
    { "config|rewrite", ALL_NODES, ALL_SUCCEEDED },
    { "config|set", ALL_NODES, ALL_SUCCEEDED },
    { "dbsize", ALL_SHARDS, SUM },
    { "del", MULTI_SHARD, SUM },
    { "exists", MULTI_SHARD, SUM },
    { "flushall", ALL_SHARDS, ALL_SUCCEEDED },
    { "flushdb", ALL_SHARDS, ALL_SUCCEEDED },
    { "info", ALL_SHARDS, SPECIAL },
    { "keys", ALL_SHARDS, NULL },
    { "latency|history", ALL_NODES, SPECIAL },
    { "latency|latest", ALL_NODES, SPECIAL },
    { "latency|reset", ALL_NODES, SUM },
    { "mget", MULTI_SHARD, NULL },
    { "mset", MULTI_SHARD, ALL_SUCCEEDED },
    { "ping", ALL_SHARDS, ALL_SUCCEEDED },
    { "randomkey", ALL_SHARDS, SPECIAL },
    { "scan", "request_policy:special", SPECIAL },
    { "script|exists", ALL_SHARDS, "response_policy:agg_logical_and" },
    { "script|flush", ALL_NODES, ALL_SUCCEEDED },
    { "script|kill", ALL_SHARDS, "response_policy:one_succeeded" },
    { "script|load", ALL_NODES, ALL_SUCCEEDED },
    { "slowlog|get", ALL_NODES, NULL },
    { "slowlog|len", ALL_NODES, SUM },
    { "slowlog|reset", ALL_NODES, ALL_SUCCEEDED },
    { "touch", MULTI_SHARD, SUM },
    { "unlink", MULTI_SHARD, SUM },
    { "wait", ALL_SHARDS, MINIMUM },
    { "waitaof", ALL_SHARDS, MINIMUM },
};

void tips_write(struct reply *r, const struct service *service, const char *name)
{
    /* Where every master holds all keys, a client that followed the tips would see each key several times. */
    const bool has_tips = service->shard_table || !(service->resp->is_cluster_mode || service->resp->has_slot_map);
    for (size_t i = 0; has_tips && i < sizeof policies / sizeof policies[0]; i++) {
        if (strcmp(policies[i].name, name) != 0) continue;
        reply_set(r, policies[i].response ? 2 : 1);
        reply_bulk_text(r, policies[i].request);
        if (policies[i].response) reply_bulk_text(r, policies[i].response);
        return;
    }
    reply_set(r, 0);
}
