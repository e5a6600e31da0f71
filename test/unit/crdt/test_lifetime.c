/* SPDX-License-Identifier: Apache-2.0 */
/* When generations end, given the TTL records of a key. */
#include "test/unit/crdt/counter_fixture.h"

static uint64_t end_of(struct counter *c, generation_id g)
{
    const struct lifetime l = lifetime_at(c, 0);
    return lifetime_end_ms(&l, g);
}

static void test_generations_are_ordered_by_birth(void **state)
{
    (void)state;
    const generation_id g = generation_make(5, ORIGIN_AFTER_TTL);
    assert_int_equal(generation_born(g), 5);
    assert_int_equal(generation_origin(g), ORIGIN_AFTER_TTL);
    assert_true(g < generation_make(6, ORIGIN_WITHOUT_TTL));
    assert_false(generation_is_legacy(generation_make(0, ORIGIN_WITHOUT_TTL)));
    assert_int_equal(generation_make(UINT64_MAX, ORIGIN_AFTER_TTL), GENERATION_MAX);
}

static void test_without_a_ttl_only_legacy_generations_end(void **state)
{
    assert_int_equal(end_of(*state, born_at(5)), EXPIRY_NEVER);
    assert_int_equal(end_of(*state, GENERATION_LEGACY_PERSISTENT), EXPIRY_NEVER);
    assert_int_equal(end_of(*state, 5000), 5000);
}

static void test_the_newest_covering_ttl_wins(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(1), 2, 100);
    assert_int_equal(end_of(c, born_at(1)), 100);
    expire(c, B, born_at(1), 3, 50);
    assert_int_equal(end_of(c, born_at(1)), 50);
    expire(c, C, born_at(1), 4, EXPIRY_NEVER);
    assert_int_equal(end_of(c, born_at(1)), EXPIRY_NEVER);
}

static void test_at_equal_timestamps_the_later_expiry_wins(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(1), 2, 100);
    expire(c, B, born_at(1), 2, 50);
    assert_int_equal(end_of(c, born_at(1)), 100);
    (void)entry_of(c, A); /* in either order */
    assert_int_equal(end_of(c, born_at(1)), 100);
}

static void test_a_generation_is_dead_at_its_expiry(void **state)
{
    expire(*state, A, born_at(1), 2, 100);
    const struct lifetime before = lifetime_at(*state, 99), at = lifetime_at(*state, 100);
    assert_true(lifetime_is_live(&before, born_at(1)));
    assert_false(lifetime_is_live(&at, born_at(1)));
}

static void test_an_uncovered_generation_follows_a_concurrent_ttl(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(10), 11, 100);
    assert_int_equal(end_of(c, born_at(5)), 100);
    assert_int_equal(end_of(c, born_at(99)), 100);
    assert_int_equal(end_of(c, born_at(100)), EXPIRY_NEVER);
    edit(c, B)->ttls.current = ttl_of(born_at(10), 12, 300); /* an extension */
    assert_int_equal(end_of(c, born_at(100)), 300);
}

static void test_an_uncovered_generation_follows_the_oldest_ttl(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(10), 11, 100);
    expire(c, B, born_at(110), 111, 200);
    assert_int_equal(end_of(c, born_at(50)), 100);
    assert_int_equal(end_of(c, born_at(105)), 200);
}

static void test_a_new_generation_ignores_the_ttl_that_its_creator_knew(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(10), 11, 100);
    const struct lifetime running = lifetime_at(c, 50), passed = lifetime_at(c, 100);
    assert_int_equal(lifetime_start(&passed, 100000), born_at(100));
    const generation_id g = lifetime_start(&running, 50000);
    assert_int_equal(generation_origin(g), ORIGIN_AFTER_TTL);
    assert_int_equal(end_of(c, g), EXPIRY_NEVER);
    expire(c, B, born_at(60), 61, 200);
    assert_int_equal(end_of(c, g), 200);
}

/* C misses A's extensions and starts a second generation. */
static void test_an_extension_after_a_partition_covers_both_generations(void **state)
{
    struct counter *c = *state;
    expire(c, C, born_at(1), 1, 10);
    edit(c, A)->ttls.current = ttl_of(born_at(1), 8, 18);
    edit(c, C)->ttls = (struct ttl_record){ ttl_of(born_at(12), 12, 22), ttl_of(born_at(1), 1, 10) };
    assert_int_equal(end_of(c, born_at(1)), 18);
    assert_int_equal(end_of(c, born_at(12)), 22);
    expire(c, A, born_at(1), 16, 26);
    assert_int_equal(end_of(c, born_at(1)), 26);
    assert_int_equal(end_of(c, born_at(12)), 26);
}

static void test_a_ttl_keeps_the_range_of_the_running_one_that_it_replaces(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(1), 2, 100);
    expire(c, A, born_at(50), 51, 200);
    const struct ttl_record *record = &entry_of(c, A)->extras->ttls;
    assert_int_equal(record->current.since, born_at(1));
    assert_int_equal(record->ended.timestamp, 0);
}

static void test_passed_ttls_stay_ended_in_later_windows(void **state)
{
    struct counter *c = *state;
    for (uint64_t ms = 100; ms <= 300; ms += 100) expire(c, A, born_at(ms), ms + 1, ms + 50);
    assert_int_equal(end_of(c, born_at(100)), 250);
    assert_int_equal(end_of(c, born_at(200)), 250);
    assert_int_equal(end_of(c, born_at(300)), 350);
}

static void test_a_ttl_that_a_peer_shortened_is_not_revived(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(1), 2, 1000);
    expire(c, B, born_at(1), 3, 10);
    expire(c, A, born_at(20), 21, 500);
    assert_int_equal(end_of(c, born_at(1)), 10);
    assert_int_equal(end_of(c, born_at(20)), 500);
}

static void test_a_birth_advances_the_time_of_its_key_within_a_limit(void **state)
{
    struct lifetime l = lifetime_at(*state, 1000);
    lifetime_note_birth(&l, born_at(1001 + CLOCK_ERROR_MS_MAX));
    lifetime_note_birth(&l, born_at(500));
    assert_int_equal(l.now_ms, 1000);
    lifetime_note_birth(&l, born_at(1001));
    assert_int_equal(lifetime_after_ms(&l, 10), 1010);
    lifetime_note_birth(&l, born_at(1000 + CLOCK_ERROR_MS_MAX));
    assert_int_equal(lifetime_after_ms(&l, 10), 1010 + CLOCK_ERROR_MS_MAX);
}

static void test_a_birth_after_its_own_expiry_is_ignored(void **state)
{
    expire(*state, A, born_at(5000), 5001, 2000);
    struct lifetime l = lifetime_at(*state, 1000);
    lifetime_note_birth(&l, born_at(5000));
    assert_int_equal(l.now_ms, 1000);
}

static void test_passed_ttls_have_passed_for_a_slow_clock(void **state)
{
    struct counter *c = *state;
    edit(c, A)->ttls = (struct ttl_record){ ttl_of(born_at(30), 1050, 9000), ttl_of(born_at(1), 40, 1020) };
    const struct lifetime l = lifetime_at(c, 1000);
    assert_false(lifetime_is_live(&l, born_at(1)));
    assert_true(lifetime_is_live(&l, born_at(30)));
}

static void test_a_wrong_clock_does_not_make_a_ttl_pass(void **state)
{
    struct counter *c = *state;
    const uint64_t ahead_ms = 1001 + CLOCK_ERROR_MS_MAX;
    edit(c, A)->ttls =
        (struct ttl_record){ ttl_of(born_at(ahead_ms), ahead_ms, ahead_ms + 9), ttl_of(born_at(1), 40, 1020) };
    const struct lifetime l = lifetime_at(c, 1000);
    assert_true(lifetime_is_live(&l, born_at(1)));
}

static void test_a_survey_summarizes_the_live_generations(void **state)
{
    struct counter *c = *state;
    edit(c, A)->ttls = (struct ttl_record){ ttl_of(born_at(30), 35, 300), ttl_of(born_at(1), 2, 10) };
    expire(c, B, born_at(40), 41, 200);
    const struct lifetime l = lifetime_at(c, 50);
    struct survey s = { 0 };
    assert_int_equal(survey_add(&s, &l, born_at(1)), 10);
    assert_true(s.has_ended && !survey_has_live(&s));
    assert_int_equal(survey_until_ms(&s), EXPIRY_NEVER);
    assert_int_equal(survey_add(&s, &l, born_at(40)), 200);
    assert_int_equal(survey_add(&s, &l, born_at(30)), 300);
    assert_int_equal(survey_add(&s, &l, born_at(20)), 300); /* no TTL covers it */
    assert_int_equal(s.longest, born_at(30));
    assert_int_equal(s.oldest, born_at(20));
    assert_int_equal(s.oldest_certain, born_at(30));
    assert_int_equal(survey_until_ms(&s), 200);
    assert_int_equal(survey_expires_ms(&s), 300);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        counter_test(test_generations_are_ordered_by_birth),
        counter_test(test_without_a_ttl_only_legacy_generations_end),
        counter_test(test_the_newest_covering_ttl_wins),
        counter_test(test_at_equal_timestamps_the_later_expiry_wins),
        counter_test(test_a_generation_is_dead_at_its_expiry),
        counter_test(test_an_uncovered_generation_follows_a_concurrent_ttl),
        counter_test(test_an_uncovered_generation_follows_the_oldest_ttl),
        counter_test(test_a_new_generation_ignores_the_ttl_that_its_creator_knew),
        counter_test(test_an_extension_after_a_partition_covers_both_generations),
        counter_test(test_a_ttl_keeps_the_range_of_the_running_one_that_it_replaces),
        counter_test(test_passed_ttls_stay_ended_in_later_windows),
        counter_test(test_a_ttl_that_a_peer_shortened_is_not_revived),
        counter_test(test_a_birth_advances_the_time_of_its_key_within_a_limit),
        counter_test(test_a_birth_after_its_own_expiry_is_ignored),
        counter_test(test_passed_ttls_have_passed_for_a_slow_clock),
        counter_test(test_a_wrong_clock_does_not_make_a_ttl_pass),
        counter_test(test_a_survey_summarizes_the_live_generations),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
