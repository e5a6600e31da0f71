/* SPDX-License-Identifier: Apache-2.0 */
#include "command/waits.h"

#include "command/context.h"

#define FENCE_PAUSE_MS 1000u /* so that a pipeline times out once, and not once per write */

/* WAIT_BULK has none: a bulk writer is meant to wait, so its time shows no bottleneck. */
static const enum wait_target targets[WAIT_KINDS] = {
    [WAIT_LOCK] = TARGET_LOCK,      [WAIT_GATE] = TARGET_STRICT,     [WAIT_OUTCOME] = TARGET_STRICT,
    [WAIT_STRICT] = TARGET_STRICT,  [WAIT_BARRIER] = TARGET_BARRIER, [WAIT_CATCH_UP] = TARGET_CATCH_UP,
    [WAIT_FORWARD] = TARGET_STRICT, [WAIT_READERS] = TARGET_STRICT,
};

static bool is_turn(enum wait_kind kind)
{
    return kind == WAIT_LOCK || kind == WAIT_GATE || kind == WAIT_READERS || kind == WAIT_STRICT;
}

static struct turn_queue *turns_of(const struct wait_queue *q, enum wait_kind kind)
{
    REQUIRE(is_turn(kind));
    if (kind == WAIT_LOCK) return &q->options.admission.lock->turns;
    if (kind == WAIT_READERS) return &q->options.strict->readers;
    return kind == WAIT_GATE ? &q->options.strict->others : &q->options.strict->turns;
}

static struct barrier_rounds *rounds_of(const struct wait_queue *q, enum wait_kind kind)
{
    REQUIRE(kind >= WAIT_BARRIER);
    if (kind == WAIT_BULK) return &q->options.admission.bulk->rounds;
    return kind == WAIT_BARRIER ? q->options.admission.reads : &q->options.admission.catch_up->rounds;
}

void wait_queue_init(struct wait_queue *q, const struct wait_queue_options *options)
{
    *q = (struct wait_queue){ .options = *options };
    for (enum wait_kind kind = 0; kind < WAIT_KINDS; kind++) {
        TAILQ_INIT(&q->lists[kind].waits);
        q->lists[kind].reached = is_turn(kind)          ? &turns_of(q, kind)->begun
                                 : kind == WAIT_OUTCOME ? &options->strict->ended
                                 : kind == WAIT_FORWARD ? &options->strict->forwarding.ended
                                                        : &rounds_of(q, kind)->ended;
    }
}

void wait_queue_close(struct wait_queue *q)
{
    for (enum wait_kind kind = 0; kind < WAIT_KINDS; kind++) {
        struct wait_list *list = &q->lists[kind];
        if (is_turn(kind) && list->requested > 0) turn_cancel(turns_of(q, kind), list->requested);
        list->requested = 0;
    }
    if (q->keeps_lock) (void)region_lock_leave(q->options.admission.lock);
    q->keeps_lock = false;
    q->deferred = NULL;
}

bool wait_queue_claim_wakeup(struct wait_queue *q)
{
    bool wakes = false;
    for (struct wait_list *list = q->lists; list < q->lists + WAIT_KINDS; list++) {
        const uint64_t number = atomic_load(&list->awaited);
        wakes |= number > 0 && atomic_load(list->reached) >= number && atomic_exchange(&list->awaited, 0) > 0;
    }
    return wakes;
}

/* A thread that saw an earlier number may have claimed this one's wakeup, so the worker asks for it again. */
static bool is_reached_or_arm(struct wait_list *list, uint64_t number)
{
    if (atomic_load(list->reached) >= number) return true;
    atomic_store(&list->awaited, number);
    return atomic_load(list->reached) >= number;
}

static void enqueue(struct command_context *c, struct client_wait *w, enum wait_kind kind, uint64_t number)
{
    REQUIRE(w->number == 0);
    *w = (struct client_wait){ .context = c, .kind = kind, .number = number };
    struct client_wait_list *waits = &c->service->waits->lists[kind].waits;
    struct client_wait *before = TAILQ_LAST(waits, client_wait_list);
    while (before && before->number > number) before = TAILQ_PREV(before, client_wait_list, entry);
    if (before)
        TAILQ_INSERT_AFTER(waits, before, w, entry);
    else
        TAILQ_INSERT_HEAD(waits, w, entry);
    if (kind != WAIT_BULK) wait_changes_add(&c->service->waits->times.begun, targets[kind]);
}

static void dequeue(void *wait)
{
    struct client_wait *w = wait;
    if (w->number == 0) return;
    struct wait_queue *q = w->context->service->waits;
    TAILQ_REMOVE(&q->lists[w->kind].waits, w, entry);
    if (w->kind != WAIT_BULK) wait_changes_add(&q->times.ended, targets[w->kind]);
    w->number = 0;
}

static void block_until(struct command_context *c, enum wait_kind kind, uint64_t number)
{
    enqueue(c, &c->waits.request, kind, number);
    blocked_prepare(&c->blocked);
    REQUIRE(blocked_on(&c->blocked, &c->waits.request, dequeue) == ERR_OK);
}

static void block(struct command_context *c, enum wait_kind kind)
{
    block_until(c, kind, c->service->waits->lists[kind].requested);
}

uint64_t waits_now_ms(const struct command_context *c)
{
    return c->service->waits->options.now_ms(c->service->server);
}

/* --- Rounds --- */

void waits_await_round(struct command_context *c, enum wait_kind kind)
{
    struct wait_queue *q = c->service->waits;
    const uint64_t round = barrier_request(rounds_of(q, kind));
    struct wait_list *list = &q->lists[kind];
    if (TAILQ_EMPTY(&list->waits)) atomic_store(&list->awaited, round);
    q->needs_step |= TAILQ_EMPTY(&list->waits) || round > list->requested;
    list->requested = round;
    block(c, kind);
}

/* The step may be older than those for which other clients wait. */
void waits_await_forwarded(struct command_context *c, uint64_t number)
{
    struct wait_queue *q = c->service->waits;
    struct wait_list *list = &q->lists[WAIT_FORWARD];
    block_until(c, WAIT_FORWARD, number);
    if (TAILQ_FIRST(&list->waits) != &c->waits.request) return;
    atomic_store(&list->awaited, number);
    q->needs_step |= atomic_load(list->reached) >= number;
}

static void note_round(struct wait_queue *q, const struct client_wait *w)
{
    struct command_context *c = w->context;
    const bool is_complete = barrier_is_complete(rounds_of(q, w->kind), w->number);
    if (w->kind == WAIT_BARRIER) {
        c->waits.fell_back = !is_complete;
        stats_add(c->service->stats, STAT_barrier_fallbacks, !is_complete);
    } else if (!is_complete) {
        c->waits.fence_wait_ms = waits_now_ms(c) + FENCE_PAUSE_MS;
    }
}

/* --- Turns --- */

static void leave(struct wait_queue *q, enum wait_kind kind)
{
    q->needs_step |= kind == WAIT_LOCK      ? region_lock_leave(q->options.admission.lock)
                     : kind == WAIT_GATE    ? strict_gate_leave(q->options.strict)
                     : kind == WAIT_READERS ? strict_gate_leave_as_reader(q->options.strict)
                                            : turn_leave(turns_of(q, kind));
}

static void request_turn(struct wait_queue *q, enum wait_kind kind)
{
    struct wait_list *list = &q->lists[kind];
    if (list->requested > 0) return;
    list->requested = turn_request(turns_of(q, kind));
    atomic_store(&list->awaited, list->requested);
    q->needs_step = true;
}

void waits_request_strict_turn(struct command_context *c)
{
    request_turn(c->service->waits, WAIT_STRICT);
}

static bool enter_lock(struct command_context *c)
{
    struct wait_queue *q = c->service->waits;
    struct region_lock *lock = q->options.admission.lock;
    const bool has_entered = region_lock_enter(lock, waits_now_ms(c), q->lists[WAIT_LOCK].has_turn);
    if (!has_entered) leave(q, WAIT_LOCK);
    c->waits.fell_back = has_entered && atomic_load(&lock->is_partial);
    stats_add(c->service->stats, STAT_lock_fallbacks, c->waits.fell_back);
    stats_add(c->service->stats, STAT_lock_waits, !has_entered);
    return has_entered;
}

bool waits_await_turn(struct command_context *c, enum wait_kind kind)
{
    struct wait_queue *q = c->service->waits;
    struct wait_list *list = &q->lists[kind];
    REQUIRE(c->waits.hold == HOLD_NONE);
    if (kind == WAIT_STRICT && list->has_turn) {
        c->waits.refusal = q->options.strict->refusal;
        if (c->waits.refusal != STRICT_ADMITTED) return false;
        atomic_fetch_add(&turns_of(q, kind)->holders, 1);
    } else if (kind == WAIT_STRICT || !enter_lock(c)) {
        request_turn(q, kind);
        block(c, kind);
        return true;
    }
    c->waits.hold = HOLD_FEED;
    c->waits.held = kind;
    return false;
}

void waits_leave_turn(struct command_context *c)
{
    REQUIRE(c->waits.hold != HOLD_NONE);
    c->waits.hold = HOLD_NONE;
    leave(c->service->waits, c->waits.held);
}

static bool enter_gate(struct wait_queue *q)
{
    const bool has_turn = q->lists[WAIT_GATE].has_turn;
    if (!has_turn && atomic_load(&q->options.strict->is_closed)) return false; /* leaving would step the node */
    const bool has_entered = strict_gate_enter(q->options.strict, has_turn);
    if (!has_entered) leave(q, WAIT_GATE);
    return has_entered;
}

void wait_queue_run_in_gate(struct wait_queue *q, void (*work)(void *context), void *context)
{
    q->deferred = enter_gate(q) ? NULL : work;
    q->deferred_context = context;
    if (q->deferred) {
        request_turn(q, WAIT_GATE);
        return;
    }
    work(context);
    leave(q, WAIT_GATE);
}

bool waits_try_gate(struct command_context *c)
{
    if (!c->waits.is_in_gate) c->waits.is_in_gate = enter_gate(c->service->waits);
    return c->waits.is_in_gate;
}

bool waits_await_gate(struct command_context *c)
{
    struct wait_queue *q = c->service->waits;
    if (waits_try_gate(c)) return false;
    if (c->waits.hold != HOLD_NONE && !q->keeps_lock) {
        REQUIRE(c->waits.held == WAIT_LOCK);
        atomic_fetch_add(&turns_of(q, WAIT_LOCK)->holders, 1);
        q->keeps_lock = true;
    }
    request_turn(q, WAIT_GATE);
    block(c, WAIT_GATE);
    return true;
}

void waits_leave_gate(struct command_context *c)
{
    REQUIRE(c->waits.is_in_gate);
    c->waits.is_in_gate = false;
    leave(c->service->waits, WAIT_GATE);
}

bool waits_await_readers_gate(struct command_context *c)
{
    struct wait_queue *q = c->service->waits;
    if (c->waits.is_in_readers_gate) return false;
    c->waits.is_in_readers_gate = strict_gate_enter_as_reader(q->options.strict, q->lists[WAIT_READERS].has_turn);
    if (c->waits.is_in_readers_gate) return false;
    leave(q, WAIT_READERS);
    request_turn(q, WAIT_READERS);
    block(c, WAIT_READERS);
    return true;
}

void waits_leave_readers_gate(struct command_context *c)
{
    REQUIRE(c->waits.is_in_readers_gate);
    c->waits.is_in_readers_gate = false;
    leave(c->service->waits, WAIT_READERS);
}

/* Turns do not overlap, so any earlier one that a client waits for has ended, and has woken the worker. */
bool waits_await_outcome(struct command_context *c)
{
    struct client_waits *w = &c->waits;
    if (is_reached_or_arm(&c->service->waits->lists[WAIT_OUTCOME], w->last_turn)) return false;
    if (w->outcome.number == 0) enqueue(c, &w->outcome, WAIT_OUTCOME, w->last_turn);
    return true;
}

void waits_drop_outcome(struct command_context *c)
{
    dequeue(&c->waits.outcome);
    c->waits.first_turn = c->waits.last_turn = 0;
    c->waits.was_stopped = false;
}

/* --- Resuming --- */

/* The turn belongs to the worker, so it ends even if its clients have gone or cannot be fed. */
static void resume_turn(struct wait_queue *q, enum wait_kind kind)
{
    struct wait_list *list = &q->lists[kind];
    const uint64_t turn = list->requested;
    if (turn == 0 || !is_reached_or_arm(list, turn)) return;
    list->requested = 0;
    list->has_turn = true;
    const bool has_lock = kind == WAIT_GATE && q->keeps_lock;
    if (has_lock) q->lists[WAIT_LOCK].has_turn = true;
    if (kind == WAIT_GATE && q->deferred) wait_queue_run_in_gate(q, q->deferred, q->deferred_context);
    for (struct client_wait *w; (w = TAILQ_FIRST(&list->waits)) != NULL && w->number == turn;) {
        dequeue(w);
        blocked_complete(&w->context->blocked);
    }
    list->has_turn = false;
    leave(q, kind);
    if (!has_lock) return;
    q->lists[WAIT_LOCK].has_turn = q->keeps_lock = false;
    leave(q, WAIT_LOCK);
}

static void resume_waits(struct wait_queue *q, enum wait_kind kind)
{
    struct wait_list *list = &q->lists[kind];
    for (struct client_wait *w; (w = TAILQ_FIRST(&list->waits)) != NULL && is_reached_or_arm(list, w->number);) {
        if (kind == WAIT_BARRIER || kind == WAIT_CATCH_UP) note_round(q, w);
        dequeue(w);
        (kind == WAIT_OUTCOME ? blocked_wake : blocked_complete)(&w->context->blocked);
    }
}

void wait_queue_resume(struct wait_queue *q)
{
    for (enum wait_kind kind = 0; kind < WAIT_KINDS; kind++) (is_turn(kind) ? resume_turn : resume_waits)(q, kind);
}
