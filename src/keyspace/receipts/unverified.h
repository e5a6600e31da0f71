/* SPDX-License-Identifier: Apache-2.0 */
/* unverified: the time in which a budget step or an event may count twice without the cluster being able to tell. Any
 * thread.
 *
 * A node sets the range when it finds that it and a peer have each missed writes of the other, and that the receipts to
 * compare them are gone (step_log.h, late_return.h). All members store it. Meters' answers that overlap it are
 * incomplete until an operator accepts the sums. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_UNVERIFIED_H
#define QUIPU_KEYSPACE_RECEIPTS_UNVERIFIED_H

#include "base/bytes.h"

struct keyspace;

/* Unix times, both included. The range is empty if to_ms is 0. */
struct time_range {
    uint64_t from_ms, to_ms;
};

static inline struct time_range time_range_union(struct time_range a, struct time_range b)
{
    if (a.to_ms == 0 || b.to_ms == 0) return a.to_ms == 0 ? b : a;
    return (struct time_range){ lesser(a.from_ms, b.from_ms), greater(a.to_ms, b.to_ms) };
}

struct time_range keyspace_unverified_range(const struct keyspace *k);
/* Clears the range, and returns what it was. The node journals and replicates that in its next step. */
struct time_range keyspace_accept_unverified(struct keyspace *k);

#endif
