/* SPDX-License-Identifier: Apache-2.0 */
/* Connections of one worker on a loop of the test's own: how long a client is waited for, and what is left of it. Time
 * is played by moving back what a connection remembers. */
#include "test/unit/resp/resp_fixture.h"
#include "test/unit/testing.h"

#include "base/alloc.h"
#include "http/site.h"
#include "keyspace/feed.h"
#include "server/worker/connection_private.h"
#include "server/worker/turns.h"

#include <unistd.h>

struct stage {
    struct resp_fixture f;
    uv_loop_t loop;
    struct gate gate;
    struct gate_waiter waiter;
    struct traffic traffic;
    struct connections set;
    struct serving *serving;
    int client;
};

static struct stage *stage_new(void)
{
    struct stage *g = aligned_alloc(_Alignof(struct stage), sizeof *g);
    assert_non_null(g);
    memset(g, 0, sizeof *g);
    resp_fixture_init(&g->f);
    static const struct site site = { .is_shared = true };
    g->f.service.site = &site;
    assert_int_equal(uv_loop_init(&g->loop), 0);
    atomic_store(&g->waiter.wanted, GATE_NOTHING);
    traffic_limit(&g->traffic, UINT64_MAX);
    g->traffic.memory.bytes_max = 1u << 30;
    atomic_store(&g->traffic.open, 1);
    assert_ok(serving_new(1, &g->serving));
    static const struct catch_up_status catch_up = { .current_until_ms = UINT64_MAX };
    const struct connections_options options = { .serving = g->serving,
                                                 .catch_up = &catch_up,
                                                 .loop = &g->loop,
                                                 .service = g->f.service,
                                                 .gate = &g->gate,
                                                 .waiter = &g->waiter,
                                                 .traffic = &g->traffic };
    assert_ok(connections_init(&g->set, &options));
    int ends[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    g->client = ends[0];
    connections_take(&g->set, ends[1], &(struct sockaddr_storage){ .ss_family = AF_UNIX });
    return g;
}

static void stage_free(struct stage *g)
{
    connections_close_all(&g->set);
    (void)uv_run(&g->loop, UV_RUN_DEFAULT);
    assert_null(g->set.waiting);
    assert_int_equal(atomic_load(&g->traffic.clients), 0);
    connections_release(&g->set);
    serving_free(g->serving);
    assert_int_equal(uv_loop_close(&g->loop), 0);
    resp_fixture_release(&g->f);
    if (g->client >= 0) (void)close(g->client);
    free(g);
}

/* The client sends it, and the connection has read it. */
static struct connection *say(struct stage *g, const char *text)
{
    assert_int_equal(write(g->client, text, strlen(text)), strlen(text));
    (void)uv_run(&g->loop, UV_RUN_NOWAIT);
    assert_non_null(g->set.all);
    return g->set.all;
}

/* A sweep as long after the last one as they are apart. */
static bool outlives_sweep(struct stage *g)
{
    uv_update_time(&g->loop);
    connections_sweep(&g->set);
    return g->set.all->phase == PHASE_OPEN;
}

#define BEFORE_PATIENCE(g) (uv_now(&(g)->loop) - PATIENCE_MS)

static void test_who_sends_half_a_head_is_closed_after_ten_seconds(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    struct connection *c = say(g, "GET /livez HTTP/1.1\r\nHo");
    assert_true(outlives_sweep(g));
    c->head_since_ms = BEFORE_PATIENCE(g);
    assert_false(outlives_sweep(g));
    stage_free(g);
}

static void test_a_silent_connection_stays_open_unless_it_must_log_in(void **state)
{
    (void)state;
    for (int has_users = 0; has_users < 2; has_users++) {
        struct stage *g = stage_new();
        g->set.options.has_users = has_users;
        g->set.all->since_ms = uv_now(&g->loop) - 3600000;
        assert_int_equal(outlives_sweep(g), !has_users);
        stage_free(g);
    }
}

/* A single read of short commands can ask for over 100 MB of replies. */
static void test_a_client_is_evicted_in_the_middle_of_a_read(void **state)
{
    (void)state;
    struct stage *g = stage_new();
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
    stage_free(g);
}

/* Also one whose next body began in the packet that ended the last one. */
static void test_who_sends_half_a_body_is_closed_after_thirty_seconds(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    static const char head[] = "POST /v1/increments HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\n[";
    struct connection *c = say(g, head);
    c->body_since_ms = uv_now(&g->loop) - 30000;
    char next[sizeof head + 2] = " ]";
    memcpy(next + 2, head, sizeof head);
    (void)say(g, next);
    assert_true(outlives_sweep(g));
    c->body_since_ms = uv_now(&g->loop) - 30000;
    (void)say(g, " ");
    assert_false(outlives_sweep(g));
    stage_free(g);
}

/* The rest may have come long ago. */
static void test_nobody_is_closed_for_the_time_in_which_the_process_stood_still(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    struct connection *c = say(g, "GET /livez HTTP/1.1\r\nHo");
    assert_true(outlives_sweep(g));
    c->head_since_ms = c->since_ms = g->set.swept_ms = BEFORE_PATIENCE(g);
    assert_true(outlives_sweep(g));
    assert_true(outlives_sweep(g));
    c->head_since_ms = BEFORE_PATIENCE(g);
    assert_false(outlives_sweep(g));
    stage_free(g);
}

/* It may have closed its own side only. Who waits for peers may do so for ever; long work ends by itself. */
static void test_who_has_said_all_gets_the_reply_to_long_work(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    struct connection *c;
    char command[32];
    for (int i = 0; i < 3000; i++) {
        snprintf(command, sizeof command, "INCR %d\r\n", i);
        c = say(g, command);
    }
    c = say(g, "FLUSHALL\r\n");
    assert_true(c->is_held);
    assert_int_equal(shutdown(g->client, SHUT_WR), 0);
    assert_true(outlives_sweep(g));
    c->gone_since_ms = BEFORE_PATIENCE(g);
    assert_true(outlives_sweep(g));
    stage_free(g);
    g = stage_new();
    g->f.orders.waits = true;
    c = say(g, "WAIT 1 0\r\n");
    assert_true(c->is_held);
    assert_int_equal(shutdown(g->client, SHUT_WR), 0);
    assert_true(outlives_sweep(g));
    c->gone_since_ms = BEFORE_PATIENCE(g);
    assert_false(outlives_sweep(g));
    stage_free(g);
}

static uint64_t exists(struct stage *g, const char *name)
{
    struct seen seen;
    struct keyspace *k = g->f.service.keyspace;
    keyspace_get(k, keyspace_hash(k, bytes_of_text(name)), bytes_of_text(name), &seen);
    return seen.exists;
}

/* The client is gone for good, and the connection with it. */
static void hang_up(struct stage *g)
{
    assert_int_equal(close(g->client), 0);
    g->client = -1;
    assert_false(outlives_sweep(g));
    (void)uv_run(&g->loop, UV_RUN_NOWAIT);
}

/* Half a transaction is none, and half of what FLUSHALL clears is not what was asked for either. */
static void test_what_has_begun_is_done_whole_though_the_client_has_gone(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    g->f.orders.waits = true;
    (void)say(g, "MULTI\r\nINCR a\r\nWAIT 1 0\r\nINCR b\r\nEXEC\r\nINCR c\r\n");
    hang_up(g);
    assert_true(exists(g, "a") && !exists(g, "b"));
    assert_int_equal(g->f.orders.cancelled, 0);
    g->f.orders.acked_done(g->f.orders.context, &g->f.orders.acked);
    assert_true(exists(g, "b"));
    assert_null(g->set.all);
    stage_free(g);

    g = stage_new();
    char command[32];
    for (int i = 0; i < 3000; i++) {
        snprintf(command, sizeof command, "INCR %d\r\n", i);
        (void)say(g, command);
    }
    (void)say(g, "FLUSHALL\r\n");
    hang_up(g);
    assert_true(keyspace_count(g->f.service.keyspace) > 0);
    while (g->f.orders.turns > 0) g->f.orders.turn(g->f.orders.turn_context);
    assert_int_equal(keyspace_count(g->f.service.keyspace), 0);
    assert_null(g->set.all);
    stage_free(g);
}

/* What wakes it is the answer that its transaction waits for, and comes once. */
static void test_who_is_closed_as_he_reads_nothing_has_his_transaction_done(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    g->f.orders.waits = true;
    (void)say(g, "HELLO 3\r\nSUBSCRIBE news\r\nMULTI\r\n");
    for (int i = 0; i < 1000; i++) (void)say(g, "COMMAND\r\n");
    struct connection *c = say(g, "INCR a\r\nWAIT 1 0\r\nINCR b\r\nEXEC\r\n");
    assert_true(connection_unread_bytes(c) > UNREAD_BYTES_MAX);
    assert_true(exists(g, "a") && !exists(g, "b"));
    g->f.orders.acked_done(g->f.orders.context, &g->f.orders.acked);
    for (int i = 0; i < 10; i++) (void)uv_run(&g->loop, UV_RUN_NOWAIT);
    assert_true(exists(g, "b"));
    assert_false(keyspace_has_work(g->f.service.keyspace)); /* else no split ends, and all writes are refused */
    assert_null(g->set.all);
    stage_free(g);
}

/* Nobody reads what KEYS finds; who gave up waiting for it comes again, and again. */
static void test_what_nobody_reads_any_more_is_not_looked_for(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    char command[32];
    for (int i = 0; i < 3000; i++) {
        snprintf(command, sizeof command, "INCR %d\r\n", i);
        (void)say(g, command);
    }
    (void)say(g, "MULTI\r\nINCR a\r\n");
    for (int i = 0; i < 1000; i++) (void)say(g, "KEYS x\r\n");
    (void)say(g, "INCR b\r\nEXEC\r\n");
    hang_up(g);
    for (int turns = 0; g->f.orders.turns > 0 && turns < 100; turns++) g->f.orders.turn(g->f.orders.turn_context);
    assert_true(exists(g, "b"));
    assert_null(g->set.all);
    stage_free(g);
}

/* What waits for ever would keep the process from ending. */
static void test_a_process_that_has_to_end_waits_for_no_transaction(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    g->f.orders.waits = true;
    (void)say(g, "MULTI\r\nINCR a\r\nWAIT 1 0\r\nINCR b\r\nEXEC\r\n");
    hang_up(g);
    assert_non_null(g->set.all);
    connections_close_all(&g->set);
    assert_null(g->set.all);
    assert_int_equal(g->f.orders.cancelled, 1);
    assert_false(keyspace_has_work(g->f.service.keyspace));
    stage_free(g);
}

/* A reply that waits for its commit, and input that was put off: taking it up closes the connection. */
static void test_a_connection_that_ends_while_it_goes_on_waits_for_nothing(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    struct connection *c = say(g, "INCR a\r\n");
    assert_true(c->is_waiting);
    c->is_paused = true;
    buffer_printf(&c->in, "*2\r\n$4\r\nECHO\r\n$20000\r\n%20000s\r\n", "");
    mem_fail_at(1); /* room for the reply */
    connection_go_on(c);
    mem_fail_at(0);
    assert_int_equal(c->phase, PHASE_CLOSED);
    assert_null(g->set.waiting);
    stage_free(g);
}

/* Who gives up waiting for a disk that hangs comes again, and again: in the end readers would find no place. */
static void test_who_gave_up_waiting_for_the_disk_keeps_no_place(void **state)
{
    (void)state;
    static const char *const texts[] = { "INCR a\r\n", "POST /v1/counters/a/increment HTTP/1.1\r\nHost: a\r\n"
                                                       "Connection: close\r\nContent-Length: 0\r\n\r\n" };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        struct stage *g = stage_new();
        struct connection *c = say(g, texts[i]);
        assert_true(c->is_waiting);
        assert_int_equal(shutdown(g->client, SHUT_WR), 0);
        (void)uv_run(&g->loop, UV_RUN_NOWAIT);
        (void)outlives_sweep(g);
        assert_int_not_equal(c->phase, PHASE_CLOSED); /* it may still read */
        c->gone_since_ms = BEFORE_PATIENCE(g);
        (void)outlives_sweep(g);
        assert_int_equal(c->phase, PHASE_CLOSED);
        stage_free(g);
    }
}

static void test_a_session_that_ends_waits_for_nothing(void **state)
{
    (void)state;
    struct stage *g = stage_new();
    g->f.orders.waits = true;
    struct connection *c = say(g, "HELLO 3\r\nPSUBSCRIBE *\r\nWAIT 1 0\r\n");
    assert_true(c->is_held);
    for (uint32_t i = 0; i <= FEED_RECORDS; i++) /* more than it can be told */
        feed_note(keyspace_feed(g->f.service.keyspace), &(struct feed_record){ .cell = 1 });
    herald_speak(g->f.service.events, 0);
    assert_int_equal(c->phase, PHASE_LINGERING);
    assert_int_equal(g->f.orders.cancelled, 1);
    stage_free(g);
}

static void test_where_descriptors_are_few_there_is_room_for_each_kind(void **state)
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
    struct taker *taker;
    uint32_t done, last;
};

static void do_slice(void *context)
{
    struct slices *s = context;
    if (++s->done == s->last) turns_leave(s->taker);
}

static void test_who_has_long_work_takes_turns(void **state)
{
    (void)state;
    uv_loop_t loop;
    struct turns turns;
    struct slices all[3] = { { .last = 2 }, { .last = 1 }, { .last = 3 } };
    assert_int_equal(uv_loop_init(&loop), 0);
    turns_init(&turns, &loop);
    for (size_t i = 0; i < 3; i++) assert_ok(turns_join(&turns, do_slice, &all[i], &all[i].taker));
    static const uint32_t wanted[][3] = {
        { 1, 0, 0 }, { 1, 1, 0 }, { 1, 1, 1 }, { 2, 1, 1 }, { 2, 1, 2 }, { 2, 1, 3 }
    };
    for (size_t turn = 0; turn < sizeof wanted / sizeof wanted[0]; turn++) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        for (size_t i = 0; i < 3; i++) assert_int_equal(all[i].done, wanted[turn][i]);
    }
    assert_int_equal(uv_run(&loop, UV_RUN_NOWAIT), 0); /* and the loop sleeps again */
    turns_close(&turns);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_silent_connection_stays_open_unless_it_must_log_in),
        cmocka_unit_test(test_a_client_is_evicted_in_the_middle_of_a_read),
        cmocka_unit_test(test_who_sends_half_a_head_is_closed_after_ten_seconds),
        cmocka_unit_test(test_who_sends_half_a_body_is_closed_after_thirty_seconds),
        cmocka_unit_test(test_nobody_is_closed_for_the_time_in_which_the_process_stood_still),
        cmocka_unit_test(test_who_has_said_all_gets_the_reply_to_long_work),
        cmocka_unit_test(test_what_has_begun_is_done_whole_though_the_client_has_gone),
        cmocka_unit_test(test_who_is_closed_as_he_reads_nothing_has_his_transaction_done),
        cmocka_unit_test(test_what_nobody_reads_any_more_is_not_looked_for),
        cmocka_unit_test(test_a_process_that_has_to_end_waits_for_no_transaction),
        cmocka_unit_test(test_a_connection_that_ends_while_it_goes_on_waits_for_nothing),
        cmocka_unit_test(test_who_gave_up_waiting_for_the_disk_keeps_no_place),
        cmocka_unit_test(test_a_session_that_ends_waits_for_nothing),
        cmocka_unit_test(test_where_descriptors_are_few_there_is_room_for_each_kind),
        cmocka_unit_test(test_who_has_long_work_takes_turns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
