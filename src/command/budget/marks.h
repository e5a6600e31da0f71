/* SPDX-License-Identifier: Apache-2.0 */
/* marks: keeps the steps of a forwarded pipeline in order when their origin runs them again (node/step_marks.h).
 *
 * A step that has left a record is then a replay. A read or a refusal has left none and runs afresh, so it would see
 * the later steps of its own pipeline: a refused charge could succeed after the top-up that followed it. So the runner
 * returns those later steps, and the origin runs them once the earlier one has its reply.
 *
 *  (1) A step without a record marks its budgets and limits.
 *  (2) Every step marks its id, because the reply to a replay depends on the later steps of the same request.
 *  (3) A follower must not take effect if one of its budgets or limits, or its id, is marked. It may still be refused,
 *      so a customer who keeps retrying without credit sends no steps back to the origin. */
#ifndef QUIPU_COMMAND_BUDGET_MARKS_H
#define QUIPU_COMMAND_BUDGET_MARKS_H

#include "command/budget/call.h"

/* Both require call->marks. */

/* After the step has run. */
void marks_add(const struct command_context *c, const struct budget_call *call);
/* Rule (3). The call has all its budgets, also those of a reservation that the client has left out. */
bool marks_forbid(const struct command_context *c, const struct budget_call *call);

#endif
