/* SPDX-License-Identifier: Apache-2.0 */
/* Corrupt journals on cloned or rolled-back disks: recovery must attribute each entry to the right history. */
#include "test/unit/replication/corruption_fixture.h"

#include "crdt/replicas.h"

/* Runs both nodes, partitioned, on copies of the first one's disk, and writes on each. */
static void count_on_copies(struct pair *p, uint32_t nth)
{
    disk_free(p->nodes[1].disk);
    p->nodes[1].disk = disk_clone(p->nodes[0].disk, nth + 77);
    p->is_partitioned = true;
    for (uint32_t i = 0; i < 2; i++) {
        assert_ok(pair_start(p, i));
        for (uint32_t k = 0; k < 10; k++) assert_ok(pair_add(p, i, (nth + 3 * k + i) % PAIR_COUNTERS, 5));
        pair_kill(p, i);
        disk_restart(p->nodes[i].disk);
    }
    p->is_partitioned = false;
}

/* Corrupts any block on one copy or both, so that the common history, or a copy's own, follows a corrupt range. A
 * corrupt block that a copy wrote loses one increment; everything else counts once. */
static void test_corrupt_clones_are_exact(void **state)
{
    (void)state;
    struct prepared_pair l;
    static struct disk_blocks blocks;
    prepare_pair(14, 1u << 20, &l);
    list_disk_blocks(l.pair.nodes[0].disk, &blocks);
    const uint32_t common = blocks.count;
    for (uint32_t nth = 0; nth < 200; nth++) {
        struct pair p;
        int64_t lost = 0;
        clone_pair(&l, nth, &p);
        count_on_copies(&p, nth);
        for (uint32_t i = 0; i < 1 + nth % 2; i++) {
            list_disk_blocks(p.nodes[i].disk, &blocks);
            /* The second corrupt range precedes the first, because a member's entries after it are dropped. */
            const uint32_t hit =
                nth % 4 < 2 ? common + (nth / 4 + 5 * i) % (blocks.count - common - 2) : 1 + nth * 7 % (common - 1) - i;
            const struct disk_block *at = &blocks.items[hit];
            if (hit >= common && kind_at(p.nodes[i].disk, at) == RECORD_OWN) lost += 5;
            disk_flip_bit(p.nodes[i].disk, at->file, at->from + 30, 3);
        }
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
        pair_settle(&p);
        for (uint32_t i = 0; i < PAIR_COUNTERS; i++) {
            assert_in_range(pair_value(&p, 0, i), 0, p.acked[i]);
            lost -= p.acked[i] - pair_value(&p, 0, i);
        }
        assert_int_equal(lost, 0);
        for (uint32_t i = 0; i < 2; i++) assert_int_equal(p.nodes[i].notices[NOTICE_GUESSED], 0);
        pair_free(&p);
    }
    pair_free(&l.pair);
}

/* Corrupts every history record, and the first block of the second incarnation. */
static void test_entries_with_a_lost_history_are_kept_and_reported(void **state)
{
    (void)state;
    struct pair p;
    static struct disk_blocks blocks;
    pair_new(15, &p);
    p.snapshot_bytes = 1u << 20;
    for (uint32_t incarnation = 0; incarnation < 2; incarnation++) {
        assert_ok(pair_start(&p, 0));
        for (uint32_t i = 0; i < 10; i++) assert_ok(pair_add(&p, 0, i % 5, 1 + i));
        pair_kill(&p, 0);
    }
    list_disk_blocks(p.nodes[0].disk, &blocks);
    for (uint32_t i = 0, own = 0; i < blocks.count; i++) {
        const struct disk_block *at = &blocks.items[i];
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

/* The common history follows a corrupt range on one copy, and is intact on the other. */
static void test_corruption_of_one_clone_counts_nothing_twice(void **state)
{
    (void)state;
    for (uint32_t corrupt = 0; corrupt < 2; corrupt++) {
        struct pair p;
        pair_new(56, &p);
        p.snapshot_bytes = 1u << 20;
        assert_ok(pair_start(&p, 0));
        for (uint32_t i = 0; i < 20; i++) assert_ok(pair_add(&p, 0, i, 1 + i));
        pair_kill(&p, 0);
        disk_free(p.nodes[1].disk);
        p.nodes[1].disk = disk_clone(p.nodes[0].disk, 57);
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
        pair_settle(&p);
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_add(&p, i, 30 + i, 1));
        pair_settle(&p);
        snapshot_now(&p, corrupt);
        flip_footer(&p, corrupt);
        assert_ok(pair_start(&p, corrupt));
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

/* The first node is rolled back to an old disk, and writes in two incarnations before it reaches its peer. */
static void run_reassignment(struct pair *p)
{
    begin_both(p, 63);
    for (uint32_t i = 0; i < 3; i++) assert_ok(pair_add(p, 0, i, 1));
    assert_ok(pair_advance(p, 10000));
    pair_kill(p, 0);
    struct disk *old = disk_clone(p->nodes[0].disk, 5);
    assert_ok(pair_start(p, 0));
    for (uint32_t i = 0; i < 3; i++) assert_ok(pair_add(p, 0, i, 10));
    assert_ok(pair_advance(p, 10000));
    pair_kill(p, 0);
    disk_free(p->nodes[0].disk);
    p->nodes[0].disk = old;
    p->is_partitioned = true;
    for (uint32_t incarnation = 0; incarnation < 2; incarnation++) {
        if (incarnation > 0) pair_kill(p, 0);
        assert_ok(pair_start(p, 0));
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_add(p, 0, i + incarnation, 100));
    }
    p->is_partitioned = false;
    assert_ok(pair_advance(p, 15000));
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_add(p, i, 1, 1000));
    expect_exact_without_alarm(p);
}

static void test_any_record_of_a_journal_with_a_reassignment_may_be_lost(void **state)
{
    (void)state;
    struct prepared_pair l;
    static struct disk_blocks blocks;
    run_reassignment(&l.pair);
    for (uint32_t i = 0; i < 2; i++) pair_kill(&l.pair, i);
    assert_ok(pair_advance(&l.pair, 50));
    for (uint32_t which = 0; which < 2; which++) {
        list_disk_blocks(l.pair.nodes[which].disk, &blocks);
        for (uint32_t nth = 0; nth + 1 < blocks.count; nth++) {
            struct pair p;
            clone_pair(&l, nth, &p);
            disk_flip_bit(p.nodes[which].disk, blocks.items[nth].file, blocks.items[nth].from + 30, 1);
            for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
            assert_ok(pair_advance(&p, 10000));
            expect_exact_without_alarm(&p);
            pair_free(&p);
        }
    }
    pair_free(&l.pair);
}

/* No corruption: the backup's snapshot names an incarnation that first wrote after the backup. The restored node
 * reassigns at once, and restarts before it learns of those writes. */
static void test_backup_of_an_incarnation_without_writes_is_restored(void **state)
{
    (void)state;
    for (uint64_t written = 0; written < 2; written++) {
        struct pair p;
        begin_both(&p, 64);
        assert_ok(pair_add(&p, written ? 0 : 1, 5, 1));
        assert_ok(pair_advance(&p, 10000));
        pair_kill(&p, 0);
        p.snapshot_bytes = 1;
        assert_ok(pair_start(&p, 0));
        p.snapshot_bytes = 1u << 20;
        assert_ok(pair_advance(&p, 10000));
        assert_true(stats_get(&p.nodes[0].stats, STAT_snapshots) > 0);
        struct disk *saved = disk_clone(p.nodes[0].disk, 7);
        assert_ok(pair_add(&p, 0, 1, 7));
        assert_ok(pair_advance(&p, 10000));
        pair_kill(&p, 0);
        disk_free(p.nodes[0].disk);
        p.nodes[0].disk = saved;
        p.nodes[0].is_restored = p.is_partitioned = true;
        p.nodes[0].restored_to = written;
        assert_ok(pair_start(&p, 0));
        assert_ok(pair_advance(&p, 2000));
        assert_int_equal(p.nodes[0].notices[NOTICE_RESTORED], 1);
        pair_kill(&p, 0);
        assert_ok(pair_start(&p, 0));
        p.is_partitioned = false;
        assert_ok(pair_join(&p, 0));
        expect_exact_without_alarm(&p);
        pair_free(&p);
    }
}

/* The copy starts, writes nothing, and finds a corrupt range at its next start. Then the rest of the original's
 * incarnation arrives. */
static void test_incarnation_continues_past_one_that_wrote_nothing(void **state)
{
    (void)state;
    struct pair p;
    pair_new(65, &p);
    p.snapshot_bytes = 1u << 20;
    p.is_partitioned = true;
    assert_ok(pair_start(&p, 0));
    for (uint32_t i = 0; i < 5; i++) assert_ok(pair_add(&p, 0, i, 1));
    const struct id128 original = id_of(&p, 0);
    disk_free(p.nodes[1].disk);
    p.nodes[1].disk = disk_clone(p.nodes[0].disk, 7);
    assert_ok(pair_add(&p, 0, 0, 10));
    assert_ok(pair_start(&p, 1));
    pair_kill(&p, 1);
    flip_kind(&p, 1, RECORD_OWN, 2);
    assert_ok(pair_start(&p, 1));
    p.is_partitioned = false;
    expect_exact_without_alarm(&p);
    const struct replicas *replicas = node_replicas(p.nodes[1].node);
    assert_int_equal(replicas_history(replicas, replicas_find(replicas, &original))->count, 1);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_corrupt_clones_are_exact),
        cmocka_unit_test(test_entries_with_a_lost_history_are_kept_and_reported),
        cmocka_unit_test(test_corruption_of_one_clone_counts_nothing_twice),
        cmocka_unit_test(test_any_record_of_a_journal_with_a_reassignment_may_be_lost),
        cmocka_unit_test(test_backup_of_an_incarnation_without_writes_is_restored),
        cmocka_unit_test(test_incarnation_continues_past_one_that_wrote_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
