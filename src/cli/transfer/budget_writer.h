/* SPDX-License-Identifier: Apache-2.0 */
/* budget_writer: writes whole budgets to a node with QUIPU.BUDGET RESTORE, in pipelined batches. A budget takes one
 * call unless it is very large, and the node finishes a call even if this process dies. */
#ifndef QUIPU_CLI_TRANSFER_BUDGET_WRITER_H
#define QUIPU_CLI_TRANSFER_BUDGET_WRITER_H

#include "cli/output.h"
#include "cli/transfer/pipeline.h"
#include "cli/transfer/whole_budget.h"

/* Starts as zeroes, except for the first group. */
struct budget_writer {
    struct pipeline *node;
    const struct output *out;
    bool replaces; /* otherwise a budget that exists is refused */
    bool is_dry_run;

    uint64_t written, replaced, refused;
    uint32_t db; /* of the batch */
    struct buffer batch, bytes;
};

/* Copies the budget to the batch, which must be empty or of its database. If an interrupted run may have written it,
 * then one that exists counts as written. */
void budget_writer_add(struct budget_writer *w, const struct whole_budget *b, bool may_be_written);
bool budget_writer_is_full(const struct budget_writer *w);
/* Writes the batch to the selected database, and reports the budgets that are refused. No reply may be outstanding.
 * False if the pipeline has failed. */
MUST_USE bool budget_writer_flush(struct budget_writer *w);
/* Counts a budget as refused, and says why unless there have been many. */
void budget_writer_refuse(struct budget_writer *w, struct bytes name, const char *reason);
/* Reports the refusals that were not shown. */
void budget_writer_close(struct budget_writer *w);

#endif
