/* SPDX-License-Identifier: Apache-2.0 */
/* pending_pool: a stripe's pending-write records, numbered from 1, in chunks that never move. Private to the keyspace.
 * Reserving is separate from taking, so that a caller can allocate everything before its first change.
 *
 * Each chunk has a bitmap instead of a free list, so its records are taken in address order. Most were last written by
 * another core, and only adjacent ones share a cache line and can be prefetched. */
#ifndef QUIPU_KEYSPACE_STORE_PENDING_POOL_H
#define QUIPU_KEYSPACE_STORE_PENDING_POOL_H

#include "base/err.h"
#include "keyspace/store/cell.h"

#include <stddef.h>
#include <stdint.h>

#define POOL_CHUNK_SLOTS 64u      /* the first is the chunk's header */
#define POOL_PREFETCH_DISTANCE 4u /* records */

union pending_slot {
    struct pending_record record;
    struct {
        uint64_t free; /* a bit for each slot; if any is set, the chunk is on the list */
        uint32_t next;
    } header;
};

/* Changes only when it grows. Zero-initialised is empty. */
struct pending_pool {
    union pending_slot **chunks;
    uint32_t chunk_count;
};

/* The free records of a pool. It changes with each record, so its owner keeps it on another cache line. */
struct pending_pool_stock {
    uint64_t available; /* the free slots of one chunk, moved here from its header */
    uint32_t chunk;     /* that chunk's index */
    uint32_t list;      /* of other chunks with free slots, by index + 1; 0 ends it */
};

void pending_pool_release(struct pending_pool *p, struct pending_pool_stock *stock);
size_t pending_pool_bytes(const struct pending_pool *p);
MUST_USE enum err pending_pool_restock(struct pending_pool *p,
                                       struct pending_pool_stock *stock); /* the slow path of pending_pool_reserve */

/* After ERR_OK the next pending_pool_take cannot fail. ERR_NOMEM changes nothing. */
MUST_USE static inline enum err pending_pool_reserve(struct pending_pool *p, struct pending_pool_stock *stock)
{
    return stock->available ? ERR_OK : pending_pool_restock(p, stock);
}

static inline struct pending_record *pending_pool_at(const struct pending_pool *p, uint32_t number)
{
    return &p->chunks[number / POOL_CHUNK_SLOTS][number % POOL_CHUNK_SLOTS].record;
}

/* Returns the number of an uninitialized record. One must be available, as after pending_pool_reserve. */
static inline uint32_t pending_pool_take(const struct pending_pool *p, struct pending_pool_stock *stock)
{
    REQUIRE(stock->available);
    const uint32_t place = (uint32_t)__builtin_ctzll(stock->available);
    stock->available &= stock->available - 1;
    if (stock->available >> place >> POOL_PREFETCH_DISTANCE & 1)
        __builtin_prefetch(&p->chunks[stock->chunk][place + POOL_PREFETCH_DISTANCE], 1);
    return stock->chunk * POOL_CHUNK_SLOTS + place;
}

static inline void pending_pool_give(const struct pending_pool *p, struct pending_pool_stock *stock, uint32_t number)
{
    union pending_slot *first = p->chunks[number / POOL_CHUNK_SLOTS];
    if (!first->header.free) {
        first->header.next = stock->list;
        stock->list = number / POOL_CHUNK_SLOTS + 1;
    }
    first->header.free |= UINT64_C(1) << number % POOL_CHUNK_SLOTS;
}

#endif
