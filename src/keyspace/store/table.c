/* SPDX-License-Identifier: Apache-2.0 */
/* Linear probing over 32-bit slots. A slot is a cell's number and, in the bits that are left, a tag out of the hash: in
 * a table of 20,000 slots 17 bits, so that a probe hardly ever looks at the wrong cell and 0.9 full is no burden.
 *
 * A table doubles, since to move a slot costs a look at its cell: smaller steps save a byte a counter, and make a new
 * counter three times as dear. Growing never stops anybody: a home is the hash's low half scaled to the size of the
 * table, so both tables are in the same order, and slots move over from the front:
 *
 *   before  [ moved already ............ |moved  still at home here ...... ]
 *   table   [ at home here ............... |zeroed   not touched yet ......... ]
 *
 *  (1) A hash whose home in `before` is under `moved` is at home in the table, any other in `before`. One look at one
 *      table finds it.
 *  (2) `moved` stands where a run of slots ends, so nothing from before it was pushed beyond it.
 *  (3) What was pushed over the end of `before` to its front, and so has its home after its slot, moves last.
 *  (4) Nothing is erased while a table grows; `before` is freed as a whole.
 *  (5) All that a look at the table can reach is under `zeroed`: clearing a large table at once would be a pause too.
 * What stands behind an erased slot moves up, so there are no tombstones. */
#include "keyspace/store/table.h"

#include "base/alloc.h"
#include "base/force.h"
#include "keyspace/store/cell_name.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CAP_FIRST 64u
#define CAP_MAX (1u << 31)
#define STEP_SLOTS 48u /* a growth is over after at most 1/48 of its size in new counters */
#define PACED_CAP_MIN (1u << 16)
#define PACED_SLOTS 24u /* for each new counter, in a table of that size: `before` becomes 0.94 full */

/* An empty slot to look at where there is no table yet. Never written. */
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

void table_init(struct shard *s)
{
    table_set(&s->table, no_slots, 1);
    table_set(&s->before, NULL, 1);
}

void table_release(struct shard *s)
{
    uint32_t *slots = table_slots(&s->table);
    if (slots != no_slots) mem_free(slots);
    mem_free(table_slots(&s->before));
}

size_t table_bytes(const struct shard *s)
{
    size_t slots = table_slots(&s->table) != no_slots ? table_cap(&s->table) : 0;
    if (s->table.is_growing) slots += table_cap(&s->before);
    return slots * sizeof(uint32_t);
}

static const struct table *table_of(const struct shard *s, uint64_t hash)
{
    if (!s->table.is_growing) return &s->table;
    return table_home(table_cap(&s->before), hash) < s->moved ? &s->table : &s->before;
}

static inline uint32_t slot_of(const struct table *t, uint64_t hash, uint32_t number)
{
    return (uint32_t)(hash >> 32) << t->cell_bits | number;
}

static inline uint32_t slot_number(const struct table *t, uint32_t slot)
{
    return slot & ((1u << t->cell_bits) - 1);
}

static inline bool cell_has_parts(const struct shard *s, const struct cell *c, const struct name_parts *name)
{
    if (cell_name_kind(c) != name->kind || !bytes_equal(cell_stored_bytes(c), name->field)) return false;
    const struct collection *h = collection_of(s, c);
    return h->db == name->db && bytes_equal(collection_key(h).name, name->key);
}

static bool cell_has_name(const struct shard *s, const struct cell *c, struct bytes name)
{
    struct name_parts parts;
    return name_is_scoped(name) && name_parse(name, &parts) && cell_has_parts(s, c, &parts);
}

uint32_t table_find_member(const struct shard *s, uint64_t hash, const struct name_parts *name)
{
    const struct table *t = table_of(s, hash);
    const uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t), want = slot_of(t, hash, 0);
    for (uint32_t at = table_home(cap, hash); slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        const uint32_t number = slot_number(t, slots[at]);
        if ((slots[at] ^ want) >> t->cell_bits == 0 && cell_has_parts(s, shard_cell(s, number), name)) return number;
    }
    return 0;
}

uint64_t shard_cell_hash(const struct shard *s, const struct cell *c)
{
    if (!cell_is_in_collection(c)) return keyspace_hash(s->keyspace, cell_stored_bytes(c));
    return keyspace_hash_member(collection_of(s, c)->hash, cell_name_kind(c), cell_stored_bytes(c));
}

uint32_t table_find(const struct shard *s, uint64_t hash, struct bytes name)
{
    const struct table *t = table_of(s, hash);
    const uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t), want = slot_of(t, hash, 0);
    for (uint32_t at = table_home(cap, hash); slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        if ((slots[at] ^ want) >> t->cell_bits != 0) continue;
        uint32_t number = slot_number(t, slots[at]);
        const struct cell *c = shard_cell(s, number);
        if (cell_is(c, hash, name) || (cell_is_in_collection(c) && cell_has_name(s, c, name))) return number;
    }
    return 0;
}

uint32_t table_guess(const struct shard *s, uint64_t hash)
{
    const struct table *t = table_of(s, hash);
    const uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t), want = slot_of(t, hash, 0);
    for (uint32_t at = table_home(cap, hash); slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        if ((slots[at] ^ want) >> t->cell_bits == 0) return slot_number(t, slots[at]);
    }
    return 0;
}

/* Keeps invariant (5) for looks that begin before `end`, and for one slot after what is there. */
static void table_zero(struct shard *s, uint64_t end)
{
    uint32_t cap = table_cap(&s->table);
    if (end > cap) end = cap;
    if (end <= s->zeroed) return;
    memset(table_slots(&s->table) + s->zeroed, 0, (end - s->zeroed) * sizeof(uint32_t));
    s->zeroed = (uint32_t)end;
}

static void table_put(struct shard *s, const struct table *t, uint64_t hash, uint32_t number)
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

void table_insert(struct shard *s, uint64_t hash, uint32_t number)
{
    table_put(s, table_of(s, hash), hash, number);
}

/* Moves the slot if it is, or is not, one of those that were pushed over the end. */
static void table_move(struct shard *s, uint32_t at, bool is_pushed_over)
{
    uint32_t number = slot_number(&s->before, table_slots(&s->before)[at]);
    uint64_t hash = shard_cell_hash(s, shard_cell(s, number));
    bool was_pushed_over = table_home(table_cap(&s->before), hash) > at;
    if (was_pushed_over == is_pushed_over) table_put(s, &s->table, hash, number);
}

__attribute__((always_inline)) static inline void table_prefetch_step(const struct shard *s)
{
    const uint32_t *slots = table_slots(&s->before);
    const uint32_t left = table_cap(&s->before) - s->moved;
    for (uint32_t i = 0; i < STEP_SLOTS && i < left; i++) {
        uint32_t number = slot_number(&s->before, slots[s->moved + i]);
        if (number > 0) cell_prefetch(shard_cell(s, number));
    }
}

/* Moves some slots, up to the end of a run. */
static void table_step(struct shard *s, void **ret_retired)
{
    uint32_t *slots = table_slots(&s->before);
    const uint32_t cap = table_cap(&s->before), start = s->moved;
    table_prefetch_step(s);
    uint32_t at = start;
    for (; at < cap && (at - start < STEP_SLOTS || slots[at] != 0); at++) {
        const bool goes_on = at - start >= STEP_SLOTS / 2 && cap - at > STEP_SLOTS / 2; /* a long run, probably */
        const uint32_t ahead = goes_on ? slot_number(&s->before, slots[at + STEP_SLOTS / 2]) : 0;
        if (ahead > 0) cell_prefetch(shard_cell(s, ahead));
        if (slots[at] != 0) table_move(s, at, false);
    }
    s->moved = at;
    table_zero(s, (uint64_t)at * table_cap(&s->table) / cap + 2);
    if (at < cap) return;
    for (at = 0; slots[at] != 0; at++) table_move(s, at, true);
    table_set(&s->before, NULL, 1);
    s->table.is_growing = false;
    *ret_retired = slots;
}

/* The first tables differ in size by shard, and so do all later ones: shards that get equal shares of all names do not
 * all grow, and are not all at their emptiest, at the same time. */
static uint32_t table_cap_first(const struct keyspace *k, const struct shard *s)
{
    return CAP_FIRST + (uint32_t)((uint64_t)(s - k->shards) * CAP_FIRST / k->count);
}

/* Twice as much; or four times if that is known to come, but not so much that few cells would speak for many. */
static uint64_t table_cap_next(const struct keyspace *k, const struct shard *s)
{
    const uint32_t sixteenths = atomic_load_explicit(&k->foreseen, memory_order_relaxed);
    return (uint64_t)table_cap(&s->table) * (sixteenths > 3 * 16 ? 4 : 2);
}

static enum err table_grow(const struct keyspace *k, struct shard *s)
{
    uint32_t *before = table_slots(&s->table);
    const uint32_t cap_before = table_cap(&s->table);
    const bool is_first = before == no_slots;
    const uint64_t cap = is_first ? table_cap_first(k, s) : table_cap_next(k, s);
    if (cap > CAP_MAX - 1) return ERR_NOMEM;
    uint32_t *slots = mem_alloc(cap * sizeof *slots);
    if (!slots) return ERR_NOMEM;
    if (!is_first) table_set(&s->before, before, cap_before);
    table_set(&s->table, slots, (uint32_t)cap);
    s->table.is_growing = !is_first;
    s->moved = s->zeroed = 0;
    if (is_first) table_zero(s, cap);
    return ERR_OK;
}

/* A step ends with a run, which averages hundreds of slots. Without pauses, the few thousand counters of one commit
 * would move a whole table, which is too long for a large one. */
static bool table_growth_is_ahead(const struct shard *s)
{
    const uint64_t cap = table_cap(&s->before), crowded = cap * 9 / 10;
    return cap >= PACED_CAP_MIN && s->cells.used >= crowded && s->moved > (s->cells.used - crowded) * PACED_SLOTS;
}

enum err table_reserve(const struct keyspace *k, struct shard *s, void **ret_retired)
{
    bool is_crowded = ((uint64_t)s->cells.used + 1) * 10 > (uint64_t)table_cap(&s->table) * 9;
    if (!s->table.is_growing) return is_crowded || FORCE(TABLE_GROWS) ? table_grow(k, s) : ERR_OK;
    REQUIRE(!is_crowded);
    if (!table_growth_is_ahead(s)) table_step(s, ret_retired);
    return ERR_OK;
}

bool table_erase(struct shard *s, uint64_t hash, uint32_t number, void **ret_retired)
{
    if (s->table.is_growing) table_step(s, ret_retired);
    if (s->table.is_growing) return false;
    const struct table *t = &s->table;
    uint32_t *slots = table_slots(t);
    const uint32_t cap = table_cap(t);
    uint32_t gap = table_home(cap, hash);
    while (slot_number(t, slots[gap]) != number) gap = gap + 1 < cap ? gap + 1 : 0;
    for (uint32_t at = gap + 1 < cap ? gap + 1 : 0; slots[at] != 0; at = at + 1 < cap ? at + 1 : 0) {
        const struct cell *c = shard_cell(s, slot_number(t, slots[at]));
        const uint32_t home = table_home(cap, shard_cell_hash(s, c));
        const uint32_t from_home = at >= home ? at - home : at + cap - home;
        const uint32_t from_gap = at >= gap ? at - gap : at + cap - gap;
        if (from_home < from_gap) continue; /* it would stand before its home */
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
    return key_hash ^ (XXH3_64bits_withSeed(field.ptr, field.len, key_hash + kind) & HASH_BITS_IN_SHARD);
}

uint64_t keyspace_hash(const struct keyspace *k, struct bytes name)
{
    struct name_parts parts;
    if (!name_is_encoded(name) || !name_parse(name, &parts)) return keyspace_hash_key(k, name);
    const uint64_t hash = key_hash_in_db(keyspace_hash_key(k, parts.key), parts.db);
    return parts.kind == NAME_COUNTER ? hash : keyspace_hash_member(hash, parts.kind, parts.field);
}
