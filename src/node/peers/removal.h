/* SPDX-License-Identifier: Apache-2.0 */
/* removal: --forget-after-ms. Private to src/node.
 *
 *  (1) A member's timer runs while it is down and this node reaches a majority (cluster/quorum.h). It restarts when
 *      either ends, so a node that returns from a partition forgets no member.
 *  (2) When it expires, the node asks all its peers. If none hears the member, and those that have answered make a
 *      majority, the node forgets it as an operator would. */
#ifndef QUIPU_NODE_PEERS_REMOVAL_H
#define QUIPU_NODE_PEERS_REMOVAL_H

#include "node/part.h"

/* Call on every tick. */
void removal_step(struct node *n);

#endif
