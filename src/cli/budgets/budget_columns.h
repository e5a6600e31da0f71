/* SPDX-License-Identifier: Apache-2.0 */
/* budget_columns: finds the columns of a file of budgets by their titles. A column that is ignored cannot be imported
 * later, so a title that may be meant as a missing column is an error. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_COLUMNS_H
#define QUIPU_CLI_BUDGETS_BUDGET_COLUMNS_H

#include "cli/transfer/columns.h"
#include "cli/transfer/row_table.h"

enum budget_column {
    BUDGET_COLUMN_NAME,
    BUDGET_COLUMN_ALLOWANCE,
    BUDGET_COLUMN_PERIOD,
    BUDGET_COLUMN_ZONE,
    BUDGET_COLUMN_START,
    BUDGET_COLUMN_PERIOD_SPENT,
    BUDGET_COLUMN_BALANCE,
    BUDGET_VALUES, /* the columns above are sent to the node; the others are those of `budget list` */
    BUDGET_COLUMN_NAME_BASE64 = BUDGET_VALUES,
    BUDGET_COLUMN_SPENT,
    BUDGET_COLUMN_HELD,
    BUDGET_COLUMN_AVAILABLE,
    BUDGET_COLUMN_PERIOD_END,
    BUDGET_COLUMN_EXPIRING,
    BUDGET_COLUMN_NEXT_ALLOWANCE,
    BUDGET_COLUMN_UNUSED,
    BUDGET_COLUMNS
};
/* They are also the options of QUIPU.BUDGET IMPORT. */
extern const char *const budget_column_names[BUDGET_VALUES];

struct budget_layout {
    size_t positions[BUDGET_COLUMNS]; /* SIZE_MAX: absent */
};

static inline bool budget_layout_has(const struct budget_layout *layout, enum budget_column column)
{
    return layout->positions[column] != SIZE_MAX;
}

static inline bool budget_layout_has_name(const struct budget_layout *layout)
{
    return budget_layout_has(layout, BUDGET_COLUMN_NAME) || budget_layout_has(layout, BUDGET_COLUMN_NAME_BASE64);
}

/* Of a header or a JSON object. */
struct budget_layout budget_layout_find(struct row_cells row);
/* Refuses repeated and misspelled titles, and warns of other unknown ones unless they are in `warned`. False after
 * input_fail. */
MUST_USE bool budget_layout_check(const struct budget_layout *layout, struct row_cells row, struct input *in,
                                  struct row_table *warned);

#endif
