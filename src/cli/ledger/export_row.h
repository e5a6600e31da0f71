/* SPDX-License-Identifier: Apache-2.0 */
/* export_row: a row on its way from a node to the database. It is a JSON array of the columns of quipu_ledger, in which
 * db and the sequence numbers are integers, meters and detail are nested, and text is as stored_text.h stores it. */
#ifndef QUIPU_CLI_LEDGER_EXPORT_ROW_H
#define QUIPU_CLI_LEDGER_EXPORT_ROW_H

#include "base/bytes.h"

#include <jansson.h>

#define EXPORT_COLUMNS                                                                                                 \
    "budget, db, chain, seq, at, type, id, amount, meters, user_name, change, balance, purchased, detail, "            \
    "parent_chain, parent_seq"
#define PROVISIONAL_CHAIN "provisional"

enum export_column {
    EXPORT_BUDGET,
    EXPORT_DB,
    EXPORT_CHAIN,
    EXPORT_SEQ,
    EXPORT_AT,
    EXPORT_TYPE,
    EXPORT_ID,
    EXPORT_AMOUNT,
    EXPORT_METERS,
    EXPORT_USER_NAME,
    EXPORT_CHANGE,
    EXPORT_BALANCE,
    EXPORT_PURCHASED,
    EXPORT_DETAIL,
    EXPORT_PARENT_CHAIN,
    EXPORT_PARENT_SEQ,
    EXPORT_COLUMNS_COUNT
};

/* These three return a new reference, or NULL for malformed input or without memory. */

/* From a row of GET /v1/ledger. Both databases accept the result. */
json_t *export_row_from_node(const json_t *source);
/* From the result of a query for EXPORT_COLUMNS. */
json_t *export_row_from_database(const char *const *columns);
/* The stored form of the text in `member` or `member`_base64; JSON's null if the object has neither. */
json_t *export_row_read_text(const json_t *object, const char *member);

/* As compact JSON. json_dumps takes several times as long. */
void export_row_write(const json_t *row, struct buffer *out);
void export_row_write_column(const json_t *value, struct buffer *out);

/* Empty or 0 if the row is NULL or has no such value. */
const char *export_row_text(const json_t *row, enum export_column column);
int64_t export_row_integer(const json_t *row, enum export_column column);
int64_t export_row_ms(const json_t *row);

/* A member of `detail`, or NULL. */
const char *export_row_detail(const json_t *row, const char *name);
bool export_row_has_detail(const json_t *row, const char *name, const char *value);

/* These two return false without memory. */

/* NULL removes the member. */
MUST_USE bool export_row_set_detail(json_t *row, const char *name, const char *value);
/* If the row has a change that no step explains, this records that the surveys until complete_ms have not seen it. */
MUST_USE bool export_row_note_checked(json_t *row, int64_t complete_ms);

#endif
