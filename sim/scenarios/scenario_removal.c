/* SPDX-License-Identifier: Apache-2.0 */
/* Removed members: --forget-after-ms forgets replaced machines, but never from the minority side of a partition, and a
 * node that has left can rejoin. */
#include "sim/scenarios/scenario_common.h"

#include "crdt/replicas.h"
#include "node/routing.h"
#include "sim/run.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define FORGET_AFTER_MS 120000u
#define SETTLE_MS 10000u

static struct sim *begin(uint32_t nodes, uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = nodes,
                                         .seed = seed,
                                         .seeds_are_newest = true,
                                         .backoff_ms_max = 1000,
                                         .forget_after_ms = FORGET_AFTER_MS };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, SETTLE_MS);
    return s;
}

static uint32_t draw(struct sim *s, uint32_t below)
{
    return (uint32_t)random_below(&s->random, below);
}

static uint32_t members_at(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    const uint32_t count = view->ring_count;
    view_drop(view);
    return count;
}

static bool is_synced(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    const bool synced = view->self->status.rank > 0 && routing_confirmed_primary(view);
    view_drop(view);
    return synced;
}

static void add_machine(struct sim *s)
{
    const uint32_t node = sim_add_node(s);
    sim_start(s, node);
    sim_run_ms(s, 1500 + draw(s, 1000));
}

/* The machine never answers again. */
static void terminate(struct sim *s, uint32_t node, bool is_graceful)
{
    if (is_graceful) {
        sim_stop(s, node);
        sim_run_ms(s, 1500);
    } else if (draw(s, 2) == 0) {
        sim_kill(s, node);
    } else {
        sim_power_cut(s, node);
        sim_isolate(s, node);
    }
    sim_run_ms(s, draw(s, 1000));
}

void scenario_rolling_replacement(uint64_t seed, struct tally *tally)
{
    const uint32_t size = 2 + (uint32_t)(seed % 4);
    struct sim *s = begin(size, seed, tally);
    const bool is_graceful = size == 2 || draw(s, 2) == 0;
    const uint32_t replaced = size * (1 + draw(s, 2));
    const uint32_t surge = is_graceful && replaced == size && draw(s, 2) == 0 ? size : draw(s, 2);
    scenario_add(s, 0, "k", 5);
    for (uint32_t i = 0; i < surge; i++) add_machine(s);
    sim_run_ms(s, 1000);
    for (uint32_t old = 0; old < replaced; old++) {
        terminate(s, old, is_graceful);
        if (old + surge < replaced) add_machine(s);
    }
    sim_run_ms(s, SETTLE_MS);
    scenario_expect(s, members_at(s, replaced) == replaced + size, "no member is forgotten before its time");
    bool has_primary = false;
    for (uint32_t node = replaced; node < replaced + size; node++) has_primary |= is_synced(s, node);
    scenario_expect(s, has_primary, "the cluster has a synced node before it forgets a member");
    sim_run_ms(s, FORGET_AFTER_MS + SETTLE_MS);
    for (uint32_t node = replaced; node < replaced + size; node++) {
        scenario_expect(s, members_at(s, node) == size && is_synced(s, node), "the old machines are forgotten");
        scenario_expect(s, sim_value(s, node, "k") == 5, "their counts remain");
    }
    scenario_end(s);
}

static void partition_from(struct sim *s, uint32_t node, uint32_t first, uint32_t end)
{
    for (uint32_t other = first; other < end; other++) {
        sim_partition(s, node, other);
        if (draw(s, 2) == 0) sim_break_links(s, node, other);
    }
}

/* The minority loses the others one by one, so it has a majority of those that it last reached each time. */
void scenario_minority_forgets_no_member(uint64_t seed, struct tally *tally)
{
    const uint32_t size = 3 + (uint32_t)(seed % 4);
    struct sim *s = begin(size, seed, tally);
    const uint32_t majority = size - 1 - draw(s, size / 2);
    for (uint32_t node = 0; node < majority; node++) {
        partition_from(s, node, majority, size);
        sim_run_ms(s, draw(s, 6000));
    }
    sim_run_ms(s, 100);
    for (uint32_t total = size; total < 2 * majority; total++) { /* new nodes join the minority, up to a tie */
        const uint32_t newcomer = sim_add_node(s);
        partition_from(s, newcomer, 0, majority);
        sim_start(s, newcomer);
        sim_run_ms(s, draw(s, 3000));
    }
    sim_run_ms(s, 2 * FORGET_AFTER_MS);
    for (uint32_t node = majority; node < s->options.nodes; node++)
        scenario_expect(s, sim_notices(s, node, NOTICE_PEER_LEFT) == 0 && !is_synced(s, node), "the minority waits");
    scenario_expect(s, members_at(s, 0) == (2 * majority > size ? majority : size), "only a majority forgets the rest");
    sim_heal_all(s);
    sim_run_ms(s, 3 * SETTLE_MS);
    for (uint32_t node = 0; node < s->options.nodes; node++)
        scenario_expect(s, members_at(s, node) == s->options.nodes && is_synced(s, node), "forgotten nodes rejoin");
    scenario_end(s);
}

void scenario_reachable_member_is_kept(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(3, seed, tally);
    for (uint32_t node = 0; node < 3; node++) sim_isolate(s, node);
    sim_run_ms(s, 2 * FORGET_AFTER_MS);
    sim_heal(s, 0, 1);
    sim_heal(s, 1, 0);
    sim_run_ms(s, FORGET_AFTER_MS - 2000);
    sim_heal(s, 1, 2);
    sim_heal(s, 2, 1);
    sim_run_ms(s, 2 * FORGET_AFTER_MS);
    for (uint32_t node = 0; node < 3; node++)
        scenario_expect(s, sim_notices(s, node, NOTICE_PEER_LEFT) == 0, "a member that one peer reaches in time stays");
    scenario_end(s);
}

#define LEAVER 2u

static bool has_finalized_leaver(struct sim *s, uint32_t node)
{
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    for (uint32_t i = 1; i < replicas_count(replicas); i++) {
        if (registry_origin(&s->registry, replicas_id(replicas, i)) == sim_machine(s, LEAVER)->ledger.own)
            return incarnations_are_finalized_at(replicas_history(replicas, i), 1);
    }
    return false;
}

static bool is_leaver_finalized(struct sim *s)
{
    return has_finalized_leaver(s, 0) || has_finalized_leaver(s, 1);
}

static bool is_delete_replicated(struct sim *s)
{
    return sim_value(s, 0, "k") == 0 && sim_value(s, 1, "k") == 0;
}

static void expect_everywhere(struct sim *s, int64_t value, const char *what)
{
    sim_run_ms(s, SETTLE_MS);
    for (uint32_t node = 0; node < s->options.nodes; node++)
        scenario_expect(s, !sim_is_up(s, node) || sim_value(s, node, "k") == value, what);
}

void scenario_leave_awaits_a_disk(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 2, .seed = seed }, tally);
    sim_run_ms(s, 5000);
    sim_slow_disk(s, 0, 500 + sim_random(s, 1000));
    scenario_add(s, 1, "k", 5);
    sim_leave(s, 1);
    for (uint32_t ms = 0; sim_is_up(s, 1); ms++) {
        scenario_expect(s, ms < SETTLE_MS, "the node leaves");
        sim_run_ms(s, 1);
    }
    sim_power_cut(s, 0);
    sim_slow_disk(s, 0, 0);
    sim_start(s, 0);
    expect_everywhere(s, 5, "the peer had the increment on disk");
    scenario_end(s);
}

/* The DEL's baseline has no provenance, and no running node can tell the owner that its incarnation is final. */
void scenario_rejoin_after_finalization(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .seeds = 3,
                                         .commands = true,
                                         .has_gc = true,
                                         .backoff_ms_max = 1000,
                                         .grace_ms = seed % 2 ? 60000 : 0,
                                         .retention_ms = 3600000 };
    struct sim *s = scenario_begin(&options, tally);
    scenario_add(s, LEAVER, "k", 5);
    sim_run_ms(s, 2000);
    sim_stop(s, LEAVER); /* after `leave`, it would take a new replica ID in any case */
    sim_run_ms(s, 500);
    sim_forget(s, 0, sim_machine(s, LEAVER)->name);
    scenario_expect(s, !sim_is_up(s, LEAVER) && !is_leaver_finalized(s), "the node leaves with provisional writes");
    scenario_expect(s, sim_run_until(s, is_leaver_finalized, SETTLE_MS), "a member finalizes them");
    const uint32_t finalizer = has_finalized_leaver(s, 0) ? 0 : 1;
    scenario_delete(s, finalizer, "k");
    scenario_expect(s, sim_run_until(s, is_delete_replicated, SETTLE_MS), "the other member receives the DEL");
    sim_kill(s, finalizer);
    sim_start(s, LEAVER);
    expect_everywhere(s, 0, "the DEL holds on the node that rejoins");
    scenario_add(s, LEAVER, "k", 2);
    expect_everywhere(s, 2, "its later increment counts");
    sim_start(s, finalizer);
    scenario_converge(s, RUN_CONVERGE_MS);
    expect_everywhere(s, 2, "the member's return changes nothing");
    scenario_end(s);
}

static void shape_removal(struct run *r)
{
    r->sim->options.forget_after_ms = 1 + run_draw(r, 5000);
}

void scenario_random_removals(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){
        .seed = seed, .nodes = 3 + (uint32_t)(seed % 3), .tally = tally, .shape = shape_removal });
}

/* SIM-43y: one of two voters gets SIGTERM, and tries to hand over its vote. In half of the runs, its peer has just
 * become unreachable and stays so. run_heal checks that the node exits. */
void scenario_shutdown_of_a_voter(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 2, .seed = seed, .has_gc = true, .forget_after_ms = 600000 };
    struct sim *s = scenario_begin(&options, tally);
    struct run r = { .sim = s };
    sim_run_ms(s, 20000);
    scenario_add(s, 0, "k", 1);
    sim_machine(s, 1)->is_excluded = seed % 2 == 0;
    sim_stop(s, 0);
    scenario_expect(s, sim_is_up(s, 0) && keyspace_writes_refused(node_keyspace(sim_node(s, 0))) == ERR_OK,
                    "the node serves clients while it hands over its vote");
    run_heal(&r);
    sim_machine(s, 1)->is_excluded = false;
    run_heal(&r);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_end(s);
}
