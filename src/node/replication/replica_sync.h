/* SPDX-License-Identifier: Apache-2.0 */
/* replica_sync: what a node keeps of a replica beside what it knows (crdt/replicas.h): what is on its way, what was
 * asked for, what is to be settled. Private to src/node. */
#ifndef QUIPU_NODE_REPLICA_SYNC_H
#define QUIPU_NODE_REPLICA_SYNC_H

#include "cluster/link.h"
#include "cluster/recent.h"
#include "node/gc/checkpoint.h"

#include <stdbool.h>
#include <stdint.h>

#define RECENT_OWN_MAX (1u << 20)
#define RECENT_OWN_BASE (1u << 18) /* 4 MB, allowed however few the counters are: see limit_places in commit.c */
#define RECENT_OWN_KEPT (1u << 15) /* also when all members have confirmed them */
#define RECENT_PEER_MAX (1u << 16)

/* How much of a replica a new node needs before it serves: see node/peers/initial_sync.h. */
struct sync_target {
    uint64_t target;
    bool has_ended; /* the sender has confirmed that nothing up to the target was skipped */
    bool is_final;  /* ... and is the owner, so no other peer can have more */
};

struct replica_sync {
    uint64_t accepted;               /* as known, with blocks that wait for the journal */
    uint64_t want_ms, want_accepted; /* when this replica was asked for last, and how far it was known then */
    link_id want_link;               /* the link of that request */
    uint64_t seen_accepted;          /* at the last round of gossip */
    uint64_t claimed;                /* no peer that is linked claims more */
    uint64_t relay_to, relay_ms;     /* what clients wait for a peer other than the owner to send, and since when */
    uint32_t stalled_rounds;
    uint32_t spent_rounds;    /* in a row, at which no peer had more of it, and some of it was unclaimed */
    uint32_t ask_round, asks; /* at which of those a peer is asked; so often one was */
    link_id asked;            /* the last one */
    link_id mending;          /* over which older entries are taken in as well */
    uint64_t mend_ms, seen_print;
    bool compared;  /* with all that peers claim, and nothing has changed since */
    bool split_due; /* it is to be split at `fork`; nothing of it is taken in until then */
    uint64_t fork;
    bool is_elsewhere; /* it is a part of another replica, which keeps it here for good: nothing of it is taken in */
    uint64_t discards_append; /* removes entries and is not synced yet; 0: none */
    bool lacks_entries;       /* the fingerprint differs from the owner's, and not because of collected entries */
    struct waiting_checkpoint waiting[2]; /* the oldest and the newest */
    uint64_t pledge_due, firm_due;        /* for the trail, once that is on disk */
    uint64_t pledge_append;               /* by which it is; 0: it is to be written */
    struct sync_target initial;
    struct recent recent;
};

struct node;
/* As for a replica of which nothing is under way. */
void sync_init(const struct node *n, uint32_t replica, struct replica_sync *sync);
/* NULL: no memory, `failed` is set. */
struct replica_sync *sync_of(struct node *n, uint32_t replica);

struct peer_link;
/* Sends the claims that changed since the last digest: for one replica, or for all if `only` is REPLICA_NONE. */
void sync_send_digest(struct node *n, struct peer_link *l, uint32_t only);
void sync_send_want(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from, uint64_t nonce);
/* Requests the entries after `accepted`, unless the same request has just been sent. */
void sync_request_missing(struct node *n, struct peer_link *l, uint32_t replica);

#endif
