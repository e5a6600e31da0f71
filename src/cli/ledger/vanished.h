/* SPDX-License-Identifier: Apache-2.0 */
/* vanished: gives a provisional `delete` row to each budget that the database has and the cluster no longer lists, as
 * after FLUSHDB, or a restore to before its creation.
 *
 * The listed budgets go into a Bloom filter, so that memory does not grow with their number. A false positive only
 * postpones a row, since each survey uses another seed. At a million budgets, the chance is a few in a million. */
#ifndef QUIPU_CLI_LEDGER_VANISHED_H
#define QUIPU_CLI_LEDGER_VANISHED_H

#include "cli/ledger/store.h"

struct vanished {
    uint64_t *filter;
    uint64_t seed;
    json_t *position; /* the last budget that was checked, or NULL */
    bool is_done;
};

/* `v` is zero-initialized, or was used before. False without memory, which leaves it unchanged. */
MUST_USE bool vanished_restart(struct vanished *v);
void vanished_release(struct vanished *v);

void vanished_note_listed(struct vanished *v, const json_t *budgets);

/* Call it once all shards and regions are surveyed, until `is_done`. It checks a page of the database's budgets, in a
 * transaction of its own. `survey_ms` is the start of the earliest survey, and the time of the new rows. False leaves
 * the reason in database_error. */
MUST_USE bool vanished_check_page(struct vanished *v, struct database *d, int64_t survey_ms);

#endif
