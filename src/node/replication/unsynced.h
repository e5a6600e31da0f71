/* SPDX-License-Identifier: Apache-2.0 */
/* unsynced: entries that have left their owner before its sync (early_release.h), and so may be on no disk. A node
 * treats them as such until it has synced them itself. Private to src/node.
 *
 *  (1) A node announces a block of such entries with FRAME_UNSYNCED, also if it only forwards it.
 *  (2) While such entries are visible, replies that may show them wait for the append that holds them
 *      (keyspace_unsynced_commit).
 *  (3) The announcement lists the sender's unsynced entries of other replicas, which the block's writes may have read.
 *      The receiver holds back the link's frames until it has accepted those, or the sender has synced them. So no
 *      journal can keep a write through a power loss and lose one that it depends on.
 *  (4) A peer without OPTION_UNSYNCED gets no entries while the node holds unsynced ones. */
#ifndef QUIPU_NODE_REPLICATION_UNSYNCED_H
#define QUIPU_NODE_REPLICATION_UNSYNCED_H

#include "cluster/frame.h"
#include "node/part.h"

struct incoming;

struct unsynced_link {
    /* Sending. */
    uint64_t owed_append; /* the peer may hold back frames until it learns that this is synced; 0: none */
    uint64_t owed_ms;     /* when it is told, unless a later announcement does that */
    /* Receiving. */
    uint64_t peer_synced; /* the peer's append */
    struct buffer held;   /* the frames of rule (3): kind u8, length u32, body */
    size_t held_taken;    /* bytes of those that have been dispatched */
};

static inline void unsynced_link_release(struct unsynced_link *link)
{
    buffer_release(&link->held);
}

/* Whether the node has merged or published entries of the replica that may be on no disk. */
bool unsynced_includes(const struct node *n, uint32_t replica);
/* Rule (4). */
bool unsynced_may_send(const struct node *n, const struct peer_link *l);
/* Rule (1): call before sending a block of the replica that ends at `to`. */
void unsynced_announce(struct node *n, struct peer_link *l, uint32_t replica, uint64_t to);
/* Reports a sync that the peer may be waiting for, from unsynced_report_at_ms on. */
void unsynced_report(struct node *n, struct peer_link *l);
uint64_t unsynced_report_at_ms(const struct node *n, const struct peer_link *l);

/* Rule (3). True: the frame has been kept for unsynced_next_frame, or has ended the link. */
bool unsynced_holds_back(struct node *n, struct peer_link *l, const struct frame *frame);
/* The next frame that may be dispatched now. It is valid until the next call. */
bool unsynced_next_frame(struct node *n, struct peer_link *l, struct frame *ret_frame);
void unsynced_receive(struct node *n, struct peer_link *l, struct bytes body);

/* Rule (2): call before the append's entries become visible, and after each sync. */
void unsynced_note_merge(struct node *n, const struct incoming *item, uint64_t append);
void unsynced_delay_replies(struct node *n, uint64_t append);
void unsynced_note_sync(struct node *n);

#endif
