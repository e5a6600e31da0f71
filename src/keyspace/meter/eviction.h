/* SPDX-License-Identifier: Apache-2.0 */
/* eviction: deletes the ids of untimed events (untimed_ids.h) when memory is short. It is part of the scan of
 * void_buckets.h, which exempts them from the limit meanwhile.
 *
 *  (1) One pass measures them by period. The next deletes the oldest periods of all meters, until a sixteenth of the
 *      limit is free.
 *  (2) Any node evicts, since the limits may differ. Its deletions replicate like a sweep's. */
#ifndef QUIPU_KEYSPACE_METER_EVICTION_H
#define QUIPU_KEYSPACE_METER_EVICTION_H

#include "keyspace/keys/open_key.h"

#define EVICTION_AGES 8u /* in periods; the last includes all older ones */

/* For one pass. Set the first, and zero the rest. */
struct eviction {
    uint64_t until_ms; /* it deletes the periods that start before this */

    uint64_t bytes_by_age[EVICTION_AGES];
    uint64_t deleted_bytes; /* of blocks that only wait to be freed, including those that this pass has deleted */
    uint64_t now_ms;        /* that the ages refer to */
    bool has_written;
};

/* For any member of a meter. Returns the work, in members visited. */
int64_t eviction_visit(struct eviction *e, struct open_key *o, struct key_member *m);
/* After a pass: the memory that it has found. */
uint64_t eviction_bytes(const struct eviction *e);
/* After a pass: until_ms for the next one, or 0 if that should only measure. */
uint64_t eviction_plan_ms(const struct eviction *e, const struct keyspace *k);

#endif
