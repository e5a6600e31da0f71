/* SPDX-License-Identifier: Apache-2.0 */
/* dump row: the unit in which a budget is exported and imported. It is the value of NAME:spent, or one member of
 * another key. QUIPU.BUDGET DUMP and RESTORE carry a row as four strings, and both sides keep rows in a buffer. */
#ifndef QUIPU_COMMAND_BUDGET_DUMP_ROW_H
#define QUIPU_COMMAND_BUDGET_DUMP_ROW_H

#include "node/budgets.h"

#define DUMP_ROW_WORDS 4u
#define DUMP_ROWS_DEFAULT 4096u /* in a page of a dump */
/* These limit a page of a dump, and one call of a restore. */
#define DUMP_ROWS_MAX 131072u
#define DUMP_BYTES_MAX (16u << 20)

struct dump_row {
    struct bytes suffix;   /* of the key, after the budget's name */
    struct bytes field;    /* or the member of a sorted set; empty for NAME:spent */
    struct bytes value;    /* or the score */
    int64_t expires_at_ms; /* of the key; 0: it has no TTL */
};

void dump_row_write(struct buffer *rows, const struct dump_row *row);
/* Reads what dump_row_write has written, as views. False after the last row. */
bool dump_row_next(struct reader *rows, struct dump_row *ret_row);
/* From the four strings. False if the expiry is not a number of milliseconds. */
MUST_USE bool dump_row_parse(const struct bytes words[DUMP_ROW_WORDS], struct dump_row *ret_row);
/* Why a budget of this name cannot have the row, or NULL. */
const char *dump_row_check(const struct dump_row *row, struct bytes name);

/* These two are for a row that has passed the check. */
enum budget_part dump_row_part(const struct dump_row *row);
struct dump_key_room {
    uint8_t bytes[NAME_BYTES_MAX];
};
struct bytes dump_row_key(const struct dump_row *row, struct bytes name, struct dump_key_room *room);

bool dump_row_is_sum(const struct dump_row *row, const char *field);
/* Whether it holds what is true only in the cluster that has stored it, and so is neither exported nor imported. */
bool dump_row_is_local(const struct dump_row *row);

#endif
