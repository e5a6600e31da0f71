/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/strict.h"

#include "node/context.h"
#include "node/staging.h"
#include "node/strict/electorate.h"
#include "sim/run.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/world.h"

#define DELAY_MS_MAX 15u /* of the network and the disks, as in one region */
#define RECOVERY_MS 20000u

struct safety {
    struct strict_clients clients;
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

static uint32_t tick(struct run *r)
{
    struct safety *safety = r->options.extension;
    note_enrolments(safety);
    safety->is_founded = safety->is_founded || is_settled(safety);
    safety->clients.is_resting = !safety->is_founded || (r->quiet && !safety->is_checking_recovery);
    strict_clients_step(&safety->clients);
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
    for (uint32_t i = 0; i < s->options.nodes && !s->is_unresolvable; i++) {
        if (!sim_is_up(s, i) || !has_all_members(s, i)) continue;
        while (safety->clients.acknowledged_ms[i] <= began_ms && s->now_ms < began_ms + RECOVERY_MS) sim_run_ms(s, 50);
        if (safety->clients.acknowledged_ms[i] <= began_ms)
            oracle_fail(s, i, "STRICT_AVAILABLE", "all members are connected, but no command is acknowledged");
    }
    safety->is_checking_recovery = false;
    (void)tick(r);
    run_converge(r, "after the strict commands");
}

static void shape_all_faults(struct run *r)
{
    struct safety *safety = r->options.extension;
    struct sim_options *o = &r->sim->options;
    safety->clients.sim = r->sim;
    safety->clients.think_ms_max = 50u << run_draw(r, 4);
    safety->clients.script_ms_max = 1000;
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
