/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/expiry_index.h"

#include "base/alloc.h"
#include "crdt/generation.h"

#define FANOUT 8u

void expiry_index_release(struct expiry_index *e)
{
    mem_free(e->times);
    *e = (struct expiry_index){ .expired = e->expired };
}

size_t expiry_index_bytes(const struct expiry_index *e)
{
    return (e->inner + e->cap) * sizeof *e->times;
}

static uint32_t leaf_of(const struct expiry_index *e, uint32_t cell)
{
    REQUIRE((cell - 1) / EXPIRY_BUCKET_CELLS < e->cap);
    return e->inner + (cell - 1) / EXPIRY_BUCKET_CELLS;
}

/* The root is its own parent. */
static uint32_t parent_of(uint32_t node)
{
    return node > 0 ? (node - 1) / FANOUT : 0;
}

static uint32_t earliest_child(const struct expiry_index *e, uint32_t node)
{
    uint32_t earliest = node * FANOUT + 1;
    for (uint32_t child = earliest + 1; child <= (node + 1) * FANOUT; child++) {
        if (e->times[child] < e->times[earliest]) earliest = child;
    }
    return earliest;
}

enum err expiry_index_reserve(struct expiry_index *e)
{
    const uint32_t needed = e->cells / EXPIRY_BUCKET_CELLS + 1;
    if (needed <= e->cap) return ERR_OK;
    const uint32_t inner = (needed + needed / 4) / (FANOUT - 1) + 1, cap = inner * (FANOUT - 1) + 1;
    uint64_t *times = mem_alloc((inner + cap) * sizeof *times);
    if (!times) return ERR_NOMEM;
    for (uint32_t i = 0; i < cap; i++) times[inner + i] = i < e->cap ? e->times[e->inner + i] : EXPIRY_NEVER;
    mem_free(e->times);
    e->times = times;
    e->inner = inner;
    e->cap = cap;
    for (uint32_t node = inner; node-- > 0;) times[node] = times[earliest_child(e, node)];
    return ERR_OK;
}

void expiry_index_schedule(struct expiry_index *e, uint32_t cell, uint64_t at_ms)
{
    for (uint32_t node = leaf_of(e, cell); e->times[node] > at_ms; node = parent_of(node)) e->times[node] = at_ms;
}

void expiry_index_schedule_all(struct expiry_index *e)
{
    for (uint32_t node = 0; node < e->inner + e->cap; node++) e->times[node] = 0;
}

uint32_t expiry_index_next_due(const struct expiry_index *e, uint64_t now_ms)
{
    if (e->cap == 0 || e->times[0] > now_ms) return 0;
    uint32_t node = 0;
    while (node < e->inner) node = earliest_child(e, node);
    return (node - e->inner) * EXPIRY_BUCKET_CELLS + 1;
}

void expiry_index_correct(struct expiry_index *e, uint32_t cell, uint64_t earliest_ms)
{
    uint32_t node = leaf_of(e, cell);
    e->times[node] = earliest_ms;
    while (node > 0) {
        node = parent_of(node);
        e->times[node] = e->times[earliest_child(e, node)];
    }
}

bool expiry_index_covers(const struct expiry_index *e, uint32_t cell, uint64_t at_ms)
{
    uint32_t node = leaf_of(e, cell);
    while (node > 0 && e->times[node] <= at_ms) node = parent_of(node);
    return e->times[node] <= at_ms;
}
