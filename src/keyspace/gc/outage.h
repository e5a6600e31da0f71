/* SPDX-License-Identifier: Apache-2.0 */
/* gc_outage: the counters that garbage collection sets aside for an excused member (docs/internals/OUTAGES.md).
 *
 * A *pinned* counter keeps its reset, which the member may have together with entries that only this reset clears.
 * Without it the member would count those again, between receiving the rewritten entry and receiving theirs. A later
 * reset overwrites all evidence of the earlier one, so the counters are pinned when the member is excused. GC has been
 * paused since its link ended, and has therefore kept every reset that it can have. Pins are not journaled: a node that
 * starts in an outage pins the resets that it has then.
 *
 * A *parked* counter has left the GC queue, because only the member's return or a write can let GC continue.
 *
 * Every function needs the shard's lock. */
#ifndef QUIPU_KEYSPACE_GC_OUTAGE_H
#define QUIPU_KEYSPACE_GC_OUTAGE_H

#include "keyspace/gc/collect.h"

struct shard;

/* Does one slice of adapting the shard to a change in the excused members. While that leaves t->more set, GC must not
 * touch the shard. ERR_NOMEM: call it again. */
MUST_USE enum err shard_follow_outage(struct keyspace *k, struct shard *s, struct tidying *t);
bool shard_is_pinned(const struct keyspace *k, const struct shard *s, uint32_t number, uint64_t contact_ms);

#endif
