/* SPDX-License-Identifier: Apache-2.0 */
/* row: one change of a budget's credit or plan, and its stored form (docs/internals/LEDGER.md). */
#ifndef QUIPU_COMMAND_LEDGER_ROW_H
#define QUIPU_COMMAND_LEDGER_ROW_H

#include "node/counters.h"

/* Stored rows have the position in this list. */
#define LEDGER_TYPE_LIST(X)                                                                                            \
    X(CHARGE, "charge")                                                                                                \
    X(SETTLE, "settle")                                                                                                \
    X(TOPUP, "topup")                                                                                                  \
    X(REFUND, "refund")                                                                                                \
    X(REVOKE, "revoke")                                                                                                \
    X(PLAN, "plan")                                                                                                    \
    X(RENEWAL, "renewal")                                                                                              \
    X(EXPIRY, "expiry")                                                                                                \
    X(DELETE, "delete")                                                                                                \
    X(UNLISTED, "unlisted")

#define X(name, text) LEDGER_##name,
enum ledger_type { LEDGER_TYPE_LIST(X) LEDGER_TYPES };
#undef X
const char *ledger_type_name(enum ledger_type type);

#define CHAIN_NONE 0u
#define CHAIN_PROVISIONAL 1u /* of the rows that a read has derived */
#define CHAIN_TEXT_BYTES 17u

struct ledger_position {
    uint64_t chain;
    int64_t seq;
};
/* Returns 16 hex digits, or "provisional". */
const char *ledger_chain_text(uint64_t chain, char room[CHAIN_TEXT_BYTES]);

/* The texts are views, and are empty where they do not apply. */
struct ledger_row {
    struct ledger_position position;
    struct ledger_position parent; /* only the first row of a chain may have one */
    enum ledger_type type;
    uint32_t db;
    int64_t at_ms;
    bool has_amount;
    decimal amount, change, balance, purchased;
    struct bytes budget, id, user_name;
    struct bytes meters, detail; /* lists of pairs: a name and an amount, or a name and a value */
};

void ledger_pair_add(struct buffer *pairs, struct bytes name, struct bytes value);
/* Consumes the first pair. False after the last. */
bool ledger_pair_take(struct bytes *pairs, struct bytes *ret_name, struct bytes *ret_value);

/* The rows of one chain sort by their seq. */
#define ROW_POSITION_BYTES 16u
void ledger_row_encode(const struct ledger_row *row, struct buffer *out);
/* False if it is malformed. The row's texts are views of the input. */
bool ledger_row_decode(struct bytes encoded, struct ledger_row *ret_row);

#endif
