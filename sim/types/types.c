/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/types/types.h"

#include "sim/application/cluster.h"
#include "sim/types/traffic.h"
#include "sim/world/faults.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define NODES_MIN 3u
#define DISK_FAULTS_MAX (NODES_MIN - 1) /* so that some node keeps what all had */
#define RETENTION_MS 400000u            /* longer than the rounds, so that no stale node returns after a retirement */

struct types {
    struct run run;
    struct client client;
    struct conditions conditions;
    struct traffic *traffic;
    bool is_quiet;
    uint32_t losses; /* of disks, as far as `conditions` knows */
};

static uint32_t draw(struct types *t, uint32_t below)
{
    return run_draw(&t->run, below);
}

static bool loses_disk(enum fault fault)
{
    return fault == FAULT_DISK_LOST || fault == FAULT_DISK_OLD || fault == FAULT_REMOVE ||
           (fault >= FAULT_BIT_FLIP && fault <= FAULT_MISDIRECT);
}

static bool changes_members(enum fault fault)
{
    return fault == FAULT_REMOVE || (fault >= FAULT_FORGET && fault <= FAULT_ADD);
}

static bool keeps_members(enum fault fault, bool is_async)
{
    if (fault == FAULT_SYNC_FAILS || fault == FAULT_WRITE_SHORT) return !is_async;
    if (changes_members(fault)) return false;
    return fault_keeps_writes(fault, is_async) || loses_disk(fault) || fault == FAULT_DISK_COPIED ||
           (fault >= FAULT_FRAME_DROP && fault <= FAULT_FRAME_SWAP) || fault >= FAULT_CLOCK_DRIFT;
}

static bool is_allowed(enum fault fault, bool is_async)
{
    return keeps_members(fault, is_async) || changes_members(fault);
}

static uint32_t disk_losses(const struct sim *s)
{
    return s->disks_lost + s->disks_old + s->corruptions + s->options.nodes - sim_nodes_left(s);
}

static void note_divergence(struct types *t)
{
    t->conditions.has_diverged = true;
    t->conditions.is_diverged = t->conditions.had_absence[t->conditions.round] = true;
    t->client.nodes_count = t->run.sim->options.nodes;
}

/* A node is down just after it has lost its disk. Corruption takes effect at any later start. */
static void note_disk_faults(struct types *t)
{
    const struct sim *s = t->run.sim;
    if (t->client.nodes_count < s->options.nodes) note_divergence(t);
    if (t->losses == disk_losses(s)) return;
    t->losses = disk_losses(s);
    t->conditions.may_lose_writes = s->corruptions > 0;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (!sim_is_up(s, node) || s->corruptions > 0) traffic_doubt(t->traffic, node);
        sim_machine(s, node)->is_excluded = sim_machine(s, node)->is_removed;
    }
    note_divergence(t);
}

static void poll_client(struct types *t)
{
    client_poll(&t->client);
    traffic_advance(t->traffic);
    t->conditions.had_absence[t->conditions.round] |= t->client.excused_ms > 0 || t->conditions.is_diverged;
}

static void planned(void *context, uint32_t what, uint32_t node)
{
    struct types *t = context;
    if (what != PLAN_TICK) {
        if (what < FAULT_COUNT && loses_disk(what) && t->losses >= DISK_FAULTS_MAX) return;
        fault_inject(&t->run, what, node);
        if (what < FAULT_COUNT && changes_members(what) && !t->run.faults_stopped) note_divergence(t);
        note_disk_faults(t);
    } else if (!t->is_quiet) {
        poll_client(t);
        traffic_send(t->traffic);
        sim_plan_at(t->run.sim, TICK_MS, PLAN_TICK, 0);
    }
}

/* Rounds */

static uint32_t draw_running(struct types *t)
{
    uint32_t node;
    do node = draw(t, t->run.sim->options.nodes);
    while (!sim_is_up(t->run.sim, node));
    return node;
}

static void send_to(struct types *t, uint32_t node)
{
    poll_client(t);
    traffic_send_to(t->traffic, node);
}

static void isolate(struct types *t, uint32_t node)
{
    sim_isolate(t->run.sim, node);
    poll_client(t);
    t->conditions.isolated_node = node;
    t->conditions.isolated_since_ms = t->client.now_ms;
}

static void outage(struct types *t)
{
    struct sim *s = t->run.sim;
    const uint32_t node = draw_running(t), kind = draw(t, 4);
    send_to(t, node);
    run_ticks(&t->run, 0, 200);
    if (kind < 2)
        isolate(t, node);
    else
        (kind == 2 ? sim_kill : sim_pause)(s, node);
    run_ticks(&t->run, 2000, 20000);
    sim_resume(s, node);
    if (!sim_is_up(s, node)) sim_start(s, node);
    send_to(t, node);
}

/* Two processes continue from one disk, at the same time or one after the other. */
static void divergence(struct types *t)
{
    struct sim *s = t->run.sim;
    uint32_t node = draw_running(t);
    const bool can_roll_back = t->losses < DISK_FAULTS_MAX, can_copy = s->options.nodes < CLIENT_NODES_MAX;
    if (can_roll_back && (!can_copy || draw(t, 2) == 0)) {
        sim_keep_image(s, node);
        send_to(t, node);
        run_ticks(&t->run, 0, 8000);
        sim_kill(s, node);
        sim_restore_image(s, node);
        s->tally->faults[FAULT_DISK_OLD]++;
    } else if (can_copy) {
        node = sim_add_copy(s, node);
        s->tally->faults[FAULT_DISK_COPIED]++;
    }
    note_disk_faults(t);
    isolate(t, node);
    if (!sim_is_up(s, node)) sim_start(s, node);
    run_ticks(&t->run, 3000, 12000);
    send_to(t, node);
}

static void random_faults(struct types *t)
{
    t->run.faults_stopped = false;
    faults_begin(&t->run);
    run_ticks(&t->run, 5000, 20000);
    t->run.faults_stopped = true;
}

static void run_round(struct types *t, enum types_rounds kind)
{
    static void (*const rounds[])(struct types *) = { random_faults, outage, divergence, random_faults };
    struct sim *s = t->run.sim;
    t->is_quiet = false;
    sim_plan_at(s, TICK_MS - s->now_ms % TICK_MS, PLAN_TICK, 0);
    sim_run_ms(s, TICK_MS - s->now_ms % TICK_MS);
    run_ticks(&t->run, 0, 4000);
    forces_begin(&t->run);
    rounds[kind == ROUNDS_OF_ANY_KIND || kind == ROUNDS_WITH_STORES ? draw(t, 4) : kind](t);
    t->conditions.isolated_since_ms = 0;
    run_heal(&t->run);
    run_ticks(&t->run, 0, 4000);
    forces_end();
    t->is_quiet = true;
    traffic_end_scripts(t->traffic);
    sim_run_ms(s, TRAFFIC_TTL_MS_MAX + s->options.skew_ms + 2 * SIM_HEARTBEAT_MS); /* idle clocks lag */
    run_converge(&t->run, "a round has ended");
    poll_client(t);
    t->conditions.is_diverged = s->corruptions > 0;
}

void types_run(uint64_t seed, enum types_rounds kind, struct tally *tally)
{
    struct types t = {
        .run = { .options = { .seed = seed, .tally = tally }, .faults_stopped = true, .memory_before = mem_allocated() }
    };
    random_init(&t.run.random, seed * 32452843 + 7);
    cluster_draw(&t.run, NODES_MIN + (draw(&t, 4) == 0), &t.client);
    cluster_draw_faults(&t.run, draw(&t, 3) == 0 ? is_allowed : keeps_members);
    /* A node that corrects its time cannot tell a wrong monotonic clock from a step of its wall clock, and Linux has no
     * such clock. So the oracle's bound on the skew holds under these faults only if the nodes follow the wall clock.
     */
    if (t.run.every_ms[FAULT_CLOCK_DRIFT] > 0 || t.run.every_ms[FAULT_CLOCK_JUMP] > 0)
        t.run.sim->options.corrects_skew = false;
    t.run.nodes_max = CLIENT_NODES_MAX;
    t.run.disks_lost_max = DISK_FAULTS_MAX;
    t.run.corrupts_once = true;
    t.conditions.client = &t.client;
    t.traffic = traffic_new(&t.conditions, random_u64(&t.run.random), kind == ROUNDS_WITH_STORES);
    struct sim *s = t.run.sim;
    s->options.retention_ms = RETENTION_MS;
    sim_plan(s, planned, &t);
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
    for (uint32_t round = 0, count = 2 + draw(&t, ROUNDS_MAX - 1); round < count; round++) {
        t.conditions.round = round;
        run_round(&t, kind);
        if (s->is_unresolvable || s->guessed > 0) break; /* a node has logged that values may be wrong */
        traffic_check(t.traffic);
    }
    commands_end(&t.run);
    traffic_free(t.traffic);
    sim_free(s);
    REQUIRE(mem_allocated() == t.run.memory_before);
}
