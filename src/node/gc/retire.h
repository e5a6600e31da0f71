/* SPDX-License-Identifier: Apache-2.0 */
/* retire: frees the expired and deleted entries of replicas that no member owns (crdt/gc/retirement.h).
 *
 * While no member is absent or stalled and such a replica has entries, each node scans its keyspace periodically. It
 * journals what it removes and sends the list to its peers; a peer that misses it reconciles. Until all have removed
 * the same entries their fingerprints differ, which keeps GC from dropping the baselines that cleared them. */
#ifndef QUIPU_NODE_GC_RETIRE_H
#define QUIPU_NODE_GC_RETIRE_H

#include "node/part.h"

void retire_step(struct node *n);

#endif
