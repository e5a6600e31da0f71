/* SPDX-License-Identifier: Apache-2.0 */
/* IDs are stored in chunks that never move, so other threads can read one while the node loop adds more. A reader
 * gets an index only after its ID was written, and a release store of `count` follows each ID. Only the node loop
 * uses the hash table and the version vector. */
#include "crdt/replicas.h"

#include "base/alloc.h"
#include "base/invariant.h"

#include <stdatomic.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CHUNK_SLOTS 256u
#define CHUNKS_MAX ((REPLICAS_MAX + CHUNK_SLOTS) / CHUNK_SLOTS)
#define TABLE_SLOTS_MIN 64u

struct chunk {
    struct id128 ids[CHUNK_SLOTS];
    struct replica_version versions[CHUNK_SLOTS];
    struct incarnation_history histories[CHUNK_SLOTS];
    _Atomic(uint64_t) former_to[CHUNK_SLOTS];
    atomic_bool is_inherited[CHUNK_SLOTS];
};

struct replicas {
    _Atomic uint32_t count; /* one past the highest index; at most REPLICAS_MAX + 1 */
    bool has_divergences;   /* false if no replica has a recorded divergence */
    uint64_t entries_added;
    struct chunk *chunks[CHUNKS_MAX];
    uint16_t *table; /* open addressing, linear probing, at most half full; REPLICA_NONE is free */
    uint32_t table_slots;
};

/* As replicas_count, for the node loop, which needs no ordering because only it adds IDs. */
static uint32_t count_relaxed(const struct replicas *r)
{
    return atomic_load_explicit(&r->count, memory_order_relaxed);
}

enum err replicas_new(struct replicas **ret_replicas)
{
    struct replicas *r = mem_alloc_zero(1, sizeof *r);
    if (!r) return ERR_NOMEM;
    atomic_init(&r->count, 1);
    r->chunks[0] = mem_alloc_zero(1, sizeof *r->chunks[0]);
    r->table = mem_alloc_zero(TABLE_SLOTS_MIN, sizeof *r->table);
    r->table_slots = TABLE_SLOTS_MIN;
    if (!r->chunks[0] || !r->table) {
        replicas_free(r);
        return ERR_NOMEM;
    }
    *ret_replicas = r;
    return ERR_OK;
}

void replicas_free(struct replicas *r)
{
    if (!r) return;
    for (uint32_t i = 0; i < CHUNKS_MAX; i++) {
        for (uint32_t k = 0; r->chunks[i] && k < CHUNK_SLOTS; k++) incarnations_release(&r->chunks[i]->histories[k]);
        mem_free(r->chunks[i]);
    }
    mem_free(r->table);
    mem_free(r);
}

static struct chunk *chunk_of(const struct replicas *r, uint32_t index)
{
    return r->chunks[index / CHUNK_SLOTS];
}

/* The slot that holds id, or the free one where it belongs. */
static uint32_t table_slot(const struct replicas *r, const uint16_t *table, uint32_t slots, const struct id128 *id)
{
    uint32_t slot = (uint32_t)XXH3_64bits(id->bytes, sizeof id->bytes) & (slots - 1);
    while (table[slot] != REPLICA_NONE && !id128_equal(replicas_id(r, table[slot]), id))
        slot = (slot + 1) & (slots - 1);
    return slot;
}

static enum err table_grow(struct replicas *r)
{
    uint32_t slots = r->table_slots * 2;
    uint16_t *table = mem_alloc_zero(slots, sizeof *table);
    if (!table) return ERR_NOMEM;
    for (uint32_t i = 1; i < count_relaxed(r); i++) {
        table[table_slot(r, table, slots, replicas_id(r, i))] = (uint16_t)i;
    }
    mem_free(r->table);
    r->table = table;
    r->table_slots = slots;
    return ERR_OK;
}

/* Makes room for the id that will have this index. */
static enum err replicas_reserve(struct replicas *r, uint32_t index)
{
    if (index > REPLICAS_MAX) return ERR_TOO_LONG;
    if (!chunk_of(r, index)) {
        struct chunk *chunk = mem_alloc_zero(1, sizeof *chunk);
        if (!chunk) return ERR_NOMEM;
        r->chunks[index / CHUNK_SLOTS] = chunk;
    }
    return index * 2 > r->table_slots ? table_grow(r) : ERR_OK;
}

enum err replicas_intern(struct replicas *r, const struct id128 *id, uint32_t *ret_index)
{
    if (id128_is_zero(id)) return ERR_INVALID;
    uint32_t index = replicas_find(r, id);
    if (index == REPLICA_NONE) {
        index = count_relaxed(r);
        enum err err = replicas_reserve(r, index);
        if (err != ERR_OK) return err;
        chunk_of(r, index)->ids[index % CHUNK_SLOTS] = *id;
        r->table[table_slot(r, r->table, r->table_slots, id)] = (uint16_t)index;
        atomic_store_explicit(&r->count, index + 1, memory_order_release);
    }
    *ret_index = index;
    return ERR_OK;
}

uint32_t replicas_find(const struct replicas *r, const struct id128 *id)
{
    return r->table[table_slot(r, r->table, r->table_slots, id)];
}

uint32_t replicas_count(const struct replicas *r)
{
    return atomic_load_explicit(&r->count, memory_order_acquire);
}

const struct id128 *replicas_id(const struct replicas *r, uint32_t index)
{
    REQUIRE(index < replicas_count(r));
    return &chunk_of(r, index)->ids[index % CHUNK_SLOTS];
}

static struct replica_version *version_of(const struct replicas *r, uint32_t index)
{
    REQUIRE(index < count_relaxed(r));
    return &chunk_of(r, index)->versions[index % CHUNK_SLOTS];
}

const struct replica_version *replicas_version(const struct replicas *r, uint32_t index)
{
    return version_of(r, index);
}

void replicas_raise_known(struct replicas *r, uint32_t index, uint64_t seq, uint64_t incarnation_id)
{
    REQUIRE(index != REPLICA_NONE);
    struct replica_version *version = version_of(r, index);
    if (seq <= version->known) return;
    version->known = seq;
    version->incarnation_id = incarnation_id;
}

void replicas_raise_durable(struct replicas *r, uint32_t index, uint64_t seq)
{
    REQUIRE(index != REPLICA_NONE);
    struct replica_version *version = version_of(r, index);
    REQUIRE(seq <= version->known);
    if (seq > version->durable) version->durable = seq;
}

/* The finaliser of splitmix64 (Steele, Lea, Flood 2014). */
uint64_t replicas_fingerprint_of(uint64_t seq)
{
    if (seq == 0) return 0;
    seq = (seq ^ seq >> 30) * 0xbf58476d1ce4e5b9u;
    seq = (seq ^ seq >> 27) * 0x94d049bb133111ebu;
    return seq ^ seq >> 31;
}

void replicas_begin_filling(struct replicas *r, uint32_t index)
{
    version_of(r, index)->filling++;
}

void replicas_end_filling(struct replicas *r, uint32_t index)
{
    REQUIRE(version_of(r, index)->filling > 0);
    version_of(r, index)->filling--;
}

void replicas_note_entry(struct replicas *r, uint32_t index, uint64_t before, uint64_t after)
{
    version_of(r, index)->fingerprint ^= replicas_fingerprint_of(before) ^ replicas_fingerprint_of(after);
    r->entries_added += before == 0;
}

uint64_t replicas_entries_added(const struct replicas *r)
{
    return r->entries_added;
}

void replicas_note_tombstone(struct replicas *r, uint32_t index, uint64_t seq)
{
    version_of(r, index)->tombstone_fingerprint ^= replicas_fingerprint_of(seq);
    version_of(r, index)->fingerprint ^= replicas_fingerprint_of(seq);
}

void replicas_raise_gc_horizon(struct replicas *r, uint32_t index, uint64_t seq)
{
    struct replica_version *version = version_of(r, index);
    if (seq > version->gc_horizon) version->gc_horizon = seq;
}

void replicas_set_unclaimed(struct replicas *r, uint32_t index, uint64_t seq)
{
    version_of(r, index)->unclaimed = seq;
}

void replicas_raise_complete(struct replicas *r, uint32_t index, uint64_t seq)
{
    struct replica_version *version = version_of(r, index);
    if (seq > version->complete && seq <= version->known) version->complete = seq;
}

void replicas_reset_complete(struct replicas *r, uint32_t index)
{
    version_of(r, index)->complete = 0;
    version_of(r, index)->is_tracked = true;
}

void replicas_set_tracked(struct replicas *r, uint32_t index, bool is_tracked)
{
    version_of(r, index)->is_tracked = is_tracked;
}

struct incarnation_history *replicas_history(const struct replicas *r, uint32_t index)
{
    REQUIRE(index != REPLICA_NONE && index < count_relaxed(r));
    return &chunk_of(r, index)->histories[index % CHUNK_SLOTS];
}

void replicas_note_divergence(struct replicas *r, uint32_t index, uint64_t divergence)
{
    struct replica_version *version = version_of(r, index);
    if (version->divergence_end == 0 || divergence < version->divergence_end) version->divergence_end = divergence + 1;
    r->has_divergences = true;
}

uint32_t replicas_take_divergence(struct replicas *r, uint64_t *ret_divergence)
{
    for (uint32_t i = 1; r->has_divergences && i < count_relaxed(r); i++) {
        struct replica_version *version = version_of(r, i);
        if (version->divergence_end == 0) continue;
        *ret_divergence = version->divergence_end - 1;
        version->divergence_end = 0;
        return i;
    }
    r->has_divergences = false;
    return REPLICA_NONE;
}

/* Of a seq in the old replica, the part above `start` now belongs to the new one. */
static void move_above(uint64_t start, uint64_t *from, uint64_t *to)
{
    if (*from <= start) return;
    if (*from > *to) *to = *from;
    *from = start;
}

enum err replicas_reassign_last(struct replicas *r, uint32_t index, uint32_t to)
{
    struct replica_version *from = version_of(r, index), *rest = version_of(r, to);
    struct incarnation_history *history = replicas_history(r, index), *rest_history = replicas_history(r, to);
    REQUIRE(index != to && history->count > 0);
    const uint64_t start = history->incarnations[history->count - 1].start;
    struct incarnation_history reassigned;
    enum err err = incarnations_reassign_last(history, &reassigned);
    if (err != ERR_OK) return err;
    if (rest_history->count == 0) { /* otherwise the new replica's history has already arrived */
        incarnations_release(rest_history);
        *rest_history = reassigned;
    } else {
        incarnations_release(&reassigned);
    }
    move_above(start, &from->known, &rest->known);
    move_above(start, &from->durable, &rest->durable);
    move_above(start, &from->gc_horizon, &rest->gc_horizon);
    move_above(start, &from->unclaimed, &rest->unclaimed);
    move_above(start, &from->complete, &rest->complete);
    rest->is_tracked |= from->is_tracked;
    rest->incarnation_id = incarnations_writer_at(rest_history, rest->known);
    from->incarnation_id = incarnations_writer_at(history, from->known);
    CHECK_INVARIANTS(replicas_check(r, index));
    CHECK_INVARIANTS(replicas_check(r, to));
    return ERR_OK;
}

uint64_t replicas_former_to(const struct replicas *r, uint32_t index)
{
    REQUIRE(index < replicas_count(r));
    return atomic_load_explicit(&chunk_of(r, index)->former_to[index % CHUNK_SLOTS], memory_order_relaxed);
}

void replicas_set_former_to(struct replicas *r, uint32_t index, uint64_t seq)
{
    REQUIRE(index != REPLICA_NONE && index < count_relaxed(r));
    atomic_store_explicit(&chunk_of(r, index)->former_to[index % CHUNK_SLOTS], seq, memory_order_relaxed);
}

bool replicas_is_inherited(const struct replicas *r, uint32_t index)
{
    REQUIRE(index < replicas_count(r));
    return atomic_load_explicit(&chunk_of(r, index)->is_inherited[index % CHUNK_SLOTS], memory_order_relaxed);
}

void replicas_set_inherited(struct replicas *r, uint32_t index, bool is_inherited)
{
    REQUIRE(index != REPLICA_NONE && index < count_relaxed(r));
    atomic_store_explicit(&chunk_of(r, index)->is_inherited[index % CHUNK_SLOTS], is_inherited, memory_order_relaxed);
}

const char *replicas_check(const struct replicas *r, uint32_t index)
{
    const struct replica_version *version = version_of(r, index);
    if (replicas_find(r, replicas_id(r, index)) != index) return "replicas.h: each ID has one index";
    if (version->durable > version->known) return "replicas.h (2): only merged entries count as durable";
    if (version->known == 0 && version->incarnation_id != 0) return "replicas.h (3): no incarnation has written seq 0";
    if (version->complete > version->known) return "replicas.h (7): only known entries are complete";
    if (version->divergence_end > 0 && !r->has_divergences) return "replicas.h: a noted divergence can be taken";
    return NULL;
}
