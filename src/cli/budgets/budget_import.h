/* SPDX-License-Identifier: Apache-2.0 */
/* budget_import: `quipu budget import FILE`. The cluster checks every row before the first one is written. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_IMPORT_H
#define QUIPU_CLI_BUDGETS_BUDGET_IMPORT_H

#include "cli/options.h"
#include "cli/output.h"

/* The first word is "import". Returns the exit status. */
int budget_import(const struct options *o, struct output *out);

#endif
