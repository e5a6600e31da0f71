/* SPDX-License-Identifier: Apache-2.0 */
/* due: derives the ledger's rows that the next step of each budget would write first. It changes nothing. */
#ifndef QUIPU_COMMAND_BUDGET_DUE_H
#define QUIPU_COMMAND_BUDGET_DUE_H

#include "command/budget/walk.h"
#include "command/ledger/row.h"

/* Its views last for the visitor's call. */
struct due_budget {
    struct bytes name;
    struct ledger_position latest; /* of its stored rows; the chain is CHAIN_NONE if it has none */
    int64_t latest_ms;
    decimal balance, purchased; /* of the latest row; `purchased` is the present one if the head lacks it */
    decimal expiring;           /* at present */
    bool is_absent;             /* only from due_read */
    bool is_reset;              /* SUCCESSION_RESET of heads.h; only in a strict turn */
    const char *error;          /* unless NULL, the budget is damaged, and has no rows */
    struct bytes rows;          /* strings for ledger_row_decode, in CHAIN_PROVISIONAL */
};
typedef void due_visitor(void *context, const struct due_budget *budget);

/* Visits the next few budgets of the selected database after *position, which starts as zeroes, and advances that. The
 * caller admits the request at this level. It visits none while the ledger is disabled.
 * ERR_PARTIAL: more may follow. ERR_DENIED, ERR_NOMEM. */
MUST_USE enum err due_scan(struct command_context *c, enum consistency level, struct budget_name *position,
                           due_visitor *visit, void *context);

/* The same for one name, even if no budget has it. A budget that was flushed or deleted still has its latest row. */
MUST_USE enum err due_read(struct command_context *c, enum consistency level, struct bytes name, due_visitor *visit,
                           void *context);

/* A position as a client's cursor. An empty text is the start. */
bool due_parse_cursor(struct bytes text, struct budget_name *ret_position);
void due_write_cursor(const struct budget_name *position, struct buffer *out);

#endif
