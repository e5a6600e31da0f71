/* SPDX-License-Identifier: Apache-2.0 */
/* A member that is connected and makes no progress (docs/internals/GC.md). */
#include "keyspace/receipts/receipts.h"
#include "node/context.h"
#include "node/counters.h"
#include "sim/application/application.h"
#include "sim/application/stalled_disk.h"
#include "sim/scenarios/scenario_outage.h"
#include "sim/world/world.h"

#define FILLER_KEYS 20000u /* more than the journal has reserved space for */

static void expire(struct sim *s, uint32_t node, const char *name, uint64_t ttl_ms)
{
    const uint64_t at_ms = sim_expiry_clock_ms(s, node) + ttl_ms;
    const struct change change = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = at_ms };
    scenario_expect(s, sim_change(s, node, name, &change) == ERR_OK, "the command is accepted");
}

static void fill_disk(struct sim *s)
{
    for (uint32_t i = 0; i < FILLER_KEYS / 500 && !sim_node(s, 2)->journal_full; i++) {
        scenario_add_many(s, 0, "filler", 500);
        sim_run_ms(s, 50);
    }
    scenario_expect(s, sim_node(s, 2)->journal_full, "the disk is full");
}

/* Node 2 has a key that is deleted and collected meanwhile. With a stuck disk, it also extends a TTL. */
static void recover(enum disk_stall stall, uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 0, "deleted", 100);
    scenario_add_many(s, 0, "other", 500);
    scenario_add(s, 0, "extended", 5);
    expire(s, 0, "extended", PHASE_MS);
    sim_run_ms(s, 1000);
    stalled_disk_begin(s, 2, stall);
    if (stall == DISK_STALL_FULL) fill_disk(s);
    expire(s, stall == DISK_STALL_STUCK ? 2 : 1, "extended", 100 * PHASE_MS);
    scenario_add(s, 0, "k", 1);
    sim_run_ms(s, GRACE_MS - 1000);
    scenario_expect(s, sim_notices(s, 0, NOTICE_STALLED) == 0, "a member gets entries during the grace period");
    sim_run_ms(s, PHASE_MS);
    scenario_delete(s, 0, "deleted");
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_stores(s, 0, "deleted"), "a deleted counter is freed without the member");
    scenario_expect(s, sim_notices(s, 0, NOTICE_STALLED) == 1, "the member stays stalled");
    s->options.latency_ms_min = s->options.latency_ms_max = 30; /* so that reconciling takes longer than a poll */
    stalled_disk_end(s, 2);
    for (uint32_t ms = 0; sim_value(s, 2, "deleted") != 0; ms++) {
        scenario_expect(s, ms < 2500, "the member catches up as soon as its disk works");
        const bool is_catching_up =
            outage_is_on_probation(sim_node(s, 2)) || catch_up_state(sim_node(s, 2)) != CATCH_UP_DONE;
        scenario_expect(s, is_catching_up, "its clients wait until it has removed what was collected");
        sim_run_ms(s, 1);
    }
    scenario_converge(s, SETTLE_MS);
    for (uint32_t i = 0; i < 3; i++) {
        scenario_expect(s, sim_value(s, i, "k") == 1 && sim_value(s, i, "deleted") == 0, "the counts are right");
        scenario_expect(s, sim_value(s, i, "extended") == 5, "the extension holds");
    }
    scenario_end(s);
}

/* Increments k on node 0. */
static void add_with_ids(struct sim *s, uint32_t count)
{
    struct keyspace *k = node_keyspace(sim_node(s, 0));
    const struct bytes name = bytes_of_text("k");
    const struct change add = { .kind = CHANGE_ADD, .amount = 1, .lower = INT64_MIN, .upper = INT64_MAX };
    struct changed changed;
    for (uint32_t id = 1; id <= count; id++)
        REQUIRE(keyspace_add_once(k, keyspace_hash(k, name), name, &add, (struct request_id){ .low = id }, &changed) ==
                ERR_OK);
    sim_event(s, 0, &(struct event){ .kind = EVENT_DIRTY });
}

/* The peer confirms nothing for longer than the grace period, because the receipts that come first cross a slow link.
 */
static void wait_for_a_slow_link(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(2, seed, tally);
    s->options.unchecked = true; /* the other oracles do not know these commands */
    s->options.link_bytes_per_ms = 20;
    const uint32_t count = 75000;
    add_with_ids(s, count);
    sim_run_ms(s, 2 * GRACE_MS);
    scenario_expect(s, sim_value(s, 1, "k") == 0, "the transfer outlasts the grace period");
    sim_run_ms(s, 3 * PHASE_MS);
    scenario_expect(s, sim_value(s, 1, "k") == count, "the transfer ends");
    scenario_expect(s, sim_notices(s, 0, NOTICE_STALLED) == 0, "a slow transfer does not count against the member");
    sim_free(s);
}

/* The idle peers always have more of the writer's entries than its last digest reported. */
void scenario_only_writer(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    for (uint32_t ms = 0; ms < 4 * GRACE_MS; ms += 2) {
        scenario_add(s, 0, "k", 1);
        sim_run_ms(s, 2);
    }
    for (uint32_t i = 0; i < 3; i++)
        scenario_expect(s, sim_notices(s, i, NOTICE_STALLED) == 0, "no member of a healthy cluster is stalled");
    scenario_end(s);
}

void scenario_stalled_member(uint64_t seed, struct tally *tally)
{
    for (enum disk_stall stall = 0; stall < DISK_STALL_COUNT; stall++) recover(stall, seed, tally);
    wait_for_a_slow_link(seed, tally);
}

static uint64_t journaled_receipts(const struct node *n)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < n->receipts->logs_count; i++) count += n->receipts->logs[i]->journaled;
    return count;
}

/* Node 2 is sent the receipts faster than it can journal them. */
static void receive_backlog_of_ids(enum disk_stall stall, uint64_t seed, struct tally *tally)
{
    const uint32_t count = 2 * RECEIPTS_UNJOURNALED_MAX, append_max = RECEIPTS_UNJOURNALED_MAX + 8192; /* one read */
    struct sim *s = outage_scenario_begin(3, seed, tally);
    s->options.unchecked = true;
    stalled_disk_begin(s, 2, stall);
    if (stall == DISK_STALL_FULL) fill_disk(s);
    add_with_ids(s, count);
    sim_run_ms(s, GRACE_MS / 2); /* the node reads slowly until it finds that its disk is stuck */
    const struct node *n = sim_node(s, 2);
    scenario_expect(s, stall == DISK_STALL_FULL || receipt_sync_unjournaled(n) >= RECEIPTS_UNJOURNALED_MAX,
                    "the backlog reaches its limit");
    stalled_disk_end(s, 2);
    for (uint32_t ms = 0; sim_value(s, 2, "k") != count; ms++) {
        const uint64_t receipts = journaled_receipts(n), appends = n->commits.appended;
        scenario_expect(s, ms < PHASE_MS, "the node catches up");
        scenario_expect(s, receipt_sync_unjournaled(n) <= append_max || !node_takes_bytes(n), "its links wait");
        sim_run_ms(s, 1);
        scenario_expect(s, journaled_receipts(n) - receipts <= (n->commits.appended - appends) * append_max,
                        "no append grows with the backlog");
        scenario_expect(s, stall == DISK_STALL_FULL || receipt_sync_unjournaled(n) <= append_max, "few receipts wait");
    }
    scenario_expect(s, journaled_receipts(n) == count, "the receipts precede the increment in the journal");
    sim_free(s);
}

void scenario_backlog_of_ids(uint64_t seed, struct tally *tally)
{
    for (enum disk_stall stall = 0; stall < DISK_STALL_COUNT; stall++) receive_backlog_of_ids(stall, seed, tally);
}

void scenario_applications_with_a_stalled_disk(uint64_t seed, struct tally *tally)
{
    application_run(seed, WORKLOADS_ALL | WORKLOADS_STALLED_DISKS | (seed / 16 % 2 ? WORKLOADS_TYPED : 0), tally);
}
