/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on large collections pause for other clients. Each call of the session runs one slice. */
#include "test/unit/keyspace/keyspace_fixture.h"
#include "test/unit/resp/resp_client.h"

#include "keyspace/slice.h"

#include <stdio.h>

#define MANY (10 * KEY_ATOMIC_MEMBERS_MAX)
#define HUGE_FIELDS 100u /* few enough for the hash to have an order */
#define MEDIUM_KEYS "a b c d e f g h i j"

static struct test_client *t;
static struct fixture disk;
static struct resp_session *other;

static int set_up(void **state)
{
    (void)state;
    t = test_client_new();
    disk = (struct fixture){ t->f.replicas, t->f.service.keyspace, 0, 0 };
    other = resp_session_new(&t->f.service, &t->f.peer);
    return other ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    resp_session_free(other);
    test_client_free(t);
    return 0;
}

static void commit(void)
{
    if (keyspace_is_dirty(disk.keyspace)) commit_all(&disk);
}

static void other_sends(struct buffer *input)
{
    struct outcome o = { 0 };
    assert_ok(buffer_end(input));
    resp_feed_all(other, buffer_view(input), &o);
    assert_null(memchr(o.out.ptr, '-', o.out.len));
    buffer_release(&o.out);
    buffer_release(input);
}

static void fill(const char *key, uint32_t fields)
{
    struct buffer input = { 0 };
    for (uint32_t i = 0; i < fields; i++) buffer_printf(&input, "HINCRBY %s %05u 1\r\n", key, i);
    other_sends(&input);
    commit();
}

static void fill_medium_keys(void)
{
    for (char key[] = "a"; key[0] <= 'j'; key[0]++) fill(key, KEY_ATOMIC_MEMBERS_MAX * 3 / 4);
}

static void fill_huge(const char *key, uint32_t fields)
{
    static uint8_t text[TEXT_BYTES_MAX];
    memset(text, 'x', sizeof text);
    for (uint32_t i = 0; i < fields; i++) {
        struct buffer input = { 0 };
        buffer_printf(&input, "*4\r\n$4\r\nHSET\r\n$1\r\n%s\r\n$5\r\n%05u\r\n$%zu\r\n", key, i, sizeof text);
        buffer_bytes(&input, bytes_of(text, sizeof text));
        buffer_text(&input, "\r\n");
        other_sends(&input);
    }
    commit();
}

/* Deletes all fields but every nth. */
static void fill_sparse(uint32_t fields, uint32_t nth)
{
    struct buffer input = { 0 };
    fill("h", fields);
    for (uint32_t i = 0; i < fields; i++) {
        if (i % nth > 0) buffer_printf(&input, "HDEL h %05u\r\n", i);
    }
    other_sends(&input);
    commit();
}

/* The other client sends `meanwhile`, unless it is NULL, in the first pause. Returns the number of pauses. */
static uint32_t run_with(const char *command, const char *meanwhile)
{
    struct bytes input = bytes_of_text(command);
    uint32_t pauses = 0;
    buffer_clear(&t->o.out);
    for (; feed_rest(t, &input).wait; pauses++) {
        struct buffer interruption = { 0 };
        if (pauses == 0 && meanwhile) buffer_text(&interruption, meanwhile);
        if (interruption.len > 0) other_sends(&interruption);
        commit();
    }
    assert_int_equal(input.len, 0);
    return pauses;
}

static uint32_t run(const char *command)
{
    return run_with(command, NULL);
}

static void expect_start(const char *start)
{
    assert_true(t->o.out.len >= strlen(start));
    assert_memory_equal(t->o.out.ptr, start, strlen(start));
}

/* Counts the distinct names in a reply that is an array of `count` names from fill. */
static uint32_t distinct_names(uint32_t count)
{
    static bool is_seen[MANY];
    char header[16];
    const size_t start = (size_t)snprintf(header, sizeof header, "*%u\r\n", count), each = sizeof "$5\r\n00000\r\n" - 1;
    uint32_t distinct = 0;
    expect_start(header);
    assert_int_equal(t->o.out.len, start + count * each);
    memset(is_seen, 0, sizeof is_seen);
    for (size_t at = start; at < t->o.out.len; at += each) {
        const unsigned long number = strtoul((const char *)t->o.out.ptr + at + 4, NULL, 10);
        assert_in_range(number, 0, MANY - 1);
        distinct += !is_seen[number];
        is_seen[number] = true;
    }
    return distinct;
}

static void test_many_random_fields_take_many_slices(void **state)
{
    (void)state;
    fill("h", MANY);
    fill("small", 3);
    assert_int_equal(run("HRANDFIELD h 10\r\n"), 0);
    assert_int_equal(distinct_names(10), 10);
    assert_true(run("HRANDFIELD h 1000\r\n") >= 7);
    assert_int_equal(distinct_names(1000), 1000);
    assert_true(run("HRANDFIELD h 1000000\r\n") >= 16);
    assert_int_equal(distinct_names(MANY), MANY);
    assert_true(run("HRANDFIELD h -50000\r\n") >= 26);
    assert_in_range(distinct_names(50000), MANY / 2, MANY - 1);
    assert_true(run("HRANDFIELD small -50000\r\n") >= 10);
    assert_int_equal(distinct_names(50000), 3);
    assert_int_equal(run("MULTI\r\nHRANDFIELD h -50000\r\nEXEC\r\n"), 0);
    expect_start("+OK\r\n+QUEUED\r\n*1\r\n*50000\r\n");
}

static void test_a_hash_may_change_while_it_is_sampled(void **state)
{
    (void)state;
    fill("h", MANY);
    (void)run_with("HRANDFIELD h 1000\r\n", "HSET h 99 1 98 1 97 1\r\nHDEL h 00000 99 98\r\n");
    expect_start("*1000\r\n");
    (void)run_with("HRANDFIELD h -1000\r\n", "MULTI\r\nDEL h\r\nEXEC\r\n");
    expect_out(t, "*0\r\n");
    fill("h", MANY);
    (void)run_with("HRANDFIELD h 1000\r\n", "MULTI\r\nSET h 1\r\nEXEC\r\n");
    expect_start("-WRONGTYPE");
}

static void test_deleted_fields_count_as_work(void **state)
{
    (void)state;
    fill_sparse(MANY, 1000);
    assert_true(run("HRANDFIELD h 40\r\n") >= 7);
    assert_int_equal(distinct_names(40), 40);
}

static void test_scan_with_few_results_stops_at_its_work_limit(void **state)
{
    (void)state;
    fill_sparse(2 * MANY, 1000);
    fill_huge("g", HUGE_FIELDS);
    static const char *const scans[] = { "HSCAN h 0 COUNT 1000\r\n", "HSCAN g 0 MATCH none\r\n" };
    for (size_t i = 0; i < sizeof scans / sizeof *scans; i++) {
        (void)run(scans[i]);
        expect_start("*2\r\n$");
        assert_memory_not_equal(t->o.out.ptr, "*2\r\n$1\r\n0\r\n", 11);
    }
}

static void test_huge_values_count_as_work(void **state)
{
    (void)state;
    fill_huge("h", HUGE_FIELDS);
    assert_int_equal(run("HRANDFIELD h 50\r\n"), 0);
    static const char *const commands[][2] = {
        { "HGETALL h\r\n", "*200\r\n" },
        { "HRANDFIELD h 100 WITHVALUES\r\n", "*200\r\n" },
        { "HRANDFIELD h 50 WITHVALUES\r\n", "*100\r\n" },
        { "WATCH h\r\n", "+OK\r\n" },
        { "COPY h g\r\nHLEN g\r\n", ":1\r\n:100\r\n" },
        { "RENAME g h\r\nHSTRLEN h 00099\r\n", "+OK\r\n:524288\r\n" },
        { "DEL h\r\nDBSIZE\r\n", ":1\r\n:0\r\n" },
    };
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        assert_true(run(commands[i][0]) >= 8);
        expect_start(commands[i][1]);
    }
}

static void test_huge_fields_keep_their_order_across_slices(void **state)
{
    (void)state;
    fill_huge("h", 30);
    assert_answer(t, "HDEL h 00003\r\nHSET h 00003 1\r\n", ":1\r\n:1\r\n"); /* its cell is not the last */
    assert_true(run_with("HKEYS h\r\n", "HDEL h 00028\r\n") > 0);
    assert_int_equal(distinct_names(29), 29);
    const char end[] = "00027\r\n$5\r\n00029\r\n$5\r\n00003\r\n";
    assert_memory_equal(t->o.out.ptr + t->o.out.len - (sizeof end - 1), end, sizeof end - 1);
}

static void test_a_hash_that_fits_in_a_slice_is_handled_at_once(void **state)
{
    (void)state;
    fill("h", KEY_ATOMIC_MEMBERS_MAX);
    fill_huge("g", KEY_ATOMIC_TEXT_BYTES_MAX / TEXT_BYTES_MAX);
    assert_int_equal(run("RENAME h a\r\nRENAME g b\r\nDEL a\r\nDEL b\r\n"), 0);
    expect_out(t, "+OK\r\n+OK\r\n:1\r\n:1\r\n");
}

static void test_the_work_on_several_keys_adds_up(void **state)
{
    (void)state;
    fill_medium_keys();
    assert_true(run("WATCH " MEDIUM_KEYS "\r\n") >= 3);
    expect_out(t, "+OK\r\n");
    assert_true(run("DEL " MEDIUM_KEYS " none a j\r\nDBSIZE\r\n") >= 3);
    expect_out(t, ":10\r\n:0\r\n");
    fill_medium_keys();
    assert_true(run("MSET a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1 i 1 j 1\r\nDEL " MEDIUM_KEYS "\r\nDBSIZE\r\n") >= 10);
    expect_out(t, "+OK\r\n:10\r\n:0\r\n");
}

static void test_watch_sees_a_change_in_any_slice(void **state)
{
    (void)state;
    fill("h", MANY);
    assert_true(run("WATCH n h\r\nMULTI\r\nEXEC\r\n") >= 7);
    expect_out(t, "+OK\r\n+OK\r\n*0\r\n");
    (void)run_with("WATCH h\r\nMULTI\r\nEXEC\r\n", "HINCRBY h 00000 1\r\n");
    expect_out(t, "+OK\r\n+OK\r\n*-1\r\n");
    (void)run("WATCH h\r\nHINCRBY h 40000 1\r\nMULTI\r\nEXEC\r\n");
    expect_out(t, "+OK\r\n:2\r\n+OK\r\n*-1\r\n");
}

/* --- Flushing budgets --- */

#define BUDGETS 400u
#define WHOLE_BUDGET "*4\r\n$2\r\n60\r\n$1\r\n1\r\n$2\r\n39\r\n$1\r\n0\r\n"
#define NO_BUDGET "*4\r\n$1\r\n0\r\n$1\r\n0\r\n$1\r\n0\r\n$1\r\n0\r\n"

static void fill_budget(uint32_t number, uint32_t empty_topups)
{
    struct buffer input = { 0 };
    buffer_printf(&input, "QUIPU.BUDGET TOPUP b%u pay 100\r\nQUIPU.BUDGET CHARGE b%u fee 60\r\n", number, number);
    buffer_printf(&input, "QUIPU.BUDGET RESERVE b%u open 1 600000\r\n", number);
    for (uint32_t i = 0; i < empty_topups; i++) buffer_printf(&input, "QUIPU.BUDGET TOPUP b%u %u 0\r\n", number, i);
    other_sends(&input);
}

/* It fails for a budget that is neither whole nor gone. */
static bool has_budget(uint32_t number)
{
    char command[48];
    struct outcome o = { 0 };
    snprintf(command, sizeof command, "QUIPU.BUDGET GET b%u\r\n", number);
    resp_feed_all(other, bytes_of_text(command), &o);
    const bool is_whole = bytes_equal(buffer_view(&o.out), bytes_of_text(WHOLE_BUDGET));
    assert_true(is_whole || bytes_equal(buffer_view(&o.out), bytes_of_text(NO_BUDGET)));
    buffer_release(&o.out);
    return is_whole;
}

/* The first budget is large. After each slice, a client creates some of the deleted budgets again. */
static void test_a_flush_deletes_each_budget_whole_and_once(void **state)
{
    (void)state;
    bool is_new[BUDGETS] = { false };
    uint32_t pauses = 0, new_count = 0;
    for (uint32_t i = 0; i < BUDGETS; i++) fill_budget(i, i == 0 ? KEY_ATOMIC_MEMBERS_MAX : 0);
    fill("ordinary:sums", KEY_ATOMIC_MEMBERS_MAX);
    for (struct bytes input = bytes_of_text("FLUSHDB\r\n"); feed_rest(t, &input).wait; pauses++) {
        for (uint32_t i = 0; i < BUDGETS; i++) {
            if (has_budget(i)) continue;
            assert_false(is_new[i]);
            is_new[i] = i % 64 == pauses;
            if (is_new[i]) fill_budget(i, 0);
            new_count += is_new[i];
        }
        keyspace_set_clock(disk.keyspace, keyspace_clock_us(disk.keyspace) + 400);
        commit();
    }
    expect_out(t, "+OK\r\n");
    assert_true(pauses > 10 && new_count > 50);
    for (uint32_t i = 0; i < BUDGETS; i++) {
        char command[128];
        assert_int_equal(has_budget(i), is_new[i]);
        snprintf(command, sizeof command, "EXISTS b%u:entries:history b%u:entries:ended:0\r\n", i, i);
        assert_answer(t, command, is_new[i] ? ":2\r\n" : ":0\r\n");
        snprintf(command, sizeof command, "EXISTS b%u:request:open\r\n", i);
        assert_answer(t, command, is_new[i] ? ":1\r\n" : ":0\r\n");
    }
    assert_answer(t, "EXISTS ordinary:sums\r\n", ":0\r\n");
}

#define SLICE_TEST(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SLICE_TEST(test_many_random_fields_take_many_slices),
        SLICE_TEST(test_a_hash_may_change_while_it_is_sampled),
        SLICE_TEST(test_deleted_fields_count_as_work),
        SLICE_TEST(test_scan_with_few_results_stops_at_its_work_limit),
        SLICE_TEST(test_huge_values_count_as_work),
        SLICE_TEST(test_huge_fields_keep_their_order_across_slices),
        SLICE_TEST(test_a_hash_that_fits_in_a_slice_is_handled_at_once),
        SLICE_TEST(test_the_work_on_several_keys_adds_up),
        SLICE_TEST(test_watch_sees_a_change_in_any_slice),
        SLICE_TEST(test_a_flush_deletes_each_budget_whole_and_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
