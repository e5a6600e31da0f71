/* SPDX-License-Identifier: Apache-2.0 */
/* bootstrap_review: applies the rules of bootstrap.h to what the peers have reported, and tells them and the operator
 * of the result. It is apart from that state because it calls the parts that read it. Private to src/node. */
#ifndef QUIPU_NODE_PEERS_BOOTSTRAP_REVIEW_H
#define QUIPU_NODE_PEERS_BOOTSTRAP_REVIEW_H

#include "node/part.h"

/* Call after bootstrap_start, and in each step after initial_sync_step. */
void bootstrap_review_step(struct node *n, bool timed);

#endif
