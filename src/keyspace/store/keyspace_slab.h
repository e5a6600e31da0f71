/* SPDX-License-Identifier: Apache-2.0 */
/* slab: the cells of a shard by number, from 1 up, in chunks that never move. Used under the shard's lock. */
#ifndef QUIPU_COUNT_KEYSPACE_SLAB_H
#define QUIPU_COUNT_KEYSPACE_SLAB_H

#include "base/err.h"
#include "keyspace/store/keyspace_cell.h"

#include <stddef.h>
#include <stdint.h>

/* The list of chunks is small enough to stay in the cache; what a shard has not filled yet is mostly not resident. */
#define SLAB_CHUNK_CELLS 1024u

/* Zero-initialised is empty. */
struct slab {
    struct cell **chunks; /* NULL: no cell is there */
    uint32_t used;        /* the highest number given out */
    uint32_t cap;         /* chunks */
};

void slab_release(struct slab *slab);
/* Without what is still to be filled. */
size_t slab_bytes(const struct slab *slab);
/* After ERR_OK slab_take cannot fail. ERR_NOMEM. */
MUST_USE enum err slab_reserve(struct slab *slab);

/* The number of a new cell, whose bytes are undefined. */
static inline uint32_t slab_take(struct slab *slab)
{
    return ++slab->used;
}

static inline struct cell *slab_at(const struct slab *slab, uint32_t number)
{
    return &slab->chunks[number / SLAB_CHUNK_CELLS][number % SLAB_CHUNK_CELLS];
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
