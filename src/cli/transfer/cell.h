/* SPDX-License-Identifier: Apache-2.0 */
/* cell: numbers, times and text as they are written in the cells of a table. */
#ifndef QUIPU_CLI_TRANSFER_CELL_H
#define QUIPU_CLI_TRANSFER_CELL_H

#include "base/bytes.h"

/* A cell of a table, or a member of a JSON object. In a table, the title is the same as the text, since the row may be
 * a header. */
struct row_cell {
    struct bytes title, text;
    enum { CELL_TEXT, CELL_NUMBER, CELL_NULL, CELL_OTHER } kind; /* the last: JSON's booleans, objects and arrays */
    bool is_nested;
};

struct row_cells {
    const struct row_cell *items;
    size_t count;
};

/* Also removes the no-break and other Unicode spaces that come with text copied from web pages. */
struct bytes text_trim(struct bytes text);
/* Whether the list, in which a space follows each word, has this word in any letter case. */
bool text_is_listed(struct bytes word, const char *list);
/* Whether the text is meant as a number, even if cell_read_integer rejects it. */
bool cell_is_numeric(struct bytes text);
/* Whether it has the form 1.23457E+17, which a spreadsheet gives to a long run of digits. */
bool cell_is_rounded(struct bytes text);
/* Total, Subtotal and Grand total are labels of sums. "Acme total" may be one, but so may "Total Energies". */
enum total_label { TOTAL_NONE, TOTAL_IN_NAME, TOTAL_ALONE };
enum total_label cell_total_label(struct bytes text);
/* Whether a spreadsheet could evaluate the text, once leading apostrophes and spaces are removed. */
bool cell_is_formula(struct bytes text);
/* Whether a spreadsheet would turn it into a number or a date, even in quotes: 007 becomes 7. */
bool cell_looks_like_number(struct bytes text);
/* Whether it is one of those two after apostrophes, the first of which protects it from a spreadsheet. */
bool cell_is_guarded(struct bytes text);
/* Whether the text is not UTF-8, or has control characters that a CSV file must not hold as they are. */
bool cell_is_binary(struct bytes text);

/* These return NULL, or the end of a sentence that says why the text was rejected. */
const char *cell_read_integer(struct bytes text, int64_t *ret_value);
/* These accept a decimal point or comma. With groups_by_points, 1.234 is as ambiguous as 1,234. They write a decimal in
 * canonical form, and a sorted set's score as ZADD takes it. The result is a view of *room. */
struct cell_number {
    char text[64];
};
const char *cell_read_decimal(struct bytes text, bool groups_by_points, struct cell_number *room,
                              struct bytes *ret_text);
const char *cell_read_score(struct bytes text, bool groups_by_points, struct cell_number *room, struct bytes *ret_text);
/* For a number whose decimal mark is known to be this point or comma. It may have thousands separators. */
const char *cell_read_grouped(struct bytes text, uint8_t mark, struct cell_number *room, struct bytes *ret_text);
/* Turns money, such as -$5, 5 EUR, ($5) or 5-, into a number for the functions above, and returns other text as it is.
 * *ret_currency is its code, or else its sign, or empty. */
struct bytes cell_strip_money(struct bytes text, struct cell_number *room, struct bytes *ret_currency);
const char *cell_read_time(struct bytes text, int64_t *ret_unix_ms);

/* RFC 3339, which spreadsheets leave alone; they round a 13-digit number. After the year 9999: Unix milliseconds. */
void cell_write_time(struct buffer *out, int64_t unix_ms);

#endif
