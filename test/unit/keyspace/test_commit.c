/* SPDX-License-Identifier: Apache-2.0 */
/* Counters change while a commit is being taken. Run it under ThreadSanitizer too. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc.h"
#include "base/random.h"
#include "keyspace/change.h"
#include "keyspace/store/pending_record.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#define STRIPES 8u
#define NAMES 4096u
#define NAME_BYTES 32

static const char *name_of(uint32_t number, char text[NAME_BYTES])
{
    (void)snprintf(text, NAME_BYTES, number % 2 ? "%u" : "%u, which is a long name", number);
    return text;
}

static void add_to_all(struct fixture *f, uint32_t names)
{
    char text[NAME_BYTES];
    for (uint32_t i = 0; i < names; i++) add(f, name_of(i, text), 1 + i);
}

/* Stalls a commit after it has drained the dirty lists and before it has encoded anything. */
static void commit_stall(struct fixture *f, struct commit *c)
{
    mem_fail_at(2); /* the first is for the block's header */
    assert_err(commit_take(f, c), ERR_NOMEM);
    mem_fail_at(0);
    assert_int_equal(c->batch.count, 0);
    assert_true(keyspace_is_dirty(f->keyspace));
}

/* A commit reserves a seq per dirty counter, and its list may also hold counters that are no longer dirty. */
static void test_a_write_included_in_an_earlier_commit_takes_no_seq_of_the_next(void **state)
{
    (void)state;
    struct fixture f;
    struct commit first, second, third;
    assert_ok(fixture_new(1, &f));
    add(&f, "a", 1);
    commit_stall(&f, &first);
    assert_int_equal(add(&f, "a", 1).commit, 2);
    assert_ok(commit_take_again(&f, &first));
    assert_int_equal(first.batch.items[0].net, 2);
    add(&f, "b", 1);
    commit_stall(&f, &second);
    assert_int_equal(add(&f, "a", 1).commit, 3); /* on the second's list, but too late for it */
    assert_ok(commit_take_again(&f, &second));
    assert_int_equal(second.batch.count, 1);
    assert_ok(commit_take(&f, &third));
    assert_int_equal(third.batch.count, 1);
    assert_int_equal(third.batch.items[0].seq, 3);
    assert_int_equal(third.batch.items[0].net, 3);
    commit_publish(&f, &first);
    commit_publish(&f, &second);
    commit_publish(&f, &third);
    assert_int_equal(get(&f, "a").commit, 0);
    fixture_release(&f);
}

/* --- Concurrent writers --- */

#define WORKERS 3u
#define COMMITS 40u

struct worker {
    struct keyspace *keyspace;
    pthread_t thread;
    uint32_t index;
    int64_t added[NAMES];
};

static atomic_bool should_stop;

static void *worker_run(void *context)
{
    struct worker *w = context;
    struct random random;
    struct read_result reading;
    char text[NAME_BYTES];
    random_init(&random, w->index);
    while (!atomic_load(&should_stop)) {
        const uint32_t number = (uint32_t)random_below(&random, NAMES);
        const struct bytes name = bytes_of_text(name_of(number, text));
        w->added[number] += keyspace_add(w->keyspace, keyspace_hash(w->keyspace, name), name, 1, &reading) == ERR_OK;
    }
    return NULL;
}

/* Commits, and reads the block as a peer would: a counter's last entry has its net. */
static void commit_and_read(struct fixture *f, int64_t nets[NAMES])
{
    struct commit c;
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    assert_ok(commit_take(f, &c));
    assert_ok(block_open(&r, buffer_view(&c.out)));
    for (uint32_t i = 0; i < c.batch.count; i++) {
        uint32_t number = 0;
        assert_ok(block_next(&r, f->replicas, &name, &entry));
        assert_true(entry.seq == c.seq_first + i && entry.seq == c.batch.items[i].seq);
        for (size_t at = 0; at < name.len && name.ptr[at] != ','; at++) number = 10 * number + name.ptr[at] - '0';
        assert_true(entry.net > nets[number]);
        nets[number] = (int64_t)entry.net;
    }
    assert_err(block_next(&r, f->replicas, &name, &entry), ERR_STALE);
    commit_publish(f, &c);
}

static void test_workers_add_while_commits_are_taken(void **state)
{
    (void)state;
    static struct worker workers[WORKERS];
    static int64_t nets[NAMES];
    struct fixture f;
    char text[NAME_BYTES];
    int64_t commits = 0;
    assert_ok(fixture_new(STRIPES, &f));
    for (uint32_t i = 0; i < WORKERS; i++) {
        workers[i] = (struct worker){ .keyspace = f.keyspace, .index = i };
        assert_int_equal(pthread_create(&workers[i].thread, NULL, worker_run, &workers[i]), 0);
    }
    for (; commits < COMMITS; commits++) {
        add_to_all(&f, NAMES);
        commit_and_read(&f, nets);
    }
    atomic_store(&should_stop, true);
    for (uint32_t i = 0; i < WORKERS; i++) assert_int_equal(pthread_join(workers[i].thread, NULL), 0);
    commit_and_read(&f, nets);
    for (uint32_t number = 0; number < NAMES; number++) {
        int64_t added = commits * (1 + number);
        for (uint32_t i = 0; i < WORKERS; i++) added += workers[i].added[number];
        assert_int_equal(nets[number], added);
        assert_int_equal(get(&f, name_of(number, text)).value, added);
    }
    fixture_release(&f);
}

static void change_all(struct fixture *f, const struct change *change)
{
    char text[NAME_BYTES];
    for (uint32_t i = 0; i < NAMES; i++) {
        struct changed changed;
        const struct bytes name = bytes_of_text(name_of(i, text));
        assert_ok(keyspace_change(f->keyspace, hash_of(f, name), name, change, &changed));
        assert_true(changed.done);
    }
}

/* The memory that publishing releases, for each key: in the keyspace, the batch and the journal's block. */
static size_t commit_and_measure(struct fixture *f)
{
    struct commit c;
    const uint64_t pending = keyspace_bytes(f->keyspace);
    assert_ok(commit_take(f, &c));
    assert_int_equal(c.batch.count, NAMES);
    const uint64_t in_flight = keyspace_bytes(f->keyspace), block = c.out.len;
    commit_publish(f, &c);
    const uint64_t held = (pending > in_flight ? pending : in_flight) - keyspace_bytes(f->keyspace) + block;
    return held / NAMES + sizeof(struct pending_record) + sizeof(struct batch_item); /* both are reused */
}

static void test_a_write_holds_at_most_200_bytes_until_it_is_durable(void **state)
{
    (void)state;
    const struct change set = { .kind = CHANGE_SET, .amount = 42, .ttl = TTL_CHANGE_PERSIST };
    const struct change set_ex = { .kind = CHANGE_SET, .amount = 42, .ttl = TTL_CHANGE_AFTER, .at_ms = 3600000 };
    const struct change expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 3600000 };
    const struct change incr = { .kind = CHANGE_ADD, .amount = 1, .lower = INT64_MIN, .upper = INT64_MAX };
    const struct change del = { .kind = CHANGE_DELETE };
    const struct change *const hits[][2] = {
        { &set }, { &set_ex }, { &incr, &expire }, { &set_ex, &incr }, { &set, &del }
    };
    for (size_t i = 0; i < sizeof hits / sizeof *hits; i++) {
        struct fixture f;
        assert_ok(fixture_new(STRIPES, &f));
        for (uint64_t round = 0; round < 3; round++) { /* the first creates the keys */
            keyspace_set_clock(f.keyspace, UINT64_C(1795394852186623) + round * 1234567);
            for (size_t j = 0; j < 2 && hits[i][j]; j++) change_all(&f, hits[i][j]);
            assert_in_range(commit_and_measure(&f), 100, 200);
        }
        fixture_release(&f);
    }
}

/* As under async durability while a sync hangs. The counter is inline for the first half, and then has a TTL. */
static void test_any_number_of_commits_may_be_in_flight(void **state)
{
    (void)state;
    enum { IN_FLIGHT = 1400 };
    static struct commit commits[IN_FLIGHT];
    const struct change expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 3600000 };
    const struct bytes name = bytes_of_text("a");
    struct changed changed;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    keyspace_set_clock(f.keyspace, UINT64_C(1795394852186623));
    add(&f, "early", 1);
    for (uint32_t i = 0; i < IN_FLIGHT; i++) {
        add(&f, "a", 1);
        if (i == IN_FLIGHT / 2) assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &expire, &changed));
        assert_ok(commit_take(&f, &commits[i]));
    }
    for (uint32_t i = 0; i < 70000; i++) { /* empty commits, so that the numbers exceed 16 bits */
        struct commit empty;
        assert_ok(commit_take(&f, &empty));
        commit_release(&empty);
    }
    assert_int_equal(get(&f, "early").commit, 1);
    for (uint32_t i = 0; i < IN_FLIGHT; i++) {
        assert_int_equal(get(&f, "a").commit, IN_FLIGHT);
        commit_publish(&f, &commits[i]);
        assert_null(keyspace_check(f.keyspace));
    }
    assert_int_equal(get(&f, "a").value, IN_FLIGHT);
    assert_int_equal(get(&f, "a").commit, 0);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_write_included_in_an_earlier_commit_takes_no_seq_of_the_next),
        cmocka_unit_test(test_a_write_holds_at_most_200_bytes_until_it_is_durable),
        cmocka_unit_test(test_any_number_of_commits_may_be_in_flight),
        cmocka_unit_test(test_workers_add_while_commits_are_taken),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
