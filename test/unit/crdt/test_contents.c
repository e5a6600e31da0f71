/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, resets and drains of a counter with parts and values in several generations. */
#include "test/unit/crdt/counter_fixture.h"

/* A has 5 in a generation that expired at 10, and 2 in a persistent one. */
static void two_generations(struct counter *c)
{
    add(c, A, born_at(1), 5);
    expire(c, A, born_at(1), 2, 10);
    add(c, A, born_at(20), 2);
}

static void test_increments_count_until_their_generation_ends(void **state)
{
    struct counter *c = *state;
    assert_absent(c, 1);
    add(c, A, born_at(1), 5);
    add(c, B, born_at(1), -5);
    expire(c, C, born_at(1), 2, 10);
    assert_value(c, 9, 0);
    assert_int_equal(expiry_at(c, 9), 10);
    assert_absent(c, 10);
}

static void test_a_late_extension_restores_a_closed_part(void **state)
{
    struct counter *c = *state;
    two_generations(c);
    assert_value(c, 21, 2);
    edit(c, B)->ttls.current = ttl_of(born_at(1), 9, 100);
    assert_value(c, 21, 7);
    assert_absent(c, 100);
}

static void test_a_reader_with_a_slow_clock_does_not_add_two_windows(void **state)
{
    two_generations(*state);
    assert_value(*state, 9, 2);
}

static void test_holdings_come_oldest_first_and_then_the_value(void **state)
{
    struct counter *c = *state;
    two_generations(c);
    set_nx(c, A, 30, 9);
    const struct holding expected[] = { { HOLDING_CLOSED_PART, .generation = born_at(1), .amount = 5 },
                                        { HOLDING_OPEN_PART, .generation = born_at(20), .amount = 2 },
                                        { HOLDING_VALUE, .generation = born_at(30), .amount = 9 } };
    struct contents contents = contents_of(c->replicas, view_of(c));
    struct holding h;
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++) {
        assert_true(contents_next(&contents, &h));
        assert_int_equal(c->entries[h.entry_index].replica, A);
        assert_true(h.kind == expected[i].kind && h.generation == expected[i].generation);
        assert_true(h.amount == expected[i].amount);
    }
    assert_false(contents_next(&contents, &h));
}

static void test_a_reset_also_clears_expired_parts(void **state)
{
    struct counter *c = *state;
    two_generations(c);
    del(c, B, SEES_ALL, 30);
    edit(c, C)->ttls.current = ttl_of(born_at(1), 9, 100);
    assert_absent(c, 31);
}

static void test_a_reset_spares_the_unseen_end_of_a_closed_part(void **state)
{
    struct counter *c = *state;
    add(c, A, born_at(1), 5);
    del(c, B, SEES_ALL, 2);
    add(c, A, born_at(1), 30);
    add(c, A, born_at(20), 200);
    assert_value(c, 21, 230);
    struct entry *own = entry_of(c, A);
    assert_ok(entry_adopt_foreign_baseline(own, own->seq + 1, A, c->entries, ENTRY_COUNT - 1));
    assert_value(c, 21, 230);
    expire(c, C, born_at(1), 3, 10);
    assert_value(c, 21, 200);
}

static void test_an_expired_set_still_hides_earlier_values(void **state)
{
    struct counter *c = *state;
    set(c, A, SEES_OWN, 1, 100);
    set(c, B, SEES_OWN, 2, 7);
    expire(c, A, born_at(1), 1, EXPIRY_NEVER);
    expire(c, B, born_at(2), 3, 10);
    assert_value(c, 9, 7);
    assert_absent(c, 10);
}

static void test_the_earliest_live_set_nx_counts(void **state)
{
    struct counter *c = *state;
    set_nx(c, B, 1, 10);
    expire(c, B, born_at(1), 1, 50);
    set_nx(c, A, 2, 20);
    expire(c, A, born_at(2), 2, 90);
    add(c, C, born_at(2), 1);
    assert_value(c, 49, 11);
    assert_value(c, 50, 21);
}

static void test_set_nx_yields_to_a_set_that_it_did_not_see(void **state)
{
    struct counter *c = *state;
    set(c, A, SEES_OWN, 1, 100);
    set_nx(c, B, 2, 0);
    assert_value(c, 3, 100);
}

static void test_a_reset_hides_only_earlier_set_nx_values(void **state)
{
    struct counter *c = *state;
    set_nx(c, A, 1, 10);
    del(c, B, SEES_OWN, 2);
    assert_absent(c, 3);
    set_nx(c, B, 3, 20); /* this replaces B's "none" */
    assert_value(c, 4, 20);
}

static void test_a_drain_spares_ended_parts_and_other_replicas(void **state)
{
    struct counter *c = *state;
    two_generations(c);
    add(c, B, born_at(20), 30);
    struct entry *own = entry_of(c, A);
    const struct lifetime l = lifetime_at(c, 21);
    assert_true(entries_local(c->replicas, view_of(c), A, &l).amount == 2);
    assert_ok(entries_drain(c->replicas, view_of(c), own->seq + 1, &l));
    assert_false(entries_local(c->replicas, view_of(c), A, &l).exists);
    assert_value(c, 21, 30);
    add(c, A, born_at(20), 400);
    edit(c, C)->ttls.current = ttl_of(born_at(1), 9, 100);
    assert_value(c, 21, 435);
}

static void test_many_windows_take_a_bounded_number_of_parts(void **state)
{
    struct counter *c = *state;
    for (uint64_t ms = 100; ms <= 5000; ms += 100) {
        add(c, A, born_at(ms), 3);
        expire(c, A, born_at(ms), ms + 1, ms + 50);
        assert_value(c, ms + 1, 3);
    }
    assert_int_equal(entry_of(c, A)->extras->parts.count, CLOSED_PARTS_GOAL);
    edit(c, B)->ttls.current = ttl_of(born_at(100), 5002, EXPIRY_NEVER);
    assert_value(c, 5003, 150); /* merging lost nothing */
}

static enum err enter_and_drain(void *context)
{
    struct counter *c = context;
    struct entry *own = entry_of(c, A);
    const struct lifetime l = lifetime_at(c, 31);
    const uint64_t seq = own->seq + 1;
    enum err err = entry_enter(view_of(c), seq, born_at(30), &l);
    if (err == ERR_OK) err = entries_drain(c->replicas, view_of(c), seq, &l);
    if (err != ERR_OK) assert_value(c, 31, 2);
    return err;
}

static void test_a_failed_allocation_changes_no_read(void **state)
{
    two_generations(*state);
    assert_true(each_allocation_fails(enter_and_drain, *state) > 0);
    assert_absent(*state, 31);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        counter_test(test_increments_count_until_their_generation_ends),
        counter_test(test_a_late_extension_restores_a_closed_part),
        counter_test(test_a_reader_with_a_slow_clock_does_not_add_two_windows),
        counter_test(test_holdings_come_oldest_first_and_then_the_value),
        counter_test(test_a_reset_also_clears_expired_parts),
        counter_test(test_a_reset_spares_the_unseen_end_of_a_closed_part),
        counter_test(test_an_expired_set_still_hides_earlier_values),
        counter_test(test_the_earliest_live_set_nx_counts),
        counter_test(test_set_nx_yields_to_a_set_that_it_did_not_see),
        counter_test(test_a_reset_hides_only_earlier_set_nx_values),
        counter_test(test_a_drain_spares_ended_parts_and_other_replicas),
        counter_test(test_many_windows_take_a_bounded_number_of_parts),
        counter_test(test_a_failed_allocation_changes_no_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
