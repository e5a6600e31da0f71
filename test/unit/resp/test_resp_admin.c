/* SPDX-License-Identifier: Apache-2.0 */
/* CLIENT, SLOWLOG, statistics and run-time settings. */
#include "test/unit/resp/resp_client.h"

#include <stdio.h>

static const struct conversation settings[] = {
    { "all or nothing",
      WIRE("CONFIG SET slowlog-max-len 7 slowlog-log-slower-than x\r\nCONFIG GET slowlog-max-len\r\n"
           "CONFIG SET slowlog-max-len 7 SLOWLOG-MAX-LEN 8\r\nCONFIG SET slowlog-max-len 7 notify-keyspace-events "
           "KEA\r\n"
           "CONFIG GET slowlog-max-len\r\n"),
      WIRE(
          "-ERR CONFIG SET failed (possibly related to argument 'slowlog-log-slower-than') - argument couldn't be "
          "parsed "
          "into an integer\r\n*2\r\n$15\r\nslowlog-max-len\r\n$3\r\n128\r\n-ERR CONFIG SET failed (possibly related to "
          "argument 'SLOWLOG-MAX-LEN') - duplicate parameter\r\n+OK\r\n*2\r\n$15\r\nslowlog-max-len\r\n$1\r\n7\r\n"),
      false },
    { "nothing to abort", WIRE("SHUTDOWN ABORT\r\nSHUTDOWN SAVE NOSAVE\r\nSHUTDOWN NOW\r\nPING\r\n"),
      WIRE("-ERR No shutdown in progress.\r\n-ERR syntax error\r\n"), true },
};

static void test_settings(void **state)
{
    (void)state;
    CONVERSE_ALL(settings);
}

static bool has(struct bytes text, const char *part)
{
    const size_t len = strlen(part);
    for (size_t at = 0; at + len <= text.len; at++) {
        if (memcmp(text.ptr + at, part, len) == 0) return true;
    }
    return false;
}

static void test_slowlog_threshold_zero_logs_every_command(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    assert_answer(t, "INCR a\r\nSLOWLOG LEN\r\nCONFIG SET slowlog-log-slower-than 0\r\n", ":1\r\n:0\r\n+OK\r\n");
    assert_answer(t, "INCR a\r\nSLOWLOG LEN\r\n", ":2\r\n:2\r\n"); /* CONFIG SET is the first */
    assert_answer(t, "CONFIG SET slowlog-log-slower-than -1\r\nINCR a\r\nSLOWLOG LEN\r\n", "+OK\r\n:3\r\n:3\r\n");
    struct bytes log = ask(t, bytes_of_text("SLOWLOG GET 2\r\n"));
    assert_memory_equal(log.ptr, "*2\r\n*6\r\n:2\r\n", 12); /* the latest first */
    assert_true(has(log, "*2\r\n$7\r\nSLOWLOG\r\n$3\r\nLEN\r\n$15\r\n127.0.0.1:50000\r\n$0\r\n"));
    assert_answer(t, "CONFIG SET slowlog-max-len 2\r\nSLOWLOG RESET\r\nSLOWLOG GET\r\n", "+OK\r\n+OK\r\n*0\r\n");
    test_client_free(t);
}

static void test_slowlog_truncates_long_commands(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer line = { 0 };
    buffer_text(&line, "CONFIG SET slowlog-log-slower-than 0\r\nMGET ");
    for (int i = 0; i < 200; i++) buffer_text(&line, "x");
    for (int i = 0; i < 40; i++) buffer_text(&line, " y");
    buffer_text(&line, "\r\nCONFIG SET slowlog-log-slower-than -1\r\n");
    (void)ask(t, buffer_view(&line));
    struct bytes log = ask(t, bytes_of_text("SLOWLOG GET -1\r\n"));
    assert_true(has(log, "*32\r\n$4\r\nMGET\r\n"));
    assert_true(has(log, "xxx... (72 more bytes)\r\n$1\r\ny\r\n"));
    assert_true(has(log, "$1\r\ny\r\n$23\r\n... (11 more arguments)\r\n"));
    buffer_release(&line);
    test_client_free(t);
}

static void test_slowlog_evicts_the_oldest_entry(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    assert_answer(t, "CONFIG SET slowlog-max-len 3 slowlog-log-slower-than 0\r\n", "+OK\r\n");
    for (int i = 0; i < 2000; i++) (void)ask(t, bytes_of_text("INCR a\r\n"));
    assert_answer(t, "SLOWLOG LEN\r\n", ":3\r\n");
    assert_answer(t, "CONFIG SET slowlog-max-len 1024\r\n", "+OK\r\n");
    for (int i = 0; i < 2000; i++) (void)ask(t, bytes_of_text("INCR a\r\n"));
    assert_answer(t, "SLOWLOG LEN\r\n", ":1024\r\n");
    test_client_free(t);
}

static void test_clients_are_listed_and_killed(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct peer_info peer = t->f.peer;
    struct outcome o = { 0 };
    peer.id = 9;
    struct resp_session *other = resp_session_new(&t->f.service, &peer);
    assert_non_null(other);
    resp_feed_all(other, bytes_of_text("CLIENT SETNAME worker\r\nMULTI\r\nINCR a\r\n"), &o);
    struct bytes list = ask(t, bytes_of_text("CLIENT LIST\r\n"));
    assert_true(has(list, "id=3 addr=127.0.0.1:50000 laddr=127.0.0.1:8000 fd=-1 name= age="));
    assert_true(has(list, " cmd=client|list user=default"));
    assert_true(has(list, "\nid=9 addr=127.0.0.1:50000 laddr=127.0.0.1:8000 fd=-1 name=worker age="));
    assert_true(has(list, " multi=1 qbuf="));
    assert_true(has(list, " cmd=incr user=default"));
    assert_answer(t, "CLIENT LIST ID 1 2\r\nCLIENT LIST TYPE pubsub\r\n", "$0\r\n\r\n$0\r\n\r\n");
    assert_answer(t, "CLIENT KILL ID 8\r\nCLIENT KILL 1.2.3.4:5\r\n", ":0\r\n-ERR No such client\r\n");
    assert_false(resp_session_is_killed(other));
    assert_answer(t, "CLIENT KILL TYPE normal\r\n", ":1\r\n"); /* skips the caller */
    assert_true(resp_session_is_killed(other));
    assert_false(resp_session_is_killed(t->s));
    resp_session_free(other);
    assert_answer(t, "CLIENT KILL 127.0.0.1:50000\r\nPING\r\n", "+OK\r\n");
    assert_true(t->o.close);
    buffer_release(&o.out);
    test_client_free(t);
}

static void test_commands_are_counted(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    (void)ask(t, bytes_of_text("INCR a\r\nINCR a\r\nINCR a b\r\nINCRBY a x\r\nCLIENT ID\r\nNOPE\r\nINCR a\r\n"));
    struct bytes info = ask(t, bytes_of_text("INFO commandstats\r\n"));
    assert_true(has(info, "# Commandstats\r\n"));
    assert_true(has(info, "cmdstat_incr:calls=3,usec="));
    assert_true(has(info, ",rejected_calls=1,failed_calls=0\r\ncmdstat_incrby:calls=1,usec="));
    assert_true(has(info, ",rejected_calls=0,failed_calls=1\r\n"));
    assert_true(has(info, "cmdstat_client|id:calls=1,usec="));
    assert_answer(t, "INCR\r\nHELLO 9\r\n",
                  "-ERR wrong number of arguments for 'incr' command\r\n-NOPROTO unsupported protocol version\r\n");
    assert_true(has(ask(t, bytes_of_text("INFO\r\n")),
                    "# Errorstats\r\nerrorstat_ERR:count=4\r\nerrorstat_NOPROTO:count=1\r\n"));
    assert_false(has(ask(t, bytes_of_text("INFO\r\n")), "cmdstat"));
    info = ask(t, bytes_of_text("CONFIG RESETSTAT\r\nINFO all\r\n"));
    assert_false(has(info, "cmdstat_incr"));
    assert_false(has(info, "errorstat_"));
    test_client_free(t);
}

static void test_save_waits_for_a_snapshot(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    assert_answer(t, "INCR a\r\nSAVE\r\n", ":1\r\n+OK\r\n");
    assert_int_equal(t->f.stubs.kind, ADMIN_SNAPSHOT);
    t->f.stubs.result = ADMIN_RESULT_FULL;
    assert_answer(t, "SAVE\r\n", "-ERR cannot save: no space left on the disk\r\n");
    test_client_free(t);
}

static void test_memory_usage_of_a_counter(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    assert_answer(t, "MEMORY USAGE a\r\n", "$-1\r\n");
    assert_answer(t, "INCR a\r\nMEMORY USAGE a\r\n", ":1\r\n:52\r\n");
    assert_int_equal(ask(t, bytes_of_text("EXPIRE a 100\r\nMEMORY USAGE a SAMPLES 0\r\n")).len,
                     strlen(":1\r\n:99\r\n"));
    assert_answer(t, "MEMORY USAGE a SAMPLES -1\r\nMEMORY USAGE a FOO 1\r\n",
                  "-ERR syntax error\r\n-ERR syntax error\r\n");
    test_client_free(t);
}

static void test_latency_keeps_the_worst_spike_of_each_recent_second(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    for (uint64_t second = 1; second <= 200; second++) {
        const uint64_t spikes_ms[] = { 10, 500 - second, 20 };
        for (int i = 0; i < 3; i++)
            latency_record(&t->f.service.resp->latency, LATENCY_FSYNC, second * 1000000, spikes_ms[i] * 1000);
    }
    assert_answer(t, "LATENCY LATEST\r\n", "*1\r\n*4\r\n$16\r\naof-fsync-always\r\n:200\r\n:300\r\n:499\r\n");
    static const char oldest[] = "*160\r\n*2\r\n:41\r\n:459\r\n";
    assert_memory_equal(ask(t, bytes_of_text("LATENCY HISTORY aof-fsync-always\r\n")).ptr, oldest, sizeof oldest - 1);
    test_client_free(t);
}

static void test_overflowing_monitor_gets_an_error_and_is_closed(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct resp_session *other = resp_session_new(&t->f.service, &t->f.peer);
    struct outcome o = { 0 };
    struct buffer echo = { 0 };
    struct session_result result;
    assert_answer(t, "MONITOR\r\n", "+OK\r\n");
    buffer_printf(&echo, "ECHO %060000d\r\n", 0);
    for (int i = 0; i < 150; i++) resp_session_feed(other, buffer_view(&echo), &o.out, &result);
    buffer_clear(&o.out);
    resp_session_feed(t->s, bytes_of(NULL, 0), &o.out, &result);
    assert_true(result.close);
    assert_true(bytes_equal(buffer_view(&o.out), bytes_of_text("-ERR MONITOR fell more than 8 MiB behind\r\n")));
    resp_session_free(other);
    buffer_release(&echo);
    buffer_release(&o.out);
    test_client_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_latency_keeps_the_worst_spike_of_each_recent_second),
        cmocka_unit_test(test_overflowing_monitor_gets_an_error_and_is_closed),
        cmocka_unit_test(test_settings),
        cmocka_unit_test(test_slowlog_threshold_zero_logs_every_command),
        cmocka_unit_test(test_slowlog_truncates_long_commands),
        cmocka_unit_test(test_slowlog_evicts_the_oldest_entry),
        cmocka_unit_test(test_clients_are_listed_and_killed),
        cmocka_unit_test(test_commands_are_counted),
        cmocka_unit_test(test_save_waits_for_a_snapshot),
        cmocka_unit_test(test_memory_usage_of_a_counter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
