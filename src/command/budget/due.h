/* SPDX-License-Identifier: Apache-2.0 */
/* due: derives the ledger's rows that the next step of each budget would write first. It changes nothing. */
#ifndef QUIPU_COMMAND_BUDGET_DUE_H
#define QUIPU_COMMAND_BUDGET_DUE_H

#include "command/ledger/row.h"
#include "command/scan.h"

#define DUE_SLICE_KEYS 8192u

/* Its views last for the visitor's call. */
struct due_budget {
    struct bytes name;
    struct ledger_position latest; /* of its stored rows; the chain is CHAIN_NONE if it has none */
    int64_t latest_ms;
    decimal balance, purchased; /* of the latest row, if none is due */
    bool is_reset;              /* SUCCESSION_RESET of heads.h; only in a strict turn */
    const char *error;          /* unless NULL, the budget is damaged, and has no rows */
    struct bytes rows;          /* strings for ledger_row_decode, in CHAIN_PROVISIONAL */
};
typedef void due_visitor(void *context, const struct due_budget *budget);

/* Visits the budgets among the scan's next slice of keys, in the selected database. The caller begins the scan at
 * WALK_FIRST_COLLECTION, and admits the request at this level. It visits none while the ledger is disabled.
 * ERR_PARTIAL: the scan has further keys. ERR_DENIED, ERR_NOMEM. */
MUST_USE enum err due_scan(struct command_context *c, enum consistency level, struct key_scan *scan, due_visitor *visit,
                           void *context);

#endif
