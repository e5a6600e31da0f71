/* SPDX-License-Identifier: Apache-2.0 */
/* import_pass: sends the rows of a budget_table as IMPORT steps. A row that is unchanged when it is resent keeps the
 * outcome of its check, because the earlier attempt has written it. */
#ifndef QUIPU_CLI_BUDGETS_IMPORT_PASS_H
#define QUIPU_CLI_BUDGETS_IMPORT_PASS_H

#include "cli/budgets/budget_sender.h"
#include "cli/budgets/budget_table.h"

/* The caller sets the first two members, and zeroes the rest. */
struct import_pass {
    struct budget_table *table;
    bool writes;
    size_t rows_passed; /* at the start of the table */
    size_t batch_rows;  /* that follow those */
};

/* Sets the outcome of each row that is not refused yet. False after a message. */
MUST_USE bool import_pass_run(struct import_pass *pass, struct budget_sender *s);

#endif
