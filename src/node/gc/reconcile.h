/* SPDX-License-Identifier: Apache-2.0 */
/* reconcile: removes the entries whose tombstones were collected while this node was away. Private to src/node.
 *
 * The node walks its keyspace and sends a peer the versions of each counter that has one below the peer's GC horizons.
 * The peer answers with those that it lacks although its `complete` covers them. Deltas flow meanwhile, and horizon.c
 * refuses what the local `complete` covers. Together this is the merge of an observed-remove set, so any peer will do.
 *
 * Each answer stands alone. An interrupted run needs no cleanup: the fingerprints still differ, which starts another.
 */
#ifndef QUIPU_NODE_RECONCILE_H
#define QUIPU_NODE_RECONCILE_H

#include "cluster/link.h"
#include "keyspace/keyspace.h"

/* The first byte of a FRAME_RESYNC. */
enum resync_message {
    RESYNC_QUERY,
    RESYNC_UNUSED,
    RESYNC_ANSWER,
    RESYNC_RETIRED, /* the sender has just retired these (gc/retire.h) */
    RESYNC_REQUEST, /* the sender has nothing to remove, so the receiver may hold retired entries */
    RESYNC_LAST = RESYNC_REQUEST,
};

struct resync_link {
    uint32_t differs;       /* a replica whose fingerprint differs from the peer's, or REPLICA_NONE */
    uint32_t futile;        /* consecutive runs that removed nothing */
    uint64_t not_before_ms; /* of the next run */
    uint64_t requested_ms;
    bool is_checkpoint_due; /* a delta of this node's entries may have omitted some */
    bool is_request_due;    /* RESYNC_REQUEST */
    bool is_peer_current;   /* the peer holds no entry that has been collected or removed here */
};

struct reconcile_run {
    link_id link; /* 0: no run is active */
    struct walk walk;
    uint32_t unanswered;
    uint64_t append; /* journals the last removal; 0: there was none */
    bool is_walked, can_continue;
};

struct resync {
    struct reconcile_run run;
    bool is_requested;          /* a run is active, or some link has a replica that differs */
    bool is_unsaved;            /* recovery would find a lower `complete` */
    bool is_recorded;           /* recovery has found values of `complete` */
    uint64_t transfer_until_ms; /* a partial replica has recently received a block */
    uint64_t retiring_until_ms; /* fingerprints of replicas without an owner are expected to differ */
};

struct node;
struct peer_link;

void reconcile_request(struct node *n, struct peer_link *l, uint32_t replica);
void resync_send(struct node *n, struct peer_link *l, enum resync_message type, struct bytes list);
bool reconcile_may_remove(const struct node *n);
/* Removes a list of versions (discards.h) here and on all connected peers. */
void reconcile_retire(struct node *n, struct bytes list);
void reconcile_step(struct node *n);
void reconcile_receive(struct node *n, struct peer_link *l, struct bytes body);
/* Whether reads may include counts that the cluster has deleted. */
bool resync_is_pending(const struct node *n);
/* Whether the peer may still hold entries of the replica that this node has collected. It lacks their deletion then,
 * whatever its version vector says. A peer reports that before it confirms any entry. */
bool resync_peer_is_stale(const struct node *n, const struct peer_link *l, uint32_t replica);
/* Whether the peer has removed all that is collected here, or takes no part in GC. */
bool resync_peer_is_current(const struct node *n, const struct peer_link *l);
/* Whether a connected peer may still hold entries that are gone here. The resets that clear them must stay until it
 * does not. */
bool resync_awaits_peer(struct node *n);

#endif
