/* SPDX-License-Identifier: Apache-2.0 */
/* replica_sync: what a node keeps of a replica beside what it knows (crdt/replicas.h): what is on its way, what was
 * asked for, what is to be settled. Private to src/node. */
#ifndef QUIPU_NODE_REPLICA_SYNC_H
#define QUIPU_NODE_REPLICA_SYNC_H

#include "cluster/recent.h"
#include "node/gc/checkpoint.h"
#include "node/peers/initial_sync.h"
#include "node/replication/catch_up.h"
#include "node/replication/chase.h"
#include "node/replication/history.h"

#define RECENT_OWN_MAX (1u << 20)
#define RECENT_OWN_BASE (1u << 18) /* 4 MB, allowed however few the counters are: see limit_places in commit.c */
#define RECENT_OWN_KEPT (1u << 15) /* also when all members have confirmed them */
#define RECENT_PEER_MAX (1u << 16)
#define CONFIRM_MS 50u /* the least time between confirmations that a peer has not asked for */

/* The last request for a replica. */
struct want_sent {
    link_id link;
    uint64_t at_ms, accepted;
};

/* Each group names its writers, as in struct node (context.h). */
struct replica_sync {
    /* Written by gossip.c, identity.c, salvage.c. */
    uint64_t accepted; /* as known, with blocks that wait for the journal */

    /* Written by chase.c, replica_sync.c. */
    uint64_t claimed; /* no peer that is linked claims more */
    link_id mending;  /* over which older entries are taken in as well */

    /* Written by fork.c. */
    bool split_due; /* it is to be split at `fork`; nothing of it is taken in until then */
    uint64_t fork;
    bool is_elsewhere; /* it is a part of another replica, which keeps it here for good: nothing of it is taken in */

    /* Written by any part. */
    struct recent recent;

    /* Written by checkpoint.c, chase.c, discards.c. */
    uint64_t discards_append; /* removes entries and is not synced yet; 0: none */
    bool lacks_entries;       /* the fingerprint differs from the owner's, and not because of collected entries */
    struct waiting_checkpoint waiting[2]; /* the oldest and the newest */

    /* Private to the part that declares the type. */
    struct want_sent want;
    struct chase_replica chase;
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

/* As for a replica of which nothing is under way. */
void sync_init(const struct node *n, uint32_t replica, struct replica_sync *sync);
/* NULL: no memory, `failed` is set. */
struct replica_sync *sync_of(struct node *n, uint32_t replica);

void sync_release_all(struct node *n);

/* The established link whose peer claims most of the replica, if that is more than `above`; ties by chance. */
struct peer_link *sync_best_source(struct node *n, uint32_t replica, uint64_t above);
/* Tells the peer which OPTION_* apply. */
void sync_send_options(struct node *n, struct peer_link *l);
/* Sends the claims that changed since the last digest: for one replica, or for all if `only` is REPLICA_NONE. */
void sync_send_digest(struct node *n, struct peer_link *l, uint32_t only);
void sync_send_want(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from, uint64_t nonce);
/* Requests the entries after `accepted`, unless the same request has just been sent. */
void sync_request_missing(struct node *n, struct peer_link *l, uint32_t replica);
/* Sends the replica's digest item even if it is unchanged, to mark the end of a transfer. */
void sync_send_end(struct node *n, struct peer_link *l, uint32_t replica);

/* Confirmations are batched, unless the peer has asked for one with a heartbeat. */
void sync_confirm_soon(struct peer_link *l);
void sync_confirm_durable(struct node *n); /* on each link whose peer has more on this disk than it was told */
void sync_confirm_requested(struct node *n, struct peer_link *l);
void sync_confirm_step(struct node *n, struct peer_link *l);
uint64_t sync_confirm_at_ms(const struct peer_link *l);

#endif
