/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes leave while clients increment and drain. Faults meet the handover at any of its stages, and nodes that have
 * left return with their data. The drains must collect each increment exactly once. */
#include "sim/scenarios/scenario_drains.h"

#include "keyspace/change.h"
#include "node/context.h"
#include "sim/run.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/world.h"

#define NODES 4u
#define ROUNDS 8u
#define DURABLE_MS 300u /* after which no crash loses a write */
#define LEAVE_MS 15000u

static const char *const names[] = { "a", "b", "c" };
#define NAMES (sizeof names / sizeof *names)

struct billing {
    struct sim *sim;
    int64_t added, drained;
};

static uint32_t draw(struct billing *b, uint32_t below)
{
    return sim_random(b->sim, below - 1);
}

static void drain(struct billing *b, uint32_t node, const char *name)
{
    const int64_t before = sim_value(b->sim, node, name);
    if (sim_change(b->sim, node, name, &(struct change){ .kind = CHANGE_DRAIN }) == ERR_OK)
        b->drained += before - sim_value(b->sim, node, name);
    scenario_expect(b->sim, b->drained <= b->added, "no increment is drained twice");
}

static void serve_clients(struct billing *b)
{
    for (uint32_t i = 0; i < 12; i++) {
        const uint32_t node = draw(b, NODES);
        const char *name = names[draw(b, NAMES)];
        const int64_t amount = 1 + draw(b, 100);
        if (!sim_is_up(b->sim, node)) continue;
        if (draw(b, 3) == 0)
            drain(b, node, name);
        else if (sim_add(b->sim, node, name, amount) == ERR_OK)
            b->added += amount;
        sim_run_ms(b->sim, draw(b, 20));
    }
    sim_run_ms(b->sim, DURABLE_MS);
}

static void run_until_handover(struct billing *b, uint32_t node)
{
    for (uint32_t ms = 0; ms < LEAVE_MS && sim_is_up(b->sim, node); ms++) {
        if (sim_node(b->sim, node)->leave == LEAVE_HANDED_OVER) break;
        sim_run_ms(b->sim, 1);
    }
}

static void disturb_handover(struct billing *b, uint32_t leaver)
{
    enum { NOTHING, KILL_LEAVER, KILL_OTHER, ISOLATE_LEAVER, SECOND_LEAVER, FAULTS };
    struct sim *s = b->sim;
    const uint32_t fault = draw(b, FAULTS), other = (leaver + 1 + draw(b, NODES - 1)) % NODES;
    run_until_handover(b, leaver);
    sim_run_ms(s, draw(b, 2) * draw(b, 20));
    if (fault == KILL_LEAVER && sim_is_up(s, leaver)) sim_kill(s, leaver);
    if (fault == KILL_OTHER && sim_is_up(s, other)) sim_kill(s, other);
    if (fault == SECOND_LEAVER && sim_is_up(s, other)) sim_leave(s, other);
    for (uint32_t i = 0; i < NODES && fault == ISOLATE_LEAVER; i++) {
        if (i != leaver) sim_partition(s, i, leaver);
    }
}

static void start_all(struct sim *s)
{
    sim_heal_all(s);
    for (uint32_t i = 0; i < NODES; i++) {
        if (!sim_is_up(s, i)) sim_start(s, i);
    }
}

static void drain_everything(struct billing *b, const char *what)
{
    for (uint32_t i = 0; i < NODES * NAMES; i++) {
        if (sim_is_up(b->sim, i % NODES)) drain(b, i % NODES, names[i / NODES]);
    }
    scenario_expect(b->sim, b->drained == b->added, what);
}

void scenario_drains_of_leaving_nodes(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = NODES, .seed = seed, .seeds = NODES, .commands = true, .has_gc = true, .backoff_ms_max = 1000
    };
    struct billing b = { .sim = scenario_begin(&options, tally) };
    struct sim *s = b.sim;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        const uint32_t leaver = draw(&b, NODES);
        sim_run_ms(s, 3000);
        serve_clients(&b);
        sim_leave(s, leaver);
        disturb_handover(&b, leaver);
        serve_clients(&b);
        sim_run_ms(s, draw(&b, 2) * LEAVE_MS);
        serve_clients(&b);
        start_all(s);
        serve_clients(&b);
        sim_run_ms(s, LEAVE_MS);
        start_all(s);
    }
    scenario_converge(s, RUN_CONVERGE_MS);
    serve_clients(&b);
    sim_leave(s, 0);
    for (uint32_t ms = 0; ms < LEAVE_MS && sim_is_up(s, 0); ms++) sim_run_ms(s, 1);
    scenario_expect(s, !sim_is_up(s, 0), "the node leaves");
    drain_everything(&b, "the members drain all increments as soon as the node has left");
    start_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    drain_everything(&b, "the node drains nothing when it returns");
    scenario_end(s);
}
