/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/keyspace_slab.h"

#include "base/alloc.h"

#include <string.h>

#define STEP_CELLS 64u
#define ROOM_STEP 16u /* of malloc */

_Static_assert(SLAB_CHUNK_BYTES % CELL_WIDE_BYTES == 0, "cells of either width fill a chunk");

/* Chunks. Each is aligned to a cache line; the byte before it says how far back its memory begins. */

static size_t list_bytes(uint32_t cap)
{
    return sizeof(struct slab_list) + cap * sizeof(uint8_t *);
}

static enum err list_grow(struct slab *slab, uint32_t cap_min)
{
    const struct slab_list before = slab->list ? *slab->list : (struct slab_list){ .cap = 0 };
    const uint32_t cap = 2 * before.cap > cap_min ? 2 * before.cap : cap_min;
    struct slab_list *list = mem_resize(slab->list, list_bytes(cap));
    if (!list) return ERR_NOMEM;
    *list = before;
    while (list->cap < cap) list->chunks[list->cap++] = NULL;
    slab->list = list;
    return ERR_OK;
}

static enum err chunk_reserve(struct slab *slab, uint32_t chunk)
{
    const enum err err = slab->list && chunk < slab->list->cap ? ERR_OK : list_grow(slab, chunk + 1);
    if (err != ERR_OK || slab->list->chunks[chunk]) return err;
    uint8_t *memory = mem_alloc(SLAB_CHUNK_BYTES + CELL_WIDE_BYTES);
    if (!memory) return ERR_NOMEM;
    const uint8_t skipped = (uint8_t)(CELL_WIDE_BYTES - (uintptr_t)memory % CELL_WIDE_BYTES);
    memory[skipped - 1] = skipped;
    slab->list->chunks[chunk] = memory + skipped;
    return ERR_OK;
}

static void chunk_release(struct slab_list *list, uint32_t chunk)
{
    uint8_t *cells = list->chunks[chunk];
    if (!cells) return;
    mem_free(cells - cells[-1]);
    list->chunks[chunk] = NULL;
}

void slab_release(struct slab *slab)
{
    if (!slab->list) return;
    REQUIRE(slab->list->packed == 0);
    for (uint32_t chunk = 0; chunk < slab->list->cap; chunk++) chunk_release(slab->list, chunk);
    mem_free(slab->list);
    *slab = (struct slab){ 0 };
}

size_t slab_widening_bytes(const struct slab *slab)
{
    return slab->narrow * (CELL_WIDE_BYTES - sizeof(struct cell));
}

size_t slab_cells_bytes(const struct slab *slab)
{
    return slab->used * CELL_WIDE_BYTES - slab_widening_bytes(slab);
}

size_t slab_bytes(const struct slab *slab)
{
    return slab->list ? list_bytes(slab->list->cap) + slab_cells_bytes(slab) + slab->list->shares_bytes : 0;
}

enum err slab_reserve(struct slab *slab)
{
    if (slab->used == UINT32_MAX) return ERR_NOMEM;
    return chunk_reserve(slab, (slab->used + 1) / (slab->narrow == slab->used ? SLAB_CHUNK_NARROW : SLAB_CHUNK_WIDE));
}

uint32_t slab_take(struct slab *slab)
{
    if (slab->narrow == slab->used) slab->narrow++;
    return ++slab->used;
}

/* Shares */

/* Outside of a cell. By their length alone, so that it need not be written down. */
static size_t room_for(const struct packed *shares)
{
    const size_t bytes = packed_bytes(shares);
    const size_t more = bytes > SHARES_ROOM_MIN ? bytes - SHARES_ROOM_MIN : 0;
    return SHARES_ROOM_MIN + (more + ROOM_STEP - 1) / ROOM_STEP * ROOM_STEP;
}

static bool belongs_inside(const struct slab *slab, uint32_t number, const struct packed *shares)
{
    return number > slab->narrow && packed_bytes(shares) <= CELL_INSIDE_BYTES;
}

size_t slab_cell_bytes(const struct slab *slab, uint32_t number)
{
    const struct cell *c = slab_at(slab, number);
    const size_t outside = cell_has_shares_outside(c) ? room_for(c->outside) : 0;
    return (number > slab->narrow ? CELL_WIDE_BYTES : sizeof *c) + outside;
}

void slab_unpack(struct slab *slab, struct cell *c)
{
    if (cell_has_shares_outside(c)) {
        slab->list->shares_bytes -= room_for(c->outside);
        mem_free(c->outside);
    }
    slab->list->packed -= cell_is_packed(c);
    c->kind &= (uint8_t) ~(CELL_PACKED | CELL_INSIDE);
}

static void put_inside(struct slab *slab, struct cell *c, const struct packed *shares)
{
    struct packed_draft draft; /* they may be the cell's own */
    packed_copy(shares, &draft);
    slab_unpack(slab, c);
    c->kind |= CELL_PACKED | CELL_INSIDE;
    memcpy(cell_packed(c), draft.bytes, packed_bytes(packed_of(&draft)));
    slab->list->packed++;
}

static void put_outside(struct slab *slab, struct cell *c, struct packed *copy)
{
    slab_unpack(slab, c);
    c->kind |= CELL_PACKED;
    c->outside = copy;
    slab->list->shares_bytes += room_for(copy);
    slab->list->packed++;
}

enum err shares_copy(const struct packed *shares, struct packed **ret_copy)
{
    struct packed *copy = mem_alloc(room_for(shares));
    if (!copy) return ERR_NOMEM;
    *ret_copy = memcpy(copy, shares, packed_bytes(shares));
    return ERR_OK;
}

void slab_adopt(struct slab *slab, uint32_t number, struct packed *copy)
{
    if (!belongs_inside(slab, number, copy)) {
        put_outside(slab, slab_at(slab, number), copy);
        return;
    }
    put_inside(slab, slab_at(slab, number), copy);
    mem_free(copy);
}

enum err slab_pack(struct slab *slab, uint32_t number, const struct packed *shares)
{
    struct cell *c = slab_at(slab, number);
    struct packed *copy;
    if (belongs_inside(slab, number, shares))
        put_inside(slab, c, shares);
    else if (cell_has_shares_outside(c) && room_for(c->outside) == room_for(shares))
        memcpy(c->outside, shares, packed_bytes(shares));
    else if (shares_copy(shares, &copy) == ERR_OK)
        put_outside(slab, c, copy);
    else
        return ERR_NOMEM;
    return ERR_OK;
}

/* From one width to the other. A cell's new place is in the gap, and for the first few partly its old one. */

/* The last narrow cell. */
static enum err widen_cell(struct slab *slab)
{
    const uint32_t number = slab->narrow;
    const enum err err = chunk_reserve(slab, number / SLAB_CHUNK_WIDE);
    if (err != ERR_OK) return err;
    struct cell *c = memmove(slab_at_wide(slab, number), slab_at_narrow(slab, number), sizeof *c);
    slab->narrow--;
    if (cell_is_packed(c) && belongs_inside(slab, number, c->outside)) put_inside(slab, c, c->outside);
    return ERR_OK;
}

/* The first wide cell. */
static enum err narrow_cell(struct slab *slab)
{
    const uint32_t number = slab->narrow + 1, to = number / SLAB_CHUNK_NARROW, from = number / SLAB_CHUNK_WIDE;
    struct cell *c = slab_at_wide(slab, number);
    struct packed *copy = NULL;
    enum err err = chunk_reserve(slab, to);
    if (err == ERR_OK && c->kind & CELL_INSIDE) err = shares_copy(cell_packed(c), &copy);
    if (err != ERR_OK) return err;
    if (copy) put_outside(slab, c, copy);
    memmove(slab_at_narrow(slab, number), c, sizeof *c);
    slab->narrow++;
    const bool leaves_chunk = number == slab->used || (number + 1) / SLAB_CHUNK_WIDE > from;
    if (leaves_chunk && from > to) chunk_release(slab->list, from);
    return ERR_OK;
}

bool slab_arrange(struct slab *slab, bool may_widen)
{
    const uint32_t before = slab->narrow;
    const uint64_t packed = slab->list ? slab->list->packed : 0;
    enum err err = ERR_OK;
    if (4 * packed > slab->used && may_widen)
        for (uint32_t i = 0; i < STEP_CELLS && slab->narrow > 0 && err == ERR_OK; i++) err = widen_cell(slab);
    else if (8 * packed < slab->used)
        for (uint32_t i = 0; i < STEP_CELLS && slab->narrow < slab->used && err == ERR_OK; i++) err = narrow_cell(slab);
    if (err != ERR_OK) mem_forgive(); /* they are as good where they are */
    return slab->narrow != before;
}
