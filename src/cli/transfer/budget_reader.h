/* SPDX-License-Identifier: Apache-2.0 */
/* budget_reader: reads whole budgets from a node with QUIPU.BUDGET DUMP, each as it was at one moment.
 *
 * Most budgets fit in one page. A larger one is read twice in small pages, which delay no other client. If it has
 * changed in between, it is read in one large page, and if it does not fit even there, it is left out. */
#ifndef QUIPU_CLI_TRANSFER_BUDGET_READER_H
#define QUIPU_CLI_TRANSFER_BUDGET_READER_H

#include "cli/transfer/pipeline.h"
#include "cli/transfer/whole_budget.h"

#define BUDGET_READER_NAMES_MAX 256u

struct budget_reader {
    struct pipeline *node;
    uint32_t db; /* that it has selected */
    budget_consumer *consume;
    void (*leave_out)(void *context, struct bytes name, const char *reason, const char *advice);
    void *context;
};

/* No reply may be outstanding for these two. */

/* False if the server lacks the command, or the pipeline has failed. */
bool budget_reader_is_supported(struct pipeline *p);
/* A budget that no longer exists is ignored. */
MUST_USE bool budget_reader_run(const struct budget_reader *r, const struct bytes *names, size_t count);

#endif
