/* SPDX-License-Identifier: Apache-2.0 */
/* step_sync: journals and replicates the state of the step logs (keyspace/receipts/step_log.h). Private to src/node.
 *
 * A report is sent before a link's first digest, and before any receipt that follows a change of its version. Other
 * changes are reported periodically. */
#ifndef QUIPU_NODE_IDS_STEP_SYNC_H
#define QUIPU_NODE_IDS_STEP_SYNC_H

#include "node/part.h"

void step_sync_step(struct node *n);

/* Writes a batch for the append that is being emitted. False if the state has not changed. */
bool step_sync_write_report(struct node *n, struct buffer *batch);

/* Sends a report if the peer lacks the current version. */
void step_sync_send(struct node *n, struct peer_link *l);
/* ERR_CORRUPT, ERR_NOMEM. */
MUST_USE enum err step_sync_receive(struct node *n, struct peer_link *l, struct reader *report);

#endif
