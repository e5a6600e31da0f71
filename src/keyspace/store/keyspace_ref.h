/* SPDX-License-Identifier: Apache-2.0 */
/* ref: a cell_ref is the shard's index and the cell's number there, 32 bits each. Private to the keyspace. */
#ifndef QUIPU_COUNT_KEYSPACE_REF_H
#define QUIPU_COUNT_KEYSPACE_REF_H

#include "keyspace/store/keyspace_shard.h"

static inline cell_ref cell_ref_of(const struct keyspace *k, const struct shard *s, uint32_t number)
{
    return (uint64_t)(s - k->shards) << 32 | number;
}

static inline struct shard *cell_ref_shard(const struct keyspace *k, cell_ref ref)
{
    REQUIRE(ref >> 32 < k->count);
    return &k->shards[ref >> 32];
}

static inline struct cell *cell_ref_cell(const struct shard *s, cell_ref ref)
{
    REQUIRE((uint32_t)ref > 0 && (uint32_t)ref <= s->cells.used);
    return shard_cell(s, (uint32_t)ref);
}

#endif
