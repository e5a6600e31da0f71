/* SPDX-License-Identifier: Apache-2.0 */
/* take_over: moves a page of budgets from one home region to another (home.h), in one strict turn. Private to this
 * folder. What a call does depends on the region of the node that runs it:
 *
 *  (1) The old home hands the budgets over. That turn ends its own steps on them, and advances its checkpoint.
 *  (2) With `force`, the new home takes them without a checkpoint. That includes those which were handed over, but
 *      which this node has not received completely. It needs no `force` if the old home has no members.
 *  (3) With `checkpoint`, the new home changes nothing, and only confirms that this node holds that checkpoint.
 *
 * Each call is safe to repeat. */
#ifndef QUIPU_COMMAND_BUDGET_TAKE_OVER_H
#define QUIPU_COMMAND_BUDGET_TAKE_OVER_H

#include "command/budget/run.h"

MUST_USE enum err take_over_run(struct budget_run *r);

#endif
