/* SPDX-License-Identifier: Apache-2.0 */
/* pool: a shard's open records by number, from 1 up, in chunks that never move. Private to the keyspace.
 * Reserving is apart from taking, so that a caller can make sure of all it needs before it changes anything.
 *
 * The free records of a chunk are taken one after the other as they lie, however they came back: there is a bitmap for
 * each chunk, as in a slab allocator, and not a free list. Most were last written by another core, and only neighbours
 * share a cache line and can be loaded ahead. */
#ifndef QUIPU_COUNT_KEYSPACE_POOL_H
#define QUIPU_COUNT_KEYSPACE_POOL_H

#include "base/err.h"
#include "keyspace/store/cell.h"

#include <stddef.h>
#include <stdint.h>

#define POOL_CHUNK_PLACES 64u /* the first is the chunk's head */
#define POOL_AHEAD 4u         /* records */

union pool_place {
    struct open_record record;
    struct {
        uint64_t free; /* a bit for each place; with any of them the chunk is on the list */
        uint32_t next;
    } head;
};

/* Changes only when it grows. Zero-initialised is empty. */
struct pool {
    union pool_place **chunks;
    uint32_t held; /* chunks */
};

/* What is free in a pool. It changes with each record, so its owner keeps it on another cache line. */
struct pool_stock {
    uint64_t at_hand; /* a bit for each place of one chunk, whose head no longer has them */
    uint32_t chunk;   /* which */
    uint32_t list;    /* of chunks with more, by their index + 1; 0 ends it */
};

void pool_release(struct pool *p, struct pool_stock *stock);
size_t pool_bytes(const struct pool *p);
MUST_USE enum err pool_restock(struct pool *p, struct pool_stock *stock); /* the slow path of pool_reserve */

/* After ERR_OK the next pool_take cannot fail. ERR_NOMEM changes nothing. */
MUST_USE static inline enum err pool_reserve(struct pool *p, struct pool_stock *stock)
{
    return stock->at_hand ? ERR_OK : pool_restock(p, stock);
}

static inline struct open_record *pool_at(const struct pool *p, uint32_t number)
{
    return &p->chunks[number / POOL_CHUNK_PLACES][number % POOL_CHUNK_PLACES].record;
}

/* The number of a record whose bytes are undefined. Only with one at hand, as after pool_reserve. */
static inline uint32_t pool_take(const struct pool *p, struct pool_stock *stock)
{
    REQUIRE(stock->at_hand);
    const uint32_t place = (uint32_t)__builtin_ctzll(stock->at_hand);
    stock->at_hand &= stock->at_hand - 1;
    if (stock->at_hand >> place >> POOL_AHEAD & 1) __builtin_prefetch(&p->chunks[stock->chunk][place + POOL_AHEAD], 1);
    return stock->chunk * POOL_CHUNK_PLACES + place;
}

static inline void pool_give(const struct pool *p, struct pool_stock *stock, uint32_t number)
{
    union pool_place *first = p->chunks[number / POOL_CHUNK_PLACES];
    if (!first->head.free) {
        first->head.next = stock->list;
        stock->list = number / POOL_CHUNK_PLACES + 1;
    }
    first->head.free |= UINT64_C(1) << number % POOL_CHUNK_PLACES;
}

#endif
