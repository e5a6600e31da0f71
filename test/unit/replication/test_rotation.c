/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes that restart often, are rolled back or are cloned lose no write. */
#include "test/unit/node/sim_fixture.h"

#define FINALIZE_MS 15000u /* enough for a vote with the backoff below */

static struct sim *start(uint32_t nodes)
{
    struct sim *s = sim_new(&(struct sim_options){ .nodes = nodes,
                                                   .seed = 1,
                                                   .has_gc = true,
                                                   .commands = true,
                                                   .skew_ms = 1,
                                                   .unchecked = true,
                                                   .no_seeds = nodes == 1,
                                                   .backoff_ms_max = 2000,
                                                   .snapshot_bytes = 4000 });
    sim_start_all(s);
    sim_run_ms(s, FINALIZE_MS);
    return s;
}

static void add(struct sim *s, uint32_t node, int64_t delta)
{
    assert_ok(sim_add(s, node, "k", delta));
    sim_run_ms(s, 200);
}

static void apply(struct sim *s, uint32_t node, struct change what)
{
    change(s, node, "k", &what);
    sim_run_ms(s, 200);
}

static int64_t drain(struct sim *s, uint32_t node)
{
    const int64_t before = sim_value(s, node, "k");
    apply(s, node, (struct change){ .kind = CHANGE_DRAIN });
    return before - sim_value(s, node, "k");
}

static void restart(struct sim *s, uint32_t node)
{
    sim_kill(s, node);
    sim_start(s, node);
}

/* Each incarnation adds 1 and runs for `ms`. */
static void add_and_restart(struct sim *s, uint32_t node, uint32_t times, uint64_t ms)
{
    for (uint32_t i = 0; i < times; i++) {
        add(s, node, 1);
        sim_run_ms(s, ms);
        restart(s, node);
    }
}

static void join(struct sim *s, uint32_t node, uint32_t other)
{
    sim_heal_all(s);
    sim_seed(s, node, sim_machine(s, other)->name);
    sim_run_ms(s, 60000);
}

static void expect_everywhere(struct sim *s, int64_t value)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        assert_int_equal(sim_value(s, i, "k"), value);
        assert_int_equal(sim_notices(s, i, NOTICE_HISTORIES), 0);
    }
}

static uint32_t provisional_replicas(struct sim *s, uint32_t node)
{
    const struct replicas *r = sim_node(s, node)->replicas;
    uint32_t found = 0;
    for (uint32_t i = 1; i < replicas_count(r); i++)
        found += incarnations_have_provisional(replicas_history(r, i), 0, replicas_version(r, i)->known);
    return found;
}

static void test_rollback_over_many_restarts_keeps_writes_made_in_isolation(void **state)
{
    (void)state;
    struct sim *s = start(2);
    add(s, 0, 1000);
    sim_keep_image(s, 0);
    add_and_restart(s, 0, 70, FINALIZE_MS);
    assert_true(replicas_count(sim_node(s, 1)->replicas) <= 4);
    sim_kill(s, 0);
    sim_restore_image(s, 0);
    isolate(s, 0);
    sim_start(s, 0);
    add_and_restart(s, 0, 2, 0);
    join(s, 0, 1);
    expect_everywhere(s, 1072);
    sim_free(s);
}

static void test_clones_merge_after_many_restarts_apart(void **state)
{
    (void)state;
    struct sim *s = start(1);
    add(s, 0, 1000);
    sim_start(s, sim_add_copy(s, 0));
    add_and_restart(s, 0, 40, 0);
    add_and_restart(s, 1, 45, 0);
    join(s, 0, 1);
    expect_everywhere(s, 1085);
    sim_free(s);
}

static void test_catch_up_grows_linearly_with_restarts(void **state)
{
    (void)state;
    struct sim *s = start(1);
    add_and_restart(s, 0, 8, 0);
    const uint64_t bytes = sim_bytes_to_fill(s, 0);
    add_and_restart(s, 0, 24, 0);
    assert_in_range(sim_bytes_to_fill(s, 0), bytes, 4 * bytes);
    sim_free(s);
}

static void test_restarts_without_writes_keep_the_id(void **state)
{
    (void)state;
    struct sim *s = start(1);
    add(s, 0, 1);
    for (uint32_t i = 0; i < 70; i++) {
        restart(s, 0);
        sim_run_ms(s, 200);
    }
    assert_int_equal(replicas_count(sim_node(s, 0)->replicas), 2);
    sim_free(s);
}

static void test_drain_takes_the_counts_of_former_ids_once(void **state)
{
    (void)state;
    struct sim *s = start(2);
    add(s, 1, 1000);
    add_and_restart(s, 0, 20, 0);
    assert_int_equal(drain(s, 0), 20);
    add_and_restart(s, 0, 5, 0); /* the current id has no entry now */
    sim_run_ms(s, FINALIZE_MS);
    assert_int_equal(drain(s, 1), 1000);
    assert_int_equal(drain(s, 0), 5);
    assert_int_equal(drain(s, 0), 0);
    assert_false(sim_read(s, 1, "k").exists);
    sim_free(s);
}

static void test_drain_leaves_a_former_id_to_the_clone_that_still_uses_it(void **state)
{
    (void)state;
    struct sim *s = start(1);
    add_and_restart(s, 0, 7, 0);
    add(s, 0, 1);
    sim_start(s, sim_add_copy(s, 0));
    add(s, 0, 100);
    join(s, 0, 1);
    assert_int_equal(drain(s, 1), 0);
    restart(s, 1);
    assert_int_equal(drain(s, 1), 0);
    assert_int_equal(drain(s, 0), 108);
    sim_free(s);
}

static void test_former_ids_are_finalized_once_every_member_is_back(void **state)
{
    (void)state;
    struct sim *s = start(3);
    sim_kill(s, 2);
    add_and_restart(s, 0, 20, 0);
    sim_run_ms(s, 60000);
    assert_int_equal(provisional_replicas(s, 1), 3);
    sim_start(s, 2);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 3; i++) assert_int_equal(provisional_replicas(s, i), 0);
    expect_everywhere(s, 20);
    sim_free(s);
}

static void test_forgotten_node_is_finalized_and_can_return(void **state)
{
    (void)state;
    struct sim *s = start(3);
    restart(s, 2);
    sim_run_ms(s, 2000);
    add(s, 2, 5);
    isolate(s, 2);
    sim_run_ms(s, FINALIZE_MS);
    assert_int_equal(provisional_replicas(s, 0), 1);
    sim_forget(s, 0, sim_machine(s, 2)->name);
    sim_run_ms(s, FINALIZE_MS);
    assert_int_equal(provisional_replicas(s, 0), 0);
    apply(s, 0, (struct change){ .kind = CHANGE_DELETE });
    add(s, 2, 1);
    sim_kill(s, 1); /* so the returning node cannot finish a vote of its own */
    join(s, 2, 0);
    assert_int_equal(sim_value(s, 0, "k"), 1);
    assert_int_equal(sim_value(s, 2, "k"), 1);
    sim_free(s);
}

/* The backup runs alone and then joins a new node. The original, finalized in another cluster, turns up last. */
static void test_restored_backup_merges_with_its_original_and_logs_no_error(void **state)
{
    (void)state;
    for (uint32_t restarts = 0; restarts <= 40; restarts += 20) {
        struct sim *s = start(1);
        add(s, 0, 1000);
        sim_mark_restored(s, sim_add_copy(s, 0));
        add(s, 0, 100);
        sim_start(s, 1);
        add_and_restart(s, 1, restarts, 0);
        for (uint32_t node = 0; node < 2; node++) {
            const uint32_t empty = sim_add_node(s);
            sim_start(s, empty);
            join(s, empty, node);
        }
        join(s, 0, 1);
        expect_everywhere(s, 1100 + restarts);
        assert_int_equal(sim_notices(s, 1, NOTICE_ROLLBACK), 0);
        assert_int_equal(sim_notices(s, 1, NOTICE_RESTORED), 1);
        sim_free(s);
    }
}

/* A standalone node applies the change while its clock is a day ahead. Then it is cloned, and both start with correct
 * clocks.
 */
static struct sim *clones_after_a_fast_clock(struct change what)
{
    struct sim *s = start(1);
    add(s, 0, 1);
    sim_kill(s, 0);
    sim_wall_offset(s, 0, 86400000);
    sim_start(s, 0);
    sim_run_ms(s, FINALIZE_MS);
    change(s, 0, "k", &what);
    sim_run_ms(s, 20);
    sim_kill(s, 0);
    sim_wall_offset(s, 0, 0);
    (void)sim_add_copy(s, 0);
    return s;
}

static void test_delete_with_a_fast_clock_does_not_undo_a_later_set(void **state)
{
    (void)state;
    struct sim *s = clones_after_a_fast_clock((struct change){ .kind = CHANGE_DELETE });
    sim_mark_restored(s, 1);
    sim_start(s, 1);
    sim_run_ms(s, FINALIZE_MS);
    apply(s, 1, (struct change){ .kind = CHANGE_SET, .amount = 7 });
    sim_start(s, 0);
    join(s, 0, 1);
    expect_everywhere(s, 7);
    sim_free(s);
}

/* The key's timestamps are a day ahead, so the generation that node 0 starts seems younger than the end of either TTL.
 * It is persistent until the next EXPIRE. */
static void test_increment_between_two_expiries_with_one_timestamp_is_kept(void **state)
{
    (void)state;
    struct sim *s = clones_after_a_fast_clock((struct change){ .kind = CHANGE_SET, .amount = 7 });
    sim_start_all(s);
    sim_run_ms(s, FINALIZE_MS);
    const uint64_t end_ms = sim_wall_ms(s, 0) + 200000;
    add(s, 1, 10);
    apply(s, 0, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = end_ms - 195000 });
    apply(s, 1, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = end_ms });
    sim_run_ms(s, 10000);
    add(s, 0, 1);
    join(s, 0, 1);
    add(s, 0, 1);
    expect_everywhere(s, 12);
    assert_int_equal(sim_read(s, 0, "k").expires_ms, 0);
    apply(s, 1, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = end_ms });
    assert_int_equal(sim_read(s, 0, "k").expires_ms, end_ms);
    sim_run_ms(s, 200000);
    expect_everywhere(s, 0);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rollback_over_many_restarts_keeps_writes_made_in_isolation),
        cmocka_unit_test(test_clones_merge_after_many_restarts_apart),
        cmocka_unit_test(test_catch_up_grows_linearly_with_restarts),
        cmocka_unit_test(test_restarts_without_writes_keep_the_id),
        cmocka_unit_test(test_drain_takes_the_counts_of_former_ids_once),
        cmocka_unit_test(test_drain_leaves_a_former_id_to_the_clone_that_still_uses_it),
        cmocka_unit_test(test_former_ids_are_finalized_once_every_member_is_back),
        cmocka_unit_test(test_forgotten_node_is_finalized_and_can_return),
        cmocka_unit_test(test_restored_backup_merges_with_its_original_and_logs_no_error),
        cmocka_unit_test(test_delete_with_a_fast_clock_does_not_undo_a_later_set),
        cmocka_unit_test(test_increment_between_two_expiries_with_one_timestamp_is_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
