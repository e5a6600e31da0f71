/* SPDX-License-Identifier: Apache-2.0 */
/* batch: consecutive receipts of one log as bytes, the same in the journal, in snapshots and on links
 * (docs/internals/FORMATS.md). Every batch starts with its writer's horizon. These functions take the store's lock. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_BATCH_H
#define QUIPU_KEYSPACE_RECEIPTS_BATCH_H

#include "keyspace/receipts/receipts.h"

/* Writes the next receipts from *position on, and advances it. False if there are none; it is then the log's end. */
bool receipt_batch_write(struct receipts *r, const struct receipt_log *log, uint64_t *position, struct buffer *out);

/* Writes a batch that holds the state of the step logs instead of receipts (step_report.h). */
void receipt_batch_write_report(struct receipts *r, struct buffer *out);

/* The position of a snapshot. Start with zeroes. */
struct receipt_scan {
    uint32_t log;
    uint64_t position, end;
    bool has_begun, has_ended;
};
/* Writes the next batch of a snapshot. False if there is none. */
bool receipt_batch_scan(struct receipts *r, struct receipt_scan *scan, struct buffer *out);

struct batch_extent {
    struct receipt_log *log; /* NULL if the batch has no receipts */
    uint64_t end;
};
/* Adds the receipts that are new to this node. During recovery now_ms is 0, and the receipts' dates serve as the clock.
 * ERR_CORRUPT leaves those before the fault in place. ERR_NOMEM. */
MUST_USE enum err receipt_batch_merge(struct keyspace *k, struct bytes batch, uint64_t now_ms,
                                      struct batch_extent *ret_extent);

#endif
