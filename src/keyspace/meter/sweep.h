/* SPDX-License-Identifier: Apache-2.0 */
/* sweep: one pass over all meters, which frees old buckets and repairs coarse ones. For the node only.
 *
 *  (1) A pass deletes the buckets below the floors that it finds, and only then raises those. So a later pass deletes
 *      what this one makes void.
 *  (2) A floor passes a period only if its bucket equals the sum of the finer ones, which it is about to replace.
 *  (3) A crash or a lost disk can leave an event in only some of its buckets. The difference is added to the coarser
 *      bucket, but only if it cannot be due to entries in transit.
 *  (4) A large meter, such as one after a backfill, is visited in slices. A survey of its members only chooses the
 *      periods to visit. Each of those is then read and evaluated under one hold of the lock.
 *  (5) A void bucket stays while it has receipts. It shows whether a duplicate still counts in the coarser ones. So
 *      does the hour of such a minute: a correction would revive it with the wrong amount, which counts if a reset has
 *      removed the floor.
 *  (6) A block of ids is deleted when nothing has been added to it for the retention, or with the last bucket. The
 *      former waits for a poll and for the meter's witnesses, whose events would seem to have been deleted. A block
 *      of untimed ids is also deleted a day after its period, which waits for nothing. */
#ifndef QUIPU_KEYSPACE_METER_SWEEP_H
#define QUIPU_KEYSPACE_METER_SWEEP_H

#include "keyspace/meter/periods.h"

#define PERIOD_SET_BITS 4096u

/* Numbers of hours or days. It may contain more than were added. */
struct period_set {
    uint32_t first, end;
    uint64_t bits[PERIOD_SET_BITS / 64]; /* by number, modulo their count */
};

enum visit_phase { VISIT_NONE, VISIT_SURVEY, VISIT_PERIODS };

/* How far the pass is with one meter. */
struct meter_progress {
    enum visit_phase phase;
    uint64_t key_hash;
    bool has_buckets;
    uint32_t cursor;                           /* of the survey */
    struct meter_times oldest;                 /* the start of each resolution's first bucket above its floor */
    uint128 difference;                        /* the sum of bucket_imbalance */
    struct period_set periods[RESOLUTION_DAY]; /* still to be visited, by their finer resolution */
    uint64_t blocked_ms[RESOLUTION_DAY];       /* the floor of this resolution and the coarser ones may not pass it */
};

/* Set the first four, and zero the rest. */
struct meter_sweep {
    struct meter_times limits;   /* floors may rise up to these; that of days rises past one bucket at most */
    struct settled_seqs settled; /* empty: no repairs */
    uint64_t ids_from_ms;        /* blocks that were last written before this are deleted */
    uint64_t untimed_from_ms;    /* and so are those of untimed ids whose period starts before this */

    uint32_t stripe, collection;
    struct meter_progress meter;
    bool has_written;
    bool has_more;   /* it has changed a floor or a coarse bucket, or has failed to */
    bool needs_poll; /* something has to wait until it is settled */
};

/* About a millisecond of work. True once the pass has ended. */
bool meter_sweep_step(struct keyspace *k, struct meter_sweep *sweep);

#endif
