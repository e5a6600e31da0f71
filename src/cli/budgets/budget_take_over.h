/* SPDX-License-Identifier: Apache-2.0 */
/* budget_take_over: `quipu budget take-over`, which makes the contacted node's region the home of another's budgets. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_TAKE_OVER_H
#define QUIPU_CLI_BUDGETS_BUDGET_TAKE_OVER_H

#include "cli/options.h"
#include "cli/output.h"

/* Returns the exit status. */
int budget_take_over(const struct options *o, struct output *out);

#endif
