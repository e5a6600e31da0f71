/* SPDX-License-Identifier: Apache-2.0 */
/* announcer: tells each peer which configurations this node knows, and how it can serve as a voter. Private to
 * src/node.
 *
 *  (1) The announcement is sent on each new link, and after each change.
 *  (2) A node is fit to become a voter once it has caught up with its peers. After it was dropped from the voters, it
 *      has to catch up again.
 *  (3) A node retires while it leaves the cluster, or hands over its vote before it stops (reconfiguration.h). */
#ifndef QUIPU_NODE_STRICT_ANNOUNCER_H
#define QUIPU_NODE_STRICT_ANNOUNCER_H

#include "node/strict/vote_link.h"

/* Call after electorate_step, and again after a change that must reach the peers before the region lock does. */
void announcer_step(struct node *n, bool timed);
/* For a message of the kind VOTE_ANNOUNCE. */
void announcer_receive(struct node *n, struct peer_link *l, struct bytes body);

/* As of the last step. */
const struct voter_report *announcer_own_report(const struct node *n);
/* Rises when this node's or a peer's announcement changes. */
uint64_t announcer_version(const struct node *n);
/* Whether this node or a peer, of any region, has held writes since then that only a probe can decide. */
bool announcer_has_seen_orphan(const struct node *n, uint64_t since_ms);
/* Rule (3), for a node that stops. */
void announcer_retire(struct node *n);

#endif
