/* SPDX-License-Identifier: Apache-2.0 */
/* resync: which nodes are stale, that is, may hold entries that others have collected. checkpoint.c finds that out,
 * and reconcile.c repairs it. Private to src/node. */
#ifndef QUIPU_NODE_GC_RESYNC_H
#define QUIPU_NODE_GC_RESYNC_H

#include "node/part.h"

/* The first byte of a FRAME_RESYNC. */
enum resync_message {
    RESYNC_QUERY,
    RESYNC_UNUSED,
    RESYNC_ANSWER,
    RESYNC_RETIRED, /* the sender has just retired these (retire.h) */
    RESYNC_REQUEST, /* the sender has nothing to remove, so the receiver may hold retired entries */
    RESYNC_LAST = RESYNC_REQUEST,
};

struct resync_link {
    bool differs;           /* this node has to reconcile with the peer */
    uint32_t futile;        /* consecutive runs that removed nothing */
    uint64_t not_before_ms; /* of the next run */
    uint64_t requested_ms;
    bool is_checkpoint_due; /* a delta of this node's entries may have omitted some */
    bool is_request_due;    /* RESYNC_REQUEST */
    bool is_peer_current;   /* the peer holds no entry that has been collected or removed here */
};

void resync_request(struct node *n, struct peer_link *l);
/* The link with which to reconcile next, or NULL. */
struct peer_link *resync_next_link(struct node *n);
void resync_send(struct node *n, struct peer_link *l, enum resync_message type, struct bytes list);

/* A block has arrived for a replica that is incomplete below its horizon. */
void resync_note_transfer(struct node *n);
/* A run of reconcile.c has begun to remove entries, or has ended. */
void resync_set_removing(struct node *n, bool is_removing);
/* Entries were retired. For a moment, the fingerprints of replicas without an owner are expected to differ. */
void resync_note_retirement(struct node *n);
bool resync_is_retiring(const struct node *n);

/* Whether a reconciliation is running or has yet to start. in_region: with a peer of this node's region. */
bool resync_is_due(const struct node *n, bool in_region);
/* Whether reads may include counts that the cluster has deleted. That also holds during a transfer. */
bool resync_is_pending(const struct node *n);
/* Whether the peer may still hold entries of the replica that this node has collected. It lacks their deletion then,
 * whatever its version vector says. A peer reports that before it confirms any entry. */
bool resync_peer_is_stale(const struct node *n, const struct peer_link *l, uint32_t replica);
/* Whether the peer has removed all that is collected here, or takes no part in GC. */
bool resync_peer_is_current(const struct node *n, const struct peer_link *l);
/* The peer may miss a collection from now on, as if its link had ended. */
void resync_forget_peer(struct peer_link *l);
/* Whether a connected peer may still hold entries that are gone here. The TTLs that have ended them must stay until it
 * does not, since a peer that refuses writes cannot copy them (crdt/gc/receiver.h). */
bool resync_awaits_peer(struct node *n);

#endif
