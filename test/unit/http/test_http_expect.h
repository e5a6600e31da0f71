/* SPDX-License-Identifier: Apache-2.0 */
/* Asserts that an input gives a trace, however the input is split. */
#ifndef QUIPU_TEST_UNIT_HTTP_TEST_HTTP_EXPECT_H
#define QUIPU_TEST_UNIT_HTTP_TEST_HTTP_EXPECT_H

#include "test/unit/http/test_http_world.h"

#define HOST "Host: localhost:8000\r\n"

#define PROBLEM(code, title, status, detail)                                                                           \
    status " {\"type\":\"urn:quipu:problem:" code "\",\"title\":\"" title "\",\"status\":" status                      \
           ",\"detail\":\"" detail "\",\"indeterminate\":false}\n"
#define INVALID(detail) PROBLEM("invalid-argument", "Invalid argument", "400", detail)

/* Sends the input to a new session, split at this offset: 0 for no split, SIZE_MAX for one byte at a time. */
static inline void transcript(struct bytes input, size_t split, struct world *w)
{
    world_init(w);
    if (split == SIZE_MAX) {
        for (size_t at = 0; at < input.len; at++) world_send(w, bytes_of(input.ptr + at, 1));
    } else {
        if (split > 0) world_send(w, bytes_of(input.ptr, split));
        world_send(w, bytes_of(input.ptr + split, input.len - split));
    }
}

static inline void assert_same_transcript(struct bytes input, size_t split, const struct world *wanted)
{
    struct world w;
    transcript(input, split, &w);
    assert_int_equal(w.out.len, wanted->out.len);
    if (w.out.len > 0) assert_memory_equal(w.out.ptr, wanted->out.ptr, w.out.len);
    assert_int_equal(w.closed, wanted->closed);
    assert_int_equal(w.wait_commit, wanted->wait_commit);
    assert_int_equal(keyspace_count(w.service.keyspace), keyspace_count(wanted->service.keyspace));
    world_release(&w);
}

/* Sends the input to new sessions: whole, split in two at up to 400 offsets, and byte by byte. All must give this
 * trace. */
static inline void expect_bytes(struct bytes input, const char *expected)
{
    struct world whole;
    transcript(input, 0, &whole);
    world_expect(&whole, expected);
    for (size_t split = 1; split < input.len; split += 1 + input.len / 400)
        assert_same_transcript(input, split, &whole);
    assert_same_transcript(input, SIZE_MAX, &whole);
    world_release(&whole);
}

static inline void expect(const char *input, const char *expected)
{
    expect_bytes(bytes_of_text(input), expected);
}

/* As expect, for one request. Each line of `fields` ends with \r\n. */
static inline void expect_request(const char *line, const char *fields, const char *body, const char *expected)
{
    struct buffer input = { 0 };
    buffer_printf(&input, "%s HTTP/1.1\r\nHost: localhost:8000\r\n%s", line, fields);
    if (body) buffer_printf(&input, "Content-Length: %zu\r\n", strlen(body));
    buffer_printf(&input, "\r\n%s", body ? body : "");
    assert_ok(buffer_end(&input));
    expect_bytes(buffer_view(&input), expected);
    buffer_release(&input);
}

static inline void expect_get(const char *target, const char *expected)
{
    struct buffer line = { 0 };
    buffer_printf(&line, "GET %s", target);
    buffer_u8(&line, 0);
    expect_request((const char *)line.ptr, "", NULL, expected);
    buffer_release(&line);
}

static inline void expect_post(const char *target, const char *body, const char *expected)
{
    struct buffer line = { 0 };
    buffer_printf(&line, "POST %s", target);
    buffer_u8(&line, 0);
    expect_request((const char *)line.ptr, "", body, expected);
    buffer_release(&line);
}

/* Compares only the status, and "closed" where it applies. */
static inline void expect_status(const char *input, const char *expected)
{
    struct world w;
    transcript(bytes_of_text(input), 0, &w);
    struct buffer trace = { 0 };
    assert_true(w.out.len > 12);
    buffer_bytes(&trace, bytes_of(w.out.ptr + 9, 3));
    buffer_text(&trace, w.closed ? " closed" : "");
    buffer_u8(&trace, 0);
    assert_string_equal((const char *)trace.ptr, expected);
    buffer_release(&trace);
    struct bytes input_bytes = bytes_of_text(input);
    for (size_t split = 1; split < input_bytes.len; split++) assert_same_transcript(input_bytes, split, &w);
    assert_same_transcript(input_bytes, SIZE_MAX, &w);
    assert_int_equal(keyspace_count(w.service.keyspace), 0); /* nothing was counted */
    world_release(&w);
}

/* Sends a request with extra header fields on the existing session, and compares only its response. */
static inline void ask_with(struct world *w, const char *line, const char *fields, const char *body,
                            const char *expected)
{
    struct buffer input = { 0 };
    buffer_printf(&input, "%s HTTP/1.1\r\n" HOST "%s", line, fields);
    if (body) buffer_printf(&input, "Content-Length: %zu\r\n", strlen(body));
    buffer_printf(&input, "\r\n%s", body ? body : "");
    buffer_clear(&w->out);
    world_send(w, buffer_view(&input));
    buffer_release(&input);
    world_expect(w, expected);
}

static inline void ask(struct world *w, const char *line, const char *body, const char *expected)
{
    ask_with(w, line, "", body, expected);
}

#endif
