/* SPDX-License-Identifier: Apache-2.0 */
/* progress: whether a connected peer stores the entries that it lacks (docs/internals/GC.md). Private to src/node.
 *
 *  (1) A peer is stalled once it has lacked other nodes' entries for the grace period, and has shown no progress. The
 *      cause does not matter. The period is extended by the time in which the peer sends a full digest to each of its
 *      own peers.
 *  (2) Progress is a change in what it has on disk of other nodes' entries. A stalled peer gets no entries, so it also
 *      counts if the peer shows that it can store some: it becomes ready, requests the region lock, or requests the
 *      entries that follow those on its disk. A node whose disk is full or stuck does none of this repeatedly.
 *  (3) A delay of this node or of the link does not count against the peer: until the entries have been sent, it only
 *      has to answer heartbeats. */
#ifndef QUIPU_NODE_GC_PROGRESS_H
#define QUIPU_NODE_GC_PROGRESS_H

#include "node/part.h"

enum progress_state {
    PROGRESS_SENDING, /* rule (3) */
    PROGRESS_AWAITED,
    PROGRESS_STALLED,
};

struct progress_link {
    enum progress_state state;
    uint64_t since_ms;             /* the last progress, by the node's uptime; 0: it is to be noted */
    uint64_t durable, answered_us; /* as at the last step: the sum of rule (2), and the link's last heartbeat */
    bool is_ready;                 /* likewise */
    bool has_backlog;              /* rule (3) */
};

/* Call on every tick. is_held: this node does not send entries on the link. */
void progress_step(const struct node *n, struct peer_link *l, bool is_held);
/* Call after sending what the link has room for. */
void progress_note_backlog(struct peer_link *l, bool has_backlog);
/* The peer has requested a replica's entries above `from`. */
void progress_note_request(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from);

#endif
