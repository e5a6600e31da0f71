/* SPDX-License-Identifier: Apache-2.0 */
/* statement: what a subscriber expects of the ledger, from the calls of retrying_client.h alone. Its budgets have no
 * holds or caps, so the balance is what is available.
 *
 *  (1) Each charge, top-up, refund and revocation that succeeded has one row, however often it was sent.
 *  (2) The rows give the balance that each read showed, at that read's time.
 *  (3) Unless the plan was set meanwhile, the period's end that a read announced has a renewal with the announced
 *      allowance, unless that is 0. Weeks may lack it, since an idle one has no rows. */
#ifndef QUIPU_SIM_LEDGER_STATEMENT_H
#define QUIPU_SIM_LEDGER_STATEMENT_H

#include "sim/budgets/retrying_client.h"
#include "sim/ledger/step_counts.h"

/* Starts as zeroes. */
struct statement {
    struct step_counts counts;
    struct noted_reading *readings;
    uint32_t readings_count, readings_cap;
    uint32_t plans[STORED_BUDGETS_MAX]; /* how often each was set */
};

/* For calls and reads that were acknowledged. */
void statement_note_call(struct statement *s, const struct text_call *call);
void statement_note_reading(struct statement *s, uint32_t budget, const struct budget_reading *reading);
/* The store must have the due rows. */
void statement_check(const struct statement *s, const struct row_store *store);
void statement_release(struct statement *s);

#endif
