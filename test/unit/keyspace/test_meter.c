/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of meters that need a particular order of entries. sim/meters/ covers the rest. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/keys/key_job.h"
#include "keyspace/meter/meter.h"
#include "keyspace/meter/sweep.h"
#include "keyspace/meter/void_buckets.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/receipts/retention.h"
#include "sim/shorthands.h"

#define TODAY_MS (20000 * DAY_MS)
#define BACKFILL_DAYS 40u
#define NOW_MS (TODAY_MS + 12 * HOUR_MS)

static const struct meter_times retention = { { DAY_MS, 2 * DAY_MS, (BACKFILL_DAYS + 1) * DAY_MS } };
static const uint64_t all_seqs[REPLICAS + 1] = { 0, UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX };

static enum err begin(struct fixture *f)
{
    const enum err err = fixture_new(4, f);
    if (err != ERR_OK) return err;
    keyspace_receipts(f->keyspace)->own_writer = fixture_id(OWN);
    keyspace_receipts(f->keyspace)->own_incarnation_id = 5;
    keyspace_set_clock(f->keyspace, NOW_MS * 1000);
    return ERR_OK;
}

static struct key_ref key_of(const struct fixture *f, const char *name)
{
    return (struct key_ref){ bytes_of_text(name), hash_of(f, bytes_of_text(name)), 0 };
}

static struct open_key lock(const struct fixture *f, const char *name)
{
    const struct key_ref key = key_of(f, name);
    return key_lock(f->keyspace, &key);
}

static enum err record(struct fixture *f, uint64_t at_ms, decimal amount, uint64_t id)
{
    const struct key_ref key = key_of(f, "m");
    const struct meter_event event = { amount, at_ms, id > 0, .id.low = id };
    struct recorded recorded;
    const enum err err = keyspace_meter_record(f->keyspace, &key, &retention, &event, &recorded);
    return err == ERR_OK && recorded.outcome == RECORD_REPLAYED ? ERR_EXISTS : err;
}

static enum err query(struct fixture *f, uint64_t from_ms, uint64_t to_ms, struct usage *ret_usage)
{
    const struct key_ref key = key_of(f, "m");
    const uint64_t bounds_ms[] = { from_ms, to_ms };
    decimal sum;
    return keyspace_meter_usage(f->keyspace, &key, &retention, &(struct usage_query){ bounds_ms, &sum, 1, true },
                                ret_usage);
}

static decimal total(struct fixture *f)
{
    struct usage usage;
    assert_ok(query(f, TODAY_MS, TODAY_MS + DAY_MS, &usage));
    return usage.total;
}

static struct meter_times floors_of(struct fixture *f, const char *name)
{
    const struct open_key o = lock(f, name);
    const struct meter_times floors = meter_floors(&o);
    key_unlock(&o);
    return floors;
}

static void sweep(struct fixture *f, struct meter_times limits, bool has_polled)
{
    struct meter_sweep pass = { .limits = limits, .settled = { all_seqs, has_polled ? REPLICAS + 1 : 0 } };
    commit_all(f);
    while (!meter_sweep_step(f->keyspace, &pass)) continue;
}

static void deletions_without_their_floor_lose_nothing(void **state)
{
    (void)state;
    struct fixture f;
    struct usage usage;
    struct bucket_name room;
    assert_ok(begin(&f));
    assert_ok(record(&f, TODAY_MS, 3, 0));
    assert_ok(record(&f, TODAY_MS + MINUTE_MS, 4, 0));
    struct open_key o = lock(&f, "m");
    struct key_member minute = meter_find(&o, bucket_at(RESOLUTION_MINUTE, TODAY_MS), &room);
    assert_ok(key_member_delete(&o, &minute));
    key_unlock(&o);
    assert_err(query(&f, TODAY_MS, TODAY_MS + MINUTE_MS, &usage), ERR_STALE);
    assert_ok(query(&f, TODAY_MS, TODAY_MS + HOUR_MS, &usage));
    assert_true(usage.total == 7 && usage.needs_repair);
    sweep(&f, (struct meter_times){ 0 }, true);
    assert_int_equal(floors_of(&f, "m").ms[RESOLUTION_MINUTE], TODAY_MS + HOUR_MS);
    assert_ok(query(&f, TODAY_MS, TODAY_MS + HOUR_MS, &usage));
    assert_true(usage.total == 7 && !usage.needs_repair);
    fixture_release(&f);
}

static bool is_full_after_scan(struct fixture *f)
{
    commit_all(f);
    (void)keyspace_bytes(f->keyspace);
    for (struct void_scan scan = { 0 }; !void_scan_step(f->keyspace, &scan);) continue;
    return keyspace_is_full(f->keyspace);
}

/* Without ids, the second sweep leaves more tombstones than the reserve holds. */
static void void_buckets_are_exempt_from_the_memory_limit(void **state)
{
    (void)state;
    for (uint64_t has_ids = 0; has_ids < 2; has_ids++) {
        struct fixture f;
        assert_ok(begin(&f));
        for (uint64_t i = 1; i <= BACKFILL_DAYS * DAY_MS / MINUTE_MS; i++) {
            assert_ok(record(&f, TODAY_MS - i * MINUTE_MS, DECIMAL_ONE, has_ids * i));
            if (i % 60 == 0) commit_all(&f);
        }
        keyspace_limit_bytes(f.keyspace, keyspace_bytes(f.keyspace) / 10);
        assert_true(is_full_after_scan(&f));
        sweep(&f, (struct meter_times){ { TODAY_MS } }, false);
        assert_false(is_full_after_scan(&f));
        sweep(&f, (struct meter_times){ { TODAY_MS } }, false);
        assert_int_equal(is_full_after_scan(&f), !has_ids);
        fixture_release(&f);
    }
}

static void unequal_hour_is_repaired_after_a_poll_and_then_freed(void **state)
{
    (void)state;
    const struct meter_times limits = { { NOW_MS } };
    struct fixture f;
    uint64_t commit = 0;
    assert_ok(begin(&f));
    assert_ok(record(&f, TODAY_MS, 3, 0));
    assert_ok(record(&f, TODAY_MS + HOUR_MS, 4, 0));
    struct open_key o = lock(&f, "m");
    assert_ok(meter_add(&o, bucket_at(RESOLUTION_HOUR, TODAY_MS + HOUR_MS), (decimal)DECIMAL_ONE << 55, &commit));
    key_unlock(&o);
    for (uint32_t pass = 0; pass < 4; pass++) {
        sweep(&f, pass == 2 ? (struct meter_times){ 0 } : limits, pass == 2); /* only the mismatch triggers this pass */
        assert_int_equal(floors_of(&f, "m").ms[RESOLUTION_MINUTE], TODAY_MS + (pass < 3 ? 1 : 2) * HOUR_MS);
        assert_true(total(&f) == 7);
    }
    fixture_release(&f);
}

static void import_is_not_swept_while_it_runs(void **state)
{
    (void)state;
    const struct meter_times limits = { { NOW_MS } };
    struct fixture f;
    struct recorded recorded;
    assert_ok(begin(&f));
    const struct key_ref key = key_of(&f, "m");
    for (uint32_t i = 0; i < 2; i++) {
        assert_ok(keyspace_meter_set(
            f.keyspace, &key, &retention,
            (struct bucket_amount){ 5, bucket_at(RESOLUTION_MINUTE, TODAY_MS + i * MINUTE_MS) }, false, &recorded));
        sweep(&f, limits, true);
    }
    keyspace_set_clock(f.keyspace, (NOW_MS + HOUR_MS) * 1000);
    sweep(&f, limits, true);
    assert_int_equal(floors_of(&f, "m").ms[RESOLUTION_MINUTE], TODAY_MS + HOUR_MS);
    assert_true(total(&f) == 10);
    fixture_release(&f);
}

static bool has_bucket(struct fixture *f, enum resolution r, uint64_t at_ms)
{
    struct bucket_name room;
    uint64_t commit = 0;
    bool exists;
    const struct open_key o = lock(f, "m");
    const struct key_member m = meter_find(&o, bucket_at(r, at_ms), &room);
    (void)meter_amount(&o, &m, &exists, &commit);
    key_unlock(&o);
    return exists;
}

static void hour_is_kept_while_one_of_its_minutes_has_ids(void **state)
{
    (void)state;
    const uint64_t with_id_ms = TODAY_MS - DAY_MS + 59 * MINUTE_MS, without_id_ms = with_id_ms + MINUTE_MS;
    const struct meter_times limits = { { TODAY_MS, TODAY_MS } };
    struct fixture f;
    assert_ok(begin(&f));
    assert_ok(record(&f, with_id_ms, 3, 1));
    assert_ok(record(&f, without_id_ms, 4, 0));
    for (uint32_t pass = 0; pass < 3; pass++) sweep(&f, limits, true);
    assert_true(has_bucket(&f, RESOLUTION_MINUTE, with_id_ms) && has_bucket(&f, RESOLUTION_HOUR, with_id_ms));
    assert_false(has_bucket(&f, RESOLUTION_MINUTE, without_id_ms) || has_bucket(&f, RESOLUTION_HOUR, without_id_ms));

    struct receipts *r = keyspace_receipts(f.keyspace);
    receipts_raise_horizon(r, NOW_MS + HOUR_MS);
    while (receipts_expire(r, NOW_MS + HOUR_MS)) continue;
    sweep(&f, limits, true);
    assert_false(has_bucket(&f, RESOLUTION_MINUTE, with_id_ms) || has_bucket(&f, RESOLUTION_HOUR, with_id_ms));
    assert_true(has_bucket(&f, RESOLUTION_DAY, with_id_ms));
    fixture_release(&f);
}

static void copy_has_the_highest_floor(void **state)
{
    (void)state;
    struct fixture f;
    uint64_t commit;
    assert_ok(begin(&f));
    assert_ok(record(&f, TODAY_MS, 3, 0));
    assert_ok(record(&f, TODAY_MS + HOUR_MS, 4, 0));
    sweep(&f, (struct meter_times){ { TODAY_MS + HOUR_MS } }, false);
    struct key_copy copy = { .from = key_of(&f, "m"), .to = key_of(&f, "c") };
    assert_ok(keyspace_copy(f.keyspace, &copy, &commit, NULL));
    commit_all(&f);
    assert_ok(keyspace_reassign(f.keyspace, OWN, UINT32_MAX, OWN + 1));
    keyspace_set_own(f.keyspace, OWN + 1); /* the first value of each floor is now another replica's */
    keyspace_set_clock(f.keyspace, (NOW_MS + HOUR_MS) * 1000);
    struct meter_sweep pass = { .limits = { { NOW_MS } } };
    while (!meter_sweep_step(f.keyspace, &pass)) continue;
    copy.to = key_of(&f, "d");
    assert_ok(keyspace_copy(f.keyspace, &copy, &commit, NULL));
    assert_int_equal(floors_of(&f, "c").ms[RESOLUTION_MINUTE], TODAY_MS + 2 * HOUR_MS);
    assert_int_equal(floors_of(&f, "d").ms[RESOLUTION_MINUTE], TODAY_MS + 2 * HOUR_MS);
    fixture_release(&f);
}

static void meter_that_does_not_add_up_is_not_copied(void **state)
{
    (void)state;
    struct fixture f;
    uint64_t commit = 0;
    assert_ok(begin(&f));
    const struct key_copy copy = { .from = key_of(&f, "m"), .to = key_of(&f, "c"), .moves = true };
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        struct open_key o = lock(&f, "m");
        assert_ok(meter_add(&o, bucket_at(r, TODAY_MS), 3, &commit));
        key_unlock(&o);
        assert_err(keyspace_copy(f.keyspace, &copy, &commit, NULL), r < RESOLUTION_DAY ? ERR_STALE : ERR_OK);
    }
    fixture_release(&f);
}

static void meter_without_buckets_ceases_to_exist(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(begin(&f));
    assert_ok(record(&f, TODAY_MS - DAY_MS, 3, 0));
    for (uint32_t hours = 0; hours < 3; hours++) { /* the floors rise, the buckets go, and then the floors */
        assert_int_equal(get(&f, "m").exists, hours < 2);
        assert_int_equal(floors_of(&f, "m").ms[RESOLUTION_MINUTE], hours > 0 ? TODAY_MS : 0);
        keyspace_set_clock(f.keyspace, (NOW_MS + hours * HOUR_MS) * 1000);
        sweep(&f, (struct meter_times){ { TODAY_MS, TODAY_MS, TODAY_MS } }, true);
    }
    assert_false(get(&f, "m").exists);
    assert_int_equal(floors_of(&f, "m").ms[RESOLUTION_MINUTE], 0);
    fixture_release(&f);
}

static uint32_t count_buckets(struct fixture *f)
{
    const struct open_key o = lock(f, "m");
    struct key_member m;
    struct bucket bucket;
    uint32_t count = 0;
    for (uint32_t cursor = 0; meter_next(&o, &cursor, &m, &bucket);) count += stripe_holds(o.s, m.cell);
    key_unlock(&o);
    return count;
}

/* A client records a late event after each step. Returns the number of steps. */
static uint32_t sweep_during_backfill(struct fixture *f, struct meter_times limits, decimal *recorded)
{
    struct meter_sweep pass = { .limits = limits };
    uint32_t steps = 1;
    for (; !meter_sweep_step(f->keyspace, &pass); steps++) {
        assert_ok(record(f, TODAY_MS - steps % BACKFILL_DAYS * DAY_MS, 1, 0));
        ++*recorded;
        commit_all(f);
    }
    return steps;
}

static void backfill_is_swept_in_slices_and_freed_in_two_passes(void **state)
{
    (void)state;
    const struct meter_times limits = { { TODAY_MS + HOUR_MS, TODAY_MS } };
    const uint64_t from_ms = TODAY_MS - BACKFILL_DAYS * DAY_MS;
    struct fixture f;
    struct usage usage;
    decimal recorded = 0;
    assert_ok(begin(&f));
    for (uint64_t at_ms = from_ms; at_ms < TODAY_MS + HOUR_MS; at_ms += MINUTE_MS, recorded++) {
        assert_ok(record(&f, at_ms, 1, 0));
        if (at_ms % DAY_MS == 0) commit_all(&f);
    }
    commit_all(&f);
    const uint32_t buckets = count_buckets(&f);
    assert_true(sweep_during_backfill(&f, limits, &recorded) >= buckets / 8192); /* it reads each twice */
    assert_true(sweep_during_backfill(&f, limits, &recorded) <= buckets / 256);
    assert_int_equal(count_buckets(&f), BACKFILL_DAYS + 2);
    assert_ok(query(&f, from_ms, TODAY_MS + DAY_MS, &usage));
    assert_true(usage.total == recorded && !usage.needs_repair);
    fixture_release(&f);
}

static void large_query_takes_slices_and_survives_a_sweep_between_them(void **state)
{
    (void)state;
    const struct meter_times long_retention = { { 100 * DAY_MS, 100 * DAY_MS, 100 * DAY_MS } };
    const uint64_t bounds_ms[] = { TODAY_MS - 25 * DAY_MS, TODAY_MS };
    struct fixture f;
    decimal sum, recorded = 0;
    assert_ok(begin(&f));
    for (uint64_t at_ms = bounds_ms[0]; at_ms < TODAY_MS; at_ms += MINUTE_MS, recorded++) {
        assert_ok(record(&f, at_ms, 1, 0));
        if (at_ms % DAY_MS == 0) commit_all(&f);
    }
    const struct key_ref key = key_of(&f, "m");
    const struct usage_query q = { bounds_ms, &sum, 1, true };
    for (uint32_t sweeps = 0; sweeps <= 2; sweeps += 2) {
        struct usage usage = { 0 };
        enum err err = keyspace_meter_usage_step(f.keyspace, &key, &long_retention, &q, &usage);
        assert_true(err == ERR_PARTIAL && usage.total < recorded / 2);
        for (uint32_t pass = 0; pass < sweeps; pass++) sweep(&f, (struct meter_times){ { TODAY_MS - DAY_MS } }, false);
        while (err == ERR_PARTIAL) err = keyspace_meter_usage_step(f.keyspace, &key, &long_retention, &q, &usage);
        assert_true(err == ERR_OK && usage.total == recorded && sum == recorded && !usage.needs_repair);
    }
    fixture_release(&f);
}

/* The hours map to the same bits of a period_set, and the late one lacks its minute. */
static void sparse_years_are_repaired_and_freed(void **state)
{
    (void)state;
    const struct meter_times limits = { { NOW_MS } };
    struct fixture f;
    uint64_t commit = 0;
    assert_ok(begin(&f));
    struct open_key o = lock(&f, "m");
    for (uint64_t i = 0; i < 5; i++) {
        for (enum resolution r = i == 1; r < RESOLUTIONS; r++)
            assert_ok(meter_add(&o, bucket_at(r, TODAY_MS - i * PERIOD_SET_BITS * HOUR_MS), 1, &commit));
    }
    key_unlock(&o);
    sweep(&f, limits, false);
    assert_int_equal(floors_of(&f, "m").ms[RESOLUTION_MINUTE], TODAY_MS - (2 * PERIOD_SET_BITS - 1) * HOUR_MS);
    for (uint32_t pass = 0; pass < 2; pass++) sweep(&f, limits, true);
    assert_int_equal(floors_of(&f, "m").ms[RESOLUTION_MINUTE], TODAY_MS + HOUR_MS);
    fixture_release(&f);
}

static enum err add_to_counter(struct fixture *f, uint64_t id)
{
    static const struct change change = { .kind = CHANGE_ADD, .amount = 1, .lower = INT64_MIN, .upper = INT64_MAX };
    const struct key_ref key = key_of(f, "counter");
    struct changed changed;
    return keyspace_add_once(f->keyspace, key.hash, key.name, &change, (struct request_id){ .low = id }, &changed);
}

/* Without a horizon, as in an outage. Each second has either the meter's ids or a counter's. */
static void ids_past_the_window_count_against_the_memory_of_keys(void **state)
{
    (void)state;
    const uint64_t limit = 128u << 10, ids = 40000;
    struct fixture f;
    assert_ok(begin(&f));
    keyspace_limit_ids(f.keyspace, 500, limit);
    for (uint64_t id = 1; id < ids; id++) {
        keyspace_set_clock(f.keyspace, (NOW_MS + id) * 1000);
        assert_ok(id / 1000 % 4 == 3 ? add_to_counter(&f, id) : record(&f, NOW_MS - id / 10 * MINUTE_MS, 1, id));
        if (id % 20 == 0) commit_all(&f);
    }
    for (uint64_t id = 1; id < ids; id++) {
        if (id / 1000 % 4 != 3) assert_err(record(&f, NOW_MS, 1, id), ERR_EXISTS);
    }
    assert_true(keyspace_id_stats(f.keyspace).abandoned > ids / 8);

    keyspace_limit_bytes(f.keyspace, keyspace_bytes(f.keyspace)); /* the kept ids exceed the reserve */
    assert_err(record(&f, NOW_MS, 1, ids), ERR_IDS_FULL);
    assert_err(record(&f, NOW_MS, 1, 1), ERR_EXISTS);
    assert_ok(add_to_counter(&f, ids));
    commit_all(&f);

    struct receipts *r = keyspace_receipts(f.keyspace);
    receipts_raise_horizon(r, NOW_MS + HOUR_MS);
    while (receipts_expire(r, NOW_MS + HOUR_MS)) continue;
    assert_int_equal(r->stats.bytes + r->kept_bytes + r->meters, 0);
    assert_ok(record(&f, NOW_MS, 1, ids));
    fixture_release(&f);
}

static enum err record_twice(void *context)
{
    (void)context;
    struct fixture f;
    enum err err = begin(&f);
    if (err != ERR_OK) return err;
    for (uint32_t id = 1; id <= 2 && err == ERR_OK; id++) {
        err = record(&f, TODAY_MS + id * HOUR_MS, 1, id);
        assert_int_equal(keyspace_id_stats(f.keyspace).count, id - (err != ERR_OK));
        assert_true(total(&f) == id - (err != ERR_OK));
    }
    fixture_release(&f);
    return err;
}

static void failed_allocation_records_nothing(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(record_twice, NULL) > 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(deletions_without_their_floor_lose_nothing),
        cmocka_unit_test(void_buckets_are_exempt_from_the_memory_limit),
        cmocka_unit_test(unequal_hour_is_repaired_after_a_poll_and_then_freed),
        cmocka_unit_test(import_is_not_swept_while_it_runs),
        cmocka_unit_test(hour_is_kept_while_one_of_its_minutes_has_ids),
        cmocka_unit_test(copy_has_the_highest_floor),
        cmocka_unit_test(meter_that_does_not_add_up_is_not_copied),
        cmocka_unit_test(meter_without_buckets_ceases_to_exist),
        cmocka_unit_test(backfill_is_swept_in_slices_and_freed_in_two_passes),
        cmocka_unit_test(large_query_takes_slices_and_survives_a_sweep_between_them),
        cmocka_unit_test(sparse_years_are_repaired_and_freed),
        cmocka_unit_test(ids_past_the_window_count_against_the_memory_of_keys),
        cmocka_unit_test(failed_allocation_records_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
