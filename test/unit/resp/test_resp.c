/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/resp/resp_client.h"

#include <stdio.h>

#define HELLO_3                                                                                                        \
    "%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.2.4\r\n$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:3\r\n"     \
    "$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n"
#define HELLO_2                                                                                                        \
    "*14\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.2.4\r\n$5\r\nproto\r\n:2\r\n$2\r\nid\r\n:3\r\n"    \
    "$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n"

static const struct conversation framing[] = {
    { "empty line", WIRE("\r\nPING\r\n\nPING\n"), WIRE("+PONG\r\n+PONG\r\n"), false },
    { "empty arrays", WIRE("*-10\r\n*0\r\n*-1\r\nPING\r\n*0\r\n"), WIRE("+PONG\r\n"), false },
    { "array, then line, then array", WIRE("*0\r\nPING\r\n*1\r\n$4\r\nPING\r\nPING\r\n*-1\r\n*1\r\n$4\r\nping\r\n"),
      WIRE("+PONG\r\n+PONG\r\n+PONG\r\n+PONG\r\n"), false },
    { "no dollar", WIRE("*3\r\n$3\r\nSET\r\n$1\r\nx\r\nfooz\r\n"), PROTOCOL_ERROR("expected '$', got 'f'") },
    { "line end for a dollar", WIRE("*1\r\n\r\n"), PROTOCOL_ERROR("expected '$', got ' '") },
    { "negative length", WIRE("*1\r\n$-10\r\n"), PROTOCOL_ERROR("invalid bulk length") },
    { "too long an argument", WIRE("*2\r\n$4\r\nECHO\r\n$1048577\r\n"),
      PROTOCOL_ERROR("invalid bulk length: an argument has a fixed limit of 1 MiB (proto-max-bulk-len)") },
    { "length that is no number", WIRE("*1\r\n$4x\r\nPING\r\n"), PROTOCOL_ERROR("invalid bulk length") },
    { "length with a plus", WIRE("*1\r\n$+4\r\nPING\r\n"), PROTOCOL_ERROR("invalid bulk length") },
    { "length with a zero in front", WIRE("*1\r\n$04\r\nPING\r\n"), PROTOCOL_ERROR("invalid bulk length") },
    { "no length", WIRE("*1\r\n$\r\nPING\r\n"), PROTOCOL_ERROR("invalid bulk length") },
    { "length of 20 digits", WIRE("*1\r\n$18446744073709551620\r\nPING\r\n"), PROTOCOL_ERROR("invalid bulk length") },
    { "count of 20 digits", WIRE("*18446744073709551617\r\n$4\r\nPING\r\n"),
      PROTOCOL_ERROR("invalid multibulk length") },
    { "too many arguments", WIRE("*1048577\r\n"),
      PROTOCOL_ERROR("invalid multibulk length: a command has a fixed limit of 1,048,576 arguments") },
    { "count that is no number", WIRE("*a\r\n"), PROTOCOL_ERROR("invalid multibulk length") },
    { "no count", WIRE("*\r\n"), PROTOCOL_ERROR("invalid multibulk length") },
    { "minus zero", WIRE("*-0\r\n"), PROTOCOL_ERROR("invalid multibulk length") },
    { "no CR in an array", WIRE("*1\n$4\nPING\n"), PROTOCOL_ERROR("invalid multibulk length") },
    { "CR alone", WIRE("*1\r\n$4\rPING\r\n"), PROTOCOL_ERROR("invalid bulk length") },
    { "argument not ended", WIRE("*1\r\n$4\r\nPINGxx"), PROTOCOL_ERROR("invalid bulk terminator") },
    { "argument half ended", WIRE("*1\r\n$4\r\nPING\rx"), PROTOCOL_ERROR("invalid bulk terminator") },
    { "commands before a protocol error", WIRE("PING\r\nINCR a\r\n*1\r\nx"),
      WIRE("+PONG\r\n:1\r\n-ERR Protocol error: expected '$', got 'x'\r\n"), true },
    { "one reply to several protocol errors", WIRE("*x\r\n*x\r\n*x\r\n"), PROTOCOL_ERROR("invalid multibulk length") },
    { "quotes", WIRE("ECHO \"a b\\x41\\n\\q\"\r\nECHO 'it\\'s'\r\nECHO x\"y\"\r\nECHO \"\"\r\nECHO '\\n'\r\n"),
      WIRE("$6\r\na bA\nq\r\n$4\r\nit's\r\n$2\r\nxy\r\n$0\r\n\r\n$2\r\n\\n\r\n"), false },
    { "open double quote", WIRE("PING \"a\r\n"), PROTOCOL_ERROR("unbalanced quotes in request") },
    { "open single quote", WIRE("PING 'a\r\n"), PROTOCOL_ERROR("unbalanced quotes in request") },
    { "text after a quote", WIRE("PING \"a\"b\r\n"), PROTOCOL_ERROR("unbalanced quotes in request") },
    { "escape at the end", WIRE("PING \"\\\r\n"), PROTOCOL_ERROR("unbalanced quotes in request") },
    { "half an escape", WIRE("ECHO \"\\x4\"\r\nECHO \"\\xg0\"\r\n"), WIRE("$2\r\nx4\r\n$3\r\nxg0\r\n"), false },
    { "NUL in a line", WIRE("ECHO a\0b\r\n"), WIRE("$3\r\na\0b\r\n"), false },
    { "quit ends it", WIRE("QUIT\r\n*2\r\n$4\r\nINCR\r\n$1\r\na\r\n"), WIRE("+OK\r\n"), true },
    { "a browser's POST", WIRE("PING\r\nPOST / HTTP/1.1\r\nINCR a\r\n"), WIRE("+PONG\r\n"), true },
    { "a browser's header", WIRE("*1\r\n$5\r\nHOST:\r\nINCR a\r\n"), NO_REPLY, true },
};

static const struct conversation counting[] = {
    { "up and down", WIRE("INCR a\r\nincrby a 5\r\nIncrBy a -2\r\nDECR a\r\nDECRBY a 10\r\nGET a\r\nGET b\r\n"),
      WIRE(":1\r\n:6\r\n:4\r\n:3\r\n:-7\r\n$2\r\n-7\r\n$-1\r\n"), false },
    { "integer limits",
      WIRE("INCRBY a 9223372036854775807\r\nINCR a\r\nGET a\r\nDECRBY b 9223372036854775807\r\nDECR b\r\n"
           "DECR b\r\nGET b\r\nDECRBY a -9223372036854775808\r\n"),
      WIRE(":9223372036854775807\r\n" OVERFLOW "$19\r\n9223372036854775807\r\n:-9223372036854775807\r\n"
           ":-9223372036854775808\r\n" OVERFLOW "$20\r\n-9223372036854775808\r\n-ERR decrement would overflow\r\n"),
      false },
    { "not numbers",
      WIRE("INCRBY a \" 1\"\r\nINCRBY a \"1 \"\r\nINCRBY a +1\r\nINCRBY a 1.0\r\nINCRBY a 1e3\r\n"
           "INCRBY a 0x10\r\nINCRBY a 007\r\nDECRBY a -0\r\nDECRBY a \"\"\r\nDECRBY a --1\r\n"
           "DECRBY a 123456789012345678901\r\nDECRBY a 9223372036854775808\r\nGET a\r\n"),
      WIRE(NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER
               NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER NOT_A_NUMBER "$-1\r\n"),
      false },
    { "adding zero creates a counter", WIRE("INCRBY a 0\r\nEXISTS a\r\nINCR a\r\nDECRBY a 0\r\n"),
      WIRE(":0\r\n:1\r\n:1\r\n:1\r\n"), false },
    { "several at once", WIRE("INCR a\r\nINCR b\r\nMGET a x b a\r\nEXISTS a a x b\r\nDBSIZE\r\n"),
      WIRE(":1\r\n:1\r\n*4\r\n$1\r\n1\r\n$-1\r\n$1\r\n1\r\n$1\r\n1\r\n:3\r\n:2\r\n"), false },
    { "no name", WIRE("INCR \"\"\r\nGET \"\"\r\nMGET a \"\"\r\nEXISTS \"\"\r\nINCRBY \"\" 0\r\nPING\r\n"),
      WIRE(BAD_NAME BAD_NAME BAD_NAME BAD_NAME BAD_NAME "+PONG\r\n"), false },
    { "any bytes name a counter",
      WIRE("*2\r\n$4\r\nINCR\r\n$4\r\n\0\r\n\xff\r\n*2\r\n$3\r\nGET\r\n$4\r\n\0\r\n\xff\r\n"),
      WIRE(":1\r\n$1\r\n1\r\n"), false },
    { "arity", WIRE("INCR\r\nINCR a b\r\nGET\r\nINCRBY a\r\nMGET\r\nPING a b\r\n"),
      WIRE(
          "-ERR wrong number of arguments for 'incr' command\r\n-ERR wrong number of arguments for 'incr' command\r\n"
          "-ERR wrong number of arguments for 'get' command\r\n-ERR wrong number of arguments for 'incrby' command\r\n"
          "-ERR wrong number of arguments for 'mget' command\r\n-ERR wrong number of arguments for 'ping' command\r\n"),
      false },
    { "unknown", WIRE("SETX a 'b\"c'\r\n*2\r\n$8\r\nfoo\r\nbar\r\n$1\r\n\n\r\n\"\"\r\n"),
      WIRE("-ERR unknown command 'SETX', with args beginning with: 'a' 'b\"c' \r\n"
           "-ERR unknown command 'foo  bar', with args beginning with: ' ' \r\n"
           "-ERR unknown command '', with args beginning with: \r\n"),
      false },
};

static const struct conversation connecting[] = {
    { "hello 3", WIRE("HELLO 3\r\nGET x\r\nMGET x\r\nHELLO 2\r\nGET x\r\n"),
      WIRE(HELLO_3 "_\r\n*1\r\n_\r\n" HELLO_2 "$-1\r\n"), false },
    { "hello without a version", WIRE("HELLO\r\n"), WIRE(HELLO_2), false },
    { "a refused hello changes nothing",
      WIRE("HELLO 4\r\nHELLO abc\r\nHELLO 3 AUTH u\r\nHELLO 3 FOO\r\nHELLO 3 AUTH u p\r\nHELLO 3 SETNAME 'a b'\r\n"
           "GET x\r\nCLIENT GETNAME\r\n"),
      WIRE("-NOPROTO unsupported protocol version\r\n-ERR Protocol version is not an integer or out of range\r\n"
           "-ERR Syntax error in HELLO option 'AUTH'\r\n-ERR Syntax error in HELLO option 'FOO'\r\n"
           "-WRONGPASS invalid username-password pair or user is disabled.\r\n"
           "-ERR Client names cannot contain spaces, newlines or special characters.\r\n$-1\r\n$-1\r\n"),
      false },
    { "hello with all options",
      WIRE("HELLO 3 AUTH default x SETNAME me\r\nCLIENT GETNAME\r\nRESET\r\nCLIENT GETNAME\r\n"),
      WIRE(HELLO_3 "$2\r\nme\r\n+RESET\r\n$-1\r\n"), false },
    { "names",
      WIRE("CLIENT SETNAME a\r\nCLIENT GETNAME\r\nCLIENT SETNAME \"\"\r\nCLIENT GETNAME\r\nCLIENT ID\r\n"
           "CLIENT SETINFO LIB-NAME x\r\nCLIENT SETINFO lib-ver 1\r\nCLIENT SETINFO FOO x\r\n"),
      WIRE("+OK\r\n$1\r\na\r\n+OK\r\n$-1\r\n:3\r\n+OK\r\n+OK\r\n-ERR Unrecognized option 'FOO'\r\n"), false },
    { "subcommands", WIRE("CLIENT\r\nCLIENT FOO\r\nCLIENT ID x\r\nCLIENT NO-EVICT on\r\nCLIENT NO-TOUCH x\r\n"),
      WIRE("-ERR wrong number of arguments for 'client' command\r\n"
           "-ERR unknown subcommand 'FOO'. Try CLIENT HELP.\r\n"
           "-ERR wrong number of arguments for 'client|id' command\r\n+OK\r\n-ERR syntax error\r\n"),
      false },
    { "auth", WIRE("AUTH p\r\nAUTH default p\r\nAUTH u p\r\nAUTH a b c\r\n"),
      WIRE("-ERR AUTH <password> called without any password configured for the default user. Are you sure your "
           "configuration is correct?\r\n+OK\r\n-WRONGPASS invalid username-password pair or user is disabled.\r\n"
           "-ERR syntax error\r\n"),
      false },
    { "select", WIRE("SELECT 0\r\nSELECT 16\r\nSELECT -1\r\nSELECT x\r\n"),
      WIRE("+OK\r\n-ERR DB index is out of range\r\n-ERR DB index is out of range\r\n" NOT_A_NUMBER), false },
    { "replies off",
      WIRE("CLIENT REPLY OFF\r\nINCR a\r\nFOO\r\nCLIENT REPLY SKIP\r\nINCR a\r\nCLIENT REPLY ON\r\n"
           "GET a\r\n"),
      WIRE("+OK\r\n$1\r\n2\r\n"), false },
    { "a reset skipped, and one that turns replies on",
      WIRE("CLIENT REPLY SKIP\r\nRESET\r\nCLIENT REPLY OFF\r\nRESET\r\n"), WIRE("+RESET\r\n"), false },
    { "replies off hides QUEUED and errors, but not pushes",
      WIRE("CLIENT REPLY OFF\r\nMULTI\r\nSUBSCRIBE a\r\nDISCARD\r\nSUBSCRIBE\r\nSUBSCRIBE a\r\n"),
      WIRE("*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"), false },
    { "one reply skipped", WIRE("CLIENT REPLY SKIP\r\nINCR a\r\nINCR a\r\nCLIENT REPLY x\r\n"),
      WIRE(":2\r\n-ERR syntax error\r\n"), false },
    { "quit with replies off", WIRE("CLIENT REPLY OFF\r\nQUIT\r\n"), NO_REPLY, true },
    { "commands without an effect", WIRE("READONLY\r\nREADWRITE\r\nECHO x\r\nTIME\r\n"),
      WIRE("+OK\r\n+OK\r\n$1\r\nx\r\n*2\r\n$10\r\n1795394852\r\n$6\r\n186623\r\n"), false },
};

static const struct conversation administering[] = {
    { "settings that benchmarks read",
      WIRE("CONFIG GET save\r\nCONFIG GET appendonly\r\nHELLO 3\r\nCONFIG GET save\r\n"),
      WIRE("*2\r\n$4\r\nsave\r\n$0\r\n\r\n*2\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n" HELLO_3
           "%1\r\n$4\r\nsave\r\n$0\r\n\r\n"),
      false },
    { "several patterns", WIRE("CONFIG GET d?tabases MAXCL* [m-p]axmemory nope\r\nCONFIG GET nope\r\n"),
      WIRE("*6\r\n$9\r\ndatabases\r\n$2\r\n16\r\n$10\r\nmaxclients\r\n$5\r\n10000\r\n$9\r\nmaxmemory\r\n$1\r\n0\r\n"
           "*0\r\n"),
      false },
    { "immutable settings",
      WIRE("CONFIG SET port 1\r\nCONFIG SET foo 1\r\nCONFIG SET port 1 foo\r\nCONFIG REWRITE\r\n"),
      WIRE("-ERR CONFIG SET failed (possibly related to argument 'port') - can't set immutable config\r\n"
           "-ERR Unknown option or number of arguments for CONFIG SET - 'foo'\r\n"
           "-ERR syntax error\r\n"
           "-ERR The server is running without a config file\r\n"),
      false },
    { "keys of a command",
      WIRE("COMMAND GETKEYS incrby a 1\r\nCOMMAND GETKEYS mget a b\r\nCOMMAND GETKEYS ping x\r\n"
           "COMMAND GETKEYS nope x\r\nCOMMAND GETKEYS get a b\r\n"),
      WIRE("*1\r\n$1\r\na\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n-ERR The command has no key arguments\r\n"
           "-ERR Invalid command specified\r\n-ERR Invalid number of arguments specified for command\r\n"),
      false },
    { "list",
      WIRE("COMMAND LIST FILTERBY PATTERN *cr*y\r\nCOMMAND LIST FILTERBY ACLCAT transaction\r\n"
           "COMMAND LIST FILTERBY MODULE x\r\nCOMMAND LIST FILTERBY x y\r\n"),
      WIRE("*4\r\n$6\r\ndecrby\r\n$7\r\nhincrby\r\n$6\r\nincrby\r\n$7\r\nzincrby\r\n"
           "*5\r\n$7\r\ndiscard\r\n$4\r\nexec\r\n$5\r\nmulti\r\n$7\r\nunwatch\r\n$5\r\nwatch\r\n"
           "*0\r\n-ERR syntax error\r\n"),
      false },
    { "command info", WIRE("COMMAND INFO incr nope\r\n"),
      WIRE(
          "*2\r\n*10\r\n$4\r\nincr\r\n:2\r\n*3\r\n+write\r\n+denyoom\r\n+fast\r\n:1\r\n:1\r\n:1\r\n*3\r\n+@write\r\n"
          "+@string\r\n+@fast\r\n*0\r\n*1\r\n*6\r\n$5\r\nflags\r\n*3\r\n+RW\r\n+access\r\n+update\r\n$12\r\n"
          "begin_search\r\n*4\r\n$4\r\ntype\r\n$5\r\nindex\r\n$4\r\nspec\r\n*2\r\n$5\r\nindex\r\n:1\r\n$9\r\n"
          "find_keys\r\n*4\r\n$4\r\ntype\r\n$5\r\nrange\r\n$4\r\nspec\r\n*6\r\n$7\r\nlastkey\r\n:0\r\n$7\r\nkeystep\r\n"
          ":1\r\n$5\r\nlimit\r\n:0\r\n*0\r\n$-1\r\n"),
      false },
    { "peers", WIRE("QUIPU.PEERS\r\nquipu.join localhost:8009\r\nQUIPU.JOIN x\r\n"),
      WIRE("*1\r\n$14\r\nlocalhost:8001\r\n*1\r\n$14\r\nlocalhost:8001\r\n"
           "-ERR invalid address 'x', expected host:port\r\n"),
      false },
    { "forget and leave",
      WIRE("QUIPU.FORGET localhost:8002\r\nquipu.leave\r\nINCR a\r\nQUIPU.FORGET\r\n"
           "CLIENT REPLY SKIP\r\nQUIPU.LEAVE\r\nQUIPU.LEAVE x\r\nQUIT\r\nPING\r\n"),
      WIRE("+OK\r\n+OK\r\n:1\r\n-ERR wrong number of arguments for 'quipu.forget' command\r\n"
           "-ERR wrong number of arguments for 'quipu.leave' command\r\n+OK\r\n"),
      true },
    { "protocol error after an admin request", WIRE("QUIPU.FORGET x:1\r\n*1\r\n+\r\n"),
      WIRE("+OK\r\n-ERR Protocol error: expected '$', got '+'\r\n"), true },
};

static void test_framing_is_independent_of_read_boundaries(void **state)
{
    (void)state;
    CONVERSE_ALL(framing);
}

static void test_counters_answer_as_redis_does(void **state)
{
    (void)state;
    CONVERSE_ALL(counting);
}

static void test_connection_commands_match_redis(void **state)
{
    (void)state;
    CONVERSE_ALL(connecting);
}

static void test_admin_commands_match_redis(void **state)
{
    (void)state;
    CONVERSE_ALL(administering);
}

/* --- Admin requests --- */

static uint32_t woken;

static void note_wake(void *context)
{
    (void)context;
    woken++;
}

static void test_pipeline_waits_for_an_admin_request(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct bytes input = bytes_of_text("INCR a\r\nQUIPU.FORGET x:1\r\nINCR a\r\nQUIPU.LEAVE\r\n");
    t->f.stubs.waits = true;
    woken = 0;
    resp_session_set_wake(t->s, note_wake, NULL);
    assert_true(feed_rest(t, &input).wait);
    expect_out(t, ":1\r\n");
    assert_int_equal(t->f.stubs.kind, ADMIN_FORGET);
    assert_string_equal(t->f.stubs.name, "x:1");
    struct session_result early = feed_rest(t, &input);
    assert_true(early.wait && early.consumed == 0 && !early.close);
    t->f.stubs.done(t->f.stubs.context, ADMIN_RESULT_REACHABLE);
    assert_int_equal(woken, 1);
    assert_true(feed_rest(t, &input).wait); /* for QUIPU.LEAVE */
    expect_out(t, ":1\r\n-ERR this member is still reachable; stop it first, or use leave on it\r\n:2\r\n");
    assert_int_equal(t->f.stubs.kind, ADMIN_LEAVE);
    assert_int_equal(input.len, 0);
    buffer_clear(&t->o.out);
    t->f.stubs.done(t->f.stubs.context, ADMIN_RESULT_DONE);
    assert_false(feed_rest(t, &input).wait); /* only the reply is left */
    expect_out(t, "+OK\r\n");
    test_client_free(t);
}

static void test_disconnect_cancels_a_pending_admin_request(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct bytes input =
        bytes_of_text("CLIENT REPLY OFF\r\nQUIPU.FORGET x:1\r\nCLIENT REPLY ON\r\nQUIPU.FORGET y:1\r\n");
    t->f.stubs.waits = true;
    assert_true(feed_rest(t, &input).wait);
    t->f.stubs.done(t->f.stubs.context, ADMIN_RESULT_UNKNOWN);
    assert_true(feed_rest(t, &input).wait);
    expect_out(t, "+OK\r\n"); /* from REPLY ON; the other reply was suppressed */
    uint32_t cancelled = t->f.stubs.cancelled;
    resp_session_free(t->s);
    t->s = NULL;
    assert_int_equal(t->f.stubs.cancelled, cancelled + 1);
    test_client_free(t);
}

/* --- Limits --- */

static void put_argument(struct buffer *out, char letter, size_t len)
{
    buffer_printf(out, "$%zu\r\n", len);
    uint8_t *room = buffer_reserve(out, len + 2);
    assert_non_null(room);
    memset(room, letter, len);
    memcpy(room + len, "\r\n", 2);
    out->len += len + 2;
}

static void test_a_line_may_be_64_kib_long_and_no_longer(void **state)
{
    (void)state;
    static char line[65536 + 2];
    struct test_client *t = test_client_new();
    memset(line, ' ', sizeof line);
    memcpy(line, "PING", 4);
    line[65536] = '\n';
    assert_true(bytes_equal(ask(t, bytes_of(line, 65537)), bytes_of_text("+PONG\r\n")));
    memcpy(line + 65536, "\r\n", 2);
    assert_true(bytes_equal(ask(t, bytes_of(line, sizeof line)), bytes_of_text("+PONG\r\n")));
    line[65536] = ' ';
    assert_true(bytes_equal(ask(t, bytes_of(line, sizeof line)),
                            bytes_of_text("-ERR Protocol error: too big inline request\r\n")));
    assert_true(t->o.close);
    test_client_free(t);
}

static void test_1_mib_argument_parses_byte_by_byte_in_linear_time(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer input = { 0 };
    buffer_text(&input, "*3\r\n$4\r\nECHO\r\n"); /* wrong arity, but valid framing */
    put_argument(&input, 'x', 1u << 20);
    put_argument(&input, 'y', 1u << 19);
    size_t consumed = 0;
    for (size_t len = 1; len <= input.len; len++) { /* rescanning 1 MiB in each call would take too long */
        struct session_result result;
        resp_session_feed(t->s, bytes_of(input.ptr + consumed, len - consumed), &t->o.out, &result);
        assert_false(result.close);
        consumed += result.consumed;
    }
    assert_int_equal(consumed, input.len);
    assert_true(
        bytes_equal(buffer_view(&t->o.out), bytes_of_text("-ERR wrong number of arguments for 'echo' command\r\n")));
    buffer_release(&input);
    test_client_free(t);
}

static void test_65536_arguments_parse_byte_by_byte(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer input = { 0 };
    buffer_text(&input, "*65536\r\n$6\r\nexists\r\n");
    for (int i = 0; i < 65535; i++) buffer_text(&input, "$1\r\na\r\n");
    assert_answer(t, "INCR a\r\n", ":1\r\n");
    buffer_clear(&t->o.out);
    for (size_t len = 1; len <= input.len; len++) {
        struct session_result result;
        resp_session_feed(t->s, bytes_of(input.ptr, len), &t->o.out, &result);
        assert_int_equal(result.consumed, len == input.len ? len : 0);
    }
    assert_true(bytes_equal(buffer_view(&t->o.out), bytes_of_text(":65535\r\n")));
    buffer_release(&input);
    test_client_free(t);
}

static void test_oversized_command_is_refused_before_it_is_complete(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer input = { 0 };
    buffer_text(&input, "*65536\r\n");
    for (int i = 0; i < 128; i++) put_argument(&input, 'x', 1u << 20);
    struct session_result result;
    resp_session_feed(t->s, buffer_view(&input), &t->o.out, &result);
    assert_true(result.close);
    assert_true(
        bytes_equal(buffer_view(&t->o.out),
                    bytes_of_text("-ERR Protocol error: too big request: a command has a fixed limit of 128 MiB\r\n")));
    buffer_release(&input);
    test_client_free(t);
}

static void test_a_name_may_be_1024_bytes_long(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer input = { 0 };
    for (size_t len = 1024; len <= 1025; len++) {
        buffer_text(&input, "*2\r\n$4\r\nINCR\r\n");
        put_argument(&input, 'n', len);
        buffer_text(&input, "*3\r\n$4\r\nMGET\r\n$1\r\na\r\n");
        put_argument(&input, 'n', len);
    }
    assert_true(
        bytes_equal(ask(t, buffer_view(&input)), bytes_of_text(":1\r\n*2\r\n$-1\r\n$1\r\n1\r\n" BAD_NAME BAD_NAME)));
    buffer_release(&input);
    test_client_free(t);
}

static void test_errors_quote_128_bytes_without_line_breaks(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer input = { 0 }, expected = { 0 };
    buffer_text(&input, "*4\r\n");
    put_argument(&input, 'c', 1000000);
    buffer_text(&input, "$3\r\nx\r\n\r\n");
    put_argument(&input, 'a', 100);
    put_argument(&input, 'b', 100);
    buffer_printf(
        &expected, "-ERR unknown command '%.*s', with args beginning with: 'x  ' '%.*s' '%.*s' \r\n", 128,
        "cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc"
        "cccccccccccccccccccccccccccc",
        100, "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
        128 - 6 - 103, "bbbbbbbbbbbbbbbbbbbbbbbbb");
    assert_true(bytes_equal(ask(t, buffer_view(&input)), buffer_view(&expected)));
    buffer_release(&input);
    buffer_release(&expected);
    test_client_free(t);
}

static void test_output_per_feed_is_bounded(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct buffer input = { 0 };
    for (int i = 0; i < 1000; i++) buffer_text(&input, "COMMAND\r\n*1\r\n$7\r\nCOMMAND\r\n");
    buffer_text(&input, "INCR a\r\n*x\r\n");
    size_t fed = 0;
    bool closed = false;
    for (int calls = 0; !closed; calls++) {
        assert_true(calls < 10000);
        struct session_result result;
        resp_session_feed(t->s, bytes_of(input.ptr + fed, input.len - fed), &t->o.out, &result);
        fed += result.consumed;
        closed = result.close;
        assert_in_range(t->o.out.len, 1, 300 * 1024);
        if (!closed) buffer_clear(&t->o.out);
    }
    const char end[] = ":1\r\n-ERR Protocol error: invalid multibulk length\r\n";
    assert_true(t->o.out.len >= sizeof end - 1);
    assert_memory_equal(t->o.out.ptr + t->o.out.len - (sizeof end - 1), end, sizeof end - 1);
    assert_int_equal(stats_get(&t->f.stats, STAT_resp_commands), 2001);
    buffer_release(&input);
    test_client_free(t);
}

/* --- Waiting for commits, and refused writes --- */

static void test_replies_that_show_a_change_wait_for_its_commit(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    ask(t, bytes_of_text("PING\r\nGET a\r\n"));
    assert_int_equal(t->o.wait_commit, 0);
    ask(t, bytes_of_text("PING\r\nINCR a\r\nPING\r\n"));
    assert_int_equal(t->o.wait_commit, 1);
    ask(t, bytes_of_text("GET a\r\n"));
    assert_int_equal(t->o.wait_commit, 1);
    ask(t, bytes_of_text("MGET x a\r\n"));
    assert_int_equal(t->o.wait_commit, 1);
    ask(t, bytes_of_text("EXISTS a\r\n"));
    assert_int_equal(t->o.wait_commit, 1);
    ask(t, bytes_of_text("INCRBY a 9223372036854775807\r\n"));
    assert_int_equal(t->o.wait_commit, 1);
    ask(t, bytes_of_text("GET x\r\n"));
    assert_int_equal(t->o.wait_commit, 0);
    ask(t, bytes_of_text("CLIENT REPLY SKIP\r\nGET a\r\n"));
    assert_int_equal(t->o.wait_commit, 0);
    test_client_free(t);
}

static void test_refused_writes_give_a_reason_and_reads_continue(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    assert_answer(t, "INCR a\r\n", ":1\r\n");
    keyspace_refuse_writes(t->f.service.keyspace, ERR_FULL);
    assert_answer(t, "INCR a\r\nGET a\r\n",
                  "-MISCONF Errors writing to the AOF file: No space left on device. Writes are refused while reads go "
                  "on.\r\n$1\r\n1\r\n");
    keyspace_refuse_writes(t->f.service.keyspace, ERR_CLOSED);
    assert_answer(t, "INCR a\r\nGET a\r\n", "-ERR Server is shutting down, writes are refused.\r\n$1\r\n1\r\n");
    keyspace_refuse_writes(t->f.service.keyspace, ERR_NOMEM);
    assert_answer(t, "INCR b\r\n", "-OOM command not allowed when used memory > 'maxmemory'.\r\n");
    keyspace_refuse_writes(t->f.service.keyspace, ERR_OK);
    assert_answer(t, "INCR a\r\n", ":2\r\n");
    test_client_free(t);
}

static void test_statistics_count_commands_and_errors(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    ask(t, bytes_of_text("INCR a\r\nDECRBY a 2\r\nINCRBY a 0\r\nGET a\r\nMGET a b\r\nFOO\r\nINCR\r\n*x\r\n"));
    assert_int_equal(stats_get(&t->f.stats, STAT_resp_commands), 7);
    assert_int_equal(stats_get(&t->f.stats, STAT_increments), 3);
    assert_int_equal(stats_get(&t->f.stats, STAT_reads), 3);
    assert_int_equal(stats_get(&t->f.stats, STAT_resp_errors), 2);
    assert_int_equal(stats_get(&t->f.stats, STAT_protocol_errors), 1);
    test_client_free(t);
}

static enum err session_scenario(void *context)
{
    struct resp_fixture *f = context;
    struct resp_session *s = resp_session_new(&f->service, &f->peer);
    if (!s) return ERR_NOMEM;
    struct outcome o = { 0 };
    const char commands[] =
        "CLIENT SETNAME me\r\n*2\r\n$4\r\nECHO\r\n$1\r\na\r\nINFO\r\nCLIENT INFO\r\n*2\r\n$3\r\nGET";
    resp_feed_all(s, bytes_of_text(commands), &o);
    const char oom[] = "-OOM";
    bool refused = o.out.len >= 4 && memcmp(o.out.ptr, oom, 4) == 0;
    enum err err = o.out.failed || refused ? ERR_NOMEM : ERR_OK;
    assert_int_equal(o.close, o.out.failed);
    resp_session_free(s);
    buffer_release(&o.out);
    return err;
}

static void test_a_session_survives_a_lack_of_memory_at_any_point(void **state)
{
    (void)state;
    struct resp_fixture f;
    resp_fixture_init(&f);
    assert_true(each_allocation_fails(session_scenario, &f) > 3);
    resp_fixture_release(&f);
}

/* --- Reply structure, checked by an independent RESP reader --- */

/* Skips one value, and returns the position after it. */
static const uint8_t *skip_value(const uint8_t *at, const uint8_t *end)
{
    const uint8_t *line = memchr(at, '\n', (size_t)(end - at));
    assert_non_null(line);
    long n = strtol((const char *)at + 1, NULL, 10);
    const uint8_t type = *at;
    at = line + 1;
    switch (type) {
    case '+':
    case '-':
    case ':':
    case '_':
    case ',':
    case '#':
        return at;
    case '$':
    case '=':
        if (n < 0) return at;
        assert_true(end - at >= n + 2 && at[n] == '\r' && at[n + 1] == '\n');
        return at + n + 2;
    case '%':
        n *= 2;
        break;
    case '*':
    case '~':
        break;
    default:
        fail_msg("type %c", type);
    }
    for (long i = 0; i < n; i++) at = skip_value(at, end);
    return at;
}

static void test_replies_are_well_formed_in_both_versions(void **state)
{
    (void)state;
    static const char *const commands[] = {
        "COMMAND\r\n",
        "COMMAND INFO\r\n",
        "COMMAND DOCS\r\n",
        "COMMAND DOCS get nope client|id config\r\n",
        "COMMAND INFO client|id client nope exists\r\n",
        "COMMAND LIST\r\n",
        "COMMAND HELP\r\n",
        "CLIENT HELP\r\n",
        "CONFIG HELP\r\n",
        "INFO\r\n",
        "INFO all\r\n",
        "INFO nope\r\n",
        "INFO server CPU\r\n",
        "CLIENT INFO\r\n",
        "CONFIG GET *\r\n",
        "QUIPU.CLUSTER\r\n",
        "QUIPU.PEERS\r\n",
        "MGET a b\r\n",
        "TIME\r\n",
    };
    struct test_client *t = test_client_new();
    for (int version = 2; version <= 3; version++) {
        ask(t, bytes_of_text(version == 2 ? "HELLO 2\r\n" : "HELLO 3\r\n"));
        for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
            struct bytes answer = ask(t, bytes_of_text(commands[i]));
            assert_true(answer.len > 0 && answer.ptr[0] != '-');
            assert_ptr_equal(skip_value(answer.ptr, answer.ptr + answer.len), answer.ptr + answer.len);
        }
    }
    test_client_free(t);
}

static bool contains(struct bytes text, const char *part)
{
    size_t len = strlen(part);
    for (size_t at = 0; at + len <= text.len; at++) {
        if (memcmp(text.ptr + at, part, len) == 0) return true;
    }
    return false;
}

static void test_the_cluster_is_shown_as_a_map(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    ask(t, bytes_of_text("HELLO 3\r\n"));
    struct bytes answer = ask(t, bytes_of_text("QUIPU.CLUSTER\r\n"));
    const char start[] = "%6\r\n$4\r\nnode\r\n$14\r\nlocalhost:8000\r\n$7\r\nreplica\r\n$32\r\n"
                         "ab010000000000000000000000000000\r\n$7\r\ncluster\r\n$5\r\nquipu\r\n"
                         "$14\r\nclock_ahead_ms\r\n:0\r\n$5\r\nclock\r\n$2\r\nok\r\n$7\r\nmembers\r\n*3\r\n";
    assert_true(answer.len > sizeof start);
    assert_memory_equal(answer.ptr, start, sizeof start - 1);
    assert_true(contains(answer, "$6\r\nrtt_ms\r\n,1.250\r\n"));
    test_client_free(t);
}

static void test_info_has_the_fields_that_clients_read(void **state)
{
    (void)state;
    static const char *const fields[] = {
        "# Server\r\nredis_version:7.2.4\r\nquipu_version:0.1.0\r\n",
        "loading:0\r\n",
        "role:master\r\n",
        "connected_clients:1\r\n",
        "used_memory:3145728\r\nused_memory_human:3.00M\r\n",
        "used_cpu_user:1.500000\r\n",
        "db0:keys=2,expires=0,avg_ttl=0\r\n",
        "blocked_clients:0\r\n",
        "master_repl_offset:0\r\n",
        "quipu_peers:1\r\n",
        "rdb_last_save_time:1795394852\r\nrdb_last_bgsave_status:ok\r\n",
        "pubsub_channels:0\r\npubsub_patterns:0\r\n",
    };
    struct test_client *t = test_client_new();
    assert_answer(t, "INCR a\r\nINCR b\r\n", ":1\r\n:1\r\n");
    struct bytes answer = ask(t, bytes_of_text("INFO\r\n"));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (!contains(answer, fields[i])) fail_msg("no %s", fields[i]);
    }
    assert_answer(t, "INFO KeySpace keyspace\r\n", "$44\r\n# Keyspace\r\ndb0:keys=2,expires=0,avg_ttl=0\r\n\r\n");
    test_client_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_framing_is_independent_of_read_boundaries),
        cmocka_unit_test(test_counters_answer_as_redis_does),
        cmocka_unit_test(test_connection_commands_match_redis),
        cmocka_unit_test(test_admin_commands_match_redis),
        cmocka_unit_test(test_pipeline_waits_for_an_admin_request),
        cmocka_unit_test(test_disconnect_cancels_a_pending_admin_request),
        cmocka_unit_test(test_a_line_may_be_64_kib_long_and_no_longer),
        cmocka_unit_test(test_1_mib_argument_parses_byte_by_byte_in_linear_time),
        cmocka_unit_test(test_65536_arguments_parse_byte_by_byte),
        cmocka_unit_test(test_oversized_command_is_refused_before_it_is_complete),
        cmocka_unit_test(test_a_name_may_be_1024_bytes_long),
        cmocka_unit_test(test_errors_quote_128_bytes_without_line_breaks),
        cmocka_unit_test(test_output_per_feed_is_bounded),
        cmocka_unit_test(test_replies_that_show_a_change_wait_for_its_commit),
        cmocka_unit_test(test_refused_writes_give_a_reason_and_reads_continue),
        cmocka_unit_test(test_statistics_count_commands_and_errors),
        cmocka_unit_test(test_a_session_survives_a_lack_of_memory_at_any_point),
        cmocka_unit_test(test_replies_are_well_formed_in_both_versions),
        cmocka_unit_test(test_the_cluster_is_shown_as_a_map),
        cmocka_unit_test(test_info_has_the_fields_that_clients_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
