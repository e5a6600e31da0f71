/* SPDX-License-Identifier: Apache-2.0 */
/* Cursors, and a session that gets those of another node. The test plays the node loop. */
#include "test/unit/testing.h"

#include "command/admission.h"
#include "test/unit/resp/cursor_fixture.h"

#include <stdio.h>

#define SSCAN "SSCAN s " FOREIGN_MEMBERS
#define LAST_PAGE "*2\r\n$1\r\n0\r\n"
#define ONLY(name) LAST_PAGE "*1\r\n$1\r\n" name "\r\n"

static struct {
    struct cursor_fixture f;
    struct barrier_rounds reads;
    struct catch_up_status catch_up;
    struct region_lock lock;
    struct bulk_gate bulk;
    struct peer_rounds events;
    struct strict_gate strict;
    struct wait_queue waits;
    struct resp_session *s;
    struct buffer in, out;
    struct session_result result;
} w;

static uint64_t now_ms(void *server)
{
    (void)server;
    return 5000;
}

static int set_up(void **state)
{
    (void)state;
    memset(&w, 0, sizeof w);
    cursor_fixture_init(&w.f);
    wait_queue_init(&w.waits,
                    &(struct wait_queue_options){
                        { &w.reads, &w.catch_up, &w.lock, &w.bulk, NULL, &w.events, NULL }, &w.strict, now_ms, NULL });
    w.catch_up.current_until_ms = UINT64_MAX;
    w.f.serving.service.waits = &w.waits;
    w.s = resp_session_new(&w.f.serving.service, &w.f.serving.peer);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    resp_session_free(w.s);
    wait_queue_close(&w.waits);
    buffer_release(&w.in);
    buffer_release(&w.out);
    cursor_fixture_release(&w.f);
    return 0;
}

static void write_to(struct resp_fixture *node, const char *commands)
{
    assert_false(cursor_fixture_run(node, commands));
}

static void write_to_both(const char *commands)
{
    write_to(&w.f.origin, commands);
    write_to(&w.f.serving, commands);
}

/* Returns when all replies are written, or when the client waits for a read barrier. */
static void send_commands(const char *commands)
{
    buffer_text(&w.in, commands);
    do {
        resp_session_feed(w.s, buffer_view(&w.in), &w.out, &w.result);
        buffer_drop(&w.in, w.result.consumed);
    } while ((w.in.len > 0 || w.result.wait) && TAILQ_EMPTY(&w.waits.lists[WAIT_BARRIER].waits));
}

/* The client must be waiting for it. Meanwhile the serving node receives these writes. */
static void end_barrier(const char *writes)
{
    assert_false(TAILQ_EMPTY(&w.waits.lists[WAIT_BARRIER].waits));
    write_to(&w.f.serving, writes);
    w.reads.started = w.reads.ended = w.reads.completed = w.reads.wanted;
    assert_true(wait_queue_claim_wakeup(&w.waits));
    wait_queue_resume(&w.waits);
}

static void expect(const char *commands, const char *replies)
{
    send_commands(commands);
    if (!bytes_equal(buffer_view(&w.out), bytes_of_text(replies)))
        fail_msg("\"%s\" was answered \"%.*s\"", commands, (int)w.out.len, (const char *)w.out.ptr);
    buffer_clear(&w.out);
}

static void test_a_cursor_survives_as_text(void **state)
{
    (void)state;
    static const struct cursor cursors[] = {
        { 0, 0 }, { 1, 0 }, { 1, 1 }, { 77, UINT64_C(1) << 33 }, { (1u << CURSOR_TAG_BITS) - 1, UINT64_MAX }
    };
    struct cursor parsed;
    for (size_t i = 0; i < sizeof cursors / sizeof *cursors; i++) {
        const struct cursor_text text = cursor_format(cursors[i]);
        assert_true(cursor_parse(bytes_of_text(text.text), &parsed));
        assert_int_equal(parsed.tag, cursors[i].tag);
        assert_int_equal(parsed.position, cursors[i].position);
    }
    assert_string_equal(cursor_format(cursors[2]).text, FOREIGN_KEYS);
    assert_true(cursor_parse(bytes_of_text(""), &parsed) && parsed.tag == 0 && parsed.position == 0);
    assert_true(cursor_parse(bytes_of_text("17"), &parsed) && parsed.tag == CURSOR_UNTAGGED && parsed.position == 17);
    /* The last three are a position without a tag, 2^84 + 2^44 + 1 and 2^128 + 1. */
    static const char *const invalid[] = { "-1",
                                           "+1",
                                           " 1",
                                           "1x",
                                           "1/",
                                           "1:",
                                           "17592187092992",
                                           "19342813113851658981343233",
                                           "340282366920938463463374607431768211457" };
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        assert_false(cursor_parse(bytes_of_text(invalid[i]), &parsed));
}

static void test_a_walk_survives_as_a_position(void **state)
{
    (void)state;
    static const uint32_t cells[] = { 0, 1, 4711, CELL_IS_COLLECTION - 1 };
    const struct keyspace *k = w.f.origin.service.keyspace;
    for (uint32_t i = 0; i < 16 * 8; i++) {
        const struct walk walk = { i / 8, cells[i % 4] | (i & 4 ? CELL_IS_COLLECTION : 0) };
        const uint64_t position = keyspace_walk_position(k, walk);
        assert_in_range(position, 1, 16 * 2 * ((uint64_t)cells[i % 4] + 1));
        assert_int_equal(keyspace_walk_at(k, position).stripe, walk.stripe);
        assert_int_equal(keyspace_walk_at(k, position).cell, walk.cell);
    }
    assert_in_range(keyspace_walk_at(k, 0).stripe, 0, 15);
    assert_in_range(keyspace_walk_at(k, UINT64_MAX).stripe, 0, 15);
}

static void test_a_deletion_that_has_not_arrived_hides_no_new_name(void **state)
{
    (void)state;
    write_to_both("SET a 1\r\n");
    write_to(&w.f.origin, "DEL a\r\nSET b 1\r\n");
    expect("SCAN " FOREIGN_KEYS "\r\n", "");
    end_barrier("DEL a\r\nSET b 1\r\n");
    expect("", ONLY("b"));
    write_to_both("SADD s a\r\n");
    write_to(&w.f.origin, "SADD s b\r\nSREM s a\r\n");
    expect(SSCAN "\r\n", "");
    end_barrier("SADD s b\r\nSREM s a\r\n");
    expect("", ONLY("b"));
    expect(SSCAN "\r\n", ONLY("b")); /* without a barrier */
}

static void test_a_page_of_deleted_members_does_not_end_the_scan_of_a_key_that_has_not_arrived(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 2 * 100; i++) {
        char command[1024];
        snprintf(command, sizeof command, "%s s %01000u\r\n", i < 100 ? "SADD" : "SREM", i % 100);
        write_to(&w.f.origin, command);
        if (i == 99) write_to(&w.f.origin, "SADD s z\r\n");
    }
    send_commands(SSCAN "\r\n");
    char cursor[24], command[64];
    buffer_u8(&w.out, 0);
    assert_int_equal(sscanf((const char *)w.out.ptr, "*2 $%*u %23s", cursor), 1);
    assert_string_not_equal(cursor, "0");
    buffer_clear(&w.out);
    snprintf(command, sizeof command, "SSCAN s %s\r\n", cursor);
    expect(command, "");
    end_barrier("SADD s z\r\n");
    expect("", ONLY("z"));
}

static void test_a_transaction_and_a_script_wait_for_the_names_of_the_origin(void **state)
{
    (void)state;
    write_to(&w.f.origin, "SADD s a\r\n");
    expect("MULTI\r\n" SSCAN "\r\nEXEC\r\n", "+OK\r\n");
    end_barrier("SADD s a\r\n");
    expect("", "+QUEUED\r\n*1\r\n" ONLY("a"));
    write_to(&w.f.origin, "SET k 1\r\n");
    expect("EVAL \"return #redis.call('SCAN', " FOREIGN_KEYS ")[2]\" 0\r\n", "");
    end_barrier("SET k 1\r\n");
    expect("", ":2\r\n");
    assert_int_equal(w.f.questions, 2);
}

static void test_a_command_that_fails_after_its_wait_leaves_no_page(void **state)
{
    (void)state;
    write_to(&w.f.origin, "SADD s a\r\n");
    expect(SSCAN " BAD\r\n", ""); /* the options of a missing key are not checked */
    end_barrier("SADD s a\r\n");
    expect("", "-ERR syntax error\r\n");
    write_to_both("SADD s b\r\nSREM s a\r\n");
    expect(SSCAN "\r\n", ONLY("b"));
}

static void *no_wait(void *worker, const atomic_bool *flag, uint32_t timeout_ms, void (*done)(void *context),
                     void *context)
{
    (void)worker, (void)flag, (void)timeout_ms, (void)done, (void)context;
    return NULL;
}

static void test_a_command_that_is_refused_after_its_wait_leaves_no_page(void **state)
{
    (void)state;
    write_to(&w.f.origin, "SADD s a\r\n");
    expect(SSCAN "\r\n", "");
    end_barrier("SADD s a\r\n");
    atomic_bool is_loading = true;
    w.f.ops.await_clear = no_wait;
    w.f.serving.service.is_loading = &is_loading;
    expect("", "-LOADING this node is still receiving the cluster's data; retry, or use another node\r\n");
    w.f.serving.service.is_loading = NULL;
    write_to_both("SADD s b\r\nSREM s a\r\n");
    expect(SSCAN "\r\n", ONLY("b"));
}

static void test_a_script_that_waits_for_a_fence_asks_for_no_page(void **state)
{
    (void)state;
    keyspace_refuse_writes(w.f.serving.service.keyspace, ERR_FENCED);
    buffer_text(&w.in, "EVAL \"redis.pcall('INCR', 'k') return redis.call('SCAN', " FOREIGN_KEYS ")\" 0\r\n");
    resp_session_feed(w.s, buffer_view(&w.in), &w.out, &w.result);
    assert_true(w.result.wait && !TAILQ_EMPTY(&w.waits.lists[WAIT_CATCH_UP].waits));
    assert_int_equal(w.f.questions, 0); /* a client waits for one thing at a time */
}

static void test_the_pages_of_a_transaction_count_as_its_memory(void **state)
{
    (void)state;
    char command[1024];
    for (uint32_t i = 0; i < 50; i++) {
        snprintf(command, sizeof command, "SADD s %01000u\r\n", i);
        write_to_both(command);
    }
    expect("MULTI\r\n", "+OK\r\n");
    const uint64_t before = w.result.memory_bytes;
    expect(SSCAN "\r\n", "+QUEUED\r\n");
    assert_true(w.result.memory_bytes > before + 50 * 1000);
    expect("DISCARD\r\n", "+OK\r\n");
    assert_true(w.result.memory_bytes < before + 1000);
}

static void test_a_scan_that_waits_counts_once(void **state)
{
    (void)state;
    struct sample sample;
    struct buffer events = { 0 };
    uint32_t count = 0;
    write_to_both("SADD s a\r\n");
    assert_ok(sample_init(&sample));
    w.f.serving.service.sample = &sample;
    const uint64_t commands = stats_get(&w.f.serving.stats, STAT_resp_commands);
    expect("CLIENT REPLY SKIP\r\n" SSCAN "\r\n" SSCAN "\r\n", ONLY("a"));
    assert_int_equal(stats_get(&w.f.serving.stats, STAT_resp_commands), commands + 3);
    assert_int_equal(sample_copy_slot(&sample, SAMPLE_REQUESTS, 0, &events), 1);
    for (struct reader r = reader_of(buffer_view(&events)); sample_next(&r, &(struct sample_event){ 0 });) count++;
    assert_int_equal(count, 2);
    buffer_release(&events);
    sample_release(&sample);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_cursor_survives_as_text),
        TEST(test_a_walk_survives_as_a_position),
        TEST(test_a_deletion_that_has_not_arrived_hides_no_new_name),
        TEST(test_a_page_of_deleted_members_does_not_end_the_scan_of_a_key_that_has_not_arrived),
        TEST(test_a_transaction_and_a_script_wait_for_the_names_of_the_origin),
        TEST(test_a_command_that_fails_after_its_wait_leaves_no_page),
        TEST(test_a_command_that_is_refused_after_its_wait_leaves_no_page),
        TEST(test_a_script_that_waits_for_a_fence_asks_for_no_page),
        TEST(test_the_pages_of_a_transaction_count_as_its_memory),
        TEST(test_a_scan_that_waits_counts_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
