/* SPDX-License-Identifier: Apache-2.0 */
/* What resets leave behind goes once it is known everywhere; test_keyspace_resets.c has random histories of it. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/feed.h"
#include "keyspace/gc/collect.h"
#include "keyspace/ops/list.h"

#include <stdio.h>

#define FOREIGN 2u

/* What everybody has: own entries up to `own`, foreign ones up to `foreign`. */
static uint64_t tidy(struct fixture *f, uint64_t own, uint64_t foreign, uint64_t settled)
{
    static uint64_t round;
    const uint64_t stable[] = { 0, own, foreign, 0, 0 };
    struct gc_pass t = {
        .marks = { .replicated = stable, .count = REPLICAS + 1, .stable = settled, .delivered_ms = UINT64_MAX },
        .round = ++round,
        .may_drop = true
    };
    uint64_t dropped = 0;
    do {
        t.cells_max = 1000;
        assert_ok(keyspace_collect(f->keyspace, &t));
        dropped += t.dropped;
    } while (t.more);
    return dropped;
}

/* As on a node alone: what is durable is known to all. */
static uint64_t tidy_alone(struct fixture *f)
{
    uint64_t dropped = 0;
    for (int i = 0; i < 4; i++) {
        commit_all(f);
        dropped += tidy(f, f->seq, UINT64_MAX, f->seq);
    }
    return dropped;
}

static struct changed change(struct fixture *f, const char *name, struct change change)
{
    struct bytes bytes = bytes_of_text(name);
    struct changed changed;
    assert_ok(keyspace_change(f->keyspace, hash_of(f, bytes), bytes, &change, &changed));
    return changed;
}

static void remove_counter(struct fixture *f, const char *name)
{
    assert_true(change(f, name, (struct change){ .kind = CHANGE_DELETE }).done);
}

static void test_deleted_counter_goes_when_all_know(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    const uint64_t first = keyspace_bytes(f.keyspace);
    add(&f, "a", 5);
    merge(&f, FOREIGN, "a", 7, 10);
    commit_all(&f);
    remove_counter(&f, "a");
    commit_all(&f);
    assert_int_equal(tidy(&f, f.seq, 7, f.seq), 0); /* the foreign share's owner has not said that it is nothing */
    struct extras *bare = mem_alloc_zero(1, sizeof *bare);
    assert_non_null(bare);
    bare->add_seq = 7;
    bare->self_baseline.seq = 9;
    assert_ok(try_merge(&f, FOREIGN, "a", 9, 0, bare));
    assert_int_equal(tidy(&f, f.seq, 8, f.seq), 0);
    commit_all(&f);
    assert_int_equal(tidy(&f, f.seq, 9, f.seq), 0); /* writes the own entry without the base for the foreign one, */
    commit_all(&f);
    assert_int_equal(tidy(&f, f.seq - 1, 9, f.seq), 0); /* ... which not all have */
    assert_int_equal(tidy(&f, f.seq, 9, f.seq), 1);
    assert_int_equal(keyspace_bytes(f.keyspace), first);
    assert_int_equal(add(&f, "a", 3).value, 3);
    commit_all(&f);
    merge(&f, FOREIGN, "a", 12, 1);
    assert_int_equal(get(&f, "a").value, 4);
    fixture_release(&f);
}

/* Somebody may have deleted it before hearing of the drain, and has seen the old net. */
static void test_drained_counter_stays_until_all_that_was_written_before_is_known(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    add(&f, "a", 5);
    commit_all(&f);
    assert_int_equal(change(&f, "a", (struct change){ .kind = CHANGE_DRAIN }).applied, 5);
    commit_all(&f);
    assert_int_equal(tidy(&f, f.seq, 0, f.seq - 1), 0);
    commit_all(&f);
    assert_int_equal(tidy(&f, f.seq, 0, f.seq - 1), 0);
    assert_int_equal(tidy(&f, f.seq, 0, f.seq), 1);
    fixture_release(&f);
}

static void test_ended_counter_goes_too(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    const uint64_t first = keyspace_bytes(f.keyspace);
    keyspace_set_clock(f.keyspace, 1000000);
    add(&f, "a", 5);
    (void)change(&f, "a", (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = 2000 });
    (void)change(&f, "b", (struct change){ .kind = CHANGE_SET, .amount = 1, .ttl = TTL_CHANGE_AT, .at_ms = 2000 });
    assert_int_equal(tidy_alone(&f), 0);
    assert_int_equal(get(&f, "a").value, 5);
    keyspace_set_clock(f.keyspace, 2000000);
    assert_false(keyspace_expire(f.keyspace, 100));
    assert_int_equal(tidy_alone(&f), 2);
    assert_int_equal(keyspace_bytes(f.keyspace), first);
    fixture_release(&f);
}

static void test_live_counters_leave_the_gc_queue_until_they_expire(void **state)
{
    (void)state;
    struct fixture f;
    const struct change set = { .kind = CHANGE_SET, .amount = 1, .ttl = TTL_CHANGE_AT, .at_ms = 2000 };
    const struct change expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = 3000 };
    assert_ok(fixture_new(1, &f));
    keyspace_set_clock(f.keyspace, 1000000);
    (void)change(&f, "set", set);
    add(&f, "counted", 5);
    (void)tidy_alone(&f);
    assert_false(keyspace_has_garbage(f.keyspace));

    (void)change(&f, "set", set);
    (void)change(&f, "counted", expire);
    commit_all(&f);
    assert_false(keyspace_has_garbage(f.keyspace));
    const struct read_result seen = add(&f, "counted", 1);
    assert_int_equal(seen.value, 6);
    assert_int_equal(seen.expires_ms, 3000);

    keyspace_set_clock(f.keyspace, 3000000);
    assert_false(keyspace_expire(f.keyspace, 100));
    assert_int_equal(tidy_alone(&f), 2);
    fixture_release(&f);
}

static void join_ttl(struct fixture *f, uint64_t seq, uint64_t at_ms)
{
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    x->ttls.current = (struct ttl){ GENERATION_FIRST, 1000000 + seq, at_ms };
    assert_ok(try_merge(f, FOREIGN, "a", seq, 0, x));
}

static void test_expired_increments_stay_while_an_extension_can_arrive(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    keyspace_set_clock(f.keyspace, 1000000);
    add(&f, "a", 5);
    commit_all(&f);
    join_ttl(&f, 1, 2000);
    keyspace_set_clock(f.keyspace, 3000000);
    assert_false(get(&f, "a").exists);
    const uint64_t stable[] = { 0, f.seq, 1 };
    struct gc_pass t = { .marks = { .replicated = stable, .count = 3, .stable = f.seq, .delivered_ms = 1999 },
                         .round = 1,
                         .cells_max = 10,
                         .may_drop = true };
    assert_ok(keyspace_collect(f.keyspace, &t));
    assert_int_equal(t.written + t.dropped, 0);
    assert_int_equal(t.until_ms, 2000);
    join_ttl(&f, 2, EXPIRY_NEVER);
    assert_int_equal(get(&f, "a").value, 5);
    fixture_release(&f);
}

/* Who hears of the own entry first would show a counter that has ended. */
static void test_a_deadline_stays_until_all_know_what_took_its_place(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    keyspace_set_clock(f.keyspace, 1000000);
    (void)change(&f, "a", (struct change){ .kind = CHANGE_SET, .amount = 1, .ttl = TTL_CHANGE_AT, .at_ms = 2000 });
    commit_all(&f);
    struct extras *none = mem_alloc_zero(1, sizeof *none);
    assert_non_null(none);
    none->assigned.timestamp = (struct timestamp){ .time = 1500000, .replica = FOREIGN };
    assert_ok(try_merge(&f, FOREIGN, "a", 9, 0, none));
    const uint64_t seq = f.seq;
    (void)tidy(&f, f.seq, 8, f.seq);
    commit_all(&f);
    assert_int_equal(f.seq, seq);
    (void)tidy(&f, f.seq, 9, f.seq);
    commit_all(&f);
    assert_true(f.seq > seq);
    fixture_release(&f);
}

static const char *name_of(uint32_t i, bool is_second)
{
    static char name[64];
    snprintf(name, sizeof name, i % 3 ? "%s%u" : "a name that is not inline %s%u", is_second ? "x" : "", i);
    return name;
}

#define MANY 3000u

static void test_others_are_found_while_counters_come_and_go(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(2, &f));
    const uint64_t first = keyspace_bytes(f.keyspace);
    for (uint32_t i = 0; i < MANY; i++) add(&f, name_of(i, false), i);
    commit_all(&f);
    for (uint32_t i = 0; i < MANY; i++) {
        if (i % 4) remove_counter(&f, name_of(i, false));
    }
    assert_int_equal(tidy_alone(&f), MANY - MANY / 4);
    for (uint32_t i = 0; i < MANY; i++) {
        assert_int_equal(get(&f, name_of(i, false)).value, i % 4 ? 0 : i);
        assert_int_equal(get(&f, name_of(i, false)).exists, i % 4 == 0);
    }
    uint64_t full = 0;
    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < MANY - MANY / 4; i++) add(&f, name_of(i, true), i + 1);
        for (uint32_t i = 0; i < MANY - MANY / 4; i++) assert_int_equal(get(&f, name_of(i, true)).value, i + 1);
        for (uint32_t i = 0; i < MANY; i += 4) assert_int_equal(get(&f, name_of(i, false)).value, i);
        commit_all(&f);
        if (round == 0) full = keyspace_bytes(f.keyspace);
        /* Cells are used again. Two sequence numbers per counter may take a byte more. */
        assert_in_range(keyspace_bytes(f.keyspace), full, full + 2 * MANY);
        if (round == 2) break;
        for (uint32_t i = 0; i < MANY - MANY / 4; i++) remove_counter(&f, name_of(i, true));
        assert_int_equal(tidy_alone(&f), MANY - MANY / 4);
    }
    struct flush flush = { 0 };
    while (!flush.has_ended) assert_ok(keyspace_flush(f.keyspace, &flush, 1000));
    assert_int_equal(tidy_alone(&f), MANY);
    assert_int_equal(keyspace_bytes(f.keyspace), first);
    fixture_release(&f);
}

static void test_list_goes_on_after_its_counters_went(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    for (uint32_t i = 0; i < 10; i++) add(&f, name_of(i, false), 1);
    struct walk walk = { .cell = 5 };
    for (uint32_t i = 0; i < 10; i++) remove_counter(&f, name_of(i, false));
    assert_int_equal(tidy_alone(&f), 10);
    assert_false(keyspace_walk(f.keyspace, &walk, 100, NULL, NULL));
    fixture_release(&f);
}

/* Another node still had the counter, and a client reset it there. */
static void test_what_is_pending_is_later_than_a_reset_of_what_was_dropped(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    add(&f, "a", 5);
    commit_all(&f);
    remove_counter(&f, "a");
    assert_int_equal(tidy_alone(&f), 1);
    add(&f, "a", 3);
    struct extras *reset = mem_alloc_zero(1, sizeof *reset);
    assert_non_null(reset);
    reset->self_baseline.seq = 1;
    reset->baselines.items = mem_alloc(sizeof *reset->baselines.items);
    assert_non_null(reset->baselines.items);
    reset->baselines.items[reset->baselines.count++] =
        (struct replica_baseline){ .replica = OWN, .baseline = { .seq = f.seq } };
    assert_ok(try_merge(&f, FOREIGN, "a", 1, 0, reset));
    assert_int_equal(get(&f, "a").value, 3);
    commit_all(&f);
    assert_int_equal(get(&f, "a").value, 3);
    fixture_release(&f);
}

static void test_record_of_a_dropped_counter_names_no_other(void **state)
{
    (void)state;
    struct fixture f;
    struct feed_record records[8];
    struct listed one;
    uint32_t count;
    assert_ok(fixture_new(1, &f));
    assert_ok(feed_start(keyspace_feed(f.keyspace)));
    add(&f, "a", 5);
    commit_all(&f);
    assert_ok(feed_read(keyspace_feed(f.keyspace), 0, 8, records, &count));
    assert_int_equal(count, 1);
    assert_true(keyspace_read_feed_key(f.keyspace, &records[0], &one));
    remove_counter(&f, "a");
    assert_int_equal(tidy_alone(&f), 1);
    assert_false(keyspace_read_feed_key(f.keyspace, &records[0], &one));
    add(&f, "b", 1); /* in the same place */
    assert_false(keyspace_read_feed_key(f.keyspace, &records[0], &one));
    fixture_release(&f);
}

/* A peer that has seen the own entry resets the counter, and counts 3. */
static void reset_elsewhere(struct fixture *f, const char *name, uint64_t seen)
{
    struct extras *reset = mem_alloc_zero(1, sizeof *reset);
    assert_non_null(reset);
    reset->baselines.items = mem_alloc_zero(1, sizeof *reset->baselines.items);
    assert_non_null(reset->baselines.items);
    reset->add_seq = 4;
    reset->self_baseline.seq = 3;
    reset->after = true;
    reset->assigned.timestamp = (struct timestamp){ .time = 1, .replica = FOREIGN };
    reset->baselines.items[reset->baselines.count++] =
        (struct replica_baseline){ .replica = OWN, .baseline = { .seq = seen, .net = 5 } };
    assert_ok(try_merge(f, FOREIGN, name, 4, 3, reset));
}

static void test_a_write_during_the_commit_of_gc_causes_one_event(void **state)
{
    (void)state;
    struct fixture f;
    struct commit gc;
    assert_ok(fixture_new(1, &f));
    assert_ok(feed_start(keyspace_feed(f.keyspace)));
    add(&f, "a", 5);
    commit_all(&f);
    remove_counter(&f, "a");
    commit_all(&f);
    const uint64_t events = feed_last(keyspace_feed(f.keyspace));
    assert_int_equal(tidy(&f, f.seq, UINT64_MAX, f.seq), 0);
    assert_ok(commit_take(&f, &gc));
    assert_int_equal(gc.batch.count, 1);
    add(&f, "a", 1);
    commit_publish(&f, &gc);
    commit_all(&f);
    assert_int_equal(feed_last(keyspace_feed(f.keyspace)), events + 1);
    fixture_release(&f);
}

/* Else a deleted counter would be new to whoever listens. */
static void test_nobody_is_told_of_tidying(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    assert_ok(feed_start(keyspace_feed(f.keyspace)));
    add(&f, "deleted", 5);
    commit_all(&f);
    add(&f, "kept", 5);
    commit_all(&f);
    replicas_raise_known(f.replicas, OWN, f.seq, 1);
    replicas_raise_durable(f.replicas, OWN, f.seq);
    reset_elsewhere(&f, "kept", f.seq);
    remove_counter(&f, "deleted");
    commit_all(&f);
    assert_int_equal(get(&f, "kept").value, 3);
    const uint64_t told = feed_last(keyspace_feed(f.keyspace)), seq = f.seq;
    assert_int_equal(tidy_alone(&f), 1);
    assert_true(f.seq > seq);
    assert_int_equal(get(&f, "kept").value, 3);
    assert_int_equal(feed_last(keyspace_feed(f.keyspace)), told);
    fixture_release(&f);
}

/* A counter that stays keeps its shard from giving memory back. The cells of those that went are room all the same. */
static void test_who_was_at_the_limit_takes_new_counters_for_those_that_have_gone(void **state)
{
    (void)state;
    struct fixture f;
    struct read_result seen;
    char name[16];
    uint32_t made = 0, again = 0;
    assert_ok(fixture_new(1, &f));
    add(&f, "stays", 1);
    keyspace_limit_bytes(f.keyspace, keyspace_bytes(f.keyspace) + (256u << 10));
    for (;; made++) {
        snprintf(name, sizeof name, "%u", made);
        if (try_add(&f, name, 1, &seen) != ERR_OK) break;
        if (made % 100 == 0) commit_all(&f);
    }
    for (uint32_t i = 0; i < made; i++) {
        snprintf(name, sizeof name, "%u", i);
        remove_counter(&f, name);
        if (i % 100 == 0) (void)tidy_alone(&f);
    }
    (void)tidy_alone(&f);
    assert_int_equal(keyspace_count(f.keyspace), 1);
    assert_false(keyspace_expire(f.keyspace, 1000)); /* as a node does all the time: memory is weighed */
    for (; again < made / 2; again++) {
        snprintf(name, sizeof name, "new %u", again);
        assert_ok(try_add(&f, name, 1, &seen));
        if (again % 100 == 0) commit_all(&f);
    }
    fixture_release(&f);
}

/* A member that was replaced never says that its shares are nothing: what was deleted beside them waits for good. */
static void test_those_that_wait_for_good_keep_no_others_from_going(void **state)
{
    (void)state;
    struct fixture f;
    char name[16];
    assert_ok(fixture_new(1, &f));
    for (uint32_t i = 0; i < 300; i++) {
        snprintf(name, sizeof name, "%u", i);
        merge(&f, FOREIGN, name, i + 1, 10);
        remove_counter(&f, name);
    }
    (void)tidy_alone(&f);
    uint64_t dropped = 0;
    for (uint64_t round = 1000; round < 1100; round++) {
        const uint64_t stable[] = { 0, f.seq, UINT64_MAX, 0, 0 };
        struct gc_pass t = {
            .marks = { .replicated = stable, .count = REPLICAS + 1, .stable = f.seq, .delivered_ms = UINT64_MAX },
            .round = round, /* others write all the time */
            .cells_max = 100,
            .may_drop = true
        };
        snprintf(name, sizeof name, "new %u", (uint32_t)round);
        add(&f, name, 1);
        remove_counter(&f, name);
        commit_all(&f);
        assert_ok(keyspace_collect(f.keyspace, &t));
        dropped += t.dropped;
    }
    assert_true(dropped > 50);
    fixture_release(&f);
}

static void test_a_waiting_counter_is_visited_when_it_expires_in_an_idle_cluster(void **state)
{
    (void)state;
    struct fixture f;
    const uint64_t replicated[] = { 0, 0, 0 };
    struct gc_pass pass = { .marks = { .replicated = replicated, .count = 3, .delivered_ms = UINT64_MAX },
                            .round = 1,
                            .cells_max = 100 };
    assert_ok(fixture_new(1, &f));
    keyspace_set_clock(f.keyspace, 1000000);
    merge(&f, FOREIGN, "a", 1, 3);
    change(&f, "a", (struct change){ .kind = CHANGE_SET, .amount = 5, .ttl = TTL_CHANGE_AT, .at_ms = 2000 });
    for (int i = 0; i < 3; i++) { /* until only its baseline waits */
        commit_all(&f);
        assert_ok(keyspace_collect(f.keyspace, &pass));
    }
    assert_int_equal(pass.written, 0);
    keyspace_set_clock(f.keyspace, 3000000);
    assert_false(get(&f, "a").exists);
    assert_ok(keyspace_collect(f.keyspace, &pass));
    assert_int_equal(pass.written, 1);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_is_pending_is_later_than_a_reset_of_what_was_dropped),
        cmocka_unit_test(test_a_write_during_the_commit_of_gc_causes_one_event),
        cmocka_unit_test(test_nobody_is_told_of_tidying),
        cmocka_unit_test(test_those_that_wait_for_good_keep_no_others_from_going),
        cmocka_unit_test(test_record_of_a_dropped_counter_names_no_other),
        cmocka_unit_test(test_deleted_counter_goes_when_all_know),
        cmocka_unit_test(test_who_was_at_the_limit_takes_new_counters_for_those_that_have_gone),
        cmocka_unit_test(test_drained_counter_stays_until_all_that_was_written_before_is_known),
        cmocka_unit_test(test_ended_counter_goes_too),
        cmocka_unit_test(test_live_counters_leave_the_gc_queue_until_they_expire),
        cmocka_unit_test(test_expired_increments_stay_while_an_extension_can_arrive),
        cmocka_unit_test(test_a_deadline_stays_until_all_know_what_took_its_place),
        cmocka_unit_test(test_others_are_found_while_counters_come_and_go),
        cmocka_unit_test(test_list_goes_on_after_its_counters_went),
        cmocka_unit_test(test_a_waiting_counter_is_visited_when_it_expires_in_an_idle_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
