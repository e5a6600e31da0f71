/* SPDX-License-Identifier: Apache-2.0 */
/* handover_round: decides when the corrector hands ids over to their meters (keyspace/meter/handover.h), and how far
 * that lets the horizon rise. Private to src/node.
 *
 *  (1) A pass follows one of the corrector's polls, once per window so that one write stores many ids.
 *  (2) The horizon passes an event only when every member has its id on disk.
 *  (3) Untimed events are included once every member reads format version 8, unless --meter-id-retention is 0. */
#ifndef QUIPU_NODE_IDS_HANDOVER_ROUND_H
#define QUIPU_NODE_IDS_HANDOVER_ROUND_H

#include "node/replication/barrier.h"

enum handover_state {
    HANDOVER_IDLE,
    HANDOVER_POLLING,
    HANDOVER_PASSING,
    HANDOVER_SYNCING,    /* until the writes are on this node's disk, */
    HANDOVER_REPLICATING /* ... and then on every member's */
};

/* Rule (3). Call it at every step. */
void handover_round_configure(struct node *n);
/* The corrector starts a poll, after which it would raise the horizon to horizon_ms. */
void handover_round_begin(struct node *n, struct barrier_poll poll, uint64_t clock_ms, uint64_t horizon_ms);
void handover_round_step(struct node *n);
/* After a complete poll: the highest horizon that rule (2) allows. */
uint64_t handover_round_horizon_ms(const struct node *n);
enum handover_state handover_round_state(const struct node *n);

#endif
