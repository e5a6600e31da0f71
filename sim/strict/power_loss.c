/* SPDX-License-Identifier: Apache-2.0 */
/* A node restarts without a majority, and has a strict write only as its vote. */
#include "sim/strict/strict.h"

#include "node/context.h"
#include "node/strict/electorate.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define NODES 3u
#define READY_MS (READY_AFTER_MS + 500)

/* The key is 2, and every disk has that only as a vote. */
static void start_with_votes(struct strict_clients *c, uint64_t seed, struct tally *tally)
{
    increments_start(c, (struct sim_options){ .seed = seed, .nodes = NODES, .sync_ms_max = 1 }, tally);
    struct sim *s = c->sim;
    sim_run_ms(s, 1000);
    for (uint32_t node = 0; node < NODES; node++) sim_slow_disk(s, node, node == PROPOSER ? 10 : 20);
    increments_add(c, PROPOSER);
    sim_run_ms(s, 2);
}

static void cut_power(struct sim *s, uint32_t node)
{
    sim_power_cut(s, node);
    sim_slow_disk(s, node, 0);
}

static void stop(struct sim *s, uint32_t node)
{
    sim_stop(s, node);
    while (sim_is_up(s, node)) sim_run_ms(s, 10);
}

/* Returns whether the node refuses the key. */
static bool expect_no_old_value(struct strict_clients *c, uint32_t node, enum consistency level)
{
    strict_clients_step(c); /* runs own_writes_check */
    const bool is_shown = increments_read(c, node, level, INCREMENTS_KEY);
    scenario_expect(c->sim, !is_shown || sim_value(c->sim, node, INCREMENTS_KEY) == 2, "no read goes backwards");
    return !is_shown;
}

static void expect_lone_service(struct strict_clients *c, uint32_t node)
{
    for (enum consistency level = CONSISTENCY_LOCAL; level < CONSISTENCY_STRICT; level++) {
        (void)expect_no_old_value(c, node, level);
        scenario_expect(c->sim, increments_read(c, node, level, "other"), "other keys can be read");
    }
    sim_run_ms(c->sim, READY_MS);
    scenario_expect(c->sim, sim_node(c->sim, node)->status.is_ready, "the node is ready");
    (void)expect_no_old_value(c, node, CONSISTENCY_LOCAL);
}

static void expect_recovery(struct strict_clients *c, uint32_t node)
{
    const uint64_t deadline_ms = c->sim->now_ms + RECOVERY_MS;
    while (expect_no_old_value(c, node, CONSISTENCY_LOCAL)) {
        scenario_expect(c->sim, c->sim->now_ms < deadline_ms, "the refusal ends without a strict client");
        sim_run_ms(c->sim, 1);
    }
}

static void run_first_to_boot(uint64_t seed, struct tally *tally, uint32_t node, bool is_overridden)
{
    struct strict_clients c;
    start_with_votes(&c, seed, tally);
    struct sim *s = c.sim;
    for (uint32_t i = 0; i < NODES; i++) cut_power(s, i);
    sim_start(s, node);
    expect_lone_service(&c, node);
    (is_overridden ? sim_kill : stop)(s, node);
    sim_start(s, node);
    expect_lone_service(&c, node);
    for (uint32_t i = 1; i < NODES && is_overridden; i++)
        sim_override_vote(s, node, sim_machine(s, (node + i) % NODES)->name);
    if (!is_overridden) sim_start(s, 1);
    expect_recovery(&c, node);
    increments_finish(&c);
}

/* The node hears of the new voters before it has their entries. */
static void run_new_voters(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    start_with_votes(&c, seed, tally);
    struct sim *s = c.sim;
    cut_power(s, PROPOSER);
    sim_start(s, sim_add_node(s));
    const uint64_t before = electorate_id(sim_node(s, 0));
    sim_run_ms(s, RECOVERY_MS);
    scenario_expect(s, electorate_id(sim_node(s, 0)) != before, "the others choose new voters");
    sim_isolate(s, PROPOSER);
    sim_start(s, PROPOSER);
    expect_lone_service(&c, PROPOSER);
    sim_heal_all(s);
    expect_recovery(&c, PROPOSER);
    increments_finish(&c);
}

enum restart { RESTART_AFTER_KILL, RESTART_AFTER_STOP, RESTART_AFTER_REBOOT, RESTARTS };

/* The node has acknowledged only the first write. Its vote for the second stays undecided. */
static void run_ordinary_restart(uint64_t seed, struct tally *tally, enum restart restart)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .nodes = NODES }, tally);
    struct sim *s = c.sim;
    const struct strict_client *client = increments_admit(&c, PROPOSER);
    scenario_expect(s, client != NULL, "the command is admitted");
    sim_isolate(s, PROPOSER);
    (void)increments_await_reply(&c, client);
    (restart == RESTART_AFTER_KILL ? sim_kill : stop)(s, PROPOSER);
    if (restart == RESTART_AFTER_REBOOT) sim_power_cut(s, PROPOSER);
    sim_start(s, PROPOSER);
    scenario_expect(s, increments_are_accepted(s, PROPOSER), "the node has its vote");
    scenario_expect(s, increments_read(&c, PROPOSER, CONSISTENCY_LOCAL, INCREMENTS_KEY), "no read is refused");
    sim_heal_all(s);
    increments_finish(&c);
}

static void run_synced_commit(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    start_with_votes(&c, seed, tally);
    sim_run_ms(c.sim, 200);
    for (uint32_t i = 0; i < NODES; i++) cut_power(c.sim, i);
    for (uint32_t i = 0; i < NODES; i++) {
        sim_isolate(c.sim, i);
        sim_start(c.sim, i);
        scenario_expect(c.sim, !expect_no_old_value(&c, i, CONSISTENCY_LOCAL), "a node that has the write shows it");
    }
    sim_heal_all(c.sim);
    increments_finish(&c);
}

void scenario_strict_power_loss(uint64_t seed, struct tally *tally)
{
    run_first_to_boot(seed, tally, PROPOSER, seed % 2);
    run_first_to_boot(seed, tally, 0, !(seed % 2));
    run_new_voters(seed, tally);
    for (enum restart restart = 0; restart < RESTARTS; restart++) run_ordinary_restart(seed, tally, restart);
    run_synced_commit(seed, tally);
}
