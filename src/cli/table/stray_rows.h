/* SPDX-License-Identifier: Apache-2.0 */
/* stray_rows: rows of CSV and TSV that are not data, such as rulers, units and notes. They are recognized only after
 * they have failed, so a wrong guess loses no row. */
#ifndef QUIPU_CLI_TABLE_STRAY_ROWS_H
#define QUIPU_CLI_TABLE_STRAY_ROWS_H

#include "cli/table/table.h"

/* If the current row is one, this replaces the advice in t->error, which would mislead. */
void stray_rows_explain(struct table *t);

#endif
