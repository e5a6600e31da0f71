/* SPDX-License-Identifier: Apache-2.0 */
/* Three two-node scenarios, each rerun with every allocation or disk operation failing in turn. In the first, both
 * nodes count and take snapshots; one restarts and catches up by full scan; a journal is corrupted and repaired. In the
 * second, counters are deleted, set, drained, expired and collected. In the third, a node returns with a disk from
 * before GC. A node that terminates is restarted from its disk, and the values must be exact. */
#include "test/unit/node/pair.h"

#include "journal/segment.h"

#include <stdio.h>

enum fault { FAULT_NONE, FAULT_MEMORY, FAULT_IO, FAULT_POWER };

struct plan {
    enum fault fault;
    uint64_t nth; /* counted from the start, or from the corruption */
    bool after_corruption;
    uint64_t memory, disk; /* measured: allocations and operations before and after the corruption */
    uint64_t memory_later, disk_later;
    bool has_failed; /* since the last restart */
    uint32_t failures;
};

static void arm_fault(struct pair *p, const struct plan *plan)
{
    if (plan->fault == FAULT_MEMORY || plan->fault == FAULT_NONE)
        mem_fail_at(plan->fault == FAULT_NONE ? UINT64_MAX : plan->nth);
    if (plan->fault == FAULT_IO) disk_fail_at(p->nodes[0].disk, plan->nth, ERR_IO);
    if (plan->fault == FAULT_POWER) disk_cut_at(p->nodes[0].disk, plan->nth);
}

static void record_error(struct plan *plan, enum err err)
{
    assert_true(err == ERR_OK || err == ERR_NOMEM || err == ERR_IO || err == ERR_CLOSED);
    if (err != ERR_NOMEM && err != ERR_IO) return;
    plan->failures++;
    plan->has_failed = true;
}

/* Uses few stripes, because each stripe's pools would only repeat the same failures. */
static void pair_of(const struct plan *plan, struct pair *p)
{
    pair_new(plan->nth, p);
    p->stripes = 2;
    p->snapshot_bytes = 1000;
}

/* Restarts terminated nodes. */
static void restart_terminated(struct pair *p, struct plan *plan)
{
    for (uint32_t i = 0; i < 2; i++) {
        for (uint32_t attempt = 0; !p->nodes[i].node; attempt++) {
            assert_true(attempt < 3); /* there is one fault */
            if (plan->has_failed && plan->fault == FAULT_IO) disk_kill(p->nodes[i].disk);
            if (plan->has_failed && plan->fault == FAULT_POWER) disk_restart(p->nodes[i].disk);
            plan->has_failed = false;
            record_error(plan, pair_start(p, i));
        }
    }
}

static void count(struct pair *p, struct plan *plan, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        record_error(plan, pair_add(p, i % 2, i * 5 % PAIR_COUNTERS, i + 1));
        restart_terminated(p, plan);
    }
}

static void settle(struct pair *p, struct plan *plan)
{
    for (uint32_t round = 0; round < 400; round++) {
        record_error(plan, pair_advance(p, 50));
        restart_terminated(p, plan);
        if (round % 4 == 3 && pair_agrees(p)) return;
    }
    fail();
}

/* Returns the number of blocks in the segment, and their offsets. */
static uint64_t blocks_of(const struct disk *disk, const char *name, uint64_t ret_starts[200])
{
    const struct bytes file = disk_content(disk, name);
    struct segment_header header;
    struct segment_block block;
    uint64_t at = SEGMENT_HEADER_BYTES, blocks = 0;
    assert_ok(segment_get_header(file, SEGMENT_MAGIC, &header));
    while (blocks < 200 && segment_get_block(bytes_of(file.ptr + at, file.len - at), &header.file_id, at, &block)) {
        ret_starts[blocks++] = at;
        at += SEGMENT_BLOCK_BYTES + block.record_bytes;
    }
    return blocks;
}

/* Corrupts a middle block of the newest segment that is long enough. The peer has that block's content. */
static void corrupt_journal(struct disk *disk)
{
    char name[STORAGE_NAME_MAX];
    uint64_t starts[200], blocks = 0;
    for (uint32_t number = 400; blocks <= 6; number--) {
        assert_true(number > 0);
        snprintf(name, sizeof name, "journal-%016x", number);
        if (disk_has(disk, name)) blocks = blocks_of(disk, name, starts);
    }
    disk_flip_bit(disk, name, starts[blocks / 2] + 20, 1);
}

static void run_recovery(struct plan *plan)
{
    struct pair pair, *p = &pair;
    pair_of(plan, p);
    if (!plan->after_corruption) arm_fault(p, plan);
    restart_terminated(p, plan);
    count(p, plan, 0, 24);
    settle(p, plan);
    pair_kill(p, 1);
    for (uint32_t i = 0; i < 6; i++) record_error(plan, pair_add(p, 0, 40 + i, 3));
    p->snapshot_bytes = 1u << 20;          /* from here on, one segment holds many blocks */
    if (p->nodes[0].node) pair_kill(p, 0); /* loses the backlog, which forces a full scan */
    restart_terminated(p, plan);
    count(p, plan, 24, 36);
    settle(p, plan);
    plan->memory = mem_requests();
    plan->disk = disk_operations(p->nodes[0].disk);
    pair_kill(p, 0);
    corrupt_journal(p->nodes[0].disk);
    if (plan->after_corruption) arm_fault(p, plan);
    restart_terminated(p, plan);
    assert_true(stats_get(&p->nodes[0].stats, STAT_journal_holes) > 0);
    count(p, plan, 36, 48);
    settle(p, plan);
    plan->memory_later = mem_requests();
    plan->disk_later = disk_operations(p->nodes[0].disk) - plan->disk;
    mem_fail_at(0);
    for (uint32_t i = 0; i < 2; i++) pair_expect_exact(p, i);
    for (uint32_t i = 0; i < 2; i++) {
        pair_kill(p, i);
        disk_restart(p->nodes[i].disk);
        assert_ok(pair_start(p, i));
        pair_expect_exact(p, i);
    }
    settle(p, &(struct plan){ 0 });
    for (uint32_t i = 0; i < 2; i++) pair_expect_exact(p, i);
    pair_free(p);
}

/* Runs once without a fault to count the allocations and disk operations, then once with each of them failing. */
static void run_with_each_fault(enum fault fault, bool after_corruption, void (*scenario)(struct plan *plan))
{
    struct plan no_fault = { .after_corruption = after_corruption };
    scenario(&no_fault);
    uint64_t count = after_corruption ? no_fault.disk_later : no_fault.disk;
    if (fault == FAULT_MEMORY) count = after_corruption ? no_fault.memory_later : no_fault.memory;
    assert_true(count > 30);
    uint64_t failures = 0;
    for (uint64_t nth = 1; nth <= count; nth++) {
        struct plan plan = { .fault = fault, .nth = nth, .after_corruption = after_corruption };
        scenario(&plan);
        failures += plan.failures > 0;
    }
    assert_true(failures > count / 2);
}

static void test_recovery_survives_any_allocation_failure(void **state)
{
    (void)state;
    run_with_each_fault(FAULT_MEMORY, false, run_recovery);
    run_with_each_fault(FAULT_MEMORY, true, run_recovery);
}

static void test_recovery_survives_any_disk_error(void **state)
{
    (void)state;
    run_with_each_fault(FAULT_IO, false, run_recovery);
    run_with_each_fault(FAULT_IO, true, run_recovery);
}

static void test_recovery_survives_any_power_cut(void **state)
{
    (void)state;
    run_with_each_fault(FAULT_POWER, false, run_recovery);
    run_with_each_fault(FAULT_POWER, true, run_recovery);
}

/* --- Resets and GC --- */

#define GONE INT64_MIN /* the counter does not exist */
#define CLEARED 7u
#define LASTS_MS 1000u

struct gc_run {
    struct pair pair;
    struct plan *plan;
    int64_t values[CLEARED]; /* the expected values */
    uint64_t bytes;          /* of a keyspace without counters */
};

static void pass_time(struct gc_run *c, uint32_t ms)
{
    for (uint32_t at = 0; at < ms; at += 50) {
        record_error(c->plan, pair_advance(&c->pair, 50));
        restart_terminated(&c->pair, c->plan);
    }
}

static int64_t read_value(struct gc_run *c, uint32_t which, uint32_t counter)
{
    const struct read_result reading = pair_read(&c->pair, which, counter);
    return reading.exists ? reading.value : GONE;
}

static void expect_values(struct gc_run *c, uint32_t which)
{
    for (uint32_t i = 0; i < CLEARED; i++) assert_int_equal(read_value(c, which, i), c->values[i]);
}

/* An acknowledged change must hold. An unacknowledged one may or may not, but the value that both nodes agree on is
 * final. */
static void change(struct gc_run *c, uint32_t which, uint32_t counter, const struct change *change, int64_t becomes)
{
    const uint32_t failures = c->plan->failures;
    enum pair_outcome outcome;
    record_error(c->plan, pair_change(&c->pair, which, counter, change, &outcome));
    if (outcome == PAIR_ACKED) c->values[counter] = becomes;
    if (c->plan->failures == failures) return;
    restart_terminated(&c->pair, c->plan);
    settle(&c->pair, c->plan); /* the next reset must observe everything */
    if (change->ttl == TTL_CHANGE_AFTER) pass_time(c, LASTS_MS);
    if (outcome == PAIR_UNACKED && read_value(c, 0, counter) == becomes) c->values[counter] = becomes;
}

static void add(struct gc_run *c, uint32_t which, uint32_t counter, int64_t delta)
{
    const struct change more = { .kind = CHANGE_ADD, .amount = delta, .lower = INT64_MIN, .upper = INT64_MAX };
    const int64_t before = c->values[counter];
    change(c, which, counter, &more, before == GONE ? delta : before + delta);
}

/* Every kind of reset on the node with the faulty disk, and one on its peer. The nodes have added 3 and 4 to each
 * counter. The last counter is not reset. */
static void clear(struct gc_run *c)
{
    static const struct {
        uint32_t which;
        struct change change;
        int64_t becomes;
    } resets[CLEARED - 1] = {
        { 0, { .kind = CHANGE_DELETE }, GONE },
        { 0, { .kind = CHANGE_SET, .amount = 1000, .ttl = TTL_CHANGE_PERSIST }, 1000 },
        { 0, { .kind = CHANGE_SET, .amount = 1000, .ttl = TTL_CHANGE_AFTER, .at_ms = LASTS_MS }, GONE },
        { 0, { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = LASTS_MS }, GONE },
        { 0, { .kind = CHANGE_DRAIN }, 4 },
        { 1, { .kind = CHANGE_DELETE }, GONE },
    };
    for (uint32_t i = 0; i < CLEARED - 1; i++) change(c, resets[i].which, i, &resets[i].change, resets[i].becomes);
}

/* Waits until both incarnations are finalized, so that GC can run. Then each node increments each counter. */
static void begin_gc_run(struct gc_run *c)
{
    restart_terminated(&c->pair, c->plan);
    pass_time(c, 12000);
    c->bytes = keyspace_bytes(c->pair.nodes[0].keyspace);
    for (uint32_t i = 0; i < CLEARED; i++) {
        c->values[i] = GONE;
        add(c, 0, i, 3);
        add(c, 1, i, 4);
    }
    settle(&c->pair, c->plan);
}

/* Deleted counters may have been collected by the time they are incremented again. */
static void clear_and_count_again(struct gc_run *c)
{
    clear(c);
    const uint64_t bytes = keyspace_bytes(c->pair.nodes[0].keyspace);
    pass_time(c, 3000);
    assert_true(c->plan->fault != FAULT_NONE || keyspace_bytes(c->pair.nodes[0].keyspace) < bytes);
    for (uint32_t i = 0; i < 2; i++) expect_values(c, i);
    for (uint32_t i = 0; i < CLEARED; i++) add(c, i % 2, i, 1);
    settle(&c->pair, c->plan);
}

static void expect_values_after_restart(struct gc_run *c)
{
    for (uint32_t i = 0; i < 2; i++) {
        expect_values(c, i);
        pair_kill(&c->pair, i);
        disk_restart(c->pair.nodes[i].disk);
        assert_ok(pair_start(&c->pair, i));
        expect_values(c, i);
    }
    pair_settle(&c->pair);
    for (uint32_t i = 0; i < 2; i++) expect_values(c, i);
}

/* After any fault, deleted counters are still collected. */
static void expect_nothing_is_left(struct gc_run *c)
{
    for (uint32_t i = 0; i < CLEARED; i++) change(c, i % 2, i, &(struct change){ .kind = CHANGE_DELETE }, GONE);
    for (uint32_t i = 0; i < 2; i++) {
        const struct keyspace *k = c->pair.nodes[i].keyspace;
        for (uint32_t ms = 0; ms < 60000 && keyspace_bytes(k) != c->bytes; ms += 500) pass_time(c, 500);
        assert_int_equal(keyspace_bytes(k), c->bytes);
    }
}

static void run_gc(struct plan *plan)
{
    struct gc_run gc_run = { .plan = plan }, *c = &gc_run;
    pair_of(plan, &c->pair);
    begin_gc_run(c);
    struct disk *disk = c->pair.nodes[0].disk;
    const uint64_t before = disk_operations(disk);
    arm_fault(&c->pair, plan);
    clear_and_count_again(c);
    plan->memory = mem_requests();
    plan->disk = disk_operations(disk) - before;
    mem_fail_at(0);
    expect_values_after_restart(c);
    if (plan->nth % 4 == 0) expect_nothing_is_left(c); /* this takes long */
    pair_free(&c->pair);
}

static void test_gc_survives_any_allocation_failure(void **state)
{
    (void)state;
    run_with_each_fault(FAULT_MEMORY, false, run_gc);
}

static void test_gc_survives_any_disk_error(void **state)
{
    (void)state;
    run_with_each_fault(FAULT_IO, false, run_gc);
}

static void test_gc_survives_any_power_cut(void **state)
{
    (void)state;
    run_with_each_fault(FAULT_POWER, false, run_gc);
}

/* --- A node returns with a disk from before GC --- */

#define SINCE 40 /* later increments of the first counter */

/* The disk images that each run starts from, built once. */
static struct disk *peer_disk, *old_disk;
static uint64_t images_ms;

static void make_disks(void)
{
    struct plan no_fault = { .nth = UINT32_MAX }; /* a seed with different incarnation IDs from the runs below */
    struct gc_run gc_run = { .plan = &no_fault }, *c = &gc_run;
    struct pair *p = &c->pair;
    pair_of(&no_fault, p);
    begin_gc_run(c);
    pass_time(c, 2000);
    pair_kill(p, 0);
    old_disk = disk_clone(p->nodes[0].disk, 1);
    restart_terminated(p, &no_fault);
    settle(p, &no_fault);
    expect_nothing_is_left(c);
    for (uint32_t i = 0; i < SINCE; i++) add(c, 1, 0, 1); /* until no snapshot has the old counters either */
    pass_time(c, 1000);
    pair_kill(p, 1);
    peer_disk = disk_clone(p->nodes[1].disk, 2);
    images_ms = p->now_ms;
    pair_free(p);
}

/* The node catches up, and both nodes increment collected counters. */
static void return_with_old_disk(struct plan *plan)
{
    struct gc_run gc_run = { .plan = plan }, *c = &gc_run;
    struct pair *p = &c->pair;
    pair_of(plan, p);
    p->now_ms = images_ms;
    disk_restore(p->nodes[0].disk, old_disk);
    disk_restore(p->nodes[1].disk, peer_disk);
    const uint64_t before = disk_operations(p->nodes[0].disk);
    for (uint32_t i = 0; i < CLEARED; i++) c->values[i] = i == 0 ? SINCE : GONE;
    arm_fault(p, plan);
    restart_terminated(p, plan);
    settle(p, plan);
    for (uint32_t i = 0; i < 2; i++) expect_values(c, i);
    add(c, 0, 1, 5);
    add(c, 1, 2, 6);
    for (uint32_t i = 0; i < 8; i++) add(c, 0, 1, 1);
    settle(p, plan);
    plan->memory = mem_requests();
    plan->disk = disk_operations(p->nodes[0].disk) - before;
    mem_fail_at(0);
    expect_values_after_restart(c);
    pair_free(p);
}

static void test_any_call_may_fail_while_an_old_disk_catches_up(void **state)
{
    (void)state;
    make_disks();
    run_with_each_fault(FAULT_MEMORY, false, return_with_old_disk);
    run_with_each_fault(FAULT_IO, false, return_with_old_disk);
    run_with_each_fault(FAULT_POWER, false, return_with_old_disk);
    disk_free(peer_disk);
    disk_free(old_disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_recovery_survives_any_allocation_failure),
        cmocka_unit_test(test_recovery_survives_any_disk_error),
        cmocka_unit_test(test_recovery_survives_any_power_cut),
        cmocka_unit_test(test_gc_survives_any_allocation_failure),
        cmocka_unit_test(test_gc_survives_any_disk_error),
        cmocka_unit_test(test_gc_survives_any_power_cut),
        cmocka_unit_test(test_any_call_may_fail_while_an_old_disk_catches_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
