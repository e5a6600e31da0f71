/* SPDX-License-Identifier: Apache-2.0 */
/* lost_usage: the time in which a lost member may have acknowledged events that no other member has (writers.h). Any
 * thread. The node journals and replicates each change in its next periodic step.
 *
 * An event can have its own time, from the start of its meter's retention to an hour ahead. So a loss affects the sums
 * of all those times, and not only those of the range in which the events were sent. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_LOST_USAGE_H
#define QUIPU_KEYSPACE_RECEIPTS_LOST_USAGE_H

#include "keyspace/receipts/unverified.h"

/* From the last contact to the removal, for warnings. It leaves out the losses that concern no meter. */
struct time_range keyspace_lost_range(const struct keyspace *k);
/* Whether a sum that begins at this time may lack events. If so, the loss concerns meters from then on. */
bool keyspace_may_lack_events(struct keyspace *k, uint64_t from_ms);
/* Settles all losses, and returns their range. */
struct time_range keyspace_accept_lost(struct keyspace *k);
/* Whether this process has stored any part of a meter. */
bool keyspace_has_had_meters(const struct keyspace *k);

#endif
