/* SPDX-License-Identifier: Apache-2.0 */
/* acks: clients that wait until their writes are on the disks of enough peers. Private to src/node. */
#ifndef QUIPU_NODE_ACKS_H
#define QUIPU_NODE_ACKS_H

#include "node/part.h"

#define ACK_MARKS 1024u

struct acks_link {
    uint64_t asked_to;   /* the peer was asked to confirm this node's entries up to there */
    uint64_t whole;      /* own entries that were live up to this seq are on the peer's disk: see acks_sent_all */
    uint64_t wholes[16]; /* ... or will be, once it says that it has so much */
    uint32_t wholes_count;
};

void acks_take(struct node *n, const struct event *event);
void acks_cancel(struct node *n, uint64_t ticket);        /* it is answered at once, if it still waits */
void acks_sent_all(struct node *n, struct peer_link *l);  /* ... that there is */
void acks_confirmed(struct node *n, struct peer_link *l); /* the peer says how much it has on disk */
void acks_synced(struct node *n, uint64_t commit, uint64_t seq);
/* The id `from` was split at `fork`. What this boot wrote above that is under the present one now, with the same seqs;
 * what it began with is not. */
void acks_moved(struct node *n, uint32_t from, uint64_t fork);
void acks_judge(struct node *n);
uint64_t acks_wake_at_ms(const struct node *n);
/* The highest seq of this node that a client waits for; 0: none does. */
uint64_t acks_wanted_to(const struct node *n);
/* Call after sending entries. */
void acks_ask_to_confirm(struct node *n, struct peer_link *l);
/* The link's cursor was reset. */
void acks_link_rewound(struct peer_link *l);

#endif
