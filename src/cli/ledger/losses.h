/* SPDX-License-Identifier: Apache-2.0 */
/* losses: notices that the database has gone back to an earlier state, and remembers which times that concerns.
 *
 * Each commit of a shard's rows raises a checkpoint in the database, and the acknowledgement takes it to the cluster.
 * So the cluster's checkpoint is higher only if the database has lost such a commit. The chains then show what a living
 * budget lacks, but nothing else would show a lost deletion, or a lost correction.
 *
 * The caller begins and commits the transaction. A function that returns false leaves the reason in database_error. */
#ifndef QUIPU_CLI_LEDGER_LOSSES_H
#define QUIPU_CLI_LEDGER_LOSSES_H

#include "cli/ledger/database.h"
#include "cli/ledger/row_source.h"

/* Rows between these times may be missing. A to_ms of 0 means none. */
struct loss {
    int64_t from_ms, to_ms;
};

struct checkpoint {
    const char *shard;
    int64_t acknowledged; /* as the cluster has reported it before the transaction began */
    int64_t complete_ms, now_ms;

    /* Results */
    int64_t raised;
    struct loss found;
};
MUST_USE bool losses_raise_checkpoint(struct database *d, struct checkpoint *c);

/* It is no earlier than the shard's rows; 0 if there is none. */
MUST_USE bool losses_read_checkpoint(struct database *d, const char *shard, int64_t *ret_ms);

/* Fills the buffer with a struct loss for each. */
MUST_USE bool losses_read(struct database *d, struct buffer *losses);
/* Whether the budget's statement for a period may differ because of this loss, although its chains have no gap. */
bool loss_affects_budget(const struct loss *loss, struct row_source *source, int64_t from_ms, int64_t to_ms,
                         struct row_summary *ret_row);

#endif
