/* SPDX-License-Identifier: Apache-2.0 */
/* step_round: the periodic work on the receipts of budget steps (keyspace/receipts/step_log.h). Private to src/node.
 *
 *  (1) The corrector makes receipts obsolete. It notes the end of each step log, and then runs three rounds. In each it
 *      polls all members, and waits until they all have on disk what it then holds. The first round gives them the
 *      steps, and the second any record that a delta had omitted as superseded. No member can run a copy after that,
 *      and the third round gives them all the earlier copies.
 *  (2) In a cluster of one region, the audit finds every duplicate for as long as the records last. So a node keeps
 *      only the receipts from the first window of an outage, even if it has room for more.
 *  (3) When a forgotten member rejoins, each node polls all members, and then runs the audit. */
#ifndef QUIPU_NODE_IDS_STEP_ROUND_H
#define QUIPU_NODE_IDS_STEP_ROUND_H

#include "node/part.h"

void step_round_step(struct node *n);
uint64_t step_round_wake_at_ms(const struct node *n);

#endif
