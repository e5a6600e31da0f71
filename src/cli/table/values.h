/* SPDX-License-Identifier: Apache-2.0 */
/* values: reads the cells of the current row as names, text, amounts and times, by the rules of the file's format.
 * `what` names the cell in a message. A function that returns false has set t->error. */
#ifndef QUIPU_CLI_TABLE_VALUES_H
#define QUIPU_CLI_TABLE_VALUES_H

#include "cli/table/amount.h"
#include "cli/table/table.h"
#include "node/counters.h"

enum text_coding {
    CODING_PLAIN,   /* in CSV, a formula may have a guard (csv_text.h) */
    CODING_GUARDED, /* in CSV and TSV, any text that needs a guard may have one */
    CODING_BASE64,
};

/* Checks the encoding, and removes the format's escapes. *text may then be a view of `room`, which has space for `max`
 * bytes or for as many as *text. `max` is NAME_BYTES_MAX or TEXT_BYTES_MAX. */
MUST_USE bool values_read_text(struct table *t, const char *what, enum text_coding coding, uint8_t *room, size_t max,
                               struct bytes *text);
/* The same, and refuses what a spreadsheet has rounded. */
MUST_USE bool values_read_id(struct table *t, const char *what, enum text_coding coding, uint8_t room[NAME_BYTES_MAX],
                             struct bytes *id);
/* The same for a name, where a stray character would send an amount to a key that nobody reads. It may be empty. */
MUST_USE bool values_read_name(struct table *t, const char *what, enum text_coding coding, uint8_t room[NAME_BYTES_MAX],
                               struct bytes *name);
/* For a short cell, such as a time zone. */
struct bytes values_without_guard(const struct table *t, struct bytes text);

struct number_style values_number_style(const struct table *t);
MUST_USE bool values_read_amount(struct table *t, const char *what, struct bytes cell, struct cell_amount *ret_amount);
MUST_USE bool values_read_integer(struct table *t, const char *what, struct bytes cell, int64_t *ret_integer);
/* The line in which `owner`, a hash, first had another currency; or 0. */
uint32_t values_other_currency(struct table *t, uint64_t owner, struct bytes currency);
/* Refuses a currency that differs from an earlier one of this name. */
MUST_USE bool values_check_currency(struct table *t, struct bytes name, struct bytes currency);

/* The options, and the zone in the column's title. */
struct time_rules values_time_rules(const struct table *t, size_t column);

/* Ignores letter case. Derived ids contain it, so keep the method. */
uint64_t values_hash_folded(struct bytes text, uint64_t hash);

#endif
