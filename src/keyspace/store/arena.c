/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/arena.h"

#include "base/alloc.h"

#include <stdbool.h>

#define PAGES_MAX (UINT32_MAX / ARENA_PAGE_BYTES + 1)
#define SHORT_BYTES_MAX (ARENA_PAGE_BYTES / 8) /* bounds the unused end of a page */

struct arena_group {
    uint32_t pages; /* list */
    arena_ref end;  /* where the next string goes */
    uint32_t room;  /* bytes left there */
    uint32_t live_bytes, freed_bytes;
    uint32_t next_fragmented;
    bool is_fragmented;
};

void arena_release(struct arena *a)
{
    for (uint32_t page = 1; page < a->pages_cap; page++) mem_free(a->pages[page].bytes);
    mem_free(a->pages);
    mem_free(a->groups);
    *a = (struct arena){ 0 };
}

static uint32_t group_index(uint32_t cell)
{
    return cell / ARENA_GROUP_CELLS;
}

static void page_set_unused(struct arena *a, uint32_t page)
{
    a->pages[page] = (struct arena_page){ .next = a->unused };
    a->unused = page;
}

static enum err pages_grow(struct arena *a)
{
    const uint32_t first = a->pages_cap > 0 ? a->pages_cap : 1, cap = 2 * first;
    struct arena_page *pages = cap <= PAGES_MAX ? mem_resize(a->pages, cap * sizeof *pages) : NULL;
    if (!pages) return ERR_NOMEM;
    a->pages = pages;
    a->pages_cap = cap;
    for (uint32_t page = cap - 1; page >= first; page--) page_set_unused(a, page);
    return ERR_OK;
}

static enum err group_add_page(struct arena *a, struct arena_group *g, size_t len, arena_ref *ret_ref)
{
    if (a->unused == 0 && pages_grow(a) != ERR_OK) return ERR_NOMEM;
    uint8_t *bytes = mem_alloc(len);
    if (!bytes) return ERR_NOMEM;
    const uint32_t page = a->unused;
    a->unused = a->pages[page].next;
    a->pages[page] = (struct arena_page){ bytes, g->pages };
    g->pages = page;
    *ret_ref = page * ARENA_PAGE_BYTES;
    return ERR_OK;
}

enum err arena_alloc(struct arena *a, uint32_t cell, size_t len, arena_ref *ret_ref)
{
    const uint32_t index = group_index(cell);
    if (index >= a->groups_cap && mem_extend(&a->groups, &a->groups_cap, 2 * index + 1, sizeof *a->groups) != ERR_OK)
        return ERR_NOMEM;
    struct arena_group *g = &a->groups[index];
    if (len > g->room && len <= SHORT_BYTES_MAX) {
        if (group_add_page(a, g, ARENA_PAGE_BYTES, &g->end) != ERR_OK) return ERR_NOMEM;
        g->room = ARENA_PAGE_BYTES;
    }
    if (len <= g->room) {
        *ret_ref = g->end;
        g->end += (uint32_t)len;
        g->room -= (uint32_t)len;
    } else if (group_add_page(a, g, len, ret_ref) != ERR_OK) {
        return ERR_NOMEM;
    }
    g->live_bytes += (uint32_t)len;
    return ERR_OK;
}

void arena_free(struct arena *a, uint32_t cell, size_t len)
{
    if (len == 0) return;
    struct arena_group *g = &a->groups[group_index(cell)];
    REQUIRE(len <= g->live_bytes);
    g->live_bytes -= (uint32_t)len;
    g->freed_bytes += (uint32_t)len;
    if (g->is_fragmented || g->freed_bytes <= g->live_bytes / 8 || g->freed_bytes < ARENA_PAGE_BYTES / 2) return;
    g->is_fragmented = true;
    g->next_fragmented = a->fragmented;
    a->fragmented = group_index(cell) + 1;
}

enum err arena_compact(struct arena *a, arena_mover *move, void *context)
{
    if (a->fragmented == 0) return ERR_OK;
    const uint32_t index = a->fragmented - 1;
    struct arena_group *g = &a->groups[index];
    const uint32_t old_pages = g->pages;
    g->room = 0;
    const enum err err = move(context, index > 0 ? index * ARENA_GROUP_CELLS : 1, (index + 1) * ARENA_GROUP_CELLS - 1);
    a->fragmented = g->next_fragmented;
    g->is_fragmented = false;
    if (err != ERR_OK) return err; /* the next arena_free lists the group again */
    g->freed_bytes = 0;
    uint32_t *link = &g->pages;
    while (*link != old_pages) link = &a->pages[*link].next;
    while (*link > 0) {
        const uint32_t page = *link;
        *link = a->pages[page].next;
        mem_free(a->pages[page].bytes);
        page_set_unused(a, page);
    }
    return ERR_OK;
}
