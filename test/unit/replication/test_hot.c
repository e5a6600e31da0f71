/* SPDX-License-Identifier: Apache-2.0 */
/* A counter that is written again and again while its node has much to send: each block leaves it out, since its entry
 * is among what comes later. So whoever knows all up to some seq need not have what was written there. */
#include "test/unit/node/sim_stage.h"

/* For its private state. */
#include "node/gc/gc.h"
#include "node/replication/acks.c" /* NOLINT(bugprone-suspicious-include) */

#define MUCH 1000000

static void expect_both(struct sim *s, int64_t value)
{
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 0, "hot"), value);
    assert_int_equal(sim_value(s, 1, "hot"), value);
    sim_free(s);
}

static void test_a_deleted_value_stays_gone_while_a_node_catches_up(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    isolate(s, 0);
    change(s, 1, "hot", &(struct change){ .kind = CHANGE_SET, .amount = MUCH });
    sim_run_ms(s, 100);
    assert_ok(sim_add(s, 0, "hot", 1));
    change(s, 0, "hot", &(struct change){ .kind = CHANGE_DELETE }); /* the later one */
    count(s, 1, 100, 50);
    sim_heal_all(s);
    count(s, 1, 300, 20);
    expect_both(s, 400);
}

static void test_what_was_made_to_last_in_time_lasts_while_a_node_catches_up(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "hot", MUCH));
    change(s, 0, "hot", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 12000 });
    sim_run_ms(s, 1000);
    isolate(s, 0);
    change(s, 1, "hot", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST });
    count(s, 1, 100, 50);
    sim_heal_all(s);
    count(s, 1, 300, 20);
    expect_both(s, MUCH + 400);
}

static void test_who_was_struck_off_keeps_what_it_had_when_it_comes_back(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 1, "hot", MUCH));
    assert_ok(sim_add(s, 1, "gone", 1));
    sim_run_ms(s, 2000);
    isolate(s, 0);
    sim_run_ms(s, 10000);
    sim_forget(s, 1, "n0:1");
    change(s, 1, "gone", &(struct change){ .kind = CHANGE_DELETE });
    sim_run_ms(s, 10000);
    assert_true(replicas_version(sim_node(s, 1)->replicas, sim_node(s, 1)->own)->gc_horizon >
                0); /* it has let go of that */
    count(s, 1, 100, 50);
    sim_heal_all(s);
    for (uint32_t i = 0; i < 400; i++) {
        count(s, 1, 1, 20);
        assert_true(sim_value(s, 0, "hot") >= MUCH);
    }
    assert_int_equal(sim_value(s, 0, "gone"), 0);
    expect_both(s, MUCH + 500);
}

/* The same, while a third node joins with an empty disk. The owner sends it all there is, `hot` last, which is counted
 * all the time. Long before that it knows more than the node that returns has to be told. */
static void test_who_was_struck_off_does_not_believe_who_is_still_being_told(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) { /* whom it asks is drawn */
        struct sim *s = cluster_of(3, seed);
        assert_ok(sim_add(s, 1, "hot", MUCH));
        assert_ok(sim_add(s, 1, "gone", 1));
        sim_run_ms(s, 2000);
        isolate(s, 0);
        sim_run_ms(s, 10000);
        sim_forget(s, 1, "n0:1");
        change(s, 1, "gone", &(struct change){ .kind = CHANGE_DELETE });
        sim_run_ms(s, 20000);
        assert_true(replicas_version(sim_node(s, 1)->replicas, sim_node(s, 1)->own)->gc_horizon > 0);
        sim_power_cut(s, 2);
        sim_lose_disk(s, 2);
        count(s, 1, 100, 200);
        sim_start(s, 2);
        sim_heal_all(s);
        for (uint32_t i = 0; i < 300; i++) {
            count(s, 1, 1, 20);
            assert_true(sim_value(s, 0, "hot") >= MUCH);
        }
        sim_free(s);
    }
}

static uint64_t known_at(struct sim *s, uint32_t at, const struct id128 *id)
{
    const struct replicas *replicas = sim_node(s, at)->replicas;
    const uint32_t replica = replicas_find(replicas, id);
    return replica == REPLICA_NONE ? 0 : replicas_version(replicas, replica)->known;
}

/* Node 0 was struck off. Node 2 begins with an empty disk, and the owner dies for good while it fills it, with `hot`
 * last. So what node 0 has heard of `hot` is all that is left of it. */
static void test_who_was_struck_off_keeps_what_nobody_else_has(void **state)
{
    (void)state;
    struct sim *s = cluster(3);
    assert_ok(sim_add(s, 1, "hot", MUCH));
    assert_ok(sim_add(s, 1, "gone", 1));
    sim_run_ms(s, 2000);
    isolate(s, 0);
    sim_run_ms(s, 10000);
    sim_forget(s, 1, "n0:1");
    change(s, 1, "gone", &(struct change){ .kind = CHANGE_DELETE });
    sim_run_ms(s, 20000);
    const struct id128 owner = *replicas_id(sim_node(s, 1)->replicas, sim_node(s, 1)->own);
    const uint64_t floor = replicas_version(sim_node(s, 1)->replicas, sim_node(s, 1)->own)->gc_horizon;
    assert_true(floor > 0);
    sim_power_cut(s, 2);
    sim_lose_disk(s, 2);
    count(s, 1, 100, 200);
    sim_start(s, 2);
    for (uint32_t i = 0; i < 600 && known_at(s, 2, &owner) <= floor; i++) count(s, 1, 1, 20);
    assert_true(known_at(s, 2, &owner) > floor);
    assert_true(sim_value(s, 2, "hot") < MUCH);
    sim_power_cut(s, 1);
    sim_lose_disk(s, 1);
    sim_heal_all(s);
    sim_run_ms(s, 100000);
    assert_true(sim_value(s, 0, "hot") >= MUCH);
    sim_forget(s, 0, "n1:1"); /* the owner might have come back with all there is */
    sim_run_ms(s, 100000);
    assert_true(sim_value(s, 0, "hot") >= MUCH);
    assert_true(sim_value(s, 2, "hot") >= MUCH);
    sim_free(s);
}

/* An owner's disk is put back to an older state. Node 2 has what it forgot, and cannot reach it; node 0 reaches both.
 */
static void test_what_an_owner_forgot_comes_from_who_has_it(void **state)
{
    (void)state;
    struct sim *s = cluster(3);
    assert_ok(sim_add(s, 1, "hot", 10));
    sim_run_ms(s, 2000);
    isolate(s, 0);
    sim_run_ms(s, 10000);
    sim_keep_image(s, 1);
    assert_ok(sim_add(s, 1, "hot", 20));
    sim_run_ms(s, 2000);
    sim_kill(s, 1);
    sim_restore_image(s, 1);
    sim_heal_all(s);
    isolate(s, 2);
    sim_start(s, 1);
    sim_run_ms(s, 60000);
    sim_heal(s, 0, 2);
    sim_heal(s, 2, 0);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 3; i++) assert_int_equal(sim_value(s, i, "hot"), 30);
    sim_free(s);
}

static bool is_waiting(struct sim *s, uint64_t ticket)
{
    const struct acks *acks = sim_node(s, 1)->acks;
    for (uint32_t i = 0; i < acks->count; i++) {
        if (acks->items[i].ticket == ticket) return true;
    }
    return false;
}

/* WAIT 1 0 */
static void test_what_a_client_waited_for_is_there_when_its_node_is_lost(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    struct event event = { .kind = EVENT_ACK };
    isolate(s, 0);
    count(s, 1, 100, 50);
    sim_heal_all(s);
    count(s, 1, 10, 20);
    assert_ok(sim_add(s, 1, "hot", MUCH));
    event.as.ack.ticket = UINT64_MAX;
    event.as.ack.wanted = (struct ack_wanted){ .commit = sim_read(s, 1, "hot").commit, .peers = 1 };
    sim_event(s, 1, &event);
    for (uint32_t i = 0; i < 1000 && is_waiting(s, UINT64_MAX); i++) count(s, 1, 1, 20);
    assert_false(is_waiting(s, UINT64_MAX));
    isolate(s, 1);
    sim_power_cut(s, 1);
    sim_lose_disk(s, 1);
    assert_true(sim_value(s, 0, "hot") >= MUCH);
    sim_free(s);
}

/* --- leave --- */

static bool leaves(struct sim *s, uint32_t node)
{
    enum admin_result result = ADMIN_RESULT_COUNT;
    sim_leave(s, node);
    for (uint32_t i = 0; i < 200 && !sim_admin_result(s, node, &result); i++) sim_run_ms(s, 100);
    return result == ADMIN_RESULT_DONE;
}

/* Node 0 dies for good while it fills node 2. What it had counted for `hot` only node 1 has. */
static struct sim *dies_while_it_fills(uint64_t seed)
{
    struct sim *s = cluster_of(3, seed);
    const struct id128 dead = *replicas_id(sim_node(s, 0)->replicas, sim_node(s, 0)->own);
    isolate(s, 2);
    count(s, 0, 1, 0);
    for (uint32_t i = 0; i < 9000; i++) {
        char name[40];
        assert_ok(sim_add(s, 0, bulk_name(i, 30, name), 1));
        if (i % 100 == 0) sim_run_ms(s, 200);
    }
    sim_run_ms(s, 10000);
    sim_partition(s, 0, 1);
    assert_ok(sim_add(s, 0, "hot", 1));
    sim_heal(s, 0, 2);
    sim_heal(s, 2, 0);
    for (uint32_t i = 0; i < 10000 && known_at(s, 2, &dead) == 0; i++) sim_run_ms(s, 10);
    sim_power_cut(s, 0);
    sim_lose_disk(s, 0);
    sim_heal(s, 1, 2);
    sim_heal(s, 2, 1);
    assert_int_equal(sim_value(s, 1, "hot"), 1);
    return s;
}

static void test_who_leaves_hands_over_what_a_dead_node_had_written_anew(void **state)
{
    (void)state;
    struct sim *s = dies_while_it_fills(1);
    while (!leaves(s, 1)) sim_run_ms(s, 1000); /* at first node 2 has not got that far */
    sim_run_ms(s, 20000);
    assert_int_equal(sim_value(s, 2, "hot"), 1);
    sim_free(s);
}

/* The same with a disk that takes long to sync, and the power goes out as soon as the other has left. */
static void test_what_was_handed_over_is_on_disk(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *s = dies_while_it_fills(seed);
        enum admin_result result = ADMIN_RESULT_COUNT;
        s->options.sync_ms_max = 3000;
        s->options.link_bytes_per_ms = 4000;
        while (result != ADMIN_RESULT_DONE) {
            sim_run_ms(s, 100);
            sim_leave(s, 1);
            for (result = ADMIN_RESULT_COUNT; !sim_admin_result(s, 1, &result);) sim_run_ms(s, 1);
        }
        sim_power_cut(s, 2);
        sim_start(s, 2);
        assert_int_equal(sim_value(s, 2, "hot"), 1);
        sim_free(s);
    }
}

/* The third is cut off for a moment. */
static void test_two_that_leave_at_once_do_not_leave_it_to_each_other(void **state)
{
    (void)state;
    struct sim *s = cluster(3);
    isolate(s, 0);
    assert_ok(sim_add(s, 1, "hot", 10));
    assert_ok(sim_add(s, 2, "hot", 10));
    sim_run_ms(s, 1000);
    sim_leave(s, 1);
    sim_leave(s, 2);
    sim_run_ms(s, 15000);
    for (uint32_t i = 1; i < 3; i++) { /* who has left is not needed any more */
        if (!sim_is_up(s, i)) sim_lose_disk(s, i);
    }
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 0, "hot"), 20);
    sim_free(s);
}

/* Node 1 goes back to an old disk. What it had counted since only node 0 has, and that is leaving when it comes. */
static void test_who_leaves_hands_over_what_its_owner_has_lost(void **state)
{
    (void)state;
    struct sim *s = cluster_of(2, 1);
    enum admin_result result = ADMIN_RESULT_COUNT;
    sim_keep_image(s, 1);
    for (uint32_t i = 0; i < 5; i++) assert_ok(sim_add(s, 1, "hot", 1));
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 0, "hot"), 5);
    sim_kill(s, 1);
    sim_restore_image(s, 1);
    sim_leave(s, 0);
    sim_run_ms(s, 500);
    sim_start(s, 1);
    for (uint32_t i = 0; i < 200 && !sim_admin_result(s, 0, &result); i++) sim_run_ms(s, 100);
    sim_run_ms(s, 5000);
    assert_true(sim_is_up(s, 0) || sim_value(s, 1, "hot") == 5);
    sim_free(s);
}

/* The other one has left, and this one is started again: what is counted and deleted from then on. */
static void test_who_is_left_alone_gives_the_memory_back(void **state)
{
    (void)state;
    struct sim *s = cluster_of(2, 1);
    char name[40];
    assert_ok(sim_add(s, 0, "hot", 1)); /* a replica that is not this node's */
    sim_run_ms(s, 2000);
    sim_leave(s, 0);
    sim_run_ms(s, 5000);
    assert_false(sim_is_up(s, 0));
    sim_kill(s, 1);
    sim_start(s, 1);
    sim_run_ms(s, 60000);
    const uint64_t before = keyspace_bytes(node_keyspace(sim_node(s, 1)));
    for (uint32_t i = 0; i < 3000; i++) {
        snprintf(name, sizeof name, "a limit for somebody %u", i);
        assert_ok(sim_add(s, 1, name, 1));
        change(s, 1, name, &(struct change){ .kind = CHANGE_DELETE });
        if (i % 100 == 0) sim_run_ms(s, 20);
    }
    sim_run_ms(s, 300000);
    assert_true(keyspace_bytes(node_keyspace(sim_node(s, 1))) < before + 100000);
    sim_free(s);
}

/* Its share of what is deleted then waits for good, and is looked at again whenever somebody writes. */
static void test_who_was_struck_off_leaves_no_work_that_never_ends(void **state)
{
    (void)state;
    struct sim *s = cluster(3);
    char name[24];
    uint32_t hurried = 0;
    for (uint32_t i = 0; i < 10000; i++) {
        snprintf(name, sizeof name, "%u", i);
        assert_ok(sim_add(s, 2, name, 1));
    }
    sim_run_ms(s, 20000);
    sim_kill(s, 2);
    sim_run_ms(s, 15000);
    sim_forget(s, 0, "n2:1");
    sim_run_ms(s, 15000);
    assert_ok(sim_flush(s, 0, UINT32_MAX));
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 300; i++) {
        assert_ok(sim_add(s, 0, "hot", 1));
        sim_run_ms(s, 10);
        hurried += gc_pace(sim_node(s, 0)) == GC_PACE_URGENT;
    }
    assert_true(hurried < 10);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_was_struck_off_leaves_no_work_that_never_ends),
        cmocka_unit_test(test_a_deleted_value_stays_gone_while_a_node_catches_up),
        cmocka_unit_test(test_what_was_made_to_last_in_time_lasts_while_a_node_catches_up),
        cmocka_unit_test(test_who_was_struck_off_keeps_what_it_had_when_it_comes_back),
        cmocka_unit_test(test_who_was_struck_off_does_not_believe_who_is_still_being_told),
        cmocka_unit_test(test_who_was_struck_off_keeps_what_nobody_else_has),
        cmocka_unit_test(test_what_an_owner_forgot_comes_from_who_has_it),
        cmocka_unit_test(test_what_a_client_waited_for_is_there_when_its_node_is_lost),
        cmocka_unit_test(test_who_leaves_hands_over_what_a_dead_node_had_written_anew),
        cmocka_unit_test(test_what_was_handed_over_is_on_disk),
        cmocka_unit_test(test_two_that_leave_at_once_do_not_leave_it_to_each_other),
        cmocka_unit_test(test_who_leaves_hands_over_what_its_owner_has_lost),
        cmocka_unit_test(test_who_is_left_alone_gives_the_memory_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
