/* SPDX-License-Identifier: Apache-2.0 */
/* An operator or an autoscaler changes the machines of a region under strict load. The expectations follow from which
 * machines run, and never from whom the nodes take for voters. */
#include "node/context.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/availability.h"
#include "sim/strict/strict.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/world.h"

#define ADMIN_MS_MAX 12000u
#define ADDED_MAX 3u /* by one change */

struct layout {
    uint32_t east, west; /* numbers of nodes. The clients are in the east, whose nodes come first */
    uint32_t forget_after_ms;
    bool has_no_seeds;
};

static void start(struct availability *a, uint64_t seed, struct tally *tally, struct layout layout)
{
    struct random random;
    random_init(&random, seed * 67867967 + 5);
    struct sim_options options = { .seed = seed,
                                   .nodes = layout.east + layout.west,
                                   .unchecked = true,
                                   .has_gc = true,
                                   .seeds = layout.east > 1 ? 2 : 1,
                                   .no_seeds = layout.has_no_seeds,
                                   .backoff_ms_max = 1000,
                                   .forget_after_ms = layout.forget_after_ms,
                                   .relays = true };
    options.async = random_below(&random, 2) == 0;
    options.latency_ms_max = 1 + (uint32_t)random_below(&random, 4);
    options.sync_ms_max = 1 + (uint32_t)random_below(&random, 8);
    struct sim *s = sim_new(&options);
    s->tally = tally;
    for (uint32_t i = layout.east; i < options.nodes; i++) sim_put_in_west(s, i);
    availability_begin(a, s, &random);
    a->clients.idle_nodes = a->foreign_nodes = (1u << options.nodes) - (1u << layout.east);
    availability_serve(a, 200);
}

static bool is_east(const struct availability *a, uint32_t node)
{
    return !(a->foreign_nodes >> node & 1);
}

static uint32_t count_running(const struct availability *a)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < a->sim->options.nodes; i++) count += is_east(a, i) && sim_is_up(a->sim, i);
    return count;
}

/* The running eastern node with that many older ones. */
static uint32_t running(const struct availability *a, uint32_t older)
{
    REQUIRE(older < count_running(a));
    for (uint32_t i = 0;; i++) {
        if (is_east(a, i) && sim_is_up(a->sim, i) && older-- == 0) return i;
    }
}

/* --- Changes --- */

static uint32_t add_node(struct availability *a)
{
    struct sim *s = a->sim;
    const uint32_t peer = running(a, count_running(a) - 1), added = sim_add_node(s);
    availability_excuse(a, added, 2 * CATCH_UP_MS_MAX, true);
    sim_start(s, added);
    sim_seed(s, added, sim_machine(s, peer)->name);
    return added;
}

static void await_service(struct availability *a, uint32_t node)
{
    const uint64_t since_ms = a->sim->now_ms;
    while (a->clients.acknowledged_ms[node] <= since_ms) {
        scenario_expect(a->sim, a->sim->now_ms <= a->nodes[node].excused_until_ms, "a node that has joined serves");
        availability_serve(a, 1);
    }
    availability_excuse(a, node, 0, true);
}

static void join(struct availability *a, uint32_t count)
{
    const uint32_t first = a->sim->options.nodes;
    for (uint32_t i = 0; i < count; i++) (void)add_node(a);
    for (uint32_t i = 0; i < count; i++) await_service(a, first + i);
}

/* A load balancer no longer uses the node. */
static void begin_leave(struct availability *a, uint32_t node)
{
    availability_excuse(a, node, ADMIN_MS_MAX, true);
    a->clients.idle_nodes |= 1u << node;
    for (uint32_t i = 0; i < 2; i++) sim_session_close(&a->clients.clients[2 * node + i].session);
    sim_leave(a->sim, node);
}

static void await_exit(struct availability *a, uint32_t node)
{
    const uint64_t deadline_ms = a->sim->now_ms + ADMIN_MS_MAX;
    while (sim_is_up(a->sim, node)) {
        scenario_expect(a->sim, a->sim->now_ms < deadline_ms, "a node that stops or leaves exits");
        availability_serve(a, 1);
    }
}

static void leave(struct availability *a, uint32_t count, bool overlaps_join)
{
    const uint32_t first = sim_random(a->sim, count_running(a) - count);
    const uint32_t nodes[] = { running(a, first), running(a, first + count - 1) };
    const uint32_t added = overlaps_join ? add_node(a) : 0;
    for (uint32_t i = 0; i < count; i++) {
        availability_serve(a, sim_random(a->sim, 60));
        begin_leave(a, nodes[i]);
    }
    for (uint32_t i = 0; i < count; i++) await_exit(a, nodes[i]);
    if (overlaps_join) await_service(a, added);
}

/* As the manual says: the next old node stops when the new one serves. */
static void replace(struct availability *a, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t old = running(a, 0);
        join(a, 1);
        availability_excuse(a, old, ADMIN_MS_MAX, true);
        sim_stop(a->sim, old);
        await_exit(a, old);
    }
}

/* Cuts off the eastern nodes from the west, except for the `apart` newest, which are cut off from the east instead. */
static void split(struct availability *a, uint32_t apart, uint32_t length_ms)
{
    struct sim *s = a->sim;
    uint32_t side = a->foreign_nodes;
    for (uint32_t i = 1; i <= apart; i++) {
        const uint32_t node = running(a, count_running(a) - i);
        side |= 1u << node;
        availability_excuse(a, node, length_ms + 2 * RECONNECT_MS, false);
        a->nodes[node].isolated_ms = s->now_ms;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        for (uint32_t k = 0; k < i; k++) {
            if ((side >> i ^ side >> k) & 1) sim_partition(s, i, k);
        }
    }
    availability_serve(a, length_ms);
    sim_heal_all(s);
    for (uint32_t i = 0; i < s->options.nodes; i++) a->nodes[i].isolated_ms = 0;
    availability_serve(a, apart > 0 ? 2 * RECONNECT_MS : RECONNECT_MS);
}

static void crash(struct availability *a, uint32_t node)
{
    (sim_random(a->sim, 1) ? sim_kill : sim_power_cut)(a->sim, node);
    availability_serve(a, WAIT_MS_MAX);
}

/* --- Random changes --- */

enum machine_change { MACHINES_JOIN, MACHINES_LEAVE, MACHINES_REPLACE, MACHINES_SPLIT, MACHINES_CRASH, MACHINES_KINDS };

/* One machine may crash. Once one has crashed or stopped, at least two stay, since it may still be a voter. */
static void change_randomly(struct availability *a, bool *has_crashed)
{
    struct sim *s = a->sim;
    const enum machine_change kind = (enum machine_change)sim_random(s, MACHINES_KINDS - 1);
    const uint32_t east = count_running(a), count = 1 + sim_random(s, 1);
    bool has_down = false;
    for (uint32_t i = 0; i < s->options.nodes; i++)
        has_down |= is_east(a, i) && !sim_is_up(s, i) && !sim_machine(s, i)->has_left;
    sim_trace(s, 0, "change: kind, count", kind, count);
    if (kind == MACHINES_JOIN) {
        join(a, count);
    } else if (kind == MACHINES_LEAVE && east >= count + 1 + has_down) {
        leave(a, count, sim_random(s, 1) == 0);
    } else if (kind == MACHINES_REPLACE && (east >= 3 || s->options.forget_after_ms > 0)) {
        replace(a, 1 + sim_random(s, ADDED_MAX - 1));
    } else if (kind == MACHINES_SPLIT && a->foreign_nodes != 0) {
        split(a, east >= 3 && !*has_crashed ? count - 1 : 0, 1000u << sim_random(s, 3));
    } else if (kind == MACHINES_CRASH && !*has_crashed && east >= 3) {
        const uint32_t node = sim_random(s, s->options.nodes - 1);
        *has_crashed = sim_is_up(s, node);
        if (*has_crashed) crash(a, node);
    }
    availability_serve(a, WAIT_MS_MAX);
}

void scenario_strict_with_changing_machines(uint64_t seed, struct tally *tally)
{
    static const uint32_t east[] = { 3, 3, 3, 4, 5, 2, 1 }, west[] = { 0, 0, 3, 4 };
    static const uint32_t forget_after_ms[] = { 0, 1000, 5000, 600000 };
    struct random random;
    struct availability a;
    bool has_crashed = false;
    random_init(&random, seed * 86028121 + 3);
    struct layout layout = { .east = east[random_below(&random, 7)] };
    layout.west = west[random_below(&random, 4)];
    layout.forget_after_ms = forget_after_ms[random_below(&random, 4)];
    start(&a, seed, tally, layout);
    for (uint32_t left = 2 + sim_random(a.sim, 1); left > 0; left--) change_randomly(&a, &has_crashed);
    availability_finish(&a);
}

/* --- The smallest clusters --- */

enum membership_case {
    CASE_MINORITY_WITH_OTHER_REGION,
    CASE_REGIONS_PART,
    CASE_ROLLING_REPLACEMENT,
    CASE_LEAVE_WITH_ONE_DOWN,
    CASE_JOINS_WITH_FOREIGN_NODE_DOWN,
    CASE_SINGLE_NODE_GROWS,
    CASE_SINGLE_NODE_IS_REPLACED,
    CASE_KINDS
};

/* The third machine may have run alone with the same budgets, so the first two have to wait for it. */
static void grow(struct availability *a)
{
    struct sim *s = a->sim;
    sim_stop(s, 0);
    await_exit(a, 0);
    s->options.no_seeds = false;
    s->options.seeds = 3;
    sim_start(s, 0);
    const uint64_t restarted_ms = s->now_ms;
    availability_excuse(a, 0, 2 * CATCH_UP_MS_MAX, false);
    (void)add_node(a);
    availability_serve(a, WAIT_MS_MAX);
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(s, a->clients.acknowledged_ms[i] <= restarted_ms, "a sole voter waits for its new peers");
    join(a, 1);
    for (uint32_t i = 0; i < 2; i++) await_service(a, i);
}

void scenario_strict_membership_cases(uint64_t seed, struct tally *tally)
{
    static const struct layout layouts[CASE_KINDS] = {
        [CASE_MINORITY_WITH_OTHER_REGION] = { .east = 3, .west = 3, .forget_after_ms = 5000 },
        [CASE_REGIONS_PART] = { .east = 3, .west = 4, .forget_after_ms = 1000 },
        [CASE_ROLLING_REPLACEMENT] = { .east = 3, .forget_after_ms = 30000 },
        [CASE_LEAVE_WITH_ONE_DOWN] = { .east = 4 },
        [CASE_JOINS_WITH_FOREIGN_NODE_DOWN] = { .east = 3, .west = 3 },
        [CASE_SINGLE_NODE_GROWS] = { .east = 1, .has_no_seeds = true },
        [CASE_SINGLE_NODE_IS_REPLACED] = { .east = 1, .forget_after_ms = 30000 },
    };
    const enum membership_case kind = (enum membership_case)(seed % CASE_KINDS);
    struct availability a;
    start(&a, seed, tally, layouts[kind]);
    if (kind == CASE_LEAVE_WITH_ONE_DOWN || kind == CASE_JOINS_WITH_FOREIGN_NODE_DOWN) crash(&a, 3);
    if (kind == CASE_MINORITY_WITH_OTHER_REGION) split(&a, 1, 15000);
    if (kind == CASE_REGIONS_PART) split(&a, 0, 5000);
    if (kind == CASE_ROLLING_REPLACEMENT || kind == CASE_SINGLE_NODE_IS_REPLACED) replace(&a, 3);
    if (kind == CASE_LEAVE_WITH_ONE_DOWN) leave(&a, 1, false);
    if (kind == CASE_JOINS_WITH_FOREIGN_NODE_DOWN) join(&a, 2);
    if (kind == CASE_SINGLE_NODE_GROWS) grow(&a);
    availability_serve(&a, WAIT_MS_MAX);
    availability_finish(&a);
}
