/* SPDX-License-Identifier: Apache-2.0 */
/* Who comes back, from a backup, from an old disk, or after it was struck off, while others are gone for good: all show
 * what was counted, and nothing that was deleted. */
#include "test/unit/node/sim_stage.h"

/* A node that has met nobody. */
static struct sim *lone(void)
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

/* Nothing is left of it either. */
static void delete_for_good(struct sim *s, uint32_t node, const char *name)
{
    delete_counter(s, node, name);
    sim_run_ms(s, 10000);
}

/* Long enough for all that a node may wait for before it takes in what others have, or does without. */
static void meet(struct sim *s, uint32_t one, uint32_t other)
{
    sim_heal_all(s);
    sim_seed(s, one, sim_machine(s, other)->name);
    sim_run_ms(s, 5 * 60000);
}

/* Two backups of a lone node, which is lost: the newer one is restored and used, then the older one comes up beside it.
 * That waits for what the other says to know, and has split off since. */
static void test_what_was_deleted_does_not_come_back_from_an_older_backup(void **state)
{
    (void)state;
    struct sim *s = lone();
    add(s, 0, "c", 1);
    const uint32_t older = sim_add_copy(s, 0);
    delete_for_good(s, 0, "c");
    const uint32_t newer = sim_add_copy(s, 0);
    sim_kill(s, 0);
    sim_mark_restored(s, newer);
    sim_start(s, newer);
    add(s, newer, "e", 1);
    delete_for_good(s, newer, "e");
    sim_start(s, older);
    meet(s, newer, older);
    assert_false(sim_read(s, newer, "c").exists);
    assert_false(sim_read(s, older, "c").exists);
    sim_free(s);
}

/* What others have dropped is made bare at a seq that is made up (gc/discards.c). Here a copy has reset a true
 * version of that seq, which had counted 3. */
static void test_what_was_dropped_takes_nothing_from_a_counter(void **state)
{
    (void)state;
    struct sim *s = lone();
    add(s, 0, "c", 1);
    const uint32_t old = sim_add_copy(s, 0);
    add(s, 0, "c", 2);
    const uint32_t copy = sim_add_copy(s, 0);
    delete_for_good(s, 0, "c");
    isolate(s, copy);
    sim_start(s, copy);
    delete_counter(s, copy, "c");
    add(s, copy, "c", 10);
    sim_start(s, old);
    sim_seed(s, old, sim_machine(s, 0)->name);
    for (uint32_t i = 0; i < 100 && sim_read(s, old, "c").exists; i++) sim_run_ms(s, 100);
    sim_kill(s, 0); /* for good, before its boot was firm: else it mends that some seconds later */
    meet(s, copy, old);
    assert_int_equal(sim_value(s, copy, "c"), 10);
    assert_int_equal(sim_value(s, old, "c"), 10);
    sim_free(s);
}

/* The same without a copy of a disk: the one that has reset the true version dies, and its owner is away. */
static void test_who_was_struck_off_shows_no_less_than_the_others(void **state)
{
    (void)state;
    enum { OWNER, DEAD, THIRD, STRUCK_OFF };
    struct sim *s = cluster(4);
    add(s, OWNER, "c", 1);
    sim_run_ms(s, 2000);
    isolate(s, STRUCK_OFF);
    assert_ok(sim_add(s, OWNER, "c", 2)); /* the very next that it writes */
    sim_run_ms(s, 10000);
    sim_forget(s, THIRD, sim_machine(s, STRUCK_OFF)->name);
    change(s, DEAD, "c", &(struct change){ .kind = CHANGE_DELETE });
    assert_ok(sim_add(s, DEAD, "c", 10));
    sim_run_ms(s, 1000);
    sim_kill(s, DEAD);
    sim_run_ms(s, 10000);
    sim_forget(s, THIRD, sim_machine(s, DEAD)->name);
    sim_run_ms(s, 60000);
    sim_kill(s, OWNER);
    sim_run_ms(s, 10000);
    meet(s, STRUCK_OFF, THIRD);
    assert_int_equal(sim_value(s, THIRD, "c"), 10);
    assert_int_equal(sim_value(s, STRUCK_OFF, "c"), 10);
    sim_free(s);
}

/* The only other one that has it began with an empty disk, looked all through, and was killed before it wrote anything
 * else: it must not take itself for one that has a part. */
static void test_who_returns_hears_what_a_dead_member_had_counted(void **state)
{
    (void)state;
    enum { DEAD, EMPTIED, STRUCK_OFF };
    struct sim *s = cluster(3);
    add(s, DEAD, "c", 1);
    sim_run_ms(s, 2000);
    isolate(s, STRUCK_OFF);
    sim_run_ms(s, 10000);
    sim_forget(s, DEAD, sim_machine(s, STRUCK_OFF)->name);
    add(s, DEAD, "d", 1);
    delete_for_good(s, DEAD, "d");
    add(s, DEAD, "c", 5);
    sim_kill(s, EMPTIED);
    sim_lose_disk(s, EMPTIED);
    sim_start(s, EMPTIED);
    sim_run_ms(s, 20000);
    sim_kill(s, DEAD);
    sim_kill(s, EMPTIED);
    sim_start(s, EMPTIED);
    sim_run_ms(s, 1000);
    meet(s, STRUCK_OFF, EMPTIED);
    assert_int_equal(sim_value(s, STRUCK_OFF, "c"), 6);
    sim_free(s);
}

/* The original has members by now, and its first boot became firm; then it gives way to the copy, which has written on.
 * So a DEL does not name that boot any more. One of the members is gone and not struck off: the copy cannot have its
 * boots verified itself. */
static void test_a_copy_hears_which_of_its_boots_are_firm(void **state)
{
    (void)state;
    struct sim *s = lone();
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
    meet(s, copy, 0);
    delete_counter(s, other, "c");
    assert_false(sim_read(s, 0, "c").exists);
    assert_false(sim_read(s, copy, "c").exists);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_was_deleted_does_not_come_back_from_an_older_backup),
        cmocka_unit_test(test_what_was_dropped_takes_nothing_from_a_counter),
        cmocka_unit_test(test_who_was_struck_off_shows_no_less_than_the_others),
        cmocka_unit_test(test_who_returns_hears_what_a_dead_member_had_counted),
        cmocka_unit_test(test_a_copy_hears_which_of_its_boots_are_firm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
