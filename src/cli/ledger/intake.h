/* SPDX-License-Identifier: Apache-2.0 */
/* intake: stores a page of the cluster's rows, without changing a closed period.
 *
 *  (1) A new row ends its budget's provisional chain, unless that follows from it.
 *  (2) A row takes the place of an equal provisional row, with its time and its detail, unless that would change the
 *      order of closed rows.
 *  (3) Any other row before complete_ms is late. It gets the time at which the cluster wrote it, as far as complete_ms
 *      and the order of its chain allow. Its own time goes into detail.occurred_at.
 *  (4) A row that is stored already, also as a late one, changes nothing. */
#ifndef QUIPU_CLI_LEDGER_INTAKE_H
#define QUIPU_CLI_LEDGER_INTAKE_H

#include "cli/ledger/state.h"
#include "cli/ledger/store.h"

/* `rows` are made from the first items of `sources`, the rows of GET /v1/ledger. It changes them. The caller begins and
 * commits the transaction. False leaves the reason in database_error. */
MUST_USE bool intake_store(struct database *d, json_t *rows, const json_t *sources, const struct ledger_times *times,
                           uint64_t *ret_added);

#endif
