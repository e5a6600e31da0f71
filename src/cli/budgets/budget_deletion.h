/* SPDX-License-Identifier: Apache-2.0 */
/* budget_deletion: `quipu budget delete --match PATTERN`. It lists a page of each shard's budgets, deletes those, and
 * prints their names before it lists the next page. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_DELETION_H
#define QUIPU_CLI_BUDGETS_BUDGET_DELETION_H

#include "cli/options.h"
#include "cli/output.h"

/* The first word is "delete", and --match is given. Returns the exit status. */
int budget_delete_matching(const struct options *o, struct output *out);

#endif
