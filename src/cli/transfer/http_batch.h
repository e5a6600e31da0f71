/* SPDX-License-Identifier: Apache-2.0 */
/* http_batch: adds to counters through a proxy that speaks only HTTP. Each batch is a transaction that also stores its
 * last line in a counter, so that the user can find out where to resume. */
#ifndef QUIPU_CLI_TRANSFER_HTTP_BATCH_H
#define QUIPU_CLI_TRANSFER_HTTP_BATCH_H

#include "cli/options.h"
#include "cli/output.h"
#include "cli/transfer/checkpoint.h"
#include "cli/transfer/row.h"

/* The caller sets the first group. */
struct http_batches {
    const struct options *options;
    const struct output *out;
    const struct checkpoint *checkpoint; /* only names the counter */

    struct buffer counter; /* in the database of the last batch */
    uint32_t db;
    bool is_unsure; /* the last batch may have been applied */
};

/* The rows have one database, and names in UTF-8. False after a message. */
MUST_USE bool http_batches_post(struct http_batches *h, struct row *rows, size_t count, struct row_rejecter rejecter);
/* If the outcome is unsure, it says how to resume after this line. Otherwise it deletes the counter. */
void http_batches_close(struct http_batches *h, uint64_t acknowledged_line);

#endif
