/* SPDX-License-Identifier: Apache-2.0 */
/* peer_link: a link as the node keeps it, from the first byte to the last. Private to src/node. */
#ifndef QUIPU_NODE_PEER_LINK_H
#define QUIPU_NODE_PEER_LINK_H

#include "cluster/digest.h"
#include "cluster/link.h"
#include "cluster/sweep.h"
#include "node/gc/gc.h"
#include "node/gc/outage.h"
#include "node/gc/reconcile.h"
#include "node/ids/receipt_sync.h"
#include "node/peers/link_monitor.h"
#include "node/peers/tunnel.h"
#include "node/replication/barrier.h"
#include "node/scripts/sharing.h"

#include <stdbool.h>
#include <stdint.h>

enum link_stage {
    LINK_DIALLING, /* not connected yet */
    LINK_OPENING,  /* connected; HELLO has not come */
    LINK_STANDBY,  /* direct, and past the handshake, while the member's link is a tunnel: see link_monitor.h */
    LINK_TALKING,  /* the member's one link */
    LINK_CLOSING,  /* nothing is read or sent any more; the down event is to come */
};

/* A replica that this link's peer asked for, served from recent places up to what is known. */
struct serving {
    uint32_t replica;
    uint64_t cursor;
};

struct peer_link {
    link_id id;
    enum link_stage stage;
    bool dialled, to_self, to_copy, was_refused, tell_due, sweep_more, rollback_told;
    uint32_t member;
    uint32_t replica;               /* the member's, as it was found last: see link_replica */
    char remote[ADDRESS_BYTES_MAX]; /* dialled address, or where it came from */
    char why[LINK_ERROR_BYTES];     /* why this side closed it */
    uint64_t nonce;                 /* of the peer's boot */
    uint64_t options;               /* OPTION_* that it understands */
    bool is_greeted;                /* digests may be sent: see gossip.c */
    struct id128 hello_replica;     /* that the peer named in its HELLO */
    struct tunnel tunnel;
    struct link_watch watch;
    struct script_link scripts;
    struct receipt_link receipts;
    struct barrier_link barrier;
    struct outage_link outage;
    struct resync_link resync;
    struct heard_cuts cuts;
    struct spreading spreading;
    uint64_t answered_us; /* when the heartbeat was sent that it answered last */
    uint64_t opened_ms, talking_ms, heard_ms, ping_ms, told_ms, fresh_ms, rtt_us;
    uint64_t rtt_us_min, rtt_samples;
    uint64_t entries_ms;  /* when a block of the peer's own entries was last accepted; 0: never */
    bool has_status;      /* it was sent this node's current status */
    bool tells_wall;      /* its heartbeats say how its wall clock stands: */
    int64_t wall_lead_ms; /* so far ahead of this node's monotonic one */
    uint64_t confirm_to;  /* of the peer's own replica: it waits to hear that it is on disk here */
    uint64_t asked_to;    /* of this node's: ... there */
    uint64_t whole;       /* own entries that were live up to this seq are on the peer's disk: see acks.c */
    uint64_t wholes[16];  /* ... or will be, once it says that it has so much */
    uint32_t wholes_count;
    uint64_t outstanding; /* bytes handed out and not yet gone */
    struct buffer input;  /* the front part of a frame whose rest has not come */
    size_t input_heard;   /* so much of it was taken for signs of life */
    struct digest digest;
    uint64_t members_told; /* changes of members up to this one were told, */
    uint64_t members_ms;   /* ... last at this time */
    uint64_t sweep_own_to; /* where the cursor is once a sweep of own entries has gone out */
    bool end_due;          /* it is to hear where they end */
    uint64_t cursor;       /* own entries up to this seq were sent; reset from the peer's digest and wants */
    struct serving *serving;
    struct sweep *sweep;
    struct sweep_want *sweep_wants; /* for the next sweep */
    uint32_t serving_count, serving_cap, wants_count, wants_cap;
};

static inline bool link_is_tunnel(const struct peer_link *l)
{
    return l->tunnel.carrier != 0;
}

struct node;
struct contact;

struct peer_link *link_find(struct node *n, link_id id);
uint32_t link_replica(const struct node *n, struct peer_link *l); /* the peer's own; REPLICA_NONE: it never wrote */
struct peer_link *link_of_owner(const struct node *n, uint32_t replica); /* NULL: it is not linked */
const char *link_name(const struct node *n, const struct peer_link *l);
/* Whether the link is established and not on probation (outage.h). GC takes account of no other. */
bool link_is_present(const struct node *n, const struct peer_link *l);

/* Adds the link to n->links. NULL: no memory, `failed` is set. */
struct peer_link *link_new(struct node *n, link_id id, const char *remote);
void link_free(struct peer_link *l); /* the caller removes it from n->links */
void link_dial(struct node *n, struct contact *c);
void link_close(struct node *n, struct peer_link *l, const char *why);
void link_close_refused(struct node *n, struct peer_link *l, const char *peer, const char *why); /* and logs it */
void link_broken(struct node *n, struct peer_link *l, const char *what);

#endif
