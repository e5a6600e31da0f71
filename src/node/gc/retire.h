/* SPDX-License-Identifier: Apache-2.0 */
/* retire: frees the expired and deleted entries of replicas that no member owns (crdt/gc/retirement.h).
 *
 * While all members are connected and such a replica has entries, each node scans its keyspace periodically. It
 * journals what it removes and sends the list to its peers; a peer that misses it reconciles. Until all have removed
 * the same entries their fingerprints differ, which keeps GC from dropping the baselines that cleared them. */
#ifndef QUIPU_NODE_RETIRE_H
#define QUIPU_NODE_RETIRE_H

#include "keyspace/gc/retire.h"

struct retire {
    uint64_t retention_ms; /* of deleted entries; 0: nothing is retired */
    uint64_t scan_at_ms;
    bool is_scanning;
    struct retirement_scan scan;
    struct buffer stable, ownerless_since_ms; /* uint64_t by replica, as of the start of the scan */
};

struct node;

/* Call on every tick. */
void retire_step(struct node *n);
void retire_release(struct retire *r);

#endif
