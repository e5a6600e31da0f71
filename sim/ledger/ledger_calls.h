/* SPDX-License-Identifier: Apache-2.0 */
/* ledger_calls: a consumer's requests, with their replies as rows for its store. Each runs after its admission, and
 * returns false if the node refuses it for now. Any other error ends the run. */
#ifndef QUIPU_SIM_LEDGER_LEDGER_CALLS_H
#define QUIPU_SIM_LEDGER_LEDGER_CALLS_H

#include "command/ledger/ledger.h"
#include "sim/ledger/row_store.h"
#include "sim/world/session.h"

/* Starts as zeroes. */
struct row_page {
    struct stored_row *rows;
    struct row_key *keys; /* of rows that are not due */
    struct named_topups topups;
    uint32_t count, rows_cap, keys_cap;
    int64_t time_ms;
    uint64_t budgets; /* after a read of the due rows: a bit for each budget that the cluster has */
};

/* The settings as the consumer has last written them. */
struct ledger_mode {
    uint32_t number; /* it differs for each write; 0: there was none */
    bool is_enabled;
    bool may_summarize, may_refuse; /* it can become full */
};

/* Also stores the mode in a key of its own, in the same turn. */
bool ledger_call_configure(struct sim_session *session, struct ledger_mode mode);
/* In a strict turn, this is the mode that applies to that turn's steps. */
struct ledger_mode ledger_call_read_mode(struct sim_session *session);

/* These two replace the page. */
bool ledger_call_read(struct sim_session *session, uint32_t limit, struct row_page *page);
bool ledger_call_read_due(struct sim_session *session, enum consistency level, struct row_page *page);
bool ledger_call_acknowledge(struct sim_session *session, struct row_key *keys, uint32_t count);
bool ledger_call_discard(struct sim_session *session);

uint64_t ledger_waiting_rows(struct sim *s, uint32_t node);
/* Whether a stored name belongs to a row that waits or has waited. */
bool ledger_name_is_of_row(struct bytes name);
void row_page_release(struct row_page *page);

#endif
