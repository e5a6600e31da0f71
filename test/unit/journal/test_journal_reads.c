/* SPDX-License-Identifier: Apache-2.0 */
/* Reading during recovery: a failed read is an error that names the file and changes nothing, a large snapshot is read
 * through a window, and a journal on null storage always starts empty. */
#include "test/unit/journal/journal_world.h"

#include "crdt/replicas.h"
#include "journal/null_storage.h"
#include "journal/state.h"
#include "keyspace/keyspace.h"

/* A storage wrapper that fails the nth list, open or read. */
struct unreadable {
    struct storage disk;
    uint64_t calls, fails_at;
};

static struct unreadable unreadable; /* handles do not know their storage */

static bool fails(void)
{
    return ++unreadable.calls == unreadable.fails_at;
}

static enum err faulty_list(void *disk, storage_name_visitor *visitor, void *context)
{
    return fails() ? ERR_IO : unreadable.disk.ops->list(disk, visitor, context);
}

static enum err faulty_open(void *disk, const char *name, struct storage_file **ret_file, uint64_t *ret_bytes)
{
    return fails() ? ERR_IO : unreadable.disk.ops->open(disk, name, ret_file, ret_bytes);
}

static enum err faulty_read(struct storage_file *file, uint64_t offset, uint8_t *into, uint64_t len)
{
    return fails() ? ERR_IO : unreadable.disk.ops->read(file, offset, into, len);
}

static enum err open_unreadable(struct world *w, uint64_t fails_at)
{
    static struct storage_ops ops;
    struct journal_options options = world_options(w->disk);
    unreadable = (struct unreadable){ .disk = options.storage, .fails_at = fails_at };
    ops = *options.storage.ops;
    ops.list = faulty_list;
    ops.open = faulty_open;
    ops.read = faulty_read;
    options.storage.ops = &ops;
    w->recovered = 0;
    return journal_open(&options, world_sink, w, &w->journal, &w->report);
}

/* A snapshot followed by some segments, all synced. */
static struct disk *disk_with_snapshot(void)
{
    struct world w = { .disk = world_disk(3, 20) };
    struct replicas *replicas;
    struct keyspace *keyspace;
    struct snapshot *snapshot;
    bool done = false;
    assert_ok(world_open(&w));
    assert_ok(replicas_new(&replicas));
    struct keyspace_options keys = { .stripes = 1, .replicas = replicas };
    assert_ok(keyspace_new(&keys, &keyspace));
    struct snapshot_options options = {
        .journal = w.journal, .keyspace = keyspace, .replicas = replicas, .entries_kind = 9
    };
    assert_ok(journal_rotate(w.journal, &options.segment));
    assert_ok(snapshot_begin(&options, &snapshot));
    for (uint64_t i = 0; i < 20; i++) {
        uint8_t record[WORLD_RECORD_BYTES_MAX];
        assert_ok(snapshot_append(snapshot, world_kind(i), world_record(i, record)));
    }
    while (!done) assert_ok(snapshot_step(snapshot, 8, &done));
    assert_ok(journal_sync(w.journal));
    assert_ok(snapshot_finish(snapshot));
    snapshot_free(snapshot);
    keyspace_free(keyspace);
    replicas_free(replicas);
    assert_ok(world_run(&w, 10, 1));
    assert_ok(world_sync(&w));
    world_close(&w);
    disk_kill(w.disk);
    return w.disk;
}

static void test_any_failed_read_aborts_recovery_without_changes(void **state)
{
    (void)state;
    struct world w = { .disk = disk_with_snapshot() };
    uint64_t digest = disk_digest(w.disk), calls = 0;
    for (uint64_t nth = 1;; nth++) {
        enum err err = open_unreadable(&w, nth);
        calls = unreadable.calls;
        if (calls < nth) {
            assert_ok(err);
            break;
        }
        assert_err(err, ERR_IO);
        assert_true(nth == 1 || w.report.file[0] != '\0'); /* names the file, unless the listing failed */
        assert_int_equal(disk_digest(w.disk), digest);
        disk_kill(w.disk);
    }
    assert_true(calls > 6);
    assert_int_equal(w.recovered, 2 * 20 + 10);
    world_close(&w);
    disk_free(w.disk);
}

/* On a full disk, the last segment is also reopened to be rewritten in place. */
static void test_any_failed_read_on_a_full_disk_changes_nothing(void **state)
{
    (void)state;
    uint64_t calls = 0;
    for (uint64_t nth = 1; calls + 1 >= nth; nth++) {
        struct world w = { .disk = disk_with_snapshot() };
        disk_set_capacity(w.disk, disk_used(w.disk));
        uint64_t digest = disk_digest(w.disk);
        enum err err = open_unreadable(&w, nth);
        calls = unreadable.calls;
        assert_err(err, calls < nth ? ERR_OK : ERR_IO);
        if (err == ERR_OK) {
            assert_int_equal(w.recovered, 2 * 20 + 10);
            world_close(&w);
        } else {
            assert_int_equal(disk_digest(w.disk), digest);
        }
        disk_kill(w.disk);
        disk_free(w.disk);
    }
}

/* A large snapshot */

#define LARGE_BYTES ((size_t)3 << 19) /* larger than the read window */
#define LARGE_RECORDS 5u

static struct bytes large_record(uint8_t number)
{
    static uint8_t content[LARGE_BYTES];
    memset(content, number, sizeof content);
    return bytes_of(content, number % 2 ? sizeof content : 700000);
}

static enum err expect_large(void *context, uint8_t kind, struct bytes record)
{
    uint8_t *expected = context;
    if (kind == JOURNAL_SIZE_HINT) return ERR_OK;
    assert_int_equal(kind, 5);
    assert_true(bytes_equal(record, large_record(*expected % LARGE_RECORDS)));
    ++*expected;
    return ERR_OK;
}

static void test_a_snapshot_is_larger_than_the_window_it_is_read_through(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(1, 0) };
    struct replicas *replicas;
    struct keyspace *keyspace;
    struct snapshot *snapshot;
    assert_ok(replicas_new(&replicas));
    struct keyspace_options keys = { .stripes = 1, .replicas = replicas };
    assert_ok(keyspace_new(&keys, &keyspace));
    assert_ok(world_open(&w));
    struct snapshot_options options = {
        .journal = w.journal, .keyspace = keyspace, .replicas = replicas, .entries_kind = 9
    };
    assert_ok(journal_rotate(w.journal, &options.segment));
    assert_ok(snapshot_begin(&options, &snapshot));
    assert_err(snapshot_append(snapshot, 5, bytes_of(&options, (size_t)JOURNAL_RECORD_BYTES_MAX + 1)), ERR_TOO_LONG);
    for (uint8_t i = 0; i < LARGE_RECORDS; i++) assert_ok(snapshot_append(snapshot, 5, large_record(i)));
    bool done = false;
    while (!done) assert_ok(snapshot_step(snapshot, 8, &done));
    assert_ok(snapshot_sync(snapshot)); /* as the snapshot thread does */
    assert_ok(journal_sync(w.journal));
    assert_ok(snapshot_finish(snapshot));
    snapshot_free(snapshot);
    world_close(&w);
    disk_kill(w.disk);
    uint8_t delivered = 0;
    struct journal_options again = world_options(w.disk);
    assert_ok(journal_open(&again, expect_large, &delivered, &w.journal, &w.report));
    assert_int_equal(delivered, 2 * LARGE_RECORDS);
    world_close(&w);
    keyspace_free(keyspace);
    replicas_free(replicas);
    disk_free(w.disk);
}

/* Null storage */

static enum err expect_none(void *context, uint8_t kind, struct bytes record)
{
    (void)context, (void)kind, (void)record;
    fail_msg("nothing is kept, so nothing comes back");
    return ERR_OK;
}

static void test_journal_on_null_storage_always_starts_empty(void **state)
{
    (void)state;
    struct world w = { .appended = 0 };
    struct storage_file *file = NULL;
    uint64_t bytes;
    uint8_t byte;
    struct journal_options options = { .storage = null_storage(), .segment_bytes = WORLD_SEGMENT_BYTES };
    memset(options.id.bytes, 7, sizeof options.id.bytes);
    for (int start = 0; start < 2; start++) {
        w.appended = 0;
        assert_ok(journal_open(&options, expect_none, NULL, &w.journal, &w.report));
        assert_true(w.report.is_new);
        assert_ok(world_run(&w, 100, 3));
        assert_ok(world_sync(&w));
        world_close(&w);
    }
    assert_err(options.storage.ops->open(options.storage.disk, "journal-0000000000000001", &file, &bytes),
               ERR_NOT_FOUND);
    assert_ok(options.storage.ops->create(options.storage.disk, "a", 9, &file));
    assert_ok(options.storage.ops->read(file, 0, &byte, 0));
    assert_err(options.storage.ops->read(file, 0, &byte, 1), ERR_IO);
    options.storage.ops->close(file);
}

/* Names */

static void test_only_sixteen_lower_case_hex_digits_are_a_number(void **state)
{
    (void)state;
    static const char *const others[] = {
        "journal-000000000000000G",
        "journal-000000000000000A",
        "journal-000000000000000/",
        "journal-00000000000000 1",
        "journal-1",
        "journal-00000000000000001",
        "journal-",
        "notes",
    };
    struct world w = { .disk = world_disk(1, 5) };
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) disk_put(w.disk, others[i], bytes_of_text("not ours"));
    world_expect(&w, 5, 5);
    world_close(&w);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        assert_true(bytes_equal(disk_content(w.disk, others[i]), bytes_of_text("not ours")));
    }
    disk_put(w.disk, "journal-7fffffffffffffff", bytes_of_text("nobody gets there"));
    disk_kill(w.disk);
    assert_err(world_open(&w), ERR_CORRUPT);
    assert_string_equal(w.report.file, "journal-7fffffffffffffff");
    disk_free(w.disk);
}

/* Without any valid header, recovery numbers blocks from 1. At the next startup the snapshot's header is readable
 * again. */
static void test_transient_corruption_does_not_prevent_startup(void **state)
{
    (void)state;
    struct world w = { .disk = disk_with_snapshot() };
    char snapshot[STORAGE_NAME_MAX], segment[STORAGE_NAME_MAX];
    assert_ok(world_open(&w));
    const uint64_t first = w.report.snapshot;
    world_close(&w);
    disk_kill(w.disk);
    name_of(NAME_SNAPSHOT, first, snapshot);
    disk_flip_bit(w.disk, snapshot, 40, 0);
    for (uint64_t number = first; number < first + 8; number++) {
        name_of(NAME_SEGMENT, number, segment);
        const uint64_t bytes = disk_has(w.disk, segment) ? disk_content(w.disk, segment).len : 0;
        for (uint64_t i = 0; i * DISK_SECTOR_BYTES < bytes; i++) disk_zero_sector(w.disk, segment, i);
    }
    for (int round = 0; round < 2; round++) {
        assert_ok(world_open(&w));
        assert_true(w.report.corrupt_count > 0);
        assert_true(w.recovered >= 20 && w.lost == 0);
        world_close(&w);
        disk_kill(w.disk);
        disk_flip_bit(w.disk, snapshot, 40, 0);
    }
    disk_free(w.disk);
}

static void test_a_journal_needs_an_id(void **state)
{
    (void)state;
    struct world w = { .disk = disk_new(1, 0) };
    struct journal_options options = { .storage = disk_storage(w.disk) };
    assert_err(journal_open(&options, expect_none, NULL, &w.journal, &w.report), ERR_INVALID);
    assert_int_equal(disk_used(w.disk), 0);
    disk_free(w.disk);
}

/* Found by fuzz_recovery: with block numbers this high, later blocks would have been unreadable. */
static void test_numbers_near_the_end_are_refused(void **state)
{
    (void)state;
    const uint64_t numbers[] = { SEGMENT_FOUND_MAX, SEGMENT_FOUND_MAX + 1, SEGMENT_NUMBER_MAX - 1, UINT64_MAX };
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        uint8_t bytes[SEGMENT_HEADER_BYTES];
        struct segment_header read, header = { .file_id = { SEGMENT_MAGIC, { { 1 } }, 1 }, .first_block = numbers[i] };
        segment_put_header(bytes, &header);
        assert_err(segment_get_header(bytes_of(bytes, sizeof bytes), SEGMENT_MAGIC, &read), i ? ERR_CORRUPT : ERR_OK);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_failed_read_aborts_recovery_without_changes),
        cmocka_unit_test(test_any_failed_read_on_a_full_disk_changes_nothing),
        cmocka_unit_test(test_a_snapshot_is_larger_than_the_window_it_is_read_through),
        cmocka_unit_test(test_journal_on_null_storage_always_starts_empty),
        cmocka_unit_test(test_only_sixteen_lower_case_hex_digits_are_a_number),
        cmocka_unit_test(test_transient_corruption_does_not_prevent_startup),
        cmocka_unit_test(test_a_journal_needs_an_id),
        cmocka_unit_test(test_numbers_near_the_end_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
