/* SPDX-License-Identifier: Apache-2.0 */
/* slab: the cells of a shard by number, from 1 up, in chunks. Used under the shard's lock.
 *
 * In a wide chunk each cell fills a cache line, and keeps short serialized entries in its tail, which saves a cache
 * miss. A cell moves only in slab_set_wide. */
#ifndef QUIPU_COUNT_KEYSPACE_SLAB_H
#define QUIPU_COUNT_KEYSPACE_SLAB_H

#include "base/err.h"
#include "keyspace/store/cell.h"

#include <stddef.h>
#include <stdint.h>

/* The list of chunks is small enough to stay in the cache; what a shard has not filled yet is mostly not resident. */
#define SLAB_CHUNK_CELLS ARENA_GROUP_CELLS
#define CELL_TAIL_BYTES 16u

struct slab_chunk {
    uint8_t *cells; /* NULL: none is there */
    size_t stride;
};

/* Zero-initialised is empty. */
struct slab {
    struct slab_chunk *chunks;
    uint32_t used;      /* the highest number given out */
    uint32_t cap, wide; /* chunks */
};

void slab_release(struct slab *slab);
/* Without what is still to be filled. */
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

static inline struct cell *slab_at(const struct slab *slab, uint32_t number)
{
    const struct slab_chunk *chunk = &slab->chunks[number / SLAB_CHUNK_CELLS];
    return (struct cell *)(chunk->cells + number % SLAB_CHUNK_CELLS * chunk->stride);
}

/* Half of all cells lie on two lines. Always inline: a function that does nothing but this has no effect in GCC's
 * eyes, and it drops the calls. */
__attribute__((always_inline)) static inline void cell_prefetch(const struct cell *c)
{
    __builtin_prefetch(c);
    __builtin_prefetch((const uint8_t *)(c + 1) - 1);
}

/* Other cores lose their copies. */
__attribute__((always_inline)) static inline void cell_prefetch_to_write(const struct cell *c)
{
    __builtin_prefetch(c, 1);
    __builtin_prefetch((const uint8_t *)(c + 1) - 1, 1);
}

#endif
