/* SPDX-License-Identifier: Apache-2.0 */
/* shard_set: the shards of the cluster, as GET /v1/shards lists them, and the choice of a node in each.
 *
 * Selecting a shard yields options whose --node is that shard's list of nodes, so code that was written for one cluster
 * runs on it unchanged. The user's own address is not used for that, because it may be a load balancer for all shards.
 * Only addresses in the map are contacted, never that of a redirect, and with the same credentials and TLS checks. */
#ifndef QUIPU_CLI_SHARD_SET_H
#define QUIPU_CLI_SHARD_SET_H

#include "cli/options.h"

#include <jansson.h>

struct remote_shard {
    uint32_t first, last; /* slots */
    char range[12];       /* FIRST-LAST */
    bool is_own;          /* of the node that sent the map */
    struct buffer nodes;  /* separated by commas, with a NUL */
    uint32_t nodes_count;
    uint32_t preferred; /* the node to try first, counted cyclically */
};

/* Zero-initialized, it is unknown. An unsharded cluster has no items. */
struct shard_set {
    bool is_known;
    struct remote_shard *items; /* in slot order, without gaps */
    size_t count;
};

/* `map` is NULL if the node has no such route. `asked` is preferred within its shard, and elsewhere the primary.
 * ERR_INVALID, ERR_NOMEM. */
MUST_USE enum err shard_set_read(struct shard_set *set, const json_t *map, const struct endpoint *asked);
void shard_set_release(struct shard_set *set);

/* Whether the options stand for all shards of a cluster that is known to be sharded. */
static inline bool spans_shards(const struct options *o)
{
    return !o->shard && o->shards->count > 0;
}

/* In these three, options that do not span shards count as a single shard, whose selection cannot fail. */
size_t shard_count(const struct options *o);
size_t shard_of_key(const struct options *o, struct bytes key);
/* Chooses a node that responds. Threads may select different shards at the same time. */
MUST_USE bool shard_select(const struct options *o, size_t index, struct options *ret_options,
                           struct failure *ret_failure);

#endif
