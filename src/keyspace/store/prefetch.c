/* SPDX-License-Identifier: Apache-2.0 */
/* Reaching a counter takes three dependent cache misses: the table slot, the cell, and its heap memory. Each is one
 * stage for a whole batch, which first computes all addresses and then prefetches them in a tight loop. A prefetch
 * stalls later instructions until its page is translated, so only those that are close together overlap. The stripes'
 * locks are prefetched with the slots, and for writing, since another core may have had them last.
 *
 * A collection takes more stages before the cell: its bucket, then each collection of the chain. The cell is that of
 * its only member, which is all that a small HyperLogLog has.
 *
 * An address may be stale by then, which is harmless because it is never dereferenced. */
#include "keyspace/replica.h"
#include "keyspace/store/cell_prefetch.h"
#include "keyspace/store/key_index.h"

#define CACHED_COLLECTIONS_MAX 64u /* of a stripe; so few are likely to be in the cache */
#define CHAIN_STAGES_MAX 4u

struct lines {
    uintptr_t at[4 * PREFETCH_COUNT_MAX]; /* two objects per counter, of two cache lines each */
    uint32_t count;
};

static inline void lines_add(struct lines *l, const void *from, size_t bytes)
{
    const uintptr_t first = (uintptr_t)from, last = first + bytes - 1;
    l->at[l->count++] = first;
    l->at[l->count] = last;
    l->count += first / LINE_BYTES != last / LINE_BYTES;
}

static inline void lines_load(struct lines *l)
{
    for (uint32_t i = 0; i < l->count; i++) __builtin_prefetch((const void *)l->at[i]);
    l->count = 0;
}

/* The slot in the newest table, read without the lock. While the table grows it may be the wrong slot, and the two
 * fields may be from different tables. */
static inline uintptr_t stripe_slot_address(const struct stripe *s, uint64_t hash)
{
    const uintptr_t slots = (uintptr_t)atomic_load_explicit(&s->table.slots, memory_order_relaxed);
    return slots + table_home(atomic_load_explicit(&s->table.cap, memory_order_relaxed), hash) * sizeof(uint32_t);
}

/* The cells of a batch, and those that may have heap memory. */
struct prefetch_batch {
    struct lines lines;
    cell_ref pointing[PREFETCH_COUNT_MAX];
    uint32_t pointing_count;
};

static inline void batch_add(struct prefetch_batch *a, const struct stripe *s, cell_ref ref)
{
    const uint32_t number = (uint32_t)ref;
    if (number == 0 || number > s->cells.used) return;
    lines_add(&a->lines, stripe_cell(s, number), sizeof(struct cell));
    if (stripe_uses_much_heap(s)) a->pointing[a->pointing_count++] = ref;
}

static void batch_load(struct prefetch_batch *a, const struct keyspace *k)
{
    lines_load(&a->lines);
    for (uint32_t i = 0; i < a->pointing_count; i++) {
        struct stripe *s = cell_ref_stripe(k, a->pointing[i]);
        spinlock_take(&s->lock);
        const struct cell *c = (uint32_t)a->pointing[i] <= s->cells.used ? cell_ref_cell(s, a->pointing[i]) : NULL;
        if (c && cell_has_long_name(c)) lines_add(&a->lines, c->name_long.bytes, c->name_long.len);
        const struct bytes entries = c ? cell_entries_memory(s, c) : (struct bytes){ 0 };
        if (entries.len > 0) lines_add(&a->lines, entries.ptr, entries.len);
        spinlock_give(&s->lock);
    }
    lines_load(&a->lines);
}

/* A key that may be a collection. */
struct chain_walk {
    uint64_t hash;
    uint32_t number; /* of the collection that was prefetched last; 0: that was the bucket */
};

/* False if the walk has ended. */
static bool chain_step(struct prefetch_batch *a, const struct keyspace *k, const struct stripe *s, struct chain_walk *w)
{
    const struct key_index *x = stripe_index(k, s);
    if (x->count == 0 || w->number > x->used) return false;
    const struct collection *coll = w->number > 0 ? index_slot(x, w->number) : NULL;
    if (coll && coll->hash == w->hash) {
        lines_add(&a->lines, coll->key, coll->key_len);
        const uint32_t member = cell_set_single(&coll->members);
        if (member > 0) batch_add(a, s, cell_ref_of(k, s, member));
        return false;
    }
    w->number = coll ? coll->next : *index_bucket(x, w->hash);
    if (w->number > 0) lines_add(&a->lines, index_slot(x, w->number), sizeof *coll);
    return w->number > 0;
}

static void walk_chains(struct prefetch_batch *a, const struct keyspace *k, struct chain_walk *walks, uint32_t count)
{
    for (uint32_t stage = 0; stage < CHAIN_STAGES_MAX && count > 0; stage++) {
        uint32_t kept = 0;
        lines_load(&a->lines);
        for (uint32_t i = 0; i < count; i++) {
            struct stripe *s = keyspace_stripe(k, walks[i].hash);
            spinlock_take(&s->lock);
            if (chain_step(a, k, s, &walks[i])) walks[kept++] = walks[i];
            spinlock_give(&s->lock);
        }
        count = kept;
    }
}

void keyspace_prefetch(const struct keyspace *k, const uint64_t *hashes, uint32_t count, cell_ref *ret_guesses)
{
    struct prefetch_batch a;
    struct chain_walk walks[PREFETCH_COUNT_MAX];
    uint32_t walks_count = 0;
    REQUIRE(count <= PREFETCH_COUNT_MAX);
    for (uint32_t i = 0; i < count; i++) __builtin_prefetch(&keyspace_stripe(k, hashes[i])->lock, 1);
    for (uint32_t i = 0; i < count; i++) a.lines.at[i] = stripe_slot_address(keyspace_stripe(k, hashes[i]), hashes[i]);
    a.lines.count = count;
    a.pointing_count = 0;
    lines_load(&a.lines);
    for (uint32_t i = 0; i < count; i++) {
        struct stripe *s = keyspace_stripe(k, hashes[i]);
        spinlock_take(&s->lock);
        const cell_ref guess = cell_ref_of(k, s, table_guess(s, hashes[i]));
        batch_add(&a, s, guess);
        /* A caller that wants guesses has the hashes of cells, not of keys. */
        if ((uint32_t)guess == 0 && !ret_guesses && stripe_index(k, s)->count > CACHED_COLLECTIONS_MAX) {
            lines_add(&a.lines, index_bucket(stripe_index(k, s), hashes[i]), sizeof(uint32_t));
            walks[walks_count++] = (struct chain_walk){ hashes[i], 0 };
        }
        spinlock_give(&s->lock);
        if (ret_guesses) ret_guesses[i] = (uint32_t)guess > 0 ? guess : CELL_REF_NONE;
    }
    walk_chains(&a, k, walks, walks_count);
    batch_load(&a, k);
}

void keyspace_prefetch_cells(const struct keyspace *k, const cell_ref *cells, uint32_t count)
{
    struct prefetch_batch a;
    REQUIRE(count <= PREFETCH_COUNT_MAX);
    a.lines.count = a.pointing_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct stripe *s = cell_ref_stripe(k, cells[i]);
        spinlock_take(&s->lock);
        batch_add(&a, s, cells[i]);
        spinlock_give(&s->lock);
    }
    batch_load(&a, k);
}
