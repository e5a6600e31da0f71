/* SPDX-License-Identifier: Apache-2.0 */
/* The command layer enforces its rules without a protocol layer in front of it. */
#include "test/unit/resp/resp_fixture.h"
#include "test/unit/testing.h"

#include "command/atomic.h"
#include "command/counter.h"
#include "command/memory_report.h"
#include "command/scan.h"

#include <stdio.h>

#define COUNTERS 500

static struct resp_fixture fixture;
static struct command_context context;
static const struct change deletion = { .kind = CHANGE_DELETE };

static int set_up(void **state)
{
    (void)state;
    resp_fixture_init(&fixture);
    context = (struct command_context){ .service = &fixture.service, .peer = &fixture.peer };
    command_set_user(&context, &user_default);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    resp_fixture_release(&fixture);
    return 0;
}

static struct key key(const char *name)
{
    return command_key(&context, bytes_of_text(name));
}

/* Each counter's name and value are its number. */
static void add_numbered(int from, int end)
{
    for (int i = from; i < end; i++) {
        char name[16];
        struct read_result reading;
        snprintf(name, sizeof name, "%d", i);
        assert_ok(command_add(&context, key(name), i, &reading));
    }
}

struct pages {
    uint32_t room, total, times[COUNTERS];
};

static bool page_add(void *argument, struct bytes name, const struct read_result *reading)
{
    (void)name;
    struct pages *pages = argument;
    if (pages->room == 0) return false;
    pages->room--;
    pages->total++;
    if (reading->value < COUNTERS) pages->times[reading->value]++;
    return true;
}

static uint32_t scan_count(const char *prefix, struct walk cursor)
{
    struct pages pages = { .room = UINT32_MAX };
    struct key_scan scan = { .cursor = cursor, .prefix = bytes_of_text(prefix), .cells_left = UINT32_MAX };
    assert_false(command_scan(&context, &scan, page_add, &pages));
    return pages.total;
}

static void test_scan_lists_each_counter_once_for_any_page_size(void **state)
{
    (void)state;
    static const uint32_t sizes[] = { 1, 2, 7, 33, 100000 };
    const size_t count = sizeof sizes / sizeof *sizes;
    int next = COUNTERS;
    add_numbered(0, COUNTERS);
    for (size_t i = 0; i < count * count; i++) {
        struct pages pages = { 0 };
        struct key_scan scan = { 0 };
        for (uint32_t call = 0, has_more = true; has_more; call++) {
            scan.cells_left = sizes[i / count];
            pages.room = sizes[i % count];
            has_more = command_scan(&context, &scan, page_add, &pages);
            if (call % 32 != 0) continue;
            add_numbered(next, next + 1);
            next++;
        }
        for (int number = 0; number < COUNTERS; number++) assert_int_equal(pages.times[number], 1);
    }
}

static void test_scan_filters_by_prefix_and_waits_for_deletions(void **state)
{
    (void)state;
    struct changed changed;
    add_numbered(0, 200);
    assert_ok(command_apply(&context, key("191"), &deletion, &changed));
    assert_int_equal(scan_count("19", (struct walk){ 0 }), 10);
    context.wait_commit = 0;
    assert_int_equal(scan_count("1999", (struct walk){ 0, UINT32_MAX }), 0);
    assert_int_equal(scan_count("", (struct walk){ UINT32_MAX, 5 }), 0);
    assert_int_equal(context.wait_commit, 0);
    assert_int_equal(scan_count("191", (struct walk){ 0 }), 0);
    assert_true(context.wait_commit > 0);
}

static void expect_wait_commit(enum err err, enum err expected)
{
    assert_int_equal(err, expected);
    assert_int_equal(context.wait_commit > 0, expected == ERR_OK);
    context.wait_commit = 0;
}

static void expect_access(const struct user *user, const char *name, enum err reads, enum err writes)
{
    const struct named_amount item = { .name = bytes_of_text(name), .amount = 1 };
    struct explanation explanation;
    struct changed changed;
    struct read_result reading;
    bool done;
    command_set_user(&context, user);
    expect_wait_commit(command_add(&context, key(name), 1, &reading), writes);
    expect_wait_commit(command_apply(&context, key(name), &deletion, &changed), writes);
    expect_wait_commit(command_set_all(&context, &item, 1, false, &done), writes);
    expect_wait_commit(command_get(&context, key(name), &reading), reads);
    expect_wait_commit(command_explain(&context, key(name), &explanation), reads);
    if (reads == ERR_OK) explanation_release(&explanation);
}

static void test_every_operation_checks_access_and_records_its_commit(void **state)
{
    (void)state;
    const struct bytes prefix = bytes_of_text("user:");
    const struct user reader = { .role = ROLE_READER, .has_all_names = true };
    const struct user writer = { .role = ROLE_WRITER, .prefixes = &prefix, .prefixes_count = 1 };
    expect_access(&user_default, "a", ERR_OK, ERR_OK);
    expect_access(&user_default, "", ERR_INVALID, ERR_INVALID);
    expect_access(NULL, "a", ERR_DENIED, ERR_DENIED);
    expect_access(&reader, "a", ERR_OK, ERR_DENIED);
    expect_access(&writer, "a", ERR_DENIED, ERR_DENIED);
    expect_access(&writer, "user:1", ERR_OK, ERR_OK);
    assert_int_equal(scan_count("", (struct walk){ 0 }), 1);
}

static enum err needs_ttls(void *argument, struct write_limits limits)
{
    (void)argument;
    return limits.refuses_ttls ? ERR_SKEWED : ERR_OK;
}

static void test_atomic_section_is_refused_at_its_start_or_not_at_all(void **state)
{
    (void)state;
    struct keyspace *keyspace = fixture.service.keyspace;
    const struct change set = { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AFTER, .at_ms = 1 };
    struct changed changed;
    assert_ok(command_atomic_begin(&context, LOCKS_ALL, needs_ttls, NULL));
    const uint64_t start_ms = keyspace_clock_ms(context.service->keyspace);
    keyspace_set_clock(keyspace, (start_ms + 5) * 1000);
    keyspace_refuse_ttls(keyspace, true);
    assert_ok(command_apply(&context, key("a"), &set, &changed));
    assert_int_equal(changed.after.expires_ms, start_ms + 1);
    command_atomic_suspend(&context);
    assert_true(keyspace_has_work(keyspace));
    command_atomic_end(&context);
    assert_int_equal(command_atomic_begin(&context, LOCKS_ALL, needs_ttls, NULL), ERR_SKEWED);
    assert_false(keyspace_has_work(keyspace) || context.is_atomic);
}

static void delete_numbered(int from, int end)
{
    for (int i = from; i < end; i++) {
        char name[16];
        struct changed changed;
        snprintf(name, sizeof name, "%d", i);
        assert_ok(command_apply(&context, key(name), &deletion, &changed));
    }
}

/* Also checks that the parts add up to the exact total. */
static uint64_t reported_tombstone_bytes(void)
{
    const struct memory_contents contents = memory_report_contents(&fixture.service);
    uint64_t total = 0;
    for (enum memory_kind kind = 0; kind < MEMORY_KINDS; kind++) total += contents.bytes[kind];
    assert_int_equal(total, keyspace_bytes(fixture.service.keyspace));
    return contents.bytes[MEMORY_TOMBSTONES];
}

static uint64_t sampled_tombstone_bytes(void)
{
    const uint64_t bytes = keyspace_memory_contents(fixture.service.keyspace).bytes[MEMORY_TOMBSTONES];
    assert_true(bytes > 0);
    return bytes;
}

static void test_memory_is_sampled_again_after_a_minute_or_a_large_change(void **state)
{
    (void)state;
    struct keyspace *keyspace = fixture.service.keyspace;
    const uint64_t start_ms = keyspace_clock_ms(keyspace);
    add_numbered(0, 20000);
    assert_int_equal(reported_tombstone_bytes(), 0);

    delete_numbered(0, 50);
    keyspace_set_clock(keyspace, (start_ms + 59999) * 1000);
    assert_int_equal(reported_tombstone_bytes(), 0);
    keyspace_set_clock(keyspace, (start_ms + 60000) * 1000);
    assert_int_equal(reported_tombstone_bytes(), sampled_tombstone_bytes());

    delete_numbered(50, 2000);
    assert_int_equal(reported_tombstone_bytes(), sampled_tombstone_bytes());
    add_numbered(20000, 22000);
    assert_int_equal(reported_tombstone_bytes(), sampled_tombstone_bytes());
    add_numbered(22000, 22050);
    assert_in_range(reported_tombstone_bytes(), sampled_tombstone_bytes() * 3 / 4, sampled_tombstone_bytes() * 5 / 4);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_scan_lists_each_counter_once_for_any_page_size),
        TEST(test_scan_filters_by_prefix_and_waits_for_deletions),
        TEST(test_every_operation_checks_access_and_records_its_commit),
        TEST(test_atomic_section_is_refused_at_its_start_or_not_at_all),
        TEST(test_memory_is_sampled_again_after_a_minute_or_a_large_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
