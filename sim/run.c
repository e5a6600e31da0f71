/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/run.h"

#include "sim/world/faults.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define PLAN_CLIENT 2000u
#define PLAN_HOOK 2001u
#define LENGTH_S_MIN 10u
#define LENGTH_S_SPREAD 40u
/* Slower links work too (SIM-10), but then a requested range takes longer to arrive than the retry interval. */
#define LINK_BYTES_PER_MS_MIN 6u
#define APART_MS_MAX 60000u
#define STOPPED_AFTER_MS 2000u
#define SHUTDOWN_MS_MAX 10000u /* includes handing over a vote, and a sync that is already stalled */
#define AWAITED_MS 40000u      /* how long a node waits for a peer that may have entries lost to corruption */
#define HOT_COUNTERS 3u
#define SMALL_COUNTERS_MAX 20u
#define BUSY_MS_MAX 8000u
#define FINALIZE_MS_MAX 60000u /* by then incarnations are finalized and tombstones collected */
#define IDLE_WINDOW_MS 10000u
#define LATE_WINDOWS_MAX 60u
#define CONTROL_IN_TRANSIT_BYTES_MAX 4096u
#define IDLE_BEFORE_MS 60000u            /* for duplicate links to close and incarnations to be finalized */
#define NODE_BYTES_MAX (1280u << 10)     /* tables, buffers and the journal's 1 MB write buffer */
#define IDLE_GROWTH_BYTES_MAX (8u << 10) /* per node */
#define LINK_BYTES_MAX (16u << 10)
#define SIM_ID_BYTES_MAX 128u
#define POSITION_BYTES_MAX 40u            /* one backlog position, allowing for array doubling */
#define POLL_BYTES_PER_SECOND_MAX 1200u   /* per peer: reports of receipts */
#define POLL_BYTES_PER_LOG 128u           /* ... which list a log for each writer, four times a second */
#define CONTROL_BYTES_PER_SECOND_MAX 400u /* per peer: heartbeats, replies and occasional probes */

uint32_t run_draw(struct run *r, uint32_t below)
{
    return (uint32_t)random_below(&r->random, below);
}

/* --- drawing a run --- */

/* These are a seed's first draws, which run_is_small relies on. */
static void draw_clients(struct run *r)
{
    static const uint32_t counters[] = { 1, 3, 20, 100, 1000 };
    random_init(&r->random, r->options.seed * 7919 + 1);
    r->counters = counters[run_draw(r, 5)];
    r->op_every_ms = 10u << run_draw(r, 6);
    r->read_percent = run_draw(r, 50);
    r->name_bytes = run_draw(r, 4) == 0 ? 40 + run_draw(r, 200) : 0;
    r->delta_max = run_draw(r, 8) == 0 ? INT64_C(1) << 40 : 9;
    r->grow_only = run_draw(r, 2) == 0;
    r->burst_one_in = run_draw(r, 2) == 0 ? 16u << run_draw(r, 7) : 0;
}

static void draw_world(struct run *r)
{
    uint32_t slow = run_draw(r, 4) == 0 ? 300 : 20;
    bool small_pieces = run_draw(r, 3) == 0;
    struct sim_options options = { .nodes = r->options.nodes ? r->options.nodes : 2 + run_draw(r, 5),
                                   .seed = r->options.seed,
                                   .async = run_draw(r, 2) == 0,
                                   .grow_only = r->grow_only,
                                   .relays = run_has_relays(r->options.seed),
                                   .barriers = r->options.seed % 4 == 3,
                                   .latency_ms_max = 1 + run_draw(r, slow),
                                   .write_ms_max = run_draw(r, 10),
                                   .sync_ms_max = 1 + run_draw(r, slow),
                                   .link_bytes_per_ms = run_draw(r, 4) == 0
                                                            ? LINK_BYTES_PER_MS_MIN + run_draw(r, 8u << run_draw(r, 6))
                                                            : 0,
                                   .piece_bytes_max = small_pieces ? 1 + run_draw(r, 2000) : 0,
                                   .segment_bytes = 4096u << run_draw(r, 6),
                                   .snapshot_bytes = 5000u << run_draw(r, 6),
                                   .backoff_ms_max = SIM_BACKOFF_MS_MAX >> run_draw(r, 6),
                                   .seeds = 1 + run_draw(r, 3) };
    if (options.seed % 3 == 2) options.grace_ms = 500u << options.seed % 5;
    if (options.seed % 7 < 3) options.retention_ms = 1 + (uint32_t)(options.seed % 7) * 20000;
    if (options.seed % 7 == 3) options.slice_cells = 4;                          /* bulk work takes many steps */
    if (options.seed % 13 < 9) options.held_bytes_max = 1u << options.seed % 13; /* peers catch up in parts */
    if (options.seeds > options.nodes) options.seeds = options.nodes;
    r->nodes_max = options.nodes + 1 + run_draw(r, 3);
    r->disks_lost_max = 1 + run_draw(r, 3);
    r->sim = sim_new(&options);
    r->sim->tally = r->options.tally;
}

/* Prints the run's parameters at the top of its trace. */
static void print_parameters(const struct run *r)
{
    static const char *const forces[] = {
#define X(name, text) #name,
        FORCE_LIST(X)
#undef X
    };
    const struct sim_options *o = &r->sim->options;
    printf("nodes %u, %s, %s, latency to %u ms, write to %u, sync to %u, pieces to %u, segments of %u, %u counters\n",
           o->nodes, o->async ? "async" : "sync", r->grow_only ? "grow-only" : "both signs", o->latency_ms_max,
           o->write_ms_max, o->sync_ms_max, o->piece_bytes_max, o->segment_bytes, r->counters);
    printf("faults, with their mean interval in ms:");
    for (uint32_t i = 0; i < FAULT_COUNT; i++) {
        if (r->every_ms[i] > 0) printf(" %s %u", fault_name(i), r->every_ms[i]);
    }
    printf("\nforced branches, with their odds (1 in N):");
    for (uint32_t i = 0; i < FORCE_COUNT; i++) {
        if (r->one_in[i] > 0) printf(" %s %u", forces[i], r->one_in[i]);
    }
    printf("\n");
}

/* --- clients --- */

/* Spreads the counters over all forms of stored names: other databases, fields of hashes, and escaped keys. A field
 * has no TTL of its own, so runs with TTLs leave hashes to sim/application. */
static void scope_name(uint32_t counter, bool has_ttls, char name[320])
{
    struct name_buffer room;
    struct name_parts parts = { .db = (counter + 1) % 3, .key = bytes_of_text(name) };
    if (counter % 2 == 0 && !has_ttls)
        parts = (struct name_parts){ NAME_FIELD, parts.db, bytes_of_text("hash"), parts.key };
    else if (counter % 4 == 1)
        name[parts.key.len++] = (char)NAME_SUFFIX;
    const struct bytes stored = name_encode(&parts, room.bytes);
    memmove(name, stored.ptr, stored.len);
    name[stored.len] = '\0';
}

static void client_name(const struct run *r, uint32_t counter, char name[320])
{
    uint32_t len = 2;
    for (uint32_t rest = counter; rest >= 10; rest /= 10) len++;
    name[0] = 'c';
    for (uint32_t i = len - 1, rest = counter; i > 0; i--, rest /= 10) name[i] = (char)('0' + rest % 10);
    for (uint32_t i = len; i < r->name_bytes; i++) name[len++] = (char)('a' + (counter + i) % 26);
    name[len] = '\0';
    if (r->has_scoped_names) scope_name(counter, r->sim->options.skew_ms > 0, name);
}

static void client_changes(struct run *r, uint32_t node, const char *name)
{
    if (command_runs(r, node, name)) return;
    int64_t delta = 1 + (int64_t)random_below(&r->random, (uint64_t)r->delta_max);
    if (!r->grow_only && run_draw(r, 3) == 0) delta = -delta;
    enum err err = sim_add(r->sim, node, name, delta);
    REQUIRE(err == ERR_OK || err == ERR_FENCED || err == ERR_FULL || err == ERR_CLOSED || err == ERR_RANGE);
}

/* Writes more counters than a commit takes in one batch. The node may crash partway. */
void run_burst(struct run *r, uint32_t node)
{
    char name[320];
    uint32_t count = 1 + run_draw(r, r->counters);
    for (uint32_t i = 0; i < count && sim_is_up(r->sim, node) && !sim_machine(r->sim, node)->paused; i++) {
        if (!sim_admits_others(r->sim, node)) return;
        client_name(r, i, name);
        client_changes(r, node, name);
    }
}

static void client_acts(struct run *r, uint32_t node)
{
    char name[320];
    if (r->burst_one_in > 0 && run_draw(r, r->burst_one_in) == 0) {
        run_burst(r, node);
        return;
    }
    const bool is_hot = r->counters > HOT_COUNTERS && r->hot_percent > 0 && run_draw(r, 100) < r->hot_percent;
    client_name(r, run_draw(r, 1 + run_draw(r, is_hot ? HOT_COUNTERS : r->counters)), name);
    if (run_draw(r, 100) < r->read_percent) {
        sim_get(r->sim, node, name);
        return;
    }
    client_changes(r, node, name);
}

static void planned(void *context, uint32_t what, uint32_t node)
{
    struct run *r = context;
    if (what == PLAN_HOOK) {
        sim_plan_at(r->sim, r->hooks.tick(r), PLAN_HOOK, 0);
        return;
    }
    if (what != PLAN_CLIENT) {
        fault_inject(r, what, node);
        return;
    }
    for (uint32_t i = 0; i < r->sim->options.nodes && !r->quiet; i++) {
        const struct machine *m = sim_machine(r->sim, i);
        if (m->up && !m->paused && sim_admits_others(r->sim, i)) client_acts(r, i);
        if (m->up && !m->paused && r->options.seed % 8 == 6 && run_draw(r, 8) == 0) oracle_query_request(r->sim, i);
    }
    sim_plan_at(r->sim, 1 + run_draw(r, 2 * r->op_every_ms), PLAN_CLIENT, 0);
}

/* --- healing --- */

static bool takes_part(const struct sim *s, uint32_t node)
{
    return sim_machine(s, node)->up && !sim_machine(s, node)->is_excluded;
}

enum member_knowledge { NEVER_MET, FORGOTTEN, KNOWN };

static enum member_knowledge knows(struct sim *s, uint32_t node, uint32_t other)
{
    const struct view *view = sim_view(s, node);
    enum member_knowledge found = NEVER_MET;
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (strcmp(m->node, sim_machine(s, other)->name) == 0) found = m->state == MEMBER_LEFT ? FORGOTTEN : KNOWN;
    }
    view_drop(view);
    return found;
}

/* Two nodes that have forgotten each other reconnect only through a join command. */
static void reconcile(struct sim *s, uint32_t count)
{
    for (uint32_t a = 0; a < count; a++) {
        for (uint32_t b = 0; b < a; b++) {
            if (!takes_part(s, a) || !takes_part(s, b)) continue;
            enum member_knowledge there = knows(s, a, b), back = knows(s, b, a);
            if (there != KNOWN && back != KNOWN && (there == FORGOTTEN || back == FORGOTTEN))
                sim_seed(s, a, sim_machine(s, b)->name);
        }
    }
}

/* Labels each node with its connected component, a number below `count`. Nodes reconnect by themselves if either knows
 * the other, so only other components need a join command. The members that a restored node remembers do not count. */
static void find_components(struct sim *s, uint32_t *component, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) component[i] = i;
    for (uint32_t a = 0; a < count; a++) {
        for (uint32_t b = 0; b < count; b++) {
            if (component[a] == component[b] || !takes_part(s, a) || !takes_part(s, b)) continue;
            if (knows(s, a, b) != KNOWN || (s->disks_restored > 0 && knows(s, b, a) == NEVER_MET)) continue;
            uint32_t from = component[b], to = component[a];
            for (uint32_t i = 0; i < count; i++) component[i] = component[i] == from ? to : component[i];
        }
    }
}

static void introduce(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t count = s->options.nodes, first = UINT32_MAX;
    reconcile(s, count);
    uint32_t *component = sim_grow(NULL, &(uint32_t){ 0 }, count, sizeof *component);
    find_components(s, component, count);
    for (uint32_t i = 0; i < count; i++) {
        if (!takes_part(s, i)) continue;
        if (first == UINT32_MAX) first = i;
        if (component[i] == component[first]) continue;
        sim_seed(s, i, sim_machine(s, first)->name);
        uint32_t joined = component[i];
        for (uint32_t k = 0; k < count; k++) component[k] = component[k] == joined ? component[first] : component[k];
    }
    free(component);
}

static void heal_participants(struct sim *s)
{
    for (uint32_t a = 0; a < s->options.nodes; a++) {
        for (uint32_t b = 0; b < s->options.nodes; b++) {
            if (!sim_machine(s, a)->is_excluded && !sim_machine(s, b)->is_excluded) sim_heal(s, a, b);
        }
    }
    network_healed(s);
}

static bool is_leaving(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    return m->up && !m->is_stopping && keyspace_writes_refused(node_keyspace(m->node)) == ERR_CLOSED;
}

/* After SIGTERM, a node with a working disk must exit, whichever peers it reaches. It is then restarted. */
static void finish_shutdowns(struct sim *s)
{
    const uint64_t deadline_ms = s->now_ms + SHUTDOWN_MS_MAX;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct machine *m = sim_machine(s, i);
        if (m->is_excluded) continue;
        while (m->is_stopping && s->now_ms < deadline_ms) sim_run_ms(s, 10);
        if (m->is_stopping)
            oracle_fail(s, i, "SHUTDOWN_ENDS", "it had SIGTERM, and still runs %u ms after healing", SHUTDOWN_MS_MAX);
        if (!m->up) sim_start(s, i);
    }
}

/* Heals the nodes that are not excluded. The others stay down or are isolated. */
void run_heal(struct run *r)
{
    struct sim *s = r->sim;
    faults_end(r);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        struct machine *m = sim_machine(s, i);
        if (m->is_excluded) {
            sim_isolate(s, i);
            continue;
        }
        m->crash = CRASH_NONE;
        m->stalls = false;
        disk_clear_faults(m->disk);
        sim_resume(s, i);
        if (is_leaving(s, i) || disk_has_lost_power(m->disk)) sim_kill(s, i); /* it is about to exit anyway */
        if (!m->up) sim_start(s, i);
    }
    heal_participants(s);
    finish_shutdowns(s);
    introduce(r);
}

static bool has_converged(struct sim *s)
{
    char problem[PROBLEM_BYTES];
    return oracle_members_agree(s, problem) && oracle_is_quiescent(s, problem);
}

void run_converge(struct run *r, const char *phase)
{
    struct sim *s = r->sim;
    uint64_t began = s->now_ms;
    sim_trace(s, 0, phase, 0, 0);
    uint64_t limit_ms = RUN_CONVERGE_MS_FOR(s->options.backoff_ms_max);
    const uint64_t transfer_ms =
        s->options.link_bytes_per_ms > 0 ? sim_transfer_ms(s) : 0;               /* rarely matters on fast links */
    if (s->options.skew_ms > 0) limit_ms += TTL_MS_MAX + 2 * s->options.skew_ms; /* clocks disagree near an expiry */
    if (s->corruptions) limit_ms += (s->options.has_gc ? 2 : 1) * AWAITED_MS;
    bool agreed = sim_run_until(s, has_converged, limit_ms + transfer_ms);
    if (!agreed && s->options.forget_after_ms > 0) { /* a node without peers may be forgotten before it is dialled */
        introduce(r);
        agreed = sim_run_until(s, has_converged, limit_ms + transfer_ms);
    }
    /* merged divergent histories are larger than either */
    const uint64_t transfer_all_ms = agreed ? 0 : sim_transfer_ms(s);
    if (transfer_all_ms > transfer_ms) agreed = sim_run_until(s, has_converged, transfer_all_ms - transfer_ms);
    /* The limit is for what clients see. GC goes on rewriting entries after the values agree, and each rewrite keeps a
     * disk busy and a peer behind, so it gets as long again. */
    char problem[PROBLEM_BYTES];
    if (!agreed && s->options.has_gc && oracle_values_agree(s, problem))
        agreed = sim_run_until(s, has_converged, limit_ms);
    oracle_check_quiescent(s);
    oracle_check_members(s);
    REQUIRE(agreed);
    uint64_t took = s->now_ms - began;
    if (took > s->tally->converged_ms_max) s->tally->converged_ms_max = took;
}

static void choose_healed(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t count = s->options.nodes, chosen = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct machine *m = sim_machine(s, i);
        m->is_excluded = m->is_removed || run_draw(r, 3) == 0;
        chosen += !m->is_excluded;
    }
    for (uint32_t i = 0; i < count && chosen == 0; i++) {
        struct machine *m = sim_machine(s, i);
        if (m->is_removed) continue;
        m->is_excluded = false;
        chosen++;
    }
}

/* --- quiescence --- */

static void measure_idle_traffic(struct sim *s, uint64_t *sent)
{
    uint64_t before = 0, after = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) before += sim_bytes_sent(s, i);
    sim_run_ms(s, IDLE_WINDOW_MS);
    for (uint32_t i = 0; i < s->options.nodes; i++) after += sim_bytes_sent(s, i);
    *sent = after - before;
}

/* Invariant (10): memory other than counters is bounded by the links, the replica ids and the backlog, which has at
 * most one position per entry. */
static void check_memory(struct run *r)
{
    struct sim *s = r->sim;
    uint64_t nodes = 0, counters = 0, entries = op_log_count(&s->op_log), ids = s->registry.origins_count;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i)) continue;
        nodes++;
        counters += keyspace_bytes(node_keyspace(sim_node(s, i)));
        uint32_t met = replicas_count(node_replicas(sim_node(s, i))); /* including ids that the registry lacks */
        if (met > ids) ids = met;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        uint64_t seqs = sim_is_up(s, i) ? oracle_seqs_of(s, i) : 0;
        if (seqs > entries) entries = seqs; /* the op log is not always kept */
    }
    uint64_t most =
        nodes * (NODE_BYTES_MAX + nodes * (LINK_BYTES_MAX + ids * SIM_ID_BYTES_MAX) + entries * POSITION_BYTES_MAX);
    uint64_t beside = mem_allocated() - r->memory_before - counters;
    s->tally->checks[CHECK_MEMORY_BOUNDED]++;
    if (beside > most)
        oracle_fail(s, 0, "MEMORY_BOUNDED", "%llu bytes besides the counters, at most %llu", (unsigned long long)beside,
                    (unsigned long long)most);
}

/* Receipts do not expire while a member is down, and the corrector polls for as long as there are any (IDS.md). */
static uint64_t poll_bytes_per_second(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes && sim_nodes_left(s) < s->options.nodes; i++) {
        if (sim_is_up(s, i) && keyspace_id_stats(node_keyspace(sim_node(s, i))).count > 0)
            return POLL_BYTES_PER_SECOND_MAX + (uint64_t)s->receipt_writers * POLL_BYTES_PER_LOG;
    }
    return 0;
}

/* Bytes count as traffic when they are sent, so a transfer over a slow link can look idle for a whole window. */
static bool has_transfer_in_transit(const struct sim *s)
{
    for (uint32_t i = 0; i < s->network.wires_count; i++) {
        const struct wire *w = &s->network.wires[i];
        if (w->used && w->ends[0].queued + w->ends[1].queued > CONTROL_IN_TRANSIT_BYTES_MAX) return true;
    }
    return false;
}

/* Invariant (10): idle traffic does not grow with the amount of past traffic. */
static void check_control(struct run *r)
{
    struct sim *s = r->sim;
    uint64_t first, second, nodes = s->options.nodes;
    const uint64_t per_peer = CONTROL_BYTES_PER_SECOND_MAX + poll_bytes_per_second(s);
    const uint64_t most = nodes * nodes * per_peer * (IDLE_WINDOW_MS / 1000);
    sim_run_ms(s, s->options.has_gc ? 2 * IDLE_BEFORE_MS : IDLE_BEFORE_MS); /* GC follows finalization */
    measure_idle_traffic(s, &first);
    /* A redundant transfer may still be running over a slow link, but it must end. */
    for (uint32_t i = 0; i < LATE_WINDOWS_MAX && (first > most || has_transfer_in_transit(s)); i++)
        measure_idle_traffic(s, &first);
    uint64_t memory = mem_allocated();
    measure_idle_traffic(s, &second);
    if (mem_allocated() > memory + nodes * IDLE_GROWTH_BYTES_MAX)
        oracle_fail(s, 0, "MEMORY_BOUNDED", "%llu bytes more after an idle period",
                    (unsigned long long)(mem_allocated() - memory));
    s->tally->checks[CHECK_CONTROL_CONSTANT]++;
    if (second > most || second > first + first / 2 + 1000 * nodes)
        oracle_fail(s, 0, "CONTROL_CONSTANT", "%llu bytes of idle traffic, then %llu, at most %llu",
                    (unsigned long long)first, (unsigned long long)second, (unsigned long long)most);
    oracle_check_quiescent(s);
}

/* The cluster must re-form after all nodes restart. */
static void restart_all(struct run *r)
{
    struct sim *s = r->sim;
    bool power = run_draw(r, 2) == 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (power)
            sim_power_cut(s, i);
        else if (sim_is_up(s, i))
            sim_kill(s, i);
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_machine(s, i)->is_removed) sim_start(s, i);
    }
}

/* A node that shuts down and returns with an empty disk and no seeds must be redialled by the others. */
static void replace_one(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t node = run_draw(r, s->options.nodes);
    if (!sim_is_up(s, node)) return;
    sim_stop(s, node);
    sim_run_ms(s, STOPPED_AFTER_MS);
    REQUIRE(!sim_is_up(s, node));
    sim_lose_disk(s, node);
    sim_start(s, node);
}

/* Some runs end with a restart, which must leave the data unchanged. */
static void check_restart(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t kind = run_draw(r, 8);
    uint64_t before = oracle_entries_hash(s);
    if (kind > 1) return;
    s->options.no_seeds = true;
    if (kind == 0)
        restart_all(r);
    else
        replace_one(r);
    run_converge(r, "after a restart");
    if (s->corruptions && s->lossy) return; /* data that is corrupt on every disk is lost on recovery */
    if (s->is_unresolvable) return;         /* an empty disk may receive either divergent history */
    s->tally->checks[CHECK_CLUSTER_RESTARTS]++;
    if (oracle_entries_hash(s) != before)
        oracle_fail(s, 0, "CLUSTER_RESTARTS", "the entries differ from those before the restart");
}

/* --- the phases --- */

static void run_faults(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t length_s = r->options.length_s ? r->options.length_s : LENGTH_S_MIN + run_draw(r, LENGTH_S_SPREAD);
    r->quiet = r->faults_stopped = false;
    faults_begin(r);
    forces_begin(r);
    sim_run_ms(s, length_s * 1000u);
    forces_end();
    r->faults_stopped = true;
}

/* In half of the runs, clients continue while the healed nodes catch up. */
static void stay_busy(struct run *r)
{
    r->quiet = run_draw(r, 2) == 0;
    if (!r->quiet) sim_run_ms(r->sim, run_draw(r, BUSY_MS_MAX));
    r->quiet = true;
}

/* Whether the node knows a participant besides `other`, through which it can discover the rest. */
static bool knows_a_third(struct sim *s, uint32_t node, uint32_t other)
{
    bool is_known = false;
    for (uint32_t i = 0; i < s->options.nodes; i++)
        is_known |= i != node && i != other && takes_part(s, i) && knows(s, node, i) == KNOWN;
    return is_known;
}

/* Sometimes partitions one pair, which must then converge through the other nodes. */
static void partition_a_pair(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) count += takes_part(s, i);
    if (count < 3 || run_draw(r, 2) > 0) return;
    const uint32_t a = run_draw(r, s->options.nodes), b = run_draw(r, s->options.nodes);
    if (a == b || !takes_part(s, a) || !takes_part(s, b)) return;
    if (!knows_a_third(s, a, b) || !knows_a_third(s, b, a)) return;
    sim_partition(s, a, b);
    s->is_bridged = true;
}

/* Injects faults, heals some nodes, and then heals all. */
static void run_phases(struct run *r)
{
    struct sim *s = r->sim;
    run_faults(r);
    choose_healed(r);
    run_heal(r);
    partition_a_pair(r);
    stay_busy(r);
    run_converge(r, "some nodes are healed");
    if (r->hooks.healed && !s->is_bridged) r->hooks.healed(r);
    if (run_draw(r, 4) == 0) sim_run_ms(s, run_draw(r, APART_MS_MAX));
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_machine(s, i)->is_excluded = sim_machine(s, i)->is_removed;
    s->is_bridged = false;
    run_heal(r);
    stay_busy(r);
    run_converge(r, "all nodes are healed");
    if (r->hooks.healed) r->hooks.healed(r);
}

static void add_to_some(struct run *r, uint32_t node, uint32_t count)
{
    char name[320];
    for (uint32_t i = 0; i < count && sim_is_up(r->sim, node); i++) {
        client_name(r, run_draw(r, r->counters), name);
        client_changes(r, node, name);
        sim_run_ms(r->sim, run_draw(r, 100));
    }
}

/* Rolls a disk back in an idle cluster, and repeats as many writes as it has lost. If the two histories are equally
 * long, no delta reveals the divergence. */
static void roll_back_while_idle(struct run *r)
{
    struct sim *s = r->sim;
    if (r->every_ms[FAULT_DISK_OLD] == 0 || s->disks_old >= DISKS_OLD_MAX) return;
    if (s->options.has_gc) return; /* commands_end needs every replica's owner, and does its own rollback */
    const uint32_t node = run_draw(r, s->options.nodes), count = 1 + run_draw(r, 3);
    if (!sim_is_up(s, node)) return;
    sim_keep_image(s, node);
    add_to_some(r, node, count);
    sim_run_ms(s, run_draw(r, 3000));
    sim_kill(s, node);
    sim_restore_image(s, node);
    s->tally->faults[FAULT_DISK_OLD]++;
    sim_isolate(s, node);
    sim_start(s, node);
    add_to_some(r, node, count);
    run_heal(r);
    run_converge(r, "after a rollback in an idle cluster");
}

bool run_is_small(uint64_t seed)
{
    struct run r = { .options.seed = seed };
    draw_clients(&r);
    return r.counters <= SMALL_COUNTERS_MAX;
}

static void draw_all(struct run *r)
{
    draw_clients(r);
    draw_world(r);
    faults_draw(r);
    forces_draw(r);
    if (r->options.shape) {
        r->options.shape(r);
        return;
    }
    commands_draw(r);
    if (r->options.seed % 2 == 0) r->sim->options.forget_after_ms = r->every_ms[FAULT_FORGET];
}

bool run_has_ttls(uint64_t seed, uint32_t nodes)
{
    struct tally unused = { 0 };
    struct run r = { .options = { .seed = seed, .nodes = nodes, .tally = &unused } };
    draw_all(&r);
    const bool has_ttls = r.sim->options.skew_ms > 0;
    sim_free(r.sim);
    return has_ttls;
}

void run_seed(const struct run_options *options)
{
    struct run r = { .options = *options, .memory_before = mem_allocated() };
    draw_all(&r);
    if (options->tally->prints_trace) print_parameters(&r);
    if (run_draw(&r, 2) == 0) r.hot_percent = 50;
    sim_plan(r.sim, planned, &r);
    for (uint32_t i = 0; i < r.sim->options.nodes; i++) sim_start(r.sim, i);
    sim_plan_at(r.sim, 1, PLAN_CLIENT, 0);
    if (r.hooks.tick) sim_plan_at(r.sim, 1, PLAN_HOOK, 0);
    run_phases(&r);
    /* Run again, now that incarnations are finalized and GC has collected something. */
    if (r.sim->disks_old + r.sim->disks_copied == 0 && run_draw(&r, 2) == 0) {
        sim_run_ms(r.sim, run_draw(&r, FINALIZE_MS_MAX));
        run_phases(&r);
    }
    if (r.hooks.ending) r.hooks.ending(&r);
    roll_back_while_idle(&r);
    commands_end(&r);
    check_control(&r);
    check_memory(&r);
    check_restart(&r);
    r.sim->tally->runs++;
    r.sim->tally->excused += r.sim->is_unresolvable || r.sim->guessed > 0;
    sim_free(r.sim);
    REQUIRE(mem_allocated() == r.memory_before);
}

/* Like the clients of other runs, but at a fixed rate: 100 increments per second on each node, all simultaneous. */
static void speed_planned(void *context, uint32_t what, uint32_t node)
{
    struct run *r = context;
    client_acts(r, node);
    sim_plan_at(r->sim, r->op_every_ms, what, node);
}

/* Snapshots are on, as in other runs. An ever-growing journal would only measure the host's memory allocation. */
void run_speed(uint64_t seed, uint32_t seconds, enum speed_kind kind, struct tally *tally)
{
    struct run r = { .options = { .seed = seed, .tally = tally }, .counters = 1000, .op_every_ms = 10, .delta_max = 9 };
    random_init(&r.random, seed);
    r.sim = sim_new(&(struct sim_options){ .nodes = 5,
                                           .seed = seed,
                                           .latency_ms_max = 2,
                                           .sync_ms_max = 8,
                                           .snapshot_bytes = 1u << 20,
                                           .no_waits = kind != SPEED_WITH_WAITS,
                                           .unchecked = kind == SPEED_UNCHECKED });
    r.sim->tally = tally;
    sim_plan(r.sim, speed_planned, &r);
    sim_start_all(r.sim);
    for (uint32_t i = 0; i < r.sim->options.nodes; i++) sim_plan_at(r.sim, 1, PLAN_CLIENT, i);
    sim_run_ms(r.sim, seconds * 1000u);
    sim_free(r.sim);
}
