/* SPDX-License-Identifier: Apache-2.0 */
/* A member that keeps restarting (docs/internals/GC.md). */
#include "node/context.h"
#include "node/counters.h"
#include "sim/application/application.h"
#include "sim/application/crash_loop.h"
#include "sim/application/memory.h"
#include "sim/scenarios/scenario_outage.h"
#include "sim/world/world.h"

static void expect_bounded(uint32_t up_ms, uint32_t down_ms, uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    s->options.unchecked = true; /* the other oracles do not know these commands */
    struct client c = { .sim = s, .nodes_count = 3 };
    struct crash_loop loop = { .node = 2, .crash = sim_kill, .up_ms = up_ms, .down_ms = down_ms };
    memory_expect_bounded(&c, &(struct lasting_fault){ crash_loop_step, &loop, .failing_nodes = 1u << loop.node });
    scenario_end(s);
}

void scenario_memory_in_a_crash_loop(uint64_t seed, struct tally *tally)
{
    expect_bounded(30, 2000, seed, tally); /* too brief for a round of GC, so only the probation helps */
    expect_bounded(500, 5000, seed, tally);
    expect_bounded(300, 100, seed, tally); /* garbage has to be collected while the member is connected */
    expect_bounded(2000, 5000, seed, tally);
}

#define BACKLOG_KEYS 200u
#define BACKLOG_NAME_BYTES 240u

/* Increments the same long, incompressible keys on node 0 each time: about 48 KB of entries. */
static void write_backlog(struct sim *s)
{
    struct random random;
    char name[BACKLOG_NAME_BYTES + 1] = { 0 };
    random_init(&random, 1);
    for (uint32_t key = 0; key < BACKLOG_KEYS; key++) {
        for (uint32_t i = 0; i < BACKLOG_NAME_BYTES; i++) name[i] = (char)('a' + random_below(&random, 26));
        scenario_add(s, 0, name, 1);
    }
}

static uint32_t crash_with_a_backlog(struct sim *s, void *loop)
{
    const uint32_t ms = crash_loop_step(s, loop);
    s->options.link_bytes_per_ms = sim_is_up(s, 2) ? BACKLOG_KEYS * BACKLOG_NAME_BYTES / 2 / ms : 0; /* for half */
    if (!sim_is_up(s, 2)) write_backlog(s);
    return ms;
}

static bool has_caught_up(struct sim *s)
{
    const struct keyspace *here = node_keyspace(sim_node(s, 0)), *there = node_keyspace(sim_node(s, 2));
    return keyspace_count(there) >= keyspace_count(here);
}

/* No run of node 2 is long enough for what was written while it was down. The longer runs outlast READY_AFTER_MS. */
void scenario_memory_with_a_lasting_backlog(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    s->options.unchecked = true;
    struct client c = { .sim = s, .nodes_count = 2 }; /* node 2 is never ready, so it gets no requests */
    struct crash_loop loop = { .node = 2, .crash = sim_kill, .up_ms = seed % 2 ? 2500 : 11000 };
    loop.down_ms = seed % 4 > 0 ? 6000 : 18000;
    const struct lasting_fault fault = { crash_with_a_backlog, &loop, .live_keys = BACKLOG_KEYS };
    for (uint32_t i = 0; i < 4; i++) sim_run_ms(s, crash_with_a_backlog(s, &loop)); /* its first runs get entries */
    memory_expect_bounded(&c, &fault);
    s->options.link_bytes_per_ms = 0;
    if (sim_is_up(s, 2)) sim_kill(s, 2);
    const uint64_t catch_ups = sim_notices(s, 2, NOTICE_CAUGHT_UP);
    sim_start(s, 2);
    for (uint32_t ms = 0; ms < SETTLE_MS; ms += 10) {
        scenario_expect(s, !sim_node(s, 2)->ready || sim_notices(s, 2, NOTICE_CAUGHT_UP) > catch_ups,
                        "a member on probation is not ready before it has caught up");
        sim_run_ms(s, 10);
    }
    scenario_expect(s, has_caught_up(s) && !sim_stores(s, 0, "brief:2000"), "the member catches up once it stays up");
    scenario_end(s);
}

/* Each run of node 2 takes in a part of the backlog. */
void scenario_catching_up_in_several_runs(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    s->options.link_bytes_per_ms = 15;
    sim_kill(s, 2);
    for (uint32_t i = 0; i < 10; i++) {
        scenario_add_many(s, 0, (char[]){ (char)('a' + i), 0 }, 5000);
        sim_run_ms(s, PHASE_MS / 10);
    }
    uint32_t runs = 0;
    for (bool is_done = false; !is_done; runs++) {
        scenario_expect(s, runs < 20, "a member that makes progress in each run keeps getting entries");
        sim_start(s, 2);
        sim_run_ms(s, 2500);
        is_done = has_caught_up(s);
        sim_kill(s, 2);
        sim_run_ms(s, 2000);
    }
    scenario_expect(s, runs > 3, "it needs several runs");
    sim_start(s, 2);
    scenario_end(s);
}

/* Node 2 returns from an outage, catches up, and crashes again at once. */
static struct sim *crash_after_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    sim_kill(s, 2);
    sim_run_ms(s, PHASE_MS);
    sim_start(s, 2);
    sim_run_ms(s, 300);
    sim_kill(s, 2);
    sim_run_ms(s, 1000);
    return s;
}

static void wait_for_missed_writes(uint64_t seed, struct tally *tally)
{
    struct sim *s = crash_after_an_outage(seed, tally);
    scenario_add(s, 0, "k", 5);
    sim_run_ms(s, 100);
    sim_start(s, 2);
    const uint64_t started_ms = sim_now_ms(s);
    while (catch_up_state(sim_node(s, 2)) == CATCH_UP_BLOCKING) sim_run_ms(s, 1);
    scenario_expect(s, sim_now_ms(s) - started_ms > 1000, "the member is on probation");
    scenario_expect(s, sim_value(s, 2, "k") == 5, "its clients wait until it has caught up");
    sim_run_ms(s, GRACE_MS);
    const uint32_t excusals = sim_notices(s, 0, NOTICE_EXCUSED);
    sim_kill(s, 2);
    sim_run_ms(s, GRACE_MS - 1000);
    scenario_expect(s, sim_notices(s, 0, NOTICE_EXCUSED) == excusals,
                    "after progress it has a whole grace period again");
    scenario_end(s);
}

/* It has missed nothing, so it serves clients during its probation. */
static void read_fresh(uint64_t seed, struct tally *tally)
{
    struct sim *s = crash_after_an_outage(seed, tally);
    sim_start(s, 2);
    sim_run_ms(s, 3 * BARRIER_TIMEOUT_MS_DEFAULT);
    scenario_add(s, 0, "k", 5);
    sim_run_ms(s, 50);
    scenario_expect(s, sim_value(s, 2, "k") == 0, "the member is on probation");
    const uint64_t round = oracle_barrier_request(s, 2);
    sim_run_ms(s, BARRIER_TIMEOUT_MS_DEFAULT);
    scenario_expect(s, barrier_is_complete(node_barrier_rounds(sim_node(s, 2)), round) && sim_value(s, 2, "k") == 5,
                    "a read barrier ends the probation");
    scenario_end(s);
}

/* A rolling restart would otherwise stop the next node, whose latest writes this one does not get. */
static void stay_unready(uint64_t seed, struct tally *tally)
{
    struct sim *s = crash_after_an_outage(seed, tally);
    sim_start(s, 2);
    sim_run_ms(s, 3 * BARRIER_TIMEOUT_MS_DEFAULT);
    scenario_expect(s, !sim_node(s, 2)->ready, "a member on probation is not ready, even if it has missed nothing");
    sim_run_ms(s, 8 * BARRIER_TIMEOUT_MS_DEFAULT);
    scenario_expect(s, sim_node(s, 2)->ready, "it is ready after the probation");
    scenario_end(s);
}

void scenario_clients_on_probation(uint64_t seed, struct tally *tally)
{
    stay_unready(seed, tally);
    wait_for_missed_writes(seed, tally);
    read_fresh(seed, tally);
}

void scenario_applications_in_a_crash_loop(uint64_t seed, struct tally *tally)
{
    application_run(seed, WORKLOADS_ALL | WORKLOADS_CRASH_LOOPS | (seed / 16 % 2 ? WORKLOADS_TYPED : 0), tally);
}
