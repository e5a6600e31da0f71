/* SPDX-License-Identifier: Apache-2.0 */
/* GET /v1/watch: the events that a session writes when the dispatcher runs. */
#include "test/unit/http/test_http_world.h"

#include "keyspace/feed.h"
#include "test/unit/access/access_fixture.h"

#define HOST "Host: localhost:8000\r\n"

/* A fixture in which the test triggers each commit. */
struct watching {
    struct world w;
    uint64_t commit, seq, now_ms;
};

static void watching_init(struct watching *t)
{
    *t = (struct watching){ .now_ms = 1000 };
    world_init(&t->w);
}

static void add(struct watching *t, const char *name, int64_t delta)
{
    struct keyspace *k = t->w.service.keyspace;
    struct read_result reading;
    assert_ok(keyspace_add(k, keyspace_hash(k, bytes_of_text(name)), bytes_of_text(name), delta, &reading));
}

static void commit(struct watching *t)
{
    struct batch batch = { 0 };
    struct buffer out = { 0 };
    struct block_writer block;
    const struct block_header header = {
        .kind = BLOCK_DELTA, .replica = { { 1 } }, .incarnation_id = 5, .from = t->seq
    };
    block_begin(&block, &out, &header);
    assert_ok(keyspace_take(t->w.service.keyspace, ++t->commit, t->seq + 1, &batch, &block));
    t->seq += batch.count;
    keyspace_publish(t->w.service.keyspace, &batch);
    batch_release(&batch);
    buffer_release(&out);
}

/* Runs the dispatcher and compares the client's output; # replaces the process tag. */
static void expect_events(struct watching *t, const char *expected)
{
    struct world *w = &t->w;
    buffer_clear(&w->out);
    w->woken = 0;
    dispatcher_deliver(w->service.values, t->now_ms += 50);
    dispatcher_wake(w->service.values);
    if (w->woken > 0) (void)world_feed(w);
    struct buffer text = { 0 };
    for (size_t i = 0; i < w->out.len; i++) {
        const bool is_id = i >= 4 && memcmp(w->out.ptr + i - 4, "id: ", 4) == 0;
        if (is_id) i += 8;
        if (is_id) buffer_u8(&text, '#');
        buffer_u8(&text, w->out.ptr[i]);
    }
    buffer_u8(&text, 0);
    assert_ok(buffer_end(&text));
    assert_string_equal((const char *)text.ptr, expected);
    buffer_release(&text);
}

#define VALUE(id, name, value)                                                                                         \
    "event: value\nid: #-" id "\ndata: {\"name\":\"" name "\",\"value\":" value ",\"value_string\":\"" value "\"}\n\n"
#define GONE(id, name)                                                                                                 \
    "event: value\nid: #-" id "\ndata: {\"name\":\"" name "\",\"value\":0,\"value_string\":\"0\",\"exists\":false}"    \
    "\n\n"

#define LOST_ID "18446744073709551614" /* LISTEN_LOST: resuming from it causes a resync */

static void test_names_get_initial_values_and_then_changes(void **state)
{
    (void)state;
    struct watching t;
    watching_init(&t);
    add(&t, "a", 5);
    world_send_text(&t.w, "GET /v1/watch?name=a&name=b%20c&name=a HTTP/1.1\r\n" HOST "\r\n");
    buffer_u8(&t.w.out, 0);
    assert_string_equal((const char *)t.w.out.ptr, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n"
                                                   "Cache-Control: no-store\r\nX-Accel-Buffering: no\r\n"
                                                   "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n"
                                                   "Connection: close\r\n\r\n");
    assert_false(t.w.closed);
    t.w.wait_commit = 0;
    expect_events(&t, VALUE(LOST_ID, "a", "5") GONE("0", "b c"));
    assert_int_equal(t.w.wait_commit, 1); /* the 5 is not sent before its commit is durable */
    expect_events(&t, "");
    commit(&t);
    add(&t, "b c", 7);
    commit(&t);
    add(&t, "other", 7);
    commit(&t);
    expect_events(&t, VALUE("1", "a", "5") VALUE("2", "b c", "7"));
    expect_events(&t, "");
    t.now_ms += 15000;
    expect_events(&t, ":\n\n"); /* a keepalive comment, so that proxies keep the connection */
    expect_events(&t, "");
    world_send_text(&t.w, "GET /ping HTTP/1.1\r\n" HOST "\r\n"); /* is discarded */
    expect_events(&t, "");
    world_release(&t.w);
}

static void test_prefix_gets_only_changes(void **state)
{
    (void)state;
    struct watching t;
    watching_init(&t);
    add(&t, "a:1", 5);
    commit(&t);
    world_send_text(&t.w, "GET /v1/watch?prefix=a:&name=b HTTP/1.1\r\n" HOST "\r\n");
    expect_events(&t, GONE("0", "b"));
    add(&t, "a:1", 1);
    add(&t, "a", 1);
    add(&t, "bb", 1);
    commit(&t);
    add(&t, "a:", 1);
    commit(&t);
    add(&t, "b", 1);
    commit(&t);
    const uint64_t last = feed_last(keyspace_feed(t.w.service.keyspace));
    assert_int_equal(last, 5);
    dispatcher_deliver(t.w.service.values, t.now_ms += 50);
    dispatcher_wake(t.w.service.values);
    buffer_clear(&t.w.out);
    (void)world_feed(&t.w);
    assert_non_null(find_text(buffer_view(&t.w.out), "{\"name\":\"a:1\",\"value\":6,"));
    assert_non_null(find_text(buffer_view(&t.w.out), "{\"name\":\"a:\",\"value\":1,"));
    assert_non_null(find_text(buffer_view(&t.w.out), "{\"name\":\"b\",\"value\":1,"));
    assert_null(find_text(buffer_view(&t.w.out), "\"a\""));
    assert_null(find_text(buffer_view(&t.w.out), "\"bb\""));
    world_release(&t.w);
}

static void test_everything_can_be_watched(void **state)
{
    (void)state;
    struct watching t;
    watching_init(&t);
    world_send_text(&t.w, "GET /v1/watch?prefix= HTTP/1.1\r\n" HOST "\r\n");
    expect_events(&t, "id: #-0\n\n");
    add(&t, "a", 1);
    commit(&t);
    expect_events(&t, VALUE("1", "a", "1"));
    world_release(&t.w);
}

/* The stream keeps the user of the request that started it. */
static void test_user_gets_only_permitted_counters(void **state)
{
    (void)state;
    struct watching t;
    const struct site site = { .access = access_stub_new() };
    watching_init(&t);
    t.w.service.site = &site;
    world_send_text(&t.w, "GET /v1/watch?prefix= HTTP/1.1\r\n" HOST "Authorization: Basic YW5uOmFubidz\r\n\r\n");
    expect_events(&t, "id: #-0\n\n");
    add(&t, "a", 1);
    commit(&t);
    add(&t, "user:1", 1);
    commit(&t);
    expect_events(&t, VALUE("2", "user:1", "1"));
    world_release(&t.w);
    access_end();
}

/* Reconnects with the first event ID in the output as Last-Event-ID. A nonzero `first_char` replaces its first
 * character. */
static void reconnect(struct watching *t, char first_char)
{
    struct world *w = &t->w;
    static const struct peer_info peer = { .id = 2 };
    const uint8_t *id = find_text(buffer_view(&w->out), "id: ");
    assert_non_null(id);
    struct buffer request = { 0 };
    buffer_text(&request, "GET /v1/watch?name=a HTTP/1.1\r\n" HOST "Last-Event-ID: ");
    buffer_u8(&request, first_char ? (uint8_t)first_char : id[4]);
    for (const uint8_t *at = id + 5; *at != '\n'; at++) buffer_u8(&request, *at);
    buffer_text(&request, "\r\n\r\n");
    http_session_free(w->session);
    w->session = http_session_new(&w->service, &peer, world_woken, w);
    assert_non_null(w->session);
    world_send(w, buffer_view(&request));
    buffer_release(&request);
}

static void test_reconnect_resumes_or_resyncs(void **state)
{
    (void)state;
    struct watching t;
    watching_init(&t);
    world_send_text(&t.w, "GET /v1/watch?name=a HTTP/1.1\r\n" HOST "\r\n");
    expect_events(&t, GONE("0", "a"));
    add(&t, "a", 1);
    commit(&t);
    expect_events(&t, VALUE("1", "a", "1"));
    reconnect(&t, 0);
    expect_events(&t, "");
    add(&t, "a", 1);
    commit(&t);
    expect_events(&t, VALUE("2", "a", "2"));
    reconnect(&t, 'x'); /* an ID from another process */
    expect_events(&t, "event: resync\nid: #-" LOST_ID "\ndata: {}\n\n" VALUE("2", "a", "2"));
    world_release(&t.w);
}

/* A disconnect between two of the initial values. */
static void test_disconnect_among_initial_values_resends_all(void **state)
{
    (void)state;
    struct watching t;
    watching_init(&t);
    world_send_text(&t.w, "GET /v1/watch?name=b&name=a HTTP/1.1\r\n" HOST "\r\n");
    expect_events(&t, GONE(LOST_ID, "b") GONE("0", "a"));
    reconnect(&t, 0); /* after only the first value; now watching `a` */
    expect_events(&t, "event: resync\nid: #-" LOST_ID "\ndata: {}\n\n" GONE("0", "a"));
    reconnect(&t, 0); /* after only the resync event */
    expect_events(&t, "event: resync\nid: #-" LOST_ID "\ndata: {}\n\n" GONE("0", "a"));
    world_release(&t.w);
}

static void refused(const char *target, const char *status)
{
    struct world w;
    world_init(&w);
    struct buffer request = { 0 };
    buffer_printf(&request, "%s HTTP/1.1\r\n" HOST "\r\n", target);
    world_send(&w, buffer_view(&request));
    assert_memory_equal(w.out.ptr + 9, status, 3);
    assert_int_equal(dispatcher_due_ms(w.service.values), DISPATCHER_NEVER);
    buffer_release(&request);
    world_release(&w);
}

static void test_invalid_watch_is_refused(void **state)
{
    (void)state;
    refused("GET /v1/watch", "400");
    refused("GET /v1/watch?name=", "400");
    refused("GET /v1/watch?name=a&other=1", "400");
    refused("GET /v1/watch?name=%zz", "400");
    refused("POST /v1/watch?name=a", "405");
    refused("HEAD /v1/watch?name=a", "200");
}

/* Fails the nth allocation. Returns whether there were that many. */
static bool watch_without_memory(const char *request, uint64_t nth)
{
    struct world w;
    world_init(&w);
    assert_non_null(buffer_reserve(&w.pending, 1024)); /* keep the server's buffers out of the count */
    assert_non_null(buffer_reserve(&w.out, 4096));
    mem_fail_at(nth);
    world_send_text(&w, request);
    const bool has_failed = mem_requests() >= nth, is_reported = has_failed && !mem_failure_was_tolerated();
    mem_fail_at(0);
    if (is_reported) {
        assert_non_null(find_text(buffer_view(&w.out), "HTTP/1.1 507 "));
        assert_non_null(find_text(buffer_view(&w.out), "Content-Length: "));
        buffer_clear(&w.out);
        world_send_text(&w, request);
    }
    assert_non_null(find_text(buffer_view(&w.out), "HTTP/1.1 200 "));
    world_release(&w);
    return has_failed;
}

static void test_watch_can_be_retried_after_allocation_failure(void **state)
{
    (void)state;
    static const char *const requests[] = { "GET /v1/watch?name=a&name=b HTTP/1.1\r\n" HOST "\r\n",
                                            "GET /v1/watch?name=a&prefix=b HTTP/1.1\r\n" HOST "\r\n" };
    for (size_t i = 0; i < 2; i++) {
        uint64_t nth = 1;
        while (watch_without_memory(requests[i], nth)) nth++;
        assert_true(nth > 3);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_get_initial_values_and_then_changes),
        cmocka_unit_test(test_prefix_gets_only_changes),
        cmocka_unit_test(test_everything_can_be_watched),
        cmocka_unit_test(test_user_gets_only_permitted_counters),
        cmocka_unit_test(test_reconnect_resumes_or_resyncs),
        cmocka_unit_test(test_disconnect_among_initial_values_resends_all),
        cmocka_unit_test(test_invalid_watch_is_refused),
        cmocka_unit_test(test_watch_can_be_retried_after_allocation_failure),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
