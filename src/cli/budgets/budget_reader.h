/* SPDX-License-Identifier: Apache-2.0 */
/* budget_reader: fills a budget_table with the rows that transfer/row_reader.h finds in a file. It does no I/O.
 *
 *  (1) It only translates the spellings of files into those of the IMPORT step. The node checks the values.
 *  (2) An invalid row is added as refused, and reading goes on. An invalid title ends the file.
 *  (3) No two rows that are not refused have the same name.
 *  (4) A name that `budget list` has written is read back as it was.
 *  (5) The spending of a period whose `period_end` has passed is left out. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_READER_H
#define QUIPU_CLI_BUDGETS_BUDGET_READER_H

#include "cli/budgets/budget_table.h"
#include "cli/meters/event_time.h"
#include "cli/transfer/cell_value.h"

/* The caller sets the members up to `seed`, and the layout, warn and context of `input`. */
struct budget_reader {
    struct input input;
    struct amount_rules amounts;
    enum date_order date_order;
    int64_t now_ms;
    uint64_t seed; /* random, so that a hash collision does not recur */

    struct budget_table table;
    char failure[INPUT_ERROR_BYTES]; /* why reading has stopped, if input.error is empty */
    bool must_stop;
    struct budget_layout layout;
    uint64_t titles_hash; /* of the last JSON object */
    struct row_table names, unknown_titles;
    struct bytes name; /* of the current row, as far as it is known */
    uint8_t name_room[NAME_BYTES_MAX];
    decimal sums[BUDGET_VALUES];
};

/* Afterwards, r->input is ready for a row_reader. */
void budget_reader_start(struct budget_reader *r);
void budget_reader_release(struct budget_reader *r);

#endif
