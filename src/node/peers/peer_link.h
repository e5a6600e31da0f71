/* SPDX-License-Identifier: Apache-2.0 */
/* peer_link: the node's state for one link. Private to src/node. */
#ifndef QUIPU_NODE_PEERS_PEER_LINK_H
#define QUIPU_NODE_PEERS_PEER_LINK_H

#include "cluster/digest.h"
#include "node/bulk_pacing.h"
#include "node/gc/outage.h"
#include "node/gc/progress.h"
#include "node/gc/resync.h"
#include "node/gc/watermarks.h"
#include "node/ids/receipt_sync.h"
#include "node/peers/cluster_guard.h"
#include "node/peers/link_monitor.h"
#include "node/peers/peering.h"
#include "node/peers/readiness.h"
#include "node/peers/region.h"
#include "node/peers/timekeeper.h"
#include "node/peers/tunnel.h"
#include "node/replication/ack_peers.h"
#include "node/replication/acks.h"
#include "node/replication/barrier.h"
#include "node/replication/reassembly.h"
#include "node/replication/replica_sync.h"
#include "node/replication/send_scheduler.h"
#include "node/replication/unsynced.h"
#include "node/scripts/sharing.h"
#include "node/strict/forward_link.h"

#define LINK_WINDOW_BYTES (32u << 10)       /* bulk transfers pause while this much is unsent */
#define LINK_ANSWERS_BYTES_MAX (256u << 10) /* with this much unsent, requests are not answered */
#define LINK_UNREAD_BYTES_MAX (16u << 20)   /* with more than this unsent, the link is closed */

enum link_stage {
    LINK_DIALLING,    /* not connected yet */
    LINK_OPENING,     /* connected; HELLO has not come */
    LINK_STANDBY,     /* direct, and past the handshake, while the member's link is a tunnel: see link_monitor.h */
    LINK_ESTABLISHED, /* the member's one link */
    LINK_CLOSING,     /* no more I/O; the down event will follow */
};

/* Each group names its writers, as in struct node (context.h). */
struct peer_link {
    /* Written by peer_link.c, peering.c, tunnel.c, cluster_guard.c. */
    link_id id;
    enum link_stage stage;
    bool dialled, to_clone, was_refused;
    bool was_read_to_end;           /* the peer has closed it, and all its bytes have arrived */
    uint32_t index, member;         /* in n->links and n->members */
    uint32_t replica;               /* the member's; a cache for link_replica */
    char remote[ADDRESS_BYTES_MAX]; /* the dialled or remote address */
    char why[LINK_ERROR_BYTES];     /* why this side closed it */
    uint64_t incarnation_id;        /* the peer's */
    uint64_t opened_ms, established_ms;

    /* Written by cluster_guard.c. */
    struct cluster_link cluster;

    /* Written by alias_probe.c. */
    bool is_probe;

    /* Written by peer_link.c, peering.c, roster.c. */
    uint64_t heard_ms, ping_ms;

    /* Written by actions.c, peering.c, tunnel.c. */
    uint64_t outstanding; /* bytes queued and not yet sent */
    struct tunnel tunnel;

    /* Written by actions.c, peering.c, link_monitor.c. */
    struct link_watch watch;

    /* Written by gossip.c. */
    uint64_t options;    /* OPTION_* that it understands */
    bool is_greeted;     /* digests may be sent: see gossip.c */
    uint64_t entries_ms; /* when a block of the peer's own entries was last accepted; 0: never */
    uint64_t backlog_ms; /* when a block last came with many behind it, or faster than this node merges; 0: never */

    /* Written by heartbeat.c. */
    uint64_t answered_us; /* when the last answered heartbeat was sent */
    uint64_t rtt_us;

    /* Written by roster.c. */
    uint64_t gossip_seq_sent, members_ms; /* the last member change that it was sent, and when */

    /* Written by send_scheduler.c. */
    uint64_t cursor; /* own entries up to this seq were sent; reset by the peer's digest and range requests */

    /* Written by receipt_sync.c, step_sync.c. */
    struct receipt_link receipts;

    /* Written by barrier.c, read_barrier.c, lock.c. */
    struct barrier_link barrier;

    /* Written by announcer.c, frontier.c, vote_link.c, voter.c. */
    struct vote_link votes;

    /* Written by origin.c. */
    struct origin_link origin;

    /* Written by runner.c. */
    struct runner_link runner;

    /* Written by any part. */
    struct digest digest;

    /* Written by outage.c. */
    struct outage_link outage;

    /* Written by progress.c. */
    struct progress_link progress;

    /* Written by checkpoint.c, send_scheduler.c, reconcile.c, resync.c. */
    struct resync_link resync;

    /* Written by timekeeper.c. */
    struct peer_clock clock;

    /* Private to the part that declares the type. */
    struct peering_link peering;
    struct readiness_link readiness;
    struct region_distance distance;
    struct send_scheduler scheduler;
    struct reassembly reassembly;
    struct confirm_link confirm;
    struct acks_link acks;
    struct watermarks_link watermarks;
    struct script_link scripts;
    struct unsynced_link unsynced;
    struct bulk_link bulk;
};

static inline bool link_is_tunnel(const struct peer_link *l)
{
    return l->tunnel.carrier != 0;
}

struct peer_link *link_find(const struct node *n, link_id id);
uint32_t link_replica(const struct node *n, struct peer_link *l); /* the peer's own; REPLICA_NONE: it never wrote */
struct peer_link *link_of_owner(const struct node *n, uint32_t replica); /* NULL if the owner is not connected */
const char *link_name(const struct node *n, const struct peer_link *l);
/* Whether the link is established and not on probation (outage.h). GC takes account of no other. */
bool link_is_present(const struct node *n, const struct peer_link *l);

/* Adds the link to n->links. NULL: no memory, `failed` is set. */
struct peer_link *link_new(struct node *n, link_id id, const char *remote);
void link_remove(struct node *n, struct peer_link *l); /* and frees it */
/* Opens a link that belongs to no contact. NULL: no memory. */
struct peer_link *link_connect(struct node *n, const char *address);
void link_dial(struct node *n, struct contact *c);
void link_close(struct node *n, struct peer_link *l, const char *why);
void link_close_refused(struct node *n, struct peer_link *l, const char *peer, const char *why); /* and logs it */
void link_broken(struct node *n, struct peer_link *l, const char *what);

#endif
