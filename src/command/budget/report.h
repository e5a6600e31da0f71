/* SPDX-License-Identifier: Apache-2.0 */
/* report: the rows that describe a budget and its history. Private to this folder. */
#ifndef QUIPU_COMMAND_BUDGET_REPORT_H
#define QUIPU_COMMAND_BUDGET_REPORT_H

#include "command/budget/balance.h"

/* These add to the rows of the run's call. */
void report_budget(const struct balance *b, decimal cap);
void report_error(struct budget_call *call, struct bytes name, const char *error);
void report_history(struct budget_run *r, struct bytes name);

#endif
