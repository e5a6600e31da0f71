/* SPDX-License-Identifier: Apache-2.0 */
/* spending: the steps that have an id, from `reserve` to `revoke`. Private to this folder. */
#ifndef QUIPU_COMMAND_BUDGET_SPENDING_H
#define QUIPU_COMMAND_BUDGET_SPENDING_H

#include "command/budget/run.h"

MUST_USE enum err spending_run(struct budget_run *r);
/* For a step that stores an allowance or an expiring top-up, or depends on them. Fails unless that is safe. */
void spending_require_terms(struct budget_run *r);

#endif
