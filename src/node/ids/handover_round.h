/* SPDX-License-Identifier: Apache-2.0 */
/* handover_round: decides when the corrector hands ids over to their meters (keyspace/meter/handover.h), and how far
 * that lets the horizon rise. Private to src/node.
 *
 *  (1) A pass follows one of the corrector's polls. Three passes in a window let one write store many ids.
 *  (2) The horizon passes a trailer only when every member has its id on disk. */
#ifndef QUIPU_NODE_HANDOVER_ROUND_H
#define QUIPU_NODE_HANDOVER_ROUND_H

#include "node/replication/barrier.h"

enum handover_state {
    HANDOVER_IDLE,
    HANDOVER_POLLING,
    HANDOVER_PASSING,
    HANDOVER_SYNCING,    /* until the writes are on this node's disk, */
    HANDOVER_REPLICATING /* ... and then on every member's */
};

struct handover;

struct handover_round {
    enum handover_state state;
    struct handover *pass; /* the running or the latest; NULL before the first */
    struct buffer settled; /* its seqs */
    struct barrier_poll poll;
    uint64_t due_ms, earliest_ms; /* for the next pass: as planned, and if the horizon waits for it */
    uint64_t step_at_ms;
    uint64_t append; /* that holds the latest writes */
    uint64_t seq;    /* that covers them once that is synced */
    uint32_t replica;
    uint64_t stored_ms; /* rule (2) */
};

/* The corrector starts a poll, after which it would raise the horizon to horizon_ms. */
void handover_round_begin(struct node *n, struct barrier_poll poll, uint64_t clock_ms, uint64_t horizon_ms);
void handover_round_step(struct node *n);
/* After a complete poll: the highest horizon that rule (2) allows. */
uint64_t handover_round_horizon_ms(const struct node *n);
void handover_round_release(struct handover_round *round);

#endif
