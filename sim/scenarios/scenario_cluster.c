/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of membership, links and clocks. */
#include "sim/scenarios/scenario_common.h"

#include "node/rotation.h"
#include "sim/run.h"
#include "sim/world/bulk.h"
#include "sim/world/world.h"

#include <stdio.h>

#define YEAR_MS INT64_C(31557600000)

static uint64_t sent_by_all(struct sim *s)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) bytes += sim_bytes_sent(s, i);
    return bytes;
}

static uint64_t sent_in(struct sim *s, uint64_t ms)
{
    uint64_t before = sent_by_all(s);
    sim_run_ms(s, ms);
    return sent_by_all(s) - before;
}

/* SIM-5: if a digest advertised entries of a dead, retired or unknown replica that are never sent, peers would request
 * them forever. Idle traffic must stay small and constant. */
void scenario_idle_constant(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    for (uint32_t i = 0; i < 5; i++) scenario_add_many(s, i, "c", 40);
    scenario_converge(s, 5000);
    sim_kill(s, 4); /* dead */
    sim_kill(s, 3);
    sim_lose_disk(s, 3); /* its old replica now has no owner */
    sim_start(s, 3);
    sim_kill(s, 2);
    const uint32_t unknown = sim_add_node(s); /* joins, writes and dies while node 2 is down */
    sim_start(s, unknown);
    scenario_add_many(s, unknown, "c", 40);
    scenario_converge(s, 60000);
    sim_kill(s, unknown);
    sim_start(s, 2);
    scenario_converge(s, 60000);
    sim_run_ms(s, 60000);
    uint64_t first = sent_in(s, 60000), second = sent_in(s, 60000);
    scenario_expect(s, second <= first + first / 10, "idle traffic does not grow");
    scenario_expect(s, second < 4u * 4u * 200u * 60u, "idle traffic is small");
    scenario_end(s);
}

static bool is_listed(struct sim *s, uint32_t by, const char *name)
{
    bool listed = false;
    const struct view *view = sim_view(s, by);
    for (uint32_t i = 0; i < view->members_count; i++)
        listed |= strcmp(view->members[i].node, name) == 0 && view->members[i].state != MEMBER_LEFT;
    view_drop(view);
    return listed;
}

/* SIM-6: nodes forget a member at different times, while one of them is partitioned with the old list. That stale list
 * must not revive the member, and its increments remain. */
void scenario_forgotten_stays(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    scenario_add(s, 4, "k", 10);
    scenario_converge(s, 5000);
    sim_kill(s, 4);
    sim_run_ms(s, 10000);
    for (uint32_t i = 0; i < 3; i++) sim_partition(s, 3, i);
    sim_partition(s, 0, 1);
    sim_partition(s, 0, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n4:1");
    sim_run_ms(s, 30000);
    sim_forget(s, 1, "n4:1");
    sim_run_ms(s, 60000);
    sim_heal_all(s);
    sim_run_ms(s, RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < 4; i++) {
        scenario_expect(s, !is_listed(s, i, "n4:1"), "no node lists the forgotten member");
        scenario_expect(s, sim_value(s, i, "k") == 10, "its increments remain");
    }
    scenario_converge(s, 10000);
    scenario_end(s);
}

/* SIM-7: a dead node's entry is never merged into another replica's, so it cannot be counted twice or lost. Both sides
 * of a partition continue without the node, which then returns with unreplicated increments. */
void scenario_dead_returns(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 5, .seed = seed, .grow_only = true }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    scenario_add(s, 4, "k", 10);
    scenario_converge(s, 5000);
    for (uint32_t i = 0; i < 4; i++) sim_partition(s, 4, i);
    scenario_add(s, 4, "k", 10); /* not replicated */
    sim_run_ms(s, 1000);
    sim_kill(s, 4);
    for (uint32_t a = 0; a < 2; a++) {
        for (uint32_t b = 2; b < 4; b++) sim_partition(s, a, b);
    }
    for (uint32_t i = 0; i < 4; i++) scenario_add(s, i, "k", 1);
    sim_run_ms(s, 120000);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    sim_start(s, 4);
    scenario_converge(s, 60000);
    for (uint32_t i = 0; i < 5; i++)
        scenario_expect(s, sim_value(s, i, "k") == 24, "every acknowledged increment counts");
    scenario_end(s);
}

static uint32_t downs(struct sim *s)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++)
        count += sim_notices(s, i, NOTICE_PEER_DOWN) + sim_notices(s, i, NOTICE_PEER_INDIRECT);
    return count;
}

void scenario_add_long_names(struct sim *s, uint32_t node, uint32_t count, size_t name_bytes)
{
    char name[1024];
    for (uint32_t i = 0; i < count; i++) scenario_add(s, node, bulk_name(i, name_bytes, name), 1);
}

/* SIM-10: a node that catches up over a 4 KB/s link is never declared down, although a 56 KB frame takes five peer
 * timeouts and heartbeats queue behind it. A partial frame also shows that the peer is alive. */
void scenario_bulk_and_heartbeats(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .link_bytes_per_ms = 4 }, tally);
    sim_kill(s, 2);
    sim_lose_disk(s, 2);
    sim_run_ms(s, 5000);
    scenario_add_long_names(s, 0, 5000, 50);
    scenario_converge(s, 300000);
    uint32_t before = downs(s);
    sim_start(s, 2);
    scenario_converge(s, 300000);
    scenario_expect(s, downs(s) == before, "no peer was declared down");
    scenario_end(s);
}

/* SIM-10b: while a member is away no incarnation is finalized, so each counter keeps a before-image per incarnation.
 * The member needs all of them, because any incarnation may be reassigned. That equals what it would have received had
 * it stayed, and must be sent only once. */
void scenario_restarts_on_a_slow_link(uint64_t seed, struct tally *tally)
{
    enum { INCARNATIONS = 20, COUNTERS = 200, NAME_BYTES = 200, BACKOFF_MS = 1000 };
    struct sim_options options = { .nodes = 2, .seed = seed, .link_bytes_per_ms = 4, .backoff_ms_max = BACKOFF_MS };
    struct sim *s = scenario_begin(&options, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    sim_kill(s, 1);
    for (uint32_t i = 0; i < INCARNATIONS; i++) {
        scenario_add_long_names(s, 0, COUNTERS, NAME_BYTES);
        sim_run_ms(s, 1000);
        /* the last incarnation has writes, so it stays provisional until the member has them */
        if (i + 1 == INCARNATIONS) break;
        sim_kill(s, 0);
        sim_start(s, 0);
    }
    uint64_t missing = sim_bytes_to_fill(s, 0), before = sim_bytes_sent(s, 0), began = sim_now_ms(s);
    scenario_expect(s, missing > (uint64_t)INCARNATIONS * COUNTERS * NAME_BYTES,
                    "it lacks a version from each incarnation");
    sim_start(s, 1);
    scenario_converge(s, RUN_CONVERGE_MS_FOR(BACKOFF_MS) + sim_transfer_ms(s));
    uint64_t heartbeats = (sim_now_ms(s) - began) / 1000 * (200 + 5 * 17); /* five PONGs report the clock */
    scenario_expect(s, sim_bytes_sent(s, 0) - before < missing * 11 / 10 + heartbeats,
                    "the missing entries are sent once");
    scenario_end(s);
}

static void expect_no_false_death(void *context, uint64_t now_ms, uint32_t node, const struct notice *notice)
{
    (void)now_ms;
    if (notice->kind == NOTICE_PEER_DOWN && strcmp(notice->node, "n4:1") != 0)
        oracle_fail(context, node, "SCENARIO", "%s is declared down, but was never paused", notice->node);
}

/* SIM-11: a paused process has received nothing, and a one-way partition looks dead from one end only. Neither may get
 * a third node declared down. */
void scenario_pause_causes_no_false_failures(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    sim_listen(s, expect_no_false_death, s);
    sim_partition_one_way(s, 3, 2);
    for (uint32_t i = 0; i < 20; i++) {
        sim_pause(s, 4);
        sim_run_ms(s, 100 + sim_random(s, 20000));
        sim_resume(s, 4);
        sim_run_ms(s, 1000 + sim_random(s, 20000));
    }
    for (uint32_t i = 0; i < 3; i++) {
        const struct view *view = sim_view(s, i);
        for (uint32_t k = 0; k < view->members_count; k++) {
            const struct view_member *m = &view->members[k];
            bool third = !m->is_self && strcmp(m->node, "n4:1") != 0 && strcmp(m->node, "n3:1") != 0;
            if (third) scenario_expect(s, m->heard, "third nodes stay connected");
        }
        view_drop(view);
    }
    scenario_expect(s, sim_notices(s, 0, NOTICE_PEER_DOWN) > 0, "the paused node was declared down");
    scenario_end(s);
}

/* SIM-12: all nodes are killed within a second and restart in random order within a minute. Nodes in a long backoff are
 * dialled by those that start later. */
void scenario_mass_restart(uint64_t seed, struct tally *tally)
{
    enum { NODES = 50 };
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = NODES, .seed = seed, .seeds = 3 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 60000), "the nodes connect");
    for (uint32_t i = 0; i < NODES; i++) {
        sim_kill(s, i);
        sim_run_ms(s, 20);
    }
    uint32_t order[NODES];
    for (uint32_t i = 0; i < NODES; i++) order[i] = i;
    for (uint32_t i = NODES - 1; i > 0; i--) {
        uint32_t k = sim_random(s, i), other = order[k];
        order[k] = order[i];
        order[i] = other;
    }
    for (uint32_t i = 0; i < NODES; i++) {
        sim_start(s, order[i]);
        sim_run_ms(s, sim_random(s, 2400));
    }
    scenario_expect(s, sim_run_until(s, scenario_all_met, 30000), "all nodes reconnect without an operator");
    scenario_end(s);
}

/* SIM-13: after a partition far longer than any timeout, the sides reconnect by themselves. */
void scenario_long_partition(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 4, .seed = seed, .grow_only = true }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    for (uint32_t a = 0; a < 2; a++) {
        for (uint32_t b = 2; b < 4; b++) sim_partition(s, a, b);
    }
    for (uint32_t i = 0; i < 600; i++) {
        scenario_add(s, i % 4, "k", 1);
        sim_run_ms(s, 1000);
    }
    sim_heal_all(s);
    scenario_expect(s, sim_run_until(s, scenario_all_met, RUN_CONVERGE_MS), "the nodes connect again");
    scenario_converge(s, 30000);
    scenario_expect(s, sim_value(s, 0, "k") == 600, "both sides add up");
    scenario_end(s);
}

static void shape_wild_clocks(struct run *r)
{
    memset(r->every_ms, 0, sizeof r->every_ms);
    memset(r->one_in, 0, sizeof r->one_in);
    r->every_ms[FAULT_WALL_JUMP] = 200;
    r->every_ms[FAULT_CLOCK_DRIFT] = 1000;
    r->every_ms[FAULT_CLOCK_JUMP] = 3000;
    r->every_ms[FAULT_KILL] = 3000;
    r->every_ms[FAULT_START] = 500;
}

/* The total time that four nodes take to converge after each of 100 increments. */
static uint64_t convergence_ms(struct sim *s, int64_t off_ms)
{
    const uint64_t began = sim_now_ms(s);
    for (uint32_t i = 0; i < 100; i++) {
        const uint32_t jumper = sim_random(s, 3);
        sim_wall_offset(s, jumper, ((int64_t)sim_random(s, 2) - 1) * off_ms);
        scenario_add(s, i % 4, "k", 1);
        scenario_converge(s, 5000);
    }
    return sim_now_ms(s) - began;
}

/* SIM-14: wall clocks jump by ten years and monotonic clocks drift. Increments are not ordered by wall clock, so
 * nothing may change. */
void scenario_wild_clocks(uint64_t seed, struct tally *tally)
{
    run_seed(
        &(struct run_options){ .seed = seed, .nodes = 4, .length_s = 30, .tally = tally, .shape = shape_wild_clocks });
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 4, .seed = seed, .latency_ms_max = 20 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    const uint64_t right_ms = convergence_ms(s, 0);
    scenario_expect(s, convergence_ms(s, 10 * YEAR_MS) <= 2 * right_ms,
                    "they agree about as fast as with right clocks");
    scenario_end(s);
}

/* SIM-17: one of five nodes is down for 100 hours under bursty load. The others' memory does not grow for it, and it
 * catches up through a full scan, since the backlog no longer reaches back that far. */
void scenario_long_absence(uint64_t seed, struct tally *tally)
{
    struct sim_options options = { .nodes = 5, .seed = seed, .snapshot_bytes = 50000, .heartbeat_ms = 10000 };
    struct sim *s = scenario_begin(&options, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    sim_kill(s, 4);
    uint64_t early = 0, late = 0;
    for (uint32_t hour = 0; hour < 100; hour++) {
        scenario_add_many(s, hour % 4, "c", 100);
        sim_run_ms(s, 3600000);
        if (hour == 10) early = mem_allocated();
        late = mem_allocated();
    }
    /* Allows for each replica's backlog positions and for array doubling. */
    scenario_expect(s, late < early + 90u * 100u * 4u * 2u * 16u, "memory does not grow with the absence");
    sim_start(s, 4);
    scenario_converge(s, 60000);
    scenario_end(s);
}

static void await_end(struct sim *s, uint32_t node, uint32_t limit_ms)
{
    for (uint32_t ms = 0; ms < limit_ms && sim_is_up(s, node); ms += 10) sim_run_ms(s, 10);
    scenario_expect(s, !sim_is_up(s, node), "it stops");
}

static void restart_often(uint64_t seed, struct tally *tally, bool has_dead_member)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .snapshot_bytes = 20000 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    scenario_add(s, 2, "k", 1);
    scenario_converge(s, 3000);
    if (has_dead_member) sim_kill(s, 2);
    for (uint32_t i = 0; i < 1000; i++) {
        scenario_add(s, 1, "k", 1);
        sim_stop(s, 1);
        await_end(s, 1, 3000);
        sim_start(s, 1);
        sim_run_ms(s, sim_random(s, 300));
    }
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(s, replicas_count(node_replicas(sim_node(s, i))) <= 4 + 1000 / ROTATION_PROVISIONAL_MAX,
                        "a replica id lasts for several restarts");
    scenario_converge(s, 60000);
    scenario_expect(s, sim_value(s, 0, "k") == 1001, "the total is exact");
    scenario_end(s);
}

/* SIM-19: a thousand clean restarts on the same disk use few replica ids. */
void scenario_many_restarts(uint64_t seed, struct tally *tally)
{
    restart_often(seed, tally, false);
}

/* The same while a member whose vote is needed is dead. */
void scenario_many_restarts_with_dead_member(uint64_t seed, struct tally *tally)
{
    restart_often(seed, tally, true);
}

static void replace_disk_often(uint64_t seed, struct tally *tally, bool has_dead_member)
{
    enum { INCARNATIONS = 1000 };
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .unchecked = true }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    if (has_dead_member) sim_kill(s, 2);
    for (uint32_t i = 0; i < INCARNATIONS; i++) {
        scenario_add(s, 1, "k", 1);
        sim_run_ms(s, sim_random(s, 300));
        sim_leave(s, 1);
        await_end(s, 1, 10000);
        sim_lose_disk(s, 1);
        sim_start(s, 1);
    }
    scenario_converge(s, 60000);
    scenario_expect(s, sim_value(s, 1, "k") == INCARNATIONS, "the total is exact");
    scenario_expect(s, scenario_writers(s, 1) == INCARNATIONS, "there is one replica id for each disk");
    scenario_end(s);
}

/* SIM-19c: each deployment leaves and restarts on an empty disk. Its increments remain, under a replica id of its
 * own. */
void scenario_many_new_disks(uint64_t seed, struct tally *tally)
{
    replace_disk_often(seed, tally, false);
}

void scenario_many_new_disks_with_dead_member(uint64_t seed, struct tally *tally)
{
    replace_disk_often(seed, tally, true);
}

static uint64_t received_by(struct sim *s, uint32_t node)
{
    return stats_get(&sim_machine(s, node)->stats, STAT_peer_bytes_in);
}

/* SIM-20: after a partition each node fetches what it lacks about once, not from every peer that has it. Links heal one
 * by one, so a third node may be sending a replica when its owner starts to. */
void scenario_heal_is_cheap(uint64_t seed, struct tally *tally)
{
    enum { NODES = 6, COUNTERS = 2000, NAME_BYTES = 1000 };
    struct sim *s = scenario_begin(
        &(struct sim_options){ .nodes = NODES, .seed = seed, .backoff_ms_max = 1000, .link_bytes_per_ms = 400 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    for (uint32_t a = 0; a < 3; a++) {
        for (uint32_t b = 3; b < NODES; b++) sim_partition(s, a, b);
    }
    sim_run_ms(s, 10000);
    for (uint32_t i = 0; i < NODES; i++) scenario_add_long_names(s, i, COUNTERS, NAME_BYTES);
    sim_run_ms(s, 10000);
    for (uint32_t i = 0; i < NODES; i += 2) { /* these lose their backlog and must use full scans */
        sim_kill(s, i);
        sim_start(s, i);
    }
    sim_run_ms(s, 20000);
    uint64_t before[NODES];
    for (uint32_t i = 0; i < NODES; i++) before[i] = received_by(s, i);
    const uint64_t missing = sim_bytes_to_fill(s, 0); /* the same on both sides */
    const uint64_t began = sim_now_ms(s);
    sim_heal(s, 0, 3);
    sim_heal(s, 3, 0);
    sim_run_ms(s, 4000 + sim_random(s, 6000));
    sim_heal_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_run_ms(s, 10000); /* redundant data may still be arriving */
    const uint64_t heartbeats = (sim_now_ms(s) - began) / 1000 * NODES * 200;
    for (uint32_t i = 0; i < NODES; i++) {
        const uint64_t bytes = received_by(s, i) - before[i];
        scenario_expect(s, bytes > missing / 2 && bytes < missing * 13 / 10 + heartbeats,
                        "each node receives its missing entries once");
    }
    scenario_end(s);
}

/* SIM-21: all peers are down for an hour. Failed dials stay infrequent and write nothing to the journal. */
void scenario_all_peers_refuse(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    scenario_converge(s, 3000);
    for (uint32_t i = 1; i < 5; i++) sim_kill(s, i);
    sim_run_ms(s, 120000);
    const struct machine *m = sim_machine(s, 0);
    uint64_t appended = m->flush.state.submitted, dials = stats_get(&m->stats, STAT_peer_connects),
             steps = tally->events;
    sim_run_ms(s, 3600000);
    scenario_expect(s, tally->events - steps < 10 * 3600, "it takes a few steps a second, of some microseconds each");
    scenario_expect(s, m->flush.state.submitted == appended, "nothing is written to the journal");
    dials = stats_get(&m->stats, STAT_peer_connects) - dials;
    scenario_expect(s, dials <= 4 * 3600 / 3 && dials >= 4 * 3600 / 5, "each peer is tried every four seconds");
    scenario_end(s);
}

/* SIM-22: both sides of a partition count up to the int64 limit. The sum saturates equally on all nodes, and is exact
 * again once it fits. */
void scenario_limits_meet(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 4, .seed = seed }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    for (uint32_t a = 0; a < 2; a++) {
        for (uint32_t b = 2; b < 4; b++) sim_partition(s, a, b);
    }
    scenario_add(s, 0, "k", INT64_MAX - 3);
    scenario_add(s, 2, "k", INT64_MAX - 3);
    scenario_add(s, 1, "low", INT64_MIN + 3);
    scenario_add(s, 3, "low", INT64_MIN + 3);
    sim_run_ms(s, 2000);
    scenario_expect(s, sim_add(s, 1, "k", 10) == ERR_RANGE, "a side refuses what does not fit");
    sim_heal_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < 4; i++) {
        scenario_expect(s, sim_value(s, i, "k") == INT64_MAX, "the value shows as the bound");
        scenario_expect(s, sim_value(s, i, "low") == INT64_MIN, "and as the lower one");
    }
    scenario_add(s, 1, "k", -INT64_MAX);
    scenario_converge(s, 5000);
    for (uint32_t i = 0; i < 4; i++)
        scenario_expect(s, sim_value(s, i, "k") == INT64_MAX - 6, "nothing was lost beyond the bound");
    scenario_end(s);
}

/* SIM-11b: a node reports a member that only others reach as alive, and one that none reaches as down. The time in
 * which it is paused does not count against them. */
void scenario_unreachable_member(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 4, .seed = seed, .latency_ms_max = 20 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 5000), "the nodes connect");
    sim_partition(s, 0, 3);
    sim_partition(s, 1, 3);
    s->is_bridged = true;
    sim_run_ms(s, 5 * SIM_PEER_TIMEOUT_MS);
    oracle_check_members(s);
    sim_power_cut(s, 3);
    sim_run_ms(s, 5 * SIM_PEER_TIMEOUT_MS);
    oracle_check_members(s);
    for (uint32_t i = 1; i < 3; i++) sim_kill(s, i);
    sim_run_ms(s, 100);
    sim_pause(s, 0);
    sim_run_ms(s, 2 * SIM_PEER_TIMEOUT_MS);
    sim_resume(s, 0);
    sim_run_ms(s, 5 * SIM_PEER_TIMEOUT_MS);
    oracle_check_members(s);
    scenario_end(s);
}

/* SIM-13b: a node shuts down, and returns with an empty disk and no seeds. Only its peer can connect the two. */
void scenario_return_without_seeds(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 2, .seed = seed }, tally);
    scenario_add(s, 1, "k", 1);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_stop(s, 1);
    sim_run_ms(s, 2000 + sim_random(s, 60000));
    sim_lose_disk(s, 1);
    s->options.no_seeds = true;
    sim_start(s, 1);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, sim_value(s, 1, "k") == 1, "the node gets its data back");
    scenario_end(s);
}
