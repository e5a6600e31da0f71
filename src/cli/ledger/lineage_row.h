/* SPDX-License-Identifier: Apache-2.0 */
/* lineage_row: a stored row of one budget, and how a statement counts it. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_ROW_H
#define QUIPU_CLI_LEDGER_LINEAGE_ROW_H

#include "command/meter/meters.h"

#include <jansson.h>

#define LINEAGE_CHAIN_BYTES 24
#define LINEAGE_PROVISIONAL "provisional"   /* the chain of the rows that a survey has derived */
#define LINEAGE_CORRECTIONS "(corrections)" /* of those that posting.h adds; it sorts before all other chains */
#define LINEAGE_END_MS INT64_MAX            /* later than every row */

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
    ENTRY_CORRECTION,
    ENTRY_BREAK, /* no stored row has this type */
    ENTRY_TYPES
};
const char *entry_type_name(enum entry_type type);

/* A seq of 0 means none. */
struct row_name {
    char chain[LINEAGE_CHAIN_BYTES];
    int64_t seq;
};

enum entry_mark {
    MARK_PROVISIONAL = 1 << 0,
    MARK_ROLLED_BACK = 1 << 1,
    MARK_RESENT = 1 << 2,    /* another row of this step counts */
    MARK_DUPLICATE = 1 << 3, /* the same for a renewal or expiry */
    MARK_MERGED = 1 << 4,
    MARK_ADJUSTED = 1 << 5, /* a difference, without what other entries explain */
    MARK_LATE = 1 << 6,     /* it has arrived after its period was closed, and has a later time */
    MARK_BREAK = 1 << 7,
};
struct marks_text {
    char text[80];
};
struct marks_text entry_marks_text(unsigned marks);

#define BOOKING_NAMES "book_change", "book_balance", "book_mark", "book_off_line"

/* How a statement counts a row. A closed row has this in its `detail`, unless it counts as it is stored. */
struct booking {
    decimal change, balance;
    unsigned marks;
    bool is_off_line; /* its stored balances are not the budget's (lineage.h) */
};

/* What is kept of a row after it was read. */
struct row_summary {
    struct row_name name;
    int64_t at_ms;
    enum entry_type type;
    decimal change, balance, purchased, expiring;
    bool has_expiring; /* the rows of release 0.9.0 do not */
};

/* The texts are borrowed, in the form of stored_text.h, and NULL if they are absent. */
struct lineage_row {
    struct row_summary summary;
    struct row_name parent;
    struct booking booking;
    int64_t occurred_ms; /* earlier than summary.at_ms if the row is late */
    bool has_amount;
    decimal amount;
    const char *id, *user_name, *meters;
    json_t *detail; /* an object without the booking, or NULL */
};

#define LINEAGE_COLUMNS                                                                                                \
    "chain, seq, at, type, change, balance, purchased, parent_chain, parent_seq, amount, id, user_name, meters, "      \
    "detail, provisional"
#define LINEAGE_COLUMNS_COUNT 15

/* Returns NULL, or the name of an invalid column. After a success, call lineage_row_release. */
const char *lineage_row_parse(const char *const *columns, struct lineage_row *ret_row);
void lineage_row_release(struct lineage_row *row);
/* Whether the booking says no more than the stored row. */
bool lineage_row_is_plain(const struct lineage_row *row);
/* A new object: the detail with the booking. NULL without memory. */
json_t *lineage_row_booked_detail(const struct lineage_row *row);
/* A member of `detail`, or "". */
const char *lineage_row_detail(const struct lineage_row *row, const char *name);
/* An `unlisted` row that is not the sum of costs without rows. */
bool lineage_row_is_difference(const struct lineage_row *row);
/* A renewal or an expiry. */
bool lineage_row_is_timed(const struct lineage_row *row);
/* A charge, settlement, top-up, refund or revocation: what an application can send again. */
bool lineage_row_is_request(const struct lineage_row *row);
/* Whether its booking counts it as one of the budget's steps or events. */
bool lineage_row_is_counted(const struct lineage_row *row);
bool lineage_row_begins_chain(const struct lineage_row *row);
/* Its parent, or the row before it in its chain. */
struct row_name lineage_row_previous(const struct lineage_row *row);
bool row_is_of_chain(const struct row_summary *row, const char *chain);
bool row_name_equal(const struct row_name *a, const struct row_name *b);
bool row_is_same(const struct row_summary *a, const struct row_summary *b);
/* Consumes one CHAIN:SEQ of a list with spaces. False at the end, and for invalid text, which it leaves. */
bool row_name_take(struct bytes *list, struct row_name *ret_name);

/* Unlike those of decimal.h, these cover a difference or sum of balances. Parsing takes only the plain form. */
MUST_USE bool ledger_amount_parse(struct bytes text, decimal *ret_amount);
struct amount_text {
    char text[INT128_TEXT_BYTES + 2];
};
struct amount_text ledger_amount_text(decimal amount);
/* A new string; NULL without memory. */
json_t *ledger_amount_json(decimal amount);

#endif
