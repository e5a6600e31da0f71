/* SPDX-License-Identifier: Apache-2.0 */
/* budget_sender: sends the rows of a budget_table as IMPORT steps to a node, or to one in each shard.
 *
 *  (1) One small batch is outstanding at a time, because the steps of other clients wait while a node runs a pipeline.
 *  (2) Every IMPORT is safe to resend. If a node fails or has no majority, the unanswered rows of the batch go to the
 *      next address in --node, or to the same one again.
 *  (3) A row that is unchanged when it is resent keeps the outcome of its check: the earlier attempt has written it. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_SENDER_H
#define QUIPU_CLI_BUDGETS_BUDGET_SENDER_H

#include "cli/budgets/budget_table.h"
#include "cli/transfer/cluster_pipeline.h"

/* The caller sets the first group, and zeroes the rest. */
struct budget_sender {
    const struct options *options;
    const struct output *out;
    struct budget_table *table;
    uint64_t timeout_ms; /* how long to retry without progress */

    struct pipeline node;
    struct failover address;
    bool writes;        /* in the current pass */
    bool is_hopeless;   /* a retry would fail in the same way */
    size_t rows_passed; /* at the start of the table, in the current pass */
};

/* These are false after a message. Call budget_sender_close in any case. */
MUST_USE bool budget_sender_open(struct budget_sender *s);
/* Sets the outcome of each row that is not refused yet. */
MUST_USE bool budget_sender_run(struct budget_sender *s, bool writes);
void budget_sender_close(struct budget_sender *s);

#endif
