/* SPDX-License-Identifier: Apache-2.0 */
/* Linear probing over 32-bit slots. A slot holds a cell's number and, in the remaining bits, a tag from the hash. With
 * 20,000 slots the tag has 17 bits, so a probe rarely reads the wrong cell, and a load factor of 0.9 is affordable.
 *
 * A table doubles, because moving a slot has to read its cell: smaller steps would save a byte per counter, but triple
 * the cost of creating one. Growth is incremental. A hash's home slot is its low half scaled to the table size, so both
 * tables have the same order, and slots migrate from the front:
 *
 *   old_table  [ migrated ................. |moved  still in use ............ ]
 *   table      [ in use ..................... |zeroed   uninitialized ........... ]
 *
 *  (1) A hash whose home in `old_table` is below `moved` is in `table`, and any other in `old_table`. A lookup probes
 *      only one.
 *  (2) `moved` is at the end of a run of slots, so no probe sequence crosses it.
 *  (3) Slots that wrapped around from the end of `old_table` to its front migrate last.
 *  (4) Nothing is erased while a table grows; `old_table` is freed as a whole.
 *  (5) Every slot that a probe of `table` can reach is below `zeroed`. Clearing a large table at once would stall
 *      clients.
 * Erasing shifts the following slots back, so there are no tombstones. */
#include "keyspace/store/table.h"

#include "base/alloc.h"
#include "base/force.h"
#include "keyspace/store/collection.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CAP_FIRST 64u
#define CAP_MAX (1u << 31)
#define STEP_SLOTS 48u /* growth ends within one new counter per 48 slots */
#define PACED_CAP_MIN (1u << 16)
#define PACED_SLOTS 24u /* migrated per new counter in such a table; `old_table` reaches a load of 0.94 */

/* An empty slot to probe while there is no table. Never written. */
static uint32_t no_slots[1];

static uint32_t *table_slots(const struct table *t)
{
    return atomic_load_explicit(&t->slots, memory_order_relaxed);
}

static uint32_t table_cap(const struct table *t)
{
    return atomic_load_explicit(&t->cap, memory_order_relaxed);
}

static void table_set(struct table *t, uint32_t *slots, uint32_t cap)
{
    atomic_store_explicit(&t->slots, slots, memory_order_relaxed);
    atomic_store_explicit(&t->cap, cap, memory_order_relaxed);
    t->cell_bits = (uint8_t)(32 - __builtin_clz(cap));
}

void table_init(struct stripe *s)
{
    table_set(&s->table, no_slots, 1);
    table_set(&s->old_table, NULL, 1);
}

void table_release(struct stripe *s)
{
    uint32_t *slots = table_slots(&s->table);
    if (slots != no_slots) mem_free(slots);
    mem_free(table_slots(&s->old_table));
}

size_t table_bytes(const struct stripe *s)
{
    size_t slots = table_slots(&s->table) != no_slots ? table_cap(&s->table) : 0;
    if (s->table.is_growing) slots += table_cap(&s->old_table);
    return slots * sizeof(uint32_t);
}

static const struct table *table_of(const struct stripe *s, uint64_t hash)
{
    if (!s->table.is_growing) return &s->table;
    return table_home(table_cap(&s->old_table), hash) < s->moved ? &s->table : &s->old_table;
}

static inline uint32_t slot_of(const struct table *t, uint64_t hash, uint32_t number)
{
    return (uint32_t)(hash >> 32) << t->cell_bits | number;
}

static inline uint32_t slot_number(const struct table *t, uint32_t slot)
{
    return slot & ((1u << t->cell_bits) - 1);
}

static inline bool cell_has_parts(const struct stripe *s, const struct cell *c, const struct name_parts *name)
{
    if (cell_name_kind(c) != name->kind || !bytes_equal(cell_stored_bytes(c), name->field)) return false;
    const struct collection *coll = collection_of(s, c);
    return coll->db == name->db && bytes_equal(collection_key(coll).name, name->key);
}

static bool cell_has_name(const struct stripe *s, const struct cell *c, struct bytes name)
{
    struct name_parts parts;
    return name_is_scoped(name) && name_parse(name, &parts) && cell_has_parts(s, c, &parts);
}

uint32_t table_find_member(const struct stripe *s, uint64_t hash, const struct name_parts *name)
{
    const struct table *t = table_of(s, hash);
    const uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t), tag = slot_of(t, hash, 0);
    for (uint32_t at = table_home(cap, hash); slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        const uint32_t number = slot_number(t, slots[at]);
        if ((slots[at] ^ tag) >> t->cell_bits == 0 && cell_has_parts(s, stripe_cell(s, number), name)) return number;
    }
    return 0;
}

uint64_t stripe_cell_hash(const struct stripe *s, const struct cell *c)
{
    if (!cell_is_in_collection(c)) return keyspace_hash(s->keyspace, cell_stored_bytes(c));
    return keyspace_hash_member(collection_of(s, c)->hash, cell_name_kind(c), cell_stored_bytes(c));
}

uint32_t table_find(const struct stripe *s, uint64_t hash, struct bytes name)
{
    const struct table *t = table_of(s, hash);
    const uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t), tag = slot_of(t, hash, 0);
    for (uint32_t at = table_home(cap, hash); slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        if ((slots[at] ^ tag) >> t->cell_bits != 0) continue;
        uint32_t number = slot_number(t, slots[at]);
        const struct cell *c = stripe_cell(s, number);
        if (cell_is(c, hash, name) || (cell_is_in_collection(c) && cell_has_name(s, c, name))) return number;
    }
    return 0;
}

uint32_t table_guess(const struct stripe *s, uint64_t hash)
{
    const struct table *t = table_of(s, hash);
    const uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t), tag = slot_of(t, hash, 0);
    for (uint32_t at = table_home(cap, hash); slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        if ((slots[at] ^ tag) >> t->cell_bits == 0) return slot_number(t, slots[at]);
    }
    return 0;
}

/* Keeps invariant (5) for probes that start before `end`, and for one slot after the occupied ones. */
static void table_zero(struct stripe *s, uint64_t end)
{
    uint32_t cap = table_cap(&s->table);
    if (end > cap) end = cap;
    if (end <= s->zeroed) return;
    memset(table_slots(&s->table) + s->zeroed, 0, (end - s->zeroed) * sizeof(uint32_t));
    s->zeroed = (uint32_t)end;
}

static void table_put(struct stripe *s, const struct table *t, uint64_t hash, uint32_t number)
{
    uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t);
    uint32_t at = table_home(cap, hash);
    if (t == &s->table) table_zero(s, (uint64_t)at + 2);
    while (slots[at] != 0) {
        at = at + 1 < cap ? at + 1 : 0;
        if (t == &s->table) table_zero(s, (uint64_t)at + 2);
    }
    slots[at] = slot_of(t, hash, number);
}

void table_insert(struct stripe *s, uint64_t hash, uint32_t number)
{
    table_put(s, table_of(s, hash), hash, number);
}

/* Migrates the slot only if is_wrapped matches whether it wrapped around the end. */
static void table_move(struct stripe *s, uint32_t at, bool is_wrapped)
{
    uint32_t number = slot_number(&s->old_table, table_slots(&s->old_table)[at]);
    uint64_t hash = stripe_cell_hash(s, stripe_cell(s, number));
    bool was_wrapped = table_home(table_cap(&s->old_table), hash) > at;
    if (was_wrapped == is_wrapped) table_put(s, &s->table, hash, number);
}

__attribute__((always_inline)) static inline void table_prefetch_step(const struct stripe *s)
{
    const uint32_t *slots = table_slots(&s->old_table);
    const uint32_t left = table_cap(&s->old_table) - s->moved;
    for (uint32_t i = 0; i < STEP_SLOTS && i < left; i++) {
        uint32_t number = slot_number(&s->old_table, slots[s->moved + i]);
        if (number > 0) cell_prefetch(stripe_cell(s, number));
    }
}

/* Migrates some slots, up to the end of a run. */
static void table_step(struct stripe *s, void **ret_retired)
{
    uint32_t *slots = table_slots(&s->old_table);
    const uint32_t cap = table_cap(&s->old_table), start = s->moved;
    table_prefetch_step(s);
    uint32_t at = start;
    for (; at < cap && (at - start < STEP_SLOTS || slots[at] != 0); at++) {
        const bool is_long_run = at - start >= STEP_SLOTS / 2 && cap - at > STEP_SLOTS / 2;
        const uint32_t ahead = is_long_run ? slot_number(&s->old_table, slots[at + STEP_SLOTS / 2]) : 0;
        if (ahead > 0) cell_prefetch(stripe_cell(s, ahead));
        if (slots[at] != 0) table_move(s, at, false);
    }
    s->moved = at;
    table_zero(s, (uint64_t)at * table_cap(&s->table) / cap + 2);
    if (at < cap) return;
    for (at = 0; slots[at] != 0; at++) table_move(s, at, true);
    table_set(&s->old_table, NULL, 1);
    s->table.is_growing = false;
    *ret_retired = slots;
}

/* The first size differs by stripe, and so do all later ones. Equally loaded stripes therefore neither grow, nor are at
 * their emptiest, at the same time. */
static uint32_t table_cap_first(const struct keyspace *k, const struct stripe *s)
{
    return CAP_FIRST + (uint32_t)((uint64_t)(s - k->stripes) * CAP_FIRST / k->count);
}

/* Doubles, or quadruples if the size hint expects that much. It grows no faster, since the hint may rest on few
 * cells. */
static uint64_t table_cap_next(const struct keyspace *k, const struct stripe *s)
{
    const uint32_t sixteenths = atomic_load_explicit(&k->growth_hint, memory_order_relaxed);
    return (uint64_t)table_cap(&s->table) * (sixteenths > 3 * 16 ? 4 : 2);
}

static enum err table_grow(const struct keyspace *k, struct stripe *s)
{
    uint32_t *before = table_slots(&s->table);
    const uint32_t cap_before = table_cap(&s->table);
    const bool is_first = before == no_slots;
    const uint64_t cap = is_first ? table_cap_first(k, s) : table_cap_next(k, s);
    if (cap > CAP_MAX - 1) return ERR_NOMEM;
    uint32_t *slots = mem_alloc(cap * sizeof *slots);
    if (!slots) return ERR_NOMEM;
    if (!is_first) table_set(&s->old_table, before, cap_before);
    table_set(&s->table, slots, (uint32_t)cap);
    s->table.is_growing = !is_first;
    s->moved = s->zeroed = 0;
    if (is_first) table_zero(s, cap);
    return ERR_OK;
}

/* A step ends with a run, which averages hundreds of slots. Without pauses, the few thousand counters of one commit
 * would move a whole table, which is too long for a large one. */
static bool table_growth_is_ahead(const struct stripe *s)
{
    const uint64_t cap = table_cap(&s->old_table), crowded = cap * 9 / 10;
    return cap >= PACED_CAP_MIN && s->cells.used >= crowded && s->moved > (s->cells.used - crowded) * PACED_SLOTS;
}

enum err table_reserve(const struct keyspace *k, struct stripe *s, void **ret_retired)
{
    bool is_crowded = ((uint64_t)s->cells.used + 1) * 10 > (uint64_t)table_cap(&s->table) * 9;
    if (!s->table.is_growing) return is_crowded || FORCE(TABLE_GROWS) ? table_grow(k, s) : ERR_OK;
    REQUIRE(!is_crowded);
    if (!table_growth_is_ahead(s)) table_step(s, ret_retired);
    return ERR_OK;
}

bool table_continue_growth(struct stripe *s, void **ret_retired)
{
    if (s->table.is_growing) table_step(s, ret_retired);
    return !s->table.is_growing;
}

bool table_erase(struct stripe *s, uint64_t hash, uint32_t number, void **ret_retired)
{
    if (!table_continue_growth(s, ret_retired)) return false;
    const struct table *t = &s->table;
    uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t);
    uint32_t gap = table_home(cap, hash);
    while (slot_number(t, slots[gap]) != number) gap = gap + 1 < cap ? gap + 1 : 0;
    for (uint32_t at = gap + 1 < cap ? gap + 1 : 0; slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        const struct cell *c = stripe_cell(s, slot_number(t, slots[at]));
        const uint32_t home = table_home(cap, stripe_cell_hash(s, c));
        const uint32_t from_home = at >= home ? at - home : at + cap - home;
        const uint32_t from_gap = at >= gap ? at - gap : at + cap - gap;
        if (from_home < from_gap) continue; /* it would move before its home slot */
        slots[gap] = slots[at];
        gap = at;
    }
    slots[gap] = 0;
    return true;
}

uint64_t keyspace_hash_key(const struct keyspace *k, struct bytes key)
{
    return XXH3_64bits_withSeed(key.ptr, key.len, k->hash_seed);
}

uint64_t keyspace_hash_member(uint64_t key_hash, enum name_kind kind, struct bytes field)
{
    return key_hash ^ (XXH3_64bits_withSeed(field.ptr, field.len, key_hash + kind) & HASH_BITS_IN_STRIPE);
}

uint64_t keyspace_hash(const struct keyspace *k, struct bytes name)
{
    struct name_parts parts;
    if (!name_is_encoded(name) || !name_parse(name, &parts)) return keyspace_hash_key(k, name);
    const uint64_t hash = key_hash_in_db(keyspace_hash_key(k, parts.key), parts.db);
    return parts.kind == NAME_COUNTER ? hash : keyspace_hash_member(hash, parts.kind, parts.field);
}
