/* SPDX-License-Identifier: Apache-2.0 */
/* The effects and results of keyspace_change on one node. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/store/stripe.h"

#include <stdio.h>

#define SET(n) ((struct change){ .kind = CHANGE_SET, .amount = (n), .ttl = TTL_CHANGE_PERSIST })
#define DELETE ((struct change){ .kind = CHANGE_DELETE })
#define DRAIN ((struct change){ .kind = CHANGE_DRAIN })
#define EXPIRE_AT(ms) ((struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = (ms) })
#define ADD(n) ((struct change){ .kind = CHANGE_ADD, .amount = (n), .lower = INT64_MIN, .upper = INT64_MAX })

static enum err try_change(struct fixture *f, const char *name, const struct change *change,
                           struct changed *ret_changed)
{
    struct bytes bytes = bytes_of_text(name);
    return keyspace_change(f->keyspace, hash_of(f, bytes), bytes, change, ret_changed);
}

static struct extras *extras_new(struct extras what)
{
    struct extras *extras = malloc(sizeof *extras);
    assert_non_null(extras);
    *extras = what;
    return extras;
}

static struct changed change(struct fixture *f, const char *name, struct change what)
{
    struct changed changed;
    assert_ok(try_change(f, name, &what, &changed));
    return changed;
}

static int setup(void **state)
{
    static struct fixture f;
    assert_ok(fixture_new(4, &f));
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    fixture_release(*state);
    return 0;
}

static void assert_change(struct changed changed, bool done, int64_t before, int64_t after, bool exists)
{
    assert_int_equal(changed.done, done);
    assert_int_equal(changed.before.value, before);
    assert_int_equal(changed.after.value, after);
    assert_int_equal(changed.after.exists, exists);
}

static void test_set_get_delete_and_the_name_is_usable_at_once(void **state)
{
    struct fixture *f = *state;
    assert_change(change(f, "a", SET(5)), true, 0, 5, true);
    assert_int_equal(get(f, "a").value, 5);
    assert_int_equal(get(f, "a").commit, 1);
    assert_int_equal(keyspace_count(f->keyspace), 1);
    assert_int_equal(add(f, "a", 2).value, 7);
    assert_change(change(f, "a", SET(0)), true, 7, 0, true);
    assert_change(change(f, "a", DELETE), true, 0, 0, false);
    assert_change(change(f, "a", DELETE), false, 0, 0, false);
    assert_change(change(f, "never", DELETE), false, 0, 0, false);
    assert_int_equal(keyspace_count(f->keyspace), 0);
    assert_int_equal(add(f, "a", 3).value, 3);
    commit_all(f);
    assert_int_equal(get(f, "a").value, 3);
    assert_int_equal(get(f, "a").commit, 0);
}

static void test_a_reset_clears_observed_increments_and_keeps_later_ones(void **state)
{
    struct fixture *f = *state;
    merge(f, 2, "a", 4, 40);
    add(f, "a", 1);
    assert_change(change(f, "a", SET(100)), true, 41, 100, true);
    merge(f, 2, "a", 5, 43);
    assert_int_equal(get(f, "a").value, 103);
    merge(f, 3, "a", 1, 7);
    assert_int_equal(get(f, "a").value, 110);
    commit_all(f);
    assert_change(change(f, "a", DELETE), true, 110, 0, false);
    merge(f, 3, "a", 2, 8);
    assert_int_equal(get(f, "a").value, 1);
}

static void test_a_drain_takes_the_own_increments_alone(void **state)
{
    struct fixture *f = *state;
    merge(f, 2, "a", 4, 40);
    add(f, "a", 2);
    struct changed changed = change(f, "a", DRAIN);
    assert_change(changed, true, 42, 40, true);
    assert_int_equal(changed.applied, 2);
    commit_all(f);
    add(f, "a", 3);
    changed = change(f, "a", DRAIN);
    assert_int_equal(changed.applied, 3);
    assert_change(changed, true, 43, 40, true);
    add(f, "b", 1);
    assert_change(change(f, "b", DRAIN), true, 1, 0, false);
    assert_change(change(f, "b", DRAIN), false, 0, 0, false);
}

static void test_a_drain_that_finds_nothing_writes_nothing(void **state)
{
    struct fixture *f = *state;
    merge(f, 2, "theirs", 4, 40);
    add(f, "ours", 2);
    change(f, "ours", DRAIN);
    merge(f, 2, "ours", 4, 40);
    commit_all(f);
    const uint64_t bytes = keyspace_bytes(f->keyspace);
    assert_change(change(f, "theirs", DRAIN), false, 40, 40, true);
    assert_change(change(f, "ours", DRAIN), false, 40, 40, true);
    assert_false(keyspace_is_dirty(f->keyspace));
    assert_int_equal(keyspace_bytes(f->keyspace), bytes);
}

static void test_bounds_refuse_or_saturate(void **state)
{
    struct fixture *f = *state;
    struct change limit = ADD(7);
    limit.upper = 10;
    struct changed changed = change(f, "a", limit);
    assert_change(changed, true, 0, 7, true);
    assert_int_equal(changed.applied, 7);
    changed = change(f, "a", limit);
    assert_change(changed, false, 7, 7, true);
    assert_int_equal(changed.applied, 0);
    limit.saturate = true;
    changed = change(f, "a", limit);
    assert_change(changed, true, 7, 10, true);
    assert_int_equal(changed.applied, 3);
    changed = change(f, "a", limit);
    assert_change(changed, true, 10, 10, true);
    assert_int_equal(changed.applied, 0);

    change(f, "low", SET(INT64_MIN));
    struct change up = ADD(1);
    up.lower = up.upper = INT64_MAX;
    up.saturate = true;
    struct changed none;
    assert_err(try_change(f, "low", &up, &none), ERR_RANGE);
    assert_int_equal(get(f, "low").value, INT64_MIN);
}

static void test_conditions_are_evaluated_before_any_change(void **state)
{
    struct fixture *f = *state;
    struct change only_new = SET(1), only_old = SET(2);
    only_new.conditions = IF_ABSENT;
    only_old.conditions = IF_PRESENT;
    assert_change(change(f, "a", only_old), false, 0, 0, false);
    assert_change(change(f, "a", only_new), true, 0, 1, true);
    assert_change(change(f, "a", only_new), false, 1, 1, true);
    assert_change(change(f, "a", only_old), true, 1, 2, true);
    assert_change(change(f, "a", (struct change){ .kind = CHANGE_NOTHING }), true, 2, 2, true);
}

static void test_refused_writes_change_nothing_and_reads_continue(void **state)
{
    struct fixture *f = *state;
    add(f, "a", 1);
    keyspace_refuse_writes(f->keyspace, ERR_FULL);
    struct changed changed;
    assert_err(try_change(f, "a", &SET(5), &changed), ERR_FULL);
    assert_err(try_change(f, "a", &DELETE, &changed), ERR_FULL);
    assert_int_equal(change(f, "a", (struct change){ .kind = CHANGE_NOTHING }).after.value, 1);
    assert_err(try_change(f, "", &SET(5), &changed), ERR_INVALID);
}

static struct change set_until(int64_t amount, uint64_t at_ms)
{
    return (struct change){ .kind = CHANGE_SET, .amount = amount, .ttl = TTL_CHANGE_AT, .at_ms = at_ms };
}

static void test_a_counter_expires_without_being_read(void **state)
{
    struct fixture *f = *state;
    keyspace_set_clock(f->keyspace, 1000000);
    assert_int_equal(change(f, "a", set_until(5, 2000)).after.expires_ms, 2000);
    change(f, "b", set_until(6, 3000));
    assert_int_equal(add(f, "a", 1).expires_ms, 2000);
    assert_int_equal(keyspace_count(f->keyspace), 2);
    assert_int_equal(keyspace_count_keys(f->keyspace, ALL_DATABASES).with_ttl, 2);
    assert_int_equal(keyspace_count_keys(f->keyspace, ALL_DATABASES).expired, 0);
    keyspace_set_clock(f->keyspace, 2000000);
    assert_false(keyspace_expire(f->keyspace, 10));
    assert_int_equal(keyspace_count(f->keyspace), 1);
    assert_int_equal(keyspace_count_keys(f->keyspace, ALL_DATABASES).with_ttl, 1);
    assert_int_equal(keyspace_count_keys(f->keyspace, ALL_DATABASES).expired, 1);
    assert_false(get(f, "a").exists);
    assert_int_equal(add(f, "a", 1).value, 1);
    assert_int_equal(get(f, "a").expires_ms, 0);
    assert_change(change(f, "b", set_until(7, 1000)), true, 6, 0, false);
}

/* As in Redis, a new key does not inherit the TTL of a removed one. */
static void test_increments_after_a_drain_do_not_inherit_the_ttl(void **state)
{
    struct fixture *f = *state;
    keyspace_set_clock(f->keyspace, 1000000);
    add(f, "a", 1);
    change(f, "a", EXPIRE_AT(2000));
    assert_change(change(f, "a", DRAIN), true, 1, 0, false);
    assert_int_equal(add(f, "a", 10).expires_ms, 0);
    keyspace_set_clock(f->keyspace, 3000000);
    assert_int_equal(get(f, "a").value, 10);
}

/* While the HLC is ahead of the wall clock it only increments, so divergent histories of one replica can produce the
 * same timestamp. One of them has been reassigned to replica 3. The order of arrival must not matter. */
static void test_assignments_with_equal_timestamps_merge_in_any_order(void **state)
{
    struct fixture *f = *state;
    static const char *const names[] = { "a", "b" };
    const struct timestamp timestamp = { 1500000, 2 };
    keyspace_set_clock(f->keyspace, 1000000);
    for (uint32_t i = 0; i < 4; i++) {
        const uint32_t name = i / 2, replica = 2 + (i + name) % 2;
        const struct extras theirs = { .self_baseline = { 1, 0 },
                                       .assigned = { timestamp, true, .value = 10 * replica, GENERATION_FIRST, 0 },
                                       .ttls.current = { GENERATION_FIRST, timestamp.time, 3000 * replica } };
        assert_ok(try_merge(f, replica, names[name], 1 + name, 0, extras_new(theirs)));
    }
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(get(f, names[i]).value, 30);
        assert_int_equal(get(f, names[i]).expires_ms, 9000);
    }
}

/* After the clock is set back, the counter needs a slot in the expiry index again. */
static void test_a_write_after_a_clock_rollback_fits_in_the_expiry_index(void **state)
{
    struct fixture *f = *state;
    char name[16];
    keyspace_set_clock(f->keyspace, 1000000);
    change(f, "a", set_until(5, 2000));
    for (uint32_t i = 0; i < 100; i++) {
        keyspace_set_clock(f->keyspace, 70000000);
        while (keyspace_expire(f->keyspace, 10)) continue;
        snprintf(name, sizeof name, "other %u", i);
        change(f, name, set_until(1, 90000));
        keyspace_set_clock(f->keyspace, 1000000);
        assert_int_equal(add(f, "a", 1).value, 6 + i);
    }
}

/* After the clock is set back, expired counters are live again, and are read before any write. */
static void test_reads_after_a_clock_rollback_fit_in_the_expiry_index(void **state)
{
    struct fixture *f = *state;
    char name[16];
    keyspace_set_clock(f->keyspace, 1000000);
    for (uint32_t i = 0; i < 64; i++) {
        snprintf(name, sizeof name, "old %u", i);
        change(f, name, set_until(5, 2000));
    }
    keyspace_set_clock(f->keyspace, 70000000);
    while (keyspace_expire(f->keyspace, 10)) continue;
    for (uint32_t i = 0; i < 64; i++) {
        snprintf(name, sizeof name, "new %u", i);
        change(f, name, set_until(1, 90000));
    }
    keyspace_set_clock(f->keyspace, 1000000);
    for (uint32_t i = 0; i < 64; i++) {
        snprintf(name, sizeof name, "old %u", i);
        assert_int_equal(get(f, name).value, 5);
    }
}

/* The bound check and the increment must agree on whether the counter has expired, or the bound is exceeded. */
static void test_a_change_after_a_clock_rollback_uses_one_time(void **state)
{
    struct fixture *f = *state;
    struct change hit = ADD(3);
    hit.upper = 6;
    keyspace_set_clock(f->keyspace, 1000000);
    change(f, "a", set_until(5, 2000));
    keyspace_set_clock(f->keyspace, 70000000);
    assert_false(get(f, "a").exists);
    keyspace_set_clock(f->keyspace, 1000000);
    assert_change(change(f, "a", hit), false, 5, 5, true);
}

static void test_a_stale_clock_update_revives_nothing(void **state)
{
    struct fixture *f = *state;
    keyspace_set_clock(f->keyspace, 1000000);
    change(f, "a", set_until(5, 2000));
    keyspace_set_clock(f->keyspace, 2000000);
    assert_false(get(f, "a").exists);
    keyspace_tick_clock(f->keyspace, 1999999, 1999999);
    assert_int_equal(add(f, "a", 1).value, 1);
}

static void test_ttl_conditions_match_redis(void **state)
{
    struct fixture *f = *state;
    struct change ttl_write = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = 100 };
    assert_false(change(f, "a", ttl_write).done);
    add(f, "a", 1);
    ttl_write.conditions = IF_EXPIRES_LATER; /* no TTL counts as the latest expiry */
    assert_false(change(f, "a", ttl_write).done);
    ttl_write.conditions = IF_EXPIRES_SOONER;
    assert_true(change(f, "a", ttl_write).done);
    ttl_write.conditions = IF_NO_TTL;
    assert_false(change(f, "a", ttl_write).done);
    ttl_write.conditions = IF_HAS_TTL;
    ttl_write.at_ms = 200;
    assert_int_equal(change(f, "a", ttl_write).after.expires_ms, 200);
    const struct change persist = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST };
    assert_true(change(f, "a", persist).done);
    assert_false(change(f, "a", persist).done);
    keyspace_refuse_ttls(f->keyspace, true);
    struct changed changed;
    ttl_write.conditions = 0;
    assert_err(try_change(f, "a", &ttl_write, &changed), ERR_SKEWED);
    assert_int_equal(get(f, "a").expires_ms, 0);
}

/* INCREX ratelimit BYINT 1 UBOUND 2 EX 1 ENX */
static void test_a_limit_ends_with_its_window_and_not_later(void **state)
{
    struct fixture *f = *state;
    struct change hit = ADD(1);
    hit.upper = 2;
    hit.ttl = TTL_CHANGE_AT;
    hit.ttl_conditions = IF_NO_TTL;
    for (uint64_t ms = 1; ms <= 5; ms++) {
        keyspace_set_clock(f->keyspace, ms * 1000);
        hit.at_ms = ms + 1000;
        const struct changed changed = change(f, "a", hit);
        assert_int_equal(changed.done, ms <= 2);
        assert_int_equal(changed.after.expires_ms, 1001);
    }
    keyspace_set_clock(f->keyspace, 1001000);
    hit.at_ms = 2001;
    assert_change(change(f, "a", hit), true, 0, 1, true);
    assert_int_equal(get(f, "a").expires_ms, 2001);
}

static void test_msetnx_sets_all_or_nothing(void **state)
{
    struct fixture *f = *state;
    const struct named_amount items[] = { { .name = bytes_of_text("a"), .amount = 1 },
                                          { .name = bytes_of_text("b"), .amount = 2 },
                                          { .name = bytes_of_text("a"), .amount = 3 } };
    bool done = false;
    uint64_t commit = 0;
    assert_ok(keyspace_set_all(f->keyspace, items, 3, true, &done, &commit, NULL));
    assert_true(done && commit == 1);
    assert_int_equal(get(f, "a").value, 3);
    change(f, "a", DELETE);
    assert_ok(keyspace_set_all(f->keyspace, items, 3, true, &done, &commit, NULL));
    assert_false(done || get(f, "a").exists);
    assert_ok(keyspace_set_all(f->keyspace, items, 3, false, &done, &commit, NULL));
    assert_true(done && get(f, "a").value == 3 && get(f, "b").value == 2);
}

/* Creating only some of the names would use up the memory limit without setting anything. */
static void test_an_mset_over_the_memory_limit_allocates_nothing(void **state)
{
    enum { COUNT = 10000 };
    static char names[COUNT][32];
    static struct named_amount items[COUNT];
    struct fixture *f = *state;
    bool done = false;
    uint64_t commit = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        snprintf(names[i], sizeof names[i], "one of very many names %u", i);
        items[i] = (struct named_amount){ .name = bytes_of_text(names[i]), .amount = 1 };
    }
    const uint64_t before = keyspace_bytes(f->keyspace);
    keyspace_limit_bytes(f->keyspace, before + (1u << 20));
    assert_err(keyspace_set_all(f->keyspace, items, COUNT, true, &done, &commit, NULL), ERR_NOMEM);
    assert_false(done);
    assert_err(keyspace_set_all(f->keyspace, items, COUNT, false, &done, &commit, NULL), ERR_NOMEM);
    assert_false(done);
    assert_int_equal(keyspace_bytes(f->keyspace), before);
    assert_ok(keyspace_set_all(f->keyspace, items, COUNT / 10, true, &done, &commit, NULL));
    assert_true(done);
    assert_int_equal(keyspace_count(f->keyspace), COUNT / 10);
}

static void test_flush_deletes_every_counter(void **state)
{
    struct fixture *f = *state;
    char name[2] = "a";
    for (; name[0] <= 'z'; name[0]++) add(f, name, 1);
    struct flush flush = { 0 };
    uint32_t calls = 0;
    for (; !flush.has_ended; calls++) assert_ok(keyspace_flush(f->keyspace, &flush, 4));
    assert_true(calls > 5 && flush.commit == 1);
    assert_int_equal(keyspace_count(f->keyspace), 0);
    assert_int_equal(add(f, "a", 1).value, 1);
}

static void test_a_flush_waits_until_a_commit_has_reached_its_stripe(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 12000; i++) {
        char name[16];
        snprintf(name, sizeof name, "%d", i);
        add(f, name, 1);
    }
    commit_all(f);
    keyspace_limit_bytes(f->keyspace, UINT64_C(1) << 30);
    struct flush flush = { 0 };
    for (int i = 0; i < 100; i++) assert_ok(keyspace_flush(f->keyspace, &flush, 256));
    const uint64_t left = keyspace_count(f->keyspace);
    assert_true(left > 0 && left < 12000);
    atomic_fetch_add(&f->keyspace->next, 1); /* as when a commit begins */
    assert_ok(keyspace_flush(f->keyspace, &flush, 256));
    assert_int_equal(keyspace_count(f->keyspace), left);
    atomic_fetch_sub(&f->keyspace->next, 1);
    for (; !flush.has_ended; commit_all(f)) assert_ok(keyspace_flush(f->keyspace, &flush, 4096));
    assert_int_equal(keyspace_count(f->keyspace), 0);
}

static void test_no_counter_is_created_at_the_memory_limit(void **state)
{
    struct fixture *f = *state;
    const struct named_amount items[] = { { .name = bytes_of_text("new"), .amount = 1 } };
    const struct change bounded = { .kind = CHANGE_ADD, .amount = 1, .upper = 9, .lower = -9 };
    const struct change set = { .kind = CHANGE_SET, .amount = 1 };
    struct read_result reading;
    struct changed changed;
    bool done = false;
    uint64_t commit = 0;
    add(f, "old", 1);
    add(f, "gone", 1);
    change(f, "gone", DELETE);
    keyspace_limit_bytes(f->keyspace, keyspace_bytes(f->keyspace));
    const char *const names[] = { "new", "gone" }; /* also a tombstone */
    for (int i = 0; i < 2; i++) {
        assert_err(try_add(f, names[i], 1, &reading), ERR_NOMEM);
        assert_err(try_change(f, names[i], &bounded, &changed), ERR_NOMEM);
        assert_err(try_change(f, names[i], &set, &changed), ERR_NOMEM);
        assert_false(changed.done || get(f, names[i]).exists);
    }
    assert_err(keyspace_set_all(f->keyspace, items, 1, true, &done, &commit, NULL), ERR_NOMEM);
    assert_int_equal(keyspace_count(f->keyspace), 1);
    assert_int_equal(add(f, "old", 1).value, 2); /* existing counters stay writable */
    assert_true(change(f, "old", set).done);
    assert_true(change(f, "old", (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = 1 << 30 }).done);
    merge(f, 2, "theirs", 1, 5);
    assert_int_equal(add(f, "theirs", 1).value, 6);
    assert_true(change(f, "old", DELETE).done);
    keyspace_limit_bytes(f->keyspace, 0);
    assert_int_equal(add(f, "new", 1).value, 1);
}

static void test_memory_limit_is_exceeded_only_slightly(void **state)
{
    struct fixture *f = *state;
    char name[64];
    struct read_result reading;
    const uint64_t limit = keyspace_bytes(f->keyspace) + (1u << 20);
    keyspace_limit_bytes(f->keyspace, limit);
    uint32_t created = 0;
    enum err err = ERR_OK;
    for (; err == ERR_OK && created < 1u << 20; created++) {
        snprintf(name, sizeof name, "a name that takes memory of its own, number %u", created);
        err = try_add(f, name, 1, &reading);
    }
    assert_err(err, ERR_NOMEM);
    /* the last growth, and pending-write records */
    assert_in_range(keyspace_bytes(f->keyspace), limit, limit + (64u << 10));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* The entries of two peers add up to more than 64 bits. */
static void test_a_bound_holds_for_a_value_that_is_beyond_64_bits(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    merge(&f, 2, "a", 1, INT64_MAX);
    merge(&f, 3, "a", 1, 10);
    const struct change change = {
        .kind = CHANGE_ADD, .amount = -1, .lower = INT64_MIN, .upper = 100, .saturate = true
    };
    struct changed changed;
    const struct bytes name = bytes_of_text("a");
    assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &change, &changed));
    assert_int_equal(get(&f, "a").value, 100);
    fixture_release(&f);
}

/* An increment that saturates at the 64-bit limit must not reduce a total that is already beyond it. */
static void test_saturating_at_64_bits_subtracts_nothing(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    merge(&f, 2, "a", 1, INT64_MAX);
    merge(&f, 3, "a", 1, 10);
    const struct change change = {
        .kind = CHANGE_ADD, .amount = 5, .lower = INT64_MIN, .upper = INT64_MAX, .saturate = true
    };
    struct changed changed;
    const struct bytes name = bytes_of_text("a");
    assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &change, &changed));
    assert_int_equal(changed.applied, 0);
    assert_true(changed.after.value == INT64_MAX);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_bound_holds_for_a_value_that_is_beyond_64_bits),
        cmocka_unit_test(test_saturating_at_64_bits_subtracts_nothing),
        TEST(test_set_get_delete_and_the_name_is_usable_at_once),
        TEST(test_a_reset_clears_observed_increments_and_keeps_later_ones),
        TEST(test_a_drain_takes_the_own_increments_alone),
        TEST(test_a_drain_that_finds_nothing_writes_nothing),
        TEST(test_bounds_refuse_or_saturate),
        TEST(test_conditions_are_evaluated_before_any_change),
        TEST(test_refused_writes_change_nothing_and_reads_continue),
        TEST(test_a_counter_expires_without_being_read),
        TEST(test_increments_after_a_drain_do_not_inherit_the_ttl),
        TEST(test_assignments_with_equal_timestamps_merge_in_any_order),
        TEST(test_a_write_after_a_clock_rollback_fits_in_the_expiry_index),
        TEST(test_reads_after_a_clock_rollback_fit_in_the_expiry_index),
        TEST(test_a_change_after_a_clock_rollback_uses_one_time),
        TEST(test_a_stale_clock_update_revives_nothing),
        TEST(test_ttl_conditions_match_redis),
        TEST(test_a_limit_ends_with_its_window_and_not_later),
        TEST(test_msetnx_sets_all_or_nothing),
        TEST(test_an_mset_over_the_memory_limit_allocates_nothing),
        TEST(test_flush_deletes_every_counter),
        TEST(test_a_flush_waits_until_a_commit_has_reached_its_stripe),
        TEST(test_no_counter_is_created_at_the_memory_limit),
        TEST(test_memory_limit_is_exceeded_only_slightly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
