/* SPDX-License-Identifier: Apache-2.0 */
/* The slot map, and which members are candidates after a crash, a partition or a broken link. */
#include "test/unit/node/sim_fixture.h"

#include "node/routing.h"

#define MEMBERS 5u
#define COUNTERS 3000u

static uint32_t slot_of(const char *key)
{
    return routing_key_slot(bytes_of_text(key));
}

static void test_hash_tags(void **state)
{
    (void)state;
    assert_int_equal(slot_of("123456789"), 0x31c3);
    assert_int_equal(slot_of("}x{a}{b}"), slot_of("a"));
    assert_int_equal(slot_of("{{a}}"), slot_of("{a"));
    assert_int_not_equal(slot_of("{}{a}"), slot_of("a"));
    assert_int_not_equal(slot_of("{}{a}"), slot_of(""));
}

static void map_slots(uint32_t ready_mask, uint8_t owners[ROUTING_SLOTS])
{
    struct view_member members[MEMBERS + 1] = { [MEMBERS].state = MEMBER_LEFT }, *ring[MEMBERS + 1];
    struct view view = { .members = members, .members_count = MEMBERS + 1, .ring = ring };
    for (uint32_t i = 0; i < MEMBERS; i++) members[i].status.is_ready = ready_mask >> i & 1;
    routing_prepare(&view);
    for (uint32_t slot = 0; slot < ROUTING_SLOTS; slot++)
        owners[slot] = (uint8_t)(routing_slot_owner(&view, slot) - members);
}

static void test_a_failure_moves_only_the_failed_members_slots(void **state)
{
    (void)state;
    static uint8_t owners[1 << MEMBERS][ROUTING_SLOTS];
    for (uint32_t mask = 1; mask < 1 << MEMBERS; mask++) {
        map_slots(mask, owners[mask]);
        const uint32_t ready = (uint32_t)__builtin_popcount(mask);
        for (uint32_t failed = 0; failed < MEMBERS; failed++) {
            const uint32_t rest = mask & ~(1u << failed);
            uint32_t owned = 0, moved = 0;
            for (uint32_t slot = 0; slot < ROUTING_SLOTS; slot++) {
                owned += owners[mask][slot] == failed;
                moved += rest == 0 || owners[mask][slot] != owners[rest][slot];
            }
            assert_int_equal(moved, owned);
            if (rest != mask && ready >= MEMBERS - 1)
                assert_in_range(owned, ROUTING_SLOTS / ready - 2, ROUTING_SLOTS / ready + 2);
        }
    }
}

static uint32_t primary_at(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    assert_non_null(view->primary);
    const uint32_t index = (uint32_t)(view->primary - view->members);
    view_drop(view);
    return index;
}

static bool is_candidate_at(struct sim *s, uint32_t node, uint32_t member)
{
    const struct view *view = sim_view(s, node);
    const bool is_candidate = view->members[member].is_candidate;
    view_drop(view);
    return is_candidate;
}

static struct sim *slow_cluster(bool relays)
{
    struct sim *s = sim_new(&(struct sim_options){ .nodes = 3,
                                                   .seed = 1,
                                                   .has_gc = true,
                                                   .unchecked = true,
                                                   .relays = relays,
                                                   .link_bytes_per_ms = 5,
                                                   .backoff_ms_max = 1000 });
    sim_start_all(s);
    sim_run_ms(s, 5000);
    return s;
}

static void expect_returns_caught_up(bool crashes)
{
    struct sim *s = slow_cluster(true);
    const uint32_t old = primary_at(s, 0), a = (old + 1) % 3, b = (old + 2) % 3;
    if (crashes) sim_kill(s, old);
    sim_partition(s, old, a);
    sim_partition(s, old, b);
    count(s, a, 10, COUNTERS / 10);
    sim_run_ms(s, 30000);
    const uint32_t successor = primary_at(s, a);
    assert_int_not_equal(successor, old);
    if (crashes)
        sim_start(s, old);
    else
        assert_int_equal(primary_at(s, old), old); /* it serves its side of the partition */
    sim_heal_all(s);
    uint32_t ms = 0;
    for (; ms < 60000 && !is_candidate_at(s, a, old); ms += 10) sim_run_ms(s, 10);
    assert_in_range(ms, READY_AFTER_MS, 59000);
    assert_int_equal(keyspace_count(node_keyspace(sim_node(s, old))), COUNTERS + 1);
    for (uint32_t node = 0; node < 3; node++) assert_int_equal(primary_at(s, node), successor);
    sim_free(s);
}

static void test_returning_node_gets_no_clients_until_it_has_caught_up(void **state)
{
    (void)state;
    expect_returns_caught_up(true);
    expect_returns_caught_up(false);
}

static void test_one_broken_link_does_not_divide_the_clients(void **state)
{
    (void)state;
    struct sim *s = slow_cluster(true);
    const uint32_t primary = primary_at(s, 0);
    sim_partition(s, primary, (primary + 1) % 3);
    for (uint32_t i = 0; i < 300; i++) {
        sim_run_ms(s, 100);
        assert_int_equal(primary_at(s, i % 3), primary);
    }
    sim_free(s);
}

static bool confirms_primary(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    const bool confirms = routing_confirmed_primary(view);
    view_drop(view);
    return confirms;
}

static void test_returning_node_confirms_no_primary_until_it_reaches_the_right_one(void **state)
{
    (void)state;
    struct sim *s = slow_cluster(false);
    const uint32_t primary = primary_at(s, 0), returning = (primary + 1) % 3, other = (primary + 2) % 3;
    sim_kill(s, returning);
    sim_partition(s, returning, primary);
    sim_start(s, returning);
    sim_run_ms(s, 10000);
    assert_int_equal(primary_at(s, returning), other);
    assert_false(confirms_primary(s, returning));
    assert_true(confirms_primary(s, other));
    sim_heal_all(s);
    sim_run_ms(s, 10000);
    assert_int_equal(primary_at(s, returning), primary);
    assert_true(confirms_primary(s, returning));
    sim_kill(s, primary);
    sim_run_ms(s, 200); /* less than a heartbeat */
    assert_int_equal(primary_at(s, returning), other);
    assert_true(confirms_primary(s, returning));
    sim_free(s);
}

static void test_stalled_primary_steps_down_even_if_its_links_survive(void **state)
{
    (void)state;
    struct sim *s = slow_cluster(true);
    const uint32_t old = primary_at(s, 0);
    sim_pause(s, old);
    sim_run_ms(s, sim_node(s, old)->members.peer_timeout_ms - 400);
    sim_resume(s, old);
    sim_run_ms(s, 3000);
    for (uint32_t node = 0; node < 3; node++) {
        assert_int_not_equal(primary_at(s, node), old);
        assert_true(is_candidate_at(s, node, old));
    }
    sim_free(s);
}

static void test_silent_primary_is_replaced_after_one_timeout(void **state)
{
    (void)state;
    struct sim *s = slow_cluster(true);
    for (uint32_t round = 0; round < 20; round++) {
        const uint32_t old = primary_at(s, 0);
        sim_power_cut(s, old);
        sim_run_ms(s, sim_node(s, (old + 1) % 3)->members.peer_timeout_ms + 1000);
        for (uint32_t i = 1; i < 3; i++) assert_false(is_candidate_at(s, (old + i) % 3, old));
        sim_start(s, old);
        sim_run_ms(s, 5000 + 37 * round);
    }
    sim_free(s);
}

static void test_status_may_grow_but_not_shrink(void **state)
{
    (void)state;
    struct member_status read,
        sent = { true, true,       7, { "1.2.3", 1, 300, UINT64_MAX, { 1, 2 } }, 99, true, CONSISTENCY_EXACT,
                 "eu", { 4, true } };
    struct buffer body = { 0 };
    struct bytes replacements;
    member_status_write(&body, &sent, bytes_of_text("list"));
    for (size_t len = 0; len < body.len; len++) {
        const enum err err = member_status_read(bytes_of(body.ptr, len), &read, &replacements);
        assert_int_equal(err, ERR_CORRUPT);
    }
    buffer_u8(&body, 9);
    assert_ok(member_status_read(buffer_view(&body), &read, &replacements));
    assert_true(read.is_ready && read.is_outranked && read.primary == 99);
    assert_true(read.has_consistency && read.consistency == CONSISTENCY_EXACT);
    assert_string_equal(read.region, "eu");
    assert_true(read.disk.delay_s == 4 && read.disk.is_stuck);
    assert_true(bytes_equal(replacements, bytes_of_text("list")));
    assert_memory_equal(&read.usage, &sent.usage, sizeof sent.usage);
    buffer_release(&body);
}

/* The links end in any order, and the node may be next in rank. */
static void test_node_confirms_no_new_primary_while_it_becomes_isolated(void **state)
{
    (void)state;
    struct sim *s = slow_cluster(true);
    for (uint32_t round = 0; round < 12; round++) {
        const uint32_t primary = primary_at(s, 0), node = (primary + 1 + round % 2) % 3;
        sim_partition(s, node, primary);
        sim_run_ms(s, 100 * round);
        isolate(s, node);
        for (uint32_t ms = 0; ms < 6000; ms += 20) {
            sim_run_ms(s, 20);
            assert_true(!confirms_primary(s, node) || primary_at(s, node) == primary);
        }
        assert_false(confirms_primary(s, node));
        sim_heal_all(s);
        sim_run_ms(s, 10000);
    }
    sim_free(s);
}

static void test_last_node_confirms_itself_if_the_others_have_stopped(void **state)
{
    (void)state;
    struct sim *s = slow_cluster(true);
    sim_kill(s, 0);
    sim_stop(s, 1);
    sim_run_ms(s, 2000);
    assert_true(confirms_primary(s, 2));
    sim_free(s);
}

static void test_node_that_never_reached_its_peers_is_no_candidate(void **state)
{
    (void)state;
    struct sim *s = sim_new(&(struct sim_options){ .nodes = 2, .seed = 1, .backoff_ms_max = 1000 });
    sim_start(s, 1);
    sim_run_ms(s, 2 * READY_AFTER_MS);
    const struct view *view = sim_view(s, 1);
    assert_true(view->ready && !view->primary && view->self->status.rank == 0);
    view_drop(view);
    sim_start(s, 0);
    sim_run_ms(s, 3000);
    assert_true(is_candidate_at(s, 1, 1) && confirms_primary(s, 1));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hash_tags),
        cmocka_unit_test(test_a_failure_moves_only_the_failed_members_slots),
        cmocka_unit_test(test_returning_node_gets_no_clients_until_it_has_caught_up),
        cmocka_unit_test(test_one_broken_link_does_not_divide_the_clients),
        cmocka_unit_test(test_returning_node_confirms_no_primary_until_it_reaches_the_right_one),
        cmocka_unit_test(test_stalled_primary_steps_down_even_if_its_links_survive),
        cmocka_unit_test(test_silent_primary_is_replaced_after_one_timeout),
        cmocka_unit_test(test_node_confirms_no_new_primary_while_it_becomes_isolated),
        cmocka_unit_test(test_last_node_confirms_itself_if_the_others_have_stopped),
        cmocka_unit_test(test_node_that_never_reached_its_peers_is_no_candidate),
        cmocka_unit_test(test_status_may_grow_but_not_shrink),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
