/* SPDX-License-Identifier: Apache-2.0 */
/* Which nodes and groups merge, in the simulator (node/peers/cluster_guard.h). */
#include "cluster/cluster_id.h"
#include "test/unit/node/sim_fixture.h"

#define SEEDS 20u

static struct sim *world(uint32_t nodes, uint64_t seed)
{
    struct sim *s = sim_new(&(struct sim_options){
        .nodes = nodes, .seed = seed, .unchecked = true, .never_joins = true, .latency_ms_max = 10 });
    for (uint32_t i = 0; i < nodes; i++) sim_set_peers(s, i, 0);
    return s;
}

static uint64_t id_of(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    const uint64_t id = view->cluster_id;
    view_drop(view);
    return id;
}

/* The nodes from `first` to `last` have one ID and this count, and are each other's only members. */
static void assert_cluster(struct sim *s, uint32_t first, uint32_t last, int64_t orders)
{
    for (uint32_t i = first; i <= last; i++) {
        assert_int_not_equal(id_of(s, i), 0);
        assert_int_equal(id_of(s, i), id_of(s, first));
        assert_int_equal(sim_node(s, i)->members.members_count, last - first);
        assert_int_equal(sim_value(s, i, "orders"), orders);
    }
}

static void start_cluster(struct sim *s, uint32_t first, uint32_t last, int64_t orders)
{
    for (uint32_t i = first; i <= last; i++) {
        if (i > first) sim_set_peers(s, i, 1u << first);
        sim_start(s, i);
    }
    assert_ok(sim_add(s, first, "orders", orders));
    sim_run_ms(s, 10000);
}

static void restart(struct sim *s, uint32_t node, uint32_t peers)
{
    sim_kill(s, node);
    sim_set_peers(s, node, peers);
    sim_start(s, node);
    sim_run_ms(s, 10000);
}

static void discover_all(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes * s->options.nodes; i++) {
        if (sim_is_up(s, i % s->options.nodes)) sim_discover(s, i / s->options.nodes, i % s->options.nodes);
    }
    sim_run_ms(s, 5000);
}

static void test_clusters_merge_only_by_join(void **state)
{
    (void)state;
    for (uint32_t joiner = 0; joiner < 4; joiner += 3) {
        struct sim *s = world(5, joiner);
        start_cluster(s, 0, 1, 100);
        start_cluster(s, 2, 4, 7);
        const uint64_t older = id_of(s, 0);
        discover_all(s);
        restart(s, 0, 1u << 2);
        restart(s, 2, 1u << 0);
        assert_cluster(s, 0, 1, 100);
        assert_cluster(s, 2, 4, 7);
        assert_non_null(strstr(sim_last_notice(s, 2, NOTICE_MERGE_REFUSED)->detail, "to merge the two for good"));
        sim_kill(s, 4); /* it misses the new ID */
        sim_seed(s, joiner, joiner == 0 ? "n3:1" : "n1:1");
        sim_run_ms(s, 5000);
        sim_start(s, 4);
        sim_run_ms(s, 10000);
        assert_cluster(s, 0, 4, 107);
        assert_int_equal(id_of(s, 4), older);
        sim_free(s);
    }
}

static void test_nodes_that_start_together_get_one_id(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sim *s = world(20, seed);
        for (uint32_t i = 0; i < 20; i++) sim_set_peers(s, i, 1u << (i > 0 ? sim_random(s, i - 1) : 1));
        sim_start_all(s);
        assert_int_equal(id_of(s, 0), 0);
        sim_run_ms(s, 10000);
        assert_cluster(s, 0, 19, 0);
        sim_free(s);
    }
}

static void test_new_nodes_join_by_discovery(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sim *s = world(7, seed);
        start_cluster(s, 0, 1, 100);
        const uint64_t id = id_of(s, 0);
        for (uint32_t i = 2; i < 7; i++) sim_start(s, i);
        assert_ok(sim_add(s, 2, "orders", 7));
        discover_all(s);
        assert_cluster(s, 0, 6, 107);
        assert_int_equal(id_of(s, 0), id);
        sim_free(s);
    }
}

static void test_new_nodes_connect_no_two_clusters(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sim *s = world(6, seed);
        start_cluster(s, 0, 1, 100);
        start_cluster(s, 2, 3, 7);
        if (seed % 2 == 0) sim_set_peers(s, 4, 1u << 0 | 1u << 2);
        sim_start(s, 4);
        sim_start(s, 5);
        discover_all(s);
        assert_int_equal(sim_value(s, 0, "orders"), 100);
        assert_int_equal(sim_value(s, 2, "orders"), 7);
        assert_int_equal(sim_node(s, 0)->members.members_count + sim_node(s, 2)->members.members_count, 4);
        sim_free(s);
    }
}

static void test_single_node_joins_only_a_cluster_that_it_lists(void **state)
{
    (void)state;
    for (int is_restarted = 0; is_restarted < 2; is_restarted++) {
        struct sim *s = world(3, 1);
        start_cluster(s, 0, 1, 100);
        start_cluster(s, 2, 2, 7);
        const uint64_t id = id_of(s, 2);
        if (is_restarted)
            restart(s, 2, 0);
        else
            sim_run_ms(s, NEWCOMER_MS);
        discover_all(s);
        restart(s, 0, 1u << 2);
        assert_cluster(s, 2, 2, 7);
        assert_int_equal(id_of(s, 2), id);
        restart(s, 2, 1u << 1);
        assert_cluster(s, 0, 2, 107);
        sim_free(s);
    }
}

static void test_first_node_that_lost_its_disk_rejoins_with_its_new_peer(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sim *s = world(4, seed);
        start_cluster(s, 0, 2, 100);
        const uint64_t id = id_of(s, 0);
        sim_power_cut(s, 0);
        sim_lose_disk(s, 0);
        sim_run_ms(s, 3000 * seed);
        start_cluster(s, 0, 0, 5);
        assert_cluster(s, 0, 2, 105);
        sim_kill(s, 0);
        sim_lose_disk(s, 0);
        sim_run_ms(s, 3000 * seed);
        sim_set_peers(s, 3, 1u << 0);
        sim_start(s, 0);
        sim_start(s, 3);
        sim_run_ms(s, 10000);
        assert_cluster(s, 0, 3, 105);
        assert_int_equal(id_of(s, 3), id);
        sim_free(s);
    }
}

static uint32_t restore_copy(struct sim *s, uint32_t of, uint32_t peers)
{
    const uint32_t copy = sim_add_copy(s, of);
    sim_mark_restored(s, copy);
    sim_set_peers(s, copy, peers);
    return copy;
}

static void test_restored_nodes_unite_only_through_peers(void **state)
{
    (void)state;
    struct sim *s = world(2, 1);
    start_cluster(s, 0, 1, 100);
    const uint32_t look = restore_copy(s, 0, 0), first = restore_copy(s, 0, 0),
                   second = restore_copy(s, 0, 1u << first);
    for (uint32_t i = look; i <= second; i++) sim_start(s, i);
    discover_all(s);
    const uint64_t id = id_of(s, first);
    assert_ok(sim_add(s, look, "orders", 1));
    assert_ok(sim_add(s, second, "orders", 10));
    restart(s, first, 0);
    sim_kill(s, 0); /* the copies remember this member, and must not take it over */
    sim_lose_disk(s, 0);
    for (uint32_t i = look; i <= second; i++) sim_partition(s, i == look ? 1 : i, 0);
    sim_start(s, 0);
    discover_all(s);
    sim_heal(s, 0, 1);
    sim_heal(s, 1, 0);
    sim_run_ms(s, 10000);
    assert_cluster(s, 0, 1, 100);
    assert_int_equal(sim_value(s, look, "orders"), 101);
    assert_int_equal(sim_value(s, first, "orders"), 110);
    assert_int_equal(id_of(s, first), id);
    assert_true(id == id_of(s, second) && id != id_of(s, look) && id != id_of(s, 0));
    sim_free(s);
}

static void test_copied_directory_is_a_member(void **state)
{
    (void)state;
    struct sim *s = world(2, 1);
    start_cluster(s, 0, 1, 100);
    const uint32_t copy = sim_add_copy(s, 0);
    sim_set_peers(s, copy, 0);
    sim_mark_copied(s, copy);
    start_cluster(s, copy, copy, 7);
    assert_cluster(s, 0, copy, 107);
    sim_free(s);
}

static struct cluster_claim random_claim(struct random *r)
{
    struct cluster_claim claim = { .node = bytes_of_text("a:1"), .replica = { { 1 } } };
    claim.flags = (uint32_t)random_u64(r);
    claim.flags &= (uint32_t)random_u64(r);
    claim.identity.id = 1 + random_below(r, 40);
    claim.identity.created_ms = random_below(r, 3) == 0 ? CLUSTER_PROPOSAL : random_below(r, 3);
    claim.identity.backup = random_below(r, 2);
    claim.identity.is_upgraded = random_below(r, 2);
    return claim;
}

static void test_both_sides_of_a_meeting_agree(void **state)
{
    (void)state;
    struct random r;
    random_init(&r, 1);
    for (int i = 0; i < 10000; i++) {
        struct cluster_claim a = random_claim(&r), sent = random_claim(&r), b;
        struct buffer body = { 0 };
        cluster_claim_write(&body, &sent);
        assert_err(cluster_claim_read(bytes_of(body.ptr, random_below(&r, body.len)), &b), ERR_CORRUPT);
        assert_ok(cluster_claim_read(buffer_view(&body), &b));
        const enum meeting meeting = cluster_meet(&a, &b), opposite = cluster_meet(&sent, &a);
        buffer_release(&body);
        assert_int_equal(opposite, meeting == MEETING_YIELD         ? MEETING_PEER_YIELDS
                                   : meeting == MEETING_PEER_YIELDS ? MEETING_YIELD
                                                                    : meeting);
        (void)cluster_identity_unite(&a.identity, &b.identity);
        (void)cluster_identity_unite(&b.identity, &a.identity);
        assert_false(cluster_identity_unite(&a.identity, &b.identity));
        assert_int_equal(a.identity.id, b.identity.id);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clusters_merge_only_by_join),
        cmocka_unit_test(test_nodes_that_start_together_get_one_id),
        cmocka_unit_test(test_new_nodes_join_by_discovery),
        cmocka_unit_test(test_new_nodes_connect_no_two_clusters),
        cmocka_unit_test(test_single_node_joins_only_a_cluster_that_it_lists),
        cmocka_unit_test(test_first_node_that_lost_its_disk_rejoins_with_its_new_peer),
        cmocka_unit_test(test_restored_nodes_unite_only_through_peers),
        cmocka_unit_test(test_copied_directory_is_a_member),
        cmocka_unit_test(test_both_sides_of_a_meeting_agree),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
