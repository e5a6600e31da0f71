/* SPDX-License-Identifier: Apache-2.0 */
/* The simulator's main loop: delivers events to the nodes, executes their actions and advances time. */
#include "sim/world/world.h"

#include "cluster/frame.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "sim/oracle/oracle_revival.h"
#include "sim/oracle/oracle_save.h"
#include "sim/world/costs.h"
#include "sim/world/joins.h"
#include "sim/world/lifecycle.h"
#include "sim/world/steps.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define WALL_START_MS INT64_C(1700000000000)

uint32_t sim_random(struct sim *s, uint32_t up_to)
{
    return (uint32_t)random_below(&s->random, (uint64_t)up_to + 1);
}

struct sim_task *sim_schedule(struct sim *s, uint64_t at_ms)
{
    return schedule_add(&s->schedule, at_ms);
}

void sim_trace(struct sim *s, uint32_t node, const char *what, uint64_t a, uint64_t b)
{
    struct trace_ring *last = &s->tally->last;
    last->items[last->count++ % TRACE_RING_RECORDS] = (struct trace_record){ s->now_ms, node, what, a, b };
    if (s->tally->prints_trace)
        printf("%9llu n%-3u %-24s %llu %llu\n", (unsigned long long)s->now_ms, node, what, (unsigned long long)a,
               (unsigned long long)b);
}

/* --- clocks --- */

static uint64_t clock_node_ms(const struct clock *c, uint64_t sim_ms)
{
    return c->node_ms + (sim_ms - c->sim_ms) * c->rate / 1000;
}

uint64_t sim_node_ms(const struct sim *s, uint32_t node)
{
    return clock_node_ms(&sim_machine(s, node)->clock, s->now_ms);
}

uint64_t sim_true_ms(const struct sim *s)
{
    return WALL_START_MS + s->now_ms;
}

uint64_t sim_wall_ms(const struct sim *s, uint32_t node)
{
    const struct clock *c = &sim_machine(s, node)->clock;
    return sim_true_ms(s) + (uint64_t)(c->wall_offset_ms + (s->now_ms < c->error.until_ms ? c->error.ms : 0));
}

void sim_tick_clock(struct sim *s, uint32_t node)
{
    keyspace_tick_clock(node_keyspace(sim_node(s, node)), sim_wall_ms(s, node) * 1000, sim_node_ms(s, node) * 1000);
}

uint64_t sim_expiry_clock_ms(struct sim *s, uint32_t node)
{
    sim_tick_clock(s, node);
    return keyspace_clock_ms(node_keyspace(sim_node(s, node)));
}

/* The first simulated time at which the node's clock reads node_ms. */
static uint64_t clock_sim_ms(const struct clock *c, uint64_t node_ms)
{
    if (node_ms <= c->node_ms) return c->sim_ms;
    return c->sim_ms + ((node_ms - c->node_ms) * 1000 + c->rate - 1) / c->rate;
}

static void clock_set(struct sim *s, uint32_t node, uint64_t jump_ms, uint32_t rate)
{
    struct clock *c = &sim_machine(s, node)->clock;
    c->node_ms = clock_node_ms(c, s->now_ms) + jump_ms;
    c->sim_ms = s->now_ms;
    c->rate = rate;
}

void sim_clock_jump(struct sim *s, uint32_t node, uint64_t ms)
{
    clock_set(s, node, ms, sim_machine(s, node)->clock.rate);
}

void sim_clock_rate(struct sim *s, uint32_t node, uint32_t per_1000)
{
    clock_set(s, node, 0, per_1000);
}

void sim_wall_offset(struct sim *s, uint32_t node, int64_t ms)
{
    sim_machine(s, node)->clock.wall_offset_ms = ms;
}

/* --- steps --- */

static void record_notice(struct sim *s, uint32_t node, const struct notice *notice)
{
    static const char *const names[] = {
#define X(name, level) #name,
        NOTICE_LIST(X)
#undef X
    };
    struct machine *m = sim_machine(s, node);
    m->notices[notice->kind]++;
    if (notice->kind == NOTICE_HISTORIES) oracle_unresolvable(s, node);
    if (notice->kind == NOTICE_MERGE_REFUSED || notice->kind == NOTICE_LINK_REFUSED) joins_schedule(s, node);
    if (notice->kind == NOTICE_GUESSED) s->guessed++;
    m->notice_last[notice->kind] = *notice;
    sim_trace(s, node, names[notice->kind], notice->number, 0);
    oracle_notice(s, node, notice);
    if (s->listener) s->listener(s->listener_context, s->now_ms, node, notice);
}

static void record_admin_reply(struct sim *s, uint32_t node, const struct action *a)
{
    struct machine *m = sim_machine(s, node);
    const uint64_t ticket = a->as.admin_reply.ticket;
    if (ticket >= QUERY_TICKET_FIRST) {
        oracle_query_ended(s, node, a);
    } else if (ticket >= SAVE_TICKET_FIRST) {
        oracle_save_ended(s, node, ticket, a->as.admin_reply.result);
    } else if (ticket == CONFIRMATION_TICKET) {
        m->confirmation.has_ended = true;
        m->confirmation.result = a->as.admin_reply.result;
    } else {
        m->admin_replies++;
        m->admin_result = a->as.admin_reply.result;
        if (ticket == ADMIN_LEAVE && m->admin_result == ADMIN_RESULT_DONE) op_log_left(s, node);
    }
}

static void execute_action(struct sim *s, uint32_t node, struct action *a)
{
    switch (a->kind) {
    case ACTION_APPEND:
    case ACTION_ROTATE:
    case ACTION_SNAPSHOT:
        if (a->kind == ACTION_SNAPSHOT) oracle_note_marker(s, node, a);
        machine_job(s, node, a);
        break;
    case ACTION_CONNECT:
        network_connect(s, node, a->as.link.link, a->as.link.address);
        break;
    case ACTION_SEND:
        network_send(s, node, a->as.link.link, a->as.link.bytes);
        break;
    case ACTION_CLOSE:
        network_close(s, node, a->as.link.link);
        break;
    case ACTION_PAUSE:
    case ACTION_RESUME:
        network_set_paused(s, node, a->as.link.link, a->kind == ACTION_PAUSE);
        break;
    case ACTION_NOTICE:
        record_notice(s, node, &a->as.notice);
        if (a->as.notice.kind == NOTICE_CAUGHT_UP) sim_machine(s, node)->is_newcomer = false;
        break;
    case ACTION_ADMIN_REPLY:
        record_admin_reply(s, node, a);
        break;
    case ACTION_ACKED:
        oracle_acked(s, node, a->as.acked.ticket, &a->as.acked.acked);
        break;
    case ACTION_STOPPED:
        sim_kill(s, node); /* after a clean stop, an exit is equivalent to a kill */
        break;
    }
}

/* Whether the action sends a delta that omits superseded entries and may end before the entries that replace them. */
static bool sends_part_of_delta(struct sim *s, const struct machine *m, const struct action *a)
{
    struct frame frame;
    struct block_reader reader;
    size_t len;
    if (a->kind != ACTION_SEND) return false;
    REQUIRE(frame_read(bytes_of(a->as.link.bytes->ptr, a->as.link.bytes->len), &frame, &len) == ERR_OK);
    frame = oracle_frame_expanded(s, frame);
    if (frame.kind != FRAME_BLOCK) return false;
    REQUIRE(block_open(&reader, frame.body) == ERR_OK);
    const struct replicas *replicas = node_replicas(m->node);
    const struct block_header *header = &reader.header;
    return header->count < header->to - header->from &&
           header->to < replicas_version(replicas, replicas_find(replicas, &header->replica))->known;
}

/* Triggers a planned crash between two actions. */
static void crash_if_planned(struct sim *s, uint32_t node, const struct action *last)
{
    struct machine *m = sim_machine(s, node);
    if (m->crash == CRASH_IN_DELTA) {
        if (sends_part_of_delta(s, m, last) && sim_remove(s, node)) s->tally->faults[FAULT_REMOVE_IN_DELTA]++;
        return;
    }
    if (m->crash == CRASH_NONE || m->crash_after-- > 0) return;
    enum crash crash = m->crash;
    m->crash = CRASH_NONE;
    s->tally->faults[crash == CRASH_POWER ? FAULT_POWER_IN_STEP : FAULT_KILL_IN_STEP]++;
    if (crash == CRASH_POWER)
        sim_power_cut(s, node);
    else
        sim_kill(s, node);
}

void sim_execute_actions(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    uint32_t incarnation = m->incarnation;
    s->frame_checked = NULL;
    for (uint32_t i = 0; i < s->actions.count && m->incarnation == incarnation; i++) {
        execute_action(s, node, &s->actions.items[i]);
        if (m->incarnation == incarnation) crash_if_planned(s, node, &s->actions.items[i]);
    }
    actions_clear(&s->actions);
}

void sim_arm(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    if (!m->up || m->is_wake_queued) return;
    uint64_t wake = clock_sim_ms(&m->clock, node_wake_at_ms(m->node));
    wake = greater(wake, greater(s->now_ms, m->busy_until_us / 1000) + 1); /* as the server's timer, after the step */
    if (m->wake_ms > s->now_ms && m->wake_ms <= wake) return;
    m->wake_ms = wake;
    *sim_schedule(s, wake) = (struct sim_task){ .kind = SIM_TASK_WAKE, .node = node, .incarnation = m->incarnation };
}

static const char *event_name(enum event_kind kind)
{
    static const char *const names[] = {
        [EVENT_TICK] = "tick",
        [EVENT_DIRTY] = "dirty",
        [EVENT_WRITTEN] = "written",
        [EVENT_SYNCED] = "synced",
        [EVENT_JOURNAL] = "journal",
        [EVENT_ROTATED] = "rotated",
        [EVENT_SNAPSHOT] = "snapshot",
        [EVENT_LINK_UP] = "link up",
        [EVENT_LINK_BYTES] = "bytes",
        [EVENT_LINK_SENT] = "sent",
        [EVENT_LINK_DOWN] = "link down",
        [EVENT_SEED] = "seed",
        [EVENT_ADMIN_REQUEST] = "admin request",
        [EVENT_ACK] = "ack",
        [EVENT_ACK_CANCEL] = "ack cancelled",
        [EVENT_STOP] = "stop",
    };
    return names[kind];
}

static void trace_event(struct sim *s, uint32_t node, const struct event *event)
{
    uint64_t facts[] = { s->now_ms, (uint64_t)node << 32 | event->kind };
    uint64_t detail = 0;
    if (event->kind == EVENT_LINK_BYTES) {
        detail = event->as.link.bytes.len;
        facts[1] ^= XXH3_64bits(event->as.link.bytes.ptr, event->as.link.bytes.len);
    }
    if (event->kind == EVENT_WRITTEN || event->kind == EVENT_SYNCED) detail = event->as.done.append;
    s->trace = XXH3_64bits_withSeed(facts, sizeof facts, s->trace);
    steps_count(s, node);
    sim_trace(s, node, event_name(event->kind), detail, 0);
}

void sim_event(struct sim *s, uint32_t node, struct event *event)
{
    struct machine *m = sim_machine(s, node);
    if (!m->up) return;
    uint32_t incarnation = m->incarnation;
    if (event->kind == EVENT_DIRTY &&
        costs_postpone(s, &(struct sim_task){ .kind = SIM_TASK_DIRTY, .node = node, .incarnation = incarnation }))
        return;
    REQUIRE(s->actions.count == 0);
    event->now_ms = sim_node_ms(s, node);
    event->now_us = event->now_ms * 1000;
    event->wall_ms = sim_wall_ms(s, node);
    trace_event(s, node, event);
    oracle_steps(s, node, event->now_ms);
    oracle_revival_begin(s, node);
    costs_begin_step();
    REQUIRE(node_step(m->node, event, &s->actions) == ERR_OK);
    costs_end_step(s, node);
    oracle_revival_end();
    oracle_stepped(s, node, event);
    sim_execute_actions(s, node);
    if (m->incarnation != incarnation) return;
    machine_expedite(s, node);
    oracle_barrier_stepped(s, node);
    oracle_query_stepped(s, node);
    oracle_peer_wait_stepped(s, node);
    oracle_release_replies(s, node);
    sim_arm(s, node);
}

/* --- time --- */

static void audit(struct sim *s)
{
    uint32_t node = s->audit_next++ % s->options.nodes;
    oracle_audit(s, node);
    *sim_schedule(s, s->now_ms + AUDIT_MS) = (struct sim_task){ .kind = SIM_TASK_AUDIT };
}

static void run_task(struct sim *s, struct sim_task *task)
{
    if (task->kind == SIM_TASK_PLAN) {
        s->planner(s->planner_context, task->wire, task->node);
        return;
    }
    if (task->kind == SIM_TASK_AUDIT) {
        audit(s);
        return;
    }
    struct machine *m = sim_machine(s, task->node);
    if (task->incarnation != m->incarnation) return;
    if (m->paused) {
        m->deferred = sim_grow(m->deferred, &m->deferred_cap, m->deferred_count, sizeof *m->deferred);
        m->deferred[m->deferred_count++] = *task;
        return;
    }
    const bool is_wake = task->kind == SIM_TASK_WAKE;
    if (is_wake && s->now_ms < m->wake_ms) return; /* a different wake-up was scheduled since */
    const bool is_postponed = costs_postpone(s, task);
    if (is_wake) m->is_wake_queued = is_postponed;
    if (is_postponed) return;
    switch (task->kind) {
    case SIM_TASK_DIRTY:
        sim_event(s, task->node, &(struct event){ .kind = EVENT_DIRTY });
        return;
    case SIM_TASK_WAKE:
        m->wake_ms = UINT64_MAX;
        sim_event(s, task->node, &(struct event){ .kind = EVENT_TICK });
        return;
    case SIM_TASK_WRITE:
    case SIM_TASK_SYNC:
    case SIM_TASK_RETRY:
    case SIM_TASK_SNAPSHOT:
        machine_run_task(s, task);
        return;
    case SIM_TASK_CONNECT:
    case SIM_TASK_REFUSE:
    case SIM_TASK_UP:
    case SIM_TASK_DELIVER:
    case SIM_TASK_SENT:
    case SIM_TASK_DOWN:
        network_run_task(s, task);
        return;
    case SIM_TASK_JOIN:
        joins_run(s, task->node);
        return;
    case SIM_TASK_AUDIT:
    case SIM_TASK_PLAN:
        return;
    }
}

static void run_to(struct sim *s, uint64_t end_ms)
{
    struct sim_task task;
    while (schedule_take(&s->schedule, end_ms, &task)) {
        s->now_ms = s->schedule.now_ms;
        run_task(s, &task);
    }
    s->now_ms = end_ms;
}

void sim_run_ms(struct sim *s, uint64_t ms)
{
    s->tally->node_ms += ms * s->options.nodes;
    run_to(s, s->now_ms + ms);
}

uint64_t sim_now_ms(const struct sim *s)
{
    return s->now_ms;
}

bool sim_run_until(struct sim *s, sim_condition *condition, uint64_t limit_ms)
{
    uint64_t end = s->now_ms + limit_ms;
    while (!condition(s)) {
        if (s->now_ms >= end) return false;
        sim_run_ms(s, 10);
    }
    return true;
}

void sim_plan(struct sim *s, sim_planner *planner, void *context)
{
    s->planner = planner;
    s->planner_context = context;
}

void sim_plan_at(struct sim *s, uint64_t delay_ms, uint32_t what, uint32_t node)
{
    *sim_schedule(s, s->now_ms + delay_ms) = (struct sim_task){ .kind = SIM_TASK_PLAN, .wire = what, .node = node };
}

/* --- setup and teardown --- */

uint32_t sim_add_node(struct sim *s)
{
    uint32_t node = s->options.nodes++;
    s->machines = sim_grow(s->machines, &s->machines_cap, node, sizeof(struct machine *));
    struct machine *m = calloc(1, sizeof *m);
    REQUIRE(m);
    s->machines[node] = m;
    sim_rename(s, node, 1);
    m->disk = disk_new(random_u64(&s->random), 0);
    m->clock = (struct clock){ .sim_ms = s->now_ms, .node_ms = s->now_ms, .rate = 1000 };
    network_fit(s, s->options.nodes);
    m->region = s->default_region;
    return node;
}

struct sim *sim_new(const struct sim_options *options)
{
    REQUIRE(options->nodes > 0);
    struct sim *s = calloc(1, sizeof *s);
    REQUIRE(s);
    s->options = *options;
    struct sim_options *o = &s->options;
    if (o->latency_ms_max == 0) o->latency_ms_max = 2;
    if (o->sync_ms_max == 0) o->sync_ms_max = 3;
    if (o->has_costs) costs_scale_options(o);
    if (o->piece_bytes_max == 0) o->piece_bytes_max = 64u << 10;
    if (o->backoff_ms_max == 0) o->backoff_ms_max = SIM_BACKOFF_MS_MAX;
    if (o->heartbeat_ms == 0) o->heartbeat_ms = SIM_HEARTBEAT_MS;
    if (o->segment_bytes == 0) o->segment_bytes = 64u << 10;
    s->has_op_log = !o->unchecked;
    random_init(&s->random, o->seed);
    registry_init(&s->registry);
    s->tally = &s->tally_own;
    s->now_ms = 1000;
    o->nodes = 0;
    while (o->nodes < options->nodes) sim_add_node(s);
    if (!o->unchecked) *sim_schedule(s, s->now_ms + AUDIT_MS) = (struct sim_task){ .kind = SIM_TASK_AUDIT };
    return s;
}

static void machine_free(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    sim_end(s, node, END_KILL);
    disk_free(m->disk);
    disk_free(m->image);
    ledger_release(&m->ledger);
    votes_release(&m->votes);
    op_log_machine_release(&m->op_log);
    free(m->deferred);
    free(m->waiting);
    free(m->dialled);
    free(m->peer_states);
    free(m->peers);
    free(m);
}

void sim_free(struct sim *s)
{
    uint64_t traces[] = { s->tally->trace, s->trace };
    s->tally->trace = XXH3_64bits(traces, sizeof traces);
    for (uint32_t i = 0; i < s->options.nodes; i++) machine_free(s, i);
    network_release(s);
    registry_release(&s->registry);
    op_log_release(&s->op_log);
    actions_release(&s->actions);
    buffer_release(&s->expanded);
    schedule_release(&s->schedule);
    free(s->incomplete);
    free(s->machines);
    free(s);
}
