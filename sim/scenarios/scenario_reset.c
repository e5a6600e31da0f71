/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of resets and reused names. */
#include "sim/scenarios/scenario_common.h"

#include "crdt/replicas.h"
#include "keyspace/change.h"
#include "node/context.h"
#include "sim/cell.h"
#include "sim/run.h"
#include "sim/world/world.h"

#include <stdio.h>

static void shape_resets(struct run *r)
{
    memset(r->every_ms, 0, sizeof r->every_ms);
    memset(r->one_in, 0, sizeof r->one_in);
    r->every_ms[FAULT_PARTITION_HALVES] = r->every_ms[FAULT_PARTITION_NODE] = 2000;
    r->every_ms[FAULT_HEAL] = 1000;
    r->every_ms[FAULT_KILL] = 5000;
    r->every_ms[FAULT_START] = 500;
    r->command_every[COMMAND_SET] = r->command_every[COMMAND_DEL] = 8;
    r->command_every[COMMAND_DRAIN] = 16;
    r->counters = 3;
    r->op_every_ms = 10;
    commands_allow(r, 0);
}

/* SIM-8: random increments and resets on both sides of changing partitions. Exactly the increments that a reset did not
 * observe survive it. */
void scenario_resets_in_partitions(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){ .seed = seed, .nodes = 4, .length_s = 30, .tally = tally, .shape = shape_resets });
}

static void shape_gc(struct run *r)
{
    r->every_ms[FAULT_DISK_OLD] = r->every_ms[FAULT_DISK_COPIED] = 0;
    r->every_ms[FAULT_BIT_FLIP] = r->every_ms[FAULT_SECTOR_ZERO] = r->every_ms[FAULT_MISDIRECT] = 0;
    r->corrupts = false;
    for (uint32_t i = COMMAND_DRAIN; i < COMMAND_EXPIRE; i++) r->command_every[i] = 8;
    r->command_every[COMMAND_FLUSHALL] = 200;
    r->counters = 20;
    commands_allow(r, 0);
    commands_enable_gc(r);
}

/* SIM-8b: the same with more faults, and with GC enabled. */
void scenario_gc(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){ .seed = seed, .nodes = 4, .length_s = 40, .tally = tally, .shape = shape_gc });
}

static void shape_removals(struct run *r)
{
    shape_gc(r);
    r->every_ms[FAULT_FORGET] = 2000;
    r->every_ms[FAULT_KILL] = 4000;
    r->counters = 3;
    r->resets_after_removal = true;
}

/* SIM-8j: resets continue while members are removed, so nodes collect entries that those members return with. */
void scenario_resets_with_removed_members(uint64_t seed, struct tally *tally)
{
    run_seed(
        &(struct run_options){ .seed = seed, .nodes = 4, .length_s = 40, .tally = tally, .shape = shape_removals });
}

void scenario_delete(struct sim *s, uint32_t node, const char *name)
{
    enum err err = sim_change(s, node, name, &(struct change){ .kind = CHANGE_DELETE });
    scenario_expect(s, err == ERR_OK, "a counter is deleted");
}

/* SIM-24: a counter is deleted while a node with a copy is away, and its name is reused. The copy returns with an
 * unreplicated increment, which counts; the deleted ones do not. Then that node deletes and reuses the name while the
 * first node's disk is lost. */
void scenario_name_reused(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .commands = true }, tally);
    scenario_add(s, 0, "k", 5);
    scenario_add(s, 2, "k", 50);
    scenario_converge(s, 30000);
    sim_partition(s, 2, 0);
    sim_partition(s, 2, 1);
    scenario_delete(s, 0, "k");
    scenario_add(s, 2, "k", 2);
    sim_run_ms(s, 10000);
    scenario_expect(s, sim_value(s, 1, "k") == 0, "it is gone where the DEL has arrived");
    scenario_add(s, 1, "k", 100);
    sim_kill(s, 2); /* so that its copy comes from its disk */
    sim_start(s, 2);
    sim_heal_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, sim_value(s, 0, "k") == 102, "the old copy adds only its unreplicated increment");
    sim_kill(s, 0);
    scenario_delete(s, 2, "k");
    scenario_add(s, 2, "k", 7);
    sim_lose_disk(s, 0);
    sim_start(s, 0);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, sim_value(s, 0, "k") == 7, "a node with an empty disk gets the same value");
    scenario_end(s);
}

bool scenario_is_collected(struct sim *s)
{
    return cell_of(node_keyspace(sim_node(s, 0)), bytes_of_text("k")) == 0 &&
           cell_of(node_keyspace(sim_node(s, 1)), bytes_of_text("k")) == 0;
}

/* SIM-24b: the same after the tombstone has been collected. */
void scenario_name_reused_after_gc(uint64_t seed, struct tally *tally)
{
    struct sim *s =
        scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .commands = true, .has_gc = true }, tally);
    scenario_add(s, 0, "k", 5);
    scenario_add(s, 1, "k", 50);
    scenario_converge(s, 30000);
    sim_kill(s, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n2:1");
    scenario_delete(s, 0, "k");
    scenario_expect(s, sim_run_until(s, scenario_is_collected, 200000), "the others have collected the counter");
    scenario_add(s, 1, "k", 100);
    sim_start(s, 2);
    scenario_add(s, 2, "k", 2);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, sim_value(s, 2, "k") == 102, "the old copy brings nothing back");
    scenario_end(s);
}

/* A node deletes a counter and is removed before the remaining nodes receive the DEL; a second removed node may have
 * it. The others also delete the counter, collect it and increment it again. The old DEL must not clear the new
 * increments, whichever node returns with it first. */
static void reset_before_removal(uint64_t seed, struct tally *tally, uint32_t away)
{
    const struct sim_options options = { .nodes = 2 + away, .seed = seed, .commands = true, .has_gc = true };
    struct sim *s = scenario_begin(&options, tally);
    scenario_add(s, 0, "k", 100);
    scenario_converge(s, 30000);
    for (uint32_t i = 2; i < s->options.nodes; i++) {
        sim_partition(s, i, 0);
        sim_partition(s, i, 1);
    }
    scenario_delete(s, 2, "k");
    scenario_add(s, 2, "k", 7);
    sim_run_ms(s, 10000);
    for (uint32_t i = 2; i < s->options.nodes; i++) sim_forget(s, 0, sim_machine(s, i)->name);
    scenario_delete(s, 0, "k");
    scenario_expect(s, sim_run_until(s, scenario_is_collected, 200000), "the others have collected the counter");
    scenario_add(s, 0, "k", 3);
    sim_run_ms(s, 1000);
    const uint32_t last = 2 + (uint32_t)(seed % 2);
    if (away > 1) sim_kill(s, last);
    sim_heal_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    if (away > 1) {
        sim_start(s, last);
        scenario_converge(s, RUN_CONVERGE_MS);
    }
    scenario_expect(s, sim_value(s, 1, "k") == 10, "all later increments count");
    scenario_end(s);
}

/* SIM-8c */
void scenario_reset_by_removed_member(uint64_t seed, struct tally *tally)
{
    reset_before_removal(seed, tally, 1);
    reset_before_removal(seed, tally, 2);
}

/* --- SIM-8d --- */

#define GROWN 4u
#define CLEARED 6u

struct absences {
    struct sim *sim;
    struct random random;
    int64_t grown[GROWN];
};

static uint32_t absences_draw(struct absences *a, uint32_t below)
{
    return (uint32_t)random_below(&a->random, below);
}

static const char *absences_name(char kind, uint32_t counter)
{
    static char name[8];
    snprintf(name, sizeof name, "%c%u", kind, counter);
    return name;
}

/* One client request to a random running node. */
static void absences_act(struct absences *a)
{
    struct sim *s = a->sim;
    const uint32_t node = absences_draw(a, s->options.nodes), dice = absences_draw(a, 10);
    if (!sim_is_up(s, node)) return;
    if (dice < 2) {
        const uint32_t counter = absences_draw(a, GROWN);
        if (sim_add(s, node, absences_name('g', counter), 1) == ERR_OK) a->grown[counter]++;
    } else if (dice < 6) {
        (void)(sim_add(s, node, absences_name('c', absences_draw(a, CLEARED)), 1 + dice) == ERR_OK);
    } else {
        const struct change change = { .kind = CHANGE_DELETE };
        (void)(sim_change(s, node, absences_name('c', absences_draw(a, CLEARED)), &change) == ERR_OK);
    }
}

static void absences_run(struct absences *a, uint32_t requests, uint32_t every_ms)
{
    for (uint32_t i = 0; i < requests; i++) {
        absences_act(a);
        sim_run_ms(a->sim, 1 + absences_draw(a, 2 * every_ms));
    }
}

static void absences_converge(struct absences *a)
{
    struct sim *s = a->sim;
    sim_heal_all(s);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i)) sim_start(s, i);
    }
    for (uint32_t i = 1; i < s->options.nodes; i++) sim_seed(s, i, "n0:1");
    scenario_converge(s, 2 * RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < GROWN; i++) {
        const int64_t value = sim_value(s, 0, absences_name('g', i));
        if (value != a->grown[i]) printf("g%u is %lld, not %lld\n", i, (long long)value, (long long)a->grown[i]);
        scenario_expect(s, value == a->grown[i], "counters without resets are exact");
    }
    for (uint32_t i = 0; i < CLEARED; i++)
        scenario_expect(s, sim_value(s, 0, absences_name('c', i)) >= 0, "no reset clears later increments");
}

/* One or two nodes are partitioned, are removed, and return. */
static void absences_forget(struct absences *a)
{
    struct sim *s = a->sim;
    const uint32_t first = absences_draw(a, s->options.nodes);
    const uint32_t count = 1 + absences_draw(a, 2), second = (first + 1) % s->options.nodes;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != first) sim_partition(s, i, first);
        if (count > 1 && i != second) sim_partition(s, i, second);
    }
    absences_run(a, 20, 300);
    const uint32_t by = (first + 2) % s->options.nodes;
    sim_run_ms(s, 6000);
    sim_forget(s, by, sim_machine(s, first)->name);
    if (count > 1) sim_forget(s, by, sim_machine(s, second)->name);
    absences_run(a, 60, 300);
    if (absences_draw(a, 3) == 0) {
        sim_kill(s, first);
        sim_start(s, first);
    }
    sim_heal_all(s);
    absences_run(a, absences_draw(a, 30), 200);
}

/* A node's disk is rolled back. It may increment and delete before it reconnects. */
static void absences_roll_back(struct absences *a)
{
    struct sim *s = a->sim;
    const uint32_t node = absences_draw(a, s->options.nodes);
    sim_keep_image(s, node);
    absences_run(a, 100, 100 + absences_draw(a, 200));
    sim_run_ms(s, 3000); /* the others have all its increments */
    sim_kill(s, node);
    absences_run(a, 10, 100);
    sim_restore_image(s, node);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != node) sim_partition(s, i, node);
    }
    sim_start(s, node);
    absences_run(a, absences_draw(a, 40), 100);
    sim_heal_all(s);
    absences_run(a, absences_draw(a, 30), 100);
}

void scenario_repeated_removals(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 4, .seed = seed, .commands = true, .has_gc = true, .backoff_ms_max = 4000, .snapshot_bytes = 20000
    };
    struct absences a = { .sim = scenario_begin(&options, tally) };
    struct sim *s = a.sim;
    s->options.unchecked = s->options.catches_up = true;
    random_init(&a.random, seed * 31 + 7);
    sim_run_ms(s, 20000);
    for (uint32_t i = 0; i < 4; i++) {
        absences_run(&a, 50, 100);
        if (absences_draw(&a, 2) == 0)
            absences_forget(&a);
        else
            absences_roll_back(&a);
        absences_converge(&a);
    }
    scenario_end(s);
}

/* --- SIM-8e --- */

static bool are_cleared_gone(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        for (uint32_t c = 0; c < CLEARED; c++) {
            if (cell_of(node_keyspace(sim_node(s, i)), bytes_of_text(absences_name('c', c))) != 0) return false;
        }
    }
    return true;
}

/* The links from these two nodes to the others flap. */
static void absences_flap(struct absences *a, uint32_t one, uint32_t other)
{
    struct sim *s = a->sim;
    for (uint32_t round = 0; round < 10; round++) {
        const uint32_t which = absences_draw(a, 2) ? one : other;
        sim_heal_all(s);
        sim_run_ms(s, absences_draw(a, 3) == 0 ? absences_draw(a, 40) : absences_draw(a, 1500));
        for (uint32_t i = 0; i < s->options.nodes; i++) {
            if (i != one && i != other && absences_draw(a, 4) > 0) sim_partition(s, i, which);
        }
        if (absences_draw(a, 2) == 0) sim_break_links(s, which, (which + 2) % s->options.nodes);
        sim_run_ms(s, absences_draw(a, 40) * (absences_draw(a, 2) ? 1000 : 10));
    }
    sim_heal_all(s);
}

/* Deleted counters survive only on an old disk. That disk returns together with an empty node, which may fetch the
 * counters from it, although the others have no tombstones left to send. */
void scenario_old_disk_beside_an_empty_one(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 4, .seed = seed, .commands = true, .has_gc = true, .backoff_ms_max = 1000, .snapshot_bytes = 20000
    };
    struct absences a = { .sim = scenario_begin(&options, tally) };
    struct sim *s = a.sim;
    s->options.unchecked = true; /* the reset oracle assumes that disks keep their data */
    s->has_op_log = false;
    random_init(&a.random, seed * 31 + 7);
    const uint32_t old = absences_draw(&a, options.nodes), empty = (old + 1) % options.nodes;
    sim_run_ms(s, 20000);
    absences_run(&a, 200, 20);
    for (uint32_t i = 0; i < CLEARED; i++) scenario_add(s, i % options.nodes, absences_name('c', i), 3);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_keep_image(s, old);
    scenario_expect(s, sim_flush(s, 0, 100) == ERR_OK, "all are deleted");
    scenario_expect(s, sim_run_until(s, are_cleared_gone, 600000), "the deleted counters are collected");
    sim_kill(s, old);
    sim_kill(s, empty);
    sim_restore_image(s, old);
    sim_lose_disk(s, empty);
    sim_start(s, old);
    sim_start(s, empty);
    absences_flap(&a, old, empty);
    scenario_converge(s, 2 * RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < CLEARED; i++)
        scenario_expect(s, !sim_read(s, 0, absences_name('c', i)).exists, "the deleted counters do not return");
    scenario_end(s);
}

/* The node's version and GC horizon for n0's replica. */
static const struct replica_version *version_of_first(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, 0);
    const struct id128 id = view->replica;
    view_drop(view);
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    return replicas_version(replicas, replicas_find(replicas, &id)); /* zeros if it is unknown */
}

static bool has_received_gc_horizons(struct sim *s)
{
    const struct node *n = sim_node(s, 3);
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->digest.received_full) return true;
    }
    return false;
}

static bool has_old_entries(struct sim *s)
{
    return version_of_first(s, 3)->known > 0;
}

static bool is_past_the_gc_horizon(struct sim *s)
{
    return version_of_first(s, 3)->known >= version_of_first(s, 0)->gc_horizon;
}

/* SIM-8f: an empty node has fetched collected entries from an old disk, and knows that it needs a resync. The owner
 * connects, and the node is killed as soon as it has all newer entries. */
void scenario_killed_before_resync(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 4, .seed = seed, .commands = true, .has_gc = true, .backoff_ms_max = 1000, .snapshot_bytes = 20000
    };
    struct sim *s = scenario_begin(&options, tally);
    s->options.unchecked = true;
    s->has_op_log = false;
    sim_run_ms(s, 20000);
    for (uint32_t i = 0; i < CLEARED; i++) scenario_add(s, 0, absences_name('c', i), 3);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_keep_image(s, 2);
    scenario_expect(s, sim_flush(s, 0, 100) == ERR_OK, "all are deleted");
    scenario_expect(s, sim_run_until(s, are_cleared_gone, 600000), "the deleted counters are collected");
    for (uint32_t i = 2; i < 4; i++) sim_kill(s, i);
    sim_restore_image(s, 2);
    sim_lose_disk(s, 3);
    for (uint32_t i = 2; i < 4; i++) sim_partition(s, 0, i);
    sim_partition(s, 1, 2);
    sim_start(s, 3);
    scenario_expect(s, sim_run_until(s, has_received_gc_horizons, 10000), "it receives the GC horizons");
    sim_partition(s, 1, 3);
    scenario_expect(s, !has_old_entries(s), "it has no entries of that replica yet");
    sim_start(s, 2);
    scenario_expect(s, sim_run_until(s, has_old_entries, 60000), "it receives the old entries");
    sim_partition(s, 2, 3);
    sim_heal(s, 0, 3);
    sim_heal(s, 3, 0);
    (void)sim_run_until(s, is_past_the_gc_horizon, 20000);
    sim_kill(s, 3);
    sim_start(s, 3);
    sim_heal_all(s);
    scenario_converge(s, 2 * RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < 4; i++)
        scenario_expect(s, !sim_read(s, i, absences_name('c', 0)).exists, "the deleted counters do not return");
    scenario_end(s);
}

/* --- SIM-2e --- */

/* Waits for all replies first, since unacknowledged writes may be lost. */
static void restart(struct sim *s, uint32_t node)
{
    sim_run_ms(s, 1000);
    sim_kill(s, node);
    sim_start(s, node);
}

/* A standalone node also collects tombstones. Its disk is then cloned at a random time, and both nodes continue alone.
 * When they meet, every increment counts once, and no delete clears later increments. */
void scenario_standalone_disk_is_copied(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 1, .seed = seed, .commands = true, .has_gc = true, .snapshot_bytes = 20000
    };
    struct absences a = { .sim = scenario_begin(&options, tally) };
    struct sim *s = a.sim;
    s->options.unchecked = s->options.catches_up = true;
    random_init(&a.random, seed * 31 + 7);
    absences_run(&a, absences_draw(&a, 60), 200);
    if (absences_draw(&a, 2) == 0) {
        restart(s, 0);
        absences_run(&a, absences_draw(&a, 60), 200);
    }
    const uint32_t copy = sim_add_copy(s, 0);
    sim_partition(s, 0, copy);
    sim_start(s, copy);
    for (uint32_t i = 0; i < 3; i++) {
        const uint32_t node = absences_draw(&a, 2);
        absences_run(&a, absences_draw(&a, 60), 200);
        if (absences_draw(&a, 2) == 0) continue;
        restart(s, node);
    }
    absences_converge(&a);
    absences_run(&a, 40, 100);
    absences_converge(&a);
    scenario_end(s);
}

/* --- names that are used once --- */

/* Whether no running node stores any counter from d<first> to below d<end>. */
static bool is_nothing_left(struct sim *s, uint32_t first, uint32_t end)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        for (uint32_t c = first; sim_is_up(s, i) && c < end; c++) {
            if (cell_of(node_keyspace(sim_node(s, i)), bytes_of_text(absences_name('d', c))) != 0) return false;
        }
    }
    return true;
}

static void await_nothing_left(struct sim *s, uint32_t first, uint32_t end, const char *what)
{
    for (uint32_t i = 0; i < 200 && !is_nothing_left(s, first, end); i++) sim_run_ms(s, 1000);
    scenario_expect(s, is_nothing_left(s, first, end), what);
}

/* SIM-17b: as SIM-17, with a new name each hour that is deleted in the next. The tombstones kept for the absent member
 * are collected once it is removed, and the keys do not return with it. */
void scenario_absence_under_resets(uint64_t seed, struct tally *tally)
{
    enum { HOURS = 100, REMOVED_AT = 60 };
    const struct sim_options options = {
        .nodes = 5, .seed = seed, .commands = true, .has_gc = true, .snapshot_bytes = 50000, .heartbeat_ms = 10000
    };
    struct sim *s = scenario_begin(&options, tally);
    scenario_add(s, 4, "kept", 3);
    scenario_add(s, 4, absences_name('d', 0), 1);
    scenario_converge(s, 60000);
    sim_kill(s, 4);
    for (uint32_t hour = 0; hour < HOURS; hour++) {
        if (hour == REMOVED_AT) sim_forget(s, 0, sim_machine(s, 4)->name);
        scenario_add(s, hour % 4, absences_name('d', hour), 5);
        scenario_add(s, hour % 4, "kept", 1);
        sim_run_ms(s, 3600000);
        scenario_delete(s, (hour + 1) % 4, absences_name('d', hour));
    }
    await_nothing_left(s, 1, HOURS, "deleted keys are collected, unless the absent node wrote them");
    sim_start(s, 4);
    scenario_converge(s, RUN_CONVERGE_MS);
    await_nothing_left(s, 0, HOURS, "they do not return, and the last one is collected too");
    scenario_expect(s, sim_value(s, 4, "kept") == 3 + HOURS, "the undeleted counter is exact");
    scenario_end(s);
}

/* SIM-18b: as SIM-18, with tombstones that are collected once all nodes have confirmed them. A node loses power right
 * after its confirmation. */
void scenario_crash_after_ack_with_resets(uint64_t seed, struct tally *tally)
{
    enum { ROUNDS = 40 };
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .sync_ms_max = 30,
                                         .snapshot_bytes = 20000,
                                         .retention_ms = 1 };
    struct sim *s = scenario_begin(&options, tally);
    scenario_converge(s, 30000);
    for (uint32_t i = 0; i < ROUNDS; i++) {
        const uint32_t other = 1 + i % 2;
        scenario_add(s, 0, absences_name('d', i), 5);
        scenario_add(s, other, absences_name('d', i), 2);
        sim_run_ms(s, 200);
        scenario_delete(s, i % 3 == 0 ? other : 0, absences_name('d', i));
        sim_run_ms(s, 100 + sim_random(s, 3000)); /* after the DEL is durable, at any point of its GC */
        sim_crash_in_step(s, other, true, sim_random(s, 4));
        sim_run_ms(s, 100);
        if (sim_is_up(s, other)) sim_power_cut(s, other);
        sim_start(s, other);
        sim_run_ms(s, 300);
    }
    scenario_converge(s, RUN_CONVERGE_MS);
    await_nothing_left(s, 0, ROUNDS, "the deleted counters are collected");
    scenario_end(s);
}

/* SIM-8k: a peer's deletes queue up behind a stalled disk, and then take many steps to merge. Meanwhile a client
 * increments the same counters. Its commits must not wait for the end of the merge, and its increments must survive. */
void scenario_commit_in_merge(uint64_t seed, struct tally *tally)
{
    enum { COUNTERS = 200 };
    const struct sim_options options = { .nodes = 2, .seed = seed, .commands = true, .slice_cells = 1 };
    struct sim *s = scenario_begin(&options, tally);
    for (uint32_t i = 0; i < COUNTERS; i++) scenario_add(s, 0, absences_name('d', i), 5);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_hold_disk(s, 0, true);
    for (uint32_t i = 0; i < COUNTERS; i++) {
        scenario_delete(s, 1, absences_name('d', i));
        sim_run_ms(s, 10);
    }
    sim_hold_disk(s, 0, false);
    const uint64_t before = tally->checks[CHECK_COMMIT_IN_MERGE];
    for (uint32_t i = 0; i < COUNTERS; i++) {
        /* From both ends of the backlog, to reach counters before and after their delete is merged. */
        scenario_add(s, 0, absences_name('d', i % 2 == 0 ? i : COUNTERS - i), 1);
        sim_run_ms(s, 1);
    }
    scenario_expect(s, tally->checks[CHECK_COMMIT_IN_MERGE] > before, "a node commits between the steps of a merge");
    scenario_converge(s, RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < COUNTERS; i++)
        scenario_expect(s, sim_value(s, 1, absences_name('d', i)) == 1, "only the later increment remains");
    scenario_end(s);
}
