/* SPDX-License-Identifier: Apache-2.0 */
/* One commit takes all that a command writes. Run it under ThreadSanitizer too. */
#include "test/unit/keyspace/keyspace_fixture.h"
#include "test/unit/resp/resp_client.h"

#include "keyspace/section.h"
#include "resp/table.h"

#include <pthread.h>
#include <sched.h>
#include <stdio.h>

#define MEMBERS 200u /* several slices of a commit */
#define COMMITS 100u

/* A client on another thread. */
struct worker {
    struct test_client *client;
    struct fixture disk;
    pthread_t thread;
    const char *text;
    atomic_bool is_done, should_stop;
};

static void worker_init(struct worker *w, const char *text)
{
    struct test_client *t = test_client_new();
    *w = (struct worker){ .client = t, .disk = { t->f.replicas, t->f.service.keyspace, 0, 0 }, .text = text };
}

static void run(struct worker *w, struct bytes input)
{
    struct outcome outcome = { 0 };
    struct resp_session *s = resp_session_new(&w->client->f.service, &w->client->f.peer);
    resp_feed_all(s, input, &outcome);
    REQUIRE(outcome.consumed == input.len && !memchr(outcome.out.ptr, '-', outcome.out.len));
    buffer_release(&outcome.out);
    resp_session_free(s);
}

/* --- Several keys --- */

#define STRINGS "MSET a 1 b 2\r\n"
#define SETS "SADD a x y\r\nSADD b y z\r\n"
#define SORTED_SETS "ZADD a 1 x 2 y\r\nZADD b 3 y 4 z\r\n"

static const struct {
    const char *name, *before, *command;
} cases[] = {
    { "copy", SETS, "COPY a b REPLACE\r\n" },
    { "del", STRINGS, "DEL a b\r\n" },
    { "exec", STRINGS, "MULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n" },
    { "mset", STRINGS, "MSET a 3 b 4\r\n" },
    { "msetnx", "SET c 1\r\n", "MSETNX a 3 b 4\r\n" },
    { "pfmerge", "PFADD a x\r\nPFADD b y\r\n", "PFMERGE a b\r\n" },
    { "rename", SETS, "RENAME a b\r\n" },
    { "renamenx", "SET a 1\r\n", "RENAMENX a b\r\n" },
    { "sdiffstore", SETS, "SDIFFSTORE a a b\r\n" },
    { "sinterstore", SETS, "SINTERSTORE a a b\r\n" },
    { "smove", SETS, "SMOVE a b x\r\n" },
    { "sunionstore", SETS, "SUNIONSTORE a a b\r\n" },
    { "unlink", SETS, "UNLINK a b\r\n" },
    { "zdiffstore", SORTED_SETS, "ZDIFFSTORE a 2 a b\r\n" },
    { "zinterstore", SORTED_SETS, "ZINTERSTORE a 2 a b\r\n" },
    { "zrangestore", SORTED_SETS, "ZRANGESTORE a b 0 1\r\n" },
    { "zunionstore", SORTED_SETS, "ZUNIONSTORE a 2 a b\r\n" },
};
#define CASES (sizeof cases / sizeof *cases)

static void test_every_command_that_writes_and_names_several_keys_has_a_case(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < command_table_count(); i++) {
        const struct command *c = command_table_at(i);
        bool has_case = false;
        for (size_t k = 0; k < CASES; k++) has_case |= strcmp(cases[k].name, c->name) == 0;
        if (c->flags & COMMAND_WRITE && (c->key_first != c->key_last || command_counts_keys(c)) && !has_case)
            fail_msg("%s has no case", c->name);
    }
}

static void *run_once(void *worker)
{
    struct worker *w = worker;
    run(w, bytes_of_text(w->text));
    atomic_store(&w->is_done, true);
    return NULL;
}

static bool has_waiter(struct gate *g)
{
    spinlock_take(&g->lock);
    const bool has = g->waiting > 0;
    spinlock_give(&g->lock);
    return has;
}

static bool commit_spans_stripes(struct fixture *disk)
{
    struct commit c;
    assert_ok(commit_take(disk, &c));
    const bool spans = c.batch.items[0].cell >> 32 != c.batch.items[c.batch.count - 1].cell >> 32;
    commit_publish(disk, &c);
    return spans;
}

static void test_a_command_waits_for_a_commit_unless_it_writes_one_stripe(void **state)
{
    (void)state;
    for (size_t i = 0; i < CASES; i++) {
        struct worker w;
        worker_init(&w, cases[i].command);
        struct gate *gate = keyspace_commit_gate(w.disk.keyspace);
        run(&w, bytes_of_text(cases[i].before));
        const bool has_two_stripes = commit_spans_stripes(&w.disk);
        assert_true(has_two_stripes || !strstr(cases[i].before, " b "));
        assert_true(gate_close(gate));
        assert_int_equal(pthread_create(&w.thread, NULL, run_once, &w), 0);
        while (!atomic_load(&w.is_done) && !has_waiter(gate)) sched_yield();
        const bool waits = has_waiter(gate);
        assert_int_equal(keyspace_is_dirty(w.disk.keyspace), !waits);
        gate_open(gate);
        assert_int_equal(pthread_join(w.thread, NULL), 0);
        if (commit_spans_stripes(&w.disk) && !waits) fail_msg("a commit can split %s", cases[i].name);
        assert_true(gate_close(gate)); /* the command has left it */
        test_client_free(w.client);
    }
}

/* --- Several members --- */

/* Each command gives all members a new value. */
static void *write_members(void *worker)
{
    struct worker *w = worker;
    const bool is_hash = strcmp(w->text, "HSET") == 0;
    for (uint32_t value = 1; !atomic_load(&w->should_stop); value++) {
        struct buffer input = { 0 };
        buffer_printf(&input, "%s key", w->text);
        for (uint32_t i = 0; i < MEMBERS; i++)
            buffer_printf(&input, " %u %u", is_hash ? i : value, is_hash ? value : i);
        buffer_text(&input, "\r\n");
        run(w, buffer_view(&input));
        buffer_release(&input);
    }
    return NULL;
}

static void test_a_commit_takes_all_members_of_a_command(void **state)
{
    (void)state;
    static const char *const commands[] = { "HSET", "ZADD" };
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        struct worker w;
        uint32_t partial = 0;
        worker_init(&w, commands[i]);
        assert_int_equal(pthread_create(&w.thread, NULL, write_members, &w), 0);
        for (uint32_t commits = 0; commits < COMMITS; commits++) {
            struct commit c;
            while (!keyspace_is_dirty(w.disk.keyspace)) sched_yield();
            assert_ok(commit_take(&w.disk, &c));
            partial += c.batch.count % MEMBERS != 0;
            commit_publish(&w.disk, &c);
        }
        atomic_store(&w.should_stop, true);
        assert_int_equal(pthread_join(w.thread, NULL), 0);
        assert_int_equal(partial, 0);
        test_client_free(w.client);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_command_that_writes_and_names_several_keys_has_a_case),
        cmocka_unit_test(test_a_command_waits_for_a_commit_unless_it_writes_one_stripe),
        cmocka_unit_test(test_a_commit_takes_all_members_of_a_command),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
