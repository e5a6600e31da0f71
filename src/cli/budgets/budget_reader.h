/* SPDX-License-Identifier: Apache-2.0 */
/* budget_reader: fills a budget_table with the rows of a table (table/table.h).
 *
 *  (1) It only translates the spellings of files into those of the IMPORT step. The node checks the values.
 *  (2) An invalid row is added as refused, and reading goes on. An invalid title ends the file.
 *  (3) No two rows that are not refused have the same name.
 *  (4) A name that `budget list` has written is read back as it was. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_READER_H
#define QUIPU_CLI_BUDGETS_BUDGET_READER_H

#include "cli/budgets/budget_times.h"
#include "node/counters.h"

/* The caller sets the table's options and times.now_ms. */
struct budget_reader {
    struct table table;
    struct budget_times times;
    struct budget_table budgets;
    struct seen names;
    struct bytes name; /* of the current row, as far as it is known */
    uint8_t name_room[NAME_BYTES_MAX];
};

void budget_reader_init(struct budget_reader *r);
void budget_reader_release(struct budget_reader *r);

#endif
