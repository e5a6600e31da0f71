/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/placement.h"

#include "base/alloc.h"
#include "keyspace/store/memory_usage.h"

void cell_truncate(struct stripe *s, uint32_t number, struct cell *c, uint32_t len)
{
    const uint32_t freed = c->serialized > 0 ? c->serialized_len - len : 0;
    arena_free(&s->arena, number, freed);
    s->heap_bytes -= freed;
    c->serialized_len = len & SERIALIZED_BYTES_MAX;
}

static enum err cell_place(struct stripe *s, uint32_t number, struct cell *c, uint32_t len, bool has_tail)
{
    arena_ref ref = 0;
    if ((!has_tail || len > CELL_TAIL_BYTES) && arena_alloc(&s->arena, number, len, &ref) != ERR_OK) return ERR_NOMEM;
    const struct serialized old = c->serialized_len > 0 ? cell_serialized(s, c) : (struct serialized){ 0 };
    cell_truncate(s, number, c, 0);
    c->serialized = ref;
    c->serialized_len = len & SERIALIZED_BYTES_MAX;
    if (ref > 0) s->heap_bytes += len;
    uint8_t *to = cell_serialized(s, c).bytes;
    if (old.len > 0) memmove(to, old.bytes, old.len);
    if (len > old.len) memset(to + old.len, 0, len - old.len);
    return ERR_OK;
}

enum err cell_relocate(struct stripe *s, uint32_t number, struct cell *c, uint32_t len)
{
    const bool has_tail = number <= s->cells.used && slab_is_wide(&s->cells, number) && c == stripe_cell(s, number);
    return len <= SERIALIZED_BYTES_MAX ? cell_place(s, number, c, len, has_tail) : ERR_TOO_LONG;
}

/* Tails pay for plain counters with several writers, whose merges do little but wait for memory. */
static bool chunk_wants_tails(const struct stripe *s, uint32_t cell_first, uint32_t cell_last)
{
    uint32_t count = 0;
    for (uint32_t number = cell_first; number <= cell_last && number <= s->cells.used; number++) {
        const struct cell *c = stripe_cell(s, number);
        count +=
            cell_is_sum(c) && c->serialized_len <= CELL_TAIL_BYTES && serialized_is_shared_plain(cell_serialized(s, c));
    }
    if (slab_is_wide(&s->cells, cell_first)) return count > SLAB_CHUNK_CELLS / 4;
    return count > SLAB_CHUNK_CELLS / 2 &&
           memory_usage_is_below_limit(s->keyspace, (size_t)SLAB_CHUNK_CELLS * CELL_TAIL_BYTES);
}

static enum err stripe_move_strings(void *context, uint32_t cell_first, uint32_t cell_last)
{
    struct stripe *s = context;
    if (cell_first > s->cells.used) return ERR_OK; /* creating its first cell failed */
    const bool has_tails = chunk_wants_tails(s, cell_first, cell_last);
    if (has_tails && slab_set_wide(&s->cells, cell_first, true) != ERR_OK) return ERR_NOMEM;
    for (uint32_t number = cell_first; number <= cell_last && number <= s->cells.used; number++) {
        struct cell *c = stripe_cell(s, number);
        if (cell_has_long_name(c)) {
            arena_ref ref;
            if (arena_alloc(&s->arena, number, c->name_long.len, &ref) != ERR_OK) return ERR_NOMEM;
            c->name_long.bytes = memcpy(arena_at(&s->arena, ref), c->name_long.bytes, c->name_long.len);
            arena_free(&s->arena, number, c->name_long.len);
        }
        if (cell_serialized_len(c) > 0 && cell_place(s, number, c, c->serialized_len, has_tails) != ERR_OK)
            return ERR_NOMEM;
    }
    return slab_set_wide(&s->cells, cell_first, has_tails);
}

void stripe_compact_arena(const struct keyspace *k, struct stripe *s)
{
    if (s->arena.fragmented == 0) return;
    if (arena_compact(&s->arena, stripe_move_strings, s) != ERR_OK) mem_tolerate_failure();
    memory_usage_update(k, s);
}
