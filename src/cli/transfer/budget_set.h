/* SPDX-License-Identifier: Apache-2.0 */
/* budget_set: sorts rows that come in any order into whole budgets, by the rules of command/budget_guard.h. Only the
 * end of the input shows whether NAME:spent is an ordinary key, so it holds all rows with such names in memory. */
#ifndef QUIPU_CLI_TRANSFER_BUDGET_SET_H
#define QUIPU_CLI_TRANSFER_BUDGET_SET_H

#include "cli/table/seen.h"
#include "cli/transfer/whole_budget.h"

/* What the options say of a row on its own. */
enum row_choice { ROW_SELECTED, ROW_UNSELECTED, ROW_SKIPPED };

/* Starts as zeroes, except for the options. */
struct budget_set {
    const char *match;
    data_types types;

    uint64_t first_line; /* of the rows that are held; after a visit, of those of budgets. 0: none */
    struct seen names;   /* a number for each budget, and the keys that have a request's fields */
    uint32_t count;      /* of the budgets */
    struct buffer rows, index;
};

/* Whether the row has the name and the type of a budget's key. */
bool budget_set_wants(const struct row *row);
/* Takes a row that it wants. */
void budget_set_add(struct budget_set *set, const struct row *row, enum row_choice choice);
/* Treats the name as that of a budget, although it may have no mark. */
void budget_set_declare(struct budget_set *set, uint32_t db, struct bytes name);

/* The rest is for after the last row. */

bool budget_set_has(const struct budget_set *set, uint32_t db, struct bytes name);
/* The budget that the row belongs to, as a view of its name; empty for an ordinary key. */
struct bytes budget_set_owner(const struct budget_set *set, const struct row *row);

enum budget_defect {
    BUDGET_PARTLY_SELECTED, /* by the options */
    BUDGET_INCOMPLETE,      /* or invalid, in the input */
};

struct budget_visitor {
    row_consumer *ordinary; /* gets the selected rows that belong to no budget, before any budget; may be NULL */
    budget_consumer *whole;
    bool (*defective)(void *context, struct bytes name, enum budget_defect defect, const char *reason);
    void *context;
};
/* Leaves out the budgets of which the options select nothing. ERR_CLOSED: a callback has returned false. ERR_NOMEM. */
MUST_USE enum err budget_set_visit(struct budget_set *set, const struct budget_visitor *visitor);
void budget_set_release(struct budget_set *set);

#endif
