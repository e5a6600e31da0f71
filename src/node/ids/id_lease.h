/* SPDX-License-Identifier: Apache-2.0 */
/* id_lease: for how long this node may answer a replay without a witness (METERS.md). Private to src/node.
 *
 * A poll (barrier.h) delivers every deletion from before its start. A later deletion is not acknowledged until this
 * node has it, or for METER_LEASE_MS. So until that long after the start, no client can have seen the reply to a
 * deletion that this node lacks. */
#ifndef QUIPU_NODE_IDS_ID_LEASE_H
#define QUIPU_NODE_IDS_ID_LEASE_H

#include "node/replication/barrier.h"

/* A moment by the monotonic clock and by the keyspace's. Workers have only the latter, which can stand still. */
struct lease_time {
    uint64_t now_ms, clock_ms;
};

struct id_lease {
    bool is_polling;
    struct barrier_poll poll;
    struct lease_time started, end;
};

/* Polls while the node holds trailers or witnesses. The corrector's rounds keep the node awake for that long. */
void id_lease_step(struct node *n, struct id_lease *lease);

#endif
