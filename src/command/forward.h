/* SPDX-License-Identifier: Apache-2.0 */
/* forward: a client's request that a peer may run (node/forward_gate.h). The request is dispatched twice:
 *
 *   NONE --admission--> WANTED --command_forward--> OPEN --admission--> ANSWERED, RETURNED or UNKNOWN
 *
 * In the last two states it is admitted as usual. After UNKNOWN, no error may claim that it has not run.
 *
 * While it is OPEN, the protocol may forward the client's next requests too, as followers. Each of those is dispatched
 * in its turn, and starts in the state OPEN.
 *
 *  (1) The protocol must dispatch every follower, unless the client has gone.
 *  (2) A request runs on this node only once all its followers have ended, so that they can share its turn. */
#ifndef QUIPU_COMMAND_FORWARD_H
#define QUIPU_COMMAND_FORWARD_H

#include "command/context.h"

#define PIPELINE_STEPS_MAX 128u /* open at once. A longer pipeline gains more from a turn on its own node */

/* This node, as the origin of its clients' steps. It must have a wait queue. */
struct forward_origin command_origin(const struct command_context *c);
/* Whether a peer is expected to take a step. */
bool command_has_runner(const struct command_context *c);
/* Whether a new request could be forwarded. */
bool command_may_forward(const struct command_context *c);
/* For admission.c. True: the request is to be forwarded. */
bool forward_try(struct command_context *c);
/* For admission.c, in the state OPEN. False: there is no outcome yet, and the client is blocked. */
bool forward_take_outcome(struct command_context *c);

/* In the state WANTED. Takes over the encoded request, and blocks the client. ERR_NOMEM. */
MUST_USE enum err command_forward(struct command_context *c, struct buffer *request, bool writes);
/* Whether the request after those that are forwarded may be forwarded now. */
bool command_may_forward_ahead(const struct command_context *c);
/* Then: takes over that encoded request. ERR_NOMEM. */
MUST_USE enum err command_forward_ahead(struct command_context *c, struct buffer *request, bool writes);

/* Whether the request has been forwarded, so that it is too late to redirect the client. */
static inline bool command_has_forwarded(const struct command_context *c)
{
    return c->forward.step != NULL;
}
/* Call when the request has its reply. Its first follower becomes the current request. */
void command_end_forward(struct command_context *c);
/* The same for it and all its followers. */
void command_drop_forwarded(struct command_context *c);

#endif
