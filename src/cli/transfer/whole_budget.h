/* SPDX-License-Identifier: Apache-2.0 */
/* whole budget: all rows of one budget, which import and export move together or not at all.
 *
 *   file --> budget_set ------+                   +--> budget_writer --> node
 *                             +-- whole budgets --+
 *   node --> budget_reader ---+                   +--> rows --> file
 *
 * In a file, a budget is the rows of its keys. An export writes their number first, as a field of NAME:sums that is not
 * stored. So an import notices a budget that has lost rows, as when the export was killed. */
#ifndef QUIPU_CLI_TRANSFER_WHOLE_BUDGET_H
#define QUIPU_CLI_TRANSFER_WHOLE_BUDGET_H

#include "cli/transfer/row.h"
#include "command/budget/dump_row.h"

#define BUDGET_ROWS_FIELD "exported_rows"
#define BUDGET_SELECTION_ADVICE "to select a budget, pass its name in --match, and hash among any --types"

/* Starts as zeroes. */
struct whole_budget {
    uint32_t db;
    struct bytes name;
    struct buffer rows; /* dump rows */
    uint64_t count;
    bool is_marked;        /* false only for what the script has stored of a budget that has had nothing but costs */
    struct buffer version; /* that row, until whole_budget_end puts it last, where RESTORE needs it */
};

/* The budget is valid during the call. False stops the producer; the consumer reports the reason. */
typedef bool budget_consumer(void *context, const struct whole_budget *budget);

/* Empties the budget, and keeps its memory. It borrows the name. */
void whole_budget_begin(struct whole_budget *b, uint32_t db, struct bytes name);
void whole_budget_add(struct whole_budget *b, const struct dump_row *row);
/* False without memory. */
MUST_USE bool whole_budget_end(struct whole_budget *b);
void whole_budget_release(struct whole_budget *b);
/* Passes it on as the rows of a file. */
MUST_USE bool whole_budget_emit(const struct whole_budget *b, row_consumer *consume, void *context);

/* Whether the options select a budget: as the hash NAME:sums, or by its name. NULL and 0 stand for no option. */
bool budget_is_selected(const char *match, data_types types, struct bytes name);
bool budget_has_tag(struct bytes name);
bool budget_part_has_type(enum budget_part part, enum data_type type);
/* For the lists in command/budget_guard.h. */
bool field_is_among(struct bytes field, const char *const *names);
/* Whether it is the row with which an export begins a budget. */
bool row_counts_budget(const struct row *row);

#endif
