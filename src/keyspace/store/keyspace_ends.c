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
    const uint32_t cap = e->cap > 0 ? 2 * e->cap : 4;
    struct end *items = mem_resize(e->items, cap * sizeof *items);
    if (!items) return ERR_NOMEM;
    e->items = items;
    e->cap = cap;
    return ERR_OK;
}

static void ends_put(struct ends *e, const struct shard *s, uint32_t at, struct end end)
{
    e->items[at] = end;
    shard_cell(s, end.cell)->full->end = at + 1;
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
    struct full *f = shard_cell(s, cell)->full;
    if (f->end > 0 && e->items[f->end - 1].at_ms == f->until_ms) return;
    if (f->until_ms < DEADLINE_NEVER) {
        REQUIRE(f->end > 0 || e->count < e->cap);
        const uint32_t at = f->end > 0 ? f->end - 1 : e->count++;
        ends_place(e, s, at, (struct end){ f->until_ms, cell });
    } else if (f->end > 0) {
        const uint32_t at = f->end - 1;
        const struct end last = e->items[--e->count];
        f->end = 0;
        if (at < e->count) ends_place(e, s, at, last);
    }
}
