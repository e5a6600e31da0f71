/* SPDX-License-Identifier: Apache-2.0 */
/* row_store: a consumer's database, and the rules that its rows must meet whatever the steps were.
 *
 *  (1) A row that is delivered again is identical.
 *  (2) Each row but a root follows a stored row: the previous one of its chain, or its parent. Merged rows are stored.
 *  (3) Its balance is that row's plus its change, and its time is not earlier within a chain.
 *  (4) Its payers meet the rules of row_payers.h. */
#ifndef QUIPU_SIM_LEDGER_ROW_STORE_H
#define QUIPU_SIM_LEDGER_ROW_STORE_H

#include "crdt/decimal.h"
#include "sim/ledger/row_payers.h"
#include "sim/sim.h"

#define STORED_BUDGETS_MAX 64u
#define STORED_ID_BYTES 24u
#define STORED_TEXT_BYTES 256u
#define DUE_CHAIN 0u

/* The types of steps come first. */
enum stored_type {
    STORED_CHARGE,
    STORED_SETTLE,
    STORED_TOPUP,
    STORED_REFUND,
    STORED_REVOKE,
    STORED_PLAN,
    STORED_DELETE,
    STORED_RENEWAL,
    STORED_EXPIRY,
    STORED_UNLISTED,
    STORED_TYPES
};
extern const char *const stored_type_names[STORED_TYPES];

struct row_position {
    uint64_t chain, seq; /* seq 0: there is no such row */
};

struct stored_row {
    uint32_t budget;
    struct row_position position, parent;
    int64_t at_ms;
    enum stored_type type;
    char id[STORED_ID_BYTES];
    decimal amount, change, balance, purchased;
    char meters[STORED_TEXT_BYTES], detail[STORED_TEXT_BYTES]; /* "name=value " for each item */
    struct row_payers payers;                                  /* the items that `detail` leaves out */
};

/* Set `sim`, and zero the rest. */
struct row_store {
    struct sim *sim;
    struct budget_rows {
        struct stored_row *items; /* by seq */
        uint32_t count, cap;
    } budgets[STORED_BUDGETS_MAX];
    struct named_topups topups; /* of all rows */
};

static inline bool stored_type_is_step(enum stored_type type)
{
    return type < STORED_RENEWAL;
}

static inline bool stored_type_is_cost(enum stored_type type)
{
    return type == STORED_CHARGE || type == STORED_SETTLE;
}

/* STORED_TYPES if there is none. */
enum stored_type stored_type_named(const char *name);
/* The value of an item of the row's detail, up to the end of all items. NULL if it has none. */
const char *stored_row_detail(const struct stored_row *row, const char *name);
/* How many costs without a row of their own it stands for. */
uint32_t stored_row_costs(const struct stored_row *row);

/* Checks rule (1). `topups` is the list of the row's page. */
void row_store_add(struct row_store *store, const struct stored_row *row, const struct named_topups *topups);
void row_store_drop_due(struct row_store *store);
/* Rules (2) to (4). Call it when no row waits. */
void row_store_check_chains(const struct row_store *store);
/* Requires that all rows of the budget lead to one, as they do after a step that has seen every region's rows. */
void row_store_check_joined(const struct row_store *store, uint32_t budget);
/* The row that took effect last, or NULL. */
const struct stored_row *row_store_latest(const struct row_store *store, uint32_t budget);
/* Whether this stored row is `unlisted` for a change of the balance. One without a change may date a new chain. */
bool row_store_is_unexplained(const struct row_store *store, const struct stored_row *row);
/* Prints the budget's rows around this one. The second also ends the run. */
void row_store_print(const struct row_store *store, const struct stored_row *row);
_Noreturn void row_store_fail(const struct row_store *store, const struct stored_row *row, const char *check,
                              const char *problem);
void row_store_release(struct row_store *store);

#endif
