/* SPDX-License-Identifier: Apache-2.0 */
/* replica_sync: the replication state of each replica besides its version (crdt/replicas.h): blocks in flight, open
 * requests and pending votes. Private to src/node. */
#ifndef QUIPU_NODE_REPLICATION_REPLICA_SYNC_H
#define QUIPU_NODE_REPLICATION_REPLICA_SYNC_H

#include "cluster/backlog.h"
#include "node/gc/checkpoint.h"
#include "node/peers/initial_sync.h"
#include "node/replication/catch_up.h"
#include "node/replication/history.h"
#include "node/replication/pull.h"

#define BACKLOG_OWN_MAX (1u << 20)
#define BACKLOG_OWN_BASE (1u << 18) /* 4 MB, allowed at any keyspace size: see limit_backlog in commit.c */
#define BACKLOG_OWN_KEPT (1u << 15) /* also when all members have confirmed them */
#define BACKLOG_PEER_MAX (1u << 16)
#define CONFIRM_MS 50u /* the least time between confirmations that a peer has not asked for */

/* The last request for a replica. */
struct sent_request {
    link_id link;
    uint64_t at_ms, accepted;
};

/* Each group names its writers, as in struct node (context.h). */
struct replica_sync {
    /* Written by gossip.c, identity.c, salvage.c. */
    uint64_t accepted; /* `known`, plus the blocks that wait for the journal */

    /* Written by unsynced.c. */
    uint64_t unsynced_to; /* the highest seq that a peer has announced as unsynced */

    /* Written by pull.c, replica_sync.c. */
    uint64_t reported;    /* no connected peer reports a higher version */
    uint64_t held_blocks; /* so far (reassembly.h) */
    link_id repair_link;  /* old entries are accepted on this link; 0: none */

    /* Written by divergence.c. */
    bool reassignment_due; /* after seq `divergence`; no block is accepted until then */
    uint64_t divergence;
    bool is_unmergeable; /* its incarnation is finalized here under another replica; no block is accepted */

    /* Written by any part. */
    struct backlog backlog;

    /* Written by checkpoint.c, pull.c, discards.c. */
    uint64_t discards_append; /* removes entries and is not synced yet; 0: none */
    bool lacks_entries;       /* the fingerprint differs from the owner's, and not because of collected entries */
    struct waiting_checkpoint waiting[2]; /* the oldest and the newest */

    /* Private to the part that declares the type. */
    struct sent_request request;
    struct pull_replica pull;
    struct relay_wait relay;
    struct pending_vote vote;
    struct sync_target initial;
};

/* Per link: the digest that tells the peer how much of its replica is on this node's disk. */
struct confirm_link {
    bool is_due;
    uint64_t sent_ms;   /* of the last digest */
    uint64_t wanted_to; /* the peer waits for a confirmation up to this seq */
};

/* Initializes the state of a replica with nothing in flight. */
void sync_init(const struct node *n, uint32_t replica, struct replica_sync *sync);
/* NULL: no memory, `failed` is set. */
struct replica_sync *sync_of(struct node *n, uint32_t replica);

/* At startup: indexes the replica's latest entries, so that sending them needs no scan. */
void sync_restore_backlog(struct node *n, uint32_t replica);
void sync_release_all(struct node *n);

/* The established link with the highest version of the replica, if that is above `above`. Ties are broken at random. */
struct peer_link *sync_best_source(struct node *n, uint32_t replica, uint64_t above);
/* Tells the peer which OPTION_* apply. */
void sync_send_options(struct node *n, struct peer_link *l);
void sync_send_options_to_all(struct node *n);
/* Sends the versions that changed since the last digest: of one replica, or of all if `only` is REPLICA_NONE. */
void sync_send_digest(struct node *n, struct peer_link *l, uint32_t only);
void sync_send_range_request(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from,
                             uint64_t incarnation_id);
void sync_cancel_range_request(struct node *n, struct peer_link *l, uint32_t replica);
/* Requests the entries after `accepted`, unless the same request has just been sent. */
void sync_request_missing(struct node *n, struct peer_link *l, uint32_t replica);
/* A block has arrived that waits for the rest of its commit. Repeating a request would restart that transfer. */
void sync_note_held_block(struct node *n, uint32_t replica);
/* Rises as long as the replica's entries are arriving. */
static inline uint64_t sync_progress(const struct replica_sync *sync)
{
    return sync->accepted + sync->held_blocks;
}
/* Sends the replica's digest item even if it is unchanged, to mark the end of a transfer. */
void sync_send_end(struct node *n, struct peer_link *l, uint32_t replica);

/* Confirmations are batched, unless the peer has asked for one with a heartbeat. */
void sync_confirm_soon(struct peer_link *l);
void sync_confirm_durable(struct node *n); /* on each link whose peer has more on this disk than it was told */
void sync_confirm_requested(struct node *n, struct peer_link *l);
void sync_confirm_step(struct node *n, struct peer_link *l);
uint64_t sync_confirm_at_ms(const struct peer_link *l);

#endif
