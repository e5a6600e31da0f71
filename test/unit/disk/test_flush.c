/* SPDX-License-Identifier: Apache-2.0 */
/* The group commit's schedule, on one thread and a virtual clock. */
#include "test/unit/disk/flush_fixture.h"

static struct flusher f;
static uint64_t now_us;

static void begin(bool durability_sync)
{
    const struct flush_options options = open_journal(durability_sync);
    flush_init(&f, &options);
    now_us = 1000000;
}

static int end(void **state)
{
    (void)state;
    flush_release(&f);
    journal_close(f.options.journal);
    return 0;
}

static enum flush_task step(enum flush_role role)
{
    enum flush_task task;
    assert_ok(flush_step(&f, role, now_us, &task));
    return task;
}

static void test_sync_acknowledges_after_the_sync_and_reports_once(void **state)
{
    (void)state;
    struct event events[FLUSH_EVENTS_MAX];
    begin(true);
    submit(&f, 1, 1);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_NOTHING);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_SYNC);
    assert_int_equal(flush_acknowledged(&f.state), 0);
    flush_sync_end(&f);
    assert_int_equal(flush_acknowledged(&f.state), 1);
    assert_int_equal(flush_events(&f, events), 3);
    assert_true(events[0].kind == EVENT_WRITTEN && events[1].kind == EVENT_SYNCED && events[2].kind == EVENT_JOURNAL);
    assert_int_equal(flush_events(&f, events), 0);
}

static void write_deferred(uint64_t number)
{
    submit_as(&f, number, 1, true);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_NOTHING);
}

static void expect_sync(uint64_t append)
{
    assert_true(flush_acknowledged(&f.state) < append);
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_SYNC);
    flush_sync_end(&f);
    assert_int_equal(flush_acknowledged(&f.state), append);
}

static void test_deferred_appends_share_the_next_sync(void **state)
{
    (void)state;
    begin(true);
    write_deferred(1);
    write_deferred(2);
    submit(&f, 3, 1);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    expect_sync(3);
    write_deferred(4);
    assert_true(flush_expedite(&f, 4));
    submit_as(&f, 5, 1, true);
    expect_sync(4);
}

static void test_a_sync_is_deferred_for_one_period_from_the_first_write(void **state)
{
    (void)state;
    begin(true);
    write_deferred(1);
    now_us += FLUSH_SYNC_PERIOD_US - 1;
    write_deferred(2);
    now_us++;
    submit_as(&f, 3, 1, true);
    expect_sync(2);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    atomic_store(&is_disk_full, true);
    submit(&f, 4, 1);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    atomic_store(&is_disk_full, false);
    expect_sync(3); /* an append that finds no room does not hold it up */
}

static void test_under_sync_the_writer_writes_during_a_sync(void **state)
{
    (void)state;
    begin(true);
    submit(&f, 1, 1);
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_NOTHING);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_SYNC);
    submit(&f, 2, 1);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_NOTHING);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    flush_sync_end(&f);
    assert_int_equal(flush_acknowledged(&f.state), 1);
    expect_sync(2);
}

static struct journal_pause pause_state;

static void begin_guarded(void)
{
    begin(false);
    atomic_store(&pause_state.stage, PAUSE_NONE);
    f.options.pause = &pause_state;
}

/* The task waits for the node, and appends go on meanwhile. */
static void expect_pause_for(enum flush_task task)
{
    assert_int_equal(step(FLUSH_WRITER), FLUSH_ASK_PAUSE);
    assert_int_equal(atomic_load(&pause_state.stage), PAUSE_WANTED);
    submit(&f, f.state.submitted + 1, 1);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_NOTHING);
    atomic_store(&pause_state.stage, PAUSE_BEGUN);
    assert_int_equal(step(FLUSH_WRITER), task);
    assert_int_equal(atomic_load(&pause_state.stage), PAUSE_NONE);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_NOTHING);
}

static void test_the_next_segment_starts_early_in_a_pause(void **state)
{
    (void)state;
    begin_guarded();
    while (!journal_is_nearly_used(f.options.journal)) {
        submit(&f, f.state.submitted + 1, 1);
        assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    }
    expect_pause_for(FLUSH_NEXT_SEGMENT);
    assert_false(journal_is_nearly_used(f.options.journal));
}

static void test_a_rotation_waits_for_a_pause(void **state)
{
    (void)state;
    begin_guarded();
    flush_submit(&f, &(struct action){ .kind = ACTION_ROTATE });
    expect_pause_for(FLUSH_ROTATE);
}

static void test_an_append_that_does_not_fit_announces_its_pause(void **state)
{
    (void)state;
    struct event events[FLUSH_EVENTS_MAX];
    begin_guarded();
    submit(&f, 1, SEGMENT_BYTES);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(atomic_load(&pause_state.stage), PAUSE_BEGUN);
    assert_true(flush_events(&f, events) == 1 && events[0].kind == EVENT_JOURNAL);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(f.state.written, 1);
    assert_int_equal(atomic_load(&pause_state.stage), PAUSE_NONE);
}

static void test_a_write_during_a_sync_is_synced_one_period_later(void **state)
{
    (void)state;
    begin(false);
    submit(&f, 1, 1);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_WRITE);
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_SYNC);
    submit(&f, 2, 1);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_WRITE);
    assert_int_equal(flush_acknowledged(&f.state), 2);
    flush_sync_end(&f);
    assert_int_equal(f.state.synced, 1);
    now_us += FLUSH_SYNC_PERIOD_US - 1;
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_NOTHING);
    now_us++;
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_SYNC);
    flush_sync_end(&f);
    submit(&f, 3, 10);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_WRITE);
    assert_true(flush_expedite(&f, 2)); /* synced already */
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_NOTHING);
    assert_true(flush_expedite(&f, 3));
    assert_false(flush_expedite(&f, 3));
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_SYNC);
}

static void test_a_worker_leaves_new_segments_and_slow_disks_to_the_writer(void **state)
{
    (void)state;
    begin(false);
    submit(&f, 1, SEGMENT_BYTES);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_WRITE);
    assert_int_equal(f.state.written, 0);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_NOTHING);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(step(FLUSH_SYNCER), FLUSH_SYNC);
    now_us += FLUSH_SYNC_SLOW_US + 1;
    submit(&f, 2, 1);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_NOTHING);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    assert_int_equal(f.state.written, 2);
}

static void test_a_rotation_keeps_its_place_between_appends(void **state)
{
    (void)state;
    begin(false);
    submit(&f, 1, 1);
    flush_submit(&f, &(struct action){ .kind = ACTION_ROTATE });
    assert_int_equal(step(FLUSH_WRITER), FLUSH_WRITE);
    submit(&f, 2, 1);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_NOTHING);
    assert_int_equal(step(FLUSH_WRITER), FLUSH_ROTATE);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_WRITE);
}

static void test_a_full_disk_is_retried_once_a_period(void **state)
{
    (void)state;
    begin(false);
    atomic_store(&is_disk_full, true);
    submit(&f, 1, 1);
    assert_int_equal(step(FLUSH_WORKER), FLUSH_WRITE);
    for (int round = 0; round < 3; round++) {
        assert_true(f.state.is_full && f.state.written == 0);
        assert_int_equal(step(FLUSH_WRITER), FLUSH_NOTHING);
        atomic_store(&is_disk_full, round < 2);
        now_us += FLUSH_RETRY_US;
        assert_int_equal(step(FLUSH_WRITER), FLUSH_RETRY);
    }
    assert_true(!f.state.is_full && f.state.written == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_sync_acknowledges_after_the_sync_and_reports_once, end),
        cmocka_unit_test_teardown(test_deferred_appends_share_the_next_sync, end),
        cmocka_unit_test_teardown(test_a_sync_is_deferred_for_one_period_from_the_first_write, end),
        cmocka_unit_test_teardown(test_under_sync_the_writer_writes_during_a_sync, end),
        cmocka_unit_test_teardown(test_the_next_segment_starts_early_in_a_pause, end),
        cmocka_unit_test_teardown(test_a_rotation_waits_for_a_pause, end),
        cmocka_unit_test_teardown(test_an_append_that_does_not_fit_announces_its_pause, end),
        cmocka_unit_test_teardown(test_a_write_during_a_sync_is_synced_one_period_later, end),
        cmocka_unit_test_teardown(test_a_worker_leaves_new_segments_and_slow_disks_to_the_writer, end),
        cmocka_unit_test_teardown(test_a_rotation_keeps_its_place_between_appends, end),
        cmocka_unit_test_teardown(test_a_full_disk_is_retried_once_a_period, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
