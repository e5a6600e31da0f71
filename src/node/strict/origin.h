/* SPDX-License-Identifier: Apache-2.0 */
/* origin: forwards the budget steps of this node's clients to a peer that is taking turns anyway (runner.h), so that
 * the region's steps share those turns. Private to src/node; workers see node/forward_gate.h.
 *
 *  (1) Of the nodes with a valid offer, the one with the lowest name runs the steps. That may be this node. An
 *      offer over a slow link does not count.
 *  (2) A permit names the latest proposal that this node has seen, and lets the open steps run in the turn that
 *      follows it, and in no other. It is renewed after each proposal. So any turn that begins after a step has ended
 *      here, on any node, decides that step for good.
 *  (3) A step follows this node's earlier writes, of any level.
 *  (4) A step is answered only once this node holds all that its turn has read and written.
 *  (5) If a step is late or its link has closed, the node recalls all open steps, and their clients run them here. It
 *      then avoids that peer for a while.
 *  (6) A follower is sent only on the link of its pipeline's earlier steps, and only if none of them is known to have
 *      been returned or recalled. The node does not track single pipelines: each such event ends all that have begun.
 *  (7) If this node and the runner are a quorum, the results come with the proposal. They hold once both votes are on
 *      disk. The node then merges the writes that it has accepted, and ignores the runner's later report. */
#ifndef QUIPU_NODE_STRICT_ORIGIN_H
#define QUIPU_NODE_STRICT_ORIGIN_H

#include "node/part.h"

/* For any FRAME_FORWARD. It passes the runner's messages on. */
void forward_receive(struct node *n, struct peer_link *l, struct bytes body);
/* Call before voter_step, so that a permit reaches the runner before the vote that ends its round. */
void origin_step(struct node *n);
/* Rule (7). Call after voter_step, and before the step's append begins. */
void origin_learn(struct node *n);
uint64_t origin_wake_at_ms(const struct node *n);
/* The link of the oldest open step, or NULL. */
struct peer_link *origin_awaited_link(const struct node *n);

#endif
