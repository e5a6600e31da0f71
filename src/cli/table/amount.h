/* SPDX-License-Identifier: Apache-2.0 */
/* amount: parses a number as programs, spreadsheets and accountants write it. A text that could mean two numbers is
 * rejected. The result depends only on the cell and the style of its file, never on other cells. */
#ifndef QUIPU_CLI_TABLE_AMOUNT_H
#define QUIPU_CLI_TABLE_AMOUNT_H

#include "node/counters.h"

struct number_style {
    uint8_t mark;            /* from --decimal: a point or a comma. Only then may a number have thousands separators */
    bool has_decimal_commas; /* otherwise they need the mark */
    bool points_may_group;   /* so 1.234 is as ambiguous as 1,234 */
    bool is_json;            /* whose spelling of numbers is exact, and the same in all regions */
};

struct cell_amount {
    decimal value;
    struct bytes currency; /* its code, or else its sign, as a view of the cell; may be empty */
};

struct number_text {
    char text[96];
};

/* These return NULL, or the end of a sentence that says why the cell was rejected and what to do. */
const char *amount_parse(struct bytes cell, struct number_style style, struct cell_amount *ret_amount);
/* A sorted set's score, which is a double. It is written as ZADD takes it. */
const char *amount_parse_score(struct bytes cell, struct number_style style, struct number_text *ret_score);

/* Whether the cell is meant as a number or as money, even if it is not valid. */
bool amount_is_meant(struct bytes cell);

#endif
