/* SPDX-License-Identifier: Apache-2.0 */
/* undecided: finds the requests that would read a key whose latest strict write a power loss may have taken
 * (node/undecided_keys.h). A protocol puts the answer into its request_profile, and command_admit refuses them.
 * It also finds those that would read a key of the node's current proposal, which command_admit delays. */
#ifndef QUIPU_COMMAND_UNDECIDED_H
#define QUIPU_COMMAND_UNDECIDED_H

#include "command/context.h"

#define UNDECIDED_DETAIL                                                                                               \
    "this node may have lost a strict write to a key of this request in a power loss, and waits for a majority of "    \
    "the region's voters to recover it; retry, use another node, or start or forget each member that is down"

struct budget_call;

/* Whether any key is undecided, which also applies to a request that can read every key. None is in a strict turn,
 * which begins only after the decision. */
static inline bool command_has_undecided_keys(const struct command_context *c)
{
    const struct wait_queue *q = c->service->waits;
    return q && atomic_load(&q->options.strict->undecided.exist) &&
           !(c->waits.hold != HOLD_NONE && c->waits.held == WAIT_STRICT);
}

/* The names need not be valid. */
bool command_key_is_undecided(const struct command_context *c, struct bytes name);
/* For a step's budgets, limits and meters. */
bool command_budget_is_undecided(const struct command_context *c, const struct budget_call *call);

/* The same two for the current proposal. The client is in the readers' gate (node/strict_gate.h). */
bool command_key_is_proposed(const struct command_context *c, struct bytes name);
bool command_budget_is_proposed(const struct command_context *c, const struct budget_call *call);

#endif
