/* SPDX-License-Identifier: Apache-2.0 */
/* One worker's connections on the test's own loop: timeouts, and cleanup after a client. Time is simulated by moving a
 * connection's timestamps back. */
#include "test/unit/resp/resp_fixture.h"
#include "test/unit/testing.h"

#include "base/alloc.h"
#include "http/site.h"
#include "keyspace/feed.h"
#include "server/worker/connection_private.h"
#include "server/worker/scheduler.h"

#include <unistd.h>

struct worker_fixture {
    struct resp_fixture f;
    uv_loop_t loop;
    struct commit_watermark watermark;
    struct watermark_waiter waiter;
    struct peer_rounds events;
    struct wait_times wait_times;
    struct traffic traffic;
    struct connections set;
    struct big_reader_lock *big_reader_lock;
    int client;
};

static struct worker_fixture *worker_fixture_new(void)
{
    struct worker_fixture *g = aligned_alloc(_Alignof(struct worker_fixture), sizeof *g);
    assert_non_null(g);
    memset(g, 0, sizeof *g);
    resp_fixture_init(&g->f);
    static const struct site site = { .is_shared = true };
    g->f.service.site = &site;
    assert_int_equal(uv_loop_init(&g->loop), 0);
    atomic_store(&g->waiter.wanted, WATERMARK_NONE);
    traffic_limit(&g->traffic, UINT64_MAX);
    g->traffic.memory.bytes_max = 1u << 30;
    atomic_store(&g->traffic.open, 1);
    assert_ok(big_reader_lock_new(1, &g->big_reader_lock));
    static const struct catch_up_status catch_up = { .current_until_ms = UINT64_MAX };
    const struct connections_options options = { .big_reader_lock = g->big_reader_lock,
                                                 .catch_up = &catch_up,
                                                 .loop = &g->loop,
                                                 .service = g->f.service,
                                                 .watermark = &g->watermark,
                                                 .waiter = &g->waiter,
                                                 .events = &g->events,
                                                 .wait_times = &g->wait_times,
                                                 .traffic = &g->traffic };
    assert_ok(connections_init(&g->set, &options));
    int ends[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    g->client = ends[0];
    connections_take(&g->set, ends[1], &(struct sockaddr_storage){ .ss_family = AF_UNIX });
    return g;
}

static void worker_fixture_free(struct worker_fixture *g)
{
    connections_close_all(&g->set);
    (void)uv_run(&g->loop, UV_RUN_DEFAULT);
    assert_true(LIST_EMPTY(&g->set.waiting));
    assert_int_equal(atomic_load(&g->traffic.clients), 0);
    connections_release(&g->set);
    big_reader_lock_free(g->big_reader_lock);
    assert_int_equal(uv_loop_close(&g->loop), 0);
    resp_fixture_release(&g->f);
    if (g->client >= 0) (void)close(g->client);
    free(g);
}

/* Sends text from the client, and lets the connection read it. */
static struct connection *client_send(struct worker_fixture *g, const char *text)
{
    assert_int_equal(write(g->client, text, strlen(text)), strlen(text));
    (void)uv_run(&g->loop, UV_RUN_NOWAIT);
    assert_non_null(g->set.all);
    return g->set.all;
}

/* Runs a sweep, and returns whether the connection is still open. */
static bool outlives_sweep(struct worker_fixture *g)
{
    uv_update_time(&g->loop);
    connections_sweep(&g->set);
    return g->set.all->phase == PHASE_OPEN;
}

#define TIMED_OUT(g) (uv_now(&(g)->loop) - CONNECTION_TIMEOUT_MS)

static void test_partial_request_head_times_out_after_ten_seconds(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    struct connection *c = client_send(g, "GET /livez HTTP/1.1\r\nHo");
    assert_true(outlives_sweep(g));
    c->head_since_ms = TIMED_OUT(g);
    assert_false(outlives_sweep(g));
    worker_fixture_free(g);
}

static void test_a_silent_connection_stays_open_unless_it_must_log_in(void **state)
{
    (void)state;
    for (int has_users = 0; has_users < 2; has_users++) {
        struct worker_fixture *g = worker_fixture_new();
        g->set.options.has_users = has_users;
        g->set.all->since_ms = uv_now(&g->loop) - 3600000;
        assert_int_equal(outlives_sweep(g), !has_users);
        worker_fixture_free(g);
    }
}

/* A single read of short commands can ask for over 100 MB of replies. */
static void test_a_client_is_evicted_in_the_middle_of_a_read(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    struct client_memory *memory = &g->traffic.memory;
    const uint64_t others = memory->bytes_max - (1u << 20);
    struct buffer input = { 0 };
    atomic_store(&memory->bytes, others);
    for (int i = 0; i < 1000; i++) buffer_text(&input, "COMMAND\r\n");
    buffer_text(&input, "INCR a\r\n");
    assert_int_equal(write(g->client, input.ptr, input.len), input.len);
    (void)uv_run(&g->loop, UV_RUN_NOWAIT);
    assert_null(g->set.all);
    assert_int_equal(keyspace_count(g->f.service.keyspace), 0);
    assert_int_equal(atomic_load(&memory->bytes), others);
    buffer_release(&input);
    worker_fixture_free(g);
}

/* Also when the next body began in the packet that ended the previous one. */
static void test_partial_body_times_out_after_thirty_seconds(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    static const char head[] = "POST /v1/increments HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\n[";
    struct connection *c = client_send(g, head);
    c->body_since_ms = uv_now(&g->loop) - 30000;
    char next[sizeof head + 2] = " ]";
    memcpy(next + 2, head, sizeof head);
    (void)client_send(g, next);
    assert_true(outlives_sweep(g));
    c->body_since_ms = uv_now(&g->loop) - 30000;
    (void)client_send(g, " ");
    assert_false(outlives_sweep(g));
    worker_fixture_free(g);
}

/* The rest of the request may have arrived during the stall. */
static void test_process_stall_does_not_count_towards_timeouts(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    struct connection *c = client_send(g, "GET /livez HTTP/1.1\r\nHo");
    assert_true(outlives_sweep(g));
    c->head_since_ms = c->since_ms = g->set.swept_ms = TIMED_OUT(g);
    assert_true(outlives_sweep(g));
    assert_true(outlives_sweep(g));
    c->head_since_ms = TIMED_OUT(g);
    assert_false(outlives_sweep(g));
    worker_fixture_free(g);
}

/* The client may have only half-closed. A wait for peers may last forever, but long work is certain to finish. */
static void test_half_closed_client_gets_the_reply_to_long_work(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    struct connection *c;
    char command[32];
    for (int i = 0; i < 3000; i++) {
        snprintf(command, sizeof command, "INCR %d\r\n", i);
        c = client_send(g, command);
    }
    c = client_send(g, "FLUSHALL\r\n");
    assert_true(c->is_held);
    assert_int_equal(shutdown(g->client, SHUT_WR), 0);
    assert_true(outlives_sweep(g));
    c->gone_since_ms = TIMED_OUT(g);
    assert_true(outlives_sweep(g));
    worker_fixture_free(g);
    g = worker_fixture_new();
    g->f.stubs.waits = true;
    c = client_send(g, "WAIT 1 0\r\n");
    assert_true(c->is_held);
    assert_int_equal(shutdown(g->client, SHUT_WR), 0);
    assert_true(outlives_sweep(g));
    c->gone_since_ms = TIMED_OUT(g);
    assert_false(outlives_sweep(g));
    worker_fixture_free(g);
}

static uint64_t exists(struct worker_fixture *g, const char *name)
{
    struct read_result reading;
    struct keyspace *k = g->f.service.keyspace;
    keyspace_get(k, keyspace_hash(k, bytes_of_text(name)), bytes_of_text(name), &reading);
    return reading.exists;
}

/* Closes the client's socket, and with it the connection. */
static void hang_up(struct worker_fixture *g)
{
    assert_int_equal(close(g->client), 0);
    g->client = -1;
    assert_false(outlives_sweep(g));
    (void)uv_run(&g->loop, UV_RUN_NOWAIT);
}

/* Neither a transaction nor FLUSHALL may stop halfway. */
static void test_started_command_completes_after_a_disconnect(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    g->f.stubs.waits = true;
    (void)client_send(g, "MULTI\r\nINCR a\r\nWAIT 1 0\r\nINCR b\r\nEXEC\r\nINCR c\r\n");
    hang_up(g);
    assert_true(exists(g, "a") && !exists(g, "b"));
    assert_int_equal(g->f.stubs.cancelled, 0);
    g->f.stubs.acked_done(g->f.stubs.context, &g->f.stubs.acked);
    assert_true(exists(g, "b"));
    assert_null(g->set.all);
    worker_fixture_free(g);

    g = worker_fixture_new();
    char command[32];
    for (int i = 0; i < 3000; i++) {
        snprintf(command, sizeof command, "INCR %d\r\n", i);
        (void)client_send(g, command);
    }
    (void)client_send(g, "FLUSHALL\r\n");
    hang_up(g);
    assert_true(keyspace_count(g->f.service.keyspace) > 0);
    while (g->f.stubs.tasks > 0) g->f.stubs.task(g->f.stubs.task_context);
    assert_int_equal(keyspace_count(g->f.service.keyspace), 0);
    assert_null(g->set.all);
    worker_fixture_free(g);
}

/* The wake-up that closes it is also the only one for the result that its transaction awaits. */
static void test_transaction_completes_when_a_slow_reader_is_closed(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    g->f.stubs.waits = true;
    (void)client_send(g, "HELLO 3\r\nSUBSCRIBE news\r\nMULTI\r\n");
    for (int i = 0; i < 1000; i++) (void)client_send(g, "COMMAND\r\n");
    struct connection *c = client_send(g, "INCR a\r\nWAIT 1 0\r\nINCR b\r\nEXEC\r\n");
    assert_true(connection_unread_bytes(c) > UNREAD_BYTES_MAX);
    assert_true(exists(g, "a") && !exists(g, "b"));
    g->f.stubs.acked_done(g->f.stubs.context, &g->f.stubs.acked);
    for (int i = 0; i < 10; i++) (void)uv_run(&g->loop, UV_RUN_NOWAIT);
    assert_true(exists(g, "b"));
    assert_false(keyspace_has_work(g->f.service.keyspace)); /* else reassignments hang and writes are refused */
    assert_null(g->set.all);
    worker_fixture_free(g);
}

/* The result of KEYS would go unread, and a client that timed out keeps retrying. */
static void test_scans_are_skipped_after_a_disconnect(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    char command[32];
    for (int i = 0; i < 3000; i++) {
        snprintf(command, sizeof command, "INCR %d\r\n", i);
        (void)client_send(g, command);
    }
    (void)client_send(g, "MULTI\r\nINCR a\r\n");
    for (int i = 0; i < 1000; i++) (void)client_send(g, "KEYS x\r\n");
    (void)client_send(g, "INCR b\r\nEXEC\r\n");
    hang_up(g);
    for (int steps = 0; g->f.stubs.tasks > 0 && steps < 100; steps++) g->f.stubs.task(g->f.stubs.task_context);
    assert_true(exists(g, "b"));
    assert_null(g->set.all);
    worker_fixture_free(g);
}

/* An unbounded wait would block shutdown. */
static void test_shutdown_does_not_wait_for_a_transaction(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    g->f.stubs.waits = true;
    (void)client_send(g, "MULTI\r\nINCR a\r\nWAIT 1 0\r\nINCR b\r\nEXEC\r\n");
    hang_up(g);
    assert_non_null(g->set.all);
    connections_close_all(&g->set);
    assert_null(g->set.all);
    assert_int_equal(g->f.stubs.cancelled, 1);
    assert_false(keyspace_has_work(g->f.service.keyspace));
    worker_fixture_free(g);
}

/* A reply waits for its commit and input is paused. Resuming the input closes the connection. */
static void test_connection_closed_on_resume_leaves_the_wait_list(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    struct connection *c = client_send(g, "INCR a\r\n");
    assert_true(c->is_waiting);
    c->is_paused = true;
    buffer_printf(&c->in, "*2\r\n$4\r\nECHO\r\n$20000\r\n%20000s\r\n", "");
    mem_fail_at(1); /* the reply's buffer */
    connection_advance(c);
    mem_fail_at(0);
    assert_int_equal(c->phase, PHASE_CLOSED);
    assert_true(LIST_EMPTY(&g->set.waiting));
    worker_fixture_free(g);
}

/* Clients that time out on a hung disk keep reconnecting, and would use up the slots that readers need. */
static void test_client_that_abandons_a_disk_wait_frees_its_slot(void **state)
{
    (void)state;
    static const char *const texts[] = { "INCR a\r\n", "POST /v1/counters/a/increment HTTP/1.1\r\nHost: a\r\n"
                                                       "Connection: close\r\nContent-Length: 0\r\n\r\n" };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        struct worker_fixture *g = worker_fixture_new();
        struct connection *c = client_send(g, texts[i]);
        assert_true(c->is_waiting);
        assert_int_equal(shutdown(g->client, SHUT_WR), 0);
        (void)uv_run(&g->loop, UV_RUN_NOWAIT);
        (void)outlives_sweep(g);
        assert_int_not_equal(c->phase, PHASE_CLOSED); /* it may still read */
        c->gone_since_ms = TIMED_OUT(g);
        (void)outlives_sweep(g);
        assert_int_equal(c->phase, PHASE_CLOSED);
        worker_fixture_free(g);
    }
}

static void test_ended_session_cancels_its_wait(void **state)
{
    (void)state;
    struct worker_fixture *g = worker_fixture_new();
    g->f.stubs.waits = true;
    struct connection *c = client_send(g, "HELLO 3\r\nPSUBSCRIBE *\r\nWAIT 1 0\r\n");
    assert_true(c->is_held);
    for (uint32_t i = 0; i <= FEED_RECORDS; i++) /* overflows the feed */
        feed_note(keyspace_feed(g->f.service.keyspace), &(struct feed_record){ .cell = 1 });
    dispatcher_deliver(g->f.service.events, 0);
    dispatcher_wake(g->f.service.events);
    assert_int_equal(c->phase, PHASE_LINGERING);
    assert_int_equal(g->f.stubs.cancelled, 1);
    worker_fixture_free(g);
}

static void test_low_descriptor_limit_leaves_room_for_each_kind(void **state)
{
    (void)state;
    struct traffic t = { 0 };
    traffic_limit(&t, UINT64_MAX);
    assert_int_equal(t.clients_max, CLIENTS_MAX);
    assert_int_equal(t.quiet_max, CLIENTS_MAX + CONNECTIONS_EXTRA);
    assert_int_equal(t.open_max, CLIENTS_MAX + CONNECTIONS_EXTRA + CONNECTIONS_LATE);
    for (uint32_t descriptors = CONNECTIONS_MIN; descriptors < CLIENTS_MAX; descriptors++) {
        traffic_limit(&t, descriptors);
        assert_int_equal(t.open_max, descriptors);
        assert_true(0 < t.clients_max && t.clients_max < t.quiet_max && t.quiet_max < t.open_max);
    }
}

struct slices {
    struct scheduler_task *task;
    uint32_t done, last;
};

static void do_slice(void *context)
{
    struct slices *s = context;
    if (++s->done == s->last) scheduler_remove(s->task);
}

static void test_scheduler_runs_tasks_round_robin(void **state)
{
    (void)state;
    uv_loop_t loop;
    struct scheduler scheduler;
    struct slices all[3] = { { .last = 2 }, { .last = 1 }, { .last = 3 } };
    assert_int_equal(uv_loop_init(&loop), 0);
    scheduler_init(&scheduler, &loop);
    for (size_t i = 0; i < 3; i++) assert_ok(scheduler_add(&scheduler, do_slice, &all[i], &all[i].task));
    static const uint32_t wanted[][3] = {
        { 1, 0, 0 }, { 1, 1, 0 }, { 1, 1, 1 }, { 2, 1, 1 }, { 2, 1, 2 }, { 2, 1, 3 }
    };
    for (size_t iteration = 0; iteration < sizeof wanted / sizeof wanted[0]; iteration++) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        for (size_t i = 0; i < 3; i++) assert_int_equal(all[i].done, wanted[iteration][i]);
    }
    assert_int_equal(uv_run(&loop, UV_RUN_NOWAIT), 0); /* and the loop sleeps again */
    scheduler_close(&scheduler);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_silent_connection_stays_open_unless_it_must_log_in),
        cmocka_unit_test(test_a_client_is_evicted_in_the_middle_of_a_read),
        cmocka_unit_test(test_partial_request_head_times_out_after_ten_seconds),
        cmocka_unit_test(test_partial_body_times_out_after_thirty_seconds),
        cmocka_unit_test(test_process_stall_does_not_count_towards_timeouts),
        cmocka_unit_test(test_half_closed_client_gets_the_reply_to_long_work),
        cmocka_unit_test(test_started_command_completes_after_a_disconnect),
        cmocka_unit_test(test_transaction_completes_when_a_slow_reader_is_closed),
        cmocka_unit_test(test_scans_are_skipped_after_a_disconnect),
        cmocka_unit_test(test_shutdown_does_not_wait_for_a_transaction),
        cmocka_unit_test(test_connection_closed_on_resume_leaves_the_wait_list),
        cmocka_unit_test(test_client_that_abandons_a_disk_wait_frees_its_slot),
        cmocka_unit_test(test_ended_session_cancels_its_wait),
        cmocka_unit_test(test_low_descriptor_limit_leaves_room_for_each_kind),
        cmocka_unit_test(test_scheduler_runs_tasks_round_robin),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
