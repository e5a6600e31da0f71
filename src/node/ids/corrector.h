/* SPDX-License-Identifier: Apache-2.0 */
/* corrector: the periodic round that reports, corrects and expires receipts (IDS.md). Private to src/node.
 *
 *  (1) Only one member corrects duplicates and advances the horizon: the one that every member's report elects.
 *  (2) It polls all members first (barrier.h), so it holds every correction that a predecessor has made.
 *  (3) The horizon stays a window behind the clocks that the members reported before that poll. So receipts outlast
 *      any outage, memory permitting. It also waits for the handover of ids to their meters, and for an
 *      audit (keyspace/ops/step_audit.h).
 *  (4) A forgotten member does not delay corrections, but holds the horizon back (keyspace/receipts/removals.h). */
#ifndef QUIPU_NODE_IDS_CORRECTOR_H
#define QUIPU_NODE_IDS_CORRECTOR_H

#include "node/part.h"

void corrector_start(struct node *n);
void corrector_step(struct node *n);
uint64_t corrector_wake_at_ms(const struct node *n);

#endif
