/* SPDX-License-Identifier: Apache-2.0 */
/* One commit takes all that a command writes. Run it under ThreadSanitizer too. */
#include "test/unit/keyspace/keyspace_fixture.h"
#include "test/unit/resp/resp_client.h"

#include "keyspace/store/stripe.h"
#include "resp/table.h"

#include <pthread.h>
#include <sched.h>

/* A client on another thread. */
struct worker {
    struct test_client *client;
    struct fixture disk;
    pthread_t thread;
    const char *text;
    atomic_bool is_done;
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

static void run_on_key(struct worker *w, const char *command, const char *key, const char *arguments)
{
    struct buffer input = { 0 };
    buffer_printf(&input, "%s %s %s\r\n", command, key, arguments);
    run(w, buffer_view(&input));
    buffer_release(&input);
}

static void *commit_once(void *worker)
{
    commit_all(&((struct worker *)worker)->disk);
    return NULL;
}

static struct stripe *stripe_of(struct keyspace *k, const char *key)
{
    return keyspace_stripe(k, keyspace_hash(k, bytes_of_text(key)));
}

static bool has_dirty_list(struct stripe *s)
{
    spinlock_take(&s->lock);
    const bool has = s->dirty > 0;
    spinlock_give(&s->lock);
    return has;
}

/* A commit has taken one key's stripe, and waits for the lock of the next. The command then writes members that are in
 * that commit, and others. */
static void test_a_commit_takes_all_members_of_a_command(void **state)
{
    (void)state;
    static const struct {
        const char *command, *before, *during;
        uint32_t entries;
    } writes[] = { { "HSET", "x 1", "x 2 y 2", 2 },
                   { "SADD", "x", "x y", 2 },
                   { "ZADD", "1 x", "2 x 2 y", 2 },
                   { "QUIPU.RECORD", "1 AT 1795394700000", "1 AT 1795394760000", 3 } };
    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        struct worker w;
        struct commit next;
        worker_init(&w, NULL);
        struct keyspace *k = w.disk.keyspace;
        const bool is_a_first = stripe_of(k, "a") < stripe_of(k, "b");
        const char *first = is_a_first ? "a" : "b", *second = is_a_first ? "b" : "a";
        run_on_key(&w, writes[i].command, first, writes[i].before);
        run_on_key(&w, "SET", second, "1");
        spinlock_take(&stripe_of(k, second)->lock);
        assert_int_equal(pthread_create(&w.thread, NULL, commit_once, &w), 0);
        while (has_dirty_list(stripe_of(k, first))) sched_yield();
        run_on_key(&w, writes[i].command, first, writes[i].during);
        spinlock_give(&stripe_of(k, second)->lock);
        assert_int_equal(pthread_join(w.thread, NULL), 0);
        assert_ok(commit_take(&w.disk, &next));
        assert_int_equal(next.batch.count, writes[i].entries);
        commit_publish(&w.disk, &next);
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
