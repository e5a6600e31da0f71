/* SPDX-License-Identifier: Apache-2.0 */
/* rows: takes the cells that the parsers of all formats have found. It applies headers, sorts a row's cells by column
 * and passes them to the schema. A function that returns false ends the file. */
#ifndef QUIPU_CLI_TABLE_ROWS_H
#define QUIPU_CLI_TABLE_ROWS_H

#include "cli/table/table.h"

bool rows_is_header(const struct table *t, struct cells row);
MUST_USE bool rows_take_header(struct table *t, struct cells row);
/* Instead of a header, if the schema takes pairs. */
void rows_start_pairs(struct table *t);
/* A later row of CSV or TSV, which may be another header. It has no empty cells at its end. */
MUST_USE bool rows_take_cells(struct table *t, struct cells row);
MUST_USE bool rows_take_object(struct table *t, struct cells object);
/* For a row that a parser has rejected with table_fail. */
MUST_USE bool rows_refuse(struct table *t);

/* Whether the line is a Markdown code fence, as around text that was copied from a chat or a page. Warns if so. */
bool rows_skips_fence(struct table *t, struct bytes line);
/* Without its outer spaces, and empty if it stands for an absent value. JSON stays as it is. */
struct bytes rows_clean_cell(const struct table *t, struct bytes text);

#endif
