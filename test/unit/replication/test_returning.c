/* SPDX-License-Identifier: Apache-2.0 */
/* A node returns from a backup, from an old disk or after its removal, while others are permanently gone. Every node
 * must show all increments, and nothing that was deleted. */
#include "test/unit/node/sim_fixture.h"

/* A node that has never had a peer. */
static struct sim *standalone(void)
{
    const struct sim_options options = { .nodes = 1,
                                         .seed = 1,
                                         .has_gc = true,
                                         .commands = true,
                                         .skew_ms = 1,
                                         .unchecked = true,
                                         .no_seeds = true,
                                         .backoff_ms_max = 2000 };
    struct sim *s = sim_new(&options);
    sim_start_all(s);
    return s;
}

static void add(struct sim *s, uint32_t node, const char *name, int64_t delta)
{
    assert_ok(sim_add(s, node, name, delta));
    sim_run_ms(s, 500); /* it is on all disks */
}

static void delete_counter(struct sim *s, uint32_t node, const char *name)
{
    change(s, node, name, &(struct change){ .kind = CHANGE_DELETE });
    sim_run_ms(s, 500);
}

/* Deletes the counter and waits for GC. */
static void delete_and_collect(struct sim *s, uint32_t node, const char *name)
{
    delete_counter(s, node, name);
    sim_run_ms(s, 10000);
}

/* Connects the nodes, and runs past every timeout that can delay a resync. */
static void reconnect(struct sim *s, uint32_t one, uint32_t other)
{
    sim_heal_all(s);
    sim_seed(s, one, sim_machine(s, other)->name);
    sim_run_ms(s, 5 * 60000);
}

/* A standalone node is lost, leaving two backups. The newer one is restored and used. Then the older one starts, and
 * waits for entries that the other has reported but since reassigned. */
static void test_older_backup_does_not_revive_a_deleted_counter(void **state)
{
    (void)state;
    struct sim *s = standalone();
    add(s, 0, "c", 1);
    const uint32_t older = sim_add_copy(s, 0);
    delete_and_collect(s, 0, "c");
    const uint32_t newer = sim_add_copy(s, 0);
    sim_kill(s, 0);
    sim_mark_restored(s, newer);
    sim_start(s, newer);
    add(s, newer, "e", 1);
    delete_and_collect(s, newer, "e");
    sim_start(s, older);
    reconnect(s, newer, older);
    assert_false(sim_read(s, newer, "c").exists);
    assert_false(sim_read(s, older, "c").exists);
    sim_free(s);
}

/* An entry that peers have collected becomes a tombstone at a synthetic seq (gc/discards.c). Here a copy has reset a
 * real entry at that seq, with a net of 3. */
static void test_synthetic_tombstone_subtracts_nothing(void **state)
{
    (void)state;
    struct sim *s = standalone();
    add(s, 0, "c", 1);
    const uint32_t old = sim_add_copy(s, 0);
    add(s, 0, "c", 2);
    const uint32_t copy = sim_add_copy(s, 0);
    delete_and_collect(s, 0, "c");
    isolate(s, copy);
    sim_start(s, copy);
    delete_counter(s, copy, "c");
    add(s, copy, "c", 10);
    sim_start(s, old);
    sim_seed(s, old, sim_machine(s, 0)->name);
    for (uint32_t i = 0; i < 100 && sim_read(s, old, "c").exists; i++) sim_run_ms(s, 100);
    sim_kill(s, 0); /* before finalization, after which it would repair this */
    reconnect(s, copy, old);
    assert_int_equal(sim_value(s, copy, "c"), 10);
    assert_int_equal(sim_value(s, old, "c"), 10);
    sim_free(s);
}

/* The same without a cloned disk: the node that reset the real entry dies, and the entry's owner is away. */
static void test_removed_node_shows_no_less_than_the_others(void **state)
{
    (void)state;
    enum { OWNER, DEAD, THIRD, REMOVED };
    struct sim *s = cluster(4);
    add(s, OWNER, "c", 1);
    sim_run_ms(s, 2000);
    isolate(s, REMOVED);
    assert_ok(sim_add(s, OWNER, "c", 2)); /* the owner's very next seq */
    sim_run_ms(s, 10000);
    sim_forget(s, THIRD, sim_machine(s, REMOVED)->name);
    change(s, DEAD, "c", &(struct change){ .kind = CHANGE_DELETE });
    assert_ok(sim_add(s, DEAD, "c", 10));
    sim_run_ms(s, 1000);
    sim_kill(s, DEAD);
    sim_run_ms(s, 10000);
    sim_forget(s, THIRD, sim_machine(s, DEAD)->name);
    sim_run_ms(s, 60000);
    sim_kill(s, OWNER);
    sim_run_ms(s, 10000);
    reconnect(s, REMOVED, THIRD);
    assert_int_equal(sim_value(s, THIRD, "c"), 10);
    assert_int_equal(sim_value(s, REMOVED, "c"), 10);
    sim_free(s);
}

/* The only other holder started with an empty disk, completed its sync, and was killed before it wrote anything else.
 * It must not consider its copy incomplete. */
static void test_returning_node_receives_a_dead_members_increments(void **state)
{
    (void)state;
    enum { DEAD, EMPTIED, REMOVED };
    struct sim *s = cluster(3);
    add(s, DEAD, "c", 1);
    sim_run_ms(s, 2000);
    isolate(s, REMOVED);
    sim_run_ms(s, 10000);
    sim_forget(s, DEAD, sim_machine(s, REMOVED)->name);
    add(s, DEAD, "d", 1);
    delete_and_collect(s, DEAD, "d");
    add(s, DEAD, "c", 5);
    sim_kill(s, EMPTIED);
    sim_lose_disk(s, EMPTIED);
    sim_start(s, EMPTIED);
    sim_run_ms(s, 20000);
    sim_kill(s, DEAD);
    sim_kill(s, EMPTIED);
    sim_start(s, EMPTIED);
    sim_run_ms(s, 1000);
    reconnect(s, REMOVED, EMPTIED);
    assert_int_equal(sim_value(s, REMOVED, "c"), 6);
    sim_free(s);
}

/* The original has gained members and finalized its first incarnation, so a DEL no longer names it. Then the original
 * is reassigned in favour of the copy, which kept writing. One member is dead but not removed, so the copy cannot
 * finalize its incarnations itself. */
static void test_clone_learns_which_incarnations_are_finalized(void **state)
{
    (void)state;
    struct sim *s = standalone();
    add(s, 0, "c", 5);
    const uint32_t copy = sim_add_copy(s, 0), other = sim_add_node(s), dead = sim_add_node(s);
    sim_start(s, other);
    sim_start(s, dead);
    sim_seed(s, 0, sim_machine(s, other)->name);
    sim_seed(s, 0, sim_machine(s, dead)->name);
    sim_run_ms(s, 60000);
    sim_kill(s, dead);
    sim_start(s, copy);
    add(s, copy, "d", 1);
    reconnect(s, copy, 0);
    delete_counter(s, other, "c");
    assert_false(sim_read(s, 0, "c").exists);
    assert_false(sim_read(s, copy, "c").exists);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_older_backup_does_not_revive_a_deleted_counter),
        cmocka_unit_test(test_synthetic_tombstone_subtracts_nothing),
        cmocka_unit_test(test_removed_node_shows_no_less_than_the_others),
        cmocka_unit_test(test_returning_node_receives_a_dead_members_increments),
        cmocka_unit_test(test_clone_learns_which_incarnations_are_finalized),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
