/* SPDX-License-Identifier: Apache-2.0 */
#include "command/strict.h"

#include "command/context.h"

void strict_queue_init(struct strict_queue *q, struct strict_gate *gate)
{
    q->gate = gate;
    TAILQ_INIT(&q->for_turn);
    TAILQ_INIT(&q->for_outcome);
}

void strict_queue_close(struct strict_queue *q)
{
    if (q->turn > 0) strict_gate_cancel(q->gate, q->turn);
    q->turn = 0;
}

static bool claim(atomic_uint_fast64_t *awaited, const atomic_uint_fast64_t *reached)
{
    const uint64_t turn = atomic_load(awaited);
    return turn > 0 && atomic_load(reached) >= turn && atomic_exchange(awaited, 0) > 0;
}

bool strict_queue_claim_ended(struct strict_queue *q)
{
    if (!q->gate) return false;
    const bool has_begun = claim(&q->awaited_begin, &q->gate->begun);
    return claim(&q->awaited_end, &q->gate->ended) || has_begun;
}

/* If the turn is not reached yet, the step that reaches it wakes the worker. */
static bool is_reached_or_arm(atomic_uint_fast64_t *awaited, const atomic_uint_fast64_t *reached, uint64_t turn)
{
    if (atomic_load(reached) >= turn) return true;
    atomic_store(awaited, turn);
    return atomic_load(reached) >= turn;
}

static struct strict_queue *queue_of(const struct command_context *c)
{
    return &c->service->barriers->strict;
}

static void join(struct strict_waits *list, struct strict_wait *w, struct command_context *c, uint64_t turn)
{
    *w = (struct strict_wait){ .context = c, .turn = turn };
    TAILQ_INSERT_TAIL(list, w, entry);
}

static void unlink_wait(struct strict_waits *list, struct strict_wait *w)
{
    if (w->turn > 0) TAILQ_REMOVE(list, w, entry);
    w->turn = 0;
}

bool strict_queue_resume(struct strict_queue *q)
{
    for (struct strict_wait *w; (w = TAILQ_FIRST(&q->for_outcome)) != NULL;) {
        if (!is_reached_or_arm(&q->awaited_end, &q->gate->ended, w->turn)) break;
        unlink_wait(&q->for_outcome, w);
        blocked_wake(&w->context->blocked);
    }
    if (q->turn == 0 || !is_reached_or_arm(&q->awaited_begin, &q->gate->begun, q->turn)) return false;
    q->turn = 0;
    q->has_turn = true;
    for (struct strict_wait *w; (w = TAILQ_FIRST(&q->for_turn)) != NULL;) {
        unlink_wait(&q->for_turn, w);
        blocked_complete(&w->context->blocked);
    }
    q->has_turn = false;
    return strict_gate_leave(q->gate);
}

/* --- Turns --- */

static void cancel_turn_wait(void *handle)
{
    struct strict_wait *w = handle;
    unlink_wait(&queue_of(w->context)->for_turn, w);
}

bool strict_await_turn(struct command_context *c)
{
    struct strict_queue *q = queue_of(c);
    if (q->has_turn) {
        c->strict.refusal = q->gate->refusal;
        c->strict.is_holder = c->strict.refusal == STRICT_ADMITTED;
        if (c->strict.is_holder) strict_gate_share(q->gate);
        return false;
    }
    if (q->turn == 0) {
        q->turn = strict_gate_request(q->gate);
        atomic_store(&q->awaited_begin, q->turn);
        c->service->barriers->needs_step = true;
    }
    join(&q->for_turn, &c->strict.for_turn, c, q->turn);
    blocked_prepare(&c->blocked);
    REQUIRE(blocked_on(&c->blocked, &c->strict.for_turn, cancel_turn_wait) == ERR_OK);
    return true;
}

void strict_note_command(struct command_context *c)
{
    REQUIRE(c->strict.is_holder);
    c->strict.last_turn = atomic_load(&queue_of(c)->gate->begun);
    if (c->strict.first_turn == 0) c->strict.first_turn = c->strict.last_turn;
}

void strict_leave_turn(struct command_context *c)
{
    c->strict.is_holder = false;
    c->service->barriers->needs_step |= strict_gate_leave(queue_of(c)->gate);
}

/* --- Outcomes --- */

enum strict_outcome strict_take_outcome(struct command_context *c)
{
    struct strict_queue *q = queue_of(c);
    struct strict_client *s = &c->strict;
    /* Turns do not overlap, so any earlier one that a client waits for has ended, and has woken the worker. */
    if (!is_reached_or_arm(&q->awaited_end, &q->gate->ended, s->last_turn)) {
        if (s->for_outcome.turn == 0) join(&q->for_outcome, &s->for_outcome, c, s->last_turn);
        return STRICT_PENDING;
    }
    const bool is_confirmed = strict_gate_is_confirmed(q->gate, s->first_turn) && !s->ran_unadmitted;
    strict_drop_outcome(c);
    return is_confirmed ? STRICT_CONFIRMED : STRICT_UNCONFIRMED;
}

void strict_drop_outcome(struct command_context *c)
{
    struct strict_client *s = &c->strict;
    if (s->for_outcome.turn > 0) unlink_wait(&queue_of(c)->for_outcome, &s->for_outcome);
    s->first_turn = s->last_turn = 0;
    s->ran_unadmitted = false;
}

const char *strict_refusal_text(enum strict_refusal refusal)
{
    static const char *const texts[] = {
        [STRICT_NO_MAJORITY] = "NOREPLICAS no majority of the region's members answers; the command has not run",
        [STRICT_NOT_ENROLLED] = "NOREPLICAS this node has yet to catch up with enough members, or in a new cluster "
                                "with all of --peers; the command has not run",
        [STRICT_BEHIND] =
            "NOREPLICAS this node is still catching up, or its disk is full or stuck; the command has not run",
        [STRICT_UNSUPPORTED] = "NOREPLICAS strict needs release 0.5.0 or later with --reclaim on, on all members of "
                               "the region; the command has not run",
    };
    REQUIRE(refusal != STRICT_ADMITTED);
    return texts[refusal];
}
