/* SPDX-License-Identifier: Apache-2.0 */
#include "command/forward.h"

static struct forward_gate *gate_of(const struct command_context *c)
{
    return &c->service->waits->options.strict->forwarding;
}

struct forward_origin command_origin(const struct command_context *c)
{
    return gate_of(c)->origin;
}

bool command_has_runner(const struct command_context *c)
{
    return c->service->waits && waits_now_ms(c) < atomic_load(&gate_of(c)->offer_until_ms);
}

bool command_may_forward(const struct command_context *c)
{
    const struct wait_queue *q = c->service->waits;
    if (!q || c->forward.state != FORWARD_NONE || c->claim.state != CLAIM_NONE) return false;
    if (q->lists[WAIT_STRICT].has_turn || c->waits.first_turn > 0) return false;
    return command_has_runner(c);
}

bool forward_try(struct command_context *c)
{
    if (!command_may_forward(c)) return false;
    c->forward.state = FORWARD_WANTED;
    c->waits.fell_back = false;
    return true;
}

/* The pipeline of the client's next follower. */
static uint64_t pipeline_of(const struct client_forward *f)
{
    return f->last->pipeline > 0 ? f->last->pipeline : f->last->number;
}

static enum err submit(struct command_context *c, struct buffer *request, bool writes)
{
    struct client_forward *f = &c->forward;
    struct forwarded_step *step = request->failed ? NULL : mem_alloc(sizeof *step);
    if (!step) {
        buffer_release(request);
        return ERR_NOMEM;
    }
    *step = (struct forwarded_step){ .pipeline = f->step ? pipeline_of(f) : 0,
                                     .writes = writes,
                                     .owners = 2,
                                     .state = FORWARD_OPEN,
                                     .submitted_ms = waits_now_ms(c),
                                     .request = *request };
    *(f->step ? &f->last->follower : &f->step) = step;
    f->last = step;
    f->count++;
    forward_gate_submit(gate_of(c), step);
    c->service->waits->needs_step = true;
    return ERR_OK;
}

enum err command_forward(struct command_context *c, struct buffer *request, bool writes)
{
    REQUIRE(c->forward.state == FORWARD_WANTED);
    const enum err err = submit(c, request, writes);
    if (err != ERR_OK) return err;
    c->forward.state = FORWARD_OPEN;
    waits_await_forwarded(c, c->forward.step->number);
    return ERR_OK;
}

/* A follower skips admission, so the state of the node and of the input must be as for an ordinary request. */
bool command_may_forward_ahead(const struct command_context *c)
{
    const struct client_forward *f = &c->forward;
    if (f->state != FORWARD_OPEN || f->count >= PIPELINE_STEPS_MAX || c->service->input != INPUT_TIMELY) return false;
    return command_has_runner(c) && !pipeline_is_broken(pipeline_of(f), atomic_load(&gate_of(c)->broken));
}

enum err command_forward_ahead(struct command_context *c, struct buffer *request, bool writes)
{
    REQUIRE(c->forward.state == FORWARD_OPEN);
    return submit(c, request, writes);
}

bool forward_take_outcome(struct command_context *c)
{
    struct client_forward *f = &c->forward;
    REQUIRE(c->waits.request.number == 0);
    const uint64_t ended = atomic_load(&gate_of(c)->ended);
    const bool runs_here = f->step->number <= ended && f->step->state != FORWARD_ANSWERED;
    const uint64_t awaited = runs_here ? f->last->number : f->step->number; /* rule (2) */
    if (awaited > ended) {
        waits_await_forwarded(c, awaited);
        return false;
    }
    f->state = runs_here && !f->step->writes ? FORWARD_RETURNED : f->step->state;
    c->has_peer_writes |= f->step->writes && f->state != FORWARD_RETURNED;
    stats_add(c->service->stats, runs_here ? STAT_steps_recalled : STAT_steps_forwarded, 1);
    return true;
}

void command_end_forward(struct command_context *c)
{
    struct client_forward *f = &c->forward;
    struct forwarded_step *follower = f->step ? f->step->follower : NULL;
    forwarded_step_drop(f->step);
    *f = follower ? (struct client_forward){ FORWARD_OPEN, follower, f->last, f->count - 1 }
                  : (struct client_forward){ 0 };
}

void command_drop_forwarded(struct command_context *c)
{
    while (c->forward.state != FORWARD_NONE) command_end_forward(c);
}
