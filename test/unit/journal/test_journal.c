/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/journal/journal_world.h"

#include "journal/null_storage.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SEGMENT_1 "journal-0000000000000001"
#define SEGMENT_2 "journal-0000000000000002"
#define SEGMENT_3 "journal-0000000000000003"

static void test_an_empty_directory_becomes_an_empty_journal(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(1, 0) };
    world_expect(&w, 0, 0);
    assert_true(w.report.is_new);
    assert_true(disk_has(w.disk, SEGMENT_1));
    assert_false(journal_is_full(w.journal));
    world_close(&w);
    world_expect(&w, 0, 0);
    assert_false(w.report.is_new);
    world_close(&w);
    disk_free(w.disk);
}

static void test_records_come_back_in_order(void **state)
{
    (void)state;
    struct world w = { .disk = world_disk(1, 200) };
    world_expect(&w, 200, 200);
    assert_int_equal(w.report.records, 200);
    assert_int_equal(w.report.torn_bytes, 0);
    assert_ok(world_run(&w, 50, 7));
    assert_ok(world_sync(&w));
    world_close(&w);
    disk_restart(w.disk);
    world_expect(&w, 250, 250);
    world_close(&w);
    disk_free(w.disk);
}

static void test_empty_and_large_records_are_records(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(1, 0) };
    assert_ok(world_open(&w));
    static uint8_t large[100000];
    assert_ok(journal_append(w.journal, 1, bytes_of(NULL, 0)));
    assert_ok(journal_append(w.journal, 127, bytes_of(large, sizeof large)));
    assert_err(journal_append(w.journal, 1, bytes_of(large, (size_t)JOURNAL_RECORD_BYTES_MAX + 1)), ERR_TOO_LONG);
    assert_ok(journal_write(w.journal));
    assert_ok(journal_write(w.journal));
    world_close(&w);
    assert_ok(world_open(&w));
    assert_int_equal(w.recovered, 2);
    assert_int_equal(w.report.bytes, sizeof large);
    world_close(&w);
    disk_free(w.disk);
}

/* Crashes at any point */

/* A power cut at the nth operation of a run, another at the mth of its recovery, then a successful recovery. */
static void cut_twice(uint64_t seed, uint64_t nth, uint64_t mth, uint64_t sync_every)
{
    struct world w = { .disk = disk_new(seed, 0) };
    disk_cut_at(w.disk, nth);
    enum err err = world_open(&w);
    if (err == ERR_OK) err = world_run(&w, 40, sync_every);
    assert_err(err, ERR_IO);
    uint64_t synced = w.synced, appended = w.appended;
    world_close(&w);
    disk_restart(w.disk);

    disk_cut_at(w.disk, mth);
    if (mth > 0 && world_open(&w) != ERR_OK) assert_false(w.had_bad_record);
    world_close(&w);
    disk_restart(w.disk);

    world_expect(&w, synced, appended);
    uint64_t before = w.recovered;
    assert_ok(world_run(&w, 30, 3));
    assert_ok(world_sync(&w));
    world_close(&w);
    disk_restart(w.disk);
    world_expect(&w, before + 30, before + 30);
    world_close(&w);
    disk_free(w.disk);
}

static uint64_t operations_of_run(uint64_t sync_every)
{
    struct world w = { .disk = disk_new(1, 0) };
    assert_ok(world_open(&w));
    assert_ok(world_run(&w, 40, sync_every));
    uint64_t operations = disk_operations(w.disk);
    world_close(&w);
    disk_free(w.disk);
    return operations;
}

static void test_power_cut_at_any_operation_keeps_all_that_was_synced(void **state)
{
    (void)state;
    static const uint64_t sync_every[] = { 0, 1, 4 };
    for (size_t i = 0; i < sizeof sync_every / sizeof *sync_every; i++) {
        uint64_t operations = operations_of_run(sync_every[i]);
        assert_true(operations > 40);
        for (uint64_t nth = 1; nth <= operations; nth++) {
            for (uint64_t seed = 1; seed <= 8; seed++) cut_twice(seed, nth, 0, sync_every[i]);
            for (uint64_t mth = 1; mth <= 12; mth++) cut_twice(100 * nth + mth, nth, mth, sync_every[i]);
        }
    }
}

/* After ERR_IO the process exits but the machine stays up, so its writes are in the page cache. Once recovered, they
 * must also survive a power cut. */
static void test_error_at_any_operation_keeps_all_that_was_written(void **state)
{
    (void)state;
    uint64_t operations = operations_of_run(3);
    for (uint64_t nth = 1; nth <= operations; nth++) {
        struct world w = { .disk = disk_new(nth, 0) };
        disk_fail_at(w.disk, nth, ERR_IO);
        enum err err = world_open(&w);
        if (err == ERR_OK) err = world_run(&w, 40, 3);
        assert_err(err, ERR_IO);
        uint64_t written = w.written, appended = w.appended;
        world_close(&w);
        disk_kill(w.disk);
        world_expect(&w, written, appended);
        uint64_t visible = w.recovered;
        world_close(&w);
        disk_restart(w.disk);
        world_expect(&w, visible, visible);
        world_close(&w);
        disk_free(w.disk);
    }
}

static void test_full_disk_at_any_operation_loses_nothing(void **state)
{
    (void)state;
    uint64_t operations = operations_of_run(3);
    for (uint64_t nth = 1; nth <= operations; nth++) {
        struct world w = { .disk = disk_new(nth, 0) };
        disk_fail_at(w.disk, nth, ERR_FULL);
        enum err err = world_open(&w);
        if (err == ERR_FULL) err = world_open(&w);
        assert_ok(err);
        err = world_run(&w, 40, 3);
        if (err == ERR_FULL) err = world_write(&w); /* nothing was written, the records are kept */
        if (err == ERR_OK) err = world_run(&w, 40 - w.appended, 3);
        assert_ok(err);
        assert_ok(journal_reserve(w.journal));
        assert_ok(world_sync(&w));
        world_close(&w);
        disk_restart(w.disk);
        world_expect(&w, 40, 40);
        world_close(&w);
        disk_free(w.disk);
    }
}

static void test_recovery_repairs_a_failed_sync(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(5, 0) };
    assert_ok(world_open(&w));
    assert_ok(world_run(&w, 4, 0));
    disk_fail_sync(w.disk);
    assert_err(world_sync(&w), ERR_IO);
    world_close(&w);
    disk_kill(w.disk);
    world_expect(&w, 4, 4); /* from the page cache: they never reached the disk */
    world_close(&w);
    disk_restart(w.disk);
    world_expect(&w, 4, 4);
    world_close(&w);
    disk_free(w.disk);
}

/* Corruption */

/* Finds the offset of each block in a file, and returns their number. */
static uint32_t find_blocks(const struct disk *disk, const char *name, uint64_t starts[], uint32_t max)
{
    struct bytes file = disk_content(disk, name);
    struct segment_header header;
    assert_ok(segment_get_header(file, SEGMENT_MAGIC, &header));
    uint32_t count = 0;
    for (size_t at = SEGMENT_HEADER_BYTES; count < max; count++) {
        struct segment_block block;
        if (!segment_get_block(bytes_of(file.ptr + at, file.len - at), &header.file_id, at, &block)) break;
        starts[count] = at;
        at += SEGMENT_BLOCK_BYTES + block.record_bytes;
        starts[count + 1] = at;
    }
    return count;
}

static void expect_refusal(struct disk *disk, const char *file, enum err expected)
{
    struct world w = { .disk = disk };
    uint64_t digest = disk_digest(disk);
    assert_err(world_open(&w), expected);
    assert_null(w.journal);
    assert_string_equal(w.report.file, file);
    assert_false(w.had_bad_record);
    assert_true(disk_digest(disk) == digest);
}

/* Recovers and appends, twice. Each time the same range is corrupt, the same records are missing, and the file is
 * unchanged. */
static void expect_corrupt_range(const struct disk *disk, const char *file, uint64_t offset, uint64_t recovered,
                                 uint64_t lost)
{
    struct world w = { .disk = disk_clone(disk, 1) };
    for (uint64_t added = 0; added < 20; added += 10) {
        assert_ok(world_open(&w));
        assert_false(w.had_bad_record);
        assert_true(w.corrupt_count >= 1);
        assert_string_equal(w.report.corrupt_ranges[0].file, file);
        assert_int_equal(w.report.corrupt_ranges[0].offset, offset);
        assert_int_equal(w.recovered, recovered + added);
        assert_int_equal(w.lost, lost);
        if (disk_has(disk, file)) assert_true(bytes_equal(disk_content(w.disk, file), disk_content(disk, file)));
        assert_ok(world_run(&w, 10, 3));
        assert_ok(world_sync(&w));
        world_close(&w);
        disk_restart(w.disk);
    }
    disk_free(w.disk);
}

/* Six blocks in the first segment, of which five were synced before the sixth was written. */
static struct disk *disk_of_six(void)
{
    struct world w = { .disk = disk_new(1, 0) };
    assert_ok(world_open(&w));
    for (int i = 0; i < 5; i++) {
        assert_ok(world_append(&w));
        assert_ok(world_write(&w));
    }
    assert_ok(world_sync(&w));
    assert_ok(world_append(&w));
    assert_ok(world_write(&w));
    assert_ok(world_sync(&w));
    world_close(&w);
    disk_kill(w.disk);
    return w.disk;
}

static void test_flipped_bit_before_a_synced_mark_costs_that_block(void **state)
{
    (void)state;
    struct disk *disk = disk_of_six();
    uint64_t starts[8];
    assert_int_equal(find_blocks(disk, SEGMENT_1, starts, 7), 6);
    for (uint64_t at = 0; at < starts[5]; at++) {
        uint32_t block = 0;
        while (starts[block + 1] <= at) block++;
        const unsigned bit = (unsigned)(at * 5 % 8);
        disk_flip_bit(disk, SEGMENT_1, at, bit);
        if (at >= SEGMENT_HEADER_BYTES)
            expect_corrupt_range(disk, SEGMENT_1, starts[block], 6, 1);
        else
            expect_corrupt_range(disk, SEGMENT_1, 0, 6, 0); /* even in the ID, which the spare also has */
        disk_flip_bit(disk, SEGMENT_1, at, bit);
    }
    disk_free(disk);
}

static void test_flipped_bit_in_the_last_block_is_a_torn_tail(void **state)
{
    (void)state;
    struct disk *disk = disk_of_six();
    uint64_t starts[8];
    assert_int_equal(find_blocks(disk, SEGMENT_1, starts, 7), 6);
    for (uint64_t at = starts[5]; at < starts[6]; at++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            struct world w = { .disk = disk_clone(disk, at) };
            disk_flip_bit(w.disk, SEGMENT_1, at, bit);
            world_expect(&w, 5, 5);
            assert_int_equal(w.report.torn_bytes, starts[6] - starts[5]);
            world_close(&w);
            world_expect(&w, 5, 5);
            assert_int_equal(w.report.torn_bytes, 0);
            world_close(&w);
            disk_free(w.disk);
        }
    }
    disk_free(disk);
}

static void test_recovered_blocks_are_never_a_torn_tail(void **state)
{
    (void)state;
    struct world w = { .disk = disk_of_six() };
    world_expect(&w, 6, 6);
    world_close(&w);
    uint64_t starts[8];
    assert_int_equal(find_blocks(w.disk, SEGMENT_2, starts, 7), 6);
    for (uint64_t at = starts[5]; at < starts[6]; at++) {
        disk_flip_bit(w.disk, SEGMENT_2, at, 3);
        expect_corrupt_range(w.disk, SEGMENT_2, starts[5], 5, 0);
        disk_flip_bit(w.disk, SEGMENT_2, at, 3);
    }
    disk_truncate(w.disk, SEGMENT_2, starts[4] + 10);
    expect_corrupt_range(w.disk, SEGMENT_2, starts[4], 4, 0);
    disk_free(w.disk);
}

static void test_invalid_data_in_an_earlier_segment_is_corruption(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 40);
    assert_true(disk_has(disk, SEGMENT_3));
    uint64_t starts[40];
    uint32_t count = find_blocks(disk, SEGMENT_1, starts, 39);
    assert_true(count > 3);
    uint64_t end = starts[count], size = disk_content(disk, SEGMENT_1).len;
    for (uint64_t at = 0; at < end; at += 3) {
        uint64_t expected = 0;
        for (uint32_t i = 0; i < count && starts[i] <= at; i++) expected = starts[i];
        disk_flip_bit(disk, SEGMENT_1, at, (unsigned)(at % 8));
        expect_corrupt_range(disk, SEGMENT_1, expected, 40, at < SEGMENT_HEADER_BYTES ? 0 : 1);
        disk_flip_bit(disk, SEGMENT_1, at, (unsigned)(at % 8));
    }
    if (end < size) {
        disk_flip_bit(disk, SEGMENT_1, size - 1, 0);
        expect_corrupt_range(disk, SEGMENT_1, end, 40, 0);
        disk_flip_bit(disk, SEGMENT_1, size - 1, 0);
    }
    uint64_t zeroed = 0, lost = 0;
    while (starts[zeroed + 1] <= DISK_SECTOR_BYTES) zeroed++;
    while (starts[zeroed + lost] < (uint64_t)2 * DISK_SECTOR_BYTES && zeroed + lost < count) lost++;
    disk_zero_sector(disk, SEGMENT_1, 1);
    expect_corrupt_range(disk, SEGMENT_1, starts[zeroed], 40, lost);
    disk_free(disk);
}

static void test_each_corrupt_range_is_reported(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 40);
    uint64_t starts[40];
    uint32_t count = find_blocks(disk, SEGMENT_1, starts, 39), corrupt_count = 0;
    for (uint32_t i = 0; i + 1 < count; i += 2, corrupt_count++) disk_flip_bit(disk, SEGMENT_1, starts[i] + 42, 1);
    assert_true(corrupt_count >= 2);
    struct world w = { .disk = disk };
    assert_ok(world_open(&w));
    assert_int_equal(w.recovered, 40);
    assert_int_equal(w.lost, corrupt_count);
    assert_int_equal(w.report.corrupt_count, corrupt_count);
    for (uint32_t i = 0; i < corrupt_count; i++) {
        assert_int_equal(w.report.corrupt_ranges[i].offset, starts[2 * i]);
        assert_int_equal(w.report.corrupt_ranges[i].bytes, starts[2 * i + 1] - starts[2 * i]);
    }
    world_close(&w);
    disk_free(disk);
}

static void test_missing_segment_is_reported_at_the_gap(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 40);
    uint64_t starts[40];
    uint32_t second = find_blocks(disk, SEGMENT_2, starts, 39), count = find_blocks(disk, SEGMENT_1, starts, 39);
    struct disk *without_first = disk_clone(disk, 1);
    disk_delete(disk, SEGMENT_2);
    expect_corrupt_range(disk, SEGMENT_1, starts[count], 40, second);
    disk_delete(without_first, SEGMENT_1);
    expect_corrupt_range(without_first, SEGMENT_2, 0, 40, count);
    disk_free(without_first);
    disk_free(disk);
}

/* The power fails at the nth operation of two successive recoveries. The final result is always the same, and a torn
 * tail stays a torn tail. */
static void test_power_cut_while_recovering_from_corruption_changes_nothing(void **state)
{
    (void)state;
    uint64_t opened = 0;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct world first = { .disk = disk_new(seed, 0) };
        disk_cut_at(first.disk, 45 + seed);
        assert_ok(world_open(&first));
        assert_err(world_run(&first, 300, 4), ERR_IO);
        uint64_t synced = first.synced, appended = first.appended;
        world_close(&first);
        disk_restart(first.disk);
        uint64_t starts[40];
        uint32_t count = find_blocks(first.disk, SEGMENT_1, starts, 39);
        disk_flip_bit(first.disk, SEGMENT_1, starts[count / 2], 3);
        for (uint64_t nth = 1; nth <= 12; nth++) {
            struct world w = { .disk = disk_clone(first.disk, 100 * seed + nth) };
            for (int round = 0; round < 2; round++) {
                disk_cut_at(w.disk, nth);
                opened += world_open(&w) == ERR_OK;
                assert_false(w.had_bad_record);
                world_close(&w);
                disk_restart(w.disk);
            }
            assert_ok(world_open(&w));
            assert_false(w.had_bad_record);
            assert_in_range(w.recovered, synced, appended);
            assert_int_equal(w.lost, 1);
            assert_int_equal(w.report.corrupt_count, 1);
            uint64_t visible = w.recovered;
            assert_ok(world_run(&w, 30, 1));
            world_close(&w);
            disk_restart(w.disk);
            assert_ok(world_open(&w));
            assert_int_equal(w.recovered, visible + 30);
            assert_int_equal(w.lost, 1);
            assert_int_equal(w.report.corrupt_count, 1);
            assert_int_equal(w.report.torn_bytes, 0);
            world_close(&w);
            disk_free(w.disk);
        }
        disk_free(first.disk);
    }
    assert_true(opened > 10);
}

/* The first of three blocks is corrupt. Only the last one proves that it was synced, and that one is torn. */
static void test_corruption_stays_visible_after_its_evidence_is_truncated(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(1, 0) };
    assert_ok(world_open(&w));
    for (int i = 0; i < 3; i++) {
        if (i == 2) assert_ok(world_sync(&w));
        assert_ok(world_append(&w));
        assert_ok(world_write(&w));
    }
    world_close(&w);
    disk_kill(w.disk);
    uint64_t starts[4];
    assert_int_equal(find_blocks(w.disk, SEGMENT_1, starts, 3), 3);
    disk_flip_bit(w.disk, SEGMENT_1, starts[0] + SEGMENT_BLOCK_BYTES, 3);
    disk_flip_bit(w.disk, SEGMENT_1, starts[2] + SEGMENT_BLOCK_BYTES, 3);
    disk_set_capacity(w.disk, 1);
    for (int round = 0; round < 3; round++) {
        assert_ok(world_open(&w));
        assert_int_equal(w.recovered, 2);
        assert_int_equal(w.lost, 1);
        assert_int_equal(w.report.corrupt_count, 1);
        world_close(&w);
        disk_restart(w.disk);
    }
    disk_free(w.disk);
}

/* The last segment has no valid header, so it cannot stay active, and a torn tail, which must not be truncated. */
static void test_full_disk_with_a_corrupt_last_segment_changes_nothing(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 5);
    uint64_t starts[8];
    assert_int_equal(find_blocks(disk, SEGMENT_1, starts, 7), 5);
    disk_flip_bit(disk, SEGMENT_1, 40, 3);
    disk_flip_bit(disk, SEGMENT_1, starts[4] + SEGMENT_BLOCK_BYTES, 3);
    disk_set_capacity(disk, 1);
    expect_refusal(disk, "journal.tmp", ERR_FULL);
    disk_set_capacity(disk, 0);
    struct world w = { .disk = disk };
    assert_ok(world_open(&w));
    assert_int_equal(w.recovered, 4);
    world_close(&w);
    disk_free(disk);
}

static void test_corrupt_journal_opens_on_a_full_disk(void **state)
{
    (void)state;
    struct world w = { .disk = world_disk(1, 40) };
    uint64_t starts[40];
    (void)find_blocks(w.disk, SEGMENT_1, starts, 39);
    disk_flip_bit(w.disk, SEGMENT_1, starts[1], 3);
    disk_set_capacity(w.disk, 1);
    for (int round = 0; round < 3; round++) {
        assert_ok(world_open(&w));
        assert_true(journal_is_full(w.journal));
        assert_int_equal(w.recovered, 40);
        assert_int_equal(w.lost, 1);
        world_close(&w);
        disk_restart(w.disk);
    }
    disk_set_capacity(w.disk, 0);
    assert_ok(world_open(&w));
    assert_ok(world_run(&w, 30, 1));
    world_close(&w);
    disk_restart(w.disk);
    assert_ok(world_open(&w));
    assert_int_equal(w.recovered, 70);
    assert_int_equal(w.lost, 1);
    world_close(&w);
    disk_free(w.disk);
}

static void test_segment_of_another_journal_is_refused(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 20);
    struct bytes second = disk_content(disk, SEGMENT_2);
    struct journal_options options = world_options(disk_new(2, 0));
    options.id.bytes[0] = 'b';
    struct world other = { .disk = options.storage.disk };
    assert_ok(journal_open(&options, world_sink, &other, &other.journal, &other.report));
    assert_ok(world_run(&other, 20, 1));
    world_close(&other);
    disk_put(other.disk, SEGMENT_2, second);
    expect_refusal(other.disk, SEGMENT_2, ERR_CORRUPT);
    disk_free(other.disk);
    disk_free(disk);
}

static void test_journal_of_a_later_version_is_left_alone(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 3);
    struct bytes old = disk_content(disk, SEGMENT_1);
    uint8_t *newer = malloc(old.len);
    assert_non_null(newer);
    memcpy(newer, old.ptr, old.len);
    newer[8] = JOURNAL_VERSION + 1;
    uint64_t sum = XXH3_64bits_withSeed(newer, 64, SEGMENT_MAGIC);
    memcpy(newer + 64, &sum, sizeof sum);
    disk_put(disk, SEGMENT_1, bytes_of(newer, old.len));
    free(newer);
    expect_refusal(disk, SEGMENT_1, ERR_NEWER);
    disk_free(disk);
}

/* A crash never shortens a segment, so a short one proves a loss even if no block declares what was synced. */
static void test_truncated_last_segment_yields_a_prefix_and_corruption(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 6);
    struct world w = { .disk = disk };
    assert_true(disk_has(disk, SEGMENT_1) && !disk_has(disk, SEGMENT_2));
    uint64_t segment = 0;
    world_expect(&w, 6, 6);
    assert_ok(journal_rotate(w.journal, &segment));
    assert_int_equal(segment, 3);
    for (int i = 0; i < 6; i++) {
        assert_ok(world_append(&w));
        assert_ok(world_write(&w)); /* no sync in between, so no block declares these synced */
    }
    assert_ok(world_sync(&w));
    world_close(&w);
    uint64_t starts[12];
    uint32_t count = find_blocks(disk, SEGMENT_3, starts, 11);
    assert_int_equal(count, 6);
    for (uint64_t len = 0; len <= starts[count]; len++) {
        struct world truncated = { .disk = disk_clone(disk, len) };
        disk_truncate(truncated.disk, SEGMENT_3, len);
        uint64_t whole = 0;
        while (whole < count && starts[whole + 1] <= len) whole++;
        expect_corrupt_range(truncated.disk, SEGMENT_3, len < SEGMENT_HEADER_BYTES ? 0 : starts[whole], 6 + whole, 0);
        disk_free(truncated.disk);
    }
    disk_free(disk);
}

/* Blocks in flight */

/* Writes three blocks, zeroes the second, and checks the result of recovery. */
static void lose_the_second(uint64_t syncs, uint64_t recovered, uint64_t lost)
{
    struct world w = { .disk = disk_new(1, 0) };
    assert_ok(world_open(&w));
    for (uint64_t i = 1; i <= 3; i++) {
        assert_ok(world_append(&w));
        assert_ok(world_write(&w));
        if (i <= syncs) assert_ok(world_sync(&w));
    }
    world_close(&w);
    disk_kill(w.disk);
    uint64_t starts[8];
    assert_int_equal(find_blocks(w.disk, SEGMENT_1, starts, 7), 3);
    struct bytes file = disk_content(w.disk, SEGMENT_1);
    uint8_t *bytes = malloc(file.len);
    assert_non_null(bytes);
    memcpy(bytes, file.ptr, file.len);
    memset(bytes + starts[1], 0, starts[2] - starts[1]);
    disk_put(w.disk, SEGMENT_1, bytes_of(bytes, file.len));
    free(bytes);
    assert_ok(world_open(&w));
    assert_false(w.had_bad_record);
    assert_int_equal(w.recovered, recovered);
    assert_int_equal(w.lost, lost);
    world_close(&w);
    disk_free(w.disk);
}

static void test_lost_block_is_corruption_only_if_it_was_synced(void **state)
{
    (void)state;
    lose_the_second(0, 1, 0);
    lose_the_second(1, 1, 0);
    lose_the_second(2, 3, 1);
}

/* A rotation, then a record that does not fit. The empty segment in between has only a header, which must be durable
 * before the next segment is named. */
static void test_skipped_empty_segment_keeps_its_header(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world w = { .disk = world_disk(seed, 20) };
        uint64_t segment;
        assert_ok(world_open(&w));
        assert_ok(world_run(&w, 2, 1));
        assert_ok(journal_rotate(w.journal, &segment));
        assert_ok(world_append(&w)); /* the 23rd: larger than a segment */
        assert_ok(world_write(&w));
        assert_ok(world_sync(&w));
        world_close(&w);
        disk_restart(w.disk);
        world_expect(&w, w.synced, w.appended);
        world_close(&w);
        disk_free(w.disk);
    }
}

static void test_background_sync_overlaps_rotation(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(3, 0) };
    struct storage storage = disk_storage(w.disk);
    struct journal_sync sync;
    assert_ok(world_open(&w));
    assert_false(journal_sync_begin(w.journal, &sync));
    for (int round = 0; round < 5; round++) {
        assert_ok(world_run(&w, 1, 0));
        assert_true(journal_sync_begin(w.journal, &sync));
        assert_ok(world_run(&w, 30, 0)); /* spans several segments */
        assert_ok(storage.ops->sync(sync.file));
        journal_sync_end(w.journal, &sync);
    }
    assert_true(journal_sync_begin(w.journal, &sync));
    assert_int_equal(sync.block, w.written);
    assert_ok(storage.ops->sync(sync.file));
    journal_sync_end(w.journal, &sync);
    assert_false(journal_sync_begin(w.journal, &sync));
    world_close(&w);
    disk_restart(w.disk);
    world_expect(&w, 155, 155);
    world_close(&w);
    disk_free(w.disk);
}

/* Full disk */

static void test_full_disk_accepts_writes_that_fit_and_recovers(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(1, 8 * (uint64_t)WORLD_SEGMENT_BYTES) };
    assert_ok(world_open(&w));
    enum err err = ERR_OK;
    while (err == ERR_OK) err = world_run(&w, 1, 1);
    assert_err(err, ERR_FULL);
    assert_true(journal_is_full(w.journal));
    assert_err(journal_reserve(w.journal), ERR_FULL);
    assert_err(world_write(&w), ERR_FULL);
    assert_int_equal(w.appended, w.written + 1);

    disk_set_capacity(w.disk, 16 * (uint64_t)WORLD_SEGMENT_BYTES);
    assert_ok(journal_reserve(w.journal));
    assert_false(journal_is_full(w.journal));
    assert_ok(world_write(&w));
    assert_ok(world_sync(&w));
    uint64_t written = w.written;
    world_close(&w);
    disk_restart(w.disk);
    world_expect(&w, written, written);
    world_close(&w);
    disk_free(w.disk);
}

/* Without space even for a spare, the last segment is repaired in place. */
static void open_full_disk(uint64_t seed, uint64_t cut_at)
{
    struct world w = { .disk = disk_new(seed, 5 * (uint64_t)WORLD_SEGMENT_BYTES) };
    assert_ok(world_open(&w));
    enum err err = ERR_OK;
    while (err == ERR_OK) err = world_run(&w, 1, seed % 3 + 1);
    assert_err(err, ERR_FULL);
    uint64_t synced = w.synced, written = w.written;
    disk_fail_sync(w.disk);
    err = world_sync(&w); /* any unsynced data is now only in the page cache */
    assert_true(err == ERR_OK || err == ERR_IO);
    world_close(&w);
    disk_kill(w.disk);

    disk_cut_at(w.disk, cut_at);
    if (world_open(&w) != ERR_OK) {
        world_close(&w);
        disk_restart(w.disk);
        world_expect(&w, synced, written);
    } else {
        assert_int_equal(w.recovered, written);
    }
    assert_false(w.had_bad_record);
    uint64_t visible = w.recovered;
    world_close(&w);
    disk_restart(w.disk);
    world_expect(&w, visible, visible);
    disk_set_capacity(w.disk, 0);
    assert_ok(journal_reserve(w.journal));
    assert_ok(world_run(&w, 20, 1));
    world_close(&w);
    disk_restart(w.disk);
    world_expect(&w, visible + 20, visible + 20);
    world_close(&w);
    disk_free(w.disk);
}

static void test_journal_opens_on_a_full_disk(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        for (uint64_t cut_at = 0; cut_at <= 4; cut_at++) open_full_disk(seed, cut_at);
    }
}

/* The same after a power cut, which leaves torn tails and a segment without a header. */
static void test_torn_tail_is_truncated_in_place_on_a_full_disk(void **state)
{
    (void)state;
    uint64_t operations = operations_of_run(4), torn = 0;
    for (uint64_t nth = 9; nth <= operations; nth++) {
        for (uint64_t seed = 1; seed <= 5; seed++) {
            struct world w = { .disk = disk_new(seed, 0) };
            disk_cut_at(w.disk, nth);
            assert_ok(world_open(&w));
            assert_err(world_run(&w, 40, 4), ERR_IO);
            uint64_t synced = w.synced, appended = w.appended;
            world_close(&w);
            disk_restart(w.disk);
            disk_set_capacity(w.disk, 1);
            world_expect(&w, synced, appended);
            uint64_t visible = w.recovered;
            torn += w.report.torn_bytes > 0;
            world_close(&w);
            disk_restart(w.disk);
            world_expect(&w, visible, visible);
            assert_int_equal(w.report.torn_bytes, 0);
            disk_set_capacity(w.disk, 0);
            assert_ok(world_run(&w, 20, 1));
            world_close(&w);
            world_expect(&w, visible + 20, visible + 20);
            world_close(&w);
            disk_free(w.disk);
        }
    }
    assert_true(torn > 10);
}

static void test_foreign_files_are_left_alone(void **state)
{
    (void)state;
    struct world w = { .disk = world_disk(1, 20) };
    static const char *const names[] = { "lock", "journal-1", "journal-000000000000000A", "snapshot-", "spare" };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) disk_put(w.disk, names[i], bytes_of_text("theirs"));
    world_expect(&w, 20, 20);
    world_close(&w);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) assert_true(disk_has(w.disk, names[i]));
    disk_free(w.disk);
}

static void test_record_too_large_for_the_spare_waits_for_room(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(1, 6 * (uint64_t)WORLD_SEGMENT_BYTES) };
    assert_ok(world_open(&w));
    static uint8_t large[8 * WORLD_SEGMENT_BYTES];
    assert_ok(journal_append(w.journal, 1, bytes_of(large, sizeof large)));
    assert_err(journal_write(w.journal), ERR_FULL);
    assert_true(journal_is_full(w.journal));
    disk_set_capacity(w.disk, 0);
    assert_ok(journal_reserve(w.journal));
    assert_false(journal_is_full(w.journal));
    assert_ok(journal_write(w.journal));
    assert_false(journal_is_full(w.journal));
    world_close(&w);
    assert_ok(world_open(&w));
    assert_int_equal(w.recovered, 1);
    assert_int_equal(w.report.bytes, sizeof large);
    world_close(&w);
    disk_free(w.disk);
}

/* Allocation failures and null storage */

static enum err open_and_run(void *context)
{
    const struct disk *image = context;
    struct world w = { .disk = disk_clone(image, 1) };
    uint64_t digest = disk_digest(w.disk);
    enum err err = world_open(&w);
    if (err != ERR_OK) assert_true(disk_digest(w.disk) == digest);
    if (err == ERR_OK) err = world_run(&w, 60, 2);
    bool was_out_of_memory = err == ERR_NOMEM;
    if (was_out_of_memory && w.journal) assert_ok(world_run(&w, 5, 1)); /* the journal still works */
    uint64_t appended = w.appended;
    world_close(&w);
    if (err == ERR_OK) {
        err = world_open(&w);
        if (err == ERR_OK) assert_int_equal(w.recovered, appended);
        world_close(&w);
    }
    disk_free(w.disk);
    return err;
}

static void test_any_allocation_may_fail(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 20);
    assert_true(each_allocation_fails(open_and_run, disk) > 10);
    disk_free(disk);
}

static void test_null_storage_accepts_and_discards_everything(void **state)
{
    (void)state;
    struct journal_options options = { .storage = null_storage() };
    options.id.bytes[0] = 1;
    static uint8_t record[1u << 20];
    for (int round = 0; round < 2; round++) {
        struct world w = { 0 };
        assert_ok(journal_open(&options, world_sink, &w, &w.journal, &w.report));
        assert_true(w.report.is_new);
        assert_int_equal(w.recovered, 0);
        for (int i = 0; i < 30; i++) {
            assert_ok(journal_append(w.journal, 1, bytes_of(record, sizeof record)));
            assert_ok(journal_write(w.journal));
        }
        assert_ok(journal_sync(w.journal));
        assert_false(journal_is_full(w.journal));
        assert_true(journal_bytes(w.journal) > 30u << 20);
        world_close(&w);
    }
}

static enum err sink_that_refuses(void *context, uint8_t kind, struct bytes record)
{
    (void)kind, (void)record;
    int *left = context;
    return (*left)-- > 0 ? ERR_OK : ERR_INVALID;
}

static void test_sink_that_refuses_a_record_ends_the_recovery(void **state)
{
    (void)state;
    struct disk *disk = world_disk(1, 20);
    uint64_t digest = disk_digest(disk);
    struct journal_options options = world_options(disk);
    struct journal *journal = NULL;
    struct journal_report report;
    int left = 7;
    assert_err(journal_open(&options, sink_that_refuses, &left, &journal, &report), ERR_INVALID);
    assert_null(journal);
    assert_true(disk_digest(disk) == digest);
    disk_free(disk);
}

static void test_restored_image_of_the_disk_opens_as_it_was(void **state)
{
    (void)state;
    struct world w = { .disk = world_disk(1, 20) };
    struct disk *image = disk_clone(w.disk, 2);
    world_expect(&w, 20, 20);
    assert_ok(world_run(&w, 20, 1));
    disk_restore(w.disk, image);
    assert_err(world_run(&w, 1, 1), ERR_IO); /* the device went away under the process */
    world_close(&w);
    world_expect(&w, 20, 20);
    world_close(&w);
    disk_free(image);
    disk_free(w.disk);
}

/* File format */

/* The example of docs/internals/FORMATS.md, byte for byte. */
/* clang-format off */
static const uint8_t example[] = {
    0x51, 0x55, 0x49, 0x50, 0x55, 0x4a, 0x4e, 0x4c, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x02, 0x03, 0x04, 0x05, 0x06, 0x07, 0x08, 0x09, 0x0a, 0x0b, 0x0c, 0x0d, 0x0e, 0x0f,
    0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0xd2, 0xab, 0xe3, 0x44, 0x6a, 0x2d, 0x2c, 0x56, 0x0d, 0xaa, 0x97, 0xaf, 0x21, 0x3a, 0xb6, 0xcd,
    0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x2e, 0x48, 0xdb, 0x6f, 0x87, 0x68, 0x34, 0xc9, 0x05, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00,
    0x71, 0x75, 0x69, 0x70, 0x75, 0xea, 0x3e, 0x76, 0x6c, 0x6a, 0xf1, 0x54, 0x66, 0x02, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0xc2, 0x94, 0xd3,
    0x38, 0x05, 0x80, 0x06, 0x2d, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00,
};
/* clang-format on */

static void test_first_segment_has_the_bytes_of_the_documentation(void **state)
{
    (void)state;
    struct disk *disk = disk_new(1, 0);
    struct journal_options options = { .storage = disk_storage(disk), .segment_bytes = 4096 };
    for (uint8_t i = 0; i < 16; i++) options.id.bytes[i] = i;
    struct world w = { .disk = disk };
    assert_ok(journal_open(&options, world_sink, &w, &w.journal, &w.report));
    assert_ok(journal_append(w.journal, 1, bytes_of_text("quipu")));
    assert_ok(journal_write(w.journal));
    assert_ok(journal_sync(w.journal));
    assert_ok(journal_append(w.journal, 2, bytes_of(NULL, 0)));
    assert_ok(journal_write(w.journal));
    struct bytes file = disk_content(disk, SEGMENT_1);
    assert_int_equal(file.len, 4096);
    assert_memory_equal(file.ptr, example, sizeof example);
    for (size_t i = sizeof example; i < file.len; i++) assert_int_equal(file.ptr[i], 0);
    world_close(&w);
    disk_free(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_empty_directory_becomes_an_empty_journal),
        cmocka_unit_test(test_records_come_back_in_order),
        cmocka_unit_test(test_empty_and_large_records_are_records),
        cmocka_unit_test(test_power_cut_at_any_operation_keeps_all_that_was_synced),
        cmocka_unit_test(test_error_at_any_operation_keeps_all_that_was_written),
        cmocka_unit_test(test_full_disk_at_any_operation_loses_nothing),
        cmocka_unit_test(test_recovery_repairs_a_failed_sync),
        cmocka_unit_test(test_flipped_bit_before_a_synced_mark_costs_that_block),
        cmocka_unit_test(test_flipped_bit_in_the_last_block_is_a_torn_tail),
        cmocka_unit_test(test_recovered_blocks_are_never_a_torn_tail),
        cmocka_unit_test(test_invalid_data_in_an_earlier_segment_is_corruption),
        cmocka_unit_test(test_missing_segment_is_reported_at_the_gap),
        cmocka_unit_test(test_segment_of_another_journal_is_refused),
        cmocka_unit_test(test_each_corrupt_range_is_reported),
        cmocka_unit_test(test_power_cut_while_recovering_from_corruption_changes_nothing),
        cmocka_unit_test(test_full_disk_with_a_corrupt_last_segment_changes_nothing),
        cmocka_unit_test(test_corruption_stays_visible_after_its_evidence_is_truncated),
        cmocka_unit_test(test_corrupt_journal_opens_on_a_full_disk),
        cmocka_unit_test(test_journal_of_a_later_version_is_left_alone),
        cmocka_unit_test(test_skipped_empty_segment_keeps_its_header),
        cmocka_unit_test(test_truncated_last_segment_yields_a_prefix_and_corruption),
        cmocka_unit_test(test_lost_block_is_corruption_only_if_it_was_synced),
        cmocka_unit_test(test_background_sync_overlaps_rotation),
        cmocka_unit_test(test_full_disk_accepts_writes_that_fit_and_recovers),
        cmocka_unit_test(test_journal_opens_on_a_full_disk),
        cmocka_unit_test(test_torn_tail_is_truncated_in_place_on_a_full_disk),
        cmocka_unit_test(test_foreign_files_are_left_alone),
        cmocka_unit_test(test_record_too_large_for_the_spare_waits_for_room),
        cmocka_unit_test(test_any_allocation_may_fail),
        cmocka_unit_test(test_null_storage_accepts_and_discards_everything),
        cmocka_unit_test(test_sink_that_refuses_a_record_ends_the_recovery),
        cmocka_unit_test(test_restored_image_of_the_disk_opens_as_it_was),
        cmocka_unit_test(test_first_segment_has_the_bytes_of_the_documentation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
