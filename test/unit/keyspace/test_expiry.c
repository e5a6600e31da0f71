/* SPDX-License-Identifier: Apache-2.0 */
/* The guarantees and the accepted anomalies of expiry (docs/internals/EXPIRY.md), including the scripts of the
 * model. */
#include "test/unit/keyspace/keyspace_script.h"

#include <stdio.h>

/* Runs the script on a counter, and on a field of a hash. */
static void run(const char *script)
{
    script_check(KEY_COUNTER, script);
    script_check(KEY_HASH, script);
}

/* A removed node can receive the collection of a TTL before that of the increments which the TTL has ended. */

static void test_a_returning_node_keeps_a_ttl_that_was_collected(void **state)
{
    (void)state;
    run("b add 5; sync; a expire 10; sync; wait 20; remove; c takes a; c get -; sync; all get -");
    run("b set 5; sync; a expire 10; sync; wait 20; remove; c takes a; c get -");
    run("b add 5; sync; a expire 10; sync; wait 20; remove; a add 1; a expire 10; c takes a; c get 1; sync; all get 1");
    run("c add 1; c expire 1; sync; wait 2; b add 5; sync; a expire 10; sync; wait 20; remove; c takes a; c get -");
}

static void test_the_copy_of_a_ttl_spares_a_key_that_was_created_after_a_del(void **state)
{
    (void)state;
    run("b add 5; sync; a expire 10; sync; wait 1; a del; remove; wait 1; a add 2; wait 20; c takes a; c get 2; sync; "
        "all get 2; all ttl -");
}

/* EXPIRE of a key that has not arrived, and resets that return the value */

static void test_a_key_gets_the_ttl_that_missed_it(void **state)
{
    (void)state;
    run("a add 1; wait 1; b expire 10; b get -; sync; all get 1; all ttl 10; wait 10; all get -");
    run("a add 5; a expire 90; sync; a del; a add 1; b expire 10 nx; b ttl 90; sync; all get 1; all ttl 10");
    run("a set 1; wait 1; b expire 10; wait 99; sync; all get -");
    run("b add 5; b del; sync; a add 1; wait 1; b expire 10; sync; all get 1; all ttl 10");
    run("b add 5; b expire 90; b del; sync; a add 1; wait 1; b expire 10; sync; all ttl 10");
    run("b add 5; b expire 1; sync; wait 2; a add 1; wait 1; b expire 10; sync; all get 1; all ttl 10");
}

static void test_a_deferred_ttl_keeps_its_options(void **state)
{
    (void)state;
    run("a add 1; b expire 10 nx; sync; all ttl 10");
    run("a add 1; a expire 50; b expire 10 nx; sync; all ttl 50");
    run("a add 1; b expire 10 xx; sync; all ttl -");
    run("a add 1; a expire 50; b expire 10 xx; sync; all ttl 10");
    run("a add 1; b expire 90 gt; sync; all ttl -");
    run("a add 1; a expire 50; b expire 10 gt; sync; all ttl 50");
    run("a add 1; b expire 10 lt; sync; all ttl 10");
    run("a add 1; a expire 50; b expire 90 lt; sync; all ttl 50");
}

static void test_a_deferred_ttl_extends_no_other(void **state)
{
    (void)state;
    run("a add 1; a expire 50; b expire 90; sync; all ttl 50");
    run("a add 1; a expire 50; b expire 90 gt; sync; all ttl 50");
    run("a add 1; a expire 50; b persist; sync; all ttl 50");
    run("a add 1; a expire 2; wait 5; b add 2; b expire 9; sync a b; wait 5; c expire 90; wait 9; "
        "a add 4; a expire 90; sync; all get 4");
}

static void test_a_deferred_ttl_spares_later_keys(void **state)
{
    (void)state;
    run("b expire 10; b add 1; sync; wait 20; all get 1; all ttl -");
    run("b expire 10; c add 1; sync; wait 20; all get 1; all ttl -");
    run("b expire 10; c skew -1; sync; c add 1; sync; wait 20; all get 1");
    run("a add 1; b expire 10; b add 2; sync; all get 3; wait 20; all get 2");
    run("a add 1; b expire 10; a expire 90; sync; all ttl 90");
}

static void test_a_time_that_has_passed_is_not_deferred(void **state)
{
    (void)state;
    run("a add 5; wait 1; b expire 0; sync; all get 5; all ttl -");
    run("a add 5; wait 1; b expire 0 lt; sync; all get 5; all ttl -");
    /* Here it has passed only by the key's time, so the ordinary TTL alone applies. */
    run("a skew 2; a add 5; a expire 50; sync; b expireat 1; b ttl 1; wait 1; b expire 90 gt; b get -; sync; all get "
        "-");
}

static void test_a_deferred_ttl_revives_nothing(void **state)
{
    (void)state;
    run("a add 1; a expire 2; wait 5; b expire 90; sync; all get -");
    run("a add 1; a expire 2; sync; wait 5; b persist; sync; all get -");
    run("a add 1; b expire 5; sync; wait 9; b expire 90; all get -; sync; all get -");
    run("a add 1; b expire 5; wait 20; b add 2; b expire 90; sync; all get 2");
    script_check(KEY_COUNTER,
                 "a expire 50; a add 1; a expire 3; sync; c skew 5; c add 2; c drain 2; b pulls c; b pulls c; "
                 "b get -; b expireat 1; b get -");
}

static void test_deferred_ttls_combine(void **state)
{
    (void)state;
    run("a add 1; b expire 10 nx; b expire 20 gt; sync; all ttl 20");
    run("a add 1; b expire 10 nx; wait 5; b expire 10 nx; sync; all ttl 5");
    run("a add 1; b expire 10 nx; c expire 20 gt; sync; all ttl 20");
    run("a add 1; b expire 5; wait 9; b expire 90 xx; sync; all get -");
    run("a add 1; b expire 10; b persist; sync; all get 1; all ttl -");
}

static void test_getdel_clears_only_what_it_returns(void **state)
{
    (void)state;
    script_check(KEY_COUNTER, "a add 100; sync; a expire 9; sync; wait 8; a expire 90; wait 2; c add 1; sync b c; c "
                              "getdel 1; c get -; sync b c; b get -; sync; all get 100");
    script_check(KEY_COUNTER, "c add 100; sync; a expire 9; sync; wait 8; a expire 90; wait 2; c add 1; sync b c; c "
                              "getdel 1; c get -; sync b c; b get -; sync; all get 100");
    script_check(KEY_COUNTER, "b add 100; sync; a expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c "
                              "getdel 1; c get -; sync b c; b get -; sync; all get 100");
    script_check(KEY_COUNTER, "a set 100; sync; a expire 9; sync; wait 8; a expire 90; wait 2; c add 1; sync b c; c "
                              "getdel 1; c get -; sync b c; b get -; sync; all get 100");
    script_check(KEY_COUNTER, "c set 100; sync; a expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c "
                              "getdel 1; c get -; sync b c; b get -; sync; all get 100");
    script_check(KEY_COUNTER, "b set 100; sync; a expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c "
                              "getdel 1; c get -; sync b c; b get -; sync; all get 100");
}

static void test_getset_clears_only_what_it_returns(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "b add 100; b expire 9; sync; wait 8; a expire 90; wait 2; c getset -; c get 0; sync; all get 100");
    script_check(KEY_COUNTER, "b add 100; b expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c getset "
                              "1; c get 0; sync; all get 100");
}

static void test_getdel_of_one_part_merges_with_other_writes(void **state)
{
    (void)state;
    script_check(KEY_COUNTER, "b add 100; b expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c getdel "
                              "1; b add 2; sync b c; c get 2; c getdel 2; sync; all get 100");
    script_check(KEY_COUNTER, "b add 100; b expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c getdel "
                              "1; a getdel 100; sync; all get -");
    script_check(KEY_COUNTER, "b add 100; b expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c getdel "
                              "1; sync b c; b add 2; sync b c; c getdel 2; sync b c; b add 4; sync; all get 104");
    script_check(KEY_COUNTER, "b add 100; b expire 9; sync; wait 8; a expire 90; wait 2; b add 1; sync b c; c getdel "
                              "1; b del; b add 2; sync; all get 2");
}

/* Extensions */

static void test_a_node_that_missed_extensions_clears_nothing(void **state)
{
    (void)state;
    run("a add 1; sync; c expire 9; wait 5; a expire 9; wait 8; a expire 9; c get -; sync; all get 1; "
        "all ttl 9");
    run("c set 1; c add 2; c expire 9; sync; wait 8; a expire 9; wait 2; c add 4; c get 4; c expire 9; "
        "sync; all get 7");
}

static void test_the_next_expire_after_a_partition_counts_all_writes(void **state)
{
    (void)state;
    run("a add 1; c add 2; sync; a expire 10; sync; wait 8; a expire 10; wait 4; c add 4; c expire 10; "
        "wait 4; a expire 10; sync; all get 7; all ttl 10; wait 10; all get -");
    run("a add 1; a expire 9; sync; wait 8; a expire 30; wait 2; c add 2; c expire 3; wait 4; c add 4; "
        "c expire 3; "
        "a expire 30; sync; wait 29; all get 7");
}

static void test_a_persist_that_arrives_late_loses_nothing(void **state)
{
    (void)state;
    run("a add 1; a expire 2; sync; b persist; wait 3; a add 2; a get 2; sync; all get 3; wait 99; "
        "all get 3; all ttl -");
}

static void test_a_shortened_ttl_holds(void **state)
{
    (void)state;
    run("a add 1; a expire 90; sync; b expire 1; sync; wait 2; a add 2; a expire 9; sync; all get 2");
    run("a add 1; a expire 2; wait 3; a add 2; a expire 90; sync; all get 2; b expire 900; sync; "
        "all get 2");
}

/* Node c leaves in one of the first windows and keeps that alive, and with it all later ones. */
static void test_an_absent_node_can_extend_one_of_many_windows(void **state)
{
    (void)state;
    for (int left_at = 0; left_at < 7; left_at++) {
        char script[2048];
        int len = 0;
        for (int i = 0; i < 20; i++) {
            len += snprintf(script + len, sizeof script - (size_t)len, "a add %d; a expire 3; %s %s", 1 << i,
                            i == left_at ? "sync;" : "", i >= left_at ? "c expire 9; wait 4;" : "wait 4;");
        }
        snprintf(script + len, sizeof script - (size_t)len, "a get -; c expire 9; sync; all get %d; wait 9; all get -",
                 (1 << 20) - (1 << left_at));
        run(script);
    }
}

/* Concurrent generations */

static void test_a_concurrent_increment_follows_the_ttl(void **state)
{
    (void)state;
    run("a set 1; a expire 9; wait 1; b add 2; wait 20; sync; all get -");
    run("b add 1; wait 1; a set 2; a expire 9; wait 20; c add 4; c expire 9; sync; all get 4");
    run("c add 1; wait 1; a add 2; a expire 9; sync a b; wait 1; b expire 90; wait 20; sync; "
        "all get 3");
}

static void test_a_write_uses_the_generation_that_lasts_longest(void **state)
{
    (void)state;
    run("a add 1; a expire 90; wait 1; b add 2; b expire 9; sync; all ttl 89; b add 4; wait 20; sync; "
        "all get 5");
}

/* B holds only A's increment, without its TTL, and reports the TTL that it has set itself. */
static void test_a_write_lasts_until_the_reported_expiry_of_a_deleted_generation(void **state)
{
    (void)state;
    run("a add 1; a expire 9; wait 4; b add 2; b expire 9; b del; b pulls a; b get 1; b ttl 9; b add 8; "
        "wait 6; sync; all get 8; wait 3; all get -");
}

/* B holds C's increment without its TTL, and has nothing of A, whose TTL C's generation would follow instead. */
static void test_a_write_outlasts_an_earlier_ttl_in_transit(void **state)
{
    (void)state;
    run("a add 1; a expire 5; wait 1; b add 2; b expire 9; wait 1; c add 4; c expire 5; b pulls c; b ttl 8; "
        "b add 8; wait 6; sync; all get 10; wait 2; all get -");
}

static void test_a_key_created_after_an_expiry_or_a_del_is_persistent(void **state)
{
    (void)state;
    run("a add 1; a expire 2; sync; wait 3; b add 2; sync; wait 99; all get 2; all ttl -");
    run("a add 1; a expire 9; sync; b del; b add 2; sync; wait 99; all get 2; all ttl -");
}

/* Resets */

static void test_a_del_leaves_concurrent_increments_their_ttl(void **state)
{
    (void)state;
    run("a add 1; a expire 9; sync; b add 2; a del; sync; all get 2; all ttl 9; wait 9; all get -");
    run("a add 1; wait 1; b add 2; b expire 9; a del; sync; all get 2; all ttl 9");
    run("a add 1; a expire 9; sync; b persist; b add 2; a del; sync; wait 99; all get 2");
}

static void test_a_plain_set_leaves_concurrent_increments_their_ttl(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "a add 1; a expire 9; sync; b add 2; a set 4; sync; all get 6; all ttl -; wait 9; all get 4");
}

static void test_deleted_and_overwritten_values_never_return(void **state)
{
    (void)state;
    run("a set 1; a expire 90; sync; b set 2; b expire 1; wait 2; sync; all get -; sync; sync; "
        "all get -");
    run("a add 1; a expire 9; sync; b del; wait 1; a expire 90; sync; all get -; c add 2; sync; "
        "all get 2");
    run("a set 1; a expire 9; sync; wait 8; a expire 9; wait 2; b set 2; b expire 9; sync; all get 2");
}

static void test_an_expired_set_hides_an_older_persistent_value(void **state)
{
    (void)state;
    script_check(KEY_COUNTER, "a set 1; wait 1; b setex 2 1; wait 2; sync; all get -; sync; sync; sync; all get -");
}

static void test_set_nx_overrides_no_value_that_it_did_not_see(void **state)
{
    (void)state;
    run("a add 1; a expire 9; sync; wait 8; a expire 9; wait 2; b nx 2; wait 1; a expire 9; sync; "
        "all get 3");
    run("a set 1; a expire 90; wait 1; b nx 2; b add 4; b expire 2; wait 1; sync; wait 5; all get 1");
    run("a nx 1; a add 2; a expire 90; wait 1; b nx 4; b expire 90; sync; all get 3");
    run("a set 1; a expire 2; wait 5; b nx 2; b expire 90; sync; all get 2");
}

/* Key time */

static void test_a_birth_ends_the_generations_that_its_creator_saw_expire(void **state)
{
    (void)state;
    run("a skew 3; b add 1; b expire 9; sync; wait 7; a add 2; a expire 9; sync; all get 2");
    run("a add 1; a expire 9; sync; wait 7; a skew 3; a add 2; sync; b expire 9; wait 4; sync; "
        "all get 2");
}

static void test_a_birth_far_in_the_future_ends_nothing(void **state)
{
    (void)state;
    run("c skew 3000; a add 1; a expire 9; sync; c add 2; sync; a get 3; b get 3");
}

/* Catching up */

static void test_a_ttl_set_while_catching_up_revives_nothing(void **state)
{
    (void)state;
    run("a add 1; a expire 9; wait 20; b add 2; b expire 9; b pulls a; b add 4; b expire 9; sync; "
        "all get 6");
}

static void test_a_ttl_set_while_catching_up_replaces_the_one_that_older_writes_follow(void **state)
{
    (void)state;
    run("a add 1; wait 1; c add 2; c expire 90; sync b c; wait 1; b del; b add 4; b pulls a; b expire 9; b ttl 9; "
        "sync; all get 5; wait 10; all get -");
}

/* Drains */

static void test_a_drain_spares_parts_that_only_seem_to_have_ended(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "c add 1; c expire 9; sync; wait 8; a expire 9; wait 2; c add 2; c drain 2; sync; all get 1; "
                 "c drain 1; sync; all get -");
}

static void test_a_drain_takes_all_live_parts(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "c add 1; c expire 9; sync; wait 8; a expire 9; wait 2; c add 2; a add 4; sync; c drain 3; "
                 "c drain 0; sync; all get 4; all ttl 7");
}

static void test_a_drain_leaves_other_nodes_their_ttl(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "a add 1; a expire 9; sync; b add 2; a drain 1; a add 4; a ttl -; sync; all get 6; wait 9; "
                 "all get 4");
}

/* Reassignment */

static void test_a_reassignment_keeps_ended_parts_apart(void **state)
{
    (void)state;
    run("c backup; c add 1; c expire 9; wait 20; c add 2; c expire 9; c reassign; all get 2; all ttl 9; "
        "wait 9; all get -");
    run("c add 1; c expire 9; c backup; c add 2; wait 10; c add 4; c expire 9; wait 10; c add 8; "
        "c expire 9; c reassign; all get 8");
    run("c add 1; c expire 9; wait 10; c add 2; c backup; c add 4; c expire 9; c reassign; all get 6; "
        "wait 9; all get -");
}

static void test_a_reassignment_keeps_closed_parts_that_count(void **state)
{
    (void)state;
    run("c add 1; c expire 9; sync; c backup; c add 2; wait 8; a expire 30; wait 2; c add 4; "
        "c expire 5; c reassign; all get 7; wait 5; all get 3");
}

static void test_a_reassignment_keeps_an_extension(void **state)
{
    (void)state;
    run("c add 1; c expire 9; c backup; c expire 90; wait 10; c reassign; all get 1; all ttl 80");
}

/* Duplicates */

static void test_a_duplicate_that_only_seems_to_have_ended_is_corrected(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "a once 1; a expire 9; sync; wait 1; c once 1; wait 7; a expire 9; wait 2; c correct 0; c get -; "
                 "sync; c correct 1; sync; all get 1");
}

/* Node b may have collected the duplicate and the TTL, which would leave a correction without an expiry. */
static void test_an_expired_duplicate_is_not_corrected(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "a once 1; wait 1; b once 1; sync; b expire 9; sync; wait 10; a correct 0; sync; all get -");
}

static void test_a_correction_ends_with_its_duplicate(void **state)
{
    (void)state;
    script_check(KEY_COUNTER,
                 "a add 2; wait 1; b once 1; wait 1; a once 1; b expire 9; sync b c; sync a b; b expire 9; "
                 "b correct 1; b get 3; wait 1; c expire 90; wait 20; sync; all get 1");
}

/* The accepted anomalies */

static void test_increments_on_top_of_a_missed_ttl_vanish(void **state)
{
    (void)state;
    run("a add 1; sync; a expire 9; wait 20; b add 2; b get 3; sync; all get -");
}

static void test_extending_a_missed_ttl_revives_its_generation(void **state)
{
    (void)state;
    run("a add 1; a expire 9; wait 20; b pulls a; b add 2; b expire 9; sync; all get 3");
}

static void test_a_late_ttl_ends_a_concurrently_created_key(void **state)
{
    (void)state;
    run("b add 1; a add 2; a expire 9; wait 20; b add 4; b get 5; sync; all get -");
}

static void test_concurrent_generations_end_separately(void **state)
{
    (void)state;
    run("a add 1; a expire 9; wait 3; b add -1; b expire 9; sync; all get 0; wait 7; all get -1");
}

static void test_a_partitioned_node_sees_a_key_expire_and_return(void **state)
{
    (void)state;
    run("a add 1; a expire 9; sync; wait 8; a expire 9; wait 2; c get -; sync; c get 1");
}

static void test_del_clears_parts_that_only_seemed_expired(void **state)
{
    (void)state;
    run("a add 1; a expire 9; sync; wait 8; a expire 9; wait 2; c add 2; c del; sync; all get -");
}

static void test_a_clock_that_is_wrong_by_over_a_ttl_ends_a_key_early(void **state)
{
    (void)state;
    run("c skew -15; a add 1; a expire 9; wait 8; a expire 9; sync; c expire 6; c skew 0; sync; "
        "all get -");
    run("c skew 30; a add 1; a expire 9; sync; c add 2; c expire 9; sync; all get 2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_returning_node_keeps_a_ttl_that_was_collected),
        cmocka_unit_test(test_the_copy_of_a_ttl_spares_a_key_that_was_created_after_a_del),
        cmocka_unit_test(test_a_key_gets_the_ttl_that_missed_it),
        cmocka_unit_test(test_a_deferred_ttl_keeps_its_options),
        cmocka_unit_test(test_a_deferred_ttl_extends_no_other),
        cmocka_unit_test(test_a_deferred_ttl_spares_later_keys),
        cmocka_unit_test(test_a_time_that_has_passed_is_not_deferred),
        cmocka_unit_test(test_a_deferred_ttl_revives_nothing),
        cmocka_unit_test(test_deferred_ttls_combine),
        cmocka_unit_test(test_getdel_clears_only_what_it_returns),
        cmocka_unit_test(test_getset_clears_only_what_it_returns),
        cmocka_unit_test(test_getdel_of_one_part_merges_with_other_writes),
        cmocka_unit_test(test_a_node_that_missed_extensions_clears_nothing),
        cmocka_unit_test(test_the_next_expire_after_a_partition_counts_all_writes),
        cmocka_unit_test(test_a_persist_that_arrives_late_loses_nothing),
        cmocka_unit_test(test_a_shortened_ttl_holds),
        cmocka_unit_test(test_an_absent_node_can_extend_one_of_many_windows),
        cmocka_unit_test(test_a_concurrent_increment_follows_the_ttl),
        cmocka_unit_test(test_a_write_uses_the_generation_that_lasts_longest),
        cmocka_unit_test(test_a_write_lasts_until_the_reported_expiry_of_a_deleted_generation),
        cmocka_unit_test(test_a_write_outlasts_an_earlier_ttl_in_transit),
        cmocka_unit_test(test_a_key_created_after_an_expiry_or_a_del_is_persistent),
        cmocka_unit_test(test_a_del_leaves_concurrent_increments_their_ttl),
        cmocka_unit_test(test_a_plain_set_leaves_concurrent_increments_their_ttl),
        cmocka_unit_test(test_deleted_and_overwritten_values_never_return),
        cmocka_unit_test(test_an_expired_set_hides_an_older_persistent_value),
        cmocka_unit_test(test_set_nx_overrides_no_value_that_it_did_not_see),
        cmocka_unit_test(test_a_birth_ends_the_generations_that_its_creator_saw_expire),
        cmocka_unit_test(test_a_birth_far_in_the_future_ends_nothing),
        cmocka_unit_test(test_a_ttl_set_while_catching_up_revives_nothing),
        cmocka_unit_test(test_a_ttl_set_while_catching_up_replaces_the_one_that_older_writes_follow),
        cmocka_unit_test(test_a_drain_spares_parts_that_only_seem_to_have_ended),
        cmocka_unit_test(test_a_drain_takes_all_live_parts),
        cmocka_unit_test(test_a_drain_leaves_other_nodes_their_ttl),
        cmocka_unit_test(test_a_reassignment_keeps_ended_parts_apart),
        cmocka_unit_test(test_a_reassignment_keeps_closed_parts_that_count),
        cmocka_unit_test(test_a_reassignment_keeps_an_extension),
        cmocka_unit_test(test_a_duplicate_that_only_seems_to_have_ended_is_corrected),
        cmocka_unit_test(test_an_expired_duplicate_is_not_corrected),
        cmocka_unit_test(test_a_correction_ends_with_its_duplicate),
        cmocka_unit_test(test_increments_on_top_of_a_missed_ttl_vanish),
        cmocka_unit_test(test_extending_a_missed_ttl_revives_its_generation),
        cmocka_unit_test(test_a_late_ttl_ends_a_concurrently_created_key),
        cmocka_unit_test(test_concurrent_generations_end_separately),
        cmocka_unit_test(test_a_partitioned_node_sees_a_key_expire_and_return),
        cmocka_unit_test(test_del_clears_parts_that_only_seemed_expired),
        cmocka_unit_test(test_a_clock_that_is_wrong_by_over_a_ttl_ends_a_key_early),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
