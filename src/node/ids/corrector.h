/* SPDX-License-Identifier: Apache-2.0 */
/* corrector: the periodic round that reports, corrects and expires receipts (IDS.md). Private to src/node.
 *
 *  (1) Only one member corrects duplicates and advances the horizon: the one that every member's report elects.
 *  (2) It polls all members first (barrier.h), so it holds every correction that a predecessor has made.
 *  (3) The horizon stays a window behind the clocks that the members reported before that poll. So receipts outlast
 *      any outage, memory permitting. It also waits for the handover of ids to their meters. */
#ifndef QUIPU_NODE_CORRECTOR_H
#define QUIPU_NODE_CORRECTOR_H

#include "keyspace/receipts/duplicates.h"
#include "node/ids/handover_round.h"

struct corrector {
    uint64_t round_at_ms, pass_at_ms;
    bool is_active; /* the node or a peer held receipts at the last round */
    bool is_polling, is_passing, is_expiring;
    struct barrier_poll poll;
    uint64_t poll_clock_ms; /* the earliest clock before the poll */
    struct duplicate_pass pass;
    struct handover_round handover;
};

void corrector_start(struct node *n);
void corrector_release(struct corrector *c);
void corrector_step(struct node *n);
uint64_t corrector_wake_at_ms(const struct node *n);

#endif
