/* SPDX-License-Identifier: Apache-2.0 */
/* redis_cluster: finds the primaries of a Redis Cluster, and checks that they keep their slots.
 *
 * A user with only +@read may not run CLUSTER, but can probe a slot by asking for the TYPE of a missing key in it. The
 * server replies MOVED for another primary's slot, and ASK for one that it is handing over. */
#ifndef QUIPU_CLI_TRANSFER_REDIS_CLUSTER_H
#define QUIPU_CLI_TRANSFER_REDIS_CLUSTER_H

#include "cli/transfer/pipeline.h"
#include "cli/transfer/shard_map.h"

struct redis_cluster {
    struct shard_map map;
    struct bytes prefix;              /* of the probed keys */
    uint16_t suffixes[ROUTING_SLOTS]; /* the two bytes that put such a key into each slot */
};

enum slots_check { SLOTS_KEPT, SLOTS_NOT_CHECKED, SLOTS_FAILED };

/* The probed keys start like `match`, a glob pattern or NULL, because a user may be limited to such keys. */
void redis_cluster_init(struct redis_cluster *c, const char *match);
void redis_cluster_release(struct redis_cluster *c);
/* Gives every slot an owner, or fails `p`, which is connected to `seed`. */
MUST_USE bool redis_cluster_discover(struct redis_cluster *c, struct pipeline *p, const struct pipeline_target *seed);
/* Whether this primary, to which `p` is connected, holds all keys of its slots. SLOTS_FAILED fails `p`. */
MUST_USE enum slots_check redis_cluster_check(const struct redis_cluster *c, struct pipeline *p, size_t primary);

#endif
