/* SPDX-License-Identifier: Apache-2.0 */
/* csv_text: writes users' text into the CSV of every command, so that a spreadsheet keeps it as text. Quotes do not
 * ensure that, so a text that a spreadsheet would evaluate or convert starts with an apostrophe, its guard. */
#ifndef QUIPU_CLI_TABLE_CSV_TEXT_H
#define QUIPU_CLI_TABLE_CSV_TEXT_H

#include "base/bytes.h"

/* Whether a spreadsheet could evaluate the text, once leading apostrophes and spaces are removed. */
bool csv_text_is_formula(struct bytes text);
/* Whether it is a formula, or a spreadsheet would turn it into a number, a date or a boolean. The text may start with
 * apostrophes, so that a reader can tell those from a guard. */
bool csv_text_needs_guard(struct bytes text);
/* Writes a quoted cell. If the text has unprintable characters, it is escaped as by text_show. */
void csv_text_write(struct buffer *out, struct bytes text);

#endif
