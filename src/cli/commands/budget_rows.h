/* SPDX-License-Identifier: Apache-2.0 */
/* budget_rows: prints budgets, or the history of one, from the objects that /v1/budgets returns. */
#ifndef QUIPU_CLI_COMMANDS_BUDGET_ROWS_H
#define QUIPU_CLI_COMMANDS_BUDGET_ROWS_H

#include "cli/meters/report.h"
#include "command/budget/steps.h"

/* Appends a row as json_rows_split does. */
void budget_rows_add(struct buffer *rows, const json_t *row);
/* Sorts the rows of a list by name. False if one is malformed, without any output. */
MUST_USE bool budget_rows_print(const struct budget_step *step, struct bytes rows, enum report_format format,
                                struct output *out);
/* Prints a message for each budget that the node cannot read. Returns whether there is one. */
bool budget_rows_report_errors(struct bytes rows, const struct output *out);

#endif
