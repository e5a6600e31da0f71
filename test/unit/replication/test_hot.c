/* SPDX-License-Identifier: Apache-2.0 */
/* A counter that is rewritten continuously while its node has a long backlog. Each block omits it, because its entry
 * has moved to a later seq. A peer at some version therefore need not have the write made at that seq. */
#include "keyspace/gc/collect.h"
#include "test/unit/node/sim_fixture.h"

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

static void test_persist_holds_while_a_node_catches_up(void **state)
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

static void test_removed_node_keeps_its_entries_when_it_returns(void **state)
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
    /* "gone" was collected */
    assert_true(replicas_version(sim_node(s, 1)->replicas, sim_node(s, 1)->own)->gc_horizon > 0);
    count(s, 1, 100, 50);
    sim_heal_all(s);
    for (uint32_t i = 0; i < 400; i++) {
        count(s, 1, 1, 20);
        assert_true(sim_value(s, 0, "hot") >= MUCH);
    }
    assert_int_equal(sim_value(s, 0, "gone"), 0);
    expect_both(s, MUCH + 500);
}

/* The same, while a third node joins with an empty disk. The owner sends it everything, with `hot` last. Its version
 * passes the GC horizon long before it has `hot`. */
static void test_removed_node_does_not_trust_a_peer_that_is_still_syncing(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) { /* the node picks its source at random */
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

static uint64_t version_at(struct sim *s, uint32_t at, const struct id128 *id)
{
    const struct replicas *replicas = sim_node(s, at)->replicas;
    const uint32_t replica = replicas_find(replicas, id);
    return replica == REPLICA_NONE ? 0 : replicas_version(replicas, replica)->known;
}

/* Node 0 was removed. Node 2 starts with an empty disk, and the owner dies permanently before it has sent `hot`. Node
 * 0's entry for `hot` is then the only one left. */
static void test_removed_node_keeps_entries_that_no_peer_has(void **state)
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
    const uint64_t horizon = replicas_version(sim_node(s, 1)->replicas, sim_node(s, 1)->own)->gc_horizon;
    assert_true(horizon > 0);
    sim_power_cut(s, 2);
    sim_lose_disk(s, 2);
    count(s, 1, 100, 200);
    sim_start(s, 2);
    for (uint32_t i = 0; i < 600 && version_at(s, 2, &owner) <= horizon; i++) count(s, 1, 1, 20);
    assert_true(version_at(s, 2, &owner) > horizon);
    assert_true(sim_value(s, 2, "hot") < MUCH);
    sim_power_cut(s, 1);
    sim_lose_disk(s, 1);
    sim_heal_all(s);
    sim_run_ms(s, 100000);
    assert_true(sim_value(s, 0, "hot") >= MUCH);
    sim_forget(s, 0, "n1:1"); /* until now, the owner might have returned */
    sim_run_ms(s, 100000);
    assert_true(sim_value(s, 0, "hot") >= MUCH);
    assert_true(sim_value(s, 2, "hot") >= MUCH);
    sim_free(s);
}

/* An owner's disk is rolled back. Node 2 has the lost writes but cannot reach the owner; node 0 reaches both. */
static void test_rolled_back_writes_are_recovered_from_a_peer(void **state)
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
static void test_awaited_write_survives_the_loss_of_its_node(void **state)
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

/* Node 0 dies permanently while it syncs node 2. Only node 1 has its increment of `hot`. */
static struct sim *owner_dies_during_sync(uint64_t seed)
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
    for (uint32_t i = 0; i < 10000 && version_at(s, 2, &dead) == 0; i++) sim_run_ms(s, 10);
    sim_power_cut(s, 0);
    sim_lose_disk(s, 0);
    sim_heal(s, 1, 2);
    sim_heal(s, 2, 1);
    assert_int_equal(sim_value(s, 1, "hot"), 1);
    return s;
}

static void test_leaving_node_hands_over_an_entry_that_a_dead_node_overwrote(void **state)
{
    (void)state;
    struct sim *s = owner_dies_during_sync(1);
    while (!leaves(s, 1)) sim_run_ms(s, 1000); /* fails until node 2 has caught up */
    sim_run_ms(s, 20000);
    assert_int_equal(sim_value(s, 2, "hot"), 1);
    sim_free(s);
}

/* The same with slow syncs, and a power cut as soon as the other node has left. */
static void test_handover_is_durable(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *s = owner_dies_during_sync(seed);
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

/* The third node is briefly partitioned. */
static void test_concurrent_leaves_do_not_hand_over_to_each_other(void **state)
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
    for (uint32_t i = 1; i < 3; i++) { /* a departed node's disk is discarded */
        if (!sim_is_up(s, i)) sim_lose_disk(s, i);
    }
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 0, "hot"), 20);
    sim_free(s);
}

/* Node 1 is rolled back to an old disk. Only node 0 has its later writes, and is leaving when node 1 returns. */
static void test_leaving_node_hands_over_writes_that_their_owner_lost(void **state)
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
    assert_int_equal(result, ADMIN_RESULT_DONE);
    assert_false(sim_is_up(s, 0));
    assert_int_equal(sim_value(s, 1, "hot"), 5);
    sim_free(s);
}

/* The only peer has left, and this node restarts. Counters deleted after that must still be collected. */
static void test_last_node_collects_deleted_counters(void **state)
{
    (void)state;
    struct sim *s = cluster_of(2, 1);
    char name[40];
    assert_ok(sim_add(s, 0, "hot", 1)); /* another node's replica */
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

/* The removed member's entries in deleted counters wait indefinitely, and each write makes GC revisit them. */
static void test_removed_member_leaves_no_endless_gc_work(void **state)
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
        hurried += sim_node(s, 0)->wake.bulk_ms <= sim_node(s, 0)->now_ms;
    }
    assert_true(hurried < 10);
    sim_free(s);
}

/* A restart queues all counters that have a TTL. Tombstones wait behind them. */
static void test_gc_passes_over_live_counters_without_pausing(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    char name[24];
    for (uint32_t i = 0; i < 60000; i++) {
        snprintf(name, sizeof name, "%u", i);
        assert_ok(sim_add(s, 1, name, 1));
        change(s, 1, name, &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 86400000 });
    }
    sim_run_ms(s, 20000);
    sim_kill(s, 0);
    sim_start(s, 0);
    assert_true(keyspace_has_garbage(node_keyspace(sim_node(s, 0))));
    sim_run_ms(s, 700);
    assert_false(keyspace_has_garbage(node_keyspace(sim_node(s, 0))));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_removed_member_leaves_no_endless_gc_work),
        cmocka_unit_test(test_gc_passes_over_live_counters_without_pausing),
        cmocka_unit_test(test_a_deleted_value_stays_gone_while_a_node_catches_up),
        cmocka_unit_test(test_persist_holds_while_a_node_catches_up),
        cmocka_unit_test(test_removed_node_keeps_its_entries_when_it_returns),
        cmocka_unit_test(test_removed_node_does_not_trust_a_peer_that_is_still_syncing),
        cmocka_unit_test(test_removed_node_keeps_entries_that_no_peer_has),
        cmocka_unit_test(test_rolled_back_writes_are_recovered_from_a_peer),
        cmocka_unit_test(test_awaited_write_survives_the_loss_of_its_node),
        cmocka_unit_test(test_leaving_node_hands_over_an_entry_that_a_dead_node_overwrote),
        cmocka_unit_test(test_handover_is_durable),
        cmocka_unit_test(test_concurrent_leaves_do_not_hand_over_to_each_other),
        cmocka_unit_test(test_leaving_node_hands_over_writes_that_their_owner_lost),
        cmocka_unit_test(test_last_node_collects_deleted_counters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
