/* SPDX-License-Identifier: Apache-2.0 */
/* The CLI's response parsers give the same result however the input is split, and never read past its end. */
#include "test/unit/testing.h"

#include "cli/replies.h"
#include "cli/response.h"

#include <stdio.h>

/* Feeds `sent` in pieces of that size, each placed before a guard page, until take returns false. */
static void send_pieces(const char *sent, size_t piece, bool (*take)(void *context, struct bytes part), void *context)
{
    const size_t len = strlen(sent);
    bool wants_more = true;
    for (size_t at = 0; at < len && wants_more; at += piece) {
        struct fenced part = fenced_copy(bytes_of(sent + at, len - at < piece ? len - at : piece));
        wants_more = take(context, part.bytes);
        fenced_release(&part);
    }
}

/* HTTP */

struct parse_state {
    struct response response;
    enum err err;
};

static bool parse_part(void *context, struct bytes part)
{
    struct parse_state *h = context;
    h->err = response_take(&h->response, part);
    return h->err == ERR_OK && !h->response.complete;
}

static void assert_parsed(const char *sent, unsigned status, const char *body)
{
    for (size_t piece = 1; piece <= strlen(sent); piece++) {
        struct parse_state h = { .err = ERR_OK };
        response_init(&h.response, NULL, NULL, NULL);
        send_pieces(sent, piece, parse_part, &h);
        assert_ok(h.err);
        if (!h.response.complete) response_end(&h.response);
        assert_true(h.response.complete);
        assert_int_equal(h.response.status, status);
        assert_true(bytes_equal(buffer_view(&h.response.body), bytes_of_text(body)));
        buffer_release(&h.response.body);
    }
}

static void test_response_parses_the_same_in_any_pieces(void **state)
{
    (void)state;
    assert_parsed("HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n{\"value\": 5}", 200, "{\"value\": 5}");
    assert_parsed("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 Not Found\r\nTransfer-Encoding: chunked\r\n\r\n"
                  "3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n",
                  404, "abcde");
    assert_parsed("HTTP/1.1 503 Busy\r\nConnection: close\r\n\r\nuntil the end", 503, "until the end");
}

static void test_malformed_response_is_refused_however_it_is_split(void **state)
{
    (void)state;
    static const char *const sent[] = { "-ERR unknown command\r\n", "HTTP/1.1 2x0 OK\r\n\r\n",
                                        "HTTP/1.1 200 OK\r\nContent-Length: 1x\r\n\r\n" };
    for (size_t i = 0; i < sizeof sent / sizeof *sent; i++) {
        for (size_t piece = 1; piece <= strlen(sent[i]); piece++) {
            struct parse_state h = { .err = ERR_OK };
            response_init(&h.response, NULL, NULL, NULL);
            send_pieces(sent[i], piece, parse_part, &h);
            assert_err(h.err, ERR_INVALID);
            assert_true(response_fault(&h.response)[0] != '\0');
            buffer_release(&h.response.body);
        }
    }
}

static void test_oversized_response_is_refused(void **state)
{
    (void)state;
    static const char *const heads[] = { "HTTP/1.1 200 OK\r\nX: ", "HTTP/1.1 200 OK\r\n\r\n" };
    static const size_t most[] = { RESPONSE_HEADER_BYTES_MAX, RESPONSE_BODY_BYTES_MAX };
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

static void test_stream_consumer_can_stop(void **state)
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
        struct buffer trace = { 0 };
        struct replies replies = { .take = note_reply, .context = &trace };
        send_pieces(sent, piece, take_replies, &replies);
        assert_true(bytes_equal(buffer_view(&trace), bytes_of_text("fine;fine;error OOM no room;fine;error ;fine;")));
        buffer_release(&trace);
    }
}

static void test_long_error_is_truncated(void **state)
{
    (void)state;
    struct buffer trace = { 0 };
    struct replies replies = { .take = note_reply, .context = &trace };
    replies_take(&replies, bytes_of_text("-"));
    for (int i = 0; i < 1000; i++) replies_take(&replies, bytes_of_text("0123456789"));
    replies_take(&replies, bytes_of_text("\r\n"));
    assert_int_equal(trace.len, sizeof "error ;" - 1 + REPLY_TEXT_BYTES_MAX);
    buffer_release(&trace);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_response_parses_the_same_in_any_pieces),
        cmocka_unit_test(test_malformed_response_is_refused_however_it_is_split),
        cmocka_unit_test(test_oversized_response_is_refused),
        cmocka_unit_test(test_stream_consumer_can_stop),
        cmocka_unit_test(test_replies_are_the_same_in_any_pieces),
        cmocka_unit_test(test_long_error_is_truncated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
