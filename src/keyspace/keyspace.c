/* SPDX-License-Identifier: Apache-2.0 */
/* What any thread may call, and the life of a keyspace. keyspace_replica.h has the replica thread's side,
 * keyspace_shard.h the layout. */
#include "keyspace/merge/keyspace_replica.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/feed.h"
#include "keyspace/merge/keyspace_tidy.h"
#include "keyspace/store/keyspace_form.h"
#include "keyspace/store/keyspace_held.h"
#include "keyspace/store/keyspace_own.h"
#include "keyspace/store/keyspace_ref.h"
#include "keyspace/store/keyspace_table.h"
#include "keyspace/store/keyspace_work.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SHARDS_MAX 65536u

enum err keyspace_new(const struct keyspace_options *options, struct keyspace **ret_keyspace)
{
    REQUIRE(options->shards > 0 && options->shards <= SHARDS_MAX);
    REQUIRE((options->shards & (options->shards - 1)) == 0);
    struct keyspace *k = mem_alloc_zero(1, sizeof *k);
    void *memory = mem_alloc_zero(options->shards + 1, sizeof(struct shard)); /* one more, to align the others */
    struct older *olders = mem_alloc_zero(options->shards, sizeof *olders);
    struct ends *ends = mem_alloc_zero(options->shards, sizeof *ends);
    struct untidy_cells *untidy = mem_alloc_zero(options->shards, sizeof *untidy);
    struct held *held = held_new(options);
    struct feed *feed = mem_alloc_zero(1, sizeof *feed);
    _Atomic(uint64_t) *marks = mem_alloc_zero(marks_words(options->shards), sizeof *marks);
    uint32_t *drained = mem_alloc(options->shards * sizeof *drained);
    if (!k || !memory || !olders || !ends || !untidy || !held || !feed || !marks || !drained) {
        mem_free(drained);
        mem_free(marks);
        mem_free(feed);
        mem_free(held);
        mem_free(untidy);
        mem_free(ends);
        mem_free(olders);
        mem_free(memory);
        mem_free(k);
        return ERR_NOMEM;
    }
    uintptr_t align = _Alignof(struct shard);
    k->shards = (struct shard *)(((uintptr_t)memory + align - 1) / align * align);
    k->memory = memory;
    k->olders = olders;
    k->ends = ends;
    k->held = held;
    k->feed = feed;
    k->marks = marks;
    k->drained.shards = drained;
    atomic_init(&k->next, 1);
    k->untidy = untidy;
    k->replicas = options->replicas;
    k->hash_seed = options->hash_seed;
    k->count = options->shards;
    k->shift = 63 - (uint32_t)__builtin_ctz(options->shards);
    for (uint32_t i = 0; i < k->count; i++) {
        k->shards[i].number = 1;
        table_init(&k->shards[i]);
    }
    *ret_keyspace = k;
    return ERR_OK;
}

static void shard_release(struct shard *s)
{
    for (uint32_t number = 1; number <= s->cells.used; number++) {
        struct cell *c = shard_cell(s, number);
        if (cell_is_full(c)) full_free(c->full);
        slab_unpack(&s->cells, c);
        if (cell_has_long_name(c)) mem_free(c->name_long.bytes);
    }
    slab_release(&s->cells);
    pool_release(&s->opens, &s->opens_free);
    table_release(s);
}

void keyspace_free(struct keyspace *k)
{
    if (!k) return;
    for (uint32_t i = 0; i < k->count; i++) {
        shard_release(&k->shards[i]);
        older_release(&k->olders[i]);
        ends_release(&k->ends[i]);
    }
    mem_free(k->drained.shards);
    feed_release(k->feed);
    mem_free(k->feed);
    mem_free(k->marks);
    mem_free(k->held);
    mem_free(k->untidy);
    mem_free(k->ends);
    mem_free(k->olders);
    mem_free(k->memory);
    mem_free(k);
}

void keyspace_set_own(struct keyspace *k, uint32_t replica)
{
    REQUIRE(replica != REPLICA_NONE && replica <= REPLICAS_MAX);
    const struct known *known = replicas_known(k->replicas, replica);
    atomic_store_explicit(&k->own, replica, memory_order_relaxed);
    atomic_store_explicit(&k->given, known->known, memory_order_relaxed);
    /* The floor may be hearsay from before the id became this node's; what was never written was not dropped. */
    atomic_store_explicit(&k->gone, known->floor < known->known ? known->floor : known->known, memory_order_relaxed);
}

void keyspace_foresee(struct keyspace *k, uint64_t bytes, uint64_t bytes_all)
{
    const uint64_t sixteenths = bytes > 0 && bytes < bytes_all ? 16 * bytes_all / bytes : 0;
    atomic_store_explicit(&k->foreseen, sixteenths < UINT32_MAX ? (uint32_t)sixteenths : UINT32_MAX,
                          memory_order_relaxed);
}

uint64_t keyspace_hash(const struct keyspace *k, struct bytes name)
{
    return XXH3_64bits_withSeed(name.ptr, name.len, k->hash_seed);
}

void keyspace_refuse_writes(struct keyspace *k, enum err reason)
{
    atomic_store_explicit(&k->refused, (int)reason, memory_order_relaxed);
    /* Whoever has asked before, under a shard's lock, has written when that is free. */
    for (uint32_t i = 0; reason != ERR_OK && i < k->count; i++) {
        spinlock_take(&k->shards[i].lock);
        spinlock_give(&k->shards[i].lock);
    }
}

enum err keyspace_writes_refused(const struct keyspace *k)
{
    return (enum err)atomic_load_explicit(&k->refused, memory_order_relaxed);
}

struct feed *keyspace_feed(const struct keyspace *k)
{
    return k->feed;
}

bool keyspace_is_dirty(const struct keyspace *k)
{
    return atomic_load_explicit(&k->dirty, memory_order_relaxed);
}

/* Adding. Everything that can fail comes before the first change. */

static enum err shard_add_first(struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name, int64_t delta,
                                uint32_t own, struct reader_view by, struct seen *ret_seen, void **ret_retired)
{
    uint32_t number;
    struct packed *packed = NULL;
    enum err err = held_is_full(k) ? ERR_NOMEM : shard_open_reserve(s);
    /* It may have been here before: its entry begins anew, and is to say so (keyspace_full.h, full_open). */
    if (err == ERR_OK && keyspace_gone(k) > 0) err = packed_new_own(k, own, &packed);
    if (err == ERR_OK) err = shard_create(k, s, hash, name, &number, ret_retired);
    if (err != ERR_OK) {
        mem_free(packed);
        return err;
    }
    struct cell *c = shard_cell(s, number);
    c->replica = (uint16_t)own;
    if (packed) slab_adopt(&s->cells, number, packed);
    shard_open(s, number, c);
    c->net = delta;
    s->existing++;
    shard_mark_dirty(k, s, c);
    shard_see(k, s, number, by, ret_seen);
    return ERR_OK;
}

/* An increment that may meet resets and deadlines. */
static enum err shard_add_slowly(struct keyspace *k, struct shard *s, uint32_t number, int64_t delta,
                                 struct reader_view by)
{
    struct seen seen;
    struct own_change change;
    shard_see(k, s, number, by, &seen); /* the value as it is now, should a deadline have passed */
    if (!seen.exists && held_is_full(k)) return ERR_NOMEM;
    enum err err = shard_begin_own(k, s, number, by, &change);
    if (err != ERR_OK) return err;
    struct full *f = change.full;
    err = full_settle_window(f, by, change.seq_open, &change.has_changed);
    if (err == ERR_OK) err = full_add(f, change.seq_open, delta);
    if (err == ERR_OK) change.has_changed = true;
    shard_end_own(k, s, number, &change);
    f->is_steady = err == ERR_OK && f->exists && share_exists(f->shares, f->count, f->own);
    return err;
}

/* One that only adds to the value: readers' view of the counter need not be worked out anew. */
static enum err shard_add_plainly(struct keyspace *k, struct shard *s, uint32_t number, int64_t delta, uint32_t own)
{
    struct cell *c = shard_cell(s, number);
    enum err err = c->open && cell_is_full(c) ? ERR_OK : shard_open_full(k, s, number, c, own);
    if (err != ERR_OK) return err;
    struct full *f = c->full;
    const bool existed = f->exists;
    f->is_quiet = false;
    err = full_add(f, shard_seq_open(k, c, &f->shares[f->own].entry), delta);
    s->existing += (uint64_t)f->exists - existed;
    if (err == ERR_OK)
        shard_mark_dirty(k, s, c);
    else
        shard_settle(s, c);
    return err;
}

static enum err shard_add_full(struct keyspace *k, struct shard *s, uint32_t number, int64_t delta, uint32_t own,
                               struct reader_view by, struct seen *ret_seen)
{
    const struct cell *c = shard_cell(s, number);
    const struct full *f = cell_is_full(c) ? c->full : NULL;
    const bool is_plain = !f || !f->has_extras || (f->is_steady && full_is_fresh(f, by));
    enum err err = is_plain ? shard_add_plainly(k, s, number, delta, own) : shard_add_slowly(k, s, number, delta, by);
    shard_see(k, s, number, by, ret_seen);
    return err;
}

static inline enum err shard_add(struct keyspace *k, struct shard *s, uint32_t number, int64_t delta, uint32_t own,
                                 struct reader_view by, struct seen *ret_seen)
{
    struct cell *c = shard_cell(s, number);
    if (cell_is_full(c) || FORCE(SPILL)) return shard_add_full(k, s, number, delta, own, by, ret_seen);
    int64_t net;
    if (__builtin_add_overflow(c->net, delta, &net)) {
        shard_see(k, s, number, by, ret_seen);
        return ERR_RANGE;
    }
    enum err err = c->open ? ERR_OK : shard_open_reserve(s);
    if (err == ERR_OK && c->replica != own) err = shard_begin_count(k, s, number, own);
    if (err == ERR_TOO_LONG) return shard_add_full(k, s, number, delta, own, by, ret_seen);
    if (err != ERR_OK) return err;
    if (!c->open) shard_open(s, number, c);
    c->net = net;
    shard_mark_dirty(k, s, c);
    *ret_seen = (struct seen){ .value = net, .exists = true, .commit = s->number };
    return ERR_OK;
}

/* Whether writes are refused, and whose they are, is read under the lock: once every shard's list was drained after a
 * refusal, nothing is pending any more. */
static enum err shard_add_at(struct keyspace *k, struct shard *s, uint32_t number, uint64_t hash, struct bytes name,
                             int64_t delta, struct reader_view by, struct seen *ret_seen, void **ret_retired)
{
    enum err err = keyspace_may_write(k);
    if (err != ERR_OK) return err;
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    REQUIRE(own != REPLICA_NONE);
    return number > 0 ? shard_add(k, s, number, delta, own, by, ret_seen)
                      : shard_add_first(k, s, hash, name, delta, own, by, ret_seen, ret_retired);
}

enum err shard_add_any(struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name, int64_t delta,
                       struct reader_view by, struct seen *ret_seen, void **ret_retired)
{
    return shard_add_at(k, s, table_find(s, hash, name), hash, name, delta, by, ret_seen, ret_retired);
}

/* As shard_add, without all that it may have to make or ask first. False: there is some, and nothing was done. */
static inline bool cell_add_plain(struct keyspace *k, struct shard *s, uint32_t number, int64_t delta,
                                  struct seen *ret_seen)
{
    struct cell *c = shard_cell(s, number);
    int64_t net;
    const bool is_own = c->replica == atomic_load_explicit(&k->own, memory_order_relaxed);
    if (cell_is_full(c) || !is_own || !(c->open || s->opens_free.at_hand) || FORCE(SPILL)) return false;
    if (keyspace_writes_refused(k) != ERR_OK || __builtin_add_overflow(c->net, delta, &net)) return false;
    if (!c->open) shard_open(s, number, c);
    c->net = net;
    if (s->dirty == 0 || !(c->kind & dirty_bit(s->number))) shard_mark_dirty(k, s, c);
    *ret_seen = (struct seen){ .value = net, .exists = true, .commit = s->number };
    return true;
}

enum err keyspace_add(struct keyspace *k, uint64_t hash, struct bytes name, int64_t delta, struct seen *ret_seen)
{
    if (name.len == 0 || name.len > NAME_BYTES_MAX) return ERR_INVALID;
    struct shard *s = keyspace_shard(k, hash);
    void *retired = NULL;
    spinlock_take(&s->lock);
    const uint32_t number = table_find(s, hash, name);
    enum err err = ERR_OK;
    if (number == 0 || !cell_add_plain(k, s, number, delta, ret_seen))
        err = shard_add_at(k, s, number, hash, name, delta, keyspace_view(k), ret_seen, &retired);
    spinlock_give(&s->lock);
    if (retired) mem_free(retired);
    return err;
}

/* Reading */

void keyspace_get(struct keyspace *k, uint64_t hash, struct bytes name, struct seen *ret_seen)
{
    *ret_seen = (struct seen){ 0 };
    struct shard *s = keyspace_shard(k, hash);
    spinlock_take(&s->lock);
    uint32_t number = table_find(s, hash, name);
    if (number > 0) shard_see(k, s, number, keyspace_view(k), ret_seen);
    spinlock_give(&s->lock);
}

uint64_t keyspace_count_mortal(const struct keyspace *k, uint64_t *ret_ended)
{
    uint64_t count = 0;
    *ret_ended = 0;
    for (uint32_t i = 0; i < k->count; i++) {
        struct shard *s = &k->shards[i];
        spinlock_take(&s->lock);
        (void)shard_end_due(k, s, SLICE_ITEMS);
        count += keyspace_ends(k, s)->count;
        *ret_ended += keyspace_ends(k, s)->passed;
        spinlock_give(&s->lock);
    }
    return count;
}

uint64_t keyspace_count(const struct keyspace *k)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < k->count; i++) {
        struct shard *s = &k->shards[i];
        spinlock_take(&s->lock);
        (void)shard_end_due(k, s, SLICE_ITEMS);
        count += s->existing;
        spinlock_give(&s->lock);
    }
    return count;
}

static void shard_visit(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                        keyspace_visitor *visitor, void *context)
{
    const struct cell *c = shard_cell(s, number);
    struct seen seen;
    shard_see(k, s, number, by, &seen);
    struct visit visit = {
        .name = cell_name(c),
        .cell = cell_ref_of(k, s, number),
        .value = seen.value,
        .exists = seen.exists,
        .expires_ms = seen.expires_ms,
        .commit = seen.commit,
        .older = keyspace_older(k, s),
    };
    struct unpacked all;
    if (cell_is_full(c)) {
        visit.count = full_turn(c->full);
        visit.shares = c->full->shares;
    } else {
        cell_read(s, c, &all);
        visit.shares = all.shares;
        visit.count = all.count;
    }
    visitor(context, &visit);
    if (cell_is_full(c)) (void)full_turn(c->full);
}

uint32_t visit_older(const struct visit *visit, const struct share *share, struct entry ret_older[BLOCK_OLDER_MAX])
{
    return older_find(visit->older, (uint32_t)visit->cell, share->replica, share->entry.seq, ret_older);
}

/* A cell that is used again is another counter's, new since the walk began: it need not be visited. */
static uint32_t shard_walk(const struct keyspace *k, struct shard *s, uint32_t from, uint32_t cells_max,
                           keyspace_visitor *visitor, void *context)
{
    spinlock_take(&s->lock);
    const struct reader_view by = keyspace_view(k);
    uint32_t left = s->cells.used > from ? s->cells.used - from : 0; /* the shard may have been emptied */
    uint32_t count = left < cells_max ? left : cells_max;
    /* The cells of the next slice, and what those of this one point to. */
    for (uint32_t i = count + 1; i <= left && i <= 2 * count; i++) cell_prefetch(shard_cell(s, from + i));
    if (slab_points_much(&s->cells, s->heap_bytes))
        for (uint32_t i = 1; i <= count; i++) cell_prefetch_heap(shard_cell(s, from + i));
    for (uint32_t i = 1; i <= count; i++) {
        if (!cell_is_free(shard_cell(s, from + i))) shard_visit(k, s, from + i, by, visitor, context);
    }
    spinlock_give(&s->lock);
    return count;
}

bool keyspace_walk(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor, void *context)
{
    while (cells_max > 0 && walk->shard < k->count) {
        uint32_t want = cells_max < SLICE_ITEMS ? cells_max : SLICE_ITEMS;
        uint32_t got = shard_walk(k, &k->shards[walk->shard], walk->cell, want, visitor, context);
        cells_max -= got;
        walk->cell += got;
        if (got == want) continue;
        *walk = (struct walk){ .shard = walk->shard + 1 };
        cells_max--; /* many shards may be empty, and a slice is to be short */
    }
    return walk->shard < k->count;
}

/* Looks at one cell, or passes a shard in which nothing exists. */
static bool visit_next(struct keyspace *k, struct walk *walk, keyspace_visitor *visitor, void *context)
{
    const uint32_t shard = walk->shard % k->count;
    struct shard *s = &k->shards[shard];
    struct seen seen = { .exists = false };
    spinlock_take(&s->lock);
    const uint32_t used = s->existing > 0 ? s->cells.used : 0;
    const uint32_t number = used > 0 ? walk->cell % used + 1 : 0;
    if (number > 0) {
        const struct reader_view by = keyspace_view(k);
        shard_see(k, s, number, by, &seen);
        if (seen.exists) shard_visit(k, s, number, by, visitor, context);
    }
    spinlock_give(&s->lock);
    *walk = number < used ? (struct walk){ shard, number } : (struct walk){ .shard = shard + 1 };
    return seen.exists;
}

bool keyspace_visit_any(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor,
                        void *context)
{
    bool is_found = false;
    for (uint32_t i = 0; i < cells_max && !is_found; i++) is_found = visit_next(k, walk, visitor, context);
    return is_found;
}
