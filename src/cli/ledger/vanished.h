/* SPDX-License-Identifier: Apache-2.0 */
/* vanished: gives a provisional `delete` row to each budget that the database has and the cluster no longer lists, as
 * after FLUSHDB, or a restore to before its creation. That row follows the latest one that the cluster knows, so any
 * later ones are rolled back.
 *
 * The listed budgets go into a Bloom filter, so that memory does not grow with their number. A false positive only
 * postpones a row, since each survey uses another seed. At a million budgets, the chance is a few in a million. */
#ifndef QUIPU_CLI_LEDGER_VANISHED_H
#define QUIPU_CLI_LEDGER_VANISHED_H

#include "cli/ledger/source.h"
#include "cli/ledger/store.h"

struct vanished {
    uint64_t *filter;
    uint64_t seed;
    json_t *position; /* the last budget that was checked, or NULL */
    struct retry retry;
    bool is_done;
};

/* `v` is zero-initialized, or was used before. False without memory, which leaves it unchanged. */
MUST_USE bool vanished_restart(struct vanished *v);
void vanished_release(struct vanished *v);

void vanished_note_listed(struct vanished *v, const json_t *budgets);

struct vanished_check {
    struct database *database;
    const struct sources *sources;
    const struct caller *caller;
    int64_t survey_ms; /* the start of the earliest survey, and the time of the new rows */

    /* After a failure: the source whose request has failed, or else NULL with the reason in database_error. */
    struct source *failed;
    struct request request;
};

/* Call it once all shards and regions are surveyed, until `is_done`. It checks a page of the database's budgets, in a
 * transaction of its own. */
MUST_USE bool vanished_check_page(struct vanished *v, struct vanished_check *c);

#endif
