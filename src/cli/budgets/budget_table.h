/* SPDX-License-Identifier: Apache-2.0 */
/* budget_table: the rows of a file of budgets, with the outcome of each. They stay in memory, so that the rows that are
 * written are those that were checked, also if they come from a pipe. Zero-initialized, it is empty. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_TABLE_H
#define QUIPU_CLI_BUDGETS_BUDGET_TABLE_H

#include "cli/budgets/budget_columns.h"

/* The states of the IMPORT step come first. */
enum import_outcome {
    IMPORT_CREATED,
    IMPORT_UPDATED,
    IMPORT_UNCHANGED,
    IMPORT_UNCREDITED,
    IMPORT_SKIPPED,
    IMPORT_STATES,
    IMPORT_REFUSED = IMPORT_STATES
};
extern const char *const import_state_names[IMPORT_STATES];

/* What a row shows, but a budget that is created from it lacks. */
enum import_loss { LOSS_CAP, LOSS_SCHEDULED, LOSS_SPENT, LOSS_AVAILABLE, LOSS_BALANCE, LOSSES };

struct import_values {
    struct bytes items[BUDGET_VALUES]; /* a missing one is empty */
    /* Only for a row that creates its budget. Either may be empty. */
    struct bytes first_start; /* replaces the start */
    struct bytes obstacle;    /* why it must not */
};

struct import_row {
    uint64_t line;
    size_t values_at, refusal_at; /* in the table's text */
    enum import_outcome outcome;  /* of the last pass that has reached the row */
    uint8_t losses;               /* a bit for each */
    bool exists;                  /* as the check has found, so the row is sent without its first_start */
    bool is_due;                  /* in the current pass */
    bool may_be_written;          /* by an attempt that was not confirmed */
};

struct budget_table {
    struct import_row *rows;
    size_t count;
    struct buffer storage, text; /* of the rows, and of their values and refusals */
};

/* NULL without memory. The row moves when the next is added. */
struct import_row *budget_table_add(struct budget_table *t, uint64_t line, const struct import_values *values);
/* False without memory. */
MUST_USE bool budget_table_refuse(struct budget_table *t, struct import_row *row, const char *reason);
/* These are valid until the table changes. */
struct import_values budget_table_values(const struct budget_table *t, const struct import_row *row);
const char *budget_table_refusal(const struct budget_table *t, const struct import_row *row);
void budget_table_release(struct budget_table *t);

#endif
