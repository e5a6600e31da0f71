/* SPDX-License-Identifier: Apache-2.0 */
/* Three lives of two nodes, told again and again, each time with another request for memory or operation of the disk
 * that fails. In the first both count, snapshots replace segments, one is restarted, is far behind and swept, has its
 * journal damaged and repairs it. In the second counters are deleted, set, drained and end, and are let go. In the
 * third one node comes back with a disk from before that. A node that ends is started again from its disk, and the
 * values must be exact. */
#include "test/unit/node/pair.h"

#include "journal/segment.h"

#include <stdio.h>

enum fault { FAULT_NONE, FAULT_MEMORY, FAULT_IO, FAULT_POWER };

struct plan {
    enum fault fault;
    uint64_t nth; /* counted from the start, or from the damage on */
    bool from_damage;
    uint64_t memory, disk; /* found out: how many requests and operations there were until then, and from then on */
    uint64_t memory_later, disk_later;
    bool has_failed; /* and the machine was not restarted since */
    uint32_t failures;
};

static void arm(struct pair *p, const struct plan *plan)
{
    if (plan->fault == FAULT_MEMORY || plan->fault == FAULT_NONE)
        mem_fail_at(plan->fault == FAULT_NONE ? UINT64_MAX : plan->nth);
    if (plan->fault == FAULT_IO) disk_fail_at(p->nodes[0].disk, plan->nth, ERR_IO);
    if (plan->fault == FAULT_POWER) disk_cut_at(p->nodes[0].disk, plan->nth);
}

static void note(struct plan *plan, enum err err)
{
    assert_true(err == ERR_OK || err == ERR_NOMEM || err == ERR_IO || err == ERR_CLOSED);
    if (err != ERR_NOMEM && err != ERR_IO) return;
    plan->failures++;
    plan->has_failed = true;
}

/* Each shard has its own pools, whose growth would be the same story again. */
static void pair_of(const struct plan *plan, struct pair *p)
{
    pair_new(plan->nth, p);
    p->shards = 2;
    p->snapshot_bytes = 1000;
}

/* Starts what has ended. */
static void revive(struct pair *p, struct plan *plan)
{
    for (uint32_t i = 0; i < 2; i++) {
        for (uint32_t attempt = 0; !p->nodes[i].node; attempt++) {
            assert_true(attempt < 3); /* there is one fault */
            if (plan->has_failed && plan->fault == FAULT_IO) disk_kill(p->nodes[i].disk);
            if (plan->has_failed && plan->fault == FAULT_POWER) disk_restart(p->nodes[i].disk);
            plan->has_failed = false;
            note(plan, pair_start(p, i));
        }
    }
}

static void count(struct pair *p, struct plan *plan, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        note(plan, pair_add(p, i % 2, i * 5 % PAIR_COUNTERS, i + 1));
        revive(p, plan);
    }
}

static void settle(struct pair *p, struct plan *plan)
{
    for (uint32_t round = 0; round < 400; round++) {
        note(plan, pair_advance(p, 50));
        revive(p, plan);
        if (round % 4 == 3 && pair_agrees(p)) return;
    }
    fail();
}

/* Where the segment's blocks begin, and how many there are. */
static uint64_t blocks_of(const struct disk *disk, const char *name, uint64_t ret_starts[200])
{
    const struct bytes file = disk_content(disk, name);
    struct segment_header head;
    struct segment_block block;
    uint64_t at = SEGMENT_HEADER_BYTES, blocks = 0;
    assert_ok(segment_get_header(file, SEGMENT_MAGIC, &head));
    while (blocks < 200 && segment_get_block(bytes_of(file.ptr + at, file.len - at), &head.file_id, at, &block)) {
        ret_starts[blocks++] = at;
        at += SEGMENT_BLOCK_BYTES + block.record_bytes;
    }
    return blocks;
}

/* A block in the middle of the newest file that has a middle: its content is at the peer. */
static void damage(struct disk *disk)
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

static void live(struct plan *plan)
{
    struct pair pair, *p = &pair;
    pair_of(plan, p);
    if (!plan->from_damage) arm(p, plan);
    revive(p, plan);
    count(p, plan, 0, 24);
    settle(p, plan);
    pair_end(p, 1);
    for (uint32_t i = 0; i < 6; i++) note(plan, pair_add(p, 0, 40 + i, 3));
    p->snapshot_bytes = 1u << 20;         /* from here on there is much in one segment */
    if (p->nodes[0].node) pair_end(p, 0); /* it forgets what it did last, so the other has to be swept */
    revive(p, plan);
    count(p, plan, 24, 36);
    settle(p, plan);
    plan->memory = mem_requests();
    plan->disk = disk_operations(p->nodes[0].disk);
    pair_end(p, 0);
    damage(p->nodes[0].disk);
    if (plan->from_damage) arm(p, plan);
    revive(p, plan);
    assert_true(stats_get(&p->nodes[0].stats, STAT_journal_holes) > 0);
    count(p, plan, 36, 48);
    settle(p, plan);
    plan->memory_later = mem_requests();
    plan->disk_later = disk_operations(p->nodes[0].disk) - plan->disk;
    mem_fail_at(0);
    for (uint32_t i = 0; i < 2; i++) pair_expect_exact(p, i);
    for (uint32_t i = 0; i < 2; i++) {
        pair_end(p, i);
        disk_restart(p->nodes[i].disk);
        assert_ok(pair_start(p, i));
        pair_expect_exact(p, i);
    }
    settle(p, &(struct plan){ 0 });
    for (uint32_t i = 0; i < 2; i++) pair_expect_exact(p, i);
    pair_free(p);
}

/* Once without a fault, to learn how many requests and operations there are, and then with each of them failing. */
static void each(enum fault fault, bool from_damage, void (*life)(struct plan *plan))
{
    struct plan calm = { .from_damage = from_damage };
    life(&calm);
    uint64_t count = from_damage ? calm.disk_later : calm.disk;
    if (fault == FAULT_MEMORY) count = from_damage ? calm.memory_later : calm.memory;
    assert_true(count > 30);
    uint64_t failures = 0;
    for (uint64_t nth = 1; nth <= count; nth++) {
        struct plan plan = { .fault = fault, .nth = nth, .from_damage = from_damage };
        life(&plan);
        failures += plan.failures > 0;
    }
    assert_true(failures > count / 2);
}

static void test_any_request_for_memory_may_fail_in_the_life_of_two_nodes(void **state)
{
    (void)state;
    each(FAULT_MEMORY, false, live);
    each(FAULT_MEMORY, true, live);
}

static void test_any_operation_of_the_disk_may_fail_in_the_life_of_two_nodes(void **state)
{
    (void)state;
    each(FAULT_IO, false, live);
    each(FAULT_IO, true, live);
}

static void test_power_may_go_out_in_any_operation_of_the_disk_in_the_life_of_two_nodes(void **state)
{
    (void)state;
    each(FAULT_POWER, false, live);
    each(FAULT_POWER, true, live);
}

/* --- A life in which counters go --- */

#define GONE INT64_MIN /* the counter does not exist */
#define CLEARED 7u
#define LASTS_MS 1000u

struct clearing {
    struct pair pair;
    struct plan *plan;
    int64_t values[CLEARED]; /* what was promised */
    uint64_t bytes;          /* of a keyspace without counters */
};

static void pass_time(struct clearing *c, uint32_t ms)
{
    for (uint32_t at = 0; at < ms; at += 50) {
        note(c->plan, pair_advance(&c->pair, 50));
        revive(&c->pair, c->plan);
    }
}

static int64_t shown(struct clearing *c, uint32_t which, uint32_t counter)
{
    const struct read_result seen = pair_seen(&c->pair, which, counter);
    return seen.exists ? seen.value : GONE;
}

static void expect_promised(struct clearing *c, uint32_t which)
{
    for (uint32_t i = 0; i < CLEARED; i++) assert_int_equal(shown(c, which, i), c->values[i]);
}

/* What was answered holds. What was not may be there or not; but whatever both nodes agree on then is so for good. */
static void change(struct clearing *c, uint32_t which, uint32_t counter, const struct change *change, int64_t becomes)
{
    const uint32_t failures = c->plan->failures;
    enum pair_outcome outcome;
    note(c->plan, pair_change(&c->pair, which, counter, change, &outcome));
    if (outcome == PAIR_ANSWERED) c->values[counter] = becomes;
    if (c->plan->failures == failures) return;
    revive(&c->pair, c->plan);
    settle(&c->pair, c->plan); /* who resets next is to have seen everything */
    if (change->ttl == TTL_CHANGE_AFTER) pass_time(c, LASTS_MS);
    if (outcome == PAIR_UNANSWERED && shown(c, 0, counter) == becomes) c->values[counter] = becomes;
}

static void add(struct clearing *c, uint32_t which, uint32_t counter, int64_t delta)
{
    const struct change more = { .kind = CHANGE_ADD, .amount = delta, .lower = INT64_MIN, .upper = INT64_MAX };
    const int64_t before = c->values[counter];
    change(c, which, counter, &more, before == GONE ? delta : before + delta);
}

/* All ways on the node whose disk may fail, and one that it hears of. Each node has counted in each, 3 and 4; the last
 * one is left alone. */
static void clear(struct clearing *c)
{
    static const struct {
        uint32_t which;
        struct change change;
        int64_t becomes;
    } ways[CLEARED - 1] = {
        { 0, { .kind = CHANGE_DELETE }, GONE },
        { 0, { .kind = CHANGE_SET, .amount = 1000, .ttl = TTL_CHANGE_PERSIST }, 1000 },
        { 0, { .kind = CHANGE_SET, .amount = 1000, .ttl = TTL_CHANGE_AFTER, .at_ms = LASTS_MS }, GONE },
        { 0, { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = LASTS_MS }, GONE },
        { 0, { .kind = CHANGE_DRAIN }, 4 },
        { 1, { .kind = CHANGE_DELETE }, GONE },
    };
    for (uint32_t i = 0; i < CLEARED - 1; i++) change(c, ways[i].which, i, &ways[i].change, ways[i].becomes);
}

/* Both know of both, and what is loose about their boots is settled, so that counters may go. Each node has counted in
 * each counter. */
static void begin_clearing(struct clearing *c)
{
    revive(&c->pair, c->plan);
    pass_time(c, 12000);
    c->bytes = keyspace_bytes(c->pair.nodes[0].keyspace);
    for (uint32_t i = 0; i < CLEARED; i++) {
        c->values[i] = GONE;
        add(c, 0, i, 3);
        add(c, 1, i, 4);
    }
    settle(&c->pair, c->plan);
}

/* What was deleted may have been let go when it is counted in again. */
static void clear_and_count_again(struct clearing *c)
{
    clear(c);
    const uint64_t bytes = keyspace_bytes(c->pair.nodes[0].keyspace);
    pass_time(c, 3000);
    assert_true(c->plan->fault != FAULT_NONE || keyspace_bytes(c->pair.nodes[0].keyspace) < bytes);
    for (uint32_t i = 0; i < 2; i++) expect_promised(c, i);
    for (uint32_t i = 0; i < CLEARED; i++) add(c, i % 2, i, 1);
    settle(&c->pair, c->plan);
}

static void expect_promised_after_restart(struct clearing *c)
{
    for (uint32_t i = 0; i < 2; i++) {
        expect_promised(c, i);
        pair_end(&c->pair, i);
        disk_restart(c->pair.nodes[i].disk);
        assert_ok(pair_start(&c->pair, i));
        expect_promised(c, i);
    }
    pair_settle(&c->pair);
    for (uint32_t i = 0; i < 2; i++) expect_promised(c, i);
}

/* Whatever failed, counters that are deleted can go. */
static void expect_nothing_is_left(struct clearing *c)
{
    for (uint32_t i = 0; i < CLEARED; i++) change(c, i % 2, i, &(struct change){ .kind = CHANGE_DELETE }, GONE);
    for (uint32_t i = 0; i < 2; i++) {
        const struct keyspace *k = c->pair.nodes[i].keyspace;
        for (uint32_t ms = 0; ms < 60000 && keyspace_bytes(k) != c->bytes; ms += 500) pass_time(c, 500);
        assert_int_equal(keyspace_bytes(k), c->bytes);
    }
}

static void live_and_clear(struct plan *plan)
{
    struct clearing clearing = { .plan = plan }, *c = &clearing;
    pair_of(plan, &c->pair);
    begin_clearing(c);
    struct disk *disk = c->pair.nodes[0].disk;
    const uint64_t before = disk_operations(disk);
    arm(&c->pair, plan);
    clear_and_count_again(c);
    plan->memory = mem_requests();
    plan->disk = disk_operations(disk) - before;
    mem_fail_at(0);
    expect_promised_after_restart(c);
    if (plan->nth % 4 == 0) expect_nothing_is_left(c); /* this takes long */
    pair_free(&c->pair);
}

static void test_any_request_for_memory_may_fail_while_counters_go(void **state)
{
    (void)state;
    each(FAULT_MEMORY, false, live_and_clear);
}

static void test_any_operation_of_the_disk_may_fail_while_counters_go(void **state)
{
    (void)state;
    each(FAULT_IO, false, live_and_clear);
}

static void test_power_may_go_out_in_any_operation_of_the_disk_while_counters_go(void **state)
{
    (void)state;
    each(FAULT_POWER, false, live_and_clear);
}

/* --- A node whose disk is from before counters went --- */

#define SINCE 40 /* so much was counted since, in the first of them */

/* What the two disks hold when it starts again; found out once. */
static struct disk *of_peer, *of_old;
static uint64_t then_ms;

static void make_disks(void)
{
    struct plan calm = { .nth = UINT32_MAX }; /* whose boots have other numbers than those below */
    struct clearing clearing = { .plan = &calm }, *c = &clearing;
    struct pair *p = &c->pair;
    pair_of(&calm, p);
    begin_clearing(c);
    pass_time(c, 2000);
    pair_end(p, 0);
    of_old = disk_clone(p->nodes[0].disk, 1);
    revive(p, &calm);
    settle(p, &calm);
    expect_nothing_is_left(c);
    for (uint32_t i = 0; i < SINCE; i++) add(c, 1, 0, 1); /* until a snapshot has nothing of them either */
    pass_time(c, 1000);
    pair_end(p, 1);
    of_peer = disk_clone(p->nodes[1].disk, 2);
    then_ms = p->now_ms;
    pair_free(p);
}

/* It catches up, and both count again in what went. */
static void return_with_old_disk(struct plan *plan)
{
    struct clearing clearing = { .plan = plan }, *c = &clearing;
    struct pair *p = &c->pair;
    pair_of(plan, p);
    p->now_ms = then_ms;
    disk_restore(p->nodes[0].disk, of_old);
    disk_restore(p->nodes[1].disk, of_peer);
    const uint64_t before = disk_operations(p->nodes[0].disk);
    for (uint32_t i = 0; i < CLEARED; i++) c->values[i] = i == 0 ? SINCE : GONE;
    arm(p, plan);
    revive(p, plan);
    settle(p, plan);
    for (uint32_t i = 0; i < 2; i++) expect_promised(c, i);
    add(c, 0, 1, 5);
    add(c, 1, 2, 6);
    settle(p, plan);
    plan->memory = mem_requests();
    plan->disk = disk_operations(p->nodes[0].disk) - before;
    mem_fail_at(0);
    expect_promised_after_restart(c);
    pair_free(p);
}

static void test_any_call_may_fail_while_an_old_disk_catches_up(void **state)
{
    (void)state;
    make_disks();
    each(FAULT_MEMORY, false, return_with_old_disk);
    each(FAULT_IO, false, return_with_old_disk);
    each(FAULT_POWER, false, return_with_old_disk);
    disk_free(of_peer);
    disk_free(of_old);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_request_for_memory_may_fail_in_the_life_of_two_nodes),
        cmocka_unit_test(test_any_operation_of_the_disk_may_fail_in_the_life_of_two_nodes),
        cmocka_unit_test(test_power_may_go_out_in_any_operation_of_the_disk_in_the_life_of_two_nodes),
        cmocka_unit_test(test_any_request_for_memory_may_fail_while_counters_go),
        cmocka_unit_test(test_any_operation_of_the_disk_may_fail_while_counters_go),
        cmocka_unit_test(test_power_may_go_out_in_any_operation_of_the_disk_while_counters_go),
        cmocka_unit_test(test_any_call_may_fail_while_an_old_disk_catches_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
