/* SPDX-License-Identifier: Apache-2.0 */
/* lineage_row: a stored row of one budget, and the interface through which lineage.h asks for rows. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_ROW_H
#define QUIPU_CLI_LEDGER_LINEAGE_ROW_H

#include "command/meter/meters.h"

#include <jansson.h>

#define LINEAGE_CHAIN_BYTES 24
#define LINEAGE_PROVISIONAL "provisional" /* the chain of the rows that a survey has derived */
#define LINEAGE_END_MS INT64_MAX          /* later than every row */

enum entry_type {
    ENTRY_CHARGE,
    ENTRY_SETTLE,
    ENTRY_TOPUP,
    ENTRY_REFUND,
    ENTRY_REVOKE,
    ENTRY_PLAN,
    ENTRY_RENEWAL,
    ENTRY_EXPIRY,
    ENTRY_DELETE,
    ENTRY_UNLISTED,
    ENTRY_BREAK, /* no stored row has this type */
    ENTRY_TYPES
};
const char *entry_type_name(enum entry_type type);

/* A seq of 0 means none. */
struct row_name {
    char chain[LINEAGE_CHAIN_BYTES];
    int64_t seq;
};

/* What is kept of a row after it was read. */
struct row_summary {
    struct row_name name;
    int64_t at_ms;
    enum entry_type type;
    decimal change, balance, purchased;
};

/* The texts are borrowed, in the form of stored_text.h, and NULL if they are absent. */
struct lineage_row {
    struct row_summary summary;
    struct row_name parent;
    bool has_amount;
    decimal amount;
    const char *id, *user_name, *meters;
    json_t *detail; /* an object, or NULL */
};

#define LINEAGE_COLUMNS                                                                                                \
    "chain, seq, at, type, change, balance, purchased, parent_chain, parent_seq, amount, id, user_name, meters, "      \
    "detail"
#define LINEAGE_COLUMNS_COUNT 14

/* Returns NULL, or the name of an invalid column. After a success, call lineage_row_release. */
const char *lineage_row_parse(const char *const *columns, struct lineage_row *ret_row);
void lineage_row_release(struct lineage_row *row);
/* A member of `detail`, or "". */
const char *lineage_row_detail(const struct lineage_row *row, const char *name);
/* An `unlisted` row that is not the sum of costs without rows. */
bool lineage_row_is_difference(const struct lineage_row *row);
/* A renewal or an expiry. */
bool lineage_row_is_timed(const struct lineage_row *row);
/* Consumes one CHAIN:SEQ of a list with spaces. False at the end, and for invalid text, which it leaves. */
bool row_name_take(struct bytes *list, struct row_name *ret_name);

/* Unlike those of decimal.h, these cover a difference or sum of balances. Parsing takes only the plain form. */
MUST_USE bool ledger_amount_parse(struct bytes text, decimal *ret_amount);
struct amount_text {
    char text[INT128_TEXT_BYTES + 2];
};
struct amount_text ledger_amount_text(decimal amount);

enum row_set {
    ROWS_ALL,
    ROWS_FIRST,    /* the first row of each chain */
    ROWS_UNTIMED,  /* without renewals and expiries */
    ROWS_DELETE,   /* of that type */
    ROWS_UNLISTED, /* of that type, with a change and a seq over 1 */
};

/* All conditions apply. A field that is zero sets none, except for the times. */
struct row_filter {
    enum row_set set;
    int64_t from_ms, to_ms; /* the second is exclusive */
    const char *chain;
    int64_t seq_min, seq_max;
    const json_t *ids; /* an array of strings */
    bool is_newest_first;
    int limit;
};

/* It must not read from the source. */
typedef void row_visitor(void *context, const struct lineage_row *row);

struct row_source {
    /* Visits rows in the order of time, chain and seq. ERR_NOMEM; after any other error, the source has the reason. */
    enum err (*read)(struct row_source *source, const struct row_filter *filter, row_visitor *visit, void *context);
};

#endif
