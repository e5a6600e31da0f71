/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of standalone nodes and clones of their disks. The operations that each node knows are tracked here, so
 * every counter's value is known exactly: the sum of those that no reset has observed. */
#include "sim/scenarios/scenario_common.h"

#include "keyspace/change.h"
#include "sim/cell.h"
#include "sim/run.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define OPS_MAX 2048u
#define COUNTERS 6u /* the last two also get SETs */
#define ASSIGNED 4u
#define NODES_MAX 6u
#define TTL_MS 2000u
#define NO_GROUP UINT32_MAX /* a node that is lost permanently */

struct op_set {
    uint64_t bits[OPS_MAX / 64];
};

struct standalone_op {
    uint32_t counter;
    int64_t amount;
    bool is_reset, assigns, expires;
    struct op_set observed; /* by its node, at the time */
};

struct standalone {
    struct sim *sim;
    struct random random;
    struct standalone_op ops[OPS_MAX];
    uint32_t ops_count;
    struct op_set known[NODES_MAX], images[NODES_MAX];
    uint32_t group[NODES_MAX]; /* nodes in one group are connected */
    uint32_t groups;
    bool restarts_often;          /* also while nodes meet */
    uint64_t expiry_ms[COUNTERS]; /* a TTL may run until then, so the counter is left alone */
};

static uint32_t standalone_draw(struct standalone *l, uint32_t below)
{
    return (uint32_t)random_below(&l->random, below);
}

static uint32_t standalone_pick(struct standalone *l)
{
    uint32_t node;
    do node = standalone_draw(l, l->sim->options.nodes);
    while (l->group[node] == NO_GROUP);
    return node;
}

static const char *standalone_name(uint32_t counter)
{
    static char name[8];
    snprintf(name, sizeof name, "c%u", counter);
    return name;
}

static bool has_op(const struct op_set *known, uint32_t op)
{
    return known->bits[op / 64] >> op % 64 & 1;
}

static void add_known(struct op_set *known, const struct op_set *more)
{
    for (uint32_t i = 0; i < OPS_MAX / 64; i++) known->bits[i] |= more->bits[i];
}

/* Whether no known reset has observed the operation. */
static bool is_uncleared(const struct standalone *l, const struct op_set *known, uint32_t op)
{
    for (uint32_t i = 0; i < l->ops_count; i++) {
        const struct standalone_op *d = &l->ops[i];
        if (d->is_reset && d->counter == l->ops[op].counter && has_op(known, i) && has_op(&d->observed, op))
            return false;
    }
    return true;
}

/* The sum of the increments that a late TTL may have ended: those whose node had missed an expiry, and those made
 * on top of them. */
static int64_t late_sum(const struct standalone *l, const struct op_set *known, uint32_t counter)
{
    struct op_set late = { 0 };
    int64_t sum = 0;
    for (uint32_t i = 0; i < l->ops_count; i++) {
        const struct standalone_op *d = &l->ops[i];
        if (d->counter != counter || d->is_reset || !has_op(known, i) || !is_uncleared(l, known, i)) continue;
        bool is_late = false;
        for (uint32_t k = 0; k < l->ops_count; k++) {
            if (l->ops[k].counter != counter || !has_op(known, k)) continue;
            is_late |= has_op(&d->observed, k) ? has_op(&late, k) : l->ops[k].expires;
        }
        if (!is_late) continue;
        late.bits[i / 64] |= (uint64_t)1 << i % 64;
        sum += d->amount;
    }
    return sum;
}

/* After concurrent assignments either value may win, or none if one side has deleted it. Only the final check allows
 * for late TTLs: before it, a missing increment may still be in transit. */
static bool is_right(struct standalone *l, uint32_t node, uint32_t counter, bool is_final)
{
    const struct op_set *known = &l->known[node];
    const struct read_result reading = sim_read(l->sim, node, standalone_name(counter));
    const int64_t slack = is_final ? late_sum(l, known, counter) : 0;
    int64_t sum = 0;
    uint32_t adds = 0, resets = 0;
    bool is_one = false, is_assigned = false;
    for (uint32_t i = 0; i < l->ops_count; i++) {
        const struct standalone_op *d = &l->ops[i];
        if (d->counter != counter || !has_op(known, i) || !is_uncleared(l, known, i)) continue;
        if (!d->is_reset) sum += d->amount;
        adds += !d->is_reset;
        resets += d->is_reset;
        is_assigned |= d->assigns;
    }
    for (uint32_t i = 0; i < l->ops_count; i++) {
        const struct standalone_op *d = &l->ops[i];
        if (d->counter != counter || !d->assigns || !has_op(known, i) || !is_uncleared(l, known, i)) continue;
        is_one |= reading.exists && reading.value <= sum + d->amount && reading.value >= sum + d->amount - slack;
    }
    if (!is_assigned || resets > 1)
        is_one |= reading.value <= sum && reading.value >= sum - slack && reading.exists == (reading.value > 0);
    if (!is_one && is_final)
        printf("n%u shows %s as %lld%s, not %lld of %u adds, %u resets%s\n", node, standalone_name(counter),
               (long long)reading.value, reading.exists ? "" : " (none)", (long long)sum, adds, resets,
               is_assigned ? ", assigned" : "");
    return is_one;
}

static bool are_right(struct standalone *l, uint32_t node, bool is_final)
{
    for (uint32_t i = 0; i < COUNTERS; i++) {
        if (!is_right(l, node, i, is_final)) return false;
    }
    return true;
}

static void standalone_record(struct standalone *l, uint32_t node, const struct standalone_op *op)
{
    REQUIRE(l->ops_count < OPS_MAX);
    struct standalone_op *d = &l->ops[l->ops_count];
    *d = *op;
    d->observed = l->known[node];
    l->known[node].bits[l->ops_count / 64] |= (uint64_t)1 << l->ops_count % 64;
    l->ops_count++;
}

/* Waits until all nodes of the group have converged. */
static void standalone_converge(struct standalone *l, uint32_t group)
{
    struct sim *s = l->sim;
    if (s->is_unresolvable) return; /* unresolvable: both were finalized when they met (SIM-2d) */
    struct op_set all = { 0 };
    uint32_t members = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->group[i] == group) add_known(&all, &l->known[i]);
        members += l->group[i] == group;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->group[i] == group) l->known[i] = all;
    }
    bool agree = false;
    for (uint32_t ms = 0; ms < 2 * RUN_CONVERGE_MS && !agree && !s->is_unresolvable; ms += 100) {
        agree = true;
        for (uint32_t i = 0; i < s->options.nodes && agree; i++) agree = l->group[i] != group || are_right(l, i, false);
        if (!agree) sim_run_ms(s, 100);
    }
    if (s->is_unresolvable) return;
    agree = true;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->group[i] == group) agree &= are_right(l, i, true);
    }
    scenario_expect(s, agree, members > 1 ? "connected nodes agree on the values" : "a node shows what was counted");
}

/* Converges the node's group, since an operation is recorded only for the node that ran it. */
static void standalone_sync_group(struct standalone *l, uint32_t node)
{
    for (uint32_t i = 0; i < l->sim->options.nodes; i++) {
        if (i != node && l->group[i] == l->group[node]) {
            standalone_converge(l, l->group[node]);
            sim_run_ms(l->sim, 100); /* until it is on disk */
            return;
        }
    }
}

static void standalone_act(struct standalone *l, uint32_t node)
{
    struct sim *s = l->sim;
    const uint32_t counter = standalone_draw(l, COUNTERS), dice = standalone_draw(l, 10);
    struct standalone_op op = { .counter = counter, .amount = 1 + dice };
    enum err err;
    if (sim_now_ms(s) < l->expiry_ms[counter]) return;
    if (dice < 5) {
        err = sim_add(s, node, standalone_name(counter), op.amount);
    } else {
        standalone_converge(l, l->group[node]); /* otherwise it is unknown what the reset observes */
        struct change change = { .kind = CHANGE_DELETE };
        op.is_reset = true;
        op.assigns = counter >= ASSIGNED && standalone_draw(l, 2) == 0;
        const bool has_ttl = standalone_draw(l, 4) == 0 && s->options.skew_ms > 0;
        if (op.assigns) {
            change = (struct change){ .kind = CHANGE_SET, .amount = 1000 * op.amount, .ttl = TTL_CHANGE_PERSIST };
            op.amount = change.amount;
        } else if (has_ttl) {
            op.expires = true;
            change =
                (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1 + standalone_draw(l, TTL_MS) };
        }
        if (has_ttl) l->expiry_ms[counter] = sim_now_ms(s) + TTL_MS + 100;
        err = sim_change(s, node, standalone_name(counter), &change);
    }
    if (err != ERR_OK) return; /* a reassignment is in progress */
    standalone_record(l, node, &op);
}

static void standalone_requests(struct standalone *l, uint32_t requests)
{
    for (uint32_t i = 0; i < requests; i++) {
        const uint32_t node = standalone_draw(l, l->sim->options.nodes);
        if (sim_is_up(l->sim, node)) standalone_act(l, node);
        sim_run_ms(l->sim, 20 + standalone_draw(l, 300)); /* until it is on disk */
    }
}

static void standalone_restart(struct standalone *l, uint32_t node)
{
    if (standalone_draw(l, 2) == 0)
        sim_kill(l->sim, node);
    else
        sim_power_cut(l->sim, node);
    sim_start(l->sim, node);
}

static void standalone_partition(struct standalone *l, uint32_t node)
{
    for (uint32_t i = 0; i < l->sim->options.nodes; i++) {
        if (i != node && l->group[i] != l->group[node]) sim_partition(l->sim, i, node);
    }
}

static uint32_t standalone_copy(struct standalone *l, uint32_t of)
{
    standalone_sync_group(l, of);
    const uint32_t copy = sim_add_copy(l->sim, of);
    l->known[copy] = l->known[of];
    l->group[copy] = l->groups++;
    standalone_partition(l, copy);
    return copy;
}

/* Partitions the node from its group, which may also remove it. */
static void standalone_leave(struct standalone *l, uint32_t node, uint32_t other)
{
    struct sim *s = l->sim;
    if (node == other || l->group[node] != l->group[other]) return;
    standalone_sync_group(l, node);
    l->group[node] = l->groups++;
    standalone_partition(l, node);
    if (standalone_draw(l, 2) == 0) return;
    sim_run_ms(s, 2 * SIM_PEER_TIMEOUT_MS);
    sim_forget(s, other, sim_machine(s, node)->name);
}

static void standalone_connect_peer(struct standalone *l, uint32_t one, uint32_t other)
{
    struct sim *s = l->sim;
    const uint32_t from = l->group[other], to = l->group[one];
    sim_run_ms(s, TTL_MS); /* lets running TTLs pass */
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->group[i] == from) l->group[i] = to;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        for (uint32_t k = 0; k < i; k++) {
            if (l->group[i] != to || l->group[k] != to) continue;
            sim_heal(s, i, k);
            sim_heal(s, k, i);
        }
    }
    sim_seed(s, one, sim_machine(s, other)->name);
    for (uint32_t i = l->restarts_often ? standalone_draw(l, 5) : 0; i > 0; i--) {
        const uint32_t node = standalone_pick(l);
        sim_run_ms(s, standalone_draw(l, 1u << standalone_draw(l, 13)));
        if (l->group[node] == to) standalone_restart(l, node);
    }
    for (uint32_t i = 0; i < s->options.nodes && l->restarts_often; i++) { /* a restart may have lost the member list */
        if (i != one && l->group[i] == to) sim_seed(s, one, sim_machine(s, i)->name);
    }
    standalone_converge(l, to);
}

/* Adds a node with an empty disk. */
static void standalone_join(struct standalone *l, uint32_t other)
{
    const uint32_t node = sim_add_node(l->sim);
    l->group[node] = l->groups++;
    standalone_partition(l, node);
    sim_start(l->sim, node);
    standalone_connect_peer(l, node, other);
}

static void standalone_roll_back(struct standalone *l, uint32_t node, bool restores)
{
    struct sim *s = l->sim;
    if (!sim_has_image(s, node)) return;
    sim_run_ms(s, TTL_MS);
    standalone_converge(l, l->group[node]);
    sim_kill(s, node);
    sim_restore_image(s, node);
    if (restores) sim_mark_restored(s, node);
    l->known[node] = l->images[node];
    sim_start(s, node);
}

/* A restored backup may not have been started yet. */
static void standalone_wake(struct standalone *l, uint32_t node)
{
    if (!sim_is_up(l->sim, node)) sim_start(l->sim, node);
}

static void standalone_inject(struct standalone *l)
{
    struct sim *s = l->sim;
    const uint32_t node = standalone_pick(l), other = standalone_pick(l);
    standalone_wake(l, node);
    standalone_wake(l, other);
    switch (standalone_draw(l, 11)) {
    case 0:
    case 1:
        standalone_restart(l, node);
        break;
    case 2:
    case 3:
        if (s->options.nodes < NODES_MAX) sim_start(s, standalone_copy(l, node));
        break;
    case 4:
        standalone_sync_group(l, node);
        sim_keep_image(s, node);
        l->images[node] = l->known[node];
        break;
    case 5:
        standalone_roll_back(l, node, false);
        break;
    case 6:
        standalone_leave(l, node, other);
        break;
    case 7:
        if (s->options.nodes < NODES_MAX) standalone_join(l, node);
        break;
    default:
        if (l->group[node] != l->group[other]) standalone_connect_peer(l, node, other);
    }
}

/* Kills the node permanently, once another one has all its data. */
static void standalone_die(struct standalone *l, uint32_t node)
{
    struct sim *s = l->sim;
    uint32_t survivor = 0;
    while (survivor < s->options.nodes && (survivor == node || l->group[survivor] != l->group[node])) survivor++;
    if (survivor == s->options.nodes) return;
    standalone_sync_group(l, node);
    sim_run_ms(s, 1500);
    sim_kill(s, node);
    l->group[node] = NO_GROUP;
    if (standalone_draw(l, 2) == 0) return;
    sim_run_ms(s, 2 * SIM_PEER_TIMEOUT_MS);
    sim_forget(s, survivor, sim_machine(s, node)->name);
}

static void standalone_inject_backups(struct standalone *l)
{
    struct sim *s = l->sim;
    const uint32_t node = standalone_pick(l), dice = standalone_draw(l, 12);
    if (standalone_draw(l, 3) == 0)
        sim_run_ms(s, standalone_draw(l, 60000)); /* provisional incarnations may be finalized */
    standalone_wake(l, node);
    if (dice < 4 && s->options.nodes < NODES_MAX) {
        const uint32_t copy = standalone_copy(l, node);
        sim_mark_restored(s, copy);
        if (standalone_draw(l, 2) == 0) sim_start(s, copy);
    } else if (dice == 4 || dice == 5) {
        standalone_roll_back(l, node, true);
    } else if (dice == 6) {
        standalone_die(l, node);
    } else {
        standalone_inject(l);
    }
}

/* One standalone node. */
static struct sim_options standalone_options(uint64_t seed)
{
    return (struct sim_options){ .nodes = 1,
                                 .seed = seed,
                                 .commands = true,
                                 .has_gc = true,
                                 .no_seeds = true,
                                 .backoff_ms_max = 2000,
                                 .snapshot_bytes = 4000 };
}

static struct standalone *standalone_new(const struct sim_options *options, struct tally *tally)
{
    struct standalone *l = calloc(1, sizeof *l);
    REQUIRE(l);
    l->sim = scenario_begin(options, tally);
    l->sim->options.skew_ms = options->seed % 2;
    l->sim->options.unchecked = l->sim->options.catches_up = true;
    l->groups = 1;
    random_init(&l->random, options->seed * 31 + 7);
    return l;
}

/* All surviving nodes connect, converge, and write some more. */
static void standalone_end(struct standalone *l)
{
    struct sim *s = l->sim;
    uint32_t first = 0;
    while (l->group[first] == NO_GROUP) first++;
    for (uint32_t i = first; i < s->options.nodes; i++) {
        if (l->group[i] == NO_GROUP) continue;
        standalone_wake(l, i);
        if (l->group[i] != l->group[first]) standalone_connect_peer(l, first, i);
    }
    (void)sim_run_until(s, scenario_all_met, RUN_CONVERGE_MS);
    scenario_converge(s, 2 * RUN_CONVERGE_MS);
    standalone_converge(l, l->group[first]);
    standalone_requests(l, 20);
    standalone_converge(l, l->group[first]);
    scenario_end(s);
    free(l);
}

/* SIM-2f: a standalone node, clones of its disk, clones of those and rollbacks, all at random times. Nodes also meet in
 * random order. */
void scenario_standalone_disks(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = standalone_options(seed);
    struct standalone *l = standalone_new(&options, tally);
    for (uint32_t i = 0; i < 12 && !l->sim->is_unresolvable; i++) {
        standalone_requests(l, standalone_draw(l, 40));
        standalone_inject(l);
    }
    standalone_end(l);
}

/* SIM-2h: the same with restored backups of any age, some of which start only after the others have moved on. Half of
 * the runs begin as a finalized cluster of two or three. */
void scenario_standalone_backups(uint64_t seed, struct tally *tally)
{
    struct sim_options options = standalone_options(seed);
    options.latency_ms_max = (uint32_t)(seed % 3 * 40);
    options.async = seed % 5 == 0;
    options.snapshot_bytes = 1500 + seed % 4 * 1500;
    struct standalone *l = standalone_new(&options, tally);
    l->restarts_often = standalone_draw(l, 3) > 0;
    if (standalone_draw(l, 2) == 0) {
        standalone_requests(l, standalone_draw(l, 20));
        for (uint32_t i = standalone_draw(l, 2); i < 2; i++) standalone_join(l, 0);
        standalone_requests(l, standalone_draw(l, 40));
        sim_run_ms(l->sim, 60000);
    }
    for (uint32_t i = 0; i < 12 && !l->sim->is_unresolvable; i++) {
        standalone_requests(l, standalone_draw(l, 40));
        standalone_inject_backups(l);
    }
    standalone_end(l);
}
