/* SPDX-License-Identifier: Apache-2.0 */
/* listing: the masters, replicas and slot ranges that CLUSTER SLOTS, SHARDS, NODES and INFO describe.
 *
 * With a shard table, each shard's primary is a master and its other members are replicas. Without one, every member is
 * a master without replicas, and the candidates have the slots (node/routing.h). */
#ifndef QUIPU_RESP_TOPOLOGY_LISTING_H
#define QUIPU_RESP_TOPOLOGY_LISTING_H

#include "command/service.h"
#include "command/shard_table.h"

struct listed_node {
    char id[ADDRESS_BYTES_MAX];
    uint32_t master; /* an index; a master's own. Replicas directly follow their master */
    uint64_t offset; /* as in struct shard_node; 0 without shards */
    bool is_self, is_up, has_slots;
};

struct listed_range {
    struct slot_range slots;
    uint32_t master;
};

struct slot_listing {
    struct listed_node *nodes;
    struct listed_range *ranges; /* in order; none if this node knows of no usable node for its own slots */
    uint32_t nodes_count, ranges_count;
};

/* ERR_NOMEM. */
MUST_USE enum err slot_listing_init(const struct service *service, struct slot_listing *ret_listing);
void slot_listing_release(struct slot_listing *listing);

#endif
