/* SPDX-License-Identifier: Apache-2.0 */
/* drain_handover: a node that leaves names a member, its heir, which drains its increments from then on. Private to
 * src/node; test/model/drain_handover.py is the model.
 *
 *  (1) The handover is the leaving node's last write (keyspace/ops/handover_table.h). It lists the replica IDs that the
 *      node has drained, each with its last seq. So it is on that node's disk before any peer has it.
 *  (2) A node that has handed over never drains those replicas again. If it runs on, or starts again, it first takes a
 *      replica ID without predecessors (rotation.h).
 *  (3) The heir drains them only once it has their entries up to those seqs, which include all earlier drains.
 *  (4) The heir is named by a replica ID. What it has inherited passes to its later IDs, and to its own heir.
 *  (5) Nothing but `leave` hands over, because a node that is forgotten may still be running and draining. */
#ifndef QUIPU_NODE_DRAIN_HANDOVER_H
#define QUIPU_NODE_DRAIN_HANDOVER_H

#include "node/part.h"

/* Rule (1). Call while the clients' writes are refused, and none is pending. */
void drain_handover_write(struct node *n, const struct id128 *heir);

/* Call when a peer begins to leave. The node then looks for handovers in every step, so that it has inherited before
 * the peer hears that its handover has arrived. */
void drain_handover_expect(struct node *n);
/* Rules (3) and (4): marks the replicas that this node has inherited (replicas_is_inherited). */
void drain_handover_step(struct node *n, bool timed);

/* The heir of a replica that was handed over, or else REPLICA_NONE. */
uint32_t drain_handover_heir(const struct node *n, uint32_t replica);

#endif
