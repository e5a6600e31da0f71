/* SPDX-License-Identifier: Apache-2.0 */
/* merge queue: peers' blocks from their journal write until they are both merged and synced. Private to src/node.
 *
 * Blocks are merged in the step that reports their write, unless a script or transaction is running
 * (keyspace/gate.h). Heartbeats and the region lock go on meanwhile.
 *
 *  (1) Blocks are merged in journal order. commits.merged is the append up to which all are.
 *  (2) A block counts as durable once it is both merged and synced.
 *  (3) The queue is bounded: while a script keeps it full, the node drops new blocks and asks for them again later. It
 *      keeps reading its links, which also carry heartbeats and lock requests. Blocks whose append waits for a script
 *      count as queued.
 *  (4) A backlog is merged over several steps. The gate stays closed for what was written when the first began.
 *  (5) The blocks of a reassembled delta are merged in one step. Between steps the node serves its version to peers as
 *      a commit boundary, and only the last block ends at one. Rule (3) of reassembly.h limits their size. */
#ifndef QUIPU_NODE_REPLICATION_MERGE_QUEUE_H
#define QUIPU_NODE_REPLICATION_MERGE_QUEUE_H

#include "node/staging.h"

/* Takes over the blocks of the append that has just been written. */
void merge_queue_add(struct node *n, struct incoming_list *blocks);
/* Merges what it may, and marks what is merged and synced as durable. */
void merge_queue_step(struct node *n);
/* Rule (3). If it returns true, the caller drops the block. */
bool merge_queue_refuses(struct node *n);
/* Rule (4): the next step is due at once. */
bool merge_queue_is_merging(const struct node *n);
/* How many blocks of the append after commits.merged are merged already. */
uint32_t merge_queue_position(const struct node *n);

#endif
