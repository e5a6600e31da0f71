/* SPDX-License-Identifier: Apache-2.0 */
/* totals: finds rows of totals, which would double what the file holds.
 *
 * A customer or a product may be called Total too. So a row is refused only if it has a label of totals and equals the
 * rows above, or those since the last total. Other suspicious rows get a warning. */
#ifndef QUIPU_CLI_TABLE_TOTALS_H
#define QUIPU_CLI_TABLE_TOTALS_H

#include "cli/table/amount.h"
#include "cli/table/table.h"

#define TOTALS_REFUSAL "looks like a sum of other rows; remove it"

/* Total, Subtotal and Grand total are labels of sums. "Acme total" may be one, but so may "Total Energies". */
enum total_label { TOTAL_NONE, TOTAL_IN_NAME, TOTAL_ALONE };
enum total_label totals_label(struct bytes text);

/* Zero-initialize it. */
struct total_candidate {
    enum total_label label;
    struct bytes text;
    decimal amounts[TABLE_SUMS_MAX]; /* one that equals the sum of its column is enough */
    bool is_data;                    /* something else shows that it is no total, so it is never refused */
    uint64_t rows_min;               /* above it, for a refusal */
    const char *remedy;              /* for a refused row that is no total; follows TOTALS_REFUSAL */
};

/* Keeps the clearest label that is not known to be a name. */
void totals_offer_label(const struct table *t, struct total_candidate *row, struct bytes text);
/* Call it for each valid row. False after table_fail. */
MUST_USE bool totals_check(struct table *t, const struct total_candidate *row);
/* For a row that has failed. If it is a total, this replaces t->error, since its empty cells are not the cause. The
 * amounts are read from these cells. Returns false. */
bool totals_explain(struct table *t, struct total_candidate *row, const struct bytes *amounts, size_t count);

#endif
