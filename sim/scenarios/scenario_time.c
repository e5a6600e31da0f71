/* SPDX-License-Identifier: Apache-2.0 */
/* SIM-14b to SIM-14d: the time that clients see is compared with the true time, while clocks are wrong. */
#include "keyspace/change.h"
#include "node/context.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/availability.h"
#include "sim/world/clock_corrections.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define ERROR_MS_MAX 50
#define CONNECT_MS 5000u

void scenario_run_ahead(struct sim *s, uint32_t node, uint32_t ms)
{
    frames_hide_clocks(s, node);
    sim_run_ms(s, SIM_HEARTBEAT_MS);
    FOR_EACH_PEER (sim_node(s, node), l) l->clock = (struct peer_clock){ 0 };
    sim_wall_offset(s, node, ms);
    sim_clock_jump(s, node, ms);
}

static struct sim *start(uint64_t seed, struct tally *tally, uint32_t nodes)
{
    struct sim *s = scenario_begin(
        &(struct sim_options){
            .seed = seed, .nodes = nodes, .backoff_ms_max = 1000, .unchecked = true, .has_gc = seed % 2 == 1 },
        tally);
    sim_run_ms(s, CONNECT_MS);
    return s;
}

/* From 3 s to about three years, in either direction. */
static int64_t draw_offset_ms(struct sim *s)
{
    const int64_t ms = INT64_C(3000) << sim_random(s, 26);
    return sim_random(s, 2) == 0 ? ms : -ms;
}

/* For that long, every node serves, and its time is ahead_ms ahead of the true time. */
static void expect_time(struct sim *s, int64_t ahead_ms, uint32_t ms, const char *what)
{
    for (const uint64_t end_ms = s->now_ms + ms; s->now_ms < end_ms; sim_run_ms(s, 1 + sim_random(s, 200))) {
        for (uint32_t i = 0; i < s->options.nodes; i++) {
            const int64_t true_ms = (int64_t)sim_wall_ms(s, i) - sim_machine(s, i)->clock.wall_offset_ms;
            scenario_expect(s, llabs((int64_t)sim_expiry_clock_ms(s, i) - true_ms - ahead_ms) <= ERROR_MS_MAX, what);
            scenario_expect(s, !keyspace_ttls_refused(node_keyspace(sim_node(s, i))), "the node sets TTLs");
        }
    }
}

static void expect_warnings(struct sim *s, uint32_t nodes)
{
    for (uint32_t i = 0; i < s->options.nodes; i++)
        scenario_expect(s, (timekeeper_status(sim_node(s, i)).source != TIME_WALL) == (nodes >> i & 1),
                        "a node warns exactly while its clock is wrong");
}

static void set_clocks(struct sim *s, int64_t ahead_ms)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_wall_offset(s, i, ahead_ms);
}

static void restart(struct sim *s, uint32_t node)
{
    sim_kill(s, node);
    sim_start(s, node);
    sim_run_ms(s, CONNECT_MS);
}

static void run_all_clocks(struct sim *s)
{
    const int64_t offset_ms = draw_offset_ms(s);
    if (s->options.nodes == 1) sim_run_ms(s, CLOCK_STARTUP_MS);
    set_clocks(s, offset_ms);
    expect_time(s, 0, 1000, "a jump is held back at once");
    if (s->options.nodes > 1) restart(s, 0);
    expect_time(s, 0, CLOCK_JUMP_HOLD_MS - CONNECT_MS - 2000, "a jump is held back");
    expect_warnings(s, ~0u);
    sim_run_ms(s, 3 * CONNECT_MS);
    expect_time(s, offset_ms, 1000, "a jump that has lasted applies");
    expect_warnings(s, 0);
    set_clocks(s, 0);
    sim_run_ms(s, CONNECT_MS);
    expect_time(s, 0, 1000, "its correction is not held back");
    sim_free(s);
}

static void run_one_clock(struct sim *s)
{
    sim_wall_offset(s, 0, draw_offset_ms(s));
    expect_time(s, 0, CLOCK_JUMP_HOLD_MS + CONNECT_MS, "one clock's jump never applies");
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        restart(s, i);
        expect_time(s, 0, 1000, "a node that starts takes the confirmed time");
    }
    sim_isolate(s, 0);
    expect_time(s, 0, 2 * CONNECT_MS, "a node that is cut off keeps its correction");
    expect_warnings(s, 1);
    sim_wall_offset(s, 0, 0);
    expect_time(s, 0, 1000, "the correction ends with the error");
    expect_warnings(s, 0);
    sim_free(s);
}

static void run_paused_machine(struct sim *s)
{
    sim_pause(s, 0);
    sim_clock_rate(s, 0, 1);
    sim_run_ms(s, 20000);
    sim_clock_rate(s, 0, 1000);
    sim_wall_offset(s, 0, -20000);
    sim_resume(s, 0);
    sim_run_ms(s, CONNECT_MS);
    expect_time(s, 0, 1000, "a machine whose clocks were stopped takes the time of its peers");
    sim_free(s);
}

static void run_dispute(struct sim *s)
{
    for (uint32_t i = 0; i < 2; i++) sim_kill(s, i);
    sim_wall_offset(s, 0, 10 * CLOCK_ERROR_MS_MAX);
    sim_start_all(s);
    sim_run_ms(s, CONNECT_MS);
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(s, keyspace_ttls_refused(node_keyspace(sim_node(s, i))), "two nodes that start cannot decide");
    sim_wall_offset(s, 0, 0);
    sim_run_ms(s, CONNECT_MS);
    expect_time(s, 0, 1000, "a jump to the peer's time is not held back");
    sim_free(s);
}

static void store_time(struct sim *s)
{
    REQUIRE(sim_add(s, 0, "count", 1) == ERR_OK);
    sim_run_ms(s, CONNECT_MS);
}

static void run_implausible_step(struct sim *s)
{
    store_time(s);
    restart(s, 0);
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        set_clocks(s, sign > 0 ? CLOCK_DOWNTIME_MS_MAX + 1000 : -3 * (int64_t)CONNECT_MS);
        expect_time(s, 0, CONNECT_MS, "an implausible step in the first minute is held back");
    }
    sim_free(s);
}

/* The step comes late in the first minute, and ends after it. */
static void run_wrong_step_at_startup(struct sim *s)
{
    struct keyspace *k = node_keyspace(sim_node(s, 0));
    const struct bytes name = bytes_of_text("count");
    const struct change an_hour = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 3600000 };
    store_time(s);
    REQUIRE(keyspace_change(k, keyspace_hash(k, name), name, &an_hour, &(struct changed){ 0 }) == ERR_OK);
    sim_run_ms(s, CLOCK_STARTUP_MS - 3 * CONNECT_MS);
    set_clocks(s, 86400000);
    sim_run_ms(s, 2 * CLOCK_STARTUP_MS);
    set_clocks(s, 0);
    sim_run_ms(s, 1000);
    expect_time(s, 0, 1000, "the end of a wrong step is not held back");
    scenario_expect(s, sim_value(s, 0, "count") == 1, "a brief wrong step in the first minute frees no key");
    sim_free(s);
}

static void run_start_without_peers(struct sim *s)
{
    store_time(s);
    sim_isolate(s, 0);
    sim_wall_offset(s, 0, -10 * CLOCK_ERROR_MS_MAX);
    restart(s, 0);
    scenario_expect(s, keyspace_ttls_refused(node_keyspace(sim_node(s, 0))), "a time before the data is not used");
    sim_wall_offset(s, 0, 0);
    sim_run_ms(s, 1000);
    expect_time(s, 0, 1000, "a node that is cut off serves once its clock is plausible");
    sim_free(s);
}

/* A single node has restarted with a time before its data, and the clock of the new node is right. */
static void run_join_of_doubtful_node(struct sim *s)
{
    store_time(s);
    sim_wall_offset(s, 0, -10 * CLOCK_ERROR_MS_MAX);
    restart(s, 0);
    const uint32_t joiner = sim_add_node(s);
    sim_start(s, joiner);
    sim_run_ms(s, CONNECT_MS);
    scenario_expect(s, sim_node(s, joiner)->ready, "the new node joins");
    scenario_expect(s, keyspace_ttls_refused(node_keyspace(sim_node(s, 0))), "a doubtful clock outvotes no new node");
    sim_wall_offset(s, 0, 0);
    sim_run_ms(s, CONNECT_MS);
    expect_time(s, 0, 1000, "both nodes serve once the clock is corrected");
    sim_free(s);
}

/* Two clocks that differ by seconds. */
static void run_small_dispute(struct sim *s)
{
    for (uint32_t i = 0; i < 2; i++) sim_kill(s, i);
    sim_wall_offset(s, 0, 2 * CLOCK_SPREAD_MS);
    sim_start_all(s);
    sim_run_ms(s, CONNECT_MS);
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(s, !timekeeper_is_agreed(sim_node(s, i)), "no strict command runs at a disputed time");
    sim_free(s);
}

/* A node with a wrong clock restarts while its peers answer. */
static void run_restart_among_peers(struct sim *s)
{
    store_time(s);
    sim_kill(s, 0);
    sim_wall_offset(s, 0, draw_offset_ms(s));
    sim_start(s, 0);
    for (uint32_t ms = 0; keyspace_ttls_refused(node_keyspace(sim_node(s, 0))); ms++) {
        scenario_expect(s, ms < CONNECT_MS, "a restarted node gets the time");
        sim_run_ms(s, 1);
    }
    expect_time(s, 0, 1000, "a restarted node serves only by the time of its peers");
    sim_free(s);
}

void scenario_corrected_clocks(uint64_t seed, struct tally *tally)
{
    for (uint32_t nodes = 1; nodes <= 4; nodes++) {
        struct sim *s = start(seed, tally, nodes);
        clock_corrections_run(s);
        sim_free(s);
    }
    run_implausible_step(start(seed, tally, 1));
    run_wrong_step_at_startup(start(seed, tally, 1));
    run_start_without_peers(start(seed, tally, 3));
    run_join_of_doubtful_node(start(seed, tally, 1));
    run_small_dispute(start(seed, tally, 2));
    run_restart_among_peers(start(seed, tally, 2 + (uint32_t)(seed % 3)));
}

/* The machine stops while one of its clients has a turn, and wakes up believing that no time has passed. */
void scenario_unnoticed_pause(uint64_t seed, struct tally *tally)
{
    struct random random;
    random_init(&random, seed);
    const struct sim_options options = {
        .seed = seed, .nodes = 3, .unchecked = true, .has_gc = true, .seeds = 2, .backoff_ms_max = 1000
    };
    struct sim *s = sim_new(&options);
    s->tally = tally;
    struct availability a;
    availability_begin(&a, s, &random);
    const uint32_t node = sim_random(s, 2), pause_ms = 300u << sim_random(s, 5);
    availability_serve(&a, 200);
    while (a.clients.clients[2 * node].stage != CLIENT_RUNNING) availability_serve(&a, 1);
    availability_excuse(&a, node, pause_ms + RECONNECT_MS, true);
    sim_pause(s, node);
    sim_clock_rate(s, node, 1);
    availability_serve(&a, pause_ms);
    sim_clock_rate(s, node, 1000);
    sim_wall_offset(s, node, -(int64_t)pause_ms);
    sim_resume(s, node);
    availability_serve(&a, RECONNECT_MS);
    availability_finish(&a);
}

void scenario_true_time(uint64_t seed, struct tally *tally)
{
    run_all_clocks(start(seed, tally, 1 + (uint32_t)(seed % 3)));
    run_one_clock(start(seed, tally, 2 + (uint32_t)(seed % 3)));
    run_paused_machine(start(seed, tally, 2 + (uint32_t)(seed % 2)));
    run_dispute(start(seed, tally, 2));
}
