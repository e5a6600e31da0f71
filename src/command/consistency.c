/* SPDX-License-Identifier: Apache-2.0 */
#include "command/consistency.h"

#include "command/context.h"

void barrier_queue_init(struct barrier_queue *q, struct barrier_rounds *rounds)
{
    *q = (struct barrier_queue){ .rounds = rounds };
    TAILQ_INIT(&q->waits);
}

static void leave_queue(void *handle)
{
    struct barrier_wait *w = handle;
    TAILQ_REMOVE(&w->context->service->barriers->waits, w, entry);
    w->round = 0;
}

void barrier_queue_resume(struct barrier_queue *q)
{
    for (struct barrier_wait *w; (w = TAILQ_FIRST(&q->waits)) != NULL;) {
        if (!barrier_has_ended(q->rounds, w->round)) {
            atomic_store(&q->awaited, w->round);
            if (!barrier_has_ended(q->rounds, w->round)) return;
        }
        w->fell_back = !barrier_is_complete(q->rounds, w->round);
        stats_add(w->context->service->stats, STAT_barrier_fallbacks, w->fell_back);
        leave_queue(w);
        blocked_complete(&w->context->blocked);
    }
}

bool command_needs_barrier(const struct command_context *c)
{
    const struct barrier_queue *q = c->service->barriers;
    return q && !c->barrier.covers_input && !c->is_atomic && !atomic_load(&q->rounds->is_alone);
}

bool command_await_barrier(struct command_context *c)
{
    struct barrier_queue *q = c->service->barriers;
    struct barrier_wait *w = &c->barrier;
    if (!w->covers_input) w->fell_back = false;
    if (!command_needs_barrier(c)) return false;
    w->context = c;
    w->covers_input = true;
    w->round = barrier_request(q->rounds);
    if (TAILQ_EMPTY(&q->waits)) atomic_store(&q->awaited, w->round);
    q->needs_step |= TAILQ_EMPTY(&q->waits) || w->round > q->requested;
    q->requested = w->round;
    TAILQ_INSERT_TAIL(&q->waits, w, entry);
    stats_add(c->service->stats, STAT_barrier_waits, 1);
    blocked_prepare(&c->blocked);
    REQUIRE(blocked_on(&c->blocked, w, leave_queue) == ERR_OK);
    return true;
}

bool consistency_parse(struct bytes text, bool *ret_is_fresh)
{
    const bool is_fresh = bytes_equal_folded(text, "fresh");
    if (!is_fresh && !bytes_equal_folded(text, "local")) return false;
    *ret_is_fresh = is_fresh;
    return true;
}
