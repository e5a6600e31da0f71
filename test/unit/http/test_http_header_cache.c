/* SPDX-License-Identifier: Apache-2.0 */
/* Requests that hit the header cache get the same responses as when every head is parsed in full. */
#include "test/unit/http/test_http_expect.h"

#include "http/header_cache.h"

static const char *const lines[] = { "POST /increment HTTP/1.1\r\n",
                                     "POST /v1/counters/a/increment HTTP/1.1\r\n",
                                     "POST /v1/counters/a%20b/increment?ack=0 HTTP/1.1\r\n",
                                     "GET /count HTTP/1.1\r\n",
                                     "HEAD /count HTTP/1.1\r\n",
                                     "GET http://localhost:8000?a HTTP/1.1\r\n",
                                     "OPTIONS * HTTP/1.1\r\n",
                                     "TRACE /count HTTP/1.1\r\n",
                                     "CONNECT localhost:8000 HTTP/1.1\r\n",
                                     "BREW /pot HTTP/1.1\r\n",
                                     "PRI * HTTP/1.1\r\n",
                                     "PRI * HTTP/2.0\r\n",
                                     "GET /c#d HTTP/1.1\r\n",
                                     "GET /count HTTP/1.0\r\n",
                                     "GET  /count HTTP/1.1\r\n" };

static const char *const fields[] = {
    HOST "\r\n",
    HOST "Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}",
    HOST "Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 2\r\n\r\n{}",
    HOST "Content-Length: 22\r\n\r\n{\"increment_count\":25}",
    HOST "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
    HOST "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n{}",
    HOST "Origin: http://localhost:8000\r\n\r\n",
    HOST "Origin: http://elsewhere.example\r\n\r\n",
    HOST "Authorization: Basic YTpi\r\n\r\n",
    HOST "If-None-Match: \"1\"\r\n\r\n",
    HOST "Connection: close\r\n\r\n",
    "Host: elsewhere.example\r\n\r\n",
    "\r\n",
};

#define PICK(list, random) list[random_below(random, sizeof(list) / sizeof(list)[0])]

/* Mostly repeats the previous request, and changes the request line more often than the fields. */
static void generate_requests(struct random *random, struct buffer *input)
{
    const char *line = PICK(lines, random), *rest = PICK(fields, random);
    for (uint32_t i = 0; i < 30; i++) {
        if (random_below(random, 4) == 0) line = PICK(lines, random);
        if (random_below(random, 8) == 0) rest = PICK(fields, random);
        buffer_text(input, line);
        buffer_text(input, rest);
    }
    assert_ok(buffer_end(input));
}

static void test_cache_does_not_change_responses(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 7);
    uint64_t answers = 0;
    for (int i = 0; i < 1000; i++) {
        struct buffer input = { 0 };
        struct world whole, uncached; /* fed byte by byte, which bypasses the cache */
        generate_requests(&random, &input);
        world_init(&whole);
        world_init(&uncached);
        world_send(&whole, buffer_view(&input));
        for (size_t at = 0; at < input.len; at++) world_send(&uncached, bytes_of(input.ptr + at, 1));
        assert_true(bytes_equal(buffer_view(&whole.out), buffer_view(&uncached.out)));
        assert_true(whole.closed == uncached.closed && whole.wait_commit == uncached.wait_commit);
        answers += stats_get(&whole.stats, STAT_http_requests);
        world_release(&whole);
        world_release(&uncached);
        buffer_release(&input);
    }
    assert_true(answers > 3000); /* connections survive long enough to use the cache */
}

static void test_cache_holds_no_credentials(void **state)
{
    (void)state;
    struct header_cache header_cache = { .line_len = 0 };
    struct request request = { 0 };
    const struct bytes head = bytes_of_text("GET / HTTP/1.1\r\n" HOST "Authorization: Basic YTpi\r\n\r\n");
    assert_int_equal(request_read_head(&request, head), FAULT_NONE);
    header_cache_store(&header_cache, head, &request, &(struct caller){ .host_is_known = true });
    assert_int_equal(header_cache.head.cap, 0);
    assert_int_equal(header_cache_match(&header_cache, head).len, 0);
    request_release(&request);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cache_does_not_change_responses),
        cmocka_unit_test(test_cache_holds_no_credentials),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
