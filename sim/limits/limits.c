/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/limits/limits.h"

#include "node/context.h"
#include "sim/application/cluster.h"
#include "sim/application/stalled_disk.h"
#include "sim/limits/limit_keys.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/bad_link.h"
#include "sim/world/clock_corrections.h"
#include "sim/world/faults.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/rollouts.h"
#include "sim/world/world.h"
#include "sim/world/wrong_clocks.h"

#include <stdio.h>
#include <stdlib.h>

#define SHARED_KEYS 6u              /* then one for each node's lone client */
#define CLIENTS_PER_NODE 3u         /* the first is the lone one */
#define ANY_LEVEL CONSISTENCY_COUNT /* a shared key with another level is used only in the first region */
#define RECOVERY_MS 20000u
#define UNSYNCED_MS_MAX 1000u
#define REFUND_PERIOD_MS 300u /* clients that wait for a multiple of this send their refunds concurrently */

enum habit {
    HABIT_RANDOM,
    HABIT_PACED,  /* sends at the limit's rate */
    HABIT_BURSTY, /* sends until it is rejected, and then pauses for up to a window */
    HABIT_GREEDY, /* takes each unit as soon as it is free */
    HABIT_COUNT
};

struct limit_client {
    enum client_stage stage;
    struct sim_session session;
    enum habit habit;
    enum consistency level;
    uint64_t due_ms, opened_ms, ran_ms;
    struct limit_parts parts;
    bool is_logged;
    bool has_next; /* `parts` is the next call: a retry or a refund */
};

/* A call whose reply has left before its commit was durable. */
struct unsynced_call {
    const struct limit_client *client;
    struct limit_parts parts;
    uint64_t commit, ran_ms;
};

struct limits {
    struct run run;
    struct wrong_clocks clocks;
    struct rollouts rollouts;
    bool has_faults;
    uint32_t west_nodes; /* a bit for each node of the second region */
    struct limit_key keys[SHARED_KEYS + CLIENT_NODES_MAX];
    struct limit_client clients[CLIENTS_PER_NODE * CLIENT_NODES_MAX];
    uint32_t think_ms_max, hot_key;
    uint32_t skips_in_four; /* how many calls skip the sync */
    struct unsynced_call *unsynced;
    uint32_t unsynced_count, unsynced_cap;
};

static uint32_t draw(struct limits *l, uint32_t below)
{
    return run_draw(&l->run, below);
}

/* --- Replies that do not wait for the disk --- */

static bool is_durable(const struct sim *s, uint32_t node, uint64_t commit)
{
    return flush_acknowledged(&sim_machine(s, node)->flush.state) >= commit;
}

/* Only the end of its node's process, before the sync, excuses the loss of a count. */
static void settle_unsynced(struct limits *l)
{
    for (uint32_t i = l->unsynced_count; i-- > 0;) {
        struct unsynced_call *u = &l->unsynced[i];
        const struct limit_call *call = limit_part_call(&u->parts.items[0]);
        const bool has_ended = sim_machine(l->run.sim, call->node)->incarnation != call->incarnation;
        if (!has_ended && !is_durable(l->run.sim, call->node, u->commit)) continue;
        for (uint32_t j = 0; j < u->parts.count; j++) limit_part_call(&u->parts.items[j])->may_be_lost = has_ended;
        *u = l->unsynced[--l->unsynced_count];
    }
}

/* Call when the reply to a call with skips_sync leaves. Each session has a worker of its own. */
static void note_unsynced(struct limits *l, const struct limit_client *c)
{
    struct sim *s = l->run.sim;
    const uint64_t commit = c->session.context.skipped_commit;
    s->tally->checks[CHECK_LIMIT_UNSYNCED]++;
    settle_unsynced(l);
    for (uint32_t i = 0; i < l->unsynced_count; i++) {
        const struct unsynced_call *u = &l->unsynced[i];
        if (u->client == c && u->ran_ms >= c->opened_ms && u->ran_ms + UNSYNCED_MS_MAX < c->ran_ms)
            oracle_fail(s, c->session.node, "LIMIT", "replies go on while the disk is over a second behind");
    }
    if (!limit_part_call(&c->parts.items[0])->is_admitted || is_durable(s, c->session.node, commit)) return;
    l->unsynced = sim_grow(l->unsynced, &l->unsynced_cap, l->unsynced_count, sizeof *l->unsynced);
    l->unsynced[l->unsynced_count++] = (struct unsynced_call){ c, c->parts, commit, c->ran_ms };
}

static bool may_skip_sync(const struct limit_client *c)
{
    return c->parts.skips_sync && c->level != CONSISTENCY_STRICT;
}

/* Call right after the request has run. `skipped` is the context's skipped_commit from before it. */
static void check_wait(struct sim *s, const struct limit_client *c, uint64_t skipped)
{
    const struct command_context *context = &c->session.context;
    const uint32_t node = c->session.node;
    if (!may_skip_sync(c) && context->skipped_commit != skipped)
        oracle_fail(s, node, "LIMIT", "a reply that must wait for the disk does not");
    if (context->waits.fell_back && context->skipped_commit > greater(skipped, context->wait_commit))
        oracle_fail(s, node, "LIMIT", "a node that went on without a peer replies early, though its disk may be stuck");
    if (may_skip_sync(c) && !context->waits.fell_back && is_durable(s, node, skipped) &&
        !is_durable(s, node, context->wait_commit))
        oracle_fail(s, node, "LIMIT", "a reply waits for a disk that is not behind");
}

/* --- Clients --- */

/* The clients crowd on one key at a time, and leave keys idle for long enough to expire. NULL: none for now. */
static struct limit_key *draw_shared_key(struct limits *l, uint32_t node)
{
    const struct sim *s = l->run.sim;
    if (draw(l, 64) == 0) l->hot_key = draw(l, SHARED_KEYS);
    struct limit_key *key = &l->keys[draw(l, 4) > 0 ? l->hot_key : draw(l, SHARED_KEYS)];
    if (s->now_ms < key->idle_until_ms || (key->level != ANY_LEVEL && l->west_nodes >> node & 1)) return NULL;
    if (draw(l, 64) == 0) key->idle_until_ms = s->now_ms + draw(l, 3 * (uint32_t)key->logs[0].window_ms);
    return key;
}

static int64_t draw_cost(struct limits *l, const struct limit_client *c, uint32_t limit)
{
    if (c->habit == HABIT_RANDOM && draw(l, 2) == 0) return 1 + draw(l, c->parts.is_forced ? 2 * limit : limit);
    return 1 + draw(l, 1 + limit / 30);
}

/* A call counts in all windows of a concurrent key, as docs/reference/limits.md asks: the key has one TTL. */
static void add_parts(struct limits *l, struct limit_client *c, struct limit_key *key)
{
    const uint32_t count = key->is_concurrent ? key->logs_count : 1 + draw(l, key->logs_count);
    const uint32_t first = draw(l, key->logs_count);
    const bool is_read = draw(l, 16) == 0;
    for (uint32_t i = 0; i < count; i++) {
        struct limit_log *log = &key->logs[(first + i) % key->logs_count];
        c->parts.items[c->parts.count++] =
            (struct limit_part){ key, log, .cost = is_read ? 0 : draw_cost(l, c, (uint32_t)log->limit) };
    }
}

static bool draw_call(struct limits *l, uint32_t node, struct limit_client *c, bool is_lone)
{
    struct limit_key *key = is_lone ? &l->keys[SHARED_KEYS + node] : draw_shared_key(l, node);
    if (!key) return false;
    if (draw(l, 128) == 0) c->habit = draw(l, HABIT_COUNT);
    c->parts = (struct limit_parts){ .skips_sync = draw(l, 4) < l->skips_in_four };
    c->parts.is_forced = key->takes_forced && (c->habit == HABIT_GREEDY || draw(l, 4) == 0);
    add_parts(l, c, key);
    if (is_lone || draw(l, 4) > 0) return true;
    struct limit_key *other = &l->keys[(key - l->keys + SHARED_KEYS / 2) % SHARED_KEYS]; /* it has the same level */
    if (l->run.sim->now_ms >= other->idle_until_ms && (other->takes_forced || !c->parts.is_forced))
        add_parts(l, c, other);
    return true;
}

static void open_session(struct limits *l, uint32_t node, struct limit_client *c)
{
    sim_session_open(&c->session, l->run.sim, node);
    c->opened_ms = l->run.sim->now_ms;
}

static void send_next(struct limits *l, uint32_t node, struct limit_client *c, bool is_lone)
{
    if (!c->has_next && !draw_call(l, node, c, is_lone)) return;
    if (!sim_session_is_open(&c->session)) open_session(l, node, c);
    const struct limit_key *key = c->parts.items[0].key;
    /* A client that chooses no level has the server's. */
    enum consistency level = c->level = key->level == ANY_LEVEL ? draw(l, CONSISTENCY_COUNT) : key->level;
    c->session.context.has_chosen_level = level < CONSISTENCY_EXACT || draw(l, 2) == 0;
    if (!c->session.context.has_chosen_level && level == CONSISTENCY_EXACT) level = draw(l, CONSISTENCY_STRICT);
    c->stage = CLIENT_WAITING;
    (void)sim_session_send(&c->session, (struct request_profile){ limit_level(&c->session.context, level),
                                                                  USES_ALL_VALUES, .writes = true });
}

static struct limit_call begin_call(struct limits *l, uint32_t node)
{
    struct sim *s = l->run.sim;
    const struct machine *m = sim_machine(s, node);
    return (struct limit_call){ .true_ms = (int64_t)(sim_true_ms(s) - wrong_clocks_tolerance_ms(&l->clocks)),
                                .clock_ms = (int64_t)sim_expiry_clock_ms(s, node),
                                .node = node,
                                .incarnation = m->incarnation };
}

static void execute(struct limits *l, uint32_t node, struct limit_client *c)
{
    struct command_context *context = &c->session.context;
    if (gate_is_closed(keyspace_merge_gate(c->session.service.keyspace))) return;
    const struct limit_key *key = c->parts.items[0].key;
    const uint64_t skipped = context->skipped_commit;
    struct limit_call call = begin_call(l, node);
    call.is_ordered = !key->is_concurrent || (key->level == CONSISTENCY_EXACT && !context->waits.fell_back);
    c->is_logged = !wrong_clocks_is_cut_off(&l->clocks, node, c->level == CONSISTENCY_STRICT) &&
                   limit_parts_run(&c->parts, context, call);
    if (c->is_logged) wrong_clocks_check(&l->clocks, node);
    check_wait(l->run.sim, c, skipped);
    c->ran_ms = l->run.sim->now_ms;
    c->stage = CLIENT_HELD;
    sim_session_end_feed(&c->session);
}

/* Turns an admitted call into its refund, if its keys take one. A few refunds exceed their estimate. */
static bool draw_refund(struct limits *l, struct limit_parts *parts)
{
    for (struct limit_part *p = parts->items; p < parts->items + parts->count; p++) {
        if (!p->key->takes_forced || p->cost <= 0) return false;
        p->cost = -1 - (int64_t)draw(l, (uint32_t)(draw(l, 16) == 0 ? p->log->limit : p->cost));
    }
    parts->is_forced = true;
    return true;
}

/* A lone client repeats a rejected request, mostly at the time that the reply gives or just before it. */
static void plan_next(struct limits *l, struct limit_client *c)
{
    const struct limit_part *p = &c->parts.items[c->parts.decisive];
    const struct limit_call *call = limit_part_call(p);
    const int64_t ms = p->log->window_ms;
    if (c->habit == HABIT_PACED && p->cost > 0)
        c->due_ms = c->ran_ms + (uint64_t)((ms * p->cost + p->log->limit - 1) / p->log->limit);
    if (c->habit >= HABIT_BURSTY && call->is_admitted && call->result.remaining > 0) c->due_ms = 0;
    if (c->habit == HABIT_GREEDY && call->is_forced && p->log->is_lone) /* it crowds the key */
        c->due_ms = c->ran_ms + 10 + (uint64_t)ms / 300;
    if (call->is_admitted) {
        c->has_next = draw(l, p->key->is_concurrent ? 2 : 4) == 0 && draw_refund(l, &c->parts);
        if (c->has_next && p->key->is_concurrent && draw(l, 4) > 0)
            c->due_ms = (l->run.sim->now_ms / REFUND_PERIOD_MS + 1) * REFUND_PERIOD_MS;
    } else if (c->habit == HABIT_BURSTY) {
        c->due_ms += draw(l, (uint32_t)ms);
    } else if (p->log->is_lone) {
        c->has_next = true;
        if (draw(l, 4) > 0) c->due_ms = c->ran_ms + (uint64_t)call->result.reset_ms - draw(l, 2);
    }
}

static void end_call(struct limits *l, struct limit_client *c, bool is_acknowledged)
{
    c->stage = CLIENT_THINKING;
    c->due_ms = l->run.sim->now_ms + draw(l, l->think_ms_max);
    c->has_next = false;
    if (!is_acknowledged || !c->is_logged) return;
    for (uint32_t i = 0; i < c->parts.count; i++) limit_part_call(&c->parts.items[i])->is_acknowledged = true;
    if (may_skip_sync(c)) note_unsynced(l, c);
    plan_next(l, c);
}

/* The node may crash in any stage. */
static void advance(struct limits *l, uint32_t node, struct limit_client *c, bool is_lone)
{
    const struct sim *s = l->run.sim;
    if (c->stage == CLIENT_THINKING && s->now_ms >= c->due_ms) send_next(l, node, c, is_lone);
    if (c->stage == CLIENT_WAITING) {
        const enum request_verdict verdict = sim_session_poll(&c->session);
        if (verdict == ADMIT_RUN) execute(l, node, c);
        if (verdict != ADMIT_RUN && verdict != ADMIT_WAIT) end_call(l, c, false);
    } else if (c->stage == CLIENT_HELD) {
        const enum reply_verdict verdict = sim_session_reply(&c->session);
        if (verdict == REPLIES_UNCONFIRMED) end_call(l, c, false);
        if (verdict == REPLIES_LEAVE && is_durable(s, node, c->session.context.wait_commit)) end_call(l, c, true);
    }
}

static void disconnect(struct limits *l, struct limit_client *c)
{
    sim_session_close(&c->session);
    if (c->stage != CLIENT_THINKING) end_call(l, c, false);
}

static void disconnect_all(struct limits *l)
{
    for (uint32_t i = 0; i < CLIENTS_PER_NODE * l->run.sim->options.nodes; i++) disconnect(l, &l->clients[i]);
}

/* Runs the clients for a random time. `link` may be NULL. */
static void serve(struct limits *l, uint32_t ms_min, uint32_t ms_max, struct bad_link *link)
{
    struct sim *s = l->run.sim;
    for (const uint64_t end_ms = s->now_ms + ms_min + draw(l, ms_max - ms_min); s->now_ms < end_ms;) {
        for (uint32_t i = 0; i < CLIENTS_PER_NODE * s->options.nodes; i++) {
            const uint32_t node = i / CLIENTS_PER_NODE;
            const struct machine *m = sim_machine(s, node);
            if (!sim_session_is_open(&l->clients[i].session)) disconnect(l, &l->clients[i]);
            if (!m->up || m->paused) continue;
            if (m->node->stopping)
                disconnect(l, &l->clients[i]);
            else
                advance(l, node, &l->clients[i], i % CLIENTS_PER_NODE == 0);
        }
        wrong_clocks_step(&l->clocks, l->has_faults);
        if (l->has_faults) rollouts_step(&l->rollouts);
        if (link) bad_link_step(s, link);
        sim_run_ms(s, 1 + draw(l, 3));
        settle_unsynced(l);
    }
}

/* --- The run --- */

static bool has_replicated_all(struct sim *s)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (!sim_is_up(s, node) || !sim_admits_others(s, node)) return false;
        if (keyspace_ttls_refused(node_keyspace(sim_node(s, node)))) return false;
    }
    return sim_is_converged(s);
}

/* run_converge would compare the values, which differ near an expiry. */
static void read_after_healing(struct limits *l)
{
    struct sim *s = l->run.sim;
    disconnect_all(l);
    wrong_clocks_expect_recovery(&l->clocks);
    if (!sim_run_until(s, has_replicated_all, RUN_CONVERGE_MS)) oracle_fail(s, 0, "CONVERGED", "writes do not arrive");
    settle_unsynced(l);
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        struct limit_client *c = &l->clients[node * CLIENTS_PER_NODE];
        if (gate_is_closed(keyspace_merge_gate(node_keyspace(sim_node(s, node))))) continue;
        open_session(l, node, c);
        for (struct limit_key *key = l->keys; key < l->keys + SHARED_KEYS + s->options.nodes; key++) {
            struct limit_parts parts = { .count = key->logs_count };
            for (uint32_t i = 0; i < parts.count; i++)
                parts.items[i] = (struct limit_part){ key, .log = &key->logs[i] };
            struct limit_call call = begin_call(l, node);
            call.is_after_healing = call.is_acknowledged = true;
            REQUIRE(limit_parts_run(&parts, &c->session.context, call));
        }
        sim_session_close(&c->session);
    }
}

/* Each healed node of the first region has to answer a call on the first key, which is under `strict`. */
static void expect_strict_service(struct limits *l)
{
    struct sim *s = l->run.sim;
    struct limit_log *log = &l->keys[0].logs[0];
    const uint64_t deadline_ms = s->now_ms + RECOVERY_MS;
    for (uint32_t node = 0; node < s->options.nodes && !(l->west_nodes >> node & 1); node++) {
        struct limit_client *c = &l->clients[node * CLIENTS_PER_NODE + 1];
        for (const uint32_t before = log->count; log->count == before || !log->calls[log->count - 1].is_acknowledged;) {
            if (s->now_ms > deadline_ms) oracle_fail(s, node, "STRICT_AVAILABLE", "a healed node refuses rate limits");
            if (c->stage == CLIENT_THINKING) {
                c->parts = (struct limit_parts){ .count = 1, .items = { { &l->keys[0], log, .cost = 1 } } };
                c->has_next = true;
                c->due_ms = 0;
            }
            advance(l, node, c, false);
            sim_run_ms(s, 5);
        }
        disconnect(l, c);
    }
}

static void run_round(struct limits *l)
{
    struct sim *s = l->run.sim;
    const uint32_t kind = draw(l, 6), node = draw(l, s->options.nodes);
    struct bad_link link = bad_link_draw(s);
    /* On a stalled disk, a client gets no further than its first call that waits for the sync. */
    l->skips_in_four = draw(l, 3) == 0 ? 0 : kind == 1 ? 4 : draw(l, 5);
    serve(l, 0, 3000, NULL);
    if (draw(l, 2) == 0) read_after_healing(l);
    forces_begin(&l->run);
    if (kind == 0) bad_link_begin(s, &link);
    if (kind == 1) stalled_disk_begin(s, node, (enum disk_stall)draw(l, DISK_STALL_COUNT));
    if (kind == 2) sim_isolate(s, node);
    l->run.faults_stopped = kind < 3;
    if (!l->run.faults_stopped) faults_begin(&l->run);
    l->has_faults = true;
    serve(l, 1000, 12000, kind == 0 ? &link : NULL);
    l->has_faults = false;
    l->run.faults_stopped = true;
    if (kind == 0) bad_link_end(s, &link);
    if (kind == 1) stalled_disk_end(s, node);
    /* The clients do not run while run_heal waits for a shutdown, so one in a strict turn would block it. */
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_machine(s, i)->is_stopping) disconnect_all(l);
    }
    run_heal(&l->run);
    if (draw(l, 2) == 0) serve(l, 0, 3000, NULL);
    forces_end();
    disconnect_all(l);
    rollouts_finish(&l->rollouts);
    read_after_healing(l);
    if (l->rollouts.changes != 0 || l->clocks.kind != JUMPS_NONE) expect_strict_service(l);
}

/* Every window is longer than the skew that the nodes may leave uncorrected. */
static void draw_key(struct limits *l, uint32_t index, uint32_t skew_ms)
{
    static const enum consistency levels[] = { CONSISTENCY_STRICT, CONSISTENCY_EXACT, ANY_LEVEL };
    static const uint32_t limits_max[] = { 10, 16, 100, 5000 };
    struct limit_key *key = &l->keys[index];
    const bool is_lone = index >= SHARED_KEYS;
    snprintf(key->name, sizeof key->name, "limit:%u", index);
    key->level = is_lone ? draw(l, CONSISTENCY_COUNT) : levels[index % 3];
    key->is_concurrent = !is_lone && key->level != CONSISTENCY_STRICT;
    key->takes_forced = draw(l, key->level == ANY_LEVEL ? 2 : 3) == 0;
    key->logs_count = 1 + draw(l, LIMIT_KEY_WINDOWS_MAX);
    for (int64_t i = key->logs_count, window_ms = 0; i-- > 0;) {
        window_ms += draw(l, 2) == 0 ? 1000u << draw(l, 4) : skew_ms + 30 + draw(l, 500);
        if (window_ms <= skew_ms) window_ms += skew_ms;
        const int64_t limit = 1 + draw(l, limits_max[draw(l, 4)]);
        key->logs[i] = (struct limit_log){ l->run.sim, key->name, limit, window_ms, skew_ms, .is_lone = is_lone };
    }
}

static void planned(void *run, uint32_t what, uint32_t node)
{
    fault_inject(run, what, node);
}

void scenario_limits(uint64_t seed, struct tally *tally)
{
    struct limits l = { .run = { .options = { .seed = seed, .tally = tally }, .faults_stopped = true } };
    random_init(&l.run.random, seed * 86028121 + 17);
    const uint32_t east = 2 + (draw(&l, 4) > 0), nodes = east + (draw(&l, 2) == 0 ? draw(&l, 3) : 0);
    cluster_draw(&l.run, nodes, &(struct client){ 0 });
    cluster_draw_faults(&l.run, fault_keeps_writes);
    struct sim *s = l.run.sim;
    const uint32_t skew_ms = draw(&l, 3) == 0 ? 0 : s->options.skew_ms;
    for (uint32_t node = 0; node < nodes && skew_ms == 0; node++) sim_wall_offset(s, node, 0);
    s->options.corrects_skew |= skew_ms == 0;
    for (uint32_t node = draw(&l, 4) > 0 ? east : nodes; node < nodes; node++) {
        sim_put_in_west(s, node);
        l.west_nodes |= 1u << node;
    }
    wrong_clocks_init(&l.clocks, &l.run);
    rollouts_init(&l.rollouts, &l.run, l.west_nodes, true);
    for (uint32_t i = 0; i < SHARED_KEYS + nodes; i++)
        draw_key(&l, i, skew_ms + 2 * wrong_clocks_tolerance_ms(&l.clocks));
    s->options.segment_bytes = STALLED_DISK_SEGMENT_BYTES << draw(&l, 4);
    l.think_ms_max = 20u << draw(&l, 5);
    for (uint32_t i = 0; i < CLIENTS_PER_NODE * nodes; i++) l.clients[i].habit = draw(&l, HABIT_COUNT);
    sim_plan(s, planned, &l.run);
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
    for (uint32_t rounds = 1 + draw(&l, 3); rounds > 0; rounds--) run_round(&l);
    for (struct limit_key *key = l.keys; key < l.keys + SHARED_KEYS + nodes; key++) {
        for (uint32_t i = 0; i < key->logs_count; i++) limit_log_conclude(&key->logs[i]);
    }
    free(l.unsynced);
    cluster_expect_memory_freed(s);
    run_converge(&l.run, "the limits have expired");
    if (l.clocks.kind != JUMPS_NONE) clock_corrections_run(s);
    sim_free(s);
}

static void begin_on_one_node(struct limits *l, uint64_t seed, struct tally *tally)
{
    random_init(&l->run.random, seed);
    struct sim *s = l->run.sim = sim_new(&(struct sim_options){ .seed = seed, .nodes = 1, .unchecked = true });
    s->tally = tally;
    wrong_clocks_init(&l->clocks, &l->run);
    for (uint32_t i = 0; i <= SHARED_KEYS; i++) {
        draw_key(l, i, 2 * wrong_clocks_tolerance_ms(&l->clocks));
        l->keys[i].level = CONSISTENCY_LOCAL;
    }
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
}

static void finish_on_one_node(struct limits *l)
{
    disconnect_all(l);
    for (struct limit_key *key = l->keys; key <= l->keys + SHARED_KEYS; key++) {
        for (uint32_t i = 0; i < key->logs_count; i++) limit_log_conclude(&key->logs[i]);
    }
    free(l->unsynced);
    clock_corrections_run(l->run.sim);
    sim_free(l->run.sim);
}

void scenario_limits_with_pauses(uint64_t seed, struct tally *tally)
{
    struct limits l = { .think_ms_max = 3 * UNSYNCED_MS_MAX, .skips_in_four = 4 };
    begin_on_one_node(&l, seed, tally);
    for (uint32_t round = 0; round < 6; round++) {
        sim_hold_disk(l.run.sim, 0, round % 2 == 0);
        serve(&l, 3000, 6000, NULL);
    }
    finish_on_one_node(&l);
}

void scenario_limits_with_forced_costs(uint64_t seed, struct tally *tally)
{
    struct limits l = { .think_ms_max = 100, .clients[0].habit = HABIT_GREEDY };
    begin_on_one_node(&l, seed, tally);
    l.keys[SHARED_KEYS].takes_forced = true;
    serve(&l, 8000, 12000, NULL);
    finish_on_one_node(&l);
}
