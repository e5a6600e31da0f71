/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/bulk/events.h"

#include "keyspace/ops/tombstones.h"
#include "node/context.h"
#include "node/replication/divergence.h"
#include "sim/exact/exact_run.h"
#include "sim/strict/availability.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define KEYS 50000u /* a node takes 1.6 s to merge them */
#define FILL_KEYS 500u
#define LAG_KEYS_MAX 500u
#define NODES 3u
#define BULK_WAIT_MS_MAX 250u
#define EVENT_MS_MAX 60000u

struct event_run {
    struct sim *sim;
    struct bursts bursts;
    bool is_strict;
    struct exact exact;
    struct availability strict;
};

static void serve(struct event_run *r, uint32_t ms)
{
    r->is_strict ? availability_serve(&r->strict, ms) : exact_serve(&r->exact, ms);
}

static void limit_waits(struct event_run *r, uint32_t ms)
{
    r->strict.wait_ms_max = ms;
    for (uint32_t node = 0; node < EXACT_NODES_MAX; node++)
        r->exact.loads[node] =
            (struct workload){ .think_ms_max = 20, .write_percent = 100, .only_increments = true, .wait_ms_max = ms };
}

static struct event_run *begin(uint64_t seed, uint32_t foreign_nodes, struct tally *tally)
{
    struct event_run *r = calloc(1, sizeof *r);
    REQUIRE(r);
    r->sim = r->bursts.sim = sim_new(&(struct sim_options){ .seed = seed,
                                                            .nodes = NODES + foreign_nodes,
                                                            .unchecked = true,
                                                            .has_gc = true,
                                                            .has_costs = true,
                                                            .relays = true,
                                                            .async = seed % 8 >= 6,
                                                            .grace_ms = 10000,
                                                            .latency_ms_max = 1,
                                                            .segment_bytes = 1u << 20 });
    r->sim->tally = tally;
    r->is_strict = seed % 2;
    for (uint32_t node = NODES; node < r->sim->options.nodes; node++) sim_put_in_west(r->sim, node);
    if (r->is_strict) {
        availability_begin(&r->strict, r->sim, &r->sim->random);
        r->strict.clients.think_ms_max = 40;
        r->strict.clients.script_ms_max = 0;
        r->strict.clients.idle_nodes = r->strict.foreign_nodes = ((1u << foreign_nodes) - 1) << NODES;
    } else {
        exact_begin(&r->exact, r->sim);
        for (uint32_t k = 0; k < r->sim->options.nodes * WORKERS_PER_NODE; k++)
            r->exact.workers[k].is_resting = r->exact.workers[k].node >= NODES;
    }
    r->strict.bursts = r->exact.bursts = &r->bursts;
    limit_waits(r, WAIT_MS_MAX);
    serve(r, 500);
    limit_waits(r, BULK_WAIT_MS_MAX);
    return r;
}

static void finish(struct event_run *r)
{
    if (r->is_strict)
        availability_finish(&r->strict);
    else
        sim_free(r->sim);
    free(r);
}

static uint64_t keys_of(struct sim *s, uint32_t node)
{
    return keyspace_count_keys(node_keyspace(sim_node(s, node)), BURST_DB).keys;
}

/* Under `async`, a writer does not wait for its own sync, after which its entries are sent. */
static uint64_t lag_max(const struct event_run *r)
{
    return r->sim->options.async ? 4 * LAG_KEYS_MAX : LAG_KEYS_MAX;
}

static uint64_t garbage_of(struct sim *s, uint32_t node)
{
    return keyspace_tombstones(node_keyspace(sim_node(s, node))).count;
}

/* The clients leave a little garbage of their own. */
static void await_keys(struct event_run *r, uint64_t keys)
{
    const uint64_t end_ms = r->sim->now_ms + EVENT_MS_MAX;
    for (uint32_t node = 0; node < r->sim->options.nodes; node++) {
        while (sim_is_up(r->sim, node) && (keys_of(r->sim, node) != keys || garbage_of(r->sim, node) > KEYS / 20)) {
            scenario_expect(r->sim, r->sim->now_ms < end_ms, "each node has the keys, and frees the rest in a minute");
            serve(r, 100);
        }
    }
}

/* Returns how long they took. */
static uint64_t await_bursts(struct event_run *r)
{
    const uint64_t began_ms = r->sim->now_ms;
    while (bursts_are_running(&r->bursts)) {
        scenario_expect(r->sim, r->sim->now_ms < began_ms + EVENT_MS_MAX, "a burst ends");
        serve(r, 1);
    }
    return r->sim->now_ms - began_ms;
}

/* In small parts and without costs, so that only the event itself can fail. */
static void fill(struct event_run *r, uint32_t node, uint32_t keys, uint64_t expires_at_ms)
{
    r->sim->options.has_costs = false;
    for (uint32_t first = 0; first < keys; first += FILL_KEYS) {
        bursts_import(&r->bursts, node, first, FILL_KEYS, expires_at_ms);
        (void)await_bursts(r);
        serve(r, 30);
    }
    await_keys(r, keys);
    r->sim->options.has_costs = true;
}

void scenario_mass_expiry(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed, 0, tally);
    const uint64_t at_ms = sim_wall_ms(r->sim, 0) + 10000;
    for (uint32_t node = 0; node < NODES; node++) fill(r, node, KEYS / 2, at_ms);
    serve(r, (uint32_t)(at_ms - sim_wall_ms(r->sim, 0)));
    await_keys(r, 0);
    finish(r);
}

static void flush_on(struct event_run *r, uint32_t node)
{
    fill(r, node, KEYS, 0);
    bursts_flush(&r->bursts, node);
    await_keys(r, 0);
    finish(r);
}

void scenario_large_flush(uint64_t seed, struct tally *tally)
{
    flush_on(begin(seed, 0, tally), 0);
}

void scenario_flush_in_another_region(uint64_t seed, struct tally *tally)
{
    flush_on(begin(seed, 1, tally), NODES);
}

static void rest(struct event_run *r, uint32_t node)
{
    r->exact.workers[node].is_resting = r->exact.workers[node + NODES].is_resting = true;
}

static void rest_all(struct event_run *r)
{
    for (uint32_t node = 0; node < NODES; node++) rest(r, node);
    r->strict.clients.is_resting = true;
}

/* Node 2 is slower than the others, but healthy. The clients rest during the second half. */
void scenario_large_import(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed, 0, tally);
    sim_machine(r->sim, 2)->slowness = 2;
    if (r->sim->options.async) limit_waits(r, 2 * BULK_WAIT_MS_MAX); /* it gets a whole sync's entries at once */
    for (uint32_t keys = KEYS / 2; keys <= KEYS; keys += KEYS / 2) {
        bursts_import(&r->bursts, 0, keys - KEYS / 2, KEYS / 2, 0);
        const uint64_t took_ms = await_bursts(r), merge_ms = 3 * KEYS / 2 / SIM_SLICE_CELLS;
        scenario_expect(r->sim, keys < KEYS || took_ms < 3 * merge_ms, "an import goes about as fast as its peers");
        scenario_expect(r->sim, keys_of(r->sim, 2) + lag_max(r) > keys, "an import does not outrun a healthy peer");
        rest_all(r);
    }
    r->strict.clients.is_resting = false;
    finish(r);
}

/* Its clients connect at once, and must not get a wrong result. Its peers' clients do not wait for it. */
static void catch_up(struct event_run *r, uint32_t node, uint64_t keys)
{
    struct sim *s = r->sim;
    const uint64_t end_ms = s->now_ms + EVENT_MS_MAX;
    const bool has_hiccups = s->options.seed % 3 == 0 && !r->is_strict; /* its disk counts as stuck for moments */
    r->exact.loads[node].wait_ms_max = EVENT_MS_MAX;
    while (!sim_node(s, node)->status.is_ready) {
        const bool is_behind = catch_up_state(sim_node(s, node)) == CATCH_UP_BEHIND;
        sim_hold_disk(s, node, has_hiccups && is_behind && s->now_ms % 1000 < 200);
        scenario_expect(s, s->now_ms < end_ms, "the node becomes ready");
        if (r->is_strict) availability_excuse(&r->strict, node, WAIT_MS_MAX, true);
        serve(r, 1);
    }
    sim_hold_disk(s, node, false);
    scenario_expect(s, keys_of(s, node) == keys, "a node that is ready has caught up");
    serve(r, 2 * WAIT_MS_MAX);
}

/* In some runs, the backlog takes longer than a node waits for unreachable peers before it is ready. */
void scenario_return_with_backlog(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed, 0, tally);
    struct sim *s = r->sim;
    limit_waits(r, 2 * BULK_WAIT_MS_MAX);
    if (!r->is_strict) linearizability_fault_begins(&r->exact.history, 2);
    sim_kill(s, 2);
    fill(r, 0, 2 * KEYS, 0);
    const bool is_slow = seed % 4 < 2;
    limit_waits(r, is_slow ? WAIT_MS_MAX : BULK_WAIT_MS_MAX);
    sim_machine(s, 2)->slowness = is_slow ? 2 : 0;
    sim_start(s, 2);
    if (!r->is_strict) {
        linearizability_restarted(&r->exact.history, 2, true);
        linearizability_fault_ends(&r->exact.history, 2, false);
    }
    catch_up(r, 2, 2 * KEYS);
    finish(r);
}

void scenario_join_with_many_keys(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed, 0, tally);
    fill(r, 0, 2 * KEYS, 0);
    const uint32_t added = sim_add_node(r->sim);
    for (uint32_t k = 0; k < WORKERS_PER_NODE; k++) r->exact.workers[NODES * WORKERS_PER_NODE + k].node = added;
    limit_waits(r, r->is_strict ? WAIT_MS_MAX : BULK_WAIT_MS_MAX); /* the voters change */
    sim_start(r->sim, added);
    catch_up(r, added, 2 * KEYS);
    finish(r);
}

static void restart(struct event_run *r, uint32_t node)
{
    sim_start(r->sim, node);
    linearizability_restarted(&r->exact.history, node, true);
    linearizability_fault_ends(&r->exact.history, node, false);
}

/* Node 2 returns with its data or without, and does not read from its links while it waits for its slow disk. */
void scenario_backlog_on_slow_disk(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed | 1, 0, tally);
    struct sim *s = r->sim;
    limit_waits(r, WAIT_MS_MAX);
    /* If the backlog is its own, a peer's few writes queue behind those that the peer relays. */
    const bool keeps_data = seed / 2 % 3 == 1, is_own_backlog = seed / 2 % 3 == 2;
    if (is_own_backlog) fill(r, 2, KEYS, 0);
    sim_kill(s, 2);
    if (!keeps_data) sim_lose_disk(s, 2);
    if (!is_own_backlog) fill(r, 0, KEYS, 0);
    r->strict.clients.idle_nodes = 1u << 2;
    sim_start(s, 2);
    sim_slow_disk(s, 2, 260 + sim_random(s, 1240));
    limit_waits(r, SLOW_RETURN_WAIT_MS_MAX);
    link_id first[2] = { 0 };
    for (const uint64_t end_ms = s->now_ms + EVENT_MS_MAX; keys_of(s, 2) < KEYS * 9 / 10; serve(r, 1)) {
        sim_hold_disk(s, 2, keys_of(s, 2) > KEYS / 5 && s->now_ms % 500 < 300);
        for (uint32_t peer = 0; peer < 2; peer++) {
            const struct membership *view = &sim_node(s, peer)->members;
            const link_id link = membership_find_hash(view, member_name_hash(sim_node(s, 2)->name))->link;
            if (first[peer] == 0 || keys_of(s, 2) == 0) first[peer] = link;
            scenario_expect(s, link == first[peer], "the node keeps its links to healthy peers");
        }
        scenario_expect(s, s->now_ms < end_ms, "the node catches up");
    }
    sim_slow_disk(s, 2, 0);
    limit_waits(r, WAIT_MS_MAX); /* the voters may change */
    catch_up(r, 2, KEYS);
    finish(r);
}

/* The owner of the backlog is down too, so node 2 fetches it from node 1. */
void scenario_backlog_of_dead_node(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed - seed % 2, 0, tally);
    struct sim *s = r->sim;
    limit_waits(r, 2 * BULK_WAIT_MS_MAX);
    linearizability_fault_begins(&r->exact.history, 2);
    sim_kill(s, 2);
    fill(r, 0, 2 * KEYS, 0);
    linearizability_fault_begins(&r->exact.history, 0);
    sim_kill(s, 0);
    serve(r, 500);
    restart(r, 2);
    catch_up(r, 2, 2 * KEYS);
    finish(r);
}

/* Node 2 has just returned, and node 0 scans for its writes, which takes longer than a timeout. */
static struct event_run *begin_scan(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed - seed % 2, 0, tally);
    struct sim *s = r->sim;
    limit_waits(r, EVENT_MS_MAX);
    linearizability_fault_begins(&r->exact.history, 2);
    sim_kill(s, 2);
    fill(r, 0, 2 * KEYS, 0);
    linearizability_fault_begins(&r->exact.history, 0);
    sim_kill(s, 0); /* which empties its backlog, as millions of writes would */
    restart(r, 0);
    serve(r, RECONNECT_MS);
    sim_machine(s, 0)->slowness = 1;
    restart(r, 2);
    serve(r, 50 + sim_random(s, 100));
    return r;
}

/* Node 2 closes both links, so no peer reports any more what it lacks. */
void scenario_isolation_during_catch_up(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin_scan(seed, tally);
    struct sim *s = r->sim;
    const uint32_t length_ms = SIM_PEER_TIMEOUT_MS + WAIT_MS_MAX;
    for (uint32_t peer = 0; peer < 2; peer++)
        linearizability_partition(&r->exact.history, 2, peer, s->now_ms + length_ms);
    sim_isolate(s, 2);
    serve(r, length_ms);
    sim_heal_all(s);
    catch_up(r, 2, 2 * KEYS);
    finish(r);
}

/* No other peer has the writes, so node 2 goes on alone, but only while its link is cut. Node 0 has no clients. */
void scenario_cut_from_the_only_source(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin_scan(seed, tally);
    struct sim *s = r->sim;
    rest(r, 0);
    for (uint32_t node = 0; node < 2; node++) linearizability_fault_begins(&r->exact.history, node);
    sim_kill(s, 1);
    serve(r, 260);
    const uint32_t length_ms = 800 + sim_random(s, 100);
    linearizability_partition(&r->exact.history, 0, 2, s->now_ms + length_ms);
    sim_partition(s, 0, 2);
    serve(r, length_ms);
    sim_heal_all(s);
    serve(r, WAIT_MS_MAX);
    const struct region_lock *lock = node_admission(sim_node(s, 2)).lock;
    scenario_expect(s, keys_of(s, 2) < 2 * KEYS, "the backlog takes long");
    scenario_expect(s, atomic_load(&lock->valid_until_ms) <= s->now_ms, "exact commands wait for it again");
    catch_up(r, 2, 2 * KEYS);
    finish(r);
}

/* Node 2 turns to node 1 while node 0 is frozen. */
void scenario_stall_during_catch_up(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin_scan(seed, tally);
    struct sim *s = r->sim;
    linearizability_fault_begins(&r->exact.history, 0);
    sim_pause(s, 0);
    serve(r, 700 + sim_random(s, 600));
    sim_resume(s, 0);
    linearizability_fault_ends(&r->exact.history, 0, false);
    const struct region_lock *lock = node_admission(sim_node(s, 2)).lock;
    for (const uint64_t end_ms = s->now_ms + EVENT_MS_MAX; keys_of(s, 2) < 2 * KEYS; serve(r, 1)) {
        scenario_expect(s, s->now_ms < end_ms, "the node catches up");
        scenario_expect(s, atomic_load(&lock->turns.begun) == 0, "no exact command runs before the node has the keys");
    }
    catch_up(r, 2, 2 * KEYS);
    finish(r);
}

/* Node 2 has writes on its disk that no peer has. A scan for them would take it a second. */
void scenario_crash_with_many_keys(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed - seed % 2, 0, tally);
    struct sim *s = r->sim;
    fill(r, 0, KEYS, 0);
    limit_waits(r, 2 * BULK_WAIT_MS_MAX);
    linearizability_fault_begins(&r->exact.history, 2);
    for (uint32_t peer = 0; peer < 2; peer++) {
        sim_partition_one_way(s, 2, peer);
        linearizability_partition(&r->exact.history, 2, peer, s->now_ms + 600);
    }
    serve(r, 600);
    (seed % 2 ? sim_power_cut : sim_kill)(s, 2);
    for (uint32_t peer = 0; peer < 2; peer++) sim_break_links(s, 2, peer);
    sim_heal_all(s);
    serve(r, RECONNECT_MS);
    sim_machine(s, 2)->slowness = 4;
    sim_start(s, 2);
    linearizability_restarted(&r->exact.history, 2, !s->options.async);
    linearizability_fault_ends(&r->exact.history, 2, false);
    serve(r, 3000);
    finish(r);
}

static void rotate_with_unsent_write(struct event_run *r)
{
    for (uint32_t peer = 1; peer < NODES; peer++) sim_partition_one_way(r->sim, 0, peer);
    scenario_add(r->sim, 0, "last", 1);
    divergence_rotate(sim_node(r->sim, 0));
    while (sim_node(r->sim, 0)->reassignments_due) serve(r, 1);
    for (uint32_t peer = 1; peer < NODES; peer++) sim_break_links(r->sim, 0, peer);
    sim_heal_all(r->sim);
}

void scenario_new_id_with_many_keys(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed, 0, tally);
    fill(r, 0, KEYS, sim_wall_ms(r->sim, 0) + 10 * EVENT_MS_MAX);
    const uint32_t former = sim_node(r->sim, 0)->own;
    if (r->is_strict)
        divergence_rotate(sim_node(r->sim, 0));
    else
        rotate_with_unsent_write(r);
    serve(r, 2 * WAIT_MS_MAX);
    scenario_expect(r->sim, sim_node(r->sim, 0)->own != former, "the node has a new replica ID");
    finish(r);
}

/* Node 2 is frozen, has a stuck disk, or merges fifty times as slowly. */
void scenario_import_with_sick_peer(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed - seed % 2, 0, tally);
    struct sim *s = r->sim;
    bursts_import(&r->bursts, 0, 0, KEYS / 2, 0);
    const uint64_t healthy_ms = await_bursts(r);
    await_keys(r, KEYS / 2);
    limit_waits(r, WAIT_MS_MAX);
    linearizability_fault_begins(&r->exact.history, 2);
    rest(r, 2);
    serve(r, 100);
    if (seed % 3 == 0) sim_pause(s, 2);
    if (seed % 3 == 1) sim_hold_disk(s, 2, true);
    if (seed % 3 == 2) sim_machine(s, 2)->slowness = 49;
    bursts_import(&r->bursts, 0, KEYS, KEYS / 2, 0);
    scenario_expect(s, await_bursts(r) < healthy_ms + WAIT_MS_MAX, "a sick peer delays an import once, and briefly");
    finish(r);
}

/* Node 2 syncs slowly, and always has a `local` write to sync, but it is healthy. */
void scenario_burst_with_slow_disk(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed - seed % 2, 0, tally);
    const bool is_import = seed % 2;
    if (is_import) {
        rest_all(r); /* the lock's messages would hurry its appends */
        sim_machine(r->sim, 2)->slowness = 2;
        bursts_import(&r->bursts, 0, 0, KEYS, 0);
    } else {
        fill(r, 0, KEYS, 0);
        bursts_flush(&r->bursts, 0);
    }
    sim_slow_disk(r->sim, 2, 150);
    r->exact.loads[2].wait_ms_max = WAIT_MS_MAX;
    while (bursts_are_running(&r->bursts)) {
        scenario_add(r->sim, 2, "local", 1);
        serve(r, 10);
        const uint64_t writer = keys_of(r->sim, 0), peer = keys_of(r->sim, 2);
        scenario_expect(r->sim, (is_import ? writer - peer : peer - writer) < lag_max(r), "the peer keeps up");
    }
    finish(r);
}

/* Many small `local` clients of node 0, which are not paced, write faster than node 2 merges. */
void scenario_peer_outrun_by_small_clients(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed - seed % 2, 0, tally);
    struct sim *s = r->sim;
    limit_waits(r, EVENT_MS_MAX);
    linearizability_fault_begins(&r->exact.history, 2);
    sim_machine(s, 2)->slowness = sim_random(s, 5);
    sim_slow_disk(s, 2, sim_random(s, 200));
    for (uint32_t ms = sim_random(s, 500); ms < 600; ms++) {
        char prefix[24];
        snprintf(prefix, sizeof prefix, "small:%u:", ms);
        scenario_add_many(s, 0, prefix, SIM_SLICE_CELLS);
        serve(r, 1);
    }
    serve(r, 4000);
    finish(r);
}

/* The keys of each node's client expire soon after it has written them. */
void scenario_sustained_expiry(uint64_t seed, struct tally *tally)
{
    struct event_run *r = begin(seed, 0, tally);
    struct sim *s = r->sim;
    const uint32_t batch = KEYS / 50;
    limit_waits(r, WAIT_MS_MAX); /* all nodes are overloaded */
    for (uint32_t first = 0; first < 2 * KEYS; serve(r, 1)) {
        for (uint32_t node = 0; node < NODES; node++) {
            if (r->bursts.of[node].kind != BURST_NONE) continue;
            scenario_expect(s, keys_of(s, node) + garbage_of(s, node) < KEYS, "memory is freed as fast as it is used");
            bursts_import(&r->bursts, node, first, batch, sim_wall_ms(s, node) + 500);
            first += batch;
        }
    }
    (void)await_bursts(r);
    finish(r);
}
