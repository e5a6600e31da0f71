/* SPDX-License-Identifier: Apache-2.0 */
/* acks: clients that wait until their writes are on the disks of enough peers. Private to src/node. */
#ifndef QUIPU_NODE_REPLICATION_ACKS_H
#define QUIPU_NODE_REPLICATION_ACKS_H

#include "node/part.h"

#define ACK_MARKS 1024u

struct acks_link {
    uint64_t asked_to;    /* the peer was asked to confirm this node's entries up to this seq */
    uint64_t covered;     /* own entries that were live up to this seq are on the peer's disk: see acks_sent_all */
    uint64_t pending[16]; /* later such seqs, which count once the peer confirms them */
    uint32_t pending_count;
};

void acks_take(struct node *n, const struct event *event);
void acks_cancel(struct node *n, uint64_t ticket);        /* answers it at once, if it still waits */
void acks_sent_all(struct node *n, struct peer_link *l);  /* the peer has been sent all own entries */
void acks_confirmed(struct node *n, struct peer_link *l); /* the peer has reported its durable version */
void acks_synced(struct node *n, uint64_t commit, uint64_t seq);
/* Replica `from` was reassigned after seq `divergence`. The running incarnation's writes keep their seqs under the new
 * ID; the entries that it started with stay under the old one. */
void acks_reassigned(struct node *n, uint32_t from, uint64_t divergence);
void acks_step(struct node *n);
uint64_t acks_wake_at_ms(const struct node *n);
/* The highest seq of this node that a client, or a change of its replica ID, waits for; 0: none does. */
uint64_t acks_wanted_to(const struct node *n);
/* Call after sending entries. */
void acks_ask_to_confirm(struct node *n, struct peer_link *l);
/* The link's cursor was reset. */
void acks_link_rewound(struct peer_link *l);
/* Clients no longer wait for its entries (commit.h). */
void acks_proposal_aborted(struct node *n);

#endif
