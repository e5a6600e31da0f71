/* SPDX-License-Identifier: Apache-2.0 */
/* store: the exporter's SQL on quipu_ledger. `rows` is a JSON array of the rows of export_row.h. `budgets` is an array
 * of arrays that start with a budget and its db, so rows can serve as budgets.
 *
 * The caller begins and commits the transaction. A function that returns false leaves the reason in database_error. */
#ifndef QUIPU_CLI_LEDGER_STORE_H
#define QUIPU_CLI_LEDGER_STORE_H

#include "cli/ledger/database.h"
#include "cli/ledger/export_row.h"

/* Inserts the rows that are new. */
MUST_USE bool store_add_rows(struct database *d, const json_t *rows, uint64_t *ret_added);
MUST_USE bool store_delete_rows(struct database *d, const json_t *rows);
/* Gives the stored rows the `detail` of these. */
MUST_USE bool store_set_details(struct database *d, const json_t *rows);
/* Clears the column `provisional`. */
MUST_USE bool store_unmark_rows(struct database *d, const json_t *rows);
/* For budgets whose provisional rows no longer apply. Those before complete_ms only lose their mark, and the others are
 * deleted. */
MUST_USE bool store_end_provisional(struct database *d, const json_t *budgets, int64_t complete_ms);
/* For one budget's provisional rows, before a row follows that has no parent. If they are older than since_ms, they are
 * the end of a ledger that was discarded or replaced, and no step will write them. They then become an ordinary chain,
 * and the array is cleared. */
MUST_USE bool store_keep_earlier_ledger(struct database *d, json_t *provisional, int64_t since_ms);

/* These return a new array with an array of rows for each item, or NULL after a failure. */

/* The latest row that a step has written, if there is one. */
json_t *store_read_latest(struct database *d, const json_t *budgets);
/* The first and the last provisional row, and those up to the item's seq if it has one, in order. */
json_t *store_read_provisional(struct database *d, const json_t *budgets);
/* The row with the same key, or else the next of that time in another chain that is not the provisional one. */
json_t *store_read_same(struct database *d, const json_t *rows);
/* The latest `unlisted` or `delete` row of the same chain, up to this row's time and seq. */
json_t *store_read_same_event(struct database *d, const json_t *rows);

/* A new array with the seq of each late row of this row's chain, from its seq on; NULL after a failure. It
 * reads all of the budget's later rows. */
json_t *store_read_late_seqs(struct database *d, const json_t *row);

/* Whether the budget has a row with this chain and seq. It may read all of the budget's rows. */
MUST_USE bool store_has_row(struct database *d, const json_t *budget, const char *chain, int64_t seq, bool *ret_has);

/* A new array of the next budgets whose names sort after `after`; empty at the end, NULL after a failure. */
json_t *store_list_budgets(struct database *d, const char *after);

#endif
