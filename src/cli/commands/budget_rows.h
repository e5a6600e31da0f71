/* SPDX-License-Identifier: Apache-2.0 */
/* budget_rows: prints budgets, or the history of one, from the objects that /v1/budgets returns. */
#ifndef QUIPU_CLI_COMMANDS_BUDGET_ROWS_H
#define QUIPU_CLI_COMMANDS_BUDGET_ROWS_H

#include "cli/meters/report.h"
#include "command/budget/steps.h"

/* Sorts the rows of a list by name. False if one is malformed, without any output. */
MUST_USE bool budget_rows_print(const struct budget_step *step, const json_t **rows, size_t count,
                                enum report_format format, struct output *out);

#endif
