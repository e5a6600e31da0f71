/* SPDX-License-Identifier: Apache-2.0 */
/* plan_steps: the steps `set` and `import`, on the balance of the call's budget. Private to this folder. */
#ifndef QUIPU_COMMAND_BUDGET_PLAN_STEPS_H
#define QUIPU_COMMAND_BUDGET_PLAN_STEPS_H

#include "command/budget/chain.h"

void plan_steps_set(struct balance *b, struct chain *chain);
/* A dry run makes the same checks and returns the same state. The state means nothing if the run has failed. */
enum budget_state plan_steps_import(struct balance *b, struct chain *chain);

#endif
