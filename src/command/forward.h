/* SPDX-License-Identifier: Apache-2.0 */
/* forward: a client's request that a peer may run (node/forward_gate.h). The request is dispatched twice:
 *
 *   NONE --admission--> WANTED --command_forward--> OPEN --admission--> ANSWERED, RETURNED or UNKNOWN
 *
 * In the last two states it is admitted as usual. After UNKNOWN, no error may claim that it has not run. */
#ifndef QUIPU_COMMAND_FORWARD_H
#define QUIPU_COMMAND_FORWARD_H

#include "command/context.h"

/* For admission.c. True: the request is to be forwarded. It has to be the last of the client's input, since a pipeline
 * shares one turn on its own node. */
bool forward_try(struct command_context *c);
/* For admission.c, when the client wakes in the state OPEN. */
void forward_take_outcome(struct command_context *c);

/* In the state WANTED. Takes over the encoded request, and blocks the client. ERR_NOMEM. */
MUST_USE enum err command_forward(struct command_context *c, struct buffer *request);
/* Whether the request has been forwarded, so that it is too late to redirect the client. */
static inline bool command_has_forwarded(const struct command_context *c)
{
    return c->forward.step != NULL;
}
/* Call when the request has its reply. */
void command_end_forward(struct command_context *c);

#endif
