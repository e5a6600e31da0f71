/* SPDX-License-Identifier: Apache-2.0 */
/* The ids of meters that are too large for the simulator, and the orders of steps that it rarely finds. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/format_gate.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/meter/handover.h"
#include "keyspace/meter/meter.h"
#include "keyspace/meter/sweep.h"
#include "keyspace/meter/untimed_ids.h"
#include "keyspace/meter/void_buckets.h"
#include "keyspace/receipts/duplicates.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/receipts/retention.h"

#define TODAY_MS (20000 * DAY_MS)
#define NOW_MS (TODAY_MS + 12 * HOUR_MS)

static const struct meter_times retention = { { 100 * DAY_MS, 100 * DAY_MS, 100 * DAY_MS } };
static const uint64_t all_seqs[REPLICAS + 1] = { 0, UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX };

static enum err begin(struct fixture *f)
{
    enum err err = fixture_new(4, f);
    if (err != ERR_OK) return err;
    struct receipts *r = keyspace_receipts(f->keyspace);
    r->own_writer = fixture_id(OWN);
    r->own_incarnation_id = 5;
    keyspace_support_format_8(f->keyspace, true);
    keyspace_set_clock(f->keyspace, NOW_MS * 1000);
    return ERR_OK;
}

static struct key_ref key_of(const struct fixture *f, const char *name)
{
    return (struct key_ref){ bytes_of_text(name), hash_of(f, bytes_of_text(name)), 0 };
}

/* ERR_EXISTS for a replay. */
static enum err record(struct fixture *f, const char *name, uint64_t id, uint64_t at_ms)
{
    const struct key_ref key = key_of(f, name);
    const struct meter_event event = { DECIMAL_ONE, at_ms, true, at_ms != METER_NOW,
                                       .id = request_id_of(bytes_of(&id, sizeof id)) };
    struct recorded recorded;
    const enum err err = keyspace_meter_record(f->keyspace, &key, &retention, &event, &recorded);
    return err == ERR_OK && recorded.outcome == RECORD_REPLAYED ? ERR_EXISTS : err;
}

/* The events are step_ms apart. */
static void expect_all(struct fixture *f, const char *name, uint64_t first, uint64_t end, uint64_t step_ms,
                       enum err expected)
{
    for (uint64_t id = first; id < end; id++) {
        assert_err(record(f, name, id, TODAY_MS - id * step_ms), expected);
        if (id % 1024 == 0) commit_all(f);
    }
}

/* Returns the number of steps. */
static uint32_t hand_over(struct fixture *f, uint64_t *ret_stored_ms)
{
    static uint32_t number;
    const uint64_t now_ms = keyspace_clock_ms(f->keyspace);
    struct handover h = { .settled = { all_seqs, REPLICAS + 1 }, .polled_ms = now_ms, .number = ++number };
    uint32_t steps = 1;
    for (commit_all(f); !handover_step(f->keyspace, &h); steps++) commit_all(f);
    commit_all(f);
    handover_release(&h);
    *ret_stored_ms = h.stored_ms;
    return steps;
}

static uint32_t pass_window(struct fixture *f)
{
    struct receipts *r = keyspace_receipts(f->keyspace);
    const uint64_t now_ms = keyspace_clock_ms(f->keyspace);
    uint64_t stored_ms;
    uint32_t steps = hand_over(f, &stored_ms);
    if (stored_ms < now_ms) steps = hand_over(f, &stored_ms); /* the first has created an anchor */
    assert_int_equal(stored_ms, now_ms);
    receipts_raise_horizon(r, stored_ms);
    keyspace_set_clock(f->keyspace, (now_ms + HOUR_MS) * 1000);
    while (receipts_expire(r, now_ms + HOUR_MS)) continue;
    assert_int_equal(r->stats.bytes + r->kept_bytes + r->trailers + r->untimed_bytes, 0);
    return steps;
}

static uint32_t count_blocks(struct fixture *f, enum id_level level)
{
    const struct key_ref key = key_of(f, "m");
    const struct open_key o = key_lock(f->keyspace, &key);
    struct key_member m;
    struct id_block block;
    uint32_t count = 0;
    for (uint32_t cursor = 0; key_member_next(&o, &cursor, &m);)
        count += id_block_decode(&m, &block) && block.level == level && stripe_holds(o.s, m.cell);
    key_unlock(&o);
    return count;
}

static void backfill_of_one_instant_fills_every_level_in_slices(void **state)
{
    (void)state;
    const uint64_t events = 280000;
    struct fixture f;
    assert_ok(begin(&f));
    keyspace_limit_ids(f.keyspace, ID_WINDOW_MS_DEFAULT, 1u << 20);
    expect_all(&f, "m", 0, events, 0, ERR_OK);
    assert_true(pass_window(&f) > events / 16384);
    assert_int_equal(keyspace_id_stats(f.keyspace).stored, events);
    for (enum id_level level = 0; level < ID_LEVEL_UNTIMED; level++) assert_true(count_blocks(&f, level) > 0);
    assert_true(keyspace_bytes(f.keyspace) < 12 * events);
    expect_all(&f, "m", 0, events, 0, ERR_EXISTS);
    expect_all(&f, "m", events, events + 1000, 0, ERR_OK);
    expect_all(&f, "m", 1, 1000, 1, ERR_OK);
    fixture_release(&f);
}

static void large_rename_moves_each_id_with_its_event(void **state)
{
    (void)state;
    const uint64_t stored = 3000, recent = 9000;
    struct fixture f;
    struct key_job *job;
    uint64_t commit, id = recent;
    assert_ok(begin(&f));
    expect_all(&f, "m", 0, stored, MINUTE_MS, ERR_OK);
    (void)pass_window(&f);
    expect_all(&f, "m", stored, recent, MINUTE_MS, ERR_OK); /* the last ones are not committed */
    const struct key_copy copy = { key_of(&f, "m"), key_of(&f, "to"), .moves = true };
    assert_ok(keyspace_copy(f.keyspace, &copy, &commit, &job));
    assert_non_null(job);
    for (; key_job_state(job) != JOB_IS_DONE; id++) {
        assert_ok(key_job_step(job));
        assert_ok(record(&f, "m", id, TODAY_MS - id * 997 % recent * MINUTE_MS));
        if (id % 2 == 0) commit_all(&f);
    }
    key_job_pop(&job);
    (void)pass_window(&f);
    const uint64_t moved = (uint64_t)keyspace_id_stats(f.keyspace).late_replays;
    for (uint64_t late = recent; late < id; late++) {
        const uint64_t at_ms = TODAY_MS - late * 997 % recent * MINUTE_MS;
        assert_true((record(&f, "m", late, at_ms) == ERR_EXISTS) != (record(&f, "to", late, at_ms) == ERR_EXISTS));
    }
    assert_int_equal(keyspace_id_stats(f.keyspace).late_replays - moved, id - recent);
    expect_all(&f, "to", 0, recent, MINUTE_MS, ERR_EXISTS);
    expect_all(&f, "m", 0, recent, MINUTE_MS, ERR_OK);
    fixture_release(&f);
}

static struct key_job *delete_meter(struct fixture *f)
{
    const struct key_ref key = key_of(f, "m");
    struct open_key o = key_lock(f->keyspace, &key);
    struct key_job *job;
    assert_ok(key_delete_members(&o, &(struct key_slice){ 0 }, &job));
    key_unlock(&o);
    return job;
}

static void handover_during_a_large_deletion_leaves_no_ids(void **state)
{
    (void)state;
    const uint64_t events = 6000;
    struct fixture f;
    uint64_t stored_ms, commit = 0;
    assert_ok(begin(&f));
    expect_all(&f, "m", 0, 10, MINUTE_MS, ERR_OK);
    (void)pass_window(&f);
    expect_all(&f, "m", 10, events, MINUTE_MS, ERR_OK);
    struct key_job *job = delete_meter(&f);
    assert_ok(key_job_step(job));
    for (uint32_t pass = 0; pass < 2; pass++) (void)hand_over(&f, &stored_ms);
    assert_true(keyspace_id_stats(f.keyspace).stored > events / 2);
    assert_ok(key_job_finish(job, &commit));
    expect_all(&f, "m", 0, events, MINUTE_MS, ERR_OK);
    fixture_release(&f);
}

static void resent_events_leave_nothing_for_queries_to_examine(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(begin(&f));
    struct receipts *r = keyspace_receipts(f.keyspace);
    for (uint32_t round = 0; round < 3; round++) {
        assert_null(delete_meter(&f));
        expect_all(&f, "m", 1, 500, 1000, ERR_OK);
        expect_all(&f, "m", 1, 500, 1000, ERR_EXISTS);
        commit_all(&f);
        struct duplicate_pass pass = { 0 };
        while (!duplicate_pass_step(f.keyspace, &pass, 100)) continue;
        assert_int_equal(pass.waiting + r->suspects.len, 0);
        assert_int_equal(receipts_contested(r, receipt_at(r, log_seek(r, r->own[LOG_ORDINARY], 0))->counter).len, 0);
    }
    fixture_release(&f);
}

static void sweep(struct fixture *f, uint64_t ids_from_ms)
{
    struct meter_sweep pass = { .settled = { all_seqs, REPLICAS + 1 }, .ids_from_ms = ids_from_ms };
    while (!meter_sweep_step(f->keyspace, &pass)) continue;
    commit_all(f);
}

static void retention_runs_from_the_recording(void **state)
{
    (void)state;
    const uint64_t old_ms = TODAY_MS - 90 * DAY_MS;
    struct fixture f;
    assert_ok(begin(&f));
    assert_ok(record(&f, "m", 1, TODAY_MS));
    assert_ok(record(&f, "m", 2, old_ms));
    (void)pass_window(&f);
    assert_ok(record(&f, "m", 3, old_ms));
    (void)pass_window(&f);
    sweep(&f, NOW_MS + HOUR_MS);
    assert_err(record(&f, "m", 3, old_ms), ERR_EXISTS);
    assert_ok(record(&f, "m", 1, TODAY_MS));
    (void)pass_window(&f);
    assert_err(record(&f, "m", 1, TODAY_MS), ERR_EXISTS);
    sweep(&f, NOW_MS + DAY_MS);
    assert_int_equal(count_blocks(&f, ID_LEVEL_DAY), 0);
    fixture_release(&f);
}

static void witness_keeps_the_ids_of_its_meter(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(begin(&f));
    assert_ok(record(&f, "m", 1, TODAY_MS));
    (void)pass_window(&f);
    struct meter_sweep unpolled = { .ids_from_ms = NOW_MS + DAY_MS };
    while (!meter_sweep_step(f.keyspace, &unpolled)) continue;
    assert_true(unpolled.needs_poll);
    atomic_store(&keyspace_receipts(f.keyspace)->lease_end_ms, 0);
    assert_err(record(&f, "m", 1, TODAY_MS), ERR_EXISTS);
    commit_all(&f);
    sweep(&f, NOW_MS + DAY_MS);
    assert_int_equal(count_blocks(&f, ID_LEVEL_DAY), 1);
    (void)pass_window(&f);
    sweep(&f, NOW_MS + DAY_MS);
    assert_int_equal(count_blocks(&f, ID_LEVEL_DAY), 0);
    fixture_release(&f);
}

static void test_memory_limit_refuses_new_events_but_not_their_handover(void **state)
{
    (void)state;
    struct fixture f;
    uint64_t id = 0;
    assert_ok(begin(&f));
    keyspace_limit_ids(f.keyspace, ID_WINDOW_MS_DEFAULT, 64u << 10);
    assert_ok(record(&f, "m", id++, TODAY_MS));
    keyspace_limit_bytes(f.keyspace, 1);
    for (; record(&f, "m", id, TODAY_MS) == ERR_OK; id++) {
        assert_true(id < 20000);
        if (id % 64 == 0) commit_all(&f);
    }
    assert_true(id > 1000);
    (void)pass_window(&f);
    expect_all(&f, "m", 0, id, 0, ERR_EXISTS);
    assert_ok(record(&f, "m", id, TODAY_MS));
    fixture_release(&f);
}

/* Data of earlier releases has such hashes. */
static void hash_of_the_exact_time_is_recognized(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(begin(&f));
    const struct key_ref key = key_of(&f, "m");
    const uint64_t id = 1, at_ms = TODAY_MS + 123;
    const struct id_import import = { .period = bucket_at(RESOLUTION_DAY, at_ms),
                                      .count = 1,
                                      .hashes = { event_hash_of(request_id_of(bytes_of(&id, sizeof id)), at_ms) } };
    uint64_t added, commit;
    assert_ok(keyspace_meter_add_ids(f.keyspace, &key, &retention, &import, &added, &commit));
    assert_int_equal(added, 1);
    assert_err(record(&f, "m", id, at_ms), ERR_EXISTS);
    assert_ok(record(&f, "m", id + 1, at_ms));
    fixture_release(&f);
}

/* Untimed events */

static void expect_untimed(struct fixture *f, const char *name, uint64_t first, uint64_t end, enum err expected)
{
    for (uint64_t id = first; id < end; id++) {
        assert_err(record(f, name, id, METER_NOW), expected);
        if (id % 1024 == 0) commit_all(f);
    }
}

static void set_clock(struct fixture *f, uint64_t ms)
{
    keyspace_set_clock(f->keyspace, ms * 1000);
}

static void untimed_ids_fill_every_level_in_slices(void **state)
{
    (void)state;
    const uint64_t events = 600000; /* more than a transfer gathers at once */
    struct fixture f;
    assert_ok(begin(&f));
    expect_untimed(&f, "m", 0, events, ERR_OK);
    assert_true(pass_window(&f) > events / 16384);
    assert_int_equal(keyspace_id_stats(f.keyspace).stored, events);
    for (enum id_level level = 0; level < ID_LEVELS; level++)
        assert_int_equal(count_blocks(&f, level) > 0, id_level_is_untimed(level));
    assert_true(keyspace_bytes(f.keyspace) < 12 * events);
    expect_untimed(&f, "m", 0, events, ERR_EXISTS);
    expect_untimed(&f, "m", events, events + 1000, ERR_OK);
    fixture_release(&f);
}

static void untimed_id_lasts_a_day_wherever_it_falls_in_its_period(void **state)
{
    (void)state;
    for (uint64_t at_ms = NOW_MS - 1; at_ms <= NOW_MS; at_ms++) {
        struct fixture f;
        assert_ok(begin(&f));
        set_clock(&f, at_ms);
        assert_ok(record(&f, "m", 1, METER_NOW));
        (void)pass_window(&f);
        for (uint64_t ms = at_ms + HOUR_MS; ms <= at_ms + 29 * HOUR_MS; ms += HOUR_MS) {
            set_clock(&f, ms);
            struct meter_sweep pass = { .untimed_from_ms = untimed_retention_start_ms(ms) };
            while (!meter_sweep_step(f.keyspace, &pass)) continue;
            if (ms <= at_ms + DAY_MS) assert_err(record(&f, "m", 1, METER_NOW), ERR_EXISTS);
        }
        assert_int_equal(count_blocks(&f, ID_LEVEL_UNTIMED), 0);
        assert_ok(record(&f, "m", 1, METER_NOW));
        fixture_release(&f);
    }
}

static bool is_replay(struct fixture *f, uint64_t id, struct meter_event event)
{
    const struct key_ref key = key_of(f, "m");
    struct recorded recorded;
    event.has_id = true;
    event.id = request_id_of(bytes_of(&id, sizeof id));
    assert_ok(keyspace_meter_record(f->keyspace, &key, &retention, &event, &recorded));
    return recorded.outcome == RECORD_REPLAYED;
}

static void untimed_event_may_be_resent_with_a_time(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(begin(&f));
    expect_untimed(&f, "m", 0, 4, ERR_OK);
    (void)pass_window(&f);
    assert_err(record(&f, "m", 0, NOW_MS - 3 * DAY_MS), ERR_EXISTS);
    assert_true(
        is_replay(&f, 1, (struct meter_event){ .at_ms = NOW_MS - 5000, .is_remembered = true, .is_dated = true }));
    assert_false(
        is_replay(&f, 2, (struct meter_event){ .at_ms = NOW_MS - DAY_MS, .is_remembered = true, .is_dated = true }));
    assert_false(is_replay(&f, 3, (struct meter_event){ .at_ms = METER_NOW, .forces_id = true }));
    fixture_release(&f);
}

static void untimed_ids_follow_their_meter(void **state)
{
    (void)state;
    const uint64_t stored = 3000, recent = 23000;
    struct fixture f;
    uint64_t commit;
    assert_ok(begin(&f));
    expect_untimed(&f, "m", 0, stored, ERR_OK);
    (void)pass_window(&f);
    expect_untimed(&f, "m", stored, recent, ERR_OK); /* the last ones are not committed */
    assert_ok(keyspace_copy(f.keyspace, &(struct key_copy){ key_of(&f, "m"), key_of(&f, "to"), .moves = true }, &commit,
                            NULL));
    expect_untimed(&f, "to", 0, recent, ERR_EXISTS);
    expect_untimed(&f, "m", stored, recent, ERR_EXISTS);
    (void)pass_window(&f);
    expect_untimed(&f, "m", 0, recent, ERR_OK);
    (void)pass_window(&f);
    assert_null(delete_meter(&f));
    expect_untimed(&f, "m", 0, recent, ERR_OK);
    fixture_release(&f);
}

static void untimed_ids_are_not_stored_before_the_upgrade(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(begin(&f));
    keyspace_support_format_8(f.keyspace, false);
    assert_ok(record(&f, "m", 1, METER_NOW));
    (void)pass_window(&f);
    assert_false(keyspace_uses_format_8(f.keyspace));
    assert_ok(record(&f, "m", 1, METER_NOW));
    keyspace_support_format_8(f.keyspace, true);
    (void)pass_window(&f);
    assert_true(keyspace_uses_format_8(f.keyspace));
    fixture_release(&f);
}

/* Returns the plan for the next scan. */
static uint64_t scan(struct fixture *f, uint64_t evicts_until_ms)
{
    struct void_scan pass = { .eviction.until_ms = evicts_until_ms };
    while (!void_scan_step(f->keyspace, &pass)) continue;
    const uint64_t plan_ms = eviction_plan_ms(&pass.eviction, f->keyspace);
    commit_all(f);
    return plan_ms;
}

static void oldest_untimed_ids_go_first_and_cause_no_refusal(void **state)
{
    (void)state;
    const uint64_t events = 20000, periods = 4;
    struct fixture f;
    assert_ok(begin(&f));
    assert_ok(record(&f, "m", UINT64_MAX, TODAY_MS));
    for (uint64_t period = 0; period < periods; period++) {
        set_clock(&f, NOW_MS + period * UNTIMED_PERIOD_MS);
        expect_untimed(&f, "m", period * events, (period + 1) * events, ERR_OK);
        (void)pass_window(&f);
    }
    keyspace_limit_bytes(f.keyspace, keyspace_bytes(f.keyspace) * 7 / 10);
    const uint64_t plan_ms = scan(&f, 0);
    assert_false(keyspace_is_full(f.keyspace));
    assert_int_equal(scan(&f, plan_ms) + scan(&f, 0), 0);
    assert_int_equal(keyspace_id_stats(f.keyspace).evicted, 2 * events);
    assert_true(keyspace_bytes(f.keyspace) < keyspace_bytes_limit(f.keyspace));
    expect_untimed(&f, "m", 2 * events, periods * events, ERR_EXISTS);

    keyspace_limit_bytes(f.keyspace, 1);
    (void)scan(&f, scan(&f, 0));
    expect_untimed(&f, "m", 3 * events, 3 * events + 10, ERR_OK);
    (void)pass_window(&f);
    assert_int_equal(count_blocks(&f, ID_LEVEL_UNTIMED), 0);
    assert_int_equal(keyspace_id_stats(f.keyspace).evicted, periods * events + 10);
    assert_err(record(&f, "m", UINT64_MAX, TODAY_MS), ERR_EXISTS);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(backfill_of_one_instant_fills_every_level_in_slices),
        cmocka_unit_test(large_rename_moves_each_id_with_its_event),
        cmocka_unit_test(handover_during_a_large_deletion_leaves_no_ids),
        cmocka_unit_test(resent_events_leave_nothing_for_queries_to_examine),
        cmocka_unit_test(retention_runs_from_the_recording),
        cmocka_unit_test(witness_keeps_the_ids_of_its_meter),
        cmocka_unit_test(test_memory_limit_refuses_new_events_but_not_their_handover),
        cmocka_unit_test(hash_of_the_exact_time_is_recognized),
        cmocka_unit_test(untimed_ids_fill_every_level_in_slices),
        cmocka_unit_test(untimed_id_lasts_a_day_wherever_it_falls_in_its_period),
        cmocka_unit_test(untimed_event_may_be_resent_with_a_time),
        cmocka_unit_test(untimed_ids_follow_their_meter),
        cmocka_unit_test(untimed_ids_are_not_stored_before_the_upgrade),
        cmocka_unit_test(oldest_untimed_ids_go_first_and_cause_no_refusal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
