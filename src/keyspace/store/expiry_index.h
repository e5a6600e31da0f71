/* SPDX-License-Identifier: Apache-2.0 */
/* ends: a shard's expiry index, which finds the counters that the clock changes. Used under the shard's lock.
 *
 * It is a tree of minimums whose leaves are buckets of consecutive cells, and takes under a byte per counter.
 *  (1) A bucket's time is a lower bound for until_ms of its counters. So extending or removing a TTL costs nothing
 *      here; when the old time comes, the caller scans the bucket and corrects it.
 *  (2) An inner node is the minimum of its children. */
#ifndef QUIPU_COUNT_KEYSPACE_ENDS_H
#define QUIPU_COUNT_KEYSPACE_ENDS_H

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ENDS_BUCKET_CELLS 16u

/* Zero-initialised is empty. */
struct ends {
    uint64_t *times;     /* the inner nodes in level order, then the buckets */
    uint32_t inner, cap; /* how many of each */
    uint32_t cells;      /* the shard's highest cell number */
    uint32_t count;      /* counters that the clock will change */
    uint64_t passed;     /* counters that a deadline has ended */
};

void ends_release(struct ends *e);
size_t ends_bytes(const struct ends *e);
/* After ERR_OK there is a bucket for each cell, and for the next new one. */
MUST_USE enum err ends_reserve(struct ends *e);
/* The clock changes the cell's counter at that time. */
void ends_schedule(struct ends *e, uint32_t cell, uint64_t at_ms);
/* The first cell of the earliest bucket, if its time has come; else 0. */
uint32_t ends_due(const struct ends *e, uint64_t now_ms);
/* Sets the time of the cell's bucket after a scan. */
void ends_correct(struct ends *e, uint32_t cell, uint64_t earliest_ms);
/* For the invariant checker: whether ends_due would find the cell by that time. */
bool ends_covers(const struct ends *e, uint32_t cell, uint64_t at_ms);

#endif
