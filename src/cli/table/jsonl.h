/* SPDX-License-Identifier: Apache-2.0 */
/* jsonl: parses JSON Lines, one object per row. */
#ifndef QUIPU_CLI_TABLE_JSONL_H
#define QUIPU_CLI_TABLE_JSONL_H

#include "cli/table/table.h"

/* Whether a file that starts with this line is JSON. Names such as {user}:1 also start with a brace. */
bool jsonl_detect(struct bytes line);
/* Whether the line starts with # or two slashes. */
bool jsonl_is_comment(struct bytes line);
/* Whether the text is a JSON object that is meant as a row itself. */
bool jsonl_is_row(struct table *t, struct bytes json);
MUST_USE bool jsonl_read_line(struct table *t, struct bytes line);

#endif
