/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/strict.h"

#include "node/context.h"
#include "node/strict/electorate.h"
#include "sim/budgets/budget_clients.h"
#include "sim/run.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/rollouts.h"
#include "sim/world/world.h"

#define DELAY_MS_MAX 15u /* of the network and the disks, as in one region */
#define RECOVERY_MS 20000u
#define ROUND_TRIP_EVERY 16u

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
    struct strict_clients clients;  /* first, for `has_written` */
    struct budget_clients *budgets; /* NULL: the run has none */
    struct wrong_clocks clocks;     /* these two only with budgets */
    struct rollouts rollouts;
    struct aim aim;
    uint32_t west_nodes;               /* a bit for each node of the other region, which has no strict clients */
    uint64_t seated[STRICT_NODES_MAX]; /* the configuration in which each node's disk is an intact voter; 0: none */
    uint32_t disk_faults;              /* when that was last read */
    bool is_founded, is_checking_recovery;
    bool is_intact; /* the members are fixed, and no node loses a write */
    bool has_ledger;
};

static bool takes_part(const struct machine *m)
{
    return !m->is_removed && !m->has_left;
}

static bool is_east(const struct safety *safety, uint32_t node)
{
    return !(safety->west_nodes >> node & 1);
}

static bool is_intact_voter(const struct node *n, const struct configuration *c)
{
    const uint32_t seat = configuration_find(c, electorate_own_seat(n).name_hash);
    return seat != SEAT_NONE && c->seats[seat].token == electorate_own_seat(n).token;
}

static uint32_t disk_faults_of(const struct safety *safety)
{
    const struct sim *s = safety->clients.sim;
    return s->disks_lost + s->disks_old + s->disks_copied + safety->rollouts.tokens_lost;
}

static void note_seats(struct safety *safety)
{
    const struct sim *s = safety->clients.sim;
    if (safety->disk_faults != disk_faults_of(safety)) memset(safety->seated, 0, sizeof safety->seated);
    safety->disk_faults = disk_faults_of(safety);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct node *n = sim_is_up(s, i) ? sim_machine(s, i)->node : NULL;
        if (!n) continue;
        const struct configuration *c = electorate_configuration(n, 0);
        const bool is_changing = !electorate_is_durable(n) || acceptor_state(n)->next.number > 0;
        safety->seated[i] = c->count > 1 && is_intact_voter(n, c) && !is_changing ? configuration_id(c) : 0;
    }
}

/* Whether the clients' region has recovered from the last loss of a disk, and has several voters. Corruption takes
 * effect only at some later restart. */
static bool is_settled(struct safety *safety)
{
    const struct sim *s = safety->clients.sim;
    uint64_t configuration = 0;
    note_seats(safety);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_machine(s, i)->is_removed || !is_east(safety, i)) continue;
        if (configuration == 0) configuration = safety->seated[i];
        if (safety->seated[i] == 0 || safety->seated[i] != configuration) return false;
    }
    return s->corruptions == 0;
}

/* Disks are lost one at a time. A leave could make a corrupt disk that of the only voter. */
static bool permits(struct run *r, enum fault fault)
{
    struct safety *safety = r->options.extension;
    const bool loses_data = fault == FAULT_DISK_LOST || fault == FAULT_DISK_OLD || fault == FAULT_DISK_COPIED ||
                            fault == FAULT_BIT_FLIP || fault == FAULT_SECTOR_ZERO || fault == FAULT_MISDIRECT;
    if (!safety->is_founded) return fault == FAULT_START || fault == FAULT_HEAL;
    if (fault == FAULT_LEAVE) return r->sim->corruptions == 0;
    return !loses_data || is_settled(safety);
}

/* --- Aimed faults --- */

/* At once, or up to a sync and a round trip later. */
static void aim_at(struct strict_clients *c, uint32_t node)
{
    struct aim *aim = &((struct safety *)c)->aim;
    const struct sim_options *o = &c->sim->options;
    if (aim->stage != AIM_READY || aim->rest_ms_max == 0) return;
    aim->stage = AIM_DUE;
    aim->node = node;
    aim->until_ms =
        c->sim->now_ms + sim_random(c->sim, 1) * sim_random(c->sim, 2 * (o->sync_ms_max + o->latency_ms_max));
}

/* The other clients then compete for the same key. */
static void take_aim(struct strict_clients *c, uint32_t node, const struct strict_request *r)
{
    const struct aim *aim = &((struct safety *)c)->aim;
    if (aim->stage != AIM_READY || aim->rest_ms_max == 0) return;
    c->workload.contested = r->history;
    c->workload.contested_key = r->ops[0].key;
    aim_at(c, node);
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
static void set_id_window(struct sim *s, const struct safety *safety)
{
    const struct strict_workload *w = &safety->clients.workload;
    const bool has_open_budgets = safety->budgets && budget_clients_need_ids(safety->budgets);
    const uint32_t window_ms = w->checked == w->count && !has_open_budgets ? 1000 : ID_WINDOW_MS_DEFAULT;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i)) keyspace_limit_ids(node_keyspace(sim_node(s, i)), window_ms, ID_MEMORY_DEFAULT);
    }
}

static uint32_t tick(struct run *r)
{
    struct safety *safety = r->options.extension;
    note_seats(safety);
    safety->is_founded = safety->is_founded || is_settled(safety);
    safety->clients.is_resting = !safety->is_founded || (r->quiet && !safety->is_checking_recovery);
    if (safety->budgets && safety->is_founded) {
        wrong_clocks_step(&safety->clocks, !r->faults_stopped);
        if (!r->faults_stopped) rollouts_step(&safety->rollouts);
    }
    strict_clients_step(&safety->clients);
    if (safety->budgets) budget_clients_step(safety->budgets);
    set_id_window(r->sim, safety);
    step_aim(r, &safety->aim);
    return safety->clients.is_resting ? 200 : 1 + sim_random(r->sim, 4);
}

static bool is_healed(const struct safety *safety, uint32_t node)
{
    const struct sim *s = safety->clients.sim;
    return is_east(safety, node) && sim_is_up(s, node) && !sim_machine(s, node)->is_excluded;
}

static bool are_all_healed(const struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_machine(s, i)->is_excluded) return false;
    }
    return true;
}

/* A majority of the voters with their disks, or all of them. If none has its disk, they also need their configured
 * peers in other regions (node/strict/founding.h). */
static bool has_quorum(const struct safety *safety, const struct configuration *c)
{
    uint32_t intact = 0, present = 0;
    for (uint32_t i = 0; i < safety->clients.sim->options.nodes; i++) {
        const struct node *n = is_healed(safety, i) ? sim_node(safety->clients.sim, i) : NULL;
        intact += n && is_intact_voter(n, c);
        present += n && configuration_find(c, electorate_own_seat(n).name_hash) != SEAT_NONE;
    }
    if (c->count > 0 && intact == 0 && !are_all_healed(safety->clients.sim)) return false;
    return 2 * intact > c->count || present == c->count;
}

/* The healed nodes, if they include a quorum of the voters, and of any that are about to succeed them. */
static uint32_t find_serving(const struct safety *safety)
{
    struct sim *s = safety->clients.sim;
    uint32_t serving = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!is_healed(safety, i)) continue;
        const struct configuration *c = electorate_configuration(sim_node(s, i), 0);
        if (c->number == 0 || !has_quorum(safety, c) || !has_quorum(safety, &acceptor_state(sim_node(s, i))->next))
            return 0;
        serving |= 1u << i;
    }
    return s->is_unresolvable ? 0 : serving;
}

static void check_recovery(struct run *r)
{
    struct safety *safety = r->options.extension;
    struct sim *s = r->sim;
    if (safety->budgets && are_all_healed(s)) {
        rollouts_finish(&safety->rollouts);
        wrong_clocks_expect_recovery(&safety->clocks);
    }
    if (safety->budgets && r->every_ms[FAULT_CLOCK_JUMP] > 0) budget_clients_await_clocks(safety->budgets);
    const uint64_t began_ms = s->now_ms;
    const bool is_whole = safety->is_intact && are_all_healed(s);
    const uint32_t serving = is_whole ? ((1u << s->options.nodes) - 1) & ~safety->west_nodes : find_serving(safety);
    safety->clients.idle_nodes = ~serving;
    safety->is_checking_recovery = true;
    safety->is_founded |= serving != 0;
    (void)tick(r);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!(serving >> i & 1)) continue;
        while (safety->clients.acknowledged_ms[i] <= began_ms && s->now_ms < began_ms + RECOVERY_MS) sim_run_ms(s, 50);
        if (safety->clients.acknowledged_ms[i] <= began_ms)
            oracle_fail(s, i, "STRICT_AVAILABLE",
                        "a majority of the voters is connected, but no command is acknowledged");
    }
    if (safety->budgets) budget_clients_conclude(safety->budgets);
    strict_clients_conclude(&safety->clients);
    safety->clients.idle_nodes = safety->west_nodes;
    safety->is_checking_recovery = false;
    (void)tick(r);
    if (is_whole) budget_clients_check_idle(safety->budgets);
    run_converge(r, "after the strict commands");
    if (safety->budgets) budget_clients_resume(safety->budgets);
}

/* No other request deletes the ledger's keys. */
static void discard_ledger(struct run *r)
{
    struct safety *safety = r->options.extension;
    if (!safety->has_ledger) return;
    safety->clients.idle_nodes = ~find_serving(safety);
    budget_clients_discard_ledger(safety->budgets);
    safety->clients.idle_nodes = safety->west_nodes;
    run_converge(r, "after the ledger was discarded");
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
    r->follows_manual = true;
    if (!r->corrupts && run_draw(r, 2) == 0) o->forget_after_ms = 1 + run_draw(r, 3000);
    safety->clients.idle_nodes = safety->west_nodes;
    for (uint32_t i = 0; i < o->nodes; i++) {
        if (!is_east(safety, i)) sim_put_in_west(r->sim, i);
    }
    r->hooks = (struct run_hooks){ permits, tick, check_recovery, discard_ledger };
    commands_allow(r, 0);
    commands_enable_gc(r);
}

static void shape_with_readers(struct run *r)
{
    struct safety *safety = r->options.extension;
    shape_all_faults(r);
    safety->clients.readers = strict_readers_new(r->sim, &safety->clients.workload);
}

static void shape_churn(struct run *r)
{
    static const enum fault often[] = { FAULT_PARTITION_HALVES,
                                        FAULT_PARTITION_NODE,
                                        FAULT_PARTITION_LINK,
                                        FAULT_PARTITION_BRIDGE,
                                        FAULT_KILL,
                                        FAULT_POWER,
                                        FAULT_DISK_LOST,
                                        FAULT_DISK_OLD,
                                        FAULT_ADD,
                                        FAULT_FORGET,
                                        FAULT_LEAVE,
                                        FAULT_STOP,
                                        FAULT_REMOVE };
    memset(r->every_ms, 0, sizeof r->every_ms);
    memset(r->one_in, 0, sizeof r->one_in);
    for (uint32_t i = 0; i < sizeof often / sizeof *often; i++) {
        if (run_draw(r, 2) == 0) r->every_ms[often[i]] = 1000u << run_draw(r, 3);
    }
    r->every_ms[FAULT_START] = 100;
    r->every_ms[FAULT_HEAL] = 2000;
    r->corrupts = false;
    r->disks_lost_max = 5;
    r->nodes_max += 2;
    r->sim->options.backoff_ms_max = 1000;
    r->one_in[FORCE_FRAME_SMALL] = run_draw(r, 2) * 2;
    shape_with_readers(r);
}

static void add_budgets(struct run *r)
{
    struct safety *safety = r->options.extension;
    shape_all_faults(r);
    if (run_draw(r, 3) == 0) make_faults_rare(r);
    safety->clients.think_ms_max = 1000;
    wrong_clocks_init(&safety->clocks, r);
    rollouts_init(&safety->rollouts, r, safety->west_nodes, safety->is_intact);
    safety->budgets = budget_clients_new(&safety->clients, &safety->clocks, safety->is_intact, aim_at);
    budget_clients_habits(safety->budgets)->round_trip_every = ROUND_TRIP_EVERY;
    if (safety->has_ledger) budget_clients_add_consumer(safety->budgets, ~safety->west_nodes);
}

static void shape_minority(struct run *r)
{
    static const enum fault never[] = { FAULT_REMOVE,   FAULT_REMOVE_IN_DELTA, FAULT_FORGET,   FAULT_LEAVE,
                                        FAULT_ADD,      FAULT_DISK_LOST,       FAULT_DISK_OLD, FAULT_DISK_COPIED,
                                        FAULT_BIT_FLIP, FAULT_SECTOR_ZERO,     FAULT_MISDIRECT };
    ((struct safety *)r->options.extension)->is_intact = true;
    add_budgets(r);
    for (uint32_t i = 0; i < sizeof never / sizeof *never; i++) r->every_ms[never[i]] = 0;
    r->every_ms[FAULT_PARTITION_NODE] = 2000u << run_draw(r, 3);
    r->every_ms[FAULT_HEAL] = 2000;
    r->corrupts = r->sim->options.async = false;
    r->sim->options.forget_after_ms = 0;
    r->sim->options.retention_ms = 1000; /* each failed turn leaves a replica without an owner */
}

static void shape_ledger(struct run *r)
{
    ((struct safety *)r->options.extension)->has_ledger = true;
    add_budgets(r);
}

static void shape_ledger_with_minority(struct run *r)
{
    ((struct safety *)r->options.extension)->has_ledger = true;
    shape_minority(r);
}

static void run_with(uint64_t seed, struct tally *tally, void (*shape)(struct run *r))
{
    static const uint32_t nodes[] = { 3, 3, 3, 4, 5, 2, 3 };
    static const uint32_t west_nodes[] = { 0, 0, 0, 3, 4 };
    const uint32_t east = nodes[seed % 7], all = east + west_nodes[seed / 16 % 5];
    struct safety safety = { .west_nodes = (1u << all) - (1u << east) };
    run_seed(&(struct run_options){
        .seed = seed, .nodes = all, .length_s = 20, .tally = tally, .shape = shape, .extension = &safety });
    strict_clients_release(&safety.clients);
    if (safety.budgets) budget_clients_free(safety.budgets);
}

void scenario_strict_safety(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, shape_with_readers);
}

void scenario_strict_in_churn(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, shape_churn);
}

void scenario_budgets(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, add_budgets);
}

void scenario_budgets_with_minority(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, shape_minority);
}

void scenario_ledger(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, shape_ledger);
}

void scenario_ledger_with_minority(uint64_t seed, struct tally *tally)
{
    run_with(seed, tally, shape_ledger_with_minority);
}
