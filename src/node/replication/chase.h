/* SPDX-License-Identifier: Apache-2.0 */
/* chase: anti-entropy: what is missing here, and whom to ask for it. Private to src/node. */
#ifndef QUIPU_NODE_CHASE_H
#define QUIPU_NODE_CHASE_H

#include "node/part.h"
#include "node/staging.h"

struct chase_replica {
    uint64_t seen_accepted; /* at the last round of gossip */
    uint32_t stalled_rounds;
    uint32_t spent_rounds;    /* in a row, at which no peer had more of it, and some of it was unclaimed */
    uint32_t ask_round, asks; /* at which of those a peer is asked; so often one was */
    link_id asked;            /* the last one */
    uint64_t mend_ms, seen_print;
    bool compared; /* with all that peers claim, and nothing has changed since */
};

void chase_plan_round(struct node *n);
/* Runs a round of gossip if one is due. */
void chase_step(struct node *n);
/* Whether a connected peer claims entries that this node lacks. */
bool chase_is_behind(struct node *n);
/* What a peer says of the replica has changed. */
void chase_heard(struct node *n, uint32_t replica, uint64_t claimed);
/* The peer sends a replica that its owner has come to send: it is told to stop, unless older entries are awaited. */
void chase_withdraw(struct node *n, struct peer_link *l, uint32_t replica);
/* Whether an older block is taken in, since it was asked for; then the rest of it is waited for. */
bool chase_mends(struct node *n, const struct peer_link *l, const struct incoming *item);

#endif
