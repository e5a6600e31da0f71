/* SPDX-License-Identifier: Apache-2.0 */
/* slab: the cells of a shard by number, from 1 up, and the place of their packed shares. Private to the keyspace; under
 * the shard's lock.
 *
 * A narrow cell has its 40 bytes and no more, so packed shares are elsewhere: three lines of memory to wait for, on
 * average. A wide one is a whole cache line, with room for the shares of three or four nodes. Cells become wide while
 * more than a quarter are packed, and narrow while less than an eighth are; a few at a time, and in the same memory:
 *
 *   [ cells 1 to `narrow`, at 40 * number ]      gap      [ the others up to `used`, at 64 * number ]
 *
 *  (1) A number stays for life. An address stays until slab_arrange, which nothing else here calls.
 *  (2) Shares are inside their cell if it is wide and they fit. */
#ifndef QUIPU_COUNT_KEYSPACE_SLAB_H
#define QUIPU_COUNT_KEYSPACE_SLAB_H

#include "base/err.h"
#include "keyspace/store/keyspace_cell.h"

#include <stddef.h>
#include <stdint.h>

/* The list of chunks is small enough to stay in the cache; what a shard has not filled yet is mostly not resident. */
#define SLAB_CHUNK_NARROW 1024u
#define SLAB_CHUNK_BYTES (SLAB_CHUNK_NARROW * sizeof(struct cell))
#define SLAB_CHUNK_WIDE ((uint32_t)(SLAB_CHUNK_BYTES / CELL_WIDE_BYTES))
#define SHARES_ROOM_MIN 24u /* outside of a cell: what malloc gives at least */

struct slab_list {
    uint32_t cap;        /* chunks */
    uint32_t packed;     /* cells */
    size_t shares_bytes; /* outside of cells */
    uint8_t *chunks[];   /* NULL: no cell is there */
};

/* Zero-initialised is empty. */
struct slab {
    struct slab_list *list;
    uint32_t used;   /* the highest number given out */
    uint32_t narrow; /* ... and the highest of a narrow cell */
};

/* Only when no cell is packed. */
void slab_release(struct slab *slab);
/* Cells and shares; not what is still to be filled, nor the gap. */
size_t slab_bytes(const struct slab *slab);
/* After ERR_OK, and until slab_arrange, slab_take cannot fail. ERR_NOMEM. */
MUST_USE enum err slab_reserve(struct slab *slab);
/* The number of a new cell, whose bytes are undefined. */
uint32_t slab_take(struct slab *slab);
/* Moves some cells, if they would better be of the other width and there is memory for that. False: none. */
bool slab_arrange(struct slab *slab, bool may_widen);
/* What the cells take; and what more, at most, when all are wide. */
size_t slab_cells_bytes(const struct slab *slab);
size_t slab_widening_bytes(const struct slab *slab);

/* The cell is a packed one from now on, with a copy of these shares. ERR_NOMEM changes nothing. */
MUST_USE enum err slab_pack(struct slab *slab, uint32_t number, const struct packed *shares);
/* The same in two steps, for a cell that is still to be made. The copy is mem_free's until it was adopted. */
MUST_USE enum err shares_copy(const struct packed *shares, struct packed **ret_copy);
void slab_adopt(struct slab *slab, uint32_t number, struct packed *copy);
/* Its shares are gone, if it was a packed one. */
void slab_unpack(struct slab *slab, struct cell *c);
/* What the cell takes, and its packed shares. */
size_t slab_cell_bytes(const struct slab *slab, uint32_t number);

static inline struct cell *slab_at_narrow(const struct slab *slab, uint32_t number)
{
    return (struct cell *)slab->list->chunks[number / SLAB_CHUNK_NARROW] + number % SLAB_CHUNK_NARROW;
}

static inline struct cell *slab_at_wide(const struct slab *slab, uint32_t number)
{
    return (struct cell *)(slab->list->chunks[number / SLAB_CHUNK_WIDE] + number % SLAB_CHUNK_WIDE * CELL_WIDE_BYTES);
}

static inline struct cell *slab_at(const struct slab *slab, uint32_t number)
{
    return number <= slab->narrow ? slab_at_narrow(slab, number) : slab_at_wide(slab, number);
}

/* Half of all narrow cells lie on two lines. Always inline: a function that does nothing but this has no effect in
 * GCC's eyes, and it drops the calls. */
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

/* What it points to, once it is there: its first lines. */
__attribute__((always_inline)) static inline void cell_prefetch_heap(const struct cell *c)
{
    if (cell_has_long_name(c)) __builtin_prefetch(c->name_long.bytes);
    if (cell_has_long_name(c)) __builtin_prefetch(c->name_long.bytes + NAME_INLINE_MAX);
    if (cell_has_shares_outside(c)) __builtin_prefetch(c->outside);
    if (cell_has_shares_outside(c)) __builtin_prefetch((const uint8_t *)c->outside + 16);
}

/* Whether that is worth a pass over the cells: with the other bytes that they point to, full counters among them, there
 * is one for each. At 30 bytes apiece that is one cell in thirty. */
static inline bool slab_points_much(const struct slab *slab, uint64_t other_bytes)
{
    return slab->list && slab->list->shares_bytes + other_bytes > slab->used;
}

#endif
