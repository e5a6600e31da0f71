/* SPDX-License-Identifier: Apache-2.0 */
/* store: the exporter's SQL on quipu_ledger. `rows` is a JSON array of the rows of export_row.h. `budgets` is an array
 * of arrays that start with a budget and its db, so rows can serve as budgets.
 *
 * The caller begins and commits the transaction. A function that returns false leaves the reason in database_error. */
#ifndef QUIPU_CLI_LEDGER_STORE_H
#define QUIPU_CLI_LEDGER_STORE_H

#include "cli/ledger/database.h"
#include "cli/ledger/export_row.h"

/* Inserts the rows that are new, and deletes the provisional rows that they supersede. */
MUST_USE bool store_add_rows(struct database *d, const json_t *rows, uint64_t *ret_added);

/* Deletes the provisional rows of the budgets, and inserts these. */
MUST_USE bool store_replace_provisional(struct database *d, const json_t *budgets, const json_t *rows);

/* Both return a new array with an array of rows for each budget, or NULL after a failure. The first gives the latest
 * row that is not provisional, if there is one. The second gives the provisional rows, in order. */
json_t *store_read_latest(struct database *d, const json_t *budgets);
json_t *store_read_provisional(struct database *d, const json_t *budgets);

/* Likewise for each row: the latest `unlisted` or `delete` row up to it, of its chain or provisional. */
json_t *store_read_earlier_difference(struct database *d, const json_t *rows);

/* Whether the budget has a row with this chain and seq. It may read all of the budget's rows. */
MUST_USE bool store_has_row(struct database *d, const json_t *budget, const char *chain, int64_t seq, bool *ret_has);

/* A new array of the next budgets whose names sort after `after`; empty at the end, NULL after a failure. */
json_t *store_list_budgets(struct database *d, const char *after);

#endif
