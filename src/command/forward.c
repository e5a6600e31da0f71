/* SPDX-License-Identifier: Apache-2.0 */
#include "command/forward.h"

bool forward_try(struct command_context *c)
{
    const struct wait_queue *q = c->service->waits;
    if (!q || c->forward.state != FORWARD_NONE || c->claim.state != CLAIM_NONE) return false;
    if (q->lists[WAIT_STRICT].has_turn || c->waits.first_turn > 0) return false;
    if (waits_now_ms(c) >= atomic_load(&q->options.strict->forwarding.offer_until_ms)) return false;
    c->forward.state = FORWARD_WANTED;
    c->waits.fell_back = false;
    return true;
}

enum err command_forward(struct command_context *c, struct buffer *request)
{
    REQUIRE(c->forward.state == FORWARD_WANTED);
    struct forwarded_step *step = request->failed ? NULL : mem_alloc(sizeof *step);
    if (!step) {
        buffer_release(request);
        return ERR_NOMEM;
    }
    *step = (struct forwarded_step){
        .owners = 2, .state = FORWARD_OPEN, .submitted_ms = waits_now_ms(c), .request = *request
    };
    c->forward.state = FORWARD_OPEN;
    c->forward.step = step;
    waits_await_forwarded(c, step);
    return ERR_OK;
}

void forward_take_outcome(struct command_context *c)
{
    REQUIRE(c->waits.request.number == 0);
    c->forward.state = c->forward.step->state;
    c->has_peer_writes |= c->forward.state != FORWARD_RETURNED;
    stats_add(c->service->stats, c->forward.state == FORWARD_ANSWERED ? STAT_steps_forwarded : STAT_steps_recalled, 1);
}

void command_end_forward(struct command_context *c)
{
    forwarded_step_drop(c->forward.step);
    c->forward = (struct client_forward){ 0 };
}
