/* SPDX-License-Identifier: Apache-2.0 */
/* GC of the state that resets leave behind, once it is stable. test_keyspace_resets.c has randomized histories. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/feed.h"
#include "keyspace/gc/collect.h"
#include "keyspace/ops/list.h"

#include <stdio.h>

#define FOREIGN 2u

/* One GC pass, with own entries replicated everywhere up to `own` and foreign ones up to `foreign`. */
static uint64_t collect(struct fixture *f, uint64_t own, uint64_t foreign, uint64_t stable_seq)
{
    static uint64_t round;
    const uint64_t stable[] = { 0, own, foreign, 0, 0 };
    struct gc_pass t = {
        .marks = { .replicated = stable, .count = REPLICAS + 1, .stable = stable_seq, .delivered_ms = UINT64_MAX },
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

/* As on a single node, where durable implies stable. */
static uint64_t collect_single_node(struct fixture *f)
{
    uint64_t dropped = 0;
    for (int i = 0; i < 4; i++) {
        commit_all(f);
        dropped += collect(f, f->seq, UINT64_MAX, f->seq);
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

static void test_deleted_counter_is_collected_once_stable(void **state)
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
    assert_int_equal(collect(&f, f.seq, 7, f.seq), 0); /* the foreign entry is not a tombstone yet */
    struct extras *tombstone = mem_alloc_zero(1, sizeof *tombstone);
    assert_non_null(tombstone);
    tombstone->add_seq = 7;
    tombstone->self_baseline.seq = 9;
    assert_ok(try_merge(&f, FOREIGN, "a", 9, 0, tombstone));
    assert_int_equal(collect(&f, f.seq, 8, f.seq), 0);
    commit_all(&f);
    assert_int_equal(collect(&f, f.seq, 9, f.seq), 0); /* drops the baseline for the foreign entry */
    commit_all(&f);
    assert_int_equal(collect(&f, f.seq - 1, 9, f.seq), 0); /* that write is not replicated yet */
    assert_int_equal(collect(&f, f.seq, 9, f.seq), 1);
    assert_int_equal(keyspace_bytes(f.keyspace), first);
    assert_int_equal(add(&f, "a", 3).value, 3);
    commit_all(&f);
    merge(&f, FOREIGN, "a", 12, 1);
    assert_int_equal(get(&f, "a").value, 4);
    fixture_release(&f);
}

/* A peer may have deleted the counter concurrently with the drain, having observed the old net. */
static void test_drained_counter_stays_until_concurrent_writes_have_arrived(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    add(&f, "a", 5);
    commit_all(&f);
    assert_int_equal(change(&f, "a", (struct change){ .kind = CHANGE_DRAIN }).applied, 5);
    commit_all(&f);
    assert_int_equal(collect(&f, f.seq, 0, f.seq - 1), 0);
    commit_all(&f);
    assert_int_equal(collect(&f, f.seq, 0, f.seq - 1), 0);
    assert_int_equal(collect(&f, f.seq, 0, f.seq), 1);
    fixture_release(&f);
}

static void test_expired_counter_is_collected(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    const uint64_t first = keyspace_bytes(f.keyspace);
    keyspace_set_clock(f.keyspace, 1000000);
    add(&f, "a", 5);
    (void)change(&f, "a", (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = 2000 });
    (void)change(&f, "b", (struct change){ .kind = CHANGE_SET, .amount = 1, .ttl = TTL_CHANGE_AT, .at_ms = 2000 });
    assert_int_equal(collect_single_node(&f), 0);
    assert_int_equal(get(&f, "a").value, 5);
    keyspace_set_clock(f.keyspace, 2000000);
    assert_false(keyspace_expire(f.keyspace, 100));
    assert_int_equal(collect_single_node(&f), 2);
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
    (void)collect_single_node(&f);
    assert_false(keyspace_has_garbage(f.keyspace));

    (void)change(&f, "set", set);
    (void)change(&f, "counted", expire);
    commit_all(&f);
    assert_false(keyspace_has_garbage(f.keyspace));
    const struct read_result reading = add(&f, "counted", 1);
    assert_int_equal(reading.value, 6);
    assert_int_equal(reading.expires_ms, 3000);

    keyspace_set_clock(f.keyspace, 3000000);
    assert_false(keyspace_expire(f.keyspace, 100));
    assert_int_equal(collect_single_node(&f), 2);
    fixture_release(&f);
}

static void merge_ttl(struct fixture *f, uint64_t seq, uint64_t at_ms)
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
    merge_ttl(&f, 1, 2000);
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
    merge_ttl(&f, 2, EXPIRY_NEVER);
    assert_int_equal(get(&f, "a").value, 5);
    fixture_release(&f);
}

/* Otherwise a peer that receives the own entry first would show an expired counter. */
static void test_ttl_stays_until_its_replacement_is_stable(void **state)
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
    (void)collect(&f, f.seq, 8, f.seq);
    commit_all(&f);
    assert_int_equal(f.seq, seq);
    (void)collect(&f, f.seq, 9, f.seq);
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

static void test_lookups_survive_collection_and_cell_reuse(void **state)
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
    assert_int_equal(collect_single_node(&f), MANY - MANY / 4);
    for (uint32_t i = 0; i < MANY; i++) {
        assert_int_equal(get(&f, name_of(i, false)).value, i % 4 ? 0 : i);
        assert_int_equal(get(&f, name_of(i, false)).exists, i % 4 == 0);
    }
    uint64_t peak = 0;
    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < MANY - MANY / 4; i++) add(&f, name_of(i, true), i + 1);
        for (uint32_t i = 0; i < MANY - MANY / 4; i++) assert_int_equal(get(&f, name_of(i, true)).value, i + 1);
        for (uint32_t i = 0; i < MANY; i += 4) assert_int_equal(get(&f, name_of(i, false)).value, i);
        commit_all(&f);
        if (round == 0) peak = keyspace_bytes(f.keyspace);
        /* Cells are reused. Two sequence numbers per counter may take a byte more. */
        assert_in_range(keyspace_bytes(f.keyspace), peak, peak + 2 * MANY);
        if (round == 2) break;
        for (uint32_t i = 0; i < MANY - MANY / 4; i++) remove_counter(&f, name_of(i, true));
        assert_int_equal(collect_single_node(&f), MANY - MANY / 4);
    }
    struct flush flush = { 0 };
    while (!flush.has_ended) assert_ok(keyspace_flush(f.keyspace, &flush, 1000));
    assert_int_equal(collect_single_node(&f), MANY);
    assert_int_equal(keyspace_bytes(f.keyspace), first);
    fixture_release(&f);
}

static void test_walk_continues_after_its_counters_are_collected(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    for (uint32_t i = 0; i < 10; i++) add(&f, name_of(i, false), 1);
    struct walk walk = { .cell = 5 };
    for (uint32_t i = 0; i < 10; i++) remove_counter(&f, name_of(i, false));
    assert_int_equal(collect_single_node(&f), 10);
    assert_false(keyspace_walk(f.keyspace, &walk, 100, NULL, NULL));
    fixture_release(&f);
}

/* Another node still had the counter, and a client reset it there. */
static void test_pending_write_survives_a_reset_of_the_collected_counter(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    add(&f, "a", 5);
    commit_all(&f);
    remove_counter(&f, "a");
    assert_int_equal(collect_single_node(&f), 1);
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

static void test_feed_record_of_a_collected_counter_matches_no_other(void **state)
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
    assert_int_equal(collect_single_node(&f), 1);
    assert_false(keyspace_read_feed_key(f.keyspace, &records[0], &one));
    add(&f, "b", 1); /* reuses the cell */
    assert_false(keyspace_read_feed_key(f.keyspace, &records[0], &one));
    fixture_release(&f);
}

/* A peer that has seen the own entry resets the counter, and counts 3. */
static void reset_elsewhere(struct fixture *f, const char *name, uint64_t observed)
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
        (struct replica_baseline){ .replica = OWN, .baseline = { .seq = observed, .net = 5 } };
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
    assert_int_equal(collect(&f, f.seq, UINT64_MAX, f.seq), 0);
    assert_ok(commit_take(&f, &gc));
    assert_int_equal(gc.batch.count, 1);
    add(&f, "a", 1);
    commit_publish(&f, &gc);
    commit_all(&f);
    assert_int_equal(feed_last(keyspace_feed(f.keyspace)), events + 1);
    fixture_release(&f);
}

/* Otherwise subscribers would see a deleted counter as a new one. */
static void test_gc_emits_no_events(void **state)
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
    const uint64_t events = feed_last(keyspace_feed(f.keyspace)), seq = f.seq;
    assert_int_equal(collect_single_node(&f), 1);
    assert_true(f.seq > seq);
    assert_int_equal(get(&f, "kept").value, 3);
    assert_int_equal(feed_last(keyspace_feed(f.keyspace)), events);
    fixture_release(&f);
}

/* One surviving counter keeps its stripe from freeing memory, but the freed cells must still count as available. */
static void test_collected_cells_are_reusable_at_the_memory_limit(void **state)
{
    (void)state;
    struct fixture f;
    struct read_result reading;
    char name[16];
    uint32_t created = 0, again = 0;
    assert_ok(fixture_new(1, &f));
    add(&f, "stays", 1);
    keyspace_limit_bytes(f.keyspace, keyspace_bytes(f.keyspace) + (256u << 10));
    for (;; created++) {
        snprintf(name, sizeof name, "%u", created);
        if (try_add(&f, name, 1, &reading) != ERR_OK) break;
        if (created % 100 == 0) commit_all(&f);
    }
    for (uint32_t i = 0; i < created; i++) {
        snprintf(name, sizeof name, "%u", i);
        remove_counter(&f, name);
        if (i % 100 == 0) (void)collect_single_node(&f);
    }
    (void)collect_single_node(&f);
    assert_int_equal(keyspace_count(f.keyspace), 1);
    assert_false(keyspace_expire(f.keyspace, 1000)); /* updates memory accounting, as a node does regularly */
    for (; again < created / 2; again++) {
        snprintf(name, sizeof name, "new %u", again);
        assert_ok(try_add(&f, name, 1, &reading));
        if (again % 100 == 0) commit_all(&f);
    }
    fixture_release(&f);
}

/* A replaced member never writes tombstones for its entries, so deleted counters that contain one wait indefinitely. */
static void test_blocked_counters_do_not_starve_gc(void **state)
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
    (void)collect_single_node(&f);
    uint64_t dropped = 0;
    for (uint64_t round = 1000; round < 1100; round++) {
        const uint64_t stable[] = { 0, f.seq, UINT64_MAX, 0, 0 };
        struct gc_pass t = {
            .marks = { .replicated = stable, .count = REPLICAS + 1, .stable = f.seq, .delivered_ms = UINT64_MAX },
            .round = round, /* other nodes keep writing */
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

/* Once a node has collected anything, all its new entries have a self baseline. */
static void test_loading_a_counter_with_a_self_baseline_leaves_no_work_for_gc(void **state)
{
    (void)state;
    struct fixture f;
    struct extras *extras;
    assert_ok(fixture_new(1, &f));
    assert_ok(
        extras_copy(&(struct extras){ .self_baseline = { .seq = 4, .net = 2 }, .add_seq = 9, .after = true }, &extras));
    assert_ok(try_merge(&f, OWN, "a", 9, 7, extras));
    assert_int_equal(get(&f, "a").value, 5);
    assert_false(keyspace_has_garbage(f.keyspace));
    fixture_release(&f);
}

static void test_entries_are_located_by_seq_among_collected_cells(void **state)
{
    (void)state;
    struct fixture f;
    cell_ref expected, cells[3] = { 0 };
    assert_ok(fixture_new(1, &f));
    add(&f, "collected", 1);
    add(&f, "shared", 1);
    merge(&f, FOREIGN, "below", 10, 1);
    merge(&f, FOREIGN, "above", 14, 1);
    merge(&f, FOREIGN + 1, "of another replica", 12, 1);
    merge(&f, FOREIGN, "shared", 11, 1);
    const struct bytes name = bytes_of_text("shared");
    struct entry entry = { .seq = 13, .net = 2, .generation = GENERATION_FIRST };
    assert_ok(keyspace_merge(f.keyspace, FOREIGN, hash_of(&f, name), name, &entry, &expected));
    remove_counter(&f, "collected");
    assert_int_equal(collect_single_node(&f), 1);
    keyspace_locate_entries(f.keyspace, FOREIGN, 10, 13, cells);
    assert_memory_equal(cells, ((cell_ref[]){ CELL_REF_NONE, CELL_REF_NONE, expected }), sizeof cells);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pending_write_survives_a_reset_of_the_collected_counter),
        cmocka_unit_test(test_a_write_during_the_commit_of_gc_causes_one_event),
        cmocka_unit_test(test_gc_emits_no_events),
        cmocka_unit_test(test_blocked_counters_do_not_starve_gc),
        cmocka_unit_test(test_feed_record_of_a_collected_counter_matches_no_other),
        cmocka_unit_test(test_deleted_counter_is_collected_once_stable),
        cmocka_unit_test(test_collected_cells_are_reusable_at_the_memory_limit),
        cmocka_unit_test(test_drained_counter_stays_until_concurrent_writes_have_arrived),
        cmocka_unit_test(test_expired_counter_is_collected),
        cmocka_unit_test(test_live_counters_leave_the_gc_queue_until_they_expire),
        cmocka_unit_test(test_expired_increments_stay_while_an_extension_can_arrive),
        cmocka_unit_test(test_ttl_stays_until_its_replacement_is_stable),
        cmocka_unit_test(test_lookups_survive_collection_and_cell_reuse),
        cmocka_unit_test(test_walk_continues_after_its_counters_are_collected),
        cmocka_unit_test(test_a_waiting_counter_is_visited_when_it_expires_in_an_idle_cluster),
        cmocka_unit_test(test_loading_a_counter_with_a_self_baseline_leaves_no_work_for_gc),
        cmocka_unit_test(test_entries_are_located_by_seq_among_collected_cells),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
