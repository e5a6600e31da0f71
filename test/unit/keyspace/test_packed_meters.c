/* SPDX-License-Identifier: Apache-2.0 */
/* When buckets are packed, what they then take, and who still finds them. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/random.h"
#include "keyspace/change.h"
#include "keyspace/gc/discard.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/meter/open_meter.h"
#include "keyspace/ops/list.h"
#include "keyspace/ops/tombstones.h"

#include <stdio.h>

#define TODAY_MS (20000 * DAY_MS)
#define NOW_MS (TODAY_MS + 12 * HOUR_MS + 10 * MINUTE_MS)
#define THEIRS 2u

static const struct meter_times retention = { { 100 * DAY_MS, 100 * DAY_MS, 800 * DAY_MS } };

static struct fixture begin(void)
{
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    keyspace_set_clock(f.keyspace, NOW_MS * 1000);
    return f;
}

static struct key_ref key_of(const struct fixture *f, const char *name)
{
    return (struct key_ref){ bytes_of_text(name), hash_of(f, bytes_of_text(name)), 0 };
}

static enum err record(struct fixture *f, const char *name, uint64_t at_ms, decimal amount)
{
    const struct key_ref key = key_of(f, name);
    struct recorded recorded;
    return keyspace_meter_record(f->keyspace, &key, &retention, &(struct meter_event){ amount, .at_ms = at_ms },
                                 &recorded);
}

/* An event of 0.25 in each of these minutes before today. */
static void record_minutes(struct fixture *f, const char *name, uint32_t count)
{
    for (uint32_t i = count; i > 0; i--) {
        assert_ok(record(f, name, TODAY_MS - i * MINUTE_MS, DECIMAL_ONE / 4));
        if (i % 100 == 1) commit_all(f);
    }
}

static void pack(struct fixture *f)
{
    for (struct packing_pass pass = { 0 }; keyspace_pack(f->keyspace, &pass);) continue;
    assert_null(keyspace_check(f->keyspace));
}

static const struct run_index *runs_of(const struct fixture *f)
{
    return stripe_runs(f->keyspace->stripes);
}

static decimal total(struct fixture *f, uint64_t from_ms, uint64_t to_ms, uint32_t *ret_slices)
{
    const struct key_ref key = key_of(f, "m");
    struct usage usage = { 0 };
    const struct usage_query query = { (uint64_t[]){ from_ms, to_ms }, &(decimal){ 0 }, 1, false };
    enum err err = ERR_PARTIAL;
    for (*ret_slices = 0; err == ERR_PARTIAL; ++*ret_slices)
        err = keyspace_meter_usage_step(f->keyspace, &key, &retention, &query, &usage);
    assert_ok(err);
    return usage.total;
}

static void only_closed_and_durable_buckets_are_packed(void **state)
{
    (void)state;
    struct fixture f = begin();
    assert_ok(record(&f, "m", NOW_MS - HOUR_MS, 1));
    assert_ok(record(&f, "m", NOW_MS - MINUTE_MS, 1));
    pack(&f);
    assert_int_equal(runs_of(&f)->packed_count, 0);
    commit_all(&f);
    pack(&f);
    assert_int_equal(runs_of(&f)->packed_count, 2);
    assert_int_equal(runs_of(&f)->loose_count, 3);
    assert_int_equal(keyspace_tombstones(f.keyspace).count, 0);
    fixture_release(&f);
}

static void late_event_unpacks_only_its_buckets(void **state)
{
    (void)state;
    struct fixture f = begin();
    uint32_t slices;
    record_minutes(&f, "m", 200);
    pack(&f);
    assert_int_equal(runs_of(&f)->loose_count, 0);
    assert_ok(record(&f, "m", TODAY_MS - 70 * MINUTE_MS, DECIMAL_ONE));
    assert_int_equal(runs_of(&f)->loose_count, RESOLUTIONS);
    assert_true(total(&f, TODAY_MS - DAY_MS, TODAY_MS, &slices) == 51 * DECIMAL_ONE);
    commit_all(&f);
    pack(&f);
    assert_int_equal(runs_of(&f)->loose_count, 0);
    assert_true(total(&f, TODAY_MS - 71 * MINUTE_MS, TODAY_MS - 69 * MINUTE_MS, &slices) == 3 * DECIMAL_ONE / 2);
    fixture_release(&f);
}

static void read_visits_only_its_range(void **state)
{
    (void)state;
    struct fixture f = begin();
    uint32_t slices;
    record_minutes(&f, "m", 40 * 1440);
    assert_true(total(&f, TODAY_MS - 40 * DAY_MS, TODAY_MS, &slices) == 40 * 360 * (decimal)DECIMAL_ONE);
    assert_int_equal(slices, 4);
    assert_true(total(&f, TODAY_MS - 20 * DAY_MS, TODAY_MS - 19 * DAY_MS, &slices) == 360 * DECIMAL_ONE);
    assert_int_equal(slices, 1);
    fixture_release(&f);
}

static void put_entries(struct fixture *f, const struct batch *batch, uint32_t expected)
{
    struct buffer out = { 0 };
    struct block_writer block;
    uint32_t found = 0;
    block_begin(&block, &out, &(struct block_header){ .kind = BLOCK_DELTA, .replica = fixture_id(OWN) });
    for (const struct batch_item *item = batch->items; item < batch->items + batch->count; item++)
        found += keyspace_put_entry(f->keyspace, item->cell, OWN, item->seq, &block);
    assert_int_equal(found, expected);
    buffer_release(&out);
}

static void backlog_finds_entries_that_have_moved(void **state)
{
    (void)state;
    struct fixture f = begin();
    struct commit c;
    assert_ok(record(&f, "m", TODAY_MS - HOUR_MS, 5));
    assert_ok(record(&f, "m", TODAY_MS - DAY_MS - HOUR_MS, 5));
    assert_ok(commit_take(&f, &c));
    keyspace_publish(f.keyspace, &c.batch);
    pack(&f);
    put_entries(&f, &c.batch, 6);
    (void)add(&f, "takes a freed cell", 1);
    assert_ok(record(&f, "m", TODAY_MS - HOUR_MS, 5));
    put_entries(&f, &c.batch, 6);
    commit_all(&f);
    pack(&f);
    put_entries(&f, &c.batch, 3); /* the others are superseded */
    commit_release(&c);
    fixture_release(&f);
}

static void merge_bucket(struct fixture *f, uint32_t replica, uint32_t meter, struct bucket bucket, struct entry entry)
{
    char key[32];
    struct bucket_name member;
    struct name_buffer room;
    cell_ref cell;
    snprintf(key, sizeof key, "usage:customer-%08u", meter);
    const struct bytes name = name_encode(
        &(struct name_parts){ NAME_BUCKET, 0, bytes_of_text(key), bucket_encode(bucket, &member) }, room.bytes);
    assert_ok(extras_copy(entry.extras, &entry.extras));
    assert_ok(keyspace_merge(f->keyspace, replica, hash_of(f, name), name, &entry, &cell));
}

/* As after two years of 200 requests a second: each node takes 700 seqs a second, and has collected those from a few
 * hours ago. The nodes have unequal seqs, and costs have six decimal places. */
static void merge_full_meter(struct fixture *f, uint32_t meter, uint32_t writers, struct random *random)
{
    static const uint32_t counts[RESOLUTIONS] = { 180, 1512, 732 };
    for (uint32_t replica = THEIRS; replica < THEIRS + writers; replica++) {
        for (enum resolution r = 0; r < RESOLUTIONS; r++) {
            for (uint32_t age = 0; age < counts[r]; age++) {
                const struct bucket bucket = { r, bucket_at(r, NOW_MS).number - age };
                const uint64_t seconds = (bucket_end_ms(bucket) - (TODAY_MS - 740 * DAY_MS)) / 1000;
                const uint64_t seq = seconds * (630 + 20 * replica) - random_below(random, 40000);
                const uint64_t collected = seq - resolution_ms(r) / 2 - random_below(random, 1u << 23);
                struct extras extras = { seq, .after = true, .is_decimal = true, .self_baseline.seq = collected };
                const decimal cost = (decimal)random_below(random, resolution_ms(r) * 5) * 1000000;
                merge_bucket(f, replica, meter, bucket,
                             (struct entry){ seq, &extras, cost, .generation = GENERATION_FIRST });
            }
        }
    }
}

/* The allowance of docs/reference/capacity.md, and rule (4) of packing.h. */
static void full_meters_fit_their_allowance_and_are_packed_as_they_load(void **state)
{
    (void)state;
    const uint32_t meters = 150, buckets = meters * 2424, allowances[] = { [1] = 13, [3] = 36 };
    for (uint32_t writers = 1; writers <= 3; writers += 2) {
        struct fixture f = begin();
        struct random random;
        random_init(&random, writers);
        for (uint32_t meter = 0; meter < meters; meter++) merge_full_meter(&f, meter, writers, &random);
        assert_int_equal(keyspace_count(f.keyspace), buckets);
        assert_in_range(f.keyspace->stripes->cells.used, 1, 80000);
        pack(&f);
        assert_int_equal(runs_of(&f)->loose_count, meters * (RESOLUTIONS + 3)); /* with the last three minutes */
        const uint64_t allowance = (uint64_t)buckets * allowances[writers];
        assert_in_range(keyspace_bytes(f.keyspace), allowance * 9 / 10, allowance);
        fixture_release(&f);
    }
}

/* Offers one entry of 1.5 for each of these days, whose numbers are also the seqs. */
static uint32_t merge_days(struct fixture *f, uint32_t replica, const uint32_t *days, uint32_t count,
                           generation_id generation)
{
    static struct name_buffer rooms[8];
    struct bytes names[8];
    struct entry entries[8];
    struct extras extras[8];
    cell_ref cells[8];
    for (uint32_t i = 0; i < count; i++) {
        struct bucket_name member;
        const struct bytes field = bucket_encode((struct bucket){ RESOLUTION_DAY, days[i] }, &member);
        names[i] = name_encode(&(struct name_parts){ NAME_BUCKET, 0, bytes_of_text("usage:customer-00000000"), field },
                               rooms[i].bytes);
        extras[i] = (struct extras){ .add_seq = days[i], .is_decimal = true };
        entries[i] = (struct entry){ days[i], &extras[i], 3 * DECIMAL_ONE / 2, .generation = generation };
    }
    const uint32_t merged = keyspace_merge_buckets(f->keyspace, replica, names, entries, count, cells);
    assert_null(keyspace_check(f->keyspace));
    return merged;
}

static void neighbouring_entries_are_merged_without_cells(void **state)
{
    (void)state;
    struct fixture f = begin();
    const uint32_t today = TODAY_MS / DAY_MS, days[] = { today - 9, today - 7, today - 8, today - 2, today, today - 1 };
    assert_int_equal(merge_days(&f, THEIRS, days, 6, GENERATION_FIRST), 0); /* there is no run yet */
    merge_bucket(&f, THEIRS, 0, (struct bucket){ RESOLUTION_DAY, today - 10 },
                 (struct entry){ 1, .net = 1, .generation = GENERATION_FIRST });
    assert_int_equal(merge_days(&f, THEIRS, days, 6, GENERATION_FIRST + 2), 0);
    assert_int_equal(merge_days(&f, THEIRS, days, 6, GENERATION_FIRST), 4); /* today is open */
    assert_int_equal(merge_days(&f, THEIRS, days, 6, GENERATION_FIRST), 0); /* the replica has these */
    assert_int_equal(merge_days(&f, THEIRS + 1, days, 3, GENERATION_FIRST + 2), 0);
    assert_int_equal(merge_days(&f, THEIRS + 1, (uint32_t[]){ today - 8, today - 3, today - 3 }, 3, GENERATION_FIRST),
                     2);
    assert_int_equal(runs_of(&f)->loose_count, 1);
    assert_int_equal(keyspace_count(f.keyspace), 6);
    assert_int_equal(replicas_version(f.replicas, THEIRS + 1)->fingerprint,
                     replicas_fingerprint_of(today - 8) ^ replicas_fingerprint_of(today - 3));
    const struct open_key o = key_lock(f.keyspace, (struct key_ref[]){ key_of(&f, "usage:customer-00000000") });
    struct bucket_name room;
    const struct key_member shared = meter_find(&o, (struct bucket){ RESOLUTION_DAY, today - 8 }, &room);
    assert_true(meter_amount(&o, &shared, &(bool){ false }, &(uint64_t){ 0 }) == 3 * DECIMAL_ONE);
    key_unlock(&o);
    fixture_release(&f);
}

static void note_visit(void *context, const struct visit *visit)
{
    *(bool *)context = bytes_equal(name_decode(visit->name).key, bytes_of_text("m"));
}

static void meter_without_cells_is_listed_drawn_and_flushed(void **state)
{
    (void)state;
    struct fixture f = begin();
    record_minutes(&f, "m", 100);
    pack(&f);
    assert_int_equal(runs_of(&f)->loose_count, 0);
    bool is_drawn = false;
    assert_true(keyspace_visit_any(f.keyspace, &(struct walk){ 0 }, 200, note_visit, &is_drawn) && is_drawn);
    static struct key_list list;
    uint32_t listed = 0;
    struct walk walk = { 0 };
    for (bool has_more = true; has_more; listed += list.count) has_more = keyspace_list(f.keyspace, &walk, 10, &list);
    assert_int_equal(listed, 1);
    for (struct flush flush = { 0 }; !flush.has_ended;) assert_ok(keyspace_flush(f.keyspace, &flush, 10));
    assert_int_equal(keyspace_count(f.keyspace), 0);
    commit_all(&f);
    fixture_release(&f);
}

static bool is_not_theirs(void *context, uint32_t replica, uint64_t seq)
{
    (void)context;
    (void)seq;
    return replica != THEIRS;
}

static void packed_entries_are_reassigned_and_dropped(void **state)
{
    (void)state;
    struct fixture f = begin();
    for (uint32_t i = 1; i <= 10; i++)
        merge_bucket(&f, THEIRS, 0, (struct bucket){ RESOLUTION_DAY, i },
                     (struct entry){ i, .net = 1, .generation = GENERATION_FIRST });
    pack(&f);
    assert_ok(keyspace_reassign(f.keyspace, THEIRS, 7, THEIRS + 1));
    assert_int_equal(runs_of(&f)->loose_count, 3);
    pack(&f);
    assert_ok(keyspace_drop(f.keyspace, is_not_theirs, NULL));
    assert_int_equal(keyspace_count(f.keyspace), 3);
    assert_int_equal(replicas_version(f.replicas, THEIRS)->fingerprint, 0);
    fixture_release(&f);
}

static void dropping_a_replica_needs_few_cells(void **state)
{
    (void)state;
    for (uint32_t writers = 1; writers <= 2; writers++) {
        struct fixture f = begin();
        struct random random;
        random_init(&random, writers);
        for (uint32_t meter = 0; meter < 60; meter++) merge_full_meter(&f, meter, writers, &random);
        assert_ok(keyspace_drop(f.keyspace, is_not_theirs, NULL));
        assert_int_equal(keyspace_count(f.keyspace), (writers - 1) * 60 * 2424);
        assert_in_range(f.keyspace->stripes->cells.used, 1, 80000);
        assert_null(keyspace_check(f.keyspace));
        fixture_release(&f);
    }
}

/* NULL if it has deleted the meter at once. */
static struct key_job *delete_meter(struct fixture *f, const char *name)
{
    const struct key_ref key = key_of(f, name);
    struct changed changed;
    const struct change deletion = { CHANGE_DELETE, .any_type = true, .leaves_job = true };
    assert_ok(keyspace_change(f->keyspace, key.hash, key.name, &deletion, &changed));
    commit_all(f);
    return changed.job;
}

/* No GC runs here, as when a member is down. */
static void deletions_wait_for_gc_far_above_the_memory_limit(void **state)
{
    (void)state;
    struct fixture f = begin();
    char name[16];
    for (uint32_t i = 0; i < 20; i++) {
        snprintf(name, sizeof name, "m%u", i);
        record_minutes(&f, name, 4000);
    }
    pack(&f);
    keyspace_limit_bytes(f.keyspace, keyspace_bytes(f.keyspace));
    struct key_job *job = NULL;
    for (uint32_t i = 0; i < 20 && !job; i++) {
        snprintf(name, sizeof name, "m%u", i);
        job = delete_meter(&f, name);
    }
    assert_non_null(job);
    const uint64_t count = keyspace_count(f.keyspace), bytes = keyspace_bytes(f.keyspace);
    assert_in_range(bytes - keyspace_bytes_limit(f.keyspace), 2u << 20, 5u << 20);

    struct flush flush = { 0 };
    for (uint32_t i = 0; i < 1000; i++) {
        assert_ok(key_job_step(job));
        assert_ok(keyspace_flush(f.keyspace, &flush, 1000));
        commit_all(&f);
    }
    assert_true(key_job_state(job) == JOB_HAS_MORE && !flush.has_ended);
    assert_in_range(keyspace_count(f.keyspace), count - 32, count);
    keyspace_set_clock(f.keyspace, (NOW_MS + 3 * MINUTE_MS) * 1000);
    assert_err(keyspace_flush(f.keyspace, &flush, 1000), ERR_NOMEM);

    keyspace_limit_bytes(f.keyspace, 2 * bytes);
    while (key_job_state(job) != JOB_IS_DONE) assert_ok(key_job_step(job));
    key_job_pop(&job);
    assert_false(get(&f, name).exists);
    commit_all(&f);
    fixture_release(&f);
}

static void meters_can_be_deleted_when_live_data_exceeds_the_limit(void **state)
{
    (void)state;
    struct fixture f = begin();
    char name[16];
    record_minutes(&f, "m", 100);
    pack(&f);
    for (uint32_t i = 0; keyspace_bytes(f.keyspace) < 3u << 20; i++) {
        snprintf(name, sizeof name, "c%u", i);
        merge(&f, THEIRS, name, i + 1, 1);
    }
    keyspace_limit_bytes(f.keyspace, 1);
    assert_null(delete_meter(&f, "m"));
    assert_false(get(&f, "m").exists);
    fixture_release(&f);
}

static void failed_allocations_lose_no_bucket(void **state)
{
    (void)state;
    uint32_t slices;
    for (uint64_t nth = 1, requests = 1; nth <= requests + 1; nth++) {
        struct fixture f = begin();
        record_minutes(&f, "m", 70);
        mem_fail_at(nth);
        for (struct packing_pass pass = { 0 }; keyspace_pack(f.keyspace, &pass);) continue;
        const bool is_recorded = record(&f, "m", TODAY_MS - MINUTE_MS, DECIMAL_ONE / 2) == ERR_OK;
        const bool is_created = record(&f, "m", TODAY_MS - 3 * HOUR_MS, DECIMAL_ONE) == ERR_OK;
        requests = mem_requests();
        mem_fail_at(0);
        assert_true(total(&f, TODAY_MS - DAY_MS, TODAY_MS, &slices) ==
                    (35 + is_recorded + 2 * is_created) * DECIMAL_ONE / 2);
        commit_all(&f);
        pack(&f);
        fixture_release(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_closed_and_durable_buckets_are_packed),
        cmocka_unit_test(late_event_unpacks_only_its_buckets),
        cmocka_unit_test(read_visits_only_its_range),
        cmocka_unit_test(backlog_finds_entries_that_have_moved),
        cmocka_unit_test(full_meters_fit_their_allowance_and_are_packed_as_they_load),
        cmocka_unit_test(neighbouring_entries_are_merged_without_cells),
        cmocka_unit_test(meter_without_cells_is_listed_drawn_and_flushed),
        cmocka_unit_test(packed_entries_are_reassigned_and_dropped),
        cmocka_unit_test(dropping_a_replica_needs_few_cells),
        cmocka_unit_test(deletions_wait_for_gc_far_above_the_memory_limit),
        cmocka_unit_test(meters_can_be_deleted_when_live_data_exceeds_the_limit),
        cmocka_unit_test(failed_allocations_lose_no_bucket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
