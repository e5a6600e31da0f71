/* SPDX-License-Identifier: Apache-2.0 */
/* Simple forms of the core's functions, for the simulator and the unit tests. */
#ifndef QUIPU_SIM_SHORTHANDS_H
#define QUIPU_SIM_SHORTHANDS_H

#include "crdt/block.h"
#include "keyspace/meter/meter.h"
#include "keyspace/replica.h"

static inline void block_put(struct block_writer *w, const struct replicas *replicas, struct bytes name,
                             const struct entry *entry)
{
    block_put_with_images(w, replicas, name, entry, NULL, 0);
}

MUST_USE static inline enum err keyspace_merge(struct keyspace *k, uint32_t replica, uint64_t hash, struct bytes name,
                                               struct entry *entry, cell_ref *ret_cell)
{
    *ret_cell = CELL_REF_NONE;
    return keyspace_merge_with_images(k, replica, hash, name, entry, NULL, 0, ret_cell);
}

/* All slices. */
MUST_USE static inline enum err keyspace_meter_usage(struct keyspace *k, const struct key_ref *key,
                                                     const struct meter_times *retention,
                                                     const struct usage_query *query, struct usage *ret_usage)
{
    enum err err = ERR_PARTIAL;
    *ret_usage = (struct usage){ 0 };
    while (err == ERR_PARTIAL) err = keyspace_meter_usage_step(k, key, retention, query, ret_usage);
    return err;
}

#endif
