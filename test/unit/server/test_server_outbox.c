/* SPDX-License-Identifier: Apache-2.0 */
/* Replies are sent in order and never before their commits; the first bytes determine the protocol. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "net/sniff.h"
#include "os/histogram.h"
#include "server/notices.h"
#include "server/worker/outbox.h"

static struct reply_point at_commit(uint64_t commit)
{
    return (struct reply_point){ .commit = commit };
}

static void add_reply(struct outbox *o, const char *text, uint64_t commit, uint64_t released)
{
    buffer_text(&o->bytes, text);
    outbox_close(o, at_commit(commit), at_commit(released));
}

static void assert_ready(const struct outbox *o, const char *expected)
{
    struct bytes ready = outbox_ready(o);
    assert_int_equal(ready.len, strlen(expected));
    if (ready.len > 0) assert_memory_equal(ready.ptr, expected, ready.len);
}

static void test_reply_waits_for_its_commit(void **state)
{
    (void)state;
    struct outbox o = { 0 };
    add_reply(&o, "a", 7, 6);
    assert_ready(&o, "");
    assert_int_equal(outbox_waits_for(&o).commit, 7);
    outbox_release(&o, at_commit(6));
    assert_ready(&o, "");
    outbox_release(&o, at_commit(7));
    assert_ready(&o, "a");
    assert_int_equal(outbox_waits_for(&o).commit, 0);
    buffer_release(&o.bytes);
}

static void test_reply_that_need_not_wait_stays_behind_one_that_must(void **state)
{
    (void)state;
    struct outbox o = { 0 };
    add_reply(&o, "a", 0, 5);
    add_reply(&o, "b", 6, 5);
    add_reply(&o, "c", 0, 5);
    add_reply(&o, "d", 4, 5);
    assert_ready(&o, "a");
    outbox_release(&o, at_commit(6));
    assert_ready(&o, "abcd");
    buffer_release(&o.bytes);
}

static void test_more_commits_than_marks_let_nothing_out_early(void **state)
{
    (void)state;
    struct outbox o = { 0 };
    for (uint64_t commit = 1; commit <= 3 * OUTBOX_MARKS_MAX; commit++) add_reply(&o, "x", commit, 0);
    assert_true(o.marks_count <= OUTBOX_MARKS_MAX);
    for (uint64_t commit = 1; commit < 3 * OUTBOX_MARKS_MAX; commit++) {
        outbox_release(&o, at_commit(commit));
        assert_true(outbox_ready(&o).len <= commit);
    }
    outbox_release(&o, at_commit(3 * OUTBOX_MARKS_MAX));
    assert_int_equal(outbox_ready(&o).len, 3 * OUTBOX_MARKS_MAX);
    buffer_release(&o.bytes);
}

static void test_detach_keeps_the_waiting_replies(void **state)
{
    (void)state;
    struct outbox o = { 0 };
    struct buffer spare = { 0 }, ready = { 0 };
    size_t from = 0;
    add_reply(&o, "abc", 0, 1);
    outbox_take(&o, 1);
    add_reply(&o, "de", 2, 1);
    add_reply(&o, "f", 3, 1);
    assert_ok(outbox_detach(&o, &spare, &ready, &from));
    assert_int_equal(ready.len - from, 2);
    assert_memory_equal(ready.ptr + from, "bc", 2);
    assert_ready(&o, "");
    outbox_release(&o, at_commit(2));
    assert_ready(&o, "de");
    outbox_release(&o, at_commit(3));
    assert_ready(&o, "def");
    outbox_take(&o, 3);
    assert_true(outbox_is_empty(&o));
    buffer_release(&ready);
    buffer_release(&o.bytes);
}

/* A client whose next command always arrives before the previous one commits, so its outbox is never empty. */
static void test_sent_bytes_are_reclaimed(void **state)
{
    (void)state;
    struct outbox o = { 0 };
    for (uint64_t commit = 1; commit < 1000; commit++) {
        add_reply(&o, "0123456789", commit + 1, commit);
        outbox_release(&o, at_commit(commit));
        assert_ready(&o, commit == 1 ? "" : "0123456789");
        outbox_take(&o, outbox_ready(&o).len);
        assert_in_range(o.bytes.len, 10, 40);
    }
    buffer_release(&o.bytes);
}

/* The model records, for each byte, the highest commit that it or an earlier byte waits for. */
static void test_random_histories_agree_with_a_list_of_bytes(void **state)
{
    (void)state;
    enum { BYTES_MAX = 4000 };
    static uint64_t needs[BYTES_MAX];
    struct random random;
    random_init(&random, 11);
    for (int history = 0; history < 500; history++) {
        struct outbox o = { 0 };
        uint64_t released = 0, highest = 0;
        size_t appended = 0, sent = 0;
        while (appended < BYTES_MAX - 8) {
            uint64_t commit = random_below(&random, 3) == 0 ? 0 : released + random_below(&random, 4);
            size_t len = (size_t)random_below(&random, 8);
            if (len > 0 && commit > highest) highest = commit;
            for (size_t i = 0; i < len; i++) {
                buffer_u8(&o.bytes, (uint8_t)appended);
                needs[appended++] = highest;
            }
            outbox_close(&o, at_commit(commit), at_commit(released));
            released += random_below(&random, 2);
            outbox_release(&o, at_commit(released));
            struct bytes ready = outbox_ready(&o);
            size_t taken = (size_t)random_below(&random, ready.len + 1);
            for (size_t i = 0; i < ready.len; i++) {
                assert_int_equal(ready.ptr[i], (uint8_t)(sent + i));
                assert_true(needs[sent + i] <= released);
            }
            outbox_take(&o, taken);
            sent += taken;
        }
        outbox_release(&o, at_commit(highest));
        assert_int_equal(outbox_ready(&o).len, appended - sent);
        buffer_release(&o.bytes);
    }
}

/* An event, a reply that needs nothing, an increment, and another event. */
static void test_replies_wait_for_a_commit_and_a_round(void **state)
{
    (void)state;
    static const struct reply_point wanted[] = { { 5, 2 }, { 0, 0 }, { 6, 0 }, { 6, 3 } };
    struct outbox o = { 0 };
    for (uint8_t i = 0; i < 4; i++) {
        buffer_u8(&o.bytes, (uint8_t)('a' + i));
        outbox_close(&o, wanted[i], (struct reply_point){ 4, 1 });
    }
    outbox_release(&o, (struct reply_point){ 5, 1 });
    assert_ready(&o, "");
    outbox_release(&o, (struct reply_point){ 5, 2 });
    assert_ready(&o, "ab");
    outbox_release(&o, (struct reply_point){ 6, 2 });
    assert_ready(&o, "abc");
    assert_int_equal(outbox_waits_for(&o).round, 3);
    outbox_release(&o, (struct reply_point){ 6, 3 });
    assert_ready(&o, "abcd");
    buffer_release(&o.bytes);
}

static void test_first_bytes_determine_the_protocol(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        enum sniff expected;
    } cases[] = {
        { "", SNIFF_MORE },
        { "\x16\x03", SNIFF_TLS },
        { "QUIPU/1", SNIFF_MORE },
        { "QUIPU/1\n", SNIFF_PEER },
        { "QUIPU/2\n", SNIFF_RESP },
        { "QUIT\r\n", SNIFF_RESP },
        { "G", SNIFF_MORE },
        { "GET ", SNIFF_MORE },
        { "GET /", SNIFF_HTTP },
        { "GET http://a ", SNIFF_HTTP },
        { "GET hits\r\n", SNIFF_RESP },
        { "GET a\r\n", SNIFF_RESP },
        { "OPTIONS *", SNIFF_HTTP },
        { "get /", SNIFF_RESP },
        { "*1\r\n", SNIFF_RESP },
        { "P", SNIFF_MORE },
        { "PING\r\n", SNIFF_RESP },
        { "POST x\r\n", SNIFF_RESP },
        { "\r\n", SNIFF_MORE },
        { "\r\nGET / ", SNIFF_HTTP },
        { "\r\nGET h\n", SNIFF_RESP },
        { "\r\nGET /a\r\n", SNIFF_RESP },
        { "\r\nGET /a", SNIFF_MORE },
        { "\r\n*1", SNIFF_RESP },
        { "DELETE", SNIFF_MORE },
        { "DELETE /v1", SNIFF_HTTP },
        { "PRI * HTTP/2", SNIFF_HTTP },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fenced input = fenced_copy(bytes_of_text(cases[i].text));
        assert_int_equal(sniff_protocol(input.bytes), cases[i].expected);
        fenced_release(&input);
    }
}

static void test_detected_protocol_does_not_change_with_more_bytes(void **state)
{
    (void)state;
    static const char *const inputs[] = { "QUIPU/1\nmore bytes", "OPTIONS /v1/counters", "INCR a\r\nINCR b\r\n",
                                          "CONNECT host:80 HT", "DELETE is no command" };
    for (size_t i = 0; i < sizeof inputs / sizeof *inputs; i++) {
        enum sniff detected = SNIFF_MORE;
        for (size_t len = 1; len <= strlen(inputs[i]); len++) {
            enum sniff now = sniff_protocol(bytes_of(inputs[i], len));
            if (detected != SNIFF_MORE) assert_int_equal(now, detected);
            detected = now;
            if (len >= SNIFF_BYTES_MAX) assert_int_not_equal(detected, SNIFF_MORE);
        }
    }
}

static void test_percentile_is_accurate_to_one_bucket(void **state)
{
    (void)state;
    struct histogram h = { 0 };
    assert_int_equal(histogram_percentile(&h, 99), 0);
    for (uint64_t us = 1; us <= 10000; us++) histogram_add(&h, us);
    uint64_t p99 = histogram_percentile(&h, 99), p50 = histogram_percentile(&h, 50);
    assert_in_range(p99, 9900, 9900 * 125 / 100);
    assert_in_range(p50, 5000, 5000 * 125 / 100);
    histogram_add(&h, UINT64_MAX);
    assert_int_equal(histogram_percentile(&h, 50), p50);
}

static void test_retry_notice_reads_as_a_sentence(void **state)
{
    (void)state;
    struct notice notice = {
        .kind = NOTICE_RETRY, .node = "localhost:8001", .detail = "connection refused", .number = 512
    };
    char text[NOTICE_TEXT_BYTES];
    notice_text(&notice, text);
    assert_string_equal(text, "connect to localhost:8001 failed: connection refused; next attempt in 512 ms");
}

static void test_every_notice_has_a_text(void **state)
{
    (void)state;
    for (int kind = 0; kind < NOTICE_COUNT; kind++) {
        struct notice notice = { .kind = (enum notice_kind)kind };
        char text[NOTICE_TEXT_BYTES];
        memset(notice.node, 'n', sizeof notice.node - 1);
        memset(notice.detail, 'd', sizeof notice.detail - 1);
        notice_text(&notice, text);
        assert_true(strlen(text) > 10);
        assert_null(strchr(text, '%'));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reply_waits_for_its_commit),
        cmocka_unit_test(test_replies_wait_for_a_commit_and_a_round),
        cmocka_unit_test(test_reply_that_need_not_wait_stays_behind_one_that_must),
        cmocka_unit_test(test_more_commits_than_marks_let_nothing_out_early),
        cmocka_unit_test(test_detach_keeps_the_waiting_replies),
        cmocka_unit_test(test_sent_bytes_are_reclaimed),
        cmocka_unit_test(test_random_histories_agree_with_a_list_of_bytes),
        cmocka_unit_test(test_first_bytes_determine_the_protocol),
        cmocka_unit_test(test_detected_protocol_does_not_change_with_more_bytes),
        cmocka_unit_test(test_percentile_is_accurate_to_one_bucket),
        cmocka_unit_test(test_retry_notice_reads_as_a_sentence),
        cmocka_unit_test(test_every_notice_has_a_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
