/* SPDX-License-Identifier: Apache-2.0 */
/* Journals of disks that were copied or put back: what is read from them says which history it is of. */
#include "test/unit/replication/damage_stage.h"

#include "crdt/replicas.h"

/* Both nodes run on copies of the first one's disk, and count on without having met. */
static void count_on_copies(struct pair *p, uint32_t nth)
{
    disk_free(p->nodes[1].disk);
    p->nodes[1].disk = disk_clone(p->nodes[0].disk, nth + 77);
    p->is_cut = true;
    for (uint32_t i = 0; i < 2; i++) {
        assert_ok(pair_start(p, i));
        for (uint32_t k = 0; k < 10; k++) assert_ok(pair_add(p, i, (nth + 3 * k + i) % PAIR_COUNTERS, 5));
        pair_end(p, i);
        disk_restart(p->nodes[i].disk);
    }
    p->is_cut = false;
}

/* Then one of them is damaged, or both, in any block. So each finds their common history behind a hole, or its own
 * beside the other's. One increment is lost with a block that a copy wrote; all else counts once. */
static void test_damaged_copies_are_exact(void **state)
{
    (void)state;
    struct life l;
    static struct places places;
    run_life(14, 1u << 20, &l);
    places_on(l.pair.nodes[0].disk, &places);
    const uint32_t common = places.count;
    for (uint32_t nth = 0; nth < 200; nth++) {
        struct pair p;
        int64_t lost = 0;
        copy_of(&l, nth, &p);
        count_on_copies(&p, nth);
        for (uint32_t i = 0; i < 1 + nth % 2; i++) {
            places_on(p.nodes[i].disk, &places);
            /* The second hole comes before the first: what a member wrote is dropped behind it. */
            const uint32_t hit =
                nth % 4 < 2 ? common + (nth / 4 + 5 * i) % (places.count - common - 2) : 1 + nth * 7 % (common - 1) - i;
            const struct place_of_block *at = &places.items[hit];
            if (hit >= common && kind_at(p.nodes[i].disk, at) == RECORD_OWN) lost += 5;
            disk_flip_bit(p.nodes[i].disk, at->file, at->from + 30, 3);
        }
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
        pair_settle(&p);
        for (uint32_t i = 0; i < PAIR_COUNTERS; i++) {
            assert_in_range(pair_value(&p, 0, i), 0, p.answered[i]);
            lost -= p.answered[i] - pair_value(&p, 0, i);
        }
        assert_int_equal(lost, 0);
        for (uint32_t i = 0; i < 2; i++) assert_int_equal(p.nodes[i].notices[NOTICE_GUESSED], 0);
        pair_free(&p);
    }
    pair_free(&l.pair);
}

/* Every record of the trail is hit, and the first block of the second boot. */
static void test_entries_whose_history_is_destroyed_are_kept_and_that_is_said(void **state)
{
    (void)state;
    struct pair p;
    static struct places places;
    pair_new(15, &p);
    p.snapshot_bytes = 1u << 20;
    for (uint32_t boot = 0; boot < 2; boot++) {
        assert_ok(pair_start(&p, 0));
        for (uint32_t i = 0; i < 10; i++) assert_ok(pair_add(&p, 0, i % 5, 1 + i));
        pair_end(&p, 0);
    }
    places_on(p.nodes[0].disk, &places);
    for (uint32_t i = 0, own = 0; i < places.count; i++) {
        const struct place_of_block *at = &places.items[i];
        const uint8_t kind = kind_at(p.nodes[0].disk, at);
        if (kind == RECORD_HISTORIES || (kind == RECORD_OWN && own++ == 10))
            disk_flip_bit(p.nodes[0].disk, at->file, at->from + 30, 3);
    }
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
    assert_int_equal(p.nodes[0].notices[NOTICE_GUESSED], 1);
    pair_settle(&p);
    for (uint32_t i = 0; i < 2; i++) pair_expect_exact(&p, i);
    pair_free(&p);
}

/* What was their common history is behind a hole on the damaged one, and the other has it still. */
static void test_damage_on_one_of_two_copies_of_a_disk_doubles_nothing(void **state)
{
    (void)state;
    for (uint32_t damaged = 0; damaged < 2; damaged++) {
        struct pair p;
        pair_new(56, &p);
        p.snapshot_bytes = 1u << 20;
        assert_ok(pair_start(&p, 0));
        for (uint32_t i = 0; i < 20; i++) assert_ok(pair_add(&p, 0, i, 1 + i));
        pair_end(&p, 0);
        disk_free(p.nodes[1].disk);
        p.nodes[1].disk = disk_clone(p.nodes[0].disk, 57);
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
        pair_settle(&p);
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_add(&p, i, 30 + i, 1));
        pair_settle(&p);
        snapshot_now(&p, damaged);
        flip_footer(&p, damaged);
        assert_ok(pair_start(&p, damaged));
        pair_settle(&p);
        for (uint32_t i = 0; i < 2; i++) pair_expect_exact(&p, i);
        pair_free(&p);
    }
}

static void expect_exact_without_alarm(struct pair *p)
{
    pair_settle(p);
    for (uint32_t i = 0; i < 2; i++) {
        pair_expect_exact(p, i);
        assert_int_equal(p->nodes[i].notices[NOTICE_HISTORIES], 0);
    }
}

/* The first node goes back to an old disk, and counts in two boots before it meets its peer. */
static void live_through_a_split(struct pair *p)
{
    begin_both(p, 63);
    for (uint32_t i = 0; i < 3; i++) assert_ok(pair_add(p, 0, i, 1));
    assert_ok(pair_advance(p, 10000));
    pair_end(p, 0);
    struct disk *old = disk_clone(p->nodes[0].disk, 5);
    assert_ok(pair_start(p, 0));
    for (uint32_t i = 0; i < 3; i++) assert_ok(pair_add(p, 0, i, 10));
    assert_ok(pair_advance(p, 10000));
    pair_end(p, 0);
    disk_free(p->nodes[0].disk);
    p->nodes[0].disk = old;
    p->is_cut = true;
    for (uint32_t boot = 0; boot < 2; boot++) {
        if (boot > 0) pair_end(p, 0);
        assert_ok(pair_start(p, 0));
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_add(p, 0, i + boot, 100));
    }
    p->is_cut = false;
    assert_ok(pair_advance(p, 15000));
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_add(p, i, 1, 1000));
    expect_exact_without_alarm(p);
}

static void test_any_record_of_a_journal_with_a_split_may_be_lost(void **state)
{
    (void)state;
    struct life l;
    static struct places places;
    live_through_a_split(&l.pair);
    for (uint32_t i = 0; i < 2; i++) pair_end(&l.pair, i);
    assert_ok(pair_advance(&l.pair, 50));
    for (uint32_t which = 0; which < 2; which++) {
        places_on(l.pair.nodes[which].disk, &places);
        for (uint32_t nth = 0; nth + 1 < places.count; nth++) {
            struct pair p;
            copy_of(&l, nth, &p);
            disk_flip_bit(p.nodes[which].disk, places.items[nth].file, places.items[nth].from + 30, 1);
            for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
            assert_ok(pair_advance(&p, 10000));
            expect_exact_without_alarm(&p);
            pair_free(&p);
        }
    }
    pair_free(&l.pair);
}

/* No damage: the backup's snapshot names a boot that had not written yet, and did so later. The restored node splits at
 * once, and is started again before it has heard of that. */
static void test_backup_of_a_boot_that_had_not_written_is_restored(void **state)
{
    (void)state;
    for (uint64_t written = 0; written < 2; written++) {
        struct pair p;
        begin_both(&p, 64);
        assert_ok(pair_add(&p, written ? 0 : 1, 5, 1));
        assert_ok(pair_advance(&p, 10000));
        pair_end(&p, 0);
        p.snapshot_bytes = 1;
        assert_ok(pair_start(&p, 0));
        p.snapshot_bytes = 1u << 20;
        assert_ok(pair_advance(&p, 10000));
        assert_true(stats_get(&p.nodes[0].stats, STAT_snapshots) > 0);
        struct disk *saved = disk_clone(p.nodes[0].disk, 7);
        assert_ok(pair_add(&p, 0, 1, 7));
        assert_ok(pair_advance(&p, 10000));
        pair_end(&p, 0);
        disk_free(p.nodes[0].disk);
        p.nodes[0].disk = saved;
        p.nodes[0].is_restored = p.is_cut = true;
        p.nodes[0].restored_to = written;
        assert_ok(pair_start(&p, 0));
        assert_ok(pair_advance(&p, 2000));
        assert_int_equal(p.nodes[0].notices[NOTICE_RESTORED], 1);
        pair_end(&p, 0);
        assert_ok(pair_start(&p, 0));
        p.is_cut = false;
        expect_exact_without_alarm(&p);
        pair_free(&p);
    }
}

/* The copy starts, writes nothing, and finds a hole at its next start. Then the rest of the original's boot comes. */
static void test_a_boot_goes_on_past_one_that_wrote_nothing(void **state)
{
    (void)state;
    struct pair p;
    pair_new(65, &p);
    p.snapshot_bytes = 1u << 20;
    p.is_cut = true;
    assert_ok(pair_start(&p, 0));
    for (uint32_t i = 0; i < 5; i++) assert_ok(pair_add(&p, 0, i, 1));
    const struct id128 original = id_of(&p, 0);
    disk_free(p.nodes[1].disk);
    p.nodes[1].disk = disk_clone(p.nodes[0].disk, 7);
    assert_ok(pair_add(&p, 0, 0, 10));
    assert_ok(pair_start(&p, 1));
    pair_end(&p, 1);
    flip_kind(&p, 1, RECORD_OWN, 2);
    assert_ok(pair_start(&p, 1));
    p.is_cut = false;
    expect_exact_without_alarm(&p);
    const struct replicas *replicas = node_replicas(p.nodes[1].node);
    assert_int_equal(replicas_history(replicas, replicas_find(replicas, &original))->count, 1);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_damaged_copies_are_exact),
        cmocka_unit_test(test_entries_whose_history_is_destroyed_are_kept_and_that_is_said),
        cmocka_unit_test(test_damage_on_one_of_two_copies_of_a_disk_doubles_nothing),
        cmocka_unit_test(test_any_record_of_a_journal_with_a_split_may_be_lost),
        cmocka_unit_test(test_backup_of_a_boot_that_had_not_written_is_restored),
        cmocka_unit_test(test_a_boot_goes_on_past_one_that_wrote_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
