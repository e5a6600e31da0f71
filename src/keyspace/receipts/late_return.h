/* SPDX-License-Identifier: Apache-2.0 */
/* late_return: a forgotten member finds out whether the cluster can still check the writes that it brings back
 * (docs/internals/IDS.md). The functions need the store's lock.
 *
 *  (1) The member examines its receipts of events and steps that its first peer lacks, before it adopts that peer's
 *      horizon. If receipts of which they could be copies have been dropped, their time is unverified (unverified.h).
 *  (2) The return itself takes memory, so the same applies to later drops, until the corrector has seen the writes. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_LATE_RETURN_H
#define QUIPU_KEYSPACE_RECEIPTS_LATE_RETURN_H

#include "keyspace/receipts/step_report.h"

/* Writes that the cluster has not compared with its own yet. */
struct unchecked_writes {
    struct time_range range;             /* of the sums that a copy would make wrong; empty if there are none */
    uint64_t copies_until_ms[LOG_KINDS]; /* the latest date of a copy that only its receipt can reveal, or 0 */
};

struct late_return {
    uint32_t epoch;      /* of the node's membership, at the latest examination; a higher one means a return */
    uint64_t name_hash;  /* the node's own */
    uint64_t horizon_ms; /* with which it has returned */
    uint64_t apart_ms;   /* until then, the node had no link to some member, so a poll may have left it out */
    struct unchecked_writes writes;
};

struct replicas;

/* What the first peer has. */
struct return_peer {
    uint64_t horizon_ms;
    const struct peer_cursors *cursors;
    uint64_t (*known_seq)(const void *context, uint32_t replica);
    const struct replicas *own; /* what the member itself has */
    const void *context;
};

/* Rule (1). `retention_ms` is how long a step's record lasts. */
void late_return_examine(struct receipts *r, const struct return_peer *peer, uint64_t now_ms, uint64_t retention_ms);
/* Rule (2). Call periodically. */
void late_return_watch(struct receipts *r, bool has_all_members, uint64_t now_ms);

#endif
