/* SPDX-License-Identifier: Apache-2.0 */
/* Creating the keyspace, and the operations that any thread may call. replica.h has those of the node loop, and
 * stripe.h the layout. */
#include "keyspace/replica.h"

#include "base/alloc.h"
#include "base/force.h"
#include "base/invariant.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/feed.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/merge/repairs.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/cell_prefetch.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/table.h"

#define STRIPES_MAX 65536u

enum err keyspace_new(const struct keyspace_options *options, struct keyspace **ret_keyspace)
{
    REQUIRE(options->stripes > 0 && options->stripes <= STRIPES_MAX);
    REQUIRE((options->stripes & (options->stripes - 1)) == 0);
    struct keyspace *k = mem_alloc_zero(1, sizeof *k);
    if (!k) return ERR_NOMEM;
    k->memory = mem_alloc_zero(options->stripes + 1, sizeof(struct stripe)); /* one more, to align the others */
    k->before_images = mem_alloc_zero(options->stripes, sizeof *k->before_images);
    k->expiry_indexes = mem_alloc_zero(options->stripes, sizeof *k->expiry_indexes);
    k->gc_queues = mem_alloc_zero(options->stripes, sizeof *k->gc_queues);
    k->indexes = mem_alloc_zero(options->stripes, sizeof *k->indexes);
    k->usage = memory_usage_new(options);
    k->feed = mem_alloc_zero(1, sizeof *k->feed);
    k->marks = mem_alloc_zero(marks_words(options->stripes), sizeof *k->marks);
    k->drained.stripes = mem_alloc(options->stripes * sizeof *k->drained.stripes);
    k->receipts = receipts_new(options->hash_seed);
    if (!k->memory || !k->before_images || !k->expiry_indexes || !k->gc_queues || !k->indexes || !k->usage ||
        !k->feed || !k->marks || !k->drained.stripes || !k->receipts) {
        keyspace_free(k); /* it has no stripes yet */
        return ERR_NOMEM;
    }
    uintptr_t align = _Alignof(struct stripe);
    k->stripes = (struct stripe *)(((uintptr_t)k->memory + align - 1) / align * align);
    atomic_init(&k->next, 1);
    k->replicas = options->replicas;
    k->hash_seed = options->hash_seed;
    k->count = options->stripes;
    k->shift = 63 - (uint32_t)__builtin_ctz(options->stripes);
    for (uint32_t i = 0; i < k->count; i++) {
        k->stripes[i].number = 1;
        k->stripes[i].keyspace = k;
        table_init(&k->stripes[i]);
    }
    *ret_keyspace = k;
    return ERR_OK;
}

void keyspace_free(struct keyspace *k)
{
    if (!k) return;
    CHECK_INVARIANTS(keyspace_check(k));
    for (uint32_t i = 0; i < k->count; i++) stripe_release(k, &k->stripes[i]);
    repairs_release(k);
    mem_free(k->drained.stripes);
    receipts_free(k->receipts);
    if (k->feed) feed_release(k->feed);
    mem_free(k->feed);
    mem_free(k->marks);
    mem_free(k->usage);
    mem_free(k->gc_queues);
    mem_free(k->expiry_indexes);
    mem_free(k->indexes);
    mem_free(k->before_images);
    mem_free(k->memory);
    mem_free(k);
}

void keyspace_set_own(struct keyspace *k, uint32_t replica)
{
    REQUIRE(replica != REPLICA_NONE && replica <= REPLICAS_MAX);
    const struct replica_version *version = replicas_version(k->replicas, replica);
    k->finalizing = 0;
    atomic_store_explicit(&k->own, replica, memory_order_relaxed);
    atomic_store_explicit(&k->published_seq, version->known, memory_order_relaxed);
    /* The GC horizon may come from peers, from before this node took the ID. Unwritten seqs were not dropped. */
    atomic_store_explicit(&k->dropped_seq, version->gc_horizon < version->known ? version->gc_horizon : version->known,
                          memory_order_relaxed);
}

void keyspace_size_hint(struct keyspace *k, uint64_t bytes, uint64_t bytes_all)
{
    const uint64_t sixteenths = bytes > 0 && bytes < bytes_all ? 16 * bytes_all / bytes : 0;
    atomic_store_explicit(&k->growth_hint, sixteenths < UINT32_MAX ? (uint32_t)sixteenths : UINT32_MAX,
                          memory_order_relaxed);
}

void keyspace_refuse_writes(struct keyspace *k, enum err reason)
{
    atomic_store_explicit(&k->refused, (int)reason, memory_order_relaxed);
    /* Writers check for refusal under a stripe's lock, so taking each lock waits for those that passed the check. */
    for (uint32_t i = 0; reason != ERR_OK && i < k->count; i++) {
        spinlock_take(&k->stripes[i].lock);
        spinlock_give(&k->stripes[i].lock);
    }
}

struct feed *keyspace_feed(const struct keyspace *k)
{
    return k->feed;
}

bool keyspace_is_dirty(const struct keyspace *k)
{
    return atomic_load_explicit(&k->dirty, memory_order_relaxed);
}

void keyspace_set_catching_up(struct keyspace *k, bool is_catching_up)
{
    if (atomic_load(&k->is_catching_up) != is_catching_up) atomic_store(&k->is_catching_up, is_catching_up);
}

void keyspace_set_strict_writer(struct keyspace *k, struct strict_writer writer)
{
    if (atomic_load(&k->strict_region) != writer.region) atomic_store(&k->strict_region, writer.region);
    if (atomic_load(&k->strict_electorate) != writer.electorate) atomic_store(&k->strict_electorate, writer.electorate);
}

struct strict_writer keyspace_strict_writer(const struct keyspace *k)
{
    return (struct strict_writer){ atomic_load(&k->strict_region), atomic_load(&k->strict_electorate) };
}

/* For a name whose counter does not exist. */
static void read_collection(struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                            struct read_result *reading)
{
    struct name_parts parts;
    if (!name_parse(name, &parts) || parts.kind != NAME_COUNTER) return;
    const struct open_key o = key_open(k, &(struct key_ref){ parts.key, hash, parts.db }, keyspace_view(k, s));
    key_read(&o, reading);
}

/* number is the counter's cell, or 0. */
static inline void stripe_read_key(struct keyspace *k, struct stripe *s, uint32_t number, uint64_t hash,
                                   struct bytes name, struct read_result *ret_reading)
{
    *ret_reading = (struct read_result){ 0 };
    if (number > 0) stripe_read(k, s, number, keyspace_view(k, s), ret_reading);
    if (!ret_reading->exists && stripe_index(k, s)->count > 0) read_collection(k, s, hash, name, ret_reading);
}

static enum err may_add(struct keyspace *k, struct stripe *s, uint32_t number, uint64_t hash, struct bytes name,
                        struct read_result *ret_reading)
{
    if (!name_is_of_key(name)) return ERR_INVALID;
    if (stripe_index(k, s)->count == 0) return ERR_OK;
    stripe_read_key(k, s, number, hash, name, ret_reading);
    if (ret_reading->type == KEY_COUNTER) return ERR_OK;
    return key_types[ret_reading->type].format_string ? ERR_NOT_INTEGER : ERR_WRONG_TYPE;
}

enum err keyspace_add(struct keyspace *k, uint64_t hash, struct bytes name, int64_t delta,
                      struct read_result *ret_reading)
{
    struct stripe *s = keyspace_stripe(k, hash);
    void *retired = NULL;
    spinlock_take(&s->lock);
    const uint32_t number = table_find(s, hash, name);
    enum err err = ERR_OK;
    if (number == 0 || !stripe_add_plain(k, s, number, delta, ret_reading)) {
        err = may_add(k, s, number, hash, name, ret_reading);
        if (err == ERR_OK)
            err = stripe_add_at(k, s, number, hash, name, delta, keyspace_view(k, s), ret_reading, &retired);
    }
    spinlock_give(&s->lock);
    if (retired) mem_free(retired);
    return err;
}

/* Reading */

void keyspace_get(struct keyspace *k, uint64_t hash, struct bytes name, struct read_result *ret_reading)
{
    struct stripe *s = keyspace_stripe(k, hash);
    spinlock_take(&s->lock);
    stripe_read_key(k, s, stripe_find(s, hash, name), hash, name, ret_reading);
    spinlock_give(&s->lock);
}

bool keyspace_expire(struct keyspace *k, uint32_t cells_max)
{
    for (uint32_t i = 0; i < k->count && cells_max > 0; i++) {
        struct stripe *s = &k->stripes[i];
        uint32_t ended;
        do {
            spinlock_take(&s->lock);
            ended = stripe_expire(k, s, cells_max < SLICE_ITEMS ? cells_max : SLICE_ITEMS);
            memory_usage_update(k, s);
            spinlock_give(&s->lock);
            WORK(EXPIRE, ended);
            cells_max -= ended;
        } while (ended == SLICE_ITEMS);
    }
    return cells_max == 0;
}

struct key_counts keyspace_count_keys(const struct keyspace *k, uint32_t db)
{
    struct key_counts counts = { 0 };
    for (struct stripe *s = k->stripes; s < k->stripes + k->count; s++) {
        const struct key_index *x = stripe_index(k, s);
        spinlock_take(&s->lock);
        (void)stripe_expire(k, s, SLICE_ITEMS);
        for (uint32_t each = db == ALL_DATABASES ? 0 : db; each <= db && each < DATABASES; each++) {
            counts.keys += x->keys[each];
            counts.with_ttl += x->volatile_keys[each];
        }
        counts.counters += s->existing;
        counts.expired += keyspace_expiry_index(k, s)->expired + x->timers.expired;
        spinlock_give(&s->lock);
    }
    return counts;
}

uint64_t keyspace_count(const struct keyspace *k)
{
    return keyspace_count_keys(k, 0).counters;
}

static void stripe_visit(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                         keyspace_visitor *visitor, void *context)
{
    struct read_result reading;
    struct name_buffer room;
    stripe_read(k, s, number, by, &reading);
    struct visit visit = {
        .name = stripe_name(s, number, &room),
        .cell = cell_ref_of(k, s, stripe_address(s, number)),
        .value = reading.value,
        .form = reading.form,
        .exists = reading.exists,
        .expires_ms = reading.expires_ms,
        .commit = reading.commit,
        .images = keyspace_before_images(k, s),
        .number = number,
    };
    struct value whole;
    if (reading.form != VALUE_INTEGER) {
        whole = stripe_value(s, number, by, &reading);
        visit.whole = &whole;
    }
    stripe_visit_durable(s, number, &visit, visitor, context);
}

uint32_t visit_before_images(const struct visit *visit, const struct replica_entry *writer,
                             struct entry ret_images[BEFORE_IMAGES_MAX])
{
    return before_images_find(visit->images, visit->number, writer->replica, writer->entry.seq, ret_images);
}

/* Prefetches the cells of the next slice, and the heap memory of this one. */
static void slice_prefetch(const struct stripe *s, uint32_t from, uint32_t cells_max)
{
    const uint32_t left = s->cells.used > from ? s->cells.used - from : 0; /* the stripe may have been emptied */
    const uint32_t count = left < cells_max ? left : cells_max;
    for (uint32_t i = count + 1; i <= left && i <= 2 * count; i++) cell_prefetch(stripe_cell(s, from + i));
    if (stripe_uses_much_heap(s))
        for (uint32_t i = 1; i <= count; i++) cell_prefetch_heap(s, stripe_cell(s, from + i));
}

/* A reused address holds a counter that was created after the walk began, which need not be visited. */
static uint32_t stripe_walk(const struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor,
                            void *context)
{
    struct stripe *s = &k->stripes[walk->stripe];
    uint32_t count = 0;
    spinlock_take(&s->lock);
    const struct reader_view by = keyspace_view(k, s);
    slice_prefetch(s, walk->cell, cells_max);
    for (; count < cells_max; count++) {
        const uint32_t address = stripe_next_address(s, walk->cell);
        if (address == 0) break;
        walk->cell = address;
        const uint32_t number = stripe_locate(s, address);
        if (number > 0) stripe_visit(k, s, number, by, visitor, context);
    }
    spinlock_give(&s->lock);
    return count;
}

bool keyspace_walk(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor, void *context)
{
    while (cells_max > 0 && walk->stripe < k->count) {
        uint32_t wanted = cells_max < SLICE_ITEMS ? cells_max : SLICE_ITEMS;
        uint32_t visited = stripe_walk(k, walk, wanted, visitor, context);
        WORK(VISIT, visited);
        cells_max -= visited;
        if (visited == wanted) continue;
        *walk = (struct walk){ .stripe = walk->stripe + 1 };
        cells_max--; /* many stripes may be empty, and a slice must stay short */
    }
    return walk->stripe < k->count;
}

/* The counter in that cell, or beyond the cells, the first bucket of a run; 0 if there is none. */
static uint32_t stripe_pick(const struct stripe *s, uint32_t index)
{
    if (index <= s->cells.used) return index;
    return stripe_locate(s, stripe_next_bucket(s, run_address(index - s->cells.used, 0) - 1));
}

/* Tries one cell, or skips a stripe in which nothing exists. */
static bool visit_next(struct keyspace *k, struct walk *walk, keyspace_visitor *visitor, void *context)
{
    const uint32_t stripe = walk->stripe % k->count;
    struct stripe *s = &k->stripes[stripe];
    struct read_result reading = { .exists = false };
    spinlock_take(&s->lock);
    const bool has_packed = stripe_runs(s) && stripe_runs(s)->packed_count > 0;
    const uint32_t used = s->existing > 0 ? s->cells.used + (has_packed ? stripe_runs_used(s) : 0) : 0;
    const uint32_t index = used > 0 ? walk->cell % used + 1 : 0, number = stripe_pick(s, index);
    if (number > 0) {
        const struct reader_view by = keyspace_view(k, s);
        stripe_read(k, s, number, by, &reading);
        const bool is_member = number_is_packed(number) || cell_is_member(stripe_cell(s, number));
        if (reading.exists && is_member) reading.exists = stripe_collection(s, number)->length > 0;
        if (reading.exists) stripe_visit(k, s, number, by, visitor, context);
    }
    spinlock_give(&s->lock);
    *walk = index < used ? (struct walk){ stripe, index } : (struct walk){ .stripe = stripe + 1 };
    return reading.exists;
}

bool keyspace_visit_any(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor,
                        void *context)
{
    bool is_found = false;
    for (uint32_t i = 0; i < cells_max && !is_found; i++) is_found = visit_next(k, walk, visitor, context);
    return is_found;
}
