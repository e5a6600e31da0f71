/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/strict.h"

#include "node/context.h"
#include "node/staging.h"
#include "node/strict/electorate.h"
#include "sim/run.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define DELAY_MS_MAX 15u /* of the network and the disks, as in one region */
#define RECOVERY_MS 20000u

enum aimed_fault {
    AIM_ISOLATE,
    AIM_ISOLATE_THEN_CRASH,
    AIM_LOSE_VOTES,
    AIM_KILL,
    AIM_POWER,
    AIM_PAUSE,
    AIM_KILL_VOTER,
    AIM_KINDS
};

/* A fault that strikes between a turn's commands and its votes. */
struct aim {
    enum { AIM_READY, AIM_DUE, AIM_LASTING, AIM_RESTING } stage;
    uint64_t until_ms; /* of the stages but the first */
    uint32_t node;
    uint32_t rest_ms_max; /* 0: the run has no such faults */
};

struct safety {
    struct strict_clients clients; /* first, for `has_written` */
    struct aim aim;
    uint64_t enrolled[STRICT_NODES_MAX]; /* the electorate on each node's disk; 0: none */
    uint32_t disk_faults;                /* when that was last read */
    bool is_founded, is_checking_recovery;
};

static bool takes_part(const struct machine *m)
{
    return !m->is_removed && !m->has_left;
}

static uint32_t disk_faults_of(const struct sim *s)
{
    return s->disks_lost + s->disks_old + s->disks_copied;
}

static void note_enrolments(struct safety *safety)
{
    const struct sim *s = safety->clients.sim;
    if (safety->disk_faults != disk_faults_of(s)) memset(safety->enrolled, 0, sizeof safety->enrolled);
    safety->disk_faults = disk_faults_of(s);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct node *n = sim_is_up(s, i) ? sim_machine(s, i)->node : NULL;
        if (!n) continue;
        const bool is_durable = n->commits.synced == n->commits.appended && !staging_is_requested(n, RECORD_MEMBERS);
        if (!electorate_is_enrolled(n) || n->leave != LEAVE_NONE || safety->enrolled[i] != electorate_id(n))
            safety->enrolled[i] = 0;
        if (electorate_is_enrolled(n) && n->leave == LEAVE_NONE && is_durable) safety->enrolled[i] = electorate_id(n);
    }
}

/* Whether all nodes have caught up with the last change. Corruption takes effect only at some later restart. */
static bool is_settled(struct safety *safety)
{
    const struct sim *s = safety->clients.sim;
    uint64_t electorate = 0;
    note_enrolments(safety);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!takes_part(sim_machine(s, i))) continue;
        if (electorate == 0) electorate = safety->enrolled[i];
        if (safety->enrolled[i] == 0 || safety->enrolled[i] != electorate) return false;
    }
    return s->corruptions == 0;
}

static bool permits(struct run *r, enum fault fault)
{
    struct safety *safety = r->options.extension;
    const bool removes = fault == FAULT_FORGET || fault == FAULT_LEAVE;
    const bool loses_data = fault == FAULT_DISK_LOST || fault == FAULT_DISK_OLD || fault == FAULT_DISK_COPIED ||
                            fault == FAULT_BIT_FLIP || fault == FAULT_SECTOR_ZERO || fault == FAULT_MISDIRECT;
    if (!safety->is_founded) return fault == FAULT_START || fault == FAULT_HEAL;
    for (uint32_t i = 0; removes && i < r->sim->options.nodes; i++) {
        if (sim_is_up(r->sim, i) && electorate_size(sim_node(r->sim, i)) <= 2) return false;
    }
    return !(removes || loses_data) || is_settled(safety);
}

/* --- Aimed faults --- */

/* At once, or up to a sync and a round trip later. The other clients then compete for the same key. */
static void take_aim(struct strict_clients *c, uint32_t node, const struct strict_request *r)
{
    struct aim *aim = &((struct safety *)c)->aim;
    const struct sim_options *o = &c->sim->options;
    if (aim->stage != AIM_READY || aim->rest_ms_max == 0) return;
    aim->stage = AIM_DUE;
    aim->node = node;
    c->workload.contested = r->history;
    c->workload.contested_key = r->ops[0].key;
    aim->until_ms =
        c->sim->now_ms + sim_random(c->sim, 1) * sim_random(c->sim, 2 * (o->sync_ms_max + o->latency_ms_max));
}

static void strike(struct run *r, struct aim *aim)
{
    struct sim *s = r->sim;
    const enum aimed_fault fault = (enum aimed_fault)run_draw(r, AIM_KINDS);
    if (fault == AIM_KILL_VOTER) aim->node = (aim->node + 1 + run_draw(r, s->options.nodes - 1)) % s->options.nodes;
    if (!sim_is_up(s, aim->node)) return;
    sim_trace(s, aim->node, "aimed fault", fault, 0);
    for (uint32_t peer = 0; fault == AIM_LOSE_VOTES && peer < s->options.nodes; peer++) {
        if (peer != aim->node) sim_partition_one_way(s, peer, aim->node);
    }
    if (fault == AIM_ISOLATE || fault == AIM_ISOLATE_THEN_CRASH) sim_isolate(s, aim->node);
    if (fault == AIM_ISOLATE_THEN_CRASH) sim_crash_in_step(s, aim->node, run_draw(r, 2) == 0, run_draw(r, 12));
    if (fault == AIM_KILL || fault == AIM_KILL_VOTER) sim_kill(s, aim->node);
    if (fault == AIM_POWER) sim_power_cut(s, aim->node);
    if (fault == AIM_PAUSE) sim_pause(s, aim->node);
}

/* A node that cannot start now is left to the run. */
static void end_strike(struct sim *s, uint32_t node)
{
    for (uint32_t peer = 0; peer < s->options.nodes; peer++) {
        sim_heal(s, peer, node);
        sim_heal(s, node, peer);
    }
    sim_resume(s, node);
    if (!sim_is_up(s, node) && takes_part(sim_machine(s, node))) (void)sim_try_start(s, node);
}

static void step_aim(struct run *r, struct aim *aim)
{
    const uint64_t now_ms = r->sim->now_ms;
    if (r->faults_stopped) aim->stage = AIM_READY;
    if (aim->stage == AIM_READY || now_ms < aim->until_ms) return;
    if (aim->stage == AIM_DUE) {
        strike(r, aim);
        aim->stage = AIM_LASTING;
        aim->until_ms = now_ms + 1 + run_draw(r, 2000);
    } else if (aim->stage == AIM_LASTING) {
        end_strike(r->sim, aim->node);
        aim->stage = AIM_RESTING;
        aim->until_ms = now_ms + run_draw(r, aim->rest_ms_max);
    } else {
        aim->stage = AIM_READY;
    }
}

/* --- The run --- */

/* A closed history has no resends, and the run expects an idle cluster long before the default window has passed. */
static void set_id_window(struct sim *s, const struct strict_workload *w)
{
    const uint32_t window_ms = w->checked == w->count ? 1000 : ID_WINDOW_MS_DEFAULT;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i)) keyspace_limit_ids(node_keyspace(sim_node(s, i)), window_ms, ID_MEMORY_DEFAULT);
    }
}

static uint32_t tick(struct run *r)
{
    struct safety *safety = r->options.extension;
    note_enrolments(safety);
    safety->is_founded = safety->is_founded || is_settled(safety);
    safety->clients.is_resting = !safety->is_founded || (r->quiet && !safety->is_checking_recovery);
    strict_clients_step(&safety->clients);
    set_id_window(r->sim, &safety->clients.workload);
    step_aim(r, &safety->aim);
    return safety->clients.is_resting ? 200 : 1 + sim_random(r->sim, 4);
}

static bool has_all_members(struct sim *s, uint32_t node)
{
    FOR_EACH_MEMBER (sim_node(s, node), m) {
        if (member_is_active(m) && m->link == 0) return false;
    }
    return true;
}

static void check_recovery(struct run *r)
{
    struct safety *safety = r->options.extension;
    struct sim *s = r->sim;
    const uint64_t began_ms = s->now_ms;
    safety->is_checking_recovery = true;
    (void)tick(r);
    uint32_t serving = 0;
    for (uint32_t i = 0; i < s->options.nodes && !s->is_unresolvable; i++)
        serving |= (uint32_t)(sim_is_up(s, i) && has_all_members(s, i)) << i;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!(serving >> i & 1)) continue;
        while (safety->clients.acknowledged_ms[i] <= began_ms && s->now_ms < began_ms + RECOVERY_MS) sim_run_ms(s, 50);
        if (safety->clients.acknowledged_ms[i] <= began_ms)
            oracle_fail(s, i, "STRICT_AVAILABLE", "all members are connected, but no command is acknowledged");
    }
    safety->clients.idle_nodes = ~serving;
    strict_clients_conclude(&safety->clients);
    safety->clients.idle_nodes = 0;
    safety->is_checking_recovery = false;
    (void)tick(r);
    run_converge(r, "after the strict commands");
}

/* So that a majority mostly goes on after an aimed fault. */
static void make_faults_rare(struct run *r)
{
    for (enum fault fault = 0; fault < FAULT_COUNT; fault++) {
        if (fault != FAULT_START && fault != FAULT_HEAL) r->every_ms[fault] *= 16;
    }
    r->every_ms[FAULT_FRAME_DROP] = r->every_ms[FAULT_TAIL] = 0; /* their rates do not depend on the interval */
}

static void shape_all_faults(struct run *r)
{
    struct safety *safety = r->options.extension;
    struct sim_options *o = &r->sim->options;
    safety->clients.sim = r->sim;
    safety->clients.think_ms_max = 40u << run_draw(r, 4);
    safety->clients.script_ms_max = 1000;
    safety->clients.has_written = take_aim;
    safety->aim.rest_ms_max = 500 * run_draw(r, 8);
    if (safety->aim.rest_ms_max > 0 && run_draw(r, 2) == 0) make_faults_rare(r);
    o->seeds = 2; /* a node without configured peers cannot know that it has lost its disk */
    o->latency_ms_max = (uint32_t)lesser(o->latency_ms_max, DELAY_MS_MAX);
    o->sync_ms_max = (uint32_t)lesser(o->sync_ms_max, DELAY_MS_MAX);
    o->link_bytes_per_ms *= 20;
    r->counters = (uint32_t)lesser(r->counters, 20);
    r->has_one_loss_at_a_time = true;
    r->hooks = (struct run_hooks){ permits, tick, check_recovery };
    commands_allow(r, 0);
    commands_enable_gc(r);
}

static void shape_churn(struct run *r)
{
    static const enum fault often[] = { FAULT_PARTITION_HALVES, FAULT_PARTITION_NODE, FAULT_PARTITION_LINK,
                                        FAULT_PARTITION_BRIDGE, FAULT_KILL,           FAULT_POWER,
                                        FAULT_DISK_LOST,        FAULT_DISK_OLD,       FAULT_ADD,
                                        FAULT_FORGET,           FAULT_LEAVE };
    memset(r->every_ms, 0, sizeof r->every_ms);
    memset(r->one_in, 0, sizeof r->one_in);
    for (uint32_t i = 0; i < sizeof often / sizeof *often; i++) {
        if (run_draw(r, 2) == 0) r->every_ms[often[i]] = 1000u << run_draw(r, 3);
    }
    r->every_ms[FAULT_START] = 100;
    r->every_ms[FAULT_HEAL] = 2000;
    r->corrupts = false;
    r->disks_lost_max = 5;
    r->sim->options.backoff_ms_max = 1000;
    r->one_in[FORCE_FRAME_SMALL] = run_draw(r, 2) * 2;
    shape_all_faults(r);
}

static void run_with(uint64_t seed, struct tally *tally, void (*shape)(struct run *r))
{
    static const uint32_t nodes[] = { 3, 3, 3, 4, 5, 2, 3 };
    struct safety safety = { 0 };
    run_seed(&(struct run_options){
        .seed = seed, .nodes = nodes[seed % 7], .length_s = 20, .tally = tally, .shape = shape, .extension = &safety });
    strict_clients_release(&safety.clients);
}

void scenario_strict_safety(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, shape_all_faults);
}

void scenario_strict_in_churn(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, shape_churn);
}
