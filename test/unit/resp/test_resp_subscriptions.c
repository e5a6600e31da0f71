/* SPDX-License-Identifier: Apache-2.0 */
/* Subscriptions: confirmations, messages, and the commands allowed while subscribed. The events themselves are tested
 * in test_feed.c; test_same_as_redis.py compares all of it with Redis. */
#include "test/unit/resp/resp_client.h"

#include "keyspace/feed.h"
#include "resp/pubsub/notify.h"

#include <stdio.h>

#define NOT_ALLOWED(name)                                                                                              \
    "-ERR Can't execute '" name "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this " \
    "context\r\n"

static const struct conversation subscribing[] = {
    { "channels and patterns are counted together",
      WIRE("SUBSCRIBE a b a\r\nPSUBSCRIBE a*\r\nUNSUBSCRIBE b no\r\nUNSUBSCRIBE\r\nUNSUBSCRIBE\r\n"
           "PUNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nGET a\r\n"),
      WIRE("*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"
           "*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n"
           "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:2\r\n"
           "*3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:3\r\n"
           "*3\r\n$11\r\nunsubscribe\r\n$1\r\nb\r\n:2\r\n"
           "*3\r\n$11\r\nunsubscribe\r\n$2\r\nno\r\n:2\r\n"
           "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:1\r\n"
           "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:1\r\n"
           "*3\r\n$12\r\npunsubscribe\r\n$2\r\na*\r\n:0\r\n"
           "*3\r\n$12\r\npunsubscribe\r\n$-1\r\n:0\r\n"
           "$-1\r\n"),
      false },
    { "RESP2 refuses most commands while subscribed",
      WIRE("SUBSCRIBE a\r\nGET a\r\nCLIENT ID\r\nNONSENSE\r\nGET\r\nPING\r\nPING x\r\nHELLO 3\r\nRESET\r\nPING\r\n"),
      WIRE("*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n" NOT_ALLOWED("get")
               NOT_ALLOWED("client|id") "-ERR unknown command 'NONSENSE', with args beginning with: \r\n"
                                        "-ERR wrong number of arguments for 'get' command\r\n"
                                        "*2\r\n$4\r\npong\r\n$0\r\n\r\n"
                                        "*2\r\n$4\r\npong\r\n$1\r\nx\r\n" NOT_ALLOWED("hello") "+RESET\r\n+PONG\r\n"),
      false },
    { "PUBSUB without subscribers",
      WIRE("PUBSUB CHANNELS\r\nPUBSUB NUMSUB\r\nPUBSUB NUMSUB a b\r\nPUBSUB NUMPAT\r\nPUBLISH a b\r\n"),
      WIRE("*0\r\n*0\r\n*4\r\n$1\r\na\r\n:0\r\n$1\r\nb\r\n:0\r\n:0\r\n"
           "-ERR PUBLISH is not supported: channels carry only keyspace notifications\r\n"),
      false },
    { "the setting",
      WIRE("CONFIG SET notify-keyspace-events KEAm\r\nCONFIG GET notify-keyspace-events\r\n"
           "CONFIG SET notify-keyspace-events KQ\r\nCONFIG SET notify-keyspace-events K port 1\r\n"
           "CONFIG SET notify-keyspace-events ''\r\n"),
      WIRE("+OK\r\n*2\r\n$22\r\nnotify-keyspace-events\r\n$4\r\nAKEm\r\n"
           "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class "
           "character. Use 'Ag$lshzxeKEtmdn'.\r\n"
           "-ERR CONFIG SET failed (possibly related to argument 'port') - can't set immutable config\r\n+OK\r\n"),
      false },
};

static void test_subscriptions(void **state)
{
    (void)state;
    CONVERSE_ALL(subscribing);
}

/* RESP3 marks pushes, so all commands remain available. */
static void test_resp3_allows_commands_while_subscribed(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    (void)ask(t, bytes_of_text("HELLO 3\r\n"));
    assert_answer(t, "SUBSCRIBE a\r\nPING\r\nINCR a\r\nPUBSUB CHANNELS\r\nPUBSUB CHANNELS b*\r\nUNSUBSCRIBE b\r\n",
                  ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n+PONG\r\n:1\r\n*1\r\n$1\r\na\r\n*0\r\n"
                  ">3\r\n$11\r\nunsubscribe\r\n$1\r\nb\r\n:1\r\n");
    test_client_free(t);
}

/* Matching must not hold the channels' lock, which subscribing clients need. */
static void test_slow_channel_pattern_yields_to_other_clients(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    static char name[2000], slow[64];
    struct buffer input = { 0 };
    memset(name, 'a', sizeof name - 1);
    memset(slow, 'a', sizeof slow - 1);
    buffer_text(&input, "HELLO 3\r\nSUBSCRIBE x");
    for (uint32_t i = 0; i < 30; i++) buffer_printf(&input, " %s%u", name, i);
    buffer_text(&input, "\r\n");
    ask(t, buffer_view(&input));
    buffer_clear(&input);
    buffer_printf(&input, "PUBSUB CHANNELS *%sb\r\nPUBSUB CHANNELS ?\r\n", slow);
    struct bytes rest = buffer_view(&input);
    uint32_t slices = 0;
    buffer_clear(&t->o.out);
    while (feed_rest(t, &rest).wait) slices++;
    expect_out(t, "*0\r\n*1\r\n$1\r\nx\r\n");
    assert_true(slices >= 3);
    buffer_release(&input);
    test_client_free(t);
}

static void count_woken(void *context)
{
    ++*(uint32_t *)context;
}

struct wanted_cell {
    const char *name;
    cell_ref cell;
};

static void find_cell(void *context, const struct visit *visit)
{
    struct wanted_cell *wanted = context;
    if (bytes_equal(visit->name, bytes_of_text(wanted->name))) wanted->cell = visit->cell;
}

static void record_change(struct test_client *t, const char *name, uint32_t events)
{
    struct keyspace *k = t->f.service.keyspace;
    const uint64_t hash = keyspace_hash(k, bytes_of_text(name));
    struct read_result reading;
    struct walk walk = { 0 };
    struct wanted_cell wanted = { .name = name };
    assert_ok(keyspace_add(k, hash, bytes_of_text(name), 0, &reading));
    while (keyspace_walk(k, &walk, 1000, find_cell, &wanted)) continue;
    const struct feed_record record = { .cell = wanted.cell, .hash = (uint32_t)hash, .events = events };
    feed_note(keyspace_feed(k), &record);
}

static void expect_messages(struct test_client *t, const char *expected)
{
    uint32_t woken = 0;
    resp_session_set_wake(t->s, count_woken, &woken);
    dispatcher_deliver(t->f.service.events, 0);
    dispatcher_wake(t->f.service.events);
    assert_int_equal(woken, expected[0] != '\0');
    assert_answer(t, "", expected);
}

static void test_changes_are_delivered_by_key_by_event_and_by_pattern(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    (void)ask(t, bytes_of_text("SUBSCRIBE __keyspace@0__:a\r\n"));
    record_change(t, "a", FEED_SET);
    expect_messages(t, ""); /* notifications are disabled */
    atomic_store(&keyspace_feed(t->f.service.keyspace)->classes, 0x7ff | 1u << 11 | 1u << 12); /* KEAn */
    record_change(t, "a", FEED_SET | FEED_EXPIRE);
    record_change(t, "b", FEED_SET);
    expect_messages(t, "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:a\r\n$3\r\nset\r\n"
                       "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:a\r\n$6\r\nexpire\r\n");
    (void)ask(t, bytes_of_text("UNSUBSCRIBE\r\nSUBSCRIBE __keyevent@0__:del\r\nPSUBSCRIBE __key*:b\r\n"));
    record_change(t, "a", FEED_DEL);
    record_change(t, "b", FEED_INCRBY);
    expect_messages(t, "*3\r\n$7\r\nmessage\r\n$18\r\n__keyevent@0__:del\r\n$1\r\na\r\n"
                       "*4\r\n$8\r\npmessage\r\n$8\r\n__key*:b\r\n$16\r\n__keyspace@0__:b\r\n$6\r\nincrby\r\n");
    (void)ask(t, bytes_of_text("RESET\r\n"));
    record_change(t, "b", FEED_DEL);
    expect_messages(t, "");
    test_client_free(t);
}

static void expect_pattern_message(struct test_client *t, const char *pattern, const char *name)
{
    char text[256];
    snprintf(text, sizeof text, "*4\r\n$8\r\npmessage\r\n$%zu\r\n%s\r\n$%zu\r\n__keyspace@0__:%s\r\n$3\r\nset\r\n",
             strlen(pattern), pattern, strlen("__keyspace@0__:") + strlen(name), name);
    expect_messages(t, text);
}

static void test_a_pattern_selects_keys_whatever_its_literal_prefix(void **state)
{
    (void)state;
    static const struct {
        const char *pattern, *matching, *other;
    } cases[] = { { "__keyspace@0__:a:*", "a:", "a" },      { "__keyspace@0__:a:?", "a:1", "a:12" },
                  { "__keyspace@0__:a[12]", "a2", "a3" },   { "__keyspace@0__:a\\*", "a*", "ab" },
                  { "__keyspace@0__:ab", "ab", "abc" },     { "__keyspace@0__:*b", "ab", "ba" },
                  { "__keyspace@*__:a*", "x__:ab", "xab" }, { "__keyspace@[01]__:a*", "ab", "ba" } };
    struct test_client *t = test_client_new();
    char line[64];
    atomic_store(&keyspace_feed(t->f.service.keyspace)->classes, 0x7ff | 1u << 11); /* KAn */
    (void)ask(t, bytes_of_text("PSUBSCRIBE __keyspace@1__:a*\r\n"));
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        snprintf(line, sizeof line, "PSUBSCRIBE %s\r\n", cases[i].pattern);
        (void)ask(t, bytes_of_text(line));
        record_change(t, cases[i].other, FEED_SET);
        record_change(t, cases[i].matching, FEED_SET);
        expect_pattern_message(t, cases[i].pattern, cases[i].matching);
        snprintf(line, sizeof line, "PUNSUBSCRIBE %s\r\n", cases[i].pattern);
        (void)ask(t, bytes_of_text(line));
    }
    (void)ask(t, bytes_of_text("PSUBSCRIBE *:a *:b\r\nPUNSUBSCRIBE *:a\r\n")); /* these share the empty prefix */
    record_change(t, "b", FEED_SET);
    expect_pattern_message(t, "*:b", "b");
    test_client_free(t);
}

/* Otherwise a read-only user could exhaust the memory. */
static void test_channels_per_connection_are_limited(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    char line[4200];
    uint32_t count = 0;
    do {
        assert_true(snprintf(line, sizeof line, "SUBSCRIBE %04096u\r\n", count) > 0);
    } while (ask(t, bytes_of_text(line)).ptr[0] == '*' && ++count < 10000);
    assert_in_range(count, 7000, 8191);
    assert_int_equal(t->o.out.ptr[0], '-');
    (void)ask(t, bytes_of_text("UNSUBSCRIBE\r\n"));
    assert_int_equal(ask(t, bytes_of_text(line)).ptr[0], '*');
    test_client_free(t);
}

static void test_subscriber_that_misses_changes_is_disconnected(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    (void)ask(t, bytes_of_text("PSUBSCRIBE *\r\n"));
    for (uint32_t i = 0; i <= FEED_RECORDS; i++)
        feed_note(keyspace_feed(t->f.service.keyspace), &(struct feed_record){ .cell = 1 });
    dispatcher_deliver(t->f.service.events, 0);
    dispatcher_wake(t->f.service.events);
    assert_answer(t, "", "");
    assert_true(t->o.close);
    test_client_free(t);
}

static void test_classes_are_written_as_redis_writes_them(void **state)
{
    (void)state;
    static const char *const pairs[][2] = { { "KEA", "AKE" },  { "AKEmn", "AKEm" },   { "Kn", "nK" },
                                            { "KEA$", "AKE" }, { "EKt", "tKE" },      { "", "" },
                                            { "x$g", "g$x" },  { "g$lshzxetd", "A" }, { "mn", "nm" } };
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        uint32_t classes;
        char text[sizeof NOTIFY_LETTERS];
        assert_ok(notify_read(bytes_of_text(pairs[i][0]), &classes));
        notify_write(classes, text);
        assert_string_equal(text, pairs[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_subscriptions),
        cmocka_unit_test(test_resp3_allows_commands_while_subscribed),
        cmocka_unit_test(test_slow_channel_pattern_yields_to_other_clients),
        cmocka_unit_test(test_changes_are_delivered_by_key_by_event_and_by_pattern),
        cmocka_unit_test(test_a_pattern_selects_keys_whatever_its_literal_prefix),
        cmocka_unit_test(test_channels_per_connection_are_limited),
        cmocka_unit_test(test_subscriber_that_misses_changes_is_disconnected),
        cmocka_unit_test(test_classes_are_written_as_redis_writes_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
