/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/session.h"

#include "command/connection.h"
#include "node/region_table.h"
#include "sim/world/world.h"

/* --- The service. Its server and its worker are the session. --- */

static uint64_t node_ms(void *session)
{
    const struct sim_session *x = session;
    return sim_node_ms(x->sim, x->node);
}

static uint64_t wall_us(void *session)
{
    const struct sim_session *x = session;
    return sim_expiry_clock_ms(x->sim, x->node) * 1000;
}

static void tick_clock(void *session)
{
    const struct sim_session *x = session;
    sim_tick_clock(x->sim, x->node);
}

static void request_step(void *session)
{
    ((struct sim_session *)session)->waits.needs_step = true;
}

static void *waker_new(void *session, void (*call)(void *context), void *context)
{
    struct sim_session *x = session;
    x->waker = (struct sim_callback){ call, context, UINT64_MAX };
    return &x->waker;
}

static void waker_wake(void *callback)
{
    ((struct sim_callback *)callback)->due_ms = 0;
}

static void cancel(void *callback)
{
    ((struct sim_callback *)callback)->due_ms = UINT64_MAX;
}

static void *await_loaded(void *session, const atomic_bool *flag, uint32_t timeout_ms, void (*done)(void *context),
                          void *context)
{
    struct sim_session *x = session;
    x->loading_flag = flag;
    x->loading_wait = (struct sim_callback){ done, context, x->sim->now_ms + timeout_ms };
    return &x->loading_wait;
}

static void run_if_due(const struct sim_session *x, struct sim_callback *callback)
{
    if (x->sim->now_ms < callback->due_ms) return;
    cancel(callback);
    callback->call(callback->context);
}

static void dispatch(struct sim_session *x)
{
    sim_tick_clock(x->sim, x->node);
    x->service.may_be_behind =
        x->service.input != INPUT_TIMELY || catch_up_is_needed(x->waits.options.admission.catch_up, node_ms(x));
    x->verdict = x->is_slice ? command_admit_slice(&x->context, x->request.level, x->request.writes)
                             : command_admit(&x->context, &x->request);
}

/* As on the server, the request is dispatched while its worker has the turn. */
static void wake(void *session)
{
    struct sim_session *x = session;
    if (x->verdict == ADMIT_WAIT && x->context.blocked.is_ready) dispatch(x);
}

/* --- The connection --- */

void sim_session_open(struct sim_session *x, struct sim *s, uint32_t node)
{
    static const struct service_ops ops = { .wall_us = wall_us,
                                            .tick_clock = tick_clock,
                                            .commit = request_step,
                                            .waker_new = waker_new,
                                            .waker_wake = waker_wake,
                                            .waker_free = cancel,
                                            .await_clear = await_loaded,
                                            .await_clear_cancel = cancel };
    static const struct peer_info peer = { .id = 1 };
    struct machine *m = sim_machine(s, node);
    REQUIRE(m->up && !sim_session_is_open(x));
    buffer_release(&x->context.claim.keys);
    *x = (struct sim_session){
        .sim = s,
        .node = node,
        .incarnation = m->incarnation,
        .context = { .service = &x->service, .peer = &peer, .blocked = { .wake = wake, .wake_context = x } },
        .service = { .ops = &ops,
                     .server = x,
                     .worker = x,
                     .keyspace = node_keyspace(m->node),
                     .is_loading = node_loading_flag(m->node),
                     .regions = node_region_table(m->node),
                     .waits = &x->waits,
                     .stats = &m->stats,
                     .machine_bytes = s->machine_bytes,
                     .random = &s->random },
        .waker.due_ms = UINT64_MAX,
        .loading_wait.due_ms = UINT64_MAX,
    };
    command_set_user(&x->context, &user_default);
    wait_queue_init(&x->waits,
                    &(struct wait_queue_options){ node_admission(m->node), node_strict_gate(m->node), node_ms, NULL });
}

bool sim_session_is_open(const struct sim_session *x)
{
    return x->sim && sim_is_up(x->sim, x->node) && sim_machine(x->sim, x->node)->incarnation == x->incarnation;
}

void sim_session_close(struct sim_session *x)
{
    if (!sim_session_is_open(x)) {
        command_drop_forwarded(&x->context);
        return;
    }
    blocked_cancel(&x->context.blocked);
    sim_session_end_section(x);
    command_end_client(&x->context);
    wait_queue_close(&x->waits);
    x->sim = NULL;
}

/* --- Requests --- */

static void step_if_needed(struct sim_session *x, bool has_written)
{
    if (!x->waits.needs_step && !has_written) return;
    x->waits.needs_step = false;
    sim_event(x->sim, x->node, &(struct event){ .kind = EVENT_DIRTY });
}

static void send_input(struct sim_session *x, struct request_profile request, size_t bytes)
{
    REQUIRE(sim_session_is_open(x) && x->verdict != ADMIT_WAIT);
    x->request = request;
    x->is_slice = bytes == 0;
    x->context.wait_commit = 0;
    command_note_input(&x->context, 0);
    command_note_input(&x->context, bytes);
    dispatch(x);
}

enum request_verdict sim_session_send(struct sim_session *x, struct request_profile request)
{
    send_input(x, request, 1);
    return x->verdict;
}

void sim_session_send_bulk(struct sim_session *x, bool is_slice)
{
    send_input(x, (struct request_profile){ .use = USES_NO_VALUES, .writes = true }, is_slice ? 0 : BULK_SLICE_BYTES);
}

enum request_verdict sim_session_poll(struct sim_session *x)
{
    step_if_needed(x, false);
    if (!sim_session_is_open(x)) return ADMIT_WAIT;
    if (x->loading_wait.due_ms < UINT64_MAX && !atomic_load(x->loading_flag)) x->loading_wait.due_ms = 0;
    run_if_due(x, &x->loading_wait);
    run_if_due(x, &x->waker);
    if (wait_queue_claim_wakeup(&x->waits)) wait_queue_resume(&x->waits);
    step_if_needed(x, false);
    return sim_session_is_open(x) ? x->verdict : ADMIT_WAIT;
}

void sim_session_end_feed(struct sim_session *x)
{
    command_end_feed(&x->context, false);
    step_if_needed(x, keyspace_is_dirty(x->service.keyspace));
}

enum reply_verdict sim_session_reply(struct sim_session *x)
{
    if (sim_session_poll(x) == ADMIT_WAIT) return REPLIES_WAIT;
    if (peer_rounds_ended(x->waits.options.admission.events) < x->context.wait_round) return REPLIES_WAIT;
    x->context.has_replaced_meter = false; /* the simulator's service cannot wait for acknowledgements */
    return command_release_replies(&x->context, 0, true);
}

/* --- Atomic sections --- */

bool sim_session_begin_section(struct sim_session *x, lock_set keys)
{
    if (gate_is_closed(keyspace_merge_gate(x->service.keyspace))) return false;
    REQUIRE(!keyspace_in_section());
    REQUIRE(command_atomic_begin(&x->context, keys, NULL, NULL) == ERR_OK);
    sim_session_leave_section(x);
    return true;
}

void sim_session_enter_section(struct sim_session *x)
{
    REQUIRE(x->context.is_atomic && !keyspace_in_section());
    section_clock = x->section_clock;
}

void sim_session_leave_section(struct sim_session *x)
{
    x->section_clock = section_clock;
    section_clock = 0;
}

void sim_session_end_section(struct sim_session *x)
{
    if (x->context.is_atomic) sim_session_enter_section(x);
    command_atomic_end(&x->context);
}
