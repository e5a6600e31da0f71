/* SPDX-License-Identifier: Apache-2.0 */
/* MULTI, EXEC and WATCH. test/process/test_same_as_redis.py compares the replies with Redis's; this file covers
 * isolation, blocking and limits. */
#include "command/key_locks.h"
#include "test/unit/allocations.h"
#include "test/unit/resp/resp_client.h"

#include <stdio.h>

#define ABORTED "-EXECABORT Transaction discarded because of previous errors.\r\n"
#define QUEUED "+QUEUED\r\n"
#define SKEWED "cannot set a TTL: this node's clock is skewed or has not yet been checked against its peers"

static const struct conversation conversations[] = {
    { "one after the other", WIRE("MULTI\r\nINCR a\r\nINCRBY a 5\r\nGET b\r\nEXEC\r\nGET a\r\n"),
      WIRE("+OK\r\n" QUEUED QUEUED QUEUED "*3\r\n:1\r\n:6\r\n$-1\r\n$1\r\n6\r\n"), false },
    { "nothing at all", WIRE("MULTI\r\nEXEC\r\nEXEC\r\n"), WIRE("+OK\r\n*0\r\n-ERR EXEC without MULTI\r\n"), false },
    { "an error in between stops nothing", WIRE("SET a 1\r\nMULTI\r\nINCRBY a x\r\nINCR a\r\nEXEC\r\n"),
      WIRE("+OK\r\n+OK\r\n" QUEUED QUEUED "*2\r\n" NOT_A_NUMBER ":2\r\n"), false },
    { "a refused command aborts it", WIRE("MULTI\r\nINCR a\r\nNOPE\r\nEXEC\r\nEXISTS a\r\n"),
      WIRE("+OK\r\n" QUEUED "-ERR unknown command 'NOPE', with args beginning with: \r\n" ABORTED ":0\r\n"), false },
    { "EXEC with an argument ends it", WIRE("MULTI\r\nINCR a\r\nEXEC 1\r\nDISCARD\r\n"),
      WIRE("+OK\r\n" QUEUED "-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' "
           "command\r\n-ERR DISCARD without MULTI\r\n"),
      false },
    { "discarded", WIRE("MULTI\r\nINCR a\r\nMULTI\r\nWATCH a\r\nDISCARD\r\nEXISTS a\r\n"),
      WIRE("+OK\r\n" QUEUED
           "-ERR MULTI calls can not be nested\r\n-ERR WATCH inside MULTI is not allowed\r\n+OK\r\n:0\r\n"),
      false },
    { "a watched counter that changed", WIRE("WATCH a b\r\nINCR b\r\nMULTI\r\nINCR a\r\nEXEC\r\nGET a\r\n"),
      WIRE("+OK\r\n:1\r\n+OK\r\n" QUEUED "*-1\r\n$-1\r\n"), false },
    { "its TTL changed", WIRE("SET a 1\r\nWATCH a\r\nEXPIRE a 9\r\nMULTI\r\nEXEC\r\n"),
      WIRE("+OK\r\n+OK\r\n:1\r\n+OK\r\n*-1\r\n"), false },
    { "watched again, or unwatched",
      WIRE("WATCH a\r\nINCR a\r\nWATCH a\r\nMULTI\r\nEXEC\r\nWATCH a\r\nINCR a\r\nUNWATCH\r\nMULTI\r\nEXEC\r\n"),
      WIRE("+OK\r\n:1\r\n+OK\r\n+OK\r\n*-1\r\n+OK\r\n:2\r\n+OK\r\n+OK\r\n*0\r\n"), false },
    { "RESET discards it", WIRE("WATCH a\r\nMULTI\r\nINCR a\r\nRESET\r\nEXEC\r\nEXISTS a\r\n"),
      WIRE("+OK\r\n+OK\r\n" QUEUED "+RESET\r\n-ERR EXEC without MULTI\r\n:0\r\n"), false },
    { "QUIT is not queued", WIRE("MULTI\r\nINCR a\r\nQUIT\r\nEXEC\r\n"), WIRE("+OK\r\n" QUEUED "+OK\r\n"), true },
};

static void test_transactions(void **state)
{
    (void)state;
    CONVERSE_ALL(conversations);
}

static void test_resp3_replies_null_to_an_aborted_transaction(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    (void)ask(t, bytes_of_text("HELLO 3\r\nWATCH a\r\nINCR a\r\nMULTI\r\n"));
    assert_answer(t, "EXEC\r\n", "_\r\n");
    test_client_free(t);
}

static void test_a_change_by_another_client_is_seen(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct resp_session *other = resp_session_new(&t->f.service, &t->f.peer);
    struct outcome o = { 0 };
    assert_non_null(other);
    assert_answer(t, "WATCH a\r\nMULTI\r\nINCR a\r\n", "+OK\r\n+OK\r\n" QUEUED);
    resp_feed_all(other, bytes_of_text("INCR a\r\n"), &o);
    assert_answer(t, "EXEC\r\nGET a\r\n", "*-1\r\n$1\r\n1\r\n");
    buffer_release(&o.out);
    resp_session_free(other);
    test_client_free(t);
}

/* EXEC finishes before any other client is served, and the reply waits for the last commit. */
static void test_exec_excludes_other_clients(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    assert_answer(t, "MULTI\r\nINCR a\r\nINCR b\r\n", "+OK\r\n" QUEUED QUEUED);
    atomic_uint users = 0;
    struct key_locks locks = { .users = &users };
    t->f.service.locks = &locks;
    assert_answer(t, "EXEC\r\n", "*2\r\n:1\r\n:1\r\n");
    assert_int_equal(t->f.stubs.exclusive, 2);
    assert_true(t->o.wait_commit > 0);
    test_client_free(t);
}

static void minute_passes(void *server, struct service_info *ret_info)
{
    struct resp_fixture *f = server;
    fixture_info(server, ret_info);
    keyspace_set_clock(f->service.keyspace, fixture_wall_us(f) + 61000000);
}

/* Another thread advances the clock between two commands, here in LASTSAVE. If the counter expired there, INCR would
 * create one without a TTL. */
static void test_clock_is_frozen_during_a_transaction(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct service_ops ops = *t->f.service.ops;
    ops.info = minute_passes;
    t->f.service.ops = &ops;
    assert_answer(t, "SET a 5 EX 60\r\nMULTI\r\nSET a 0 EX 60 NX\r\nLASTSAVE\r\nINCR a\r\nTTL a\r\nEXEC\r\n",
                  "+OK\r\n+OK\r\n" QUEUED QUEUED QUEUED QUEUED "*4\r\n$-1\r\n:1795394852\r\n:6\r\n:60\r\n");
    assert_answer(t, "LASTSAVE\r\nEXISTS a\r\n", ":1795394852\r\n:0\r\n"); /* the clock advances again */
    test_client_free(t);
}

#define REFUSED "-EXECABORT Transaction discarded because of: "

static void node_stops(void *server, struct service_info *ret_info)
{
    struct resp_fixture *f = server;
    fixture_info(server, ret_info);
    keyspace_refuse_writes(f->service.keyspace, ERR_CLOSED);
    keyspace_refuse_ttls(f->service.keyspace, true);
    keyspace_limit_bytes(f->service.keyspace, 1);
}

/* SIGTERM, clock skew and the memory limit all arrive between two commands, here in LASTSAVE. */
static void test_transaction_is_all_or_nothing(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct service_ops ops = *t->f.service.ops;
    ops.info = node_stops;
    t->f.service.ops = &ops;
    assert_answer(
        t, "SET a 100\r\nMULTI\r\nDECRBY a 5\r\nLASTSAVE\r\nINCRBY b 5\r\nEXPIRE b 60\r\nMSET c 1\r\nEXEC\r\n",
        "+OK\r\n+OK\r\n" QUEUED QUEUED QUEUED QUEUED QUEUED "*5\r\n:95\r\n:1795394852\r\n:5\r\n:1\r\n+OK\r\n");
    assert_answer(t, "MULTI\r\nINCR a\r\nEXEC\r\nMULTI\r\nGET a\r\nEXEC\r\n",
                  "+OK\r\n" QUEUED REFUSED "Server is shutting down, writes are refused.\r\n"
                  "+OK\r\n" QUEUED "*1\r\n$2\r\n95\r\n");
    test_client_free(t);
}

/* While a command blocks or runs in slices, other clients are served, and their writes are refused. */
static void test_blocked_transaction_completes_during_shutdown(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct keyspace *k = t->f.service.keyspace;
    const struct bytes name = bytes_of_text("other");
    struct read_result reading;
    t->f.stubs.waits = true;
    struct bytes input = bytes_of_text("MULTI\r\nINCR a\r\nWAIT 1 0\r\nFLUSHALL\r\nINCR b\r\nEXEC\r\n");
    assert_true(feed_rest(t, &input).wait);
    keyspace_refuse_writes(k, ERR_CLOSED);
    assert_err(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading), ERR_CLOSED);
    assert_true(keyspace_has_work(k)); /* so shutdown must wait for the transaction */
    t->f.stubs.acked_done(t->f.stubs.context, &t->f.stubs.acked);
    while (feed_rest(t, &input).wait) continue;
    expect_out(t, "+OK\r\n" QUEUED QUEUED QUEUED QUEUED "*4\r\n:1\r\n:0\r\n+OK\r\n:1\r\n");
    assert_false(keyspace_has_work(k));
    assert_answer(t, "MGET a b\r\nFLUSHALL\r\n",
                  "*2\r\n$-1\r\n$1\r\n1\r\n-ERR Server is shutting down, writes are refused.\r\n");
    test_client_free(t);
}

static void test_preflight_aborts_a_transaction_that_would_be_refused(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    (void)ask(t, bytes_of_text("SET a 100\r\nSET c 1\r\n"));
    keyspace_limit_bytes(t->f.service.keyspace, 1);
    assert_answer(t, "MULTI\r\nDECRBY a 5\r\nINCRBY b 5\r\nEXEC\r\nMGET a b\r\n",
                  "+OK\r\n" QUEUED QUEUED REFUSED "OOM command not allowed when used memory > 'maxmemory'.\r\n"
                  "*2\r\n$3\r\n100\r\n$-1\r\n");
    assert_answer(t, "MULTI\r\nDECRBY a 5\r\nINCRBY c 5\r\nEXEC\r\n", "+OK\r\n" QUEUED QUEUED "*2\r\n:95\r\n:6\r\n");
    keyspace_limit_bytes(t->f.service.keyspace, 0);
    keyspace_refuse_ttls(t->f.service.keyspace, true);
    static const char *const limits[] = { "EXPIRE visits 60\r\n", "SET visits 1 EX 60\r\n",
                                          "INCREX visits PX 9 ENX\r\n" };
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        (void)ask(t, bytes_of_text("MULTI\r\nINCR visits\r\n"));
        (void)ask(t, bytes_of_text(limits[i]));
        assert_answer(t, "EXEC\r\nEXISTS visits\r\n", REFUSED SKEWED "\r\n:0\r\n"); /* it would never expire */
    }
    test_client_free(t);
}

static void test_incremental_command_suspends_and_resumes_exec(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    for (int i = 0; i < 5000; i++) {
        char line[32];
        assert_true(snprintf(line, sizeof line, "INCR key:%d\r\n", i) > 0);
        (void)ask(t, bytes_of_text(line));
    }
    struct bytes input = bytes_of_text("MULTI\r\nFLUSHALL\r\nINCR a\r\nFLUSHALL\r\nEXEC\r\nINCR b\r\n");
    buffer_clear(&t->o.out);
    uint32_t slices = 0;
    for (; feed_rest(t, &input).wait; slices++) assert_false(keyspace_in_section());
    assert_true(slices > 4);
    expect_out(t, "+OK\r\n" QUEUED QUEUED QUEUED "*3\r\n+OK\r\n:1\r\n+OK\r\n:1\r\n");
    test_client_free(t);
}

/* One scan is short, but thousands are not. */
static void test_each_scan_in_a_transaction_yields(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct bytes input =
        bytes_of_text("MULTI\r\nSCAN 0\r\nINCR a\r\nSCAN 0\r\nCOMMAND LIST FILTERBY PATTERN x\r\nEXEC\r\nINCR b\r\n");
    uint32_t slices = 0;
    for (; feed_rest(t, &input).wait; slices++) assert_false(keyspace_in_section());
    assert_int_equal(slices, 3);
    expect_out(t, "+OK\r\n" QUEUED QUEUED QUEUED QUEUED "*4\r\n*2\r\n$1\r\n0\r\n*0\r\n:1\r\n"
                  "*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n*0\r\n:1\r\n");
    test_client_free(t);
}

static void test_wait_in_a_transaction_reports_the_current_state(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    t->f.stubs.acked.peers = 2;
    assert_answer(t, "MULTI\r\nWAIT 5 0\r\nINCR a\r\nEXEC\r\n", "+OK\r\n" QUEUED QUEUED "*2\r\n:2\r\n:1\r\n");
    assert_int_equal(t->f.stubs.wanted.timeout_ms, 1);
    test_client_free(t);
}

/* Otherwise a client that never sends EXEC could exhaust the memory. */
static void test_transaction_size_is_limited(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer line = { 0 };
    const size_t len = 1u << 20;
    buffer_printf(&line, "*2\r\n$4\r\nECHO\r\n$%zu\r\n", len);
    memset(buffer_reserve(&line, len), 'x', len);
    line.len += len;
    buffer_text(&line, "\r\n");
    assert_answer(t, "MULTI\r\n", "+OK\r\n");
    for (int i = 0; i < 255; i++) assert_int_equal(ask(t, buffer_view(&line)).ptr[0], '+');
    assert_int_equal(ask(t, buffer_view(&line)).ptr[0], '-');
    assert_answer(t, "EXEC\r\n", ABORTED);
    buffer_release(&line);
    test_client_free(t);
}

/* Empty arguments have no bytes, but each needs a span. */
static void test_empty_arguments_count_towards_the_limit(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer line = { 0 };
    const uint32_t argc = 1u << 16;
    buffer_printf(&line, "*%u\r\n$4\r\nMGET\r\n", argc);
    for (uint32_t i = 1; i < argc; i++) buffer_text(&line, "$0\r\n\r\n");
    assert_answer(t, "MULTI\r\n", "+OK\r\n");
    for (int i = 0; i < 511; i++) assert_int_equal(ask(t, buffer_view(&line)).ptr[0], '+');
    assert_int_equal(ask(t, buffer_view(&line)).ptr[0], '-');
    assert_answer(t, "EXEC\r\n", ABORTED);
    buffer_release(&line);
    test_client_free(t);
}

/* Clients wrap each pipeline in a transaction, also for bulk imports. */
static void test_a_transaction_has_as_many_commands_as_memory_allows(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer lines = { 0 };
    buffer_text(&lines, "MULTI\r\n");
    for (int i = 0; i < 100000; i++) buffer_text(&lines, "INCR a\r\n");
    (void)ask(t, buffer_view(&lines));
    (void)ask(t, bytes_of_text("EXEC\r\n"));
    assert_answer(t, "GET a\r\n", "$6\r\n100000\r\n");
    buffer_release(&lines);
    test_client_free(t);
}

static void test_disconnect_frees_an_open_transaction(void **state)
{
    (void)state;
    const uint64_t before = allocations_live();
    struct test_client *t = test_client_new();
    assert_answer(t, "WATCH a b\r\nMULTI\r\nINCR a\r\nINCR b\r\n", "+OK\r\n+OK\r\n" QUEUED QUEUED);
    assert_true(allocations_live() > before);
    resp_session_free(t->s);
    t->s = resp_session_new(&t->f.service, &t->f.peer);
    assert_answer(t, "EXISTS a b\r\n", ":0\r\n");
    test_client_free(t);
    assert_int_equal(allocations_live(), before);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_transactions),
        cmocka_unit_test(test_resp3_replies_null_to_an_aborted_transaction),
        cmocka_unit_test(test_a_change_by_another_client_is_seen),
        cmocka_unit_test(test_exec_excludes_other_clients),
        cmocka_unit_test(test_clock_is_frozen_during_a_transaction),
        cmocka_unit_test(test_transaction_is_all_or_nothing),
        cmocka_unit_test(test_blocked_transaction_completes_during_shutdown),
        cmocka_unit_test(test_preflight_aborts_a_transaction_that_would_be_refused),
        cmocka_unit_test(test_incremental_command_suspends_and_resumes_exec),
        cmocka_unit_test(test_each_scan_in_a_transaction_yields),
        cmocka_unit_test(test_wait_in_a_transaction_reports_the_current_state),
        cmocka_unit_test(test_transaction_size_is_limited),
        cmocka_unit_test(test_empty_arguments_count_towards_the_limit),
        cmocka_unit_test(test_a_transaction_has_as_many_commands_as_memory_allows),
        cmocka_unit_test(test_disconnect_frees_an_open_transaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
