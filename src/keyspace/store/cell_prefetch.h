/* SPDX-License-Identifier: Apache-2.0 */
/* cell_prefetch: prefetches the memory that a cell points to. Private to the keyspace; call under the stripe's lock. */
#ifndef QUIPU_KEYSPACE_STORE_CELL_PREFETCH_H
#define QUIPU_KEYSPACE_STORE_CELL_PREFETCH_H

#include "keyspace/store/stripe.h"

/* Whether enough cells point to other memory to make prefetching that worthwhile. */
static inline bool stripe_uses_much_heap(const struct stripe *s)
{
    return s->heap_bytes > s->cells.used; /* at 30 bytes apiece, one cell in thirty */
}

/* The memory of the entries outside the cell, for prefetching; may be empty. */
static inline struct bytes cell_entries_memory(const struct stripe *s, const struct cell *c)
{
    return cell_arena_len(c) > 0 ? bytes_of(arena_at(&s->arena, c->serialized), c->serialized_len)
                                 : (struct bytes){ 0 };
}

/* These are always inline, like cell_prefetch. */
__attribute__((always_inline)) static inline void memory_prefetch(const void *from, size_t bytes)
{
    for (size_t at = 0; at < bytes; at += LINE_BYTES) __builtin_prefetch((const uint8_t *)from + at);
    __builtin_prefetch((const uint8_t *)from + bytes - 1);
}

/* Prefetches the first cache lines of the cell's heap memory. */
__attribute__((always_inline)) static inline void cell_prefetch_heap(const struct stripe *s, const struct cell *c)
{
    if (cell_has_long_name(c)) memory_prefetch(c->name_long.bytes, NAME_INLINE_MAX + 1);
    if (cell_arena_len(c) > 0) memory_prefetch(arena_at(&s->arena, c->serialized), c->serialized_len);
    if (cell_is_expanded(c)) memory_prefetch(c->expanded, sizeof *c->expanded + sizeof(struct replica_entry));
}

/* Prefetches what cell_publish frees or serializes. */
__attribute__((always_inline)) static inline void cell_prefetch_published(const struct cell *c,
                                                                          const struct pending_record *record)
{
    if (!cell_is_inline(c)) __builtin_prefetch(record->versions, 1);
    if (cell_is_expanded(c)) memory_prefetch(c->expanded, sizeof *c->expanded + sizeof(struct replica_entry));
}

/* The next level: the extras of a working copy. */
__attribute__((always_inline)) static inline void cell_prefetch_extras(const struct cell *c)
{
    if (!cell_is_expanded(c)) return;
    for (uint32_t i = 0; i < c->expanded->count; i++) {
        if (c->expanded->entries[i].entry.extras)
            memory_prefetch(c->expanded->entries[i].entry.extras, sizeof(struct extras));
    }
}

#endif
