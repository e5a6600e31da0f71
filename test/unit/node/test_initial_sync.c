/* SPDX-License-Identifier: Apache-2.0 */
/* A new node joins over a slow link; merges of clusters; replication lag. */
#include "test/unit/node/sim_fixture.h"

#define COUNTERS 3000u

static bool is_loading(struct sim *s, uint32_t node)
{
    return atomic_load(node_loading_flag(sim_node(s, node)));
}

static uint64_t counters(struct sim *s, uint32_t node)
{
    return keyspace_count(node_keyspace(sim_node(s, node)));
}

static bool is_ready(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    const bool ready = view->ready;
    view_drop(view);
    return ready;
}

/* Node 0 runs, with COUNTERS counters and `hot`. A transfer takes more than ten seconds. */
static struct sim *filled(uint32_t nodes, uint64_t snapshot_bytes)
{
    struct sim *s = sim_new(&(struct sim_options){ .nodes = nodes,
                                                   .seed = 1,
                                                   .has_gc = true,
                                                   .unchecked = true,
                                                   .link_bytes_per_ms = 5,
                                                   .backoff_ms_max = 1000,
                                                   .snapshot_bytes = snapshot_bytes });
    sim_start(s, 0);
    count(s, 0, 10, COUNTERS / 10);
    return s;
}

/* The node must hold every counter at the first moment that it serves. */
static void expect_loads_all(struct sim *s, uint32_t node, bool under_writes)
{
    assert_true(is_loading(s, node));
    for (uint32_t ms = 0; is_loading(s, node); ms++) {
        assert_true(ms < 55000);
        assert_false(is_ready(s, node));
        if (under_writes && ms % 50 == 0) assert_ok(sim_add(s, 0, "hot", 1));
        sim_run_ms(s, 1);
    }
    assert_int_equal(counters(s, node), COUNTERS + 1);
    assert_int_equal(initial_sync_state(sim_node(s, node)), SYNC_IDLE);
}

static void start_and_load_part(struct sim *s, uint32_t node)
{
    sim_start(s, node);
    sim_run_ms(s, 6000);
    assert_in_range(counters(s, node), 1, COUNTERS - 1);
    assert_in_range(initial_sync_percent(sim_node(s, node)), 1, 98);
}

static void test_node_waits_for_counters_that_are_rewritten_during_the_transfer(void **state)
{
    (void)state;
    struct sim *s = filled(2, 0);
    sim_start(s, 1);
    expect_loads_all(s, 1, true);
    assert_true(sim_last_notice(s, 1, NOTICE_SYNC_DONE)->number > READY_AFTER_MS);
    assert_true(is_ready(s, 1));
    sim_free(s);
}

static void test_restart_resumes_only_an_unfinished_sync(void **state)
{
    (void)state;
    for (uint64_t snapshot_bytes = 0; snapshot_bytes <= 4000; snapshot_bytes += 4000) {
        struct sim *s = filled(2, snapshot_bytes);
        start_and_load_part(s, 1);
        sim_power_cut(s, 1);
        sim_start(s, 1);
        expect_loads_all(s, 1, false);
        sim_run_ms(s, 100);
        sim_kill(s, 1);
        count(s, 0, 1, 2 * COUNTERS);
        sim_start(s, 1);
        assert_false(is_loading(s, 1));
        sim_run_ms(s, 2000);
        assert_false(is_loading(s, 1));
        sim_free(s);
    }
}

static void test_node_serves_while_its_only_source_is_dead(void **state)
{
    (void)state;
    struct sim *s = filled(2, 0);
    start_and_load_part(s, 1);
    sim_kill(s, 0);
    for (uint32_t i = 1; i < s->options.nodes; i++) sim_break_links(s, 0, i); /* drops what is in flight */
    sim_run_ms(s, 15000);
    assert_true(is_ready(s, 1) && !is_loading(s, 1));
    assert_int_equal(sim_notices(s, 1, NOTICE_SYNC_STALLED), 1);
    sim_start(s, 0);
    sim_run_ms(s, 1500);
    expect_loads_all(s, 1, false);
    sim_free(s);
}

static void test_sync_ends_when_the_source_has_lost_the_rest(void **state)
{
    (void)state;
    struct sim *s = filled(2, 0);
    start_and_load_part(s, 1);
    sim_kill(s, 0);
    sim_break_links(s, 0, 1);
    sim_lose_disk(s, 0);
    sim_start(s, 0);
    sim_run_ms(s, 20000);
    assert_true(is_ready(s, 0) && is_ready(s, 1));
    assert_int_equal(sim_notices(s, 1, NOTICE_SYNC_STALLED), 1);
    assert_int_equal(initial_sync_percent(sim_node(s, 1)), 100);
    sim_free(s);
}

static void test_another_peer_takes_over_from_a_dead_source(void **state)
{
    (void)state;
    struct sim *s = filled(3, 0);
    sim_start(s, 1);
    expect_loads_all(s, 1, false);
    start_and_load_part(s, 2);
    sim_kill(s, 0);
    for (uint32_t i = 1; i < s->options.nodes; i++) sim_break_links(s, 0, i); /* drops what is in flight */
    expect_loads_all(s, 2, false);
    sim_free(s);
}

static void test_new_nodes_that_meet_each_other_first_still_wait_for_the_data(void **state)
{
    (void)state;
    struct sim *s = filled(3, 0);
    isolate(s, 0);
    sim_start(s, 1);
    sim_start(s, 2);
    sim_seed(s, 1, "n2:1");
    assert_ok(sim_add(s, 2, "hot", 1));
    sim_run_ms(s, 950);
    assert_false(is_loading(s, 1) || is_loading(s, 2));
    sim_run_ms(s, 20000);
    assert_int_equal(sim_notices(s, 1, NOTICE_PEER_UNREACHED), 1);
    sim_heal_all(s);
    sim_run_ms(s, 5000);
    assert_false(is_loading(s, 0));
    expect_loads_all(s, 1, true);
    sim_free(s);
}

static void test_empty_nodes_that_start_together_do_not_block_each_other(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *s = sim_new(&(struct sim_options){ .nodes = 5, .seed = seed, .seeds = 3, .has_gc = true });
        sim_start_all(s);
        for (uint32_t ms = 0; ms < 900; ms++) {
            if (seed % 2) assert_ok(sim_add(s, ms % 5, "hot", 1));
            sim_run_ms(s, 1);
        }
        for (uint32_t i = 0; i < 5; i++) assert_true(is_ready(s, i) && !is_loading(s, i));
        sim_free(s);
    }
}

/* --- Lag --- */

static uint64_t lag_ms(struct sim *s)
{
    const struct view *view = sim_view(s, 0);
    const uint64_t ms = view->members[1].lag_ms;
    view_drop(view);
    return ms;
}

static void test_lag_stays_low_under_writes_and_grows_after_a_restart(void **state)
{
    (void)state;
    struct sim *s =
        sim_new(&(struct sim_options){ .nodes = 2, .seed = 1, .latency_ms_min = 100, .latency_ms_max = 100 });
    sim_start_all(s);
    count(s, 0, 200, 0);
    assert_in_range(lag_ms(s), 1, 1000);
    sim_kill(s, 1);
    count(s, 0, 1, 0);
    sim_kill(s, 0);
    sim_start(s, 0);
    sim_run_ms(s, 12000);
    assert_in_range(lag_ms(s), 11000, 12000);
    sim_start(s, 1);
    sim_run_ms(s, 3000);
    assert_int_equal(lag_ms(s), 0);
    sim_free(s);
}

static void test_empty_node_among_replaced_machines_waits_for_a_peer(void **state)
{
    (void)state;
    struct sim *s = sim_new(
        &(struct sim_options){ .nodes = 3, .seed = 1, .seeds = 2, .backoff_ms_max = 1000, .forget_after_ms = 600000 });
    sim_partition(s, 0, 1);
    sim_partition(s, 0, 2);
    sim_partition(s, 1, 2);
    for (uint32_t node = 0; node < 3; node++) sim_start(s, node);
    sim_run_ms(s, 6 * READY_AFTER_MS);
    assert_true(is_ready(s, 0)); /* it is first in its own seed list */
    assert_false(is_ready(s, 1) || is_ready(s, 2));
    assert_ok(sim_add(s, 0, "hot", 1));
    sim_heal_all(s);
    for (uint32_t ms = 0; !is_ready(s, 1); ms++) {
        assert_true(ms < 5000);
        sim_run_ms(s, 1);
    }
    sim_run_ms(s, 3000);
    assert_true(is_ready(s, 2));
    assert_int_equal(counters(s, 2), 1);
    for (uint32_t node = 0; node < 3; node++) sim_stop(s, node);
    sim_run_ms(s, 3000);
    sim_start(s, 2);
    sim_run_ms(s, 2 * READY_AFTER_MS);
    assert_true(is_ready(s, 2)); /* it has data */
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_empty_node_among_replaced_machines_waits_for_a_peer),
        cmocka_unit_test(test_node_waits_for_counters_that_are_rewritten_during_the_transfer),
        cmocka_unit_test(test_restart_resumes_only_an_unfinished_sync),
        cmocka_unit_test(test_node_serves_while_its_only_source_is_dead),
        cmocka_unit_test(test_sync_ends_when_the_source_has_lost_the_rest),
        cmocka_unit_test(test_another_peer_takes_over_from_a_dead_source),
        cmocka_unit_test(test_new_nodes_that_meet_each_other_first_still_wait_for_the_data),
        cmocka_unit_test(test_empty_nodes_that_start_together_do_not_block_each_other),
        cmocka_unit_test(test_lag_stays_low_under_writes_and_grows_after_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
