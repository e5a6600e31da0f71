/* SPDX-License-Identifier: Apache-2.0 */
/* closing: makes final periods permanent, by storing what posting.h makes of their rows.
 *
 *  (1) No row before `complete_until` is added or deleted. Only a provisional one may lose its mark, or give its place
 *      to an equal row (intake.h).
 *  (2) A closing goes through the budgets page by page, toward `closing_until`. After the last, `closed_until` advances
 *      to that time, and the period is final. Until then, statements ignore what the closing has stored.
 *  (3) Release 0.9.0 has made periods final without closing them. So the first closing comes before anything else is
 *      stored, and in one transaction.
 *
 * A function that returns false leaves the reason in database_error. */
#ifndef QUIPU_CLI_LEDGER_CLOSING_H
#define QUIPU_CLI_LEDGER_CLOSING_H

#include "cli/ledger/state.h"

/* Periods that end at or before this time are final. */
int64_t closing_final_ms(const struct ledger_times *times);

/* Begins a transaction that may store rows, with rule (3). */
MUST_USE bool closing_begin_transaction(struct database *d, struct ledger_times *ret_times);
/* Closes one page, in a transaction of its own. *ret_is_done: all that is complete is closed. */
MUST_USE bool closing_take_turn(struct database *d, bool *ret_is_done);
/* Undoes what a clock that was ahead has done to the time from from_ms on, in the caller's transaction. */
MUST_USE bool closing_reopen(struct database *d, int64_t from_ms);

#endif
