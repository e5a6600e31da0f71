/* SPDX-License-Identifier: Apache-2.0 */
#include "command/consistency.h"

#include "command/context.h"

#define FENCE_PAUSE_MS 1000u /* so that a pipeline times out once, and not once per write */

void barrier_queue_init(struct barrier_queue *q, const struct barrier_queue_options *options)
{
    *q = (struct barrier_queue){ .options = *options };
    for (enum wait_kind kind = 0; kind < WAIT_KINDS; kind++) TAILQ_INIT(&q->lists[kind].waits);
    strict_queue_init(&q->strict, options->strict_gate);
}

void barrier_queue_close(struct barrier_queue *q)
{
    if (q->turn > 0) region_lock_cancel(q->options.admission.lock, q->turn);
    q->turn = 0;
    strict_queue_close(&q->strict);
}

static struct barrier_rounds *rounds_of(const struct barrier_queue *q, enum wait_kind kind)
{
    REQUIRE(kind != WAIT_LOCK);
    return kind == WAIT_BARRIER ? q->options.admission.reads : &q->options.admission.catch_up->rounds;
}

static bool has_ended(const struct barrier_queue *q, enum wait_kind kind, uint64_t round)
{
    return kind == WAIT_LOCK ? region_lock_has_begun(q->options.admission.lock, round)
                             : barrier_has_ended(rounds_of(q, kind), round);
}

bool barrier_queue_claim_ended(struct barrier_queue *q)
{
    bool wakes = strict_queue_claim_ended(&q->strict);
    for (enum wait_kind kind = 0; kind < WAIT_KINDS; kind++) {
        const uint64_t round = atomic_load(&q->lists[kind].awaited);
        wakes |= round > 0 && has_ended(q, kind, round) && atomic_exchange(&q->lists[kind].awaited, 0) > 0;
    }
    return wakes;
}

/* --- Waiting --- */

static void leave_queue(void *handle)
{
    struct barrier_wait *w = handle;
    TAILQ_REMOVE(&w->context->service->barriers->lists[w->kind].waits, w, entry);
    w->round = 0;
}

static void join_queue(struct command_context *c, enum wait_kind kind, uint64_t round)
{
    struct barrier_wait *w = &c->barrier;
    w->context = c;
    w->kind = kind;
    w->round = round;
    TAILQ_INSERT_TAIL(&c->service->barriers->lists[kind].waits, w, entry);
    blocked_prepare(&c->blocked);
    REQUIRE(blocked_on(&c->blocked, w, leave_queue) == ERR_OK);
}

static void await_round(struct command_context *c, enum wait_kind kind)
{
    struct barrier_queue *q = c->service->barriers;
    struct wait_list *list = &q->lists[kind];
    const uint64_t round = barrier_request(rounds_of(q, kind));
    if (TAILQ_EMPTY(&list->waits)) atomic_store(&list->awaited, round);
    q->needs_step |= TAILQ_EMPTY(&list->waits) || round > list->requested;
    list->requested = round;
    join_queue(c, kind, round);
}

/* A thread that saw an earlier round end may have claimed this round's wakeup, so the worker asks for it again. */
static bool has_ended_or_rearm(struct barrier_queue *q, enum wait_kind kind, uint64_t round)
{
    if (has_ended(q, kind, round)) return true;
    atomic_store(&q->lists[kind].awaited, round);
    return has_ended(q, kind, round);
}

static void resume_rounds(struct barrier_queue *q, enum wait_kind kind)
{
    struct wait_list *list = &q->lists[kind];
    for (struct barrier_wait *w; (w = TAILQ_FIRST(&list->waits)) != NULL;) {
        if (!has_ended_or_rearm(q, kind, w->round)) return;
        const bool is_complete = barrier_is_complete(rounds_of(q, kind), w->round);
        if (kind == WAIT_BARRIER) {
            w->fell_back = !is_complete;
            stats_add(w->context->service->stats, STAT_barrier_fallbacks, w->fell_back);
        } else if (!is_complete) {
            w->fence_wait_ms = q->options.now_ms() + FENCE_PAUSE_MS;
        }
        leave_queue(w);
        blocked_complete(&w->context->blocked);
    }
}

/* The turn belongs to the worker, so it ends even if its clients have gone or cannot be fed. */
static void resume_turn(struct barrier_queue *q)
{
    const uint64_t turn = q->turn;
    if (turn == 0 || !has_ended_or_rearm(q, WAIT_LOCK, turn)) return;
    q->turn = 0;
    q->has_turn = true;
    for (struct barrier_wait *w; (w = TAILQ_FIRST(&q->lists[WAIT_LOCK].waits)) != NULL && w->round == turn;) {
        leave_queue(w);
        blocked_complete(&w->context->blocked);
    }
    q->has_turn = false;
    q->needs_step |= region_lock_leave(q->options.admission.lock);
}

void barrier_queue_resume(struct barrier_queue *q)
{
    resume_turn(q);
    q->needs_step |= strict_queue_resume(&q->strict);
    resume_rounds(q, WAIT_BARRIER);
    resume_rounds(q, WAIT_CATCH_UP);
}

static bool may_wait_for_peers(const struct command_context *c)
{
    const struct barrier_queue *q = c->service->barriers;
    return q && !c->is_atomic && !atomic_load(&q->options.admission.reads->is_alone);
}

/* --- The read barrier --- */

bool command_needs_barrier(const struct command_context *c)
{
    return !c->barrier.covers_input && c->barrier.hold == HOLD_NONE && may_wait_for_peers(c);
}

bool command_await_barrier(struct command_context *c)
{
    struct barrier_wait *w = &c->barrier;
    if (!w->covers_input) w->fell_back = false;
    if (!command_needs_barrier(c)) return false;
    w->covers_input = true;
    stats_add(c->service->stats, STAT_barrier_waits, 1);
    await_round(c, WAIT_BARRIER);
    return true;
}

/* --- The region lock --- */

void command_end_feed(struct command_context *c, bool has_slices_left)
{
    struct barrier_queue *q = c->service->barriers;
    if (c->barrier.hold == HOLD_NONE) return;
    c->barrier.hold = has_slices_left ? HOLD_SLICES : HOLD_NONE;
    if (has_slices_left) return;
    if (c->strict.is_holder)
        strict_leave_turn(c);
    else
        q->needs_step |= region_lock_leave(q->options.admission.lock);
}

static bool await_lock(struct command_context *c)
{
    struct barrier_queue *q = c->service->barriers;
    struct barrier_wait *w = &c->barrier;
    if (w->hold == HOLD_FEED) return false;
    command_end_feed(c, false);
    w->fell_back = false;
    if (!may_wait_for_peers(c)) return false;
    struct region_lock *lock = q->options.admission.lock;
    if (region_lock_enter(lock, q->options.now_ms(), q->has_turn)) {
        w->hold = HOLD_FEED;
        w->fell_back = atomic_load(&lock->is_partial);
        stats_add(c->service->stats, STAT_lock_fallbacks, w->fell_back);
        return false;
    }
    q->needs_step |= region_lock_leave(lock);
    if (q->turn == 0) {
        q->turn = region_lock_request(lock);
        atomic_store(&q->lists[WAIT_LOCK].awaited, q->turn);
        q->needs_step = true;
    }
    stats_add(c->service->stats, STAT_lock_waits, 1);
    join_queue(c, WAIT_LOCK, q->turn);
    return true;
}

static bool await_strict(struct command_context *c)
{
    struct barrier_wait *w = &c->barrier;
    c->strict.refusal = STRICT_ADMITTED;
    w->fell_back = false;
    if (!c->service->barriers) return false;
    if (w->hold != HOLD_FEED || !c->strict.is_holder) {
        command_end_feed(c, false);
        if (strict_await_turn(c)) return true;
        if (!c->strict.is_holder) return false;
        w->hold = HOLD_FEED;
    }
    strict_note_command(c);
    return false;
}

/* A command that has begun has to finish, with a majority or without. */
static bool await_strict_slice(struct command_context *c)
{
    if (c->barrier.hold != HOLD_NONE || c->strict.ran_unadmitted || !strict_holds_replies(&c->strict)) return false;
    if (c->strict.for_turn.turn > 0 || await_strict(c)) return true;
    c->strict.ran_unadmitted = c->strict.refusal != STRICT_ADMITTED;
    c->strict.refusal = STRICT_ADMITTED;
    return false;
}

bool command_await_level(struct command_context *c, enum consistency level)
{
    if (level == CONSISTENCY_STRICT) return await_strict(c);
    return level == CONSISTENCY_EXACT ? await_lock(c) : level == CONSISTENCY_FRESH && command_await_barrier(c);
}

bool command_await_slice(struct command_context *c, enum consistency level)
{
    if (level == CONSISTENCY_STRICT) return await_strict_slice(c);
    if (level != CONSISTENCY_EXACT || c->barrier.hold != HOLD_NONE) return false;
    return c->barrier.round > 0 || await_lock(c);
}

/* --- Stalls, restarts and fences --- */

bool command_await_catch_up(struct command_context *c)
{
    const struct barrier_queue *q = c->service->barriers;
    if (c->barrier.hold == HOLD_FEED || !may_wait_for_peers(c)) return false;
    if (!catch_up_is_needed(q->options.admission.catch_up, q->options.now_ms())) return false;
    stats_add(c->service->stats, STAT_catch_up_waits, 1);
    await_round(c, WAIT_CATCH_UP);
    return true;
}

bool command_await_unfenced(struct command_context *c)
{
    const struct barrier_queue *q = c->service->barriers;
    if (!q || c->is_atomic || q->options.now_ms() < c->barrier.fence_wait_ms) return false;
    await_round(c, WAIT_CATCH_UP);
    return true;
}

bool command_client_has_closed(const struct command_context *c)
{
    return c->service->barriers && c->service->barriers->options.is_closed(c->blocked.wake_context);
}
