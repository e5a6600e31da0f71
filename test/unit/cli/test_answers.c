/* SPDX-License-Identifier: Apache-2.0 */
/* What the command line reads of a node's answers: the same whatever pieces it comes in, and never a byte more than
 * came. */
#include "test/unit/testing.h"

#include "cli/replies.h"
#include "cli/response.h"

#include <stdio.h>

/* Gives `sent` in pieces of that size, each at the end of a page, for as long as take wants more. */
static void send_pieces(const char *sent, size_t piece, bool (*take)(void *context, struct bytes part), void *context)
{
    const size_t len = strlen(sent);
    bool goes_on = true;
    for (size_t at = 0; at < len && goes_on; at += piece) {
        struct fenced part = fenced_copy(bytes_of(sent + at, len - at < piece ? len - at : piece));
        goes_on = take(context, part.bytes);
        fenced_release(&part);
    }
}

/* HTTP */

struct heard {
    struct response response;
    enum err err;
};

static bool hear(void *context, struct bytes part)
{
    struct heard *h = context;
    h->err = response_take(&h->response, part);
    return h->err == ERR_OK && !h->response.complete;
}

static void assert_heard(const char *sent, unsigned status, const char *body)
{
    for (size_t piece = 1; piece <= strlen(sent); piece++) {
        struct heard h = { .err = ERR_OK };
        response_init(&h.response, NULL, NULL, NULL);
        send_pieces(sent, piece, hear, &h);
        assert_ok(h.err);
        if (!h.response.complete) response_end(&h.response);
        assert_true(h.response.complete);
        assert_int_equal(h.response.status, status);
        assert_true(bytes_equal(buffer_view(&h.response.body), bytes_of_text(body)));
        buffer_release(&h.response.body);
    }
}

static void test_a_response_is_the_same_in_any_pieces(void **state)
{
    (void)state;
    assert_heard("HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n{\"value\": 5}", 200, "{\"value\": 5}");
    assert_heard("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 Not Found\r\nTransfer-Encoding: chunked\r\n\r\n"
                 "3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n",
                 404, "abcde");
    assert_heard("HTTP/1.1 503 Busy\r\nConnection: close\r\n\r\nuntil the end", 503, "until the end");
}

static void test_what_is_no_response_is_refused_wherever_it_is_cut(void **state)
{
    (void)state;
    static const char *const sent[] = { "-ERR unknown command\r\n", "HTTP/1.1 2x0 OK\r\n\r\n",
                                        "HTTP/1.1 200 OK\r\nContent-Length: 1x\r\n\r\n" };
    for (size_t i = 0; i < sizeof sent / sizeof *sent; i++) {
        for (size_t piece = 1; piece <= strlen(sent[i]); piece++) {
            struct heard h = { .err = ERR_OK };
            response_init(&h.response, NULL, NULL, NULL);
            send_pieces(sent[i], piece, hear, &h);
            assert_err(h.err, ERR_INVALID);
            assert_true(response_fault(&h.response)[0] != '\0');
            buffer_release(&h.response.body);
        }
    }
}

static void test_a_response_without_end_is_refused(void **state)
{
    (void)state;
    static const char *const heads[] = { "HTTP/1.1 200 OK\r\nX: ", "HTTP/1.1 200 OK\r\n\r\n" };
    static const size_t most[] = { RESPONSE_HEAD_BYTES_MAX, RESPONSE_BODY_BYTES_MAX };
    for (int i = 0; i < 2; i++) {
        struct response r;
        response_init(&r, NULL, NULL, NULL);
        enum err err = response_take(&r, bytes_of_text(heads[i]));
        size_t taken = 0;
        for (; err == ERR_OK && taken <= 2 * most[i]; taken += 10) err = response_take(&r, bytes_of_text("0123456789"));
        assert_err(err, ERR_TOO_LONG);
        assert_true(taken <= most[i] + 10 && r.body.len <= most[i]);
        buffer_release(&r.body);
    }
}

static bool take_one(void *context, struct bytes part)
{
    buffer_bytes(context, part);
    return false;
}

static void test_whoever_takes_parts_may_stop(void **state)
{
    (void)state;
    struct response r;
    struct buffer got = { 0 };
    uint64_t len = 0;
    response_init(&r, take_one, &got, &len);
    assert_ok(response_take(&r, bytes_of_text("HTTP/1.1 200 OK\r\nContent-Length: 7000000\r\n\r\nfirst")));
    assert_true(r.complete && r.status == 200);
    assert_int_equal(len, 7000000);
    assert_true(bytes_equal(buffer_view(&got), bytes_of_text("first")));
    buffer_release(&got);
}

/* RESP */

static void note_reply(void *context, bool is_error, struct bytes text)
{
    buffer_printf(context, "%s%.*s;", is_error ? "error " : "fine", (int)text.len, (const char *)text.ptr);
}

static bool take_replies(void *context, struct bytes part)
{
    replies_take(context, part);
    return true;
}

static void test_replies_are_the_same_in_any_pieces(void **state)
{
    (void)state;
    static const char sent[] = ":1\r\n:12345678901\r\n-OOM no room\r\n+OK\r\n-\r\n:3\r\n:unfinished";
    for (size_t piece = 1; piece < sizeof sent; piece++) {
        struct buffer seen = { 0 };
        struct replies replies = { .take = note_reply, .context = &seen };
        send_pieces(sent, piece, take_replies, &replies);
        assert_true(bytes_equal(buffer_view(&seen), bytes_of_text("fine;fine;error OOM no room;fine;error ;fine;")));
        buffer_release(&seen);
    }
}

static void test_an_error_without_end_is_cut(void **state)
{
    (void)state;
    struct buffer seen = { 0 };
    struct replies replies = { .take = note_reply, .context = &seen };
    replies_take(&replies, bytes_of_text("-"));
    for (int i = 0; i < 1000; i++) replies_take(&replies, bytes_of_text("0123456789"));
    replies_take(&replies, bytes_of_text("\r\n"));
    assert_int_equal(seen.len, sizeof "error ;" - 1 + REPLY_TEXT_BYTES_MAX);
    buffer_release(&seen);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_response_is_the_same_in_any_pieces),
        cmocka_unit_test(test_what_is_no_response_is_refused_wherever_it_is_cut),
        cmocka_unit_test(test_a_response_without_end_is_refused),
        cmocka_unit_test(test_whoever_takes_parts_may_stop),
        cmocka_unit_test(test_replies_are_the_same_in_any_pieces),
        cmocka_unit_test(test_an_error_without_end_is_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
