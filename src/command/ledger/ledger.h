/* SPDX-License-Identifier: Apache-2.0 */
/* ledger: the rows that explain the budgets' balances, as an operator and a consumer see them
 * (docs/internals/LEDGER.md). command/budget/chain.h writes the rows, and command/budget/due.h derives those that are
 * due. The caller admits each request at its level first.
 *
 *  (1) All state is in reserved keys (crdt/name.h), which replicate like any others.
 *  (2) A row waits until a consumer acknowledges it, or an operator discards the ledger.
 *  (3) Reading and acknowledging are correct at every level. A node that is behind only returns a row again. */
#ifndef QUIPU_COMMAND_LEDGER_LEDGER_H
#define QUIPU_COMMAND_LEDGER_LEDGER_H

#include "command/ledger/queue.h"
#include "command/ledger/settings.h"

#define LEDGER_PAGE_ROWS_MAX 4000u

struct ledger_status {
    struct ledger_settings settings;
    struct ledger_consumer consumer;
    uint64_t waiting, waiting_max; /* rows */
    int64_t oldest_ms;             /* when the oldest waiting row was written; 0: none waits */
    int64_t now_ms;
};

/* It needs no admission, but may then count the rows of a turn that is not decided. */
void ledger_read_status(const struct service *service, struct ledger_status *ret_status);

/* 0 if no row waits, or if a peer whose clock is ahead has written the oldest. */
static inline uint64_t ledger_oldest_age_ms(const struct ledger_status *status)
{
    return status->oldest_ms > 0 && status->oldest_ms < status->now_ms ? (uint64_t)(status->now_ms - status->oldest_ms)
                                                                       : 0;
}

/* when_full may be NULL, which keeps it. Returns the errors of a write. */
MUST_USE enum err ledger_configure(struct command_context *c, bool is_enabled, const enum ledger_when_full *when_full);

/* Visits the oldest waiting rows, up to LEDGER_PAGE_ROWS_MAX. ERR_DENIED, ERR_NOMEM. */
MUST_USE enum err ledger_read(struct command_context *c, uint32_t limit, ledger_visitor *visit, void *context);

struct ledger_ack {
    struct bytes consumer; /* 1 to CONSUMER_BYTES_MAX */
    bool replaces;         /* the stored consumer */
    int64_t checkpoint;    /* it is stored if it is higher than the stored one */
    struct row_key *keys;  /* they are sorted in place */
    uint32_t count;
    uint32_t acknowledged; /* a result: the rows that were waiting */
};
/* ERR_EXISTS: the ledger has another consumer. ERR_DENIED, and the errors of a write. */
MUST_USE enum err ledger_acknowledge(struct command_context *c, struct ledger_ack *ack);

/* Deletes all its state. Continue as after command_flush_begin (admin.h). ERR_EXISTS: it is enabled. */
MUST_USE enum err ledger_discard_begin(struct command_context *c, struct flush *flush);

#endif
