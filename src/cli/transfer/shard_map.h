/* SPDX-License-Identifier: Apache-2.0 */
/* shard_map: which primary of a Redis Cluster serves each slot. Parses CLUSTER SLOTS and MOVED replies; does no I/O.
 *
 * `asked` is the server that replied. Its host replaces an empty one, which a server announces if it is behind a load
 * balancer or does not know its address. */
#ifndef QUIPU_CLI_TRANSFER_SHARD_MAP_H
#define QUIPU_CLI_TRANSFER_SHARD_MAP_H

#include "node/routing.h"
#include "os/endpoint.h"

#include <hiredis/hiredis.h>

/* Zero-initialized, no slot has an owner. */
struct shard_map {
    struct endpoint *primaries;
    size_t count;
    uint16_t owners[ROUTING_SLOTS]; /* an index into primaries, plus one; 0: none */
};

/* These return NULL or the reason for failure. */
const char *shard_map_assign(struct shard_map *map, int64_t first, int64_t last, const struct endpoint *primary);
const char *shard_map_read_slots(struct shard_map *map, const redisReply *cluster_slots, const struct endpoint *asked);
/* `error` is "MOVED slot host:port". */
const char *shard_map_read_redirect(struct shard_map *map, struct bytes error, const struct endpoint *asked);

/* The first slot without an owner, or ROUTING_SLOTS. */
uint32_t shard_map_first_gap(const struct shard_map *map);
void shard_map_release(struct shard_map *map);

#endif
