/* SPDX-License-Identifier: Apache-2.0 */
/* step_sync: decides when budget steps use format version 7, and journals and replicates the state of the step logs
 * (keyspace/receipts/step_log.h). Private to src/node.
 *
 *  (1) Steps write the records and receipts of release 0.8.0 until this node has seen every member of every region run
 *      a later one, or until a peer has used the new format. From its first use, the node refuses peers of 0.8.0.
 *  (2) A report is sent before a link's first digest, and before any receipt that follows a change of its version.
 *      Other changes are reported periodically. */
#ifndef QUIPU_NODE_IDS_STEP_SYNC_H
#define QUIPU_NODE_IDS_STEP_SYNC_H

#include "node/part.h"

void step_sync_step(struct node *n, bool timed);
/* Call when a peer's options arrive. Returns whether rule (1) refuses it. */
bool step_sync_refuses(const struct node *n, uint64_t options);
/* The message for a peer whose release is too old. */
const char *step_sync_refusal(const struct node *n);

/* Call when recovery finds format version 7. */
void step_sync_recover_format(struct node *n);
/* Call before an append's identity record is written. It requests one if the format has changed. */
void step_sync_choose_format(struct node *n);
bool step_sync_has_format(const struct node *n);
/* Writes a batch for the append that is being emitted. False if the state has not changed. */
bool step_sync_write_report(struct node *n, struct buffer *batch);

/* Sends a report if the peer lacks the current version. */
void step_sync_send(struct node *n, struct peer_link *l);
/* ERR_CORRUPT, ERR_NOMEM. */
MUST_USE enum err step_sync_receive(struct node *n, struct peer_link *l, struct reader *report);

#endif
