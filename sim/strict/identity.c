/* SPDX-License-Identifier: Apache-2.0 */
/* SIM-43v: nodes restart with another name, region, directory or list of peers. All clients share one serial order. */
#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/strict/electorate.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/scripted.h"
#include "sim/strict/strict.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/world.h"

#include <stdio.h>

#define DOWN_MS (2 * SIM_PEER_TIMEOUT_MS) /* until a member can be forgotten */

static struct strict_clients *start(uint64_t seed, struct tally *tally, uint32_t nodes)
{
    return scripted_start(
        (struct sim_options){ .seed = seed, .nodes = nodes, .seeds = nodes < 3 ? nodes : 3, .async = true }, tally);
}

static void rest(struct strict_clients *c, uint32_t ms)
{
    c->is_resting = true;
    strict_clients_serve(c, ms);
    c->is_resting = false;
}

/* --- Regions --- */

static void restart_in(struct strict_clients *c, uint32_t node, const char *region, bool loses_disk)
{
    sim_kill(c->sim, node);
    strict_clients_serve(c, 600); /* so that a region of four drops the voter */
    if (loses_disk) sim_lose_disk(c->sim, node);
    sim_machine(c->sim, node)->region = region;
    sim_start(c->sim, node);
}

static void expect_moving(struct strict_clients *c, uint32_t nodes)
{
    rest(c, 1500);
    for (uint32_t i = 0; i < c->sim->options.nodes; i++)
        scenario_expect(c->sim, electorate_is_moving(sim_node(c->sim, i)) == (nodes >> i & 1),
                        "a region is renamed exactly when all its members have the new name");
}

static void run_rolling_rename(uint64_t seed, struct tally *tally)
{
    const uint32_t nodes = 1 + (uint32_t)(seed % 4);
    struct strict_clients *c = start(seed, tally, nodes);
    c->think_ms_max = 200;
    for (uint32_t step = 0; step < 2 * nodes; step++) {
        const uint32_t node = step % nodes;
        restart_in(c, node, step < nodes ? "east" : NULL, nodes > 1 && sim_random(c->sim, 2) == 0);
        scenario_expect(c->sim, scripted_serves(c, node, REPAIR_MS_MAX), "the node serves under its new region");
        expect_moving(c, node + 1 == nodes ? 0 : (2u << node) - 1);
    }
    scripted_finish(c);
}

static void run_occupied_region(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 3 }, tally);
    sim_put_in_west(c->sim, 2);
    c->idle_nodes = 1u << 2;
    sim_start_all(c->sim);
    scripted_expect_service(c, 0, true, "the region serves");
    for (uint32_t i = 0; i < 2; i++) restart_in(c, i, "west", false);
    scripted_expect_service(c, 1, false, "a node cannot take its votes into a region that has voters");
    restart_in(c, 0, "east", false);
    scripted_expect_service(c, 0, true, "it still votes in its former region");
    c->idle_nodes |= 1u << 1;
    restart_in(c, 1, "west", true);
    scripted_expect_service(c, 0, true, "a voter that has begun anew in another region is gone");
    scripted_finish(c);
}

/* A rollout of a new region name reaches a new node during its initial sync. */
static void run_rename_while_joining(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 3 }, tally);
    struct sim *s = c->sim;
    for (uint32_t i = 0; i < 3; i++) sim_machine(s, i)->region = "east";
    sim_start_all(s);
    scripted_expect_service(c, 0, true, "the region serves");
    rest(c, 1500);
    const uint32_t node = sim_add_node(s);
    sim_machine(s, node)->region = "east";
    s->network.fault_rates.drop = 10000; /* every block */
    sim_start(s, node);
    rest(c, 1500);
    scenario_expect(s, electorate_voters(sim_node(s, node)) && !bootstrap_knows_cluster(sim_node(s, node)),
                    "the new node has the voters, but not the data");
    sim_kill(s, node);
    s->network.fault_rates.drop = 0;
    sim_machine(s, node)->region = "north";
    sim_start(s, node);
    scenario_expect(s, electorate_is_moving(sim_node(s, node)), "it stays in the region that it was joining");
    scripted_expect_service(c, node, true, "it serves there");
    scripted_finish(c);
}

/* --- Names and copies --- */

static void forget_first_name(struct strict_clients *c, uint32_t node, uint32_t member)
{
    char name[16];
    (void)snprintf(name, sizeof name, "n%u:1", member);
    sim_override_vote(c->sim, node, name);
}

/* A fourth node leaves. The others lose power just after a reply, and return as copies or under new names. */
static void run_power_loss(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 4);
    struct sim *s = c->sim;
    const bool renames = seed % 2;
    sim_leave(s, 3);
    strict_clients_serve(c, 1500);
    scenario_expect(s, !sim_is_up(s, 3) && scripted_serves(c, 0, REPAIR_MS_MAX), "three nodes serve");
    for (uint32_t i = 0; i < 3; i++) {
        sim_power_cut(s, i);
        if (renames) sim_rename(s, i, 2);
        if (!renames) sim_mark_copied(s, i);
    }
    for (uint32_t i = 0; i < 4; i++) sim_set_peers(s, i, 7);
    for (uint32_t i = 0; i < 3; i++) sim_start(s, i);
    rest(c, DOWN_MS);
    for (uint32_t i = 0; i < 3 && renames; i++) forget_first_name(c, 0, i);
    scripted_expect_service(c, 0, true, "the nodes continue with their accepted values");
    sim_start(s, 3);
    scripted_expect_service(c, 3, true, "the node that had left brings back no former voters");
    scripted_finish(c);
}

/* The only intact voter lacks the latest writes, and loses the others just after it has forgotten their names. */
static void run_renamed_majority(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 3);
    struct sim *s = c->sim;
    sim_kill(s, 2);
    scenario_expect(s, scripted_serves(c, 0, REPAIR_MS_MAX), "two nodes serve");
    for (uint32_t i = 0; i < 2; i++) {
        sim_power_cut(s, i);
        sim_rename(s, i, 2);
    }
    sim_start_all(s);
    rest(c, DOWN_MS);
    sim_isolate(s, 2);
    for (uint32_t i = 0; i < 2; i++) forget_first_name(c, 2, i);
    scripted_expect_service(c, 2, false, "it does not decide without them");
    strict_clients_serve(c, SIM_PEER_TIMEOUT_MS);
    scenario_expect(s, scripted_status(s, 2).refusal == STRICT_UNHEARD, "it names the remedy");
    sim_heal_all(s);
    scripted_expect_service(c, 2, true, "it does with them");
    scripted_finish(c);
}

/* --- A single node --- */

static void run_single_node(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 1);
    struct sim *s = c->sim;
    sim_kill(s, 0);
    sim_rename(s, 0, 2);
    sim_set_peers(s, 0, 1);
    sim_start(s, 0);
    scripted_expect_service(c, 0, true, "a single node changes its name without an operator");
    sim_keep_image(s, 0);
    sim_kill(s, 0);
    sim_set_peers(s, sim_add_node(s), 3);
    sim_set_peers(s, 0, 3);
    sim_start(s, 0);
    scripted_expect_service(c, 0, false, "a sole voter waits for a new peer");
    sim_start(s, 1);
    scripted_expect_service(c, 1, true, "the peer joins");
    for (uint32_t i = 0; i < 2; i++) sim_kill(s, i);
    sim_restore_image(s, 0);
    sim_mark_restored(s, 0);
    sim_start(s, 0);
    scripted_expect_service(c, 0, false, "a backup does not trust its list of voters");
    scenario_expect(s, scripted_status(s, 0).refusal == STRICT_UNHEARD && scripted_status(s, 0).reachable == 0,
                    "it takes no new seat");
    sim_start(s, 1);
    scripted_expect_service(c, 0, true, "it learns the current one");
    scripted_finish(c);
}

void scenario_strict_identity(uint64_t seed, struct tally *tally)
{
    run_rolling_rename(seed, tally);
    run_occupied_region(seed, tally);
    run_power_loss(seed, tally);
    run_renamed_majority(seed, tally);
    run_single_node(seed, tally);
    run_rename_while_joining(seed, tally);
}
