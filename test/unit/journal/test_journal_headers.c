/* SPDX-License-Identifier: Apache-2.0 */
/* Segment headers that are lost or misplaced. */
#include "test/unit/journal/journal_world.h"

#include "journal/state.h"

#define SEGMENT_1 "journal-0000000000000001"
#define SEGMENT_2 "journal-0000000000000002"
#define SEGMENT_3 "journal-0000000000000003"

/* Simulates a misdirected write: one segment's header, or all of it, at the start of another. */
static void test_misplaced_segment_is_corruption(void **state)
{
    (void)state;
    for (int whole = 0; whole < 2; whole++) {
        struct world w = { .disk = world_disk(1, 20) };
        struct bytes first = disk_content(w.disk, SEGMENT_1), second = disk_content(w.disk, SEGMENT_2);
        struct buffer mixed = { 0 };
        buffer_bytes(&mixed, bytes_of(second.ptr, whole ? second.len : SEGMENT_HEADER_BYTES));
        if (!whole) buffer_bytes(&mixed, bytes_of(first.ptr + mixed.len, first.len - mixed.len));
        disk_put(w.disk, SEGMENT_1, buffer_view(&mixed));
        buffer_release(&mixed);
        assert_ok(world_open(&w));
        assert_false(w.had_bad_record);
        assert_int_equal(w.corrupt_count, 1);
        assert_int_equal(w.recovered, 20);
        assert_int_equal(w.lost > 0, whole);
        world_close(&w);
        disk_free(w.disk);
    }
}

/* The spare also has the journal's ID, which lets recovery find the blocks after the first sector. */
static void test_lost_header_of_the_only_segment_costs_its_sector(void **state)
{
    (void)state;
    struct world w = { .disk = world_disk(1, 8) };
    assert_false(disk_has(w.disk, SEGMENT_2));
    disk_zero_sector(w.disk, SEGMENT_1, 0);
    for (int round = 0; round < 2; round++) {
        assert_ok(world_open(&w));
        assert_int_equal(w.recovered, 8);
        assert_in_range(w.lost, 1, 5);
        world_close(&w);
        disk_kill(w.disk);
    }
    disk_free(w.disk);
}

/* The last segment has one synced block, and no later block records that. */
static void test_corrupt_header_of_the_last_segment_costs_no_block(void **state)
{
    (void)state;
    struct world w = { .disk = world_disk(1, 5) };
    uint64_t segment;
    assert_ok(world_open(&w));
    assert_ok(journal_rotate(w.journal, &segment));
    assert_int_equal(segment, 3);
    assert_ok(world_run(&w, 1, 1));
    world_close(&w);
    disk_flip_bit(w.disk, SEGMENT_3, 20, 3);
    disk_restart(w.disk);
    assert_ok(world_open(&w));
    assert_int_equal(w.recovered, 6);
    assert_int_equal(w.report.corrupt_count, 1);
    world_close(&w);
    disk_free(w.disk);
}

/* From one missing segment up to all of them. The loss stays visible, and the journal takes new records. */
static void test_missing_last_segments_are_corruption(void **state)
{
    (void)state;
    static const char *const newest_first[] = { SEGMENT_3, SEGMENT_2, SEGMENT_1 };
    for (int missing = 1; missing <= 3; missing++) {
        struct world w = { .disk = world_disk(1, 23) };
        const struct storage storage = disk_storage(w.disk);
        assert_true(disk_has(w.disk, "last-segment-0000000000000003"));
        for (int i = 0; i < missing; i++) assert_ok(storage.ops->remove(storage.disk, newest_first[i]));
        assert_ok(world_open(&w));
        assert_false(w.report.is_new);
        assert_int_equal(w.report.corrupt_count, 1);
        assert_string_equal(w.report.corrupt_ranges[0].file, SEGMENT_3);
        assert_int_equal(w.recovered == 0, missing == 3);
        assert_ok(world_run(&w, 2, 1));
        const uint64_t synced = w.synced;
        world_close(&w);
        disk_kill(w.disk);
        assert_ok(world_open(&w));
        assert_int_equal(w.report.corrupt_count, 1);
        assert_int_equal(w.recovered, synced);
        world_close(&w);
        disk_free(w.disk);
    }
}

/* Older releases write no marker, and leave an existing one behind when they rotate. */
static void test_absent_or_lagging_marker_is_not_corruption(void **state)
{
    (void)state;
    for (int lags = 0; lags < 2; lags++) {
        struct world w = { .disk = world_disk(1, 23) };
        const struct storage storage = disk_storage(w.disk);
        assert_ok(storage.ops->rename(storage.disk, "last-segment-0000000000000003",
                                      lags ? "last-segment-0000000000000001" : "unrelated"));
        world_expect(&w, 23, 23);
        assert_true(disk_has(w.disk, "last-segment-0000000000000004"));
        assert_false(disk_has(w.disk, "last-segment-0000000000000001"));
        world_close(&w);
        disk_free(w.disk);
    }
}

static void test_checker_reports_a_marker_that_leads(void **state)
{
    (void)state;
    struct world w = { .disk = world_disk(1, 5) };
    assert_ok(world_open(&w));
    assert_null(journal_check(w.journal));
    w.journal->marker++;
    assert_string_equal(journal_check(w.journal), "(7) the marker does not lead the segments");
    world_close(&w);
    disk_free(w.disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_misplaced_segment_is_corruption),
        cmocka_unit_test(test_lost_header_of_the_only_segment_costs_its_sector),
        cmocka_unit_test(test_corrupt_header_of_the_last_segment_costs_no_block),
        cmocka_unit_test(test_missing_last_segments_are_corruption),
        cmocka_unit_test(test_absent_or_lagging_marker_is_not_corruption),
        cmocka_unit_test(test_checker_reports_a_marker_that_leads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
