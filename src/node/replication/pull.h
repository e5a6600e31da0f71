/* SPDX-License-Identifier: Apache-2.0 */
/* pull: anti-entropy, which requests from a peer the entries that this node lacks. Private to src/node. */
#ifndef QUIPU_NODE_REPLICATION_PULL_H
#define QUIPU_NODE_REPLICATION_PULL_H

#include "node/part.h"
#include "node/staging.h"

struct pull_replica {
    uint64_t seen_progress; /* at the last gossip round */
    uint32_t stalled_rounds;
    uint32_t spent_rounds;    /* consecutive rounds with unclaimed entries in which no peer had more */
    uint32_t ask_round, asks; /* the stalled round of the next request; requests so far */
    link_id asked;            /* the link of the last request */
    uint64_t repair_ms, seen_fingerprint;
    bool compared; /* with all peers' fingerprints, and nothing has changed since */
};

void pull_plan_round(struct node *n);
/* Runs a round of gossip if one is due. */
void pull_step(struct node *n);
/* Whether a connected peer reports entries that this node lacks. */
bool pull_is_behind(struct node *n);
/* A number that changes while those arrive. */
uint64_t pull_progress(struct node *n);
/* A peer has reported a new version of the replica. */
void pull_note_version(struct node *n, uint32_t replica, uint64_t reported);
/* Cancels a request to this peer now that the replica's owner is connected, unless it is a repair. */
void pull_cancel(struct node *n, struct peer_link *l, uint32_t replica);
/* Whether to accept an old block because it belongs to a requested repair. If so, the repair's timeout restarts. */
bool pull_accepts_repair(struct node *n, const struct peer_link *l, const struct incoming *item);

#endif
