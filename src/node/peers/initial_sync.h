/* SPDX-License-Identifier: Apache-2.0 */
/* initial_sync: tracks the first transfer of the cluster's data to a new node, so that clients do not act on a part of
 * it. It only observes replication; its output is node_loading_flag, the view and notices.
 *
 *  (1) The targets are the versions in the first digest of each link, or at the end of that peer's own initial sync.
 *      Later writes do not move them.
 *  (2) Reaching a target is not enough: a sender skips entries that are rewritten during the transfer, and those are
 *      the busiest counters. A replica is complete when its sender reports exactly what has arrived.
 *  (3) A node waits for data, never for a peer's readiness, so new nodes cannot block each other.
 *  (4) A node that already serves starts a sync only if a peer offers more new data than the node holds.
 *  (5) The journal marks a sync as unfinished before its first block, so it resumes after a restart.
 *  (6) An empty node waits for as long as a configured peer is loading its data directory (bootstrap.h). */
#ifndef QUIPU_NODE_PEERS_INITIAL_SYNC_H
#define QUIPU_NODE_PEERS_INITIAL_SYNC_H

#include "node/part.h"
#include "node/view.h"

/* How much of a replica a new node needs before it serves. */
struct sync_target {
    uint64_t target;
    bool has_ended; /* the sender has confirmed that nothing up to the target was skipped */
    bool is_final;  /* ... and is the owner, so no other peer can have more */
};

void initial_sync_start(struct node *n);
/* Call for each item of a peer's digest, and initial_sync_peer_met after the first digest of a link, and
 * again once that peer knows its cluster. */
void initial_sync_note_version(struct node *n, struct peer_link *l, uint32_t replica, uint64_t known);
void initial_sync_peer_met(struct node *n, const struct peer_link *l);
void initial_sync_step(struct node *n, bool timed, bool knows_cluster);
/* Rule (6). */
void initial_sync_hold(struct node *n, bool is_held);
/* Whether reads, resets and conditional writes must wait. */
bool initial_sync_blocks(const struct node *n);
/* By sequence numbers, so an estimate. 100 only if no sync is pending. */
uint32_t initial_sync_percent(const struct node *n);
enum sync_state initial_sync_state(const struct node *n);

/* The marker of (5): restores it, reads it, and returns true once after each change, so that it is journaled. */
void initial_sync_recover(struct node *n, bool is_unfinished);
bool initial_sync_is_unfinished(const struct node *n);
bool initial_sync_take_marker(struct node *n);

#endif
