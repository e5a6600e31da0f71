/* SPDX-License-Identifier: Apache-2.0 */
/* Fails each allocation of the keyspace in turn. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"

#include <stdio.h>

static uint32_t failed_runs;

/* Increments, commits, and foreign merges while a commit is in flight. A call that fails must change nothing. */
static enum err add_commit_and_merge(void *context)
{
    (void)context;
    struct fixture f;
    enum err err = fixture_new(2, &f);
    if (err != ERR_OK) return err;
    struct commit c = { 0 };
    const char *names[] = { "a", "a name that is longer", "b" };
    bool failed = false;
    for (int round = 0; round < 3; round++) {
        for (size_t i = 0; i < 3; i++) {
            struct read_result before = get(&f, names[i]), reading;
            err = try_add(&f, names[i], 5, &reading);
            failed = failed || err != ERR_OK;
            assert_true(err == ERR_OK || err == ERR_NOMEM);
            assert_int_equal(get(&f, names[i]).value, before.value + (err == ERR_OK ? 5 : 0));
        }
        err = commit_take(&f, &c);
        failed = failed || err != ERR_OK;
        if (err != ERR_OK && c.out.failed) break; /* the fixture's block_begin failed */
        if (err != ERR_OK) assert_ok(commit_take_again(&f, &c));
        if (c.batch.count > 0) assert_ok(block_check(buffer_view(&c.out)));
        for (uint32_t replica = 2; replica <= 4; replica++) {
            struct read_result before = get(&f, "a");
            int128 net = replica == 3 && round == 0 ? (int128)1 << 70 : 1 + round;
            err = try_merge(&f, replica, replica == 3 ? "other" : "a", (uint64_t)round + 1, net, NULL);
            failed = failed || err != ERR_OK;
            if (err != ERR_OK) assert_int_equal(get(&f, "a").value, before.value);
        }
        commit_publish(&f, &c);
        c = (struct commit){ 0 };
    }
    failed_runs += failed;
    commit_release(&c);
    fixture_release(&f);
    return failed ? ERR_NOMEM : ERR_OK;
}

static void test_a_failed_allocation_leaves_no_partial_change(void **state)
{
    (void)state;
    uint64_t requests = each_allocation_fails(add_commit_and_merge, NULL);
    assert_true(requests > 20);
    assert_true(failed_runs > 15);
}

/* MSETNX with new, deleted and repeated names. */
static enum err set_several(void *context)
{
    (void)context;
    struct fixture f;
    enum err err = fixture_new(1, &f);
    if (err != ERR_OK) return err;
    const struct named_amount items[] = { { .name = bytes_of_text("a name that is longer"), .amount = 1 },
                                          { .name = bytes_of_text("deleted"), .amount = 2 },
                                          { .name = bytes_of_text("b"), .amount = 3 },
                                          { .name = bytes_of_text("deleted"), .amount = 4 } };
    const struct change delete = { .kind = CHANGE_DELETE };
    struct read_result reading;
    struct changed changed;
    bool done = false;
    uint64_t commit = 0;
    err = try_add(&f, "deleted", 1, &reading);
    if (err == ERR_OK) err = keyspace_change(f.keyspace, hash_of(&f, items[1].name), items[1].name, &delete, &changed);
    const bool is_ready = err == ERR_OK;
    if (is_ready) err = keyspace_set_all(f.keyspace, items, 4, true, &done, &commit, NULL);
    if (is_ready) {
        assert_int_equal(done, err == ERR_OK);
        assert_int_equal(keyspace_count(f.keyspace), done ? 3 : 0);
        assert_int_equal(get(&f, "deleted").value, done ? 4 : 0);
        assert_int_equal(get(&f, "b").value, done ? 3 : 0);
        failed_runs += !done;
    }
    fixture_release(&f);
    return err;
}

static void test_msetnx_is_atomic_whichever_allocation_fails(void **state)
{
    (void)state;
    failed_runs = 0;
    assert_true(each_allocation_fails(set_several, NULL) > 20);
    assert_true(failed_runs > 5);
}

static void test_a_commit_resumes_after_a_failed_allocation(void **state)
{
    (void)state;
    struct fixture fixture, *f = &fixture;
    assert_ok(fixture_new(4, f));
    char name[16];
    for (int i = 0; i < 300; i++) {
        snprintf(name, sizeof name, "%d", i);
        /* Encoding a counter with two writers allocates, in the middle of a dirty list. */
        if (i % 50 == 1) merge(f, 2, name, 1 + (uint64_t)i, 0);
        add(f, name, 1);
    }
    struct commit c = { .number = 1, .seq_first = 1 };
    struct block_header header = { .kind = BLOCK_DELTA, .replica = fixture_id(OWN), .from = 0 };
    block_begin(&c.block, &c.out, &header);
    uint32_t calls = 0, advances = 0, last = 0;
    for (enum err err = ERR_NOMEM; err != ERR_OK; calls++) {
        mem_fail_at(calls % 3 + 1);
        err = commit_take_again(f, &c);
        mem_fail_at(0);
        advances += c.batch.count > last;
        last = c.batch.count;
        if (err == ERR_OK) break;
        assert_true(keyspace_is_dirty(f->keyspace));
        /* A stripe that the commit has not reached yet still takes writes for it. */
        for (int i = 0; i < 300; i += 7) {
            snprintf(name, sizeof name, "%d", i);
            assert_in_range(add(f, name, 1).commit, 1, 2);
        }
        assert_false(c.out.failed);
        assert_true(calls < 100);
    }
    assert_true(calls > 2);
    assert_true(advances > 1); /* entries were kept from one call to the next */
    assert_int_equal(c.batch.count, 300);
    assert_ok(block_check(buffer_view(&c.out)));
    for (uint32_t i = 0; i < 300; i++) assert_int_equal(c.batch.items[i].seq, i + 1);
    commit_publish(f, &c);
    assert_ok(commit_take(f, &c));
    assert_in_range(c.batch.count, 1, 43); /* counters written between the calls */
    commit_publish(f, &c);
    assert_int_equal(get(f, "7").value, 1 + calls);
    assert_int_equal(get(f, "7").commit, 0);
    fixture_release(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_failed_allocation_leaves_no_partial_change),
        cmocka_unit_test(test_msetnx_is_atomic_whichever_allocation_fails),
        cmocka_unit_test(test_a_commit_resumes_after_a_failed_allocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
