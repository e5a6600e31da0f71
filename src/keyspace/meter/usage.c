/* SPDX-License-Identifier: Apache-2.0 */
/* usage: reading a meter. Each read is a pass over the buckets of its range, in slices. */
#include "keyspace/meter/meter.h"

#include "keyspace/meter/id_export.h"
#include "keyspace/meter/periods.h"
#include "keyspace/meter/record.h"
#include "keyspace/receipts/duplicates.h"

#include <stdlib.h>

#define SLICE_WORK 16384u /* in buckets visited: at most a millisecond or two, and more than a meter has by default */
#define PERIOD_WORK 120u

/* One slice of a scan. */
struct reading {
    struct open_key key;
    struct meter_scan *scan;
    uint32_t work;
};

/* Restarts the scan if the leaves may have changed since the last slice. */
static enum err reading_begin(struct reading *r, const struct meter_times *retention)
{
    struct meter_scan *scan = r->scan;
    struct read_result meter;
    const enum err err = meter_read(&r->key, &meter);
    const struct meter_times floors = meter_floors(&r->key);
    struct meter_times retained = floors_of_retention(retention, view_ms(r->key.by));
    for (enum resolution at = 0; at < RESOLUTIONS; at++) {
        if (floors.ms[at] > retained.ms[at]) retained.ms[at] = floors.ms[at];
    }
    if (meter.exists != scan->exists || memcmp(&floors, &scan->floors, sizeof floors) != 0 ||
        memcmp(&retained, &scan->retained, sizeof retained) != 0)
        *scan = (struct meter_scan){ retained, scan->commit, meter.exists, .floors = floors, .retained = retained };
    if (meter.commit > scan->commit) scan->commit = meter.commit;
    return err;
}

/* Deletions can arrive before the floor that allowed them. */
static void examine_deleted(struct reading *r, struct bucket deleted)
{
    struct meter_scan *scan = r->scan;
    const enum resolution finer = deleted.resolution;
    if (scan->is_repeated || finer >= RESOLUTION_DAY || bucket_start_ms(deleted) < scan->retained.ms[finer]) return;
    const struct bucket period = bucket_at(finer + 1, bucket_start_ms(deleted));
    const uint32_t index = period.number - bucket_at(finer + 1, scan->retained.ms[finer]).number;
    if (bucket_end_ms(period) <= scan->unfloored.ms[finer]) return;
    if (index < SCAN_PERIODS_MAX) {
        if (scan->examined[finer][index / 64] >> index % 64 & 1) return;
        scan->examined[finer][index / 64] |= UINT64_C(1) << index % 64;
    }
    r->work += PERIOD_WORK;
    const struct period p = period_read(&r->key, period, (struct settled_seqs){ 0 });
    if (period_lacks_floor(&p, view_ms(r->key.by))) scan->unfloored.ms[finer] = bucket_end_ms(period);
}

static struct bucket slot_bucket(const struct run_buckets *run, uint64_t slots)
{
    return (struct bucket){ run->first.resolution, run->first.number + (uint32_t)__builtin_ctzll(slots) };
}

/* The number of the first bucket that starts at this time or later. */
static uint32_t number_from(enum resolution r, uint64_t ms)
{
    return bucket_at(r, lesser(ms, METER_TIME_MAX) + resolution_ms(r) - 1).number;
}

static void note_missing(struct reading *r, const struct run_buckets *run)
{
    for (uint64_t rest = run->stored & ~run->existing; rest != 0; rest &= rest - 1) {
        const struct bucket b = slot_bucket(run, rest);
        r->scan->has_deleted |= bucket_start_ms(b) >= r->scan->available.ms[b.resolution];
    }
    for (uint64_t rest = run->deleted; rest != 0; rest &= rest - 1) examine_deleted(r, slot_bucket(run, rest));
}

/* Reads the next buckets that start in the range and are not void. False at the end of the slice. */
static bool reading_next(struct reading *r, uint64_t from_ms, uint64_t to_ms, struct run_buckets *ret_run)
{
    struct meter_scan *scan = r->scan;
    struct bucket *next = &scan->next;
    for (; next->resolution < RESOLUTIONS; *next = (struct bucket){ next->resolution + 1, 0 }) {
        scan->is_under_way = true;
        if (r->work >= SLICE_WORK) return false;
        const enum resolution at = next->resolution;
        next->number = (uint32_t)greater(next->number, number_from(at, greater(from_ms, scan->floors.ms[at])));
        if (!meter_read_run(&r->key, next, number_from(at, to_ms), ret_run, &scan->commit)) continue;
        r->work += 1 + (uint32_t)__builtin_popcountll(ret_run->stored);
        note_missing(r, ret_run);
        return true;
    }
    *next = (struct bucket){ 0 };
    scan->is_under_way = false;
    return false;
}

/* ERR_PARTIAL if the pass has more slices, or has to be repeated because less is available than the floors say. */
static enum err reading_end(struct reading *r)
{
    struct meter_scan *scan = r->scan;
    if (scan->is_under_way) return ERR_PARTIAL;
    if (!scan->has_deleted || scan->is_repeated) return ERR_OK;
    for (enum resolution at = 0; at < RESOLUTION_DAY; at++) {
        if (scan->unfloored.ms[at] <= scan->available.ms[at]) continue;
        scan->available.ms[at] = scan->unfloored.ms[at];
        scan->is_repeated = true;
    }
    scan->available = floors_nest(scan->available);
    return scan->is_repeated ? ERR_PARTIAL : ERR_OK;
}

/* Queries */

static enum err check_bounds(const struct usage_query *q, struct usage *usage)
{
    const struct meter_times *available = &usage->scan.available;
    for (uint32_t i = 0; i <= q->count && q->bounds_ms[i] < available->ms[RESOLUTION_MINUTE]; i++) {
        const enum resolution finest = floors_finest(available, q->bounds_ms[i]);
        if (finest < RESOLUTIONS && q->bounds_ms[i] % resolution_ms(finest) == 0) continue;
        usage->refused_ms = q->bounds_ms[i];
        return ERR_STALE;
    }
    return ERR_OK;
}

static uint32_t period_index(const struct usage_query *q, uint64_t ms)
{
    uint32_t low = 0, high = q->count;
    while (high - low > 1) {
        const uint32_t middle = low + (high - low) / 2;
        *(q->bounds_ms[middle] <= ms ? &low : &high) = middle;
    }
    return low;
}

/* Past this node's retention it sums coarser buckets than the leaves, and checks that the two agree. */
static inline void sum_bucket(const struct usage_query *q, struct usage *usage, struct bucket b, decimal amount)
{
    const uint64_t start_ms = bucket_start_ms(b);
    const enum resolution shown = floors_finest(&usage->scan.available, start_ms),
                          leaf = floors_finest(&usage->scan.floors, start_ms);
    if (b.resolution == shown) {
        q->sums[period_index(q, start_ms)] += amount;
        usage->total += amount;
    }
    if (shown != leaf && (b.resolution == shown || b.resolution == leaf))
        usage->difference += amount_checksum(bucket_at(shown, start_ms), b.resolution == leaf ? amount : -amount);
}

static void sum_buckets(struct reading *r, const struct usage_query *q, struct usage *usage)
{
    for (struct run_buckets run; reading_next(r, q->bounds_ms[0], q->bounds_ms[q->count], &run);) {
        for (uint64_t rest = run.existing; rest != 0; rest &= rest - 1)
            sum_bucket(q, usage, slot_bucket(&run, rest), run.amounts[__builtin_ctzll(rest)]);
    }
    usage->needs_repair = usage->difference != 0;
}

static enum err begin_sums(const struct usage_query *q, struct usage *usage)
{
    memset(q->sums, 0, q->count * sizeof *q->sums);
    usage->total = 0;
    usage->difference = 0;
    usage->has_duplicates = false;
    return check_bounds(q, usage);
}

enum err keyspace_meter_usage_step(struct keyspace *k, const struct key_ref *key, const struct meter_times *retention,
                                   const struct usage_query *q, struct usage *usage)
{
    REQUIRE(q->count > 0);
    struct reading r = { .key = key_lock(k, key), .scan = &usage->scan };
    enum err err = reading_begin(&r, retention);
    if (err == ERR_OK && !usage->scan.is_under_way) err = begin_sums(q, usage);
    if (err == ERR_OK) sum_buckets(&r, q, usage);
    /* In every slice, because a duplicate that this one has counted may be corrected before the next. */
    if (err == ERR_OK && q->checks_duplicates)
        usage->has_duplicates |=
            meter_has_duplicates(&r.key, &meter_witness_hooks, q->bounds_ms[0], q->bounds_ms[q->count]);
    if (err == ERR_OK) err = reading_end(&r);
    key_unlock(&r.key);
    return err;
}

/* Leaves */

static void list_leaves(struct reading *r, struct buffer *leaves)
{
    if (!r->scan->is_under_way) buffer_clear(leaves);
    for (struct run_buckets run; reading_next(r, 0, METER_TIME_MAX, &run);) {
        for (uint64_t rest = run.existing; rest != 0; rest &= rest - 1) {
            const struct bucket_amount leaf = { run.amounts[__builtin_ctzll(rest)], slot_bucket(&run, rest) };
            if (leaf.bucket.resolution == floors_finest(&r->scan->available, bucket_start_ms(leaf.bucket)))
                buffer_bytes(leaves, bytes_of(&leaf, sizeof leaf));
        }
    }
}

static int by_start(const void *a, const void *b)
{
    const uint64_t x = bucket_start_ms(((const struct bucket_amount *)a)->bucket);
    const uint64_t y = bucket_start_ms(((const struct bucket_amount *)b)->bucket);
    return (x > y) - (x < y);
}

enum err keyspace_meter_leaves_step(struct keyspace *k, const struct key_ref *key, const struct meter_times *retention,
                                    struct meter_scan *scan, struct buffer *leaves, struct id_page *first_page)
{
    struct reading r = { .key = key_lock(k, key), .scan = scan };
    enum err err = reading_begin(&r, retention);
    if (err == ERR_OK) list_leaves(&r, leaves);
    if (err == ERR_OK) err = reading_end(&r);
    if (err == ERR_OK && first_page) err = meter_list_ids(&r.key, first_page, &scan->commit);
    key_unlock(&r.key);
    if (err == ERR_OK) err = buffer_end(leaves);
    const size_t count = leaves->len / sizeof(struct bucket_amount);
    if (err == ERR_OK && count > 0) qsort(leaves->ptr, count, sizeof(struct bucket_amount), by_start);
    return err;
}
