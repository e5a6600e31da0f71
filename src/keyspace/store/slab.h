/* SPDX-License-Identifier: Apache-2.0 */
/* slab: the cells of a stripe by number, from 1 up, in chunks. Used under the stripe's lock.
 *
 * In a wide chunk each cell fills a cache line, and keeps short serialized entries in its tail, which saves a cache
 * miss. A cell moves only in slab_set_wide. */
#ifndef QUIPU_KEYSPACE_STORE_SLAB_H
#define QUIPU_KEYSPACE_STORE_SLAB_H

#include "base/invariant.h"
#include "keyspace/key.h"
#include "keyspace/store/cell.h"

#include <stddef.h>
#include <stdint.h>

/* Large enough that the array of chunks stays in the cache. The unused end of a chunk is mostly not resident. */
#define SLAB_CHUNK_CELLS ARENA_GROUP_CELLS
#define CELL_TAIL_BYTES 16u

struct slab_chunk {
    uint8_t *cells; /* NULL: not allocated */
    size_t stride;
};

/* Zero-initialised is empty. */
struct slab {
    struct slab_chunk *chunks;
    uint32_t used;      /* the highest number allocated */
    uint32_t cap, wide; /* chunks */
};

void slab_release(struct slab *slab);
/* Excludes the cells that were never used. */
size_t slab_bytes(const struct slab *slab);
/* After ERR_OK slab_take cannot fail. ERR_NOMEM. */
MUST_USE enum err slab_reserve(struct slab *slab);
/* Changes the width of the chunk with that cell. ERR_NOMEM changes nothing. No tail may be in use. */
MUST_USE enum err slab_set_wide(struct slab *slab, uint32_t number, bool is_wide);

static inline bool slab_is_wide(const struct slab *slab, uint32_t number)
{
    return slab->chunks[number / SLAB_CHUNK_CELLS].stride > sizeof(struct cell);
}

/* The number of a new cell, whose bytes are undefined. */
static inline uint32_t slab_take(struct slab *slab)
{
    return ++slab->used;
}

/* Whether it is the address of a bucket without a cell (runs.h). */
static inline bool number_is_packed(uint32_t number)
{
    return address_is_of_bucket(number);
}

static inline struct cell *slab_at(const struct slab *slab, uint32_t number)
{
    CHECK_INVARIANTS(number_is_packed(number) ? "a packed bucket is used as a cell" : NULL);
    const struct slab_chunk *chunk = &slab->chunks[number / SLAB_CHUNK_CELLS];
    return (struct cell *)(chunk->cells + number % SLAB_CHUNK_CELLS * chunk->stride);
}

/* Half of all cells span two cache lines. Always inline, because GCC considers a function that only prefetches to have
 * no effect, and drops its calls. */
__attribute__((always_inline)) static inline void cell_prefetch(const struct cell *c)
{
    __builtin_prefetch(c);
    __builtin_prefetch((const uint8_t *)(c + 1) - 1);
}

/* Takes the cache lines exclusively. */
__attribute__((always_inline)) static inline void cell_prefetch_to_write(const struct cell *c)
{
    __builtin_prefetch(c, 1);
    __builtin_prefetch((const uint8_t *)(c + 1) - 1, 1);
}

#endif
