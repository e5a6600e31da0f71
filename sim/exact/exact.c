/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/exact/exact.h"

#include "node/context.h"
#include "node/replication/divergence.h"
#include "sim/exact/exact_run.h"
#include "sim/world/world.h"

#define FOUNDED_MS 5000u
#define WAIT_MS_MAX 600u
#define BACKLOG_MS_MAX 5000u
#define SCRIPT_MS_MAX 500u
#define BACKLOG_KEYS 13000u
#define NOTICED_STALL_MS 750u /* an idle node plans its next step up to a heartbeat ahead */

enum exact_fault {
    INJECT_BREAK,
    INJECT_ROTATE,
    INJECT_PARTITION,
    INJECT_PAUSE,
    INJECT_SHORT_PAUSE,
    INJECT_KILL,
    INJECT_POWER,
    INJECT_STOP,
    INJECT_DISK,
    INJECT_BAD_LINK,
    INJECT_SLOW_DISK,
    INJECT_BLACKOUT,
    INJECT_COUNT
};

static uint32_t pick(struct sim *s, const uint32_t *choices, uint32_t count)
{
    return choices[sim_random(s, count - 1)];
}

static void read_local(struct exact *e, uint32_t node)
{
    const struct machine *m = sim_machine(e->sim, node);
    struct sim_session *reader = &e->readers[node];
    if (!m->up || m->paused) return;
    if (!sim_session_is_open(reader)) sim_session_open(reader, e->sim, node);
    if (reader->verdict != ADMIT_WAIT)
        (void)sim_session_send(reader, (struct request_profile){ .use = USES_ALL_VALUES });
    if (sim_session_poll(reader) != ADMIT_RUN) return;
    linearizability_read_local(&e->history, node);
    sim_session_end_feed(reader);
}

static bool has_permission(struct sim *s, uint32_t node, uint32_t peer)
{
    if (!sim_is_up(s, node)) return false;
    FOR_EACH_PEER (sim_node(s, node), l) {
        if (strcmp(link_name(sim_node(s, node), l), sim_machine(s, peer)->name) != 0) continue;
        return l->barrier.lock.permission_until_ms > sim_node_ms(s, node);
    }
    return false;
}

/* No fault excuses this. */
static void check_permissions(struct sim *s)
{
    for (uint32_t a = 0; a < s->options.nodes; a++) {
        for (uint32_t b = 0; b < a; b++) {
            if (has_permission(s, a, b) && has_permission(s, b, a))
                oracle_fail(s, a, "LINEARIZABLE", "it and n%u have each other's permission", b);
        }
    }
}

/* Workers run first, so after a stall they act before their node has noticed it. */
void exact_serve(struct exact *e, uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i++) {
        for (uint32_t node = 0; node < e->sim->options.nodes; node++) read_local(e, node);
        for (uint32_t k = 0; k < e->sim->options.nodes * WORKERS_PER_NODE; k++)
            sim_worker_step(&e->workers[k], &e->history, &e->loads[e->workers[k].node]);
        if (e->strict) strict_clients_step(e->strict);
        if (e->bursts) bursts_step(e->bursts);
        bad_link_step(e->sim, &e->bad_link);
        sim_run_ms(e->sim, 1);
        linearizability_poll(&e->history);
        check_permissions(e->sim);
    }
}

static bool has_relayed_link(struct sim *s, uint32_t node)
{
    if (!sim_is_up(s, node)) return false;
    FOR_EACH_MEMBER (sim_node(s, node), m) {
        if (m->health.is_relayed) return true;
    }
    return false;
}

/* Partitions some of the node's links. That excuses nothing while one is left, since all nodes then have a common
 * peer. A peer whose own links are still relayed after an earlier fault cannot relay, so then only one link is cut. */
static void partition(struct exact *e, uint32_t node, uint32_t length_ms)
{
    struct sim *s = e->sim;
    const bool is_total = sim_random(s, 1) == 0;
    const uint32_t spared = is_total ? node : (node + 1 + sim_random(s, s->options.nodes - 2)) % s->options.nodes;
    const bool is_excused = is_total || linearizability_is_partitioned(&e->history);
    const bool cuts_one = !is_excused && has_relayed_link(s, spared);
    for (uint32_t other = 0; other < s->options.nodes; other++) {
        if (other == node || other == spared || (!is_total && sim_random(s, 2) == 0)) continue;
        sim_partition_one_way(s, node, other);
        if (sim_random(s, 3) > 0) sim_partition_one_way(s, other, node);
        if (is_excused) linearizability_partition(&e->history, node, other, s->now_ms + length_ms);
        if (cuts_one) break;
    }
    exact_serve(e, length_ms);
    sim_heal_all(s);
}

static bool is_down(struct exact *e, uint32_t node)
{
    exact_serve(e, 1);
    return !sim_is_up(e->sim, node);
}

static void crash(struct exact *e, uint32_t node, enum exact_fault fault, uint32_t length_ms)
{
    struct sim *s = e->sim;
    (fault == INJECT_KILL ? sim_kill : fault == INJECT_POWER ? sim_power_cut : sim_stop)(s, node);
    while (!is_down(e, node)) continue;
    exact_serve(e, length_ms);
    sim_start(s, node);
    linearizability_restarted(&e->history, node, fault != INJECT_POWER || !s->options.async);
}

static void fail_node(struct exact *e, uint32_t node, enum exact_fault fault, uint32_t length_ms)
{
    struct sim *s = e->sim;
    linearizability_fault_begins(&e->history, node);
    if (fault == INJECT_DISK) {
        sim_hold_disk(s, node, true);
        exact_serve(e, length_ms < 1000 ? length_ms : 1000); /* later its clients would run without the lock */
        sim_hold_disk(s, node, false);
    } else if (fault == INJECT_PAUSE) {
        sim_pause(s, node);
        exact_serve(e, length_ms);
        sim_resume(s, node);
    } else {
        crash(e, node, fault, length_ms);
    }
    const bool must_catch_up = fault == INJECT_PAUSE ? length_ms >= NOTICED_STALL_MS : fault != INJECT_DISK;
    linearizability_fault_ends(&e->history, node, must_catch_up);
}

/* A stall too short to start a catch-up, just after the node has asked for the lock. Its disk is slow to resume, so the
 * replies in its sockets are read before the entries behind them are merged. */
static void stall_while_asking(struct exact *e, uint32_t node)
{
    struct sim *s = e->sim;
    for (uint32_t ms = 0; ms < 500 && e->workers[node].state != WORKER_WAITING; ms++) exact_serve(e, 1);
    fail_node(e, node, INJECT_PAUSE, BARRIER_TIMEOUT_MS_DEFAULT + sim_random(s, 250));
    sim_hold_disk(s, node, true);
    exact_serve(e, sim_random(s, 10));
    sim_hold_disk(s, node, false);
}

/* Meanwhile a node at one end may fail too, and then has to find the other end through a third node. */
static void fail_link(struct exact *e, uint32_t length_ms)
{
    struct sim *s = e->sim;
    struct bad_link *link = &e->bad_link;
    *link = bad_link_draw(s);
    bad_link_begin(s, link);
    exact_serve(e, length_ms);
    if (sim_random(s, 3) == 0) {
        exact_serve(e, WAIT_MS_MAX);
        e->loads[link->a].wait_ms_max += e->loads[link->a].backlog_ms_max; /* it gets b's entries from others */
        fail_node(e, link->b, sim_random(s, 1) ? INJECT_KILL : INJECT_PAUSE, 20 + sim_random(s, 1000));
        exact_serve(e, 2 * WAIT_MS_MAX);
    }
    bad_link_end(s, link);
    exact_serve(e, link->kind == BAD_LINK_SLOW ? 2 * link->ms : 0); /* until the delayed packets have arrived */
}

static void set_resting(struct exact *e, bool is_resting)
{
    for (uint32_t k = 0; k < e->sim->options.nodes * WORKERS_PER_NODE; k++) e->workers[k].is_resting = is_resting;
}

/* A slow sync excuses nothing. */
static void slow_disk(struct exact *e, uint32_t node, uint32_t length_ms)
{
    sim_slow_disk(e->sim, node, 100 + sim_random(e->sim, 100));
    exact_serve(e, length_ms);
    sim_slow_disk(e->sim, node, 0);
}

static void check_survivors(struct exact *e, bool is_after_blackout)
{
    scenario_expect(e->sim, sim_run_until(e->sim, sim_is_converged, 4 * RECONNECT_MS), "the nodes converge");
    linearizability_check_survivors(&e->history, is_after_blackout);
}

static void cut_all_power(struct exact *e)
{
    struct sim *s = e->sim;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        linearizability_fault_begins(&e->history, node);
        sim_power_cut(s, node);
        sim_slow_disk(s, node, 0);
    }
    exact_serve(e, 1);
    sim_start_all(s);
    check_survivors(e, true);
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        linearizability_restarted(&e->history, node, !s->options.async);
        linearizability_fault_ends(&e->history, node, false);
    }
    sim_run_ms(s, RECONNECT_MS);
    exact_serve(e, 1);
}

/* All nodes lose power at once. Their disks are unevenly slow, so that each can be the only one with a write. */
static void blackout(struct exact *e)
{
    for (uint32_t node = 0; node < e->sim->options.nodes; node++)
        sim_slow_disk(e->sim, node, sim_random(e->sim, 2) * 30);
    exact_serve(e, 50 + sim_random(e->sim, 100));
    cut_all_power(e);
}

static void inject_one(struct exact *e)
{
    static const uint32_t lengths_ms[] = { 20, 110, 200, 300, 600, 1000, 4500 };
    struct sim *s = e->sim;
    const uint32_t nodes = s->options.nodes, node = sim_random(s, nodes - 1);
    const uint32_t length_ms = pick(s, lengths_ms, sizeof lengths_ms / sizeof *lengths_ms) + sim_random(s, 50);
    const enum exact_fault fault = (enum exact_fault)sim_random(s, INJECT_COUNT - 1);
    sim_trace(s, node, "fault: kind, length", fault, length_ms);
    if (fault == INJECT_BREAK)
        sim_break_links(s, node, (node + 1 + sim_random(s, nodes - 2)) % nodes);
    else if (fault == INJECT_ROTATE)
        divergence_rotate(sim_node(s, node));
    else if (fault == INJECT_PARTITION)
        partition(e, node, length_ms);
    else if (fault == INJECT_BAD_LINK && nodes > 2 && !linearizability_is_partitioned(&e->history))
        fail_link(e, length_ms);
    else if (fault == INJECT_SLOW_DISK)
        slow_disk(e, node, length_ms);
    else if (fault == INJECT_BLACKOUT && !linearizability_is_partitioned(&e->history))
        blackout(e);
    else if (fault == INJECT_BAD_LINK || fault == INJECT_BLACKOUT)
        exact_serve(e, length_ms);
    else if (fault == INJECT_SHORT_PAUSE)
        stall_while_asking(e, node);
    else
        fail_node(e, node, fault, length_ms);
}

static void draw_clients(struct exact *e)
{
    static const uint32_t think_ms[] = { 2, 10, 60, 400 }, write_percents[] = { 0, 30, 100, 100 };
    struct sim *s = e->sim;
    const uint32_t nodes = s->options.nodes, script_ms = sim_random(s, 4) == 0 ? SCRIPT_MS_MAX : 0;
    for (uint32_t node = 0; node < nodes; node++) {
        struct workload *load = &e->loads[node];
        load->think_ms_max = pick(s, think_ms, 4);
        load->write_percent = pick(s, write_percents, 4);
        load->script_ms_max = script_ms;
        load->wait_ms_max =
            WAIT_MS_MAX + 2 * nodes * script_ms; /* a node may get a second turn before a request arrives */
    }
    for (uint32_t k = 0; k < nodes * WORKERS_PER_NODE; k++) e->workers[k].node = k % nodes;
}

void exact_begin(struct exact *e, struct sim *s)
{
    *e = (struct exact){ .sim = s, .history.sim = s };
    s->options.relays = true;
    draw_clients(e);
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
}

static void begin(struct exact *e, const struct sim_options *options, struct tally *tally)
{
    struct sim *s = sim_new(options);
    s->tally = tally;
    exact_begin(e, s);
}

static struct sim_options draw_options(uint64_t seed, uint32_t nodes_min)
{
    struct random random;
    random_init(&random, seed * 32452843 + 7);
    struct sim_options options = {
        .seed = seed, .unchecked = true, .has_gc = true, .seeds = 2, .backoff_ms_max = 1000
    };
    options.nodes = nodes_min + (uint32_t)random_below(&random, EXACT_NODES_MAX + 1 - nodes_min);
    options.async = random_below(&random, 2) == 0;
    options.latency_ms_max = 1 + (uint32_t)random_below(&random, 8);
    options.sync_ms_max = 1 + (uint32_t)random_below(&random, 10);
    options.write_ms_max = (uint32_t)random_below(&random, 3);
    return options;
}

/* A node that merges a backlog cannot relay in time (docs/reference/compound-faults.md). */
static void await_backlogs(struct exact *e)
{
    struct sim *s = e->sim;
    const uint64_t end_ms = s->now_ms + 4 * BACKLOG_MS_MAX;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        while (catch_up_state(sim_node(s, node)) != CATCH_UP_DONE) {
            scenario_expect(s, s->now_ms < end_ms, "a node catches up");
            exact_serve(e, 1);
        }
    }
}

static void run_with_faults(const struct sim_options *options, struct tally *tally)
{
    struct exact e;
    begin(&e, options, tally);
    struct bursts bursts = { .sim = e.sim, .mean_ms = 500 };
    if (options->has_costs) e.bursts = &bursts;
    e.history.is_overloaded = options->has_costs;
    for (uint32_t node = 0; node < options->nodes && e.bursts; node++) {
        e.loads[node].wait_ms_max += 1000 - WAIT_MS_MAX; /* several bursts and a fault may coincide */
        e.loads[node].backlog_ms_max = BACKLOG_MS_MAX;
    }
    exact_serve(&e, 500);
    for (uint32_t faults = 1 + sim_random(e.sim, 3); faults > 0; faults--) {
        if (options->has_costs) await_backlogs(&e);
        inject_one(&e);
        exact_serve(&e, WAIT_MS_MAX + 200 + (sim_random(e.sim, 3) == 0 ? RECONNECT_MS : sim_random(e.sim, 500)));
    }
    set_resting(&e, true);
    bursts.mean_ms = 0;
    exact_serve(&e, 4 * SCRIPT_MS_MAX);
    while (bursts_are_running(&bursts)) exact_serve(&e, 1);
    check_survivors(&e, false);
    sim_free(e.sim);
}

void scenario_exact(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = draw_options(seed, 2);
    run_with_faults(&options, tally);
}

void scenario_exact_with_bursts(uint64_t seed, struct tally *tally)
{
    struct sim_options options = draw_options(seed, 2);
    options.has_costs = true;
    options.segment_bytes = 1u << 20;
    run_with_faults(&options, tally);
}

void scenario_exact_with_bad_link(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = draw_options(seed, 3);
    struct exact e;
    begin(&e, &options, tally);
    exact_serve(&e, 500);
    fail_link(&e, 500 + sim_random(e.sim, 5000));
    exact_serve(&e, RECONNECT_MS);
    sim_free(e.sim);
}

/* Clients may only read. A node that restarts without any peer's data is new, and answers LOADING while it syncs. */
static void write_on_each_node(struct exact *e)
{
    for (uint32_t node = 0; node < e->sim->options.nodes; node++) scenario_add(e->sim, node, "earlier", 1);
}

/* The member is excused, and after the second start on probation (node/gc/outage.h). */
void scenario_exact_in_a_crash_loop(uint64_t seed, struct tally *tally)
{
    struct sim_options options = draw_options(seed, 2);
    options.grace_ms = 500;
    struct exact e;
    begin(&e, &options, tally);
    e.loads[0].wait_ms_max +=
        TIMEOUT_CATCH_UP / ONE_TIMEOUT * BARRIER_TIMEOUT_MS_DEFAULT; /* its own clients wait for its catch-up */
    write_on_each_node(&e);
    exact_serve(&e, 500);
    for (uint32_t run = 0; run < 4; run++) {
        fail_node(&e, 0, INJECT_KILL, 100 + sim_random(e.sim, 1500));
        exact_serve(&e, 100 + sim_random(e.sim, run < 3 ? 1000 : RECONNECT_MS));
    }
    sim_free(e.sim);
}

/* Writes of the level `local` keep the link busy, so it never falls silent. Its delay grows beyond the lock's lease. */
void scenario_exact_with_busy_slow_link(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true, .latency_ms_max = 1 }, tally);
    e.bad_link = (struct bad_link){ .a = 0, .b = 2, .kind = BAD_LINK_SLOW };
    for (uint32_t ms = 0; ms < 2000; ms++) {
        scenario_add_long_names(e.sim, ms % 2 * 2, 4, 1000);
        if (ms > 200 && ms % 2 == 0 && e.bad_link.ms < 400) {
            e.bad_link.ms++;
            bad_link_begin(e.sim, &e.bad_link);
        }
        exact_serve(&e, 1);
    }
    sim_free(e.sim);
}

static struct id128 replica_of(struct sim *s, uint32_t node)
{
    return *replicas_id(sim_node(s, node)->replicas, sim_node(s, node)->own);
}

/* Node 1 takes a new replica ID, and its last writes under the former ID are lost with the link. The next link breaks
 * as soon as node 0 asks for them. Returns false if node 0 did not have to ask. */
static bool lose_request_after_rotation(struct exact *e)
{
    struct sim *s = e->sim;
    const struct node *n = sim_node(s, 0);
    const struct id128 id = replica_of(s, 1);
    const uint32_t former = replicas_find(n->replicas, &id);
    sim_partition_one_way(s, 1, 0);
    exact_serve(e, 3);
    divergence_rotate(sim_node(s, 1));
    while (sim_node(s, 1)->reassignments_due) exact_serve(e, 1);
    sim_break_links(s, 0, 1);
    sim_heal_all(s);
    for (uint32_t ms = 0; ms < WAIT_MS_MAX && n->syncs[former].request.at_ms == 0; ms++) exact_serve(e, 1);
    if (n->syncs[former].accepted >= n->syncs[former].relay.to) return false;
    sim_break_links(s, 0, 1);
    const link_id lost = n->syncs[former].request.link;
    for (uint32_t linked_ms = 0; n->syncs[former].request.link == lost; exact_serve(e, 1)) {
        if (n->syncs[former].accepted >= n->syncs[former].relay.to) break;
        FOR_EACH_PEER (n, l) linked_ms += l->id != lost;
        scenario_expect(s, linked_ms < 100, "the request is repeated on the next link at once");
    }
    return true;
}

/* After each new replica ID, the peer has a permission before it has the last writes of the former ID. */
void scenario_exact_with_rotations(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e,
          &(struct sim_options){ .seed = seed, .nodes = 2, .unchecked = true, .latency_ms_max = 3, .sync_ms_max = 5 },
          tally);
    e.loads[1].write_percent = 100;
    e.loads[0].think_ms_max = e.loads[1].think_ms_max = 2;
    for (uint32_t round = 0; round < 10; round++) {
        exact_serve(&e, WAIT_MS_MAX);
        divergence_rotate(sim_node(e.sim, 1));
    }
    exact_serve(&e, WAIT_MS_MAX);
    for (uint32_t round = 0; !lose_request_after_rotation(&e); round++) {
        scenario_expect(e.sim, round < 30, "a request is lost with its link");
        exact_serve(&e, WAIT_MS_MAX);
    }
    exact_serve(&e, WAIT_MS_MAX);
    sim_free(e.sim);
}

void scenario_exact_with_backlog(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true, .link_bytes_per_ms = 50 }, tally);
    write_on_each_node(&e);
    exact_serve(&e, 500);
    linearizability_fault_begins(&e.history, 2);
    sim_kill(e.sim, 2);
    exact_serve(&e, SCRIPT_MS_MAX);
    set_resting(&e, true);
    exact_serve(&e, 4 * SCRIPT_MS_MAX);
    scenario_add_many(e.sim, 0, "backlog", BACKLOG_KEYS);
    sim_run_ms(e.sim, FOUNDED_MS);
    set_resting(&e, false);
    e.loads[2].wait_ms_max += TIMEOUT_CATCH_UP / ONE_TIMEOUT * BARRIER_TIMEOUT_MS_DEFAULT;
    sim_start(e.sim, 2);
    linearizability_restarted(&e.history, 2, true);
    linearizability_fault_ends(&e.history, 2, true);
    exact_serve(&e, 3 * BARRIER_TIMEOUT_MS_DEFAULT);
    scenario_expect(e.sim, catch_up_state(sim_node(e.sim, 2)) == CATCH_UP_BLOCKING, "the transfer is still under way");
    exact_serve(&e, 3000);
    sim_free(e.sim);
}

/* Node 1 withdraws while it catches up. It then goes on without node 0, which stalls too briefly to catch up. Finally
 * both restart, so that their withdrawals cross. */
void scenario_exact_with_stale_withdrawal(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 2, .unchecked = true, .latency_ms_max = 3 }, tally);
    for (uint32_t node = 0; node < 2; node++)
        e.loads[node] = (struct workload){ .think_ms_max = 3, .write_percent = 100, .wait_ms_max = 2 * WAIT_MS_MAX };
    write_on_each_node(&e);
    for (uint32_t round = 0; round < 4; round++) {
        exact_serve(&e, 500);
        sim_slow_disk(e.sim, 0, 100); /* its reply to the poll comes well after the withdrawal */
        fail_node(&e, 1, INJECT_KILL, 300);
        exact_serve(&e, 20 + sim_random(e.sim, 30));
        sim_slow_disk(e.sim, 0, 0);
        fail_node(&e, 0, INJECT_PAUSE, 520 + sim_random(e.sim, 150));
    }
    exact_serve(&e, 500);
    linearizability_fault_begins(&e.history, 0);
    sim_kill(e.sim, 0);
    fail_node(&e, 1, INJECT_KILL, 0);
    sim_start(e.sim, 0);
    linearizability_restarted(&e.history, 0, true);
    linearizability_fault_ends(&e.history, 0, false);
    exact_serve(&e, 500);
    sim_free(e.sim);
}

static void set_node_resting(struct exact *e, uint32_t node, bool is_resting)
{
    for (uint32_t k = 0; k < WORKERS_PER_NODE; k++)
        e->workers[node + k * e->sim->options.nodes].is_resting = is_resting;
}

/* Node 0 dies when its last writes have reached only node 1, whose clients read them. */
void scenario_exact_with_relayed_writes(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true }, tally);
    for (uint32_t node = 0; node < 3; node++)
        e.loads[node] = (struct workload){ .think_ms_max = 10, .write_percent = 100, .wait_ms_max = WAIT_MS_MAX };
    set_node_resting(&e, 2, true);
    exact_serve(&e, 100 + sim_random(e.sim, 100));
    linearizability_fault_begins(&e.history, 0);
    sim_partition_one_way(e.sim, 0, 2);
    exact_serve(&e, 30);
    sim_break_links(e.sim, 0, 2);
    sim_kill(e.sim, 0);
    sim_heal_all(e.sim);
    exact_serve(&e, 30);
    set_node_resting(&e, 2, false);
    exact_serve(&e, WAIT_MS_MAX);
    sim_free(e.sim);
}

/* A `local` script on node 1 holds back its peer's entries. Its clients then ask for the lock while it merges those,
 * which keeps it from reading its link for several timeouts. */
void scenario_exact_during_long_merge(uint64_t seed, struct tally *tally)
{
    struct exact e;
    struct sim_session script = { 0 };
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 2, .unchecked = true, .has_costs = true }, tally);
    struct sim *s = e.sim;
    for (uint32_t node = 0; node < 2; node++)
        e.loads[node] = (struct workload){ .think_ms_max = 10, .write_percent = 100, .wait_ms_max = BACKLOG_MS_MAX };
    sim_session_open(&script, s, 1);
    REQUIRE(sim_session_begin_section(&script, LOCKS_ALL));
    for (uint32_t i = 0; i < 50; i++) {
        scenario_add_long_names(s, 0, 100, 40);
        sim_run_ms(s, 20);
    }
    linearizability_fault_begins(&e.history, 1);
    sim_machine(s, 1)->slowness = 4 + sim_random(s, 4);
    sim_session_end_section(&script);
    sim_session_end_feed(&script);
    sim_session_close(&script);
    exact_serve(&e, 2000);
    scenario_expect(s, sim_notices(s, 1, NOTICE_LOCK_SKIPS_PEER) == 0, "no command runs without the healthy peer");
    sim_free(s);
}

static bool has_waited_a_timeout(struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        const uint64_t awaited_ms = m->coordination.awaited_ms[BARRIER_LOCK];
        if (awaited_ms > 0 && n->now_ms - awaited_ms >= BARRIER_TIMEOUT_MS_DEFAULT) return true;
    }
    return false;
}

/* The cluster has two nodes, so that no relay takes over before the reset. */
void scenario_exact_with_reset_of_busy_link(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 2, .unchecked = true, .link_bytes_per_ms = 50 }, tally);
    e.loads[0] = (struct workload){ .think_ms_max = 10, .write_percent = 100, .wait_ms_max = 2 * WAIT_MS_MAX };
    for (uint32_t k = 1; k < 2 * WORKERS_PER_NODE; k += 2) e.workers[k].is_resting = true;
    exact_serve(&e, 500);
    struct node *n = sim_node(e.sim, 0);
    for (uint32_t ms = 0; ms < 1000 && !has_waited_a_timeout(n); ms++) {
        if (ms < 300 && ms % 10 == 0) scenario_add_long_names(e.sim, 1, 1, 1000);
        exact_serve(&e, 1);
    }
    scenario_expect(e.sim, has_waited_a_timeout(n), "the permission is queued behind the entries");
    sim_break_links(e.sim, 0, 1);
    exact_serve(&e, 2000);
    sim_free(e.sim);
}

struct costs {
    uint64_t turns, syncs, transactions;
    uint64_t reservations; /* lock requests of node 0 while none of its clients waited */
};

static struct costs costs_so_far(struct sim *s)
{
    struct costs c = { .transactions = s->tally->checks[CHECK_LINEARIZABLE] };
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        c.turns += atomic_load(&node_admission(sim_node(s, node)).lock->turns.begun);
        c.syncs += stats_get(&sim_machine(s, node)->stats, STAT_journal_syncs);
    }
    return c;
}

static struct costs measure(struct exact *e, uint32_t think_ms_max, uint32_t length_ms)
{
    struct node *n = sim_node(e->sim, 0);
    for (uint32_t node = 0; node < e->sim->options.nodes; node++)
        e->loads[node] =
            (struct workload){ .think_ms_max = think_ms_max, .write_percent = 100, .wait_ms_max = WAIT_MS_MAX };
    exact_serve(e, 500);
    const struct costs before = costs_so_far(e->sim);
    uint64_t reservations = 0, round = 0;
    for (uint32_t ms = 0; ms < length_ms; ms++) {
        exact_serve(e, 1);
        const uint64_t requested = n->links[0]->barrier.out[BARRIER_LOCK].requested;
        const struct region_lock *lock = node_admission(n).lock;
        if (requested <= round) continue;
        round = requested;
        reservations += atomic_load(&lock->turns.waiters) == 0 && atomic_load(&lock->valid_until_ms) == 0;
    }
    const struct costs after = costs_so_far(e->sim);
    return (struct costs){ after.turns - before.turns, after.syncs - before.syncs,
                           after.transactions - before.transactions, reservations };
}

void scenario_exact_costs(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .seed = seed, .nodes = 3, .unchecked = true, .latency_ms_min = 1, .latency_ms_max = 1, .sync_ms_max = 1
    };
    struct exact e;
    begin(&e, &options, tally);
    const struct costs busy = measure(&e, 3, 1000);
    set_resting(&e, true);
    const struct costs idle = measure(&e, 0, 500);
    set_resting(&e, false);
    const struct costs light = measure(&e, 1000, 20000);
    scenario_expect(e.sim, 10 * busy.syncs < 12 * busy.transactions, "peers' entries take no syncs of their own");
    scenario_expect(e.sim, 20 * busy.reservations > busy.turns, "a busy node asks for its next turn with its grant");
    scenario_expect(e.sim, light.turns <= light.transactions, "a node with few clients does not");
    scenario_expect(e.sim, idle.turns == 0, "without clients, the lock stays where it is");
    sim_free(e.sim);
}

static uint64_t writes_of_healthy_nodes(struct exact *e, uint32_t length_ms)
{
    const struct node_history *nodes = e->history.nodes;
    const uint64_t before = nodes[0].acknowledged + nodes[1].acknowledged;
    exact_serve(e, length_ms);
    return nodes[0].acknowledged + nodes[1].acknowledged - before;
}

static void keep_busy(struct exact *e, uint32_t wait_ms_max)
{
    for (uint32_t node = 0; node < e->sim->options.nodes; node++)
        e->loads[node] = (struct workload){ .think_ms_max = 3, .write_percent = 100, .wait_ms_max = wait_ms_max };
}

static struct sim_options slow_disk_options(uint64_t seed, uint32_t segment_bytes)
{
    return (struct sim_options){ .seed = seed,
                                 .nodes = 3,
                                 .unchecked = true,
                                 .async = seed % 4 == 3,
                                 .latency_ms_min = 1,
                                 .latency_ms_max = 1,
                                 .sync_ms_max = 2,
                                 .segment_bytes = segment_bytes };
}

/* The disk is slow from before the node's first command, or becomes so later. */
void scenario_exact_with_slow_disk(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = slow_disk_options(seed, 1u << 20);
    struct exact e;
    begin(&e, &options, tally);
    const uint32_t sync_ms = 100 + sim_random(e.sim, 100);
    keep_busy(&e, WAIT_MS_MAX);
    sim_slow_disk(e.sim, 2, seed % 2 * sync_ms);
    exact_serve(&e, WAIT_MS_MAX);
    sim_slow_disk(e.sim, 2, sync_ms);
    keep_busy(&e, 30);
    const uint64_t slow = writes_of_healthy_nodes(&e, 1000);
    sim_slow_disk(e.sim, 2, 0);
    exact_serve(&e, sync_ms);
    scenario_expect(e.sim, 10 * slow > 9 * writes_of_healthy_nodes(&e, 1000), "the other nodes keep their rate");
    sim_free(e.sim);
}

/* A new link carries no entries until the node has synced the end of its peer's absence (node/gc/outage.h). */
void scenario_exact_with_reset_at_slow_disk(uint64_t seed, struct tally *tally)
{
    struct sim_options options = slow_disk_options(seed, 1u << 20);
    options.has_gc = true;
    options.grace_ms = 10000;
    struct exact e;
    begin(&e, &options, tally);
    keep_busy(&e, 3 * WAIT_MS_MAX);
    sim_slow_disk(e.sim, 2, 100 + sim_random(e.sim, 200));
    for (uint32_t reset = 0; reset < 4; reset++) {
        exact_serve(&e, 3 * WAIT_MS_MAX);
        sim_break_links(e.sim, 2, reset % 2);
    }
    sim_free(e.sim);
}

/* Strict turns share the region lock. The disk becomes slow before the first of them or later, and its node keeps
 * starting segments and snapshots. In half of the runs it has no clients, and receives more during a sync than one
 * commit takes. */
void scenario_exact_beside_strict(uint64_t seed, struct tally *tally)
{
    struct sim_options options = slow_disk_options(seed, 2u << 20);
    options.has_gc = true;
    options.snapshot_bytes = seed % 3 == 0 ? 2u << 10 : 8u << 20;
    struct exact e;
    begin(&e, &options, tally);
    struct strict_clients strict = { .sim = e.sim, .think_ms_max = 1 + sim_random(e.sim, 40) };
    struct machine *slow = sim_machine(e.sim, 2);
    e.strict = &strict;
    keep_busy(&e, 6 * WAIT_MS_MAX);
    if (seed % 2) {
        e.workers[2].is_resting = e.workers[5].is_resting = true;
        strict.idle_nodes = 1u << 2;
    }
    exact_serve(&e, sim_random(e.sim, 1) * 300);
    sim_slow_disk(e.sim, 2, (seed % 2 ? 400 : 100) + sim_random(e.sim, 100));
    slow->pause_ms = 3 * slow->extra_sync_ms;
    for (uint32_t ms = 0; ms < 2000; ms++) {
        const bool may_write = !atomic_load(&node_strict_gate(sim_node(e.sim, 0))->is_closed);
        if (seed % 2 && may_write) scenario_add_long_names(e.sim, 0, 4, 1000);
        exact_serve(&e, 1);
    }
    sim_slow_disk(e.sim, 2, 0);
    slow->pause_ms = 0;
    set_resting(&e, true);
    exact_serve(&e, WAIT_MS_MAX);
    for (uint32_t node = 0; node < options.nodes; node++) sim_session_close(&e.readers[node]);
    strict_clients_conclude(&strict);
    strict_clients_release(&strict);
    sim_free(e.sim);
}

/* A disk recovers just before the timeout, so the permissions that have waited for it are too old to use. */
void scenario_exact_with_short_disk_stalls(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = draw_options(seed, 3);
    struct exact e;
    begin(&e, &options, tally);
    keep_busy(&e, WAIT_MS_MAX);
    exact_serve(&e, 500);
    for (uint32_t round = 0; round < 4; round++) {
        fail_node(&e, 2, INJECT_DISK, BARRIER_TIMEOUT_MS_DEFAULT - sim_random(e.sim, 20));
        exact_serve(&e, WAIT_MS_MAX);
    }
    sim_free(e.sim);
}

/* Node 2 keeps starting segments and snapshots on a slow disk. In some runs it also has `local` writes, and in some it
 * is the only node with clients, so that it never has to pass the lock on. */
void scenario_exact_with_slow_snapshots(uint64_t seed, struct tally *tally)
{
    struct sim_options options = slow_disk_options(seed, 256u << 10);
    options.snapshot_bytes = seed % 5 == 0 ? 2u << 10 : 320u << 10;
    struct exact e;
    begin(&e, &options, tally);
    struct machine *slow = sim_machine(e.sim, 2);
    keep_busy(&e, WAIT_MS_MAX);
    for (uint32_t k = 0; k < 3 * WORKERS_PER_NODE; k++) e.workers[k].is_resting = seed % 5 == 0 && k % 3 != 2;
    exact_serve(&e, WAIT_MS_MAX);
    sim_slow_disk(e.sim, 2, 100 + sim_random(e.sim, 100));
    slow->pause_ms = 3 * slow->extra_sync_ms;
    e.loads[2].wait_ms_max = 2 * slow->pause_ms + WAIT_MS_MAX;
    const uint64_t snapshots = stats_get(&slow->stats, STAT_snapshots) + 2, end_ms = e.sim->now_ms + 30000;
    uint64_t excused_until_ms = 0;
    while (stats_get(&slow->stats, STAT_snapshots) < snapshots && e.sim->now_ms < end_ms) {
        /* The peers may have to wait for an append that does not fit its segment, but must not go on without it. */
        if (slow->flush.state.needs_segment) excused_until_ms = e.sim->now_ms + 50;
        e.loads[0].wait_ms_max = e.loads[1].wait_ms_max = e.sim->now_ms < excused_until_ms ? slow->pause_ms + 50 : 30;
        if (seed % 2 == 1) REQUIRE(sim_add(e.sim, 2, "local", 1) == ERR_OK);
        exact_serve(&e, 20);
    }
    scenario_expect(e.sim, e.sim->now_ms < end_ms, "the node completes its snapshots");
    sim_free(e.sim);
}

/* In some runs, node 2 has no clients, and gets the writes of node 0 later than those that node 1 has based on them. */
void scenario_exact_with_blackouts(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true, .has_gc = true, .latency_ms_max = 1 },
          tally);
    keep_busy(&e, WAIT_MS_MAX);
    for (uint32_t round = 0; round < 4; round++) {
        e.workers[2].is_resting = e.workers[5].is_resting = seed % 2;
        e.bad_link = (struct bad_link){ .a = 0, .b = 2, .kind = BAD_LINK_SLOW, .ms = 20 };
        if (seed % 2) bad_link_begin(e.sim, &e.bad_link);
        exact_serve(&e, 100);
        blackout(&e);
        bad_link_end(e.sim, &e.bad_link);
    }
    sim_free(e.sim);
}

/* A clone of a running node looks like that node after a power loss, but must not drain the original's counts. */
static void check_clone(struct sim *s)
{
    const struct id128 original = replica_of(s, 0);
    const uint32_t clone = sim_add_copy(s, 0);
    sim_start(s, clone);
    const struct replicas *replicas = node_replicas(sim_node(s, clone));
    const uint32_t former = replicas_find(replicas, &original);
    scenario_expect(s, replicas_former_to(replicas, former) > replicas_version(replicas, former)->known,
                    "a node drains what its peers return of its former ID");
    sim_run_ms(s, FOUNDED_MS);
    scenario_expect(s, replicas_former_to(replicas, former) == 0, "unless another member writes under that ID");
}

void scenario_exact_replica_ids(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true, .latency_ms_max = 1 }, tally);
    keep_busy(&e, WAIT_MS_MAX);
    for (uint32_t round = 0; round < 4; round++) {
        const bool is_clean = round % 2, loses_power = round / 2;
        exact_serve(&e, WAIT_MS_MAX);
        const struct id128 before = replica_of(e.sim, 0);
        linearizability_fault_begins(&e.history, 0);
        (is_clean ? sim_stop : sim_kill)(e.sim, 0);
        while (!is_down(&e, 0)) continue;
        if (loses_power) sim_power_cut(e.sim, 0);
        sim_start(e.sim, 0);
        linearizability_restarted(&e.history, 0, true);
        linearizability_fault_ends(&e.history, 0, true);
        const struct id128 after = replica_of(e.sim, 0);
        scenario_expect(e.sim, id128_equal(&before, &after) == (is_clean || !loses_power),
                        "only a power loss without a clean stop costs a replica ID");
    }
    exact_serve(&e, WAIT_MS_MAX);
    check_clone(e.sim);
    sim_free(e.sim);
}

/* Node 0 has only `local` writes, so it requests its boot marker when the first grant waits for one of them. */
void scenario_exact_before_the_marker(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 2, .unchecked = true, .latency_ms_max = 1 }, tally);
    struct sim *s = e.sim;
    keep_busy(&e, WAIT_MS_MAX);
    e.workers[0].is_resting = e.workers[2].is_resting = true;
    sim_slow_disk(s, 0, 100);
    REQUIRE(sim_add(s, 0, "local", 1) == ERR_OK);
    exact_serve(&e, 50);
    sim_power_cut(s, 0);
    sim_slow_disk(s, 0, 0);
    sim_start(s, 0);
    REQUIRE(sim_add(s, 0, "local", 10) == ERR_OK);
    check_survivors(&e, false);
    scenario_expect(s, sim_notices(s, 0, NOTICE_ROLLBACK) == 0, "the node does not reuse a sequence number");
    sim_free(s);
}

/* Node 2 has neither a link to node 0 nor a relay, and fetches its unsynced entries from node 1. */
void scenario_exact_with_forwarded_entries(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e, &(struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true, .latency_ms_max = 1 }, tally);
    struct sim *s = e.sim;
    keep_busy(&e, WAIT_MS_MAX);
    e.loads[1].write_percent = 0; /* node 2 would hold back its writes, and the forwarded entries behind them */
    e.workers[2].is_resting = e.workers[5].is_resting = true;
    exact_serve(&e, 100);
    for (uint32_t node = 0; node < 2; node++) sim_slow_disk(s, node, 60000);
    sim_partition(s, 0, 2);
    exact_serve(&e, 30);
    set_resting(&e, true);
    exact_serve(&e, 10);
    linearizability_fault_begins(&e.history, 0);
    sim_power_cut(s, 0);
    sim_break_links(s, 0, 2);
    sim_slow_disk(s, 2, 60000);
    exact_serve(&e, 3000);
    sim_heal_all(s);
    cut_all_power(&e);
    sim_free(s);
}

static void expect_only_synced_entries(struct sim *s, uint32_t node)
{
    const struct replicas *held = node_replicas(sim_node(s, node));
    for (uint32_t owner = 0; owner < node; owner++) {
        const struct id128 id = replica_of(s, owner);
        const uint64_t durable = replicas_version(sim_node(s, owner)->replicas, sim_node(s, owner)->own)->durable;
        scenario_expect(s, replicas_version(held, replicas_find(held, &id))->known <= durable,
                        "a leaving peer gets only synced entries");
    }
}

/* The others find, from one moment to the next, that node 2 lacks the option, as if it had begun to leave. */
void scenario_exact_with_leaving_peer(uint64_t seed, struct tally *tally)
{
    struct exact e;
    begin(&e,
          &(struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true, .latency_ms_max = 1, .sync_ms_max = 10 },
          tally);
    keep_busy(&e, WAIT_MS_MAX);
    exact_serve(&e, 200);
    for (uint32_t node = 0; node < 2; node++) {
        struct node *n = sim_node(e.sim, node);
        FOR_EACH_PEER (n, l) {
            if (strcmp(link_name(n, l), "n2:1") != 0) continue;
            l->options &= ~(uint64_t)OPTION_UNSYNCED;
            send_scheduler_serve(n, l, n->own, 0);
        }
    }
    exact_serve(&e, 30);
    for (uint32_t ms = 0; ms < 500; ms++) {
        exact_serve(&e, 1);
        expect_only_synced_entries(e.sim, 2);
    }
    sim_free(e.sim);
}

void scenario_exact_at_a_distance(uint64_t seed, struct tally *tally)
{
    const bool is_far = seed % 2;
    const uint32_t latency_ms = is_far ? 12 : 8;
    struct exact e;
    begin(&e,
          &(struct sim_options){
              .seed = seed, .nodes = 2, .unchecked = true, .latency_ms_min = latency_ms, .latency_ms_max = latency_ms },
          tally);
    scenario_expect(e.sim, sim_notices(e.sim, 0, NOTICE_PEER_FAR) == 0,
                    "distance does not matter while no client waits");
    exact_serve(&e, 2000);
    scenario_expect(e.sim, sim_notices(e.sim, 0, NOTICE_PEER_FAR) == is_far, "a node warns once of a far peer");
    sim_free(e.sim);
}
