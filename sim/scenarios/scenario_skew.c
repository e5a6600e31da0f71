/* SPDX-License-Identifier: Apache-2.0 */
/* SIM-14e and SIM-14f: nodes have the same time, as precisely as their links can measure it. Each millisecond is
 * checked, since a lock has two owners as soon as two nodes disagree on its expiry. */
#include "base/clock_margins.h"
#include "keyspace/change.h"
#include "node/context.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define NODES_MAX 5u
#define SETTLE_MS 5000u
#define LATENCY_MS_MAX 2
#define ERROR_MS_MAX (2 * CLOCK_PRECISION_MS + LATENCY_MS_MAX)
#define REGION_MS 100u

static struct sim *create(uint64_t seed, struct tally *tally, uint32_t nodes)
{
    REQUIRE(nodes <= NODES_MAX);
    struct sim *s = sim_new(&(struct sim_options){
        .seed = seed, .nodes = nodes, .latency_ms_max = LATENCY_MS_MAX, .backoff_ms_max = 1000, .unchecked = true });
    s->tally = tally;
    return s;
}

/* With data, a node that restarts is provisional, as it is in production. */
static struct sim *start(struct sim *s)
{
    sim_start_all(s);
    sim_run_ms(s, SETTLE_MS);
    scenario_add(s, 0, "count", 1);
    sim_run_ms(s, SIM_HEARTBEAT_MS);
    return s;
}

static void delay(struct sim *s, uint32_t from, uint32_t to, uint32_t ms)
{
    network_path(s, from, to)->slow_ms = ms;
    network_path(s, from, to)->slow_until_ms = UINT64_MAX;
}

/* Too small for a warning, and in either direction. */
static int64_t draw_skew_ms(struct sim *s)
{
    const int64_t ms = 4 * ERROR_MS_MAX + sim_random(s, 1800);
    return sim_random(s, 1) == 0 ? ms : -ms;
}

static bool serves(struct sim *s, uint32_t node)
{
    return sim_is_up(s, node) && !keyspace_ttls_refused(node_keyspace(sim_node(s, node)));
}

static int64_t error_ms(struct sim *s, uint32_t node)
{
    return (int64_t)(sim_expiry_clock_ms(s, node) - sim_true_ms(s));
}

/* For that long, each node that serves is within margin_ms of being ahead_ms ahead. In the end, all of them serve. */
static void expect_time(struct sim *s, int64_t ahead_ms, int64_t margin_ms, uint32_t ms, const char *what)
{
    for (const uint64_t end_ms = s->now_ms + ms; s->now_ms < end_ms; sim_run_ms(s, 1)) {
        for (uint32_t i = 0; i < s->options.nodes; i++)
            scenario_expect(s, !serves(s, i) || llabs(error_ms(s, i) - ahead_ms) <= margin_ms, what);
    }
    for (uint32_t i = 0; i < s->options.nodes; i++)
        scenario_expect(s, serves(s, i) == sim_is_up(s, i), "the node gets the time");
}

/* For that long, the first `count` nodes have the same time while they serve, and it never runs backwards. */
static void expect_one_time(struct sim *s, uint32_t count, uint32_t ms, const char *what)
{
    uint64_t before_ms[NODES_MAX] = { 0 };
    for (const uint64_t end_ms = s->now_ms + ms; s->now_ms < end_ms; sim_run_ms(s, 1)) {
        for (uint32_t i = 0; i < count; i++) {
            if (!serves(s, i)) continue;
            scenario_expect(s, sim_expiry_clock_ms(s, i) >= before_ms[i], "the time does not run backwards");
            before_ms[i] = sim_expiry_clock_ms(s, i);
            for (uint32_t j = 0; j < i; j++)
                scenario_expect(s, !serves(s, j) || llabs(error_ms(s, i) - error_ms(s, j)) <= ERROR_MS_MAX, what);
        }
    }
}

static void expect_no_warning(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++)
        scenario_expect(s, sim_notices(s, i, NOTICE_CLOCK_SKEWED) == 0, "no node warns of a skew under 2 s");
}

static void run_one_clock(struct sim *s)
{
    const uint32_t nodes = s->options.nodes, wrong = sim_random(s, nodes - 1);
    const int64_t skew_ms = draw_skew_ms(s);
    sim_wall_offset(s, wrong, skew_ms);
    expect_time(s, 0, ERROR_MS_MAX, 2000, "a small step of one clock has no effect");
    for (uint32_t i = 0; i < nodes; i++) {
        sim_kill(s, i);
        expect_time(s, 0, ERROR_MS_MAX, 1000, "nor has the failure of any node");
        sim_start(s, i);
        expect_time(s, 0, ERROR_MS_MAX, 3000, "a node that restarts takes the time of its peers");
    }
    sim_isolate(s, wrong);
    expect_time(s, 0, ERROR_MS_MAX, SETTLE_MS, "a node that is cut off keeps its time");
    sim_wall_offset(s, wrong, skew_ms / 2);
    expect_time(s, 0, ERROR_MS_MAX, 1000, "also through a small step");
    sim_heal_all(s);
    sim_wall_offset(s, wrong, 0);
    expect_time(s, 0, ERROR_MS_MAX, SETTLE_MS, "the correction of the clock has no effect");
    expect_no_warning(s);
    sim_free(s);
}

/* No machine runs NTP. */
static void run_all_clocks(struct sim *s)
{
    const uint32_t nodes = s->options.nodes;
    for (uint32_t i = 0; i < nodes; i++) sim_wall_offset(s, i, draw_skew_ms(s) / 2);
    start(s);
    expect_one_time(s, nodes, 2000, "nodes with different clocks have one time");
    const int64_t ahead_ms = error_ms(s, 0);
    for (uint32_t i = 0; i < nodes; i++) {
        sim_kill(s, i);
        expect_time(s, ahead_ms, ERROR_MS_MAX, 2000, "the time does not step when a node fails");
        sim_start(s, i);
        sim_run_ms(s, SETTLE_MS);
    }
    expect_no_warning(s);
    sim_free(s);
}

/* The first node has imposed its fast clock on the second. The third outvotes it, so the time has to go back. */
static void run_growing_cluster(struct sim *s)
{
    sim_wall_offset(s, 0, 1500);
    start(s);
    sim_start(s, sim_add_node(s));
    expect_time(s, 1500, ERROR_MS_MAX, SETTLE_MS, "a second node takes the time of the first");
    sim_start(s, sim_add_node(s));
    if (sim_random(s, 1) == 0) { /* its first reports then come from peers that it has already outvoted */
        for (uint32_t ms = 0; ms < 100; ms++, sim_run_ms(s, 1)) frames_hide_clocks(s, 2);
        frames_show_clocks(s);
        sim_run_ms(s, SIM_HEARTBEAT_MS);
    }
    sim_run_ms(s, 50);
    for (uint32_t ms = 0; ms < 2000; ms++, sim_run_ms(s, 1)) {
        scenario_expect(s, llabs(error_ms(s, 2) - error_ms(s, 0)) <= 2 * ERROR_MS_MAX,
                        "a new node's time stands still with that of its peers");
    }
    expect_time(s, 0, ERROR_MS_MAX, 1000, "three nodes have the majority's time");
    sim_free(s);
}

/* The majority is too far away to disprove either clock of the first two nodes. */
static void run_regions(struct sim *s)
{
    for (uint32_t near = 0; near < 2; near++) {
        for (uint32_t far = 2; far < s->options.nodes; far++) {
            delay(s, near, far, REGION_MS);
            delay(s, far, near, REGION_MS);
        }
    }
    sim_wall_offset(s, 0, draw_skew_ms(s) / (sim_random(s, 1) == 0 ? 1 : 20));
    start(s);
    sim_run_ms(s, SETTLE_MS);
    expect_one_time(s, 2, 2000, "neighbours have one time");
    sim_kill(s, 0);
    sim_start(s, 0);
    sim_run_ms(s, SETTLE_MS);
    expect_one_time(s, 2, 2000, "also after a restart");
    expect_time(s, 0, REGION_MS + ERROR_MS_MAX, 1000, "a region is within its distance of the majority's time");
    sim_free(s);
}

void scenario_small_skews(uint64_t seed, struct tally *tally)
{
    run_one_clock(start(create(seed, tally, 2 + (uint32_t)(seed % 4))));
    run_all_clocks(create(seed, tally, 3));
    run_growing_cluster(create(seed, tally, 1));
    run_regions(create(seed, tally, NODES_MAX));
}

static void run_asymmetric_links(struct sim *s)
{
    const uint32_t nodes = s->options.nodes;
    for (uint32_t round = 0; round < 20; round++) {
        const uint32_t from = sim_random(s, nodes - 1), to = (from + 1 + sim_random(s, nodes - 2)) % nodes;
        delay(s, from, to, sim_random(s, 1) == 0 ? 0 : sim_random(s, 1200));
        expect_time(s, 0, 0, 1 + sim_random(s, 1000), "no delay moves the time of right clocks");
    }
    sim_free(s);
}

/* A wrong clock is corrected while the heartbeats to it are held up. */
static void run_late_heartbeat(struct sim *s)
{
    sim_kill(s, 1);
    sim_wall_offset(s, 1, 3600000);
    sim_start(s, 1);
    expect_time(s, 0, ERROR_MS_MAX, SETTLE_MS, "a node that restarts takes the time of its peer");
    sim_partition_one_way(s, 0, 1);
    sim_wall_offset(s, 1, 0);
    sim_run_ms(s, 2000 + sim_random(s, 700));
    sim_heal_all(s);
    expect_time(s, 0, ERROR_MS_MAX, SETTLE_MS, "a late heartbeat is not taken for a clock that is ahead");
    expect_no_warning(s);
    sim_free(s);
}

static bool has_report(struct sim *s)
{
    FOR_EACH_PEER (sim_node(s, 1), l) {
        if (l->clock.is_known) return true;
    }
    return false;
}

/* The first reports to a node with a wrong clock are slow. */
static void run_slow_start(struct sim *s, bool stays_slow)
{
    const uint32_t delay_ms = 700;
    sim_kill(s, 1);
    sim_wall_offset(s, 1, sim_random(s, 1) == 0 ? 30000 : -30000);
    delay(s, 0, 1, delay_ms);
    sim_start(s, 1);
    scenario_expect(s, sim_run_until(s, has_report, 2 * SETTLE_MS), "the node connects");
    if (!stays_slow) delay(s, 0, 1, 0);
    expect_time(s, 0, (stays_slow ? delay_ms : CLOCK_ROUND_TRIP_MS_MAX) + ERROR_MS_MAX, 2 * SETTLE_MS,
                "a node serves only once it has measured the time");
    sim_free(s);
}

/* A skew of under 2 s and the error of a slow report add up to more. The node then loses its peer. */
static void run_cut_off_after_slow_report(struct sim *s)
{
    const uint32_t delay_ms = 300;
    sim_kill(s, 1);
    sim_wall_offset(s, 1, 1800);
    delay(s, 0, 1, delay_ms);
    sim_start(s, 1);
    sim_run_ms(s, SETTLE_MS);
    sim_kill(s, 0);
    expect_time(s, 0, delay_ms + ERROR_MS_MAX, SETTLE_MS, "a node keeps a correction that slightly exceeds its skew");
    sim_free(s);
}

void scenario_slow_clock_reports(uint64_t seed, struct tally *tally)
{
    run_cut_off_after_slow_report(start(create(seed, tally, 2)));
    run_asymmetric_links(start(create(seed, tally, 2 + (uint32_t)(seed % 3))));
    run_late_heartbeat(start(create(seed, tally, 2)));
    run_slow_start(start(create(seed, tally, 2)), false);
    run_slow_start(start(create(seed, tally, 2)), true);
}
