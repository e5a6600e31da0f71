/* SPDX-License-Identifier: Apache-2.0 */
/* budget_columns: the columns of `quipu budget import`. A column that is ignored cannot be imported later, so a title
 * that may be meant as a missing column is an error. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_COLUMNS_H
#define QUIPU_CLI_BUDGETS_BUDGET_COLUMNS_H

#include "cli/table/table.h"

enum budget_column {
    BUDGET_COLUMN_NAME,
    BUDGET_COLUMN_ALLOWANCE,
    BUDGET_COLUMN_PERIOD,
    BUDGET_COLUMN_ZONE,
    BUDGET_COLUMN_START,
    BUDGET_COLUMN_PERIOD_SPENT,
    BUDGET_COLUMN_BALANCE,
    BUDGET_COLUMN_EXPIRING,
    BUDGET_COLUMN_EXPIRES_AT,
    BUDGET_VALUES, /* the columns above are sent to the node, and their names are the options of QUIPU.BUDGET IMPORT */
    BUDGET_COLUMN_NAME_BASE64 = BUDGET_VALUES,
    BUDGET_COLUMN_PERIOD_START,
    BUDGET_COLUMN_PERIOD_END,
    BUDGET_COLUMN_SPENT, /* from here on, those of `budget list` that cannot be imported */
    BUDGET_COLUMN_HELD,
    BUDGET_COLUMN_AVAILABLE,
    BUDGET_COLUMN_CAP,
    BUDGET_COLUMN_CARRIED,
    BUDGET_COLUMN_ALLOWANCE_LEFT,
    BUDGET_COLUMN_NEXT_ALLOWANCE,
    BUDGET_COLUMN_UNUSED,
    BUDGET_COLUMNS
};
extern const struct column budget_columns[BUDGET_COLUMNS];

/* Refuses misspelled titles in t->row. */
MUST_USE bool budget_columns_check(struct table *t);

#endif
