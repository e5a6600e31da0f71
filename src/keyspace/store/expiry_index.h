/* SPDX-License-Identifier: Apache-2.0 */
/* expiry_index: finds the counters of a stripe that change as time passes. Used under the stripe's lock.
 *
 * It is a tree of minimums whose leaves are buckets of consecutive cells, and takes under a byte per counter.
 *  (1) A bucket's time is a lower bound for until_ms of its counters. So extending or removing a TTL costs nothing
 *      here; when the old time comes, the caller scans the bucket and corrects it.
 *  (2) An inner node is the minimum of its children. */
#ifndef QUIPU_KEYSPACE_STORE_EXPIRY_INDEX_H
#define QUIPU_KEYSPACE_STORE_EXPIRY_INDEX_H

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define EXPIRY_BUCKET_CELLS 16u

/* Zero-initialised is empty. */
struct expiry_index {
    uint64_t *times;     /* the inner nodes in level order, then the buckets */
    uint32_t inner, cap; /* how many of each */
    uint32_t cells;      /* the stripe's highest cell number */
    uint32_t count;      /* counters that are scheduled */
    uint64_t expired;    /* counters that have expired so far */
};

void expiry_index_release(struct expiry_index *e);
size_t expiry_index_bytes(const struct expiry_index *e);
/* After ERR_OK there is a bucket for each cell, and for the next new one. */
MUST_USE enum err expiry_index_reserve(struct expiry_index *e);
/* Schedules the cell's counter for evaluation at that time. */
void expiry_index_schedule(struct expiry_index *e, uint32_t cell, uint64_t at_ms);
/* Makes every bucket due, so that the caller scans it. */
void expiry_index_schedule_all(struct expiry_index *e);
/* The first cell of the earliest bucket, if its time has come; else 0. */
uint32_t expiry_index_next_due(const struct expiry_index *e, uint64_t now_ms);
/* Sets the time of the cell's bucket after a scan. */
void expiry_index_correct(struct expiry_index *e, uint32_t cell, uint64_t earliest_ms);
/* For the invariant checker: whether expiry_index_next_due would find the cell by that time. */
bool expiry_index_covers(const struct expiry_index *e, uint32_t cell, uint64_t at_ms);

#endif
