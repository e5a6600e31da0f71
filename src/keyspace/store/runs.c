/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/runs.h"

#include "base/alloc.h"
#include "keyspace/store/table.h"

#define RUNS_MAX ((CELL_IS_COLLECTION - BUCKET_ADDRESS_FIRST) / RUN_SLOTS - 1)

struct keyed_run {
    uint32_t key, number;
};

/* The runs of one meter, in two orders: by number for passes that resume from an address, and by key for ranges. */
struct meter_runs {
    struct cell_set numbers;
    struct keyed_run *by_key;
    uint32_t count, cap;
    uint32_t buckets; /* loose or packed */
};

static uint32_t count_slots(uint64_t slots)
{
    return (uint32_t)__builtin_popcountll(slots);
}

/* NULL if the collection has no buckets. */
static struct meter_runs *meter_of(const struct run_index *runs, uint32_t collection)
{
    return runs && collection < runs->meters_cap ? runs->meters[collection] : NULL;
}

static size_t meter_bytes(const struct meter_runs *meter)
{
    return sizeof *meter + meter->cap * sizeof *meter->by_key + cell_set_bytes(&meter->numbers) +
           meter->count * sizeof(struct bucket_run);
}

/* The index of the first run with this key or a higher one. */
static uint32_t meter_seek(const struct meter_runs *meter, uint32_t key)
{
    uint32_t low = 0, high = meter->count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (meter->by_key[middle].key < key)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The number of the run with this key, or 0. */
static uint32_t meter_find_run(const struct meter_runs *meter, uint32_t key)
{
    const uint32_t at = meter ? meter_seek(meter, key) : 0;
    return meter && at < meter->count && meter->by_key[at].key == key ? meter->by_key[at].number : 0;
}

/* Addresses */

uint32_t stripe_locate_bucket(const struct stripe *s, uint32_t address)
{
    const uint32_t number = address_run(address);
    if (number == 0 || number > stripe_runs_used(s)) return 0;
    const struct bucket_run *run = run_at(stripe_runs(s), number);
    if (!(run->loose & address_bit(address))) return run->packed & address_bit(address) ? address : 0;
    const struct collection *coll = index_slot(stripe_index(s->keyspace, s), run->collection);
    struct bucket_name room;
    const struct name_parts name = { NAME_BUCKET, coll->db, collection_key(coll).name,
                                     bucket_encode(run_bucket(run, address % RUN_SLOTS), &room) };
    return table_find_member(s, keyspace_hash_member(coll->hash, NAME_BUCKET, name.field), &name);
}

/* The run's lowest address above `after` that has a bucket, or 0. */
static uint32_t run_next_address(const struct run_index *runs, uint32_t number, uint32_t after)
{
    const struct bucket_run *run = run_at(runs, number);
    uint64_t slots = run->loose | run->packed;
    if (after >= run_address(number, 0)) slots &= ~(2 * address_bit(after) - 1);
    return slots != 0 ? run_address(number, (uint32_t)__builtin_ctzll(slots)) : 0;
}

uint32_t stripe_next_bucket(const struct stripe *s, uint32_t after)
{
    const struct run_index *runs = stripe_runs(s);
    const uint32_t number = address_is_of_bucket(after) ? address_run(after) : 0;
    if (number > runs->used) return 0;
    uint32_t next = number > 0 ? run_next_address(runs, number, after) : 0;
    if (next > 0 || number == runs->used) return next;
    next = run_next_address(runs, number + 1, after);
    return next > 0 ? next : run_address(number + 1, RUN_SLOTS - 1);
}

/* One collection */

uint32_t collection_count_stored(const struct stripe *s, const struct collection *coll)
{
    const struct meter_runs *meter = meter_of(stripe_runs(s), coll->number);
    return cell_set_count(&coll->members) + (meter ? meter->buckets : 0);
}

uint32_t collection_next_address(const struct stripe *s, const struct collection *coll, uint32_t after)
{
    uint32_t next = address_is_of_bucket(after) ? 0 : cell_set_next(&coll->members, after);
    const struct run_index *runs = stripe_runs(s);
    const struct meter_runs *meter = next == 0 ? meter_of(runs, coll->number) : NULL;
    if (!meter) return next;
    uint32_t number = address_is_of_bucket(after) ? address_run(after) : 0;
    if (number > 0 && number <= runs->used && run_at(runs, number)->collection == coll->number)
        next = run_next_address(runs, number, after);
    if (next > 0) return next;
    number = cell_set_next(&meter->numbers, number);
    return number > 0 ? run_next_address(runs, number, after) : 0;
}

uint32_t collection_seek_run(const struct stripe *s, const struct collection *coll, uint32_t key)
{
    const struct meter_runs *meter = meter_of(stripe_runs(s), coll->number);
    const uint32_t at = meter ? meter_seek(meter, key) : 0;
    return meter && at < meter->count ? meter->by_key[at].number : 0;
}

uint32_t collection_find_run(const struct stripe *s, const struct collection *coll, struct bucket bucket)
{
    return meter_find_run(meter_of(stripe_runs(s), coll->number), run_key(bucket));
}

uint32_t collection_find_packed(const struct stripe *s, const struct collection *coll, struct bucket bucket)
{
    const struct run_index *runs = stripe_runs(s);
    const uint32_t number = collection_find_run(s, coll, bucket);
    const uint32_t address = run_address(number, bucket.number % RUN_SLOTS);
    return number > 0 && run_at(runs, number)->packed & address_bit(address) ? address : 0;
}

/* Adding and removing */

static void meter_free(struct run_index *runs, uint32_t collection)
{
    struct meter_runs *meter = runs->meters[collection];
    runs->list_bytes -= meter_bytes(meter);
    cell_set_release(&meter->numbers);
    mem_free(meter->by_key);
    mem_free(meter);
    runs->meters[collection] = NULL;
}

static enum err meter_create(struct run_index *runs, uint32_t collection)
{
    if (collection >= runs->meters_cap && mem_extend(&runs->meters, &runs->meters_cap, collection + collection / 4 + 8,
                                                     sizeof(struct meter_runs *)) != ERR_OK)
        return ERR_NOMEM;
    runs->meters[collection] = mem_alloc_zero(1, sizeof(struct meter_runs));
    if (!runs->meters[collection]) return ERR_NOMEM;
    runs->list_bytes += meter_bytes(runs->meters[collection]);
    return ERR_OK;
}

/* Makes the list of free runs non-empty. */
static enum err runs_reserve(struct run_index *runs)
{
    if (runs->free > 0) return ERR_OK;
    const uint32_t chunk = runs->used / RUNS_PER_CHUNK;
    if (runs->used == RUNS_MAX ||
        mem_reserve(&runs->chunks, &runs->chunks_cap, chunk + 1, sizeof(struct bucket_run *)) != ERR_OK)
        return ERR_NOMEM;
    if (runs->used % RUNS_PER_CHUNK == 0) runs->chunks[chunk] = mem_alloc_zero(RUNS_PER_CHUNK, sizeof **runs->chunks);
    if (!runs->chunks[chunk]) return ERR_NOMEM;
    runs->free = ++runs->used;
    return ERR_OK;
}

static enum err run_create(struct run_index *runs, uint32_t collection, uint32_t key, uint32_t *ret_number)
{
    struct meter_runs *meter = runs->meters[collection];
    runs->list_bytes -= meter_bytes(meter);
    enum err err = runs_reserve(runs);
    if (err == ERR_OK) err = mem_reserve(&meter->by_key, &meter->cap, meter->count + 1, sizeof *meter->by_key);
    if (err == ERR_OK) err = cell_set_add(&meter->numbers, runs->free);
    if (err == ERR_OK) {
        const uint32_t number = runs->free, at = meter_seek(meter, key);
        memmove(meter->by_key + at + 1, meter->by_key + at, (meter->count++ - at) * sizeof *meter->by_key);
        meter->by_key[at] = (struct keyed_run){ key, number };
        runs->free = run_at(runs, number)->next_free;
        *run_at(runs, number) = (struct bucket_run){ .collection = collection, .key = key };
        *ret_number = number;
    }
    runs->list_bytes += meter_bytes(meter);
    return err;
}

static void run_free(struct run_index *runs, uint32_t number)
{
    struct bucket_run *run = run_at(runs, number);
    struct meter_runs *meter = runs->meters[run->collection];
    const uint32_t at = meter_seek(meter, run->key);
    REQUIRE(!run->table);
    runs->list_bytes -= meter_bytes(meter);
    memmove(meter->by_key + at, meter->by_key + at + 1, (--meter->count - at) * sizeof *meter->by_key);
    cell_set_remove(&meter->numbers, number);
    runs->list_bytes += meter_bytes(meter);
    if (meter->count == 0) meter_free(runs, run->collection);
    *run = (struct bucket_run){ .next_free = runs->free };
    runs->free = number;
}

static void run_set_slots(struct run_index *runs, struct bucket_run *run, uint64_t loose, uint64_t packed)
{
    runs->meters[run->collection]->buckets += count_slots(loose | packed) - count_slots(run->loose | run->packed);
    runs->loose_count += (uint64_t)count_slots(loose) - count_slots(run->loose);
    runs->packed_count += (uint64_t)count_slots(packed) - count_slots(run->packed);
    run->loose = loose;
    run->packed = packed;
}

enum err runs_add(struct key_index *x, uint32_t collection, struct bucket bucket, uint32_t *ret_run)
{
    if (!x->runs) x->runs = mem_alloc_zero(1, sizeof *x->runs);
    struct run_index *runs = x->runs;
    if (!runs || (!meter_of(runs, collection) && meter_create(runs, collection) != ERR_OK)) return ERR_NOMEM;
    uint32_t number = meter_find_run(runs->meters[collection], run_key(bucket));
    if (number == 0 && run_create(runs, collection, run_key(bucket), &number) != ERR_OK) {
        if (runs->meters[collection]->count == 0) meter_free(runs, collection);
        return ERR_NOMEM;
    }
    struct bucket_run *run = run_at(runs, number);
    const uint64_t bit = UINT64_C(1) << bucket.number % RUN_SLOTS;
    REQUIRE(!((run->loose | run->packed) & bit));
    run_set_slots(runs, run, run->loose | bit, run->packed);
    runs->credit++;
    *ret_run = number;
    return ERR_OK;
}

void runs_remove(struct key_index *x, uint32_t address)
{
    struct bucket_run *run = run_at(x->runs, address_run(address));
    REQUIRE(run->loose & address_bit(address));
    run_set_slots(x->runs, run, run->loose & ~address_bit(address), run->packed);
    if ((run->loose | run->packed) == 0) run_free(x->runs, address_run(address));
}

void run_set_packed(struct run_index *runs, uint32_t number, uint64_t packed)
{
    run_set_slots(runs, run_at(runs, number), run_at(runs, number)->loose, packed);
}

void run_set_table(struct run_index *runs, uint32_t number, uint64_t packed, uint8_t *table, uint32_t table_len)
{
    struct bucket_run *run = run_at(runs, number);
    if (runs->opened == number) runs->opened = 0;
    runs->table_bytes += (size_t)table_len - run->table_len;
    mem_free(run->table);
    run->table = table;
    run->table_len = table_len;
    run_set_packed(runs, number, packed);
}

void runs_free(struct run_index *runs)
{
    if (!runs) return;
    for (uint32_t collection = 0; collection < runs->meters_cap; collection++) {
        if (runs->meters[collection]) meter_free(runs, collection);
    }
    for (uint32_t number = 1; number <= runs->used; number++) mem_free(run_at(runs, number)->table);
    for (uint32_t first = 0; first < runs->used; first += RUNS_PER_CHUNK)
        mem_free(runs->chunks[first / RUNS_PER_CHUNK]);
    mem_free(runs->chunks);
    mem_free(runs->meters);
    mem_free(runs);
}

size_t runs_bytes(const struct run_index *runs)
{
    return sizeof *runs + runs->meters_cap * sizeof(struct meter_runs *) + runs->list_bytes + runs->table_bytes;
}

/* Invariants */

static const char *run_check(const struct stripe *s, uint32_t number)
{
    const struct bucket_run *run = run_at(stripe_runs(s), number);
    if (run->loose & run->packed) return "a bucket is both loose and packed";
    if ((run->loose | run->packed) == 0) return "a run is empty";
    if ((run->packed != 0) != (run->table != NULL)) return "a run's table is missing or has leaked";
    for (uint64_t rest = run->loose; rest != 0; rest &= rest - 1) {
        const uint32_t address = run_address(number, (uint32_t)__builtin_ctzll(rest));
        const uint32_t cell = stripe_locate_bucket(s, address);
        if (cell == 0 || stripe_address(s, cell) != address) return "a loose bucket has no cell";
    }
    return NULL;
}

/* Adds the meter's part to *totals. */
static const char *meter_check(const struct stripe *s, uint32_t collection, struct run_index *totals)
{
    const struct meter_runs *meter = stripe_runs(s)->meters[collection];
    uint32_t buckets = 0;
    if (meter->count == 0 || cell_set_count(&meter->numbers) != meter->count) return "a meter's lists of runs differ";
    for (const struct keyed_run *item = meter->by_key; item < meter->by_key + meter->count; item++) {
        const struct bucket_run *run = run_at(stripe_runs(s), item->number);
        if (run->collection != collection || run->key != item->key) return "a meter lists a foreign run";
        if (item > meter->by_key && item[-1].key >= item->key) return "a meter's runs are out of order";
        if (cell_set_next(&meter->numbers, item->number - 1) != item->number) return "a pass would skip a run";
        const char *violation = run_check(s, item->number);
        if (violation) return violation;
        buckets += count_slots(run->loose | run->packed);
        totals->loose_count += count_slots(run->loose);
        totals->packed_count += count_slots(run->packed);
        totals->table_bytes += run->table_len;
    }
    totals->used += meter->count;
    totals->list_bytes += meter_bytes(meter);
    return buckets == meter->buckets ? NULL : "the number of a meter's buckets is wrong";
}

const char *runs_check(const struct stripe *s)
{
    const struct run_index *runs = stripe_runs(s);
    struct run_index totals = { 0 };
    if (!runs) return NULL;
    for (uint32_t collection = 0; collection < runs->meters_cap; collection++) {
        const char *violation = runs->meters[collection] ? meter_check(s, collection, &totals) : NULL;
        if (violation) return violation;
    }
    for (uint32_t number = runs->free; number > 0 && totals.used <= runs->used; totals.used++)
        number = run_at(runs, number)->next_free;
    if (totals.used != runs->used) return "a run is neither in use nor free";
    const bool adds_up = totals.loose_count == runs->loose_count && totals.packed_count == runs->packed_count &&
                         totals.table_bytes == runs->table_bytes && totals.list_bytes == runs->list_bytes;
    return adds_up ? NULL : "the totals of the runs are wrong";
}
