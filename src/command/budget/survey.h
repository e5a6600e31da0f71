/* SPDX-License-Identifier: Apache-2.0 */
/* survey: listing and deleting budgets. Both scan all collections, in slices, and return ERR_PARTIAL between two.
 * Private to this folder. */
#ifndef QUIPU_COMMAND_BUDGET_SURVEY_H
#define QUIPU_COMMAND_BUDGET_SURVEY_H

#include "command/budget/run.h"

/* A page has the first names after the cursor, which is a name itself, so that any node can continue the list. */
MUST_USE enum err survey_list(struct budget_run *r);
MUST_USE enum err survey_delete(struct budget_run *r);
void survey_free(struct survey *s); /* accepts NULL */

#endif
