/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/keyspace_ends.h"

#include "base/alloc.h"
#include "keyspace/store/keyspace_shard.h"

void ends_release(struct ends *e)
{
    mem_free(e->items);
    *e = (struct ends){ .passed = e->passed };
}

size_t ends_bytes(const struct ends *e)
{
    return e->cap * sizeof *e->items;
}

enum err ends_reserve(struct ends *e)
{
    if (e->count < e->cap) return ERR_OK;
    const uint32_t cap = e->cap + e->cap / 4 + 4;
    struct end *items = mem_resize(e->items, cap * sizeof *items);
    if (!items) return ERR_NOMEM;
    e->items = items;
    e->cap = cap;
    return ERR_OK;
}

static void ends_put(struct ends *e, const struct shard *s, uint32_t at, struct end end)
{
    e->items[at] = end;
    shard_cell(s, end.cell)->heap_place = at + 1;
}

/* Lets an item find its place from this one on, up or down. */
static void ends_place(struct ends *e, const struct shard *s, uint32_t at, struct end end)
{
    while (at > 0 && e->items[(at - 1) / 2].at_ms > end.at_ms) {
        ends_put(e, s, at, e->items[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    for (uint32_t child = 2 * at + 1; child < e->count; child = 2 * at + 1) {
        if (child + 1 < e->count && e->items[child + 1].at_ms < e->items[child].at_ms) child++;
        if (e->items[child].at_ms >= end.at_ms) break;
        ends_put(e, s, at, e->items[child]);
        at = child;
    }
    ends_put(e, s, at, end);
}

void ends_update(struct ends *e, const struct shard *s, uint32_t cell)
{
    struct cell *c = shard_cell(s, cell);
    const struct full *f = c->full;
    if (c->heap_place > 0 && e->items[c->heap_place - 1].at_ms == f->until_ms) return;
    if (f->until_ms < DEADLINE_NEVER) {
        REQUIRE(c->heap_place > 0 || e->count < e->cap);
        const uint32_t at = c->heap_place > 0 ? c->heap_place - 1 : e->count++;
        ends_place(e, s, at, (struct end){ f->until_ms, cell });
    } else if (c->heap_place > 0) {
        const uint32_t at = c->heap_place - 1;
        const struct end last = e->items[--e->count];
        c->heap_place = 0;
        if (at < e->count) ends_place(e, s, at, last);
    }
}
