/* SPDX-License-Identifier: Apache-2.0 */
/* Discarding entries, as after a corrupt range in the journal. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/gc/discard.h"
#include "keyspace/replica.h"

#include <stdio.h>

#define FORMER 2u
#define OTHER 3u

static bool keep_unless_other_above_5(void *context, uint32_t replica, uint64_t seq)
{
    (void)context;
    return replica != OTHER || seq <= 5;
}

static void test_rejected_entries_are_removed(void **state)
{
    (void)state;
    struct fixture fixture, *f = &fixture;
    assert_ok(fixture_new(2, f));
    merge(f, FORMER, "mine", 9, 50);
    merge(f, FORMER, "both", 8, 7);
    merge(f, OTHER, "claimed", 3, 4);
    const uint64_t fingerprint = replicas_version(f->replicas, OTHER)->fingerprint;
    merge(f, OTHER, "theirs", 9, 100);
    merge(f, OTHER, "both", 6, 1);
    assert_ok(keyspace_drop(f->keyspace, keep_unless_other_above_5, NULL));
    assert_false(get(f, "theirs").exists);
    assert_int_equal(get(f, "theirs").value, 0);
    assert_int_equal(get(f, "mine").value, 50);
    assert_int_equal(get(f, "both").value, 7);
    assert_int_equal(get(f, "claimed").value, 4);
    assert_int_equal(keyspace_count(f->keyspace), 3);
    assert_int_equal(replicas_version(f->replicas, OTHER)->fingerprint, fingerprint);
    assert_false(keyspace_is_dirty(f->keyspace));
    merge(f, OTHER, "theirs", 9, 100); /* fetched again later */
    assert_int_equal(get(f, "theirs").value, 100);
    assert_int_equal(keyspace_count(f->keyspace), 4);
    fixture_release(f);
}

static struct extras *with_ttl(struct ttl ttl, uint64_t add_seq)
{
    struct extras *extras = malloc(sizeof *extras);
    assert_non_null(extras);
    *extras = (struct extras){ .add_seq = add_seq, .ttls.current = ttl };
    return extras;
}

/* Two nodes have counted and set the TTL, and the entry of one is removed. */
static void test_remaining_entry_still_expires(void **state)
{
    (void)state;
    struct fixture f;
    const struct ttl ttl = { GENERATION_FIRST, 1000000, 2000 };
    assert_ok(fixture_new(1, &f));
    assert_ok(try_merge(&f, FORMER, "a", 5, 7, with_ttl(ttl, 5)));
    assert_ok(try_merge(&f, OTHER, "a", 7, 10, with_ttl(ttl, 1)));
    assert_ok(keyspace_drop(f.keyspace, keep_unless_other_above_5, NULL));
    assert_int_equal(get(&f, "a").value, 7);
    keyspace_set_clock(f.keyspace, 2000000);
    assert_false(get(&f, "a").exists);
    fixture_release(&f);
}

/* GC frees the emptied cells only once the whole resync or retirement is over. */
static void test_discarding_the_last_entry_does_not_grow_a_counter(void **state)
{
    (void)state;
    enum { COUNTERS = 10000 };
    struct fixture f;
    struct counter_versions counter = { .count = 1 };
    char name[32];
    assert_ok(fixture_new(1, &f));
    for (uint32_t i = 1; i <= COUNTERS; i++) {
        snprintf(name, sizeof name, "%u", i);
        merge(&f, OTHER, name, i, 10);
    }
    const uint64_t before = keyspace_bytes(f.keyspace);
    for (uint32_t i = 1; i <= COUNTERS; i++) {
        snprintf(name, sizeof name, "%u", i);
        counter.name = bytes_of_text(name);
        counter.versions[0] = (struct entry_version){ OTHER, i };
        assert_ok(keyspace_discard(f.keyspace, &counter));
    }
    assert_in_range(keyspace_bytes(f.keyspace), 0, before + before / 2);
    assert_int_equal(keyspace_count(f.keyspace), 0);
    assert_int_equal(add(&f, "1", 3).value, 3);
    merge(&f, OTHER, "2", COUNTERS + 1, 4);
    assert_int_equal(get(&f, "2").value, 4);
    fixture_release(&f);
}

static void test_a_discarded_reset_still_clears_the_entry_that_stays(void **state)
{
    (void)state;
    struct fixture f;
    struct extras *reset = calloc(1, sizeof *reset);
    assert_non_null(reset);
    assert_ok(baseline_list_add(&reset->baselines,
                                &(struct replica_baseline){ .replica = FORMER, .baseline = { 3, 10 } }, 1));
    assert_ok(fixture_new(1, &f));
    keyspace_end_recovery(f.keyspace);
    merge(&f, FORMER, "a", 3, 10);
    assert_ok(try_merge(&f, OTHER, "a", 7, 0, reset));
    assert_ok(keyspace_discard(f.keyspace, &(struct counter_versions){ bytes_of_text("a"), 1, { { OTHER, 7 } } }));
    assert_false(get(&f, "a").exists);
    assert_true(keyspace_is_dirty(f.keyspace));
    merge(&f, FORMER, "a", 4, 12);
    assert_int_equal(get(&f, "a").value, 2);
    fixture_release(&f);
}

static enum err merge_and_drop(void *context)
{
    (void)context;
    struct fixture fixture, *f = &fixture;
    enum err err = fixture_new(2, f);
    if (err != ERR_OK) return err;
    char name[32];
    for (uint32_t i = 0; i < 12 && err == ERR_OK; i++) {
        snprintf(name, sizeof name, "%s%u", i % 2 ? "a name too long for a cell " : "", i);
        err = try_merge(f, OTHER, name, 1 + i, 10, NULL);
        if (err == ERR_OK && i % 3 == 0) err = try_merge(f, FORMER, name, 1 + i, 10, NULL);
    }
    if (err == ERR_OK) err = keyspace_drop(f->keyspace, keep_unless_other_above_5, NULL);
    fixture_release(f);
    return err;
}

static void test_any_allocation_may_fail(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(merge_and_drop, NULL) > 15);
}

static bool is_reported_collected(struct fixture *f, const char *name, uint64_t seq)
{
    struct counter_versions counter = { bytes_of_text(name), 1, { { OTHER, seq } } };
    keyspace_select_collected(f->keyspace, &counter);
    return counter.count == 1;
}

static void test_an_incomplete_copy_reports_only_what_a_tombstone_proves(void **state)
{
    (void)state;
    struct fixture f;
    struct extras *tombstone = calloc(1, sizeof *tombstone);
    assert_non_null(tombstone);
    tombstone->self_baseline.seq = 7;
    assert_ok(fixture_new(1, &f));
    assert_ok(try_merge(&f, OTHER, "deleted", 7, 0, tombstone));
    merge(&f, OTHER, "live", 8, 1);
    replicas_raise_known(f.replicas, OTHER, 9, 5);
    replicas_raise_gc_horizon(f.replicas, OTHER, 9);
    assert_true(is_reported_collected(&f, "deleted", 3));
    assert_false(is_reported_collected(&f, "deleted", 8));
    assert_false(is_reported_collected(&f, "live", 3));
    assert_false(is_reported_collected(&f, "absent", 3));
    replicas_raise_complete(f.replicas, OTHER, 9);
    assert_true(is_reported_collected(&f, "absent", 3));
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rejected_entries_are_removed),
        cmocka_unit_test(test_remaining_entry_still_expires),
        cmocka_unit_test(test_discarding_the_last_entry_does_not_grow_a_counter),
        cmocka_unit_test(test_a_discarded_reset_still_clears_the_entry_that_stays),
        cmocka_unit_test(test_an_incomplete_copy_reports_only_what_a_tombstone_proves),
        cmocka_unit_test(test_any_allocation_may_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
