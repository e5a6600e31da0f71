/* SPDX-License-Identifier: Apache-2.0 */
/* survey: listing and deleting budgets. Both find their keys in the keyspace's index, work in slices, and return
 * ERR_PARTIAL between two. Private to this folder. */
#ifndef QUIPU_COMMAND_BUDGET_SURVEY_H
#define QUIPU_COMMAND_BUDGET_SURVEY_H

#include "command/budget/run.h"

/* A page has the first names after the cursor, which is a name itself, so that any node can continue the list. */
MUST_USE enum err survey_list(struct budget_run *r);
MUST_USE enum err survey_delete(struct budget_run *r);
void survey_free(struct survey *s); /* accepts NULL */

/* Calls `read` in a section that locks only this budget, so that a list keeps no step on another one waiting. If the
 * balance needs all locks, opening it fails, and `read` is called again. Its error becomes that of r. */
typedef void budget_reader(struct budget_run *r, struct bytes name, void *context);
void survey_read_budget(struct budget_run *r, struct bytes name, budget_reader *read, void *context);

#endif
