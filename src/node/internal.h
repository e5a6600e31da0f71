/* SPDX-License-Identifier: Apache-2.0 */
/* internal: struct node and what its files share. Not for anybody outside src/node.
 *
 * The main files, each of which calls only files below it:
 *   node.c          start, step, wake; passes commit results to the others
 *   identity.c      recovery from the journal
 *   peering.c       handshake and frame dispatch
 *   orders.c        forget, leave, stop
 *   roster.c        dialling and failure detection
 *   gossip.c        incoming digests, requests and blocks
 *   lanes.c         outgoing entries
 *   chase.c         anti-entropy
 *   salvage.c       recovery from a corrupt journal
 *   merge_queue.c   journaled blocks that wait for a script or a sync
 *   apply.c         merging journaled blocks
 *   tidy.c          tombstone GC
 *   resync/         resync after a missed GC
 *   fork.c          divergent histories
 *   commit.c        appends, publishing, snapshots
 *   acks.c          clients that wait for replication
 *   lock.c          the region lock
 *   catch_up.c      holding clients after a stall or restart
 *   barrier.c       read barriers, polls and lock requests
 *   link_monitor.c  the choice between a direct link and a tunnel (tunnel.c, relay.c)
 *   records.c       metadata record encoders
 *   replica_sync.c  per-replica transfer state, outgoing digests and requests
 *   peer_link.c     the link table
 *   actions.c       the output of a step
 *
 * Running out of memory anywhere sets `failed`, and the step ends with ERR_NOMEM: half-done work of a node that is
 * about to end does not matter, since nothing that was not appended has been answered. */
#ifndef QUIPU_NODE_INTERNAL_H
#define QUIPU_NODE_INTERNAL_H

#include "base/random.h"
#include "cluster/frame.h"
#include "cluster/membership.h"
#include "cluster/message.h"
#include "cluster/recent.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "node/commit.h"
#include "node/gc/gc.h"
#include "node/gc/horizon.h"
#include "node/gc/retire.h"
#include "node/ids/corrector.h"
#include "node/meters/confirmation.h"
#include "node/meters/sweeper.h"
#include "node/node.h"
#include "node/peers/format.h"
#include "node/peers/heartbeat.h"
#include "node/peers/initial_sync.h"
#include "node/peers/merge_guard.h"
#include "node/peers/orders.h"
#include "node/peers/peer_link.h"
#include "node/peers/query.h"
#include "node/peers/readiness.h"
#include "node/peers/region.h"
#include "node/peers/relay.h"
#include "node/peers/roster.h"
#include "node/peers/skew.h"
#include "node/replication/acks.h"
#include "node/replication/catch_up.h"
#include "node/replication/fresh.h"
#include "node/replication/lock.h"
#include "node/replication/merge_queue.h"
#include "node/replication/replica_sync.h"
#include "node/replication/salvage.h"
#include "node/rotation.h"

#define LINK_WINDOW_BYTES (32u << 10) /* bulk waits while more than this has not left the process */
#define PACE_MS 8u                    /* under `sync` a busy link gets at most one burst of fresh blocks in this time */
#define CONFIRM_MS 50u                /* it gets at most one digest in this time that says what of them is on disk */
/* Larger entries of peers are refused. A block is cut after the entry that reaches the goal, so whatever came in can go
 * out again in one frame. */
#define PEER_ENTRY_BYTES_MAX (FRAME_BODY_BYTES_MAX - (64u << 10))
_Static_assert((ROTATION_PROVISIONAL_MAX + 3) * TEXT_BYTES_MAX <= PEER_ENTRY_BYTES_MAX,
               "an entry travels with a version from each provisional incarnation, and each may hold text");
/* A commit's block that reaches this is followed by another: a record of the journal has an end, a commit has none. */
#define COMMIT_BLOCK_BYTES_MAX (32u << 20)
#define OWN_SEQ_MAX (UINT64_MAX / 2) /* a million a second for 290,000 years */
#define GOSSIP_MS 1000u
#define GOSSIP_JITTER_PERCENT 20u
#define INCOMING_BYTES_MAX (16u << 20) /* more than this unwritten from peers: links are not read */
#define READY_AFTER_MS 10000u
#define SNAPSHOT_BYTES_DEFAULT (16u << 20)
#define HANDSHAKES_MAX 128u
#define HANDSHAKE_BYTES_MAX 4096u           /* of a frame from somebody who has not said who it is */
#define LINK_ANSWERS_BYTES_MAX (256u << 10) /* with more than this unread a peer's questions are not answered */
#define LINK_UNREAD_BYTES_MAX (16u << 20)   /* with more than this unread the link ends */

struct node {
    char name[ADDRESS_BYTES_MAX], cluster[CLUSTER_BYTES_MAX + 1];
    uint32_t heartbeat_ms;
    bool durability_sync, is_diskless, tidies, started, failed, fenced, ready, stopping, stopped;
    bool keeps_id, identity_recovered, journal_full, caught_up;
    uint64_t fence_ms;                      /* until then clients are put off, or not (fork.c, fence) */
    uint32_t restored;                      /* the replica that a backup was of, while it is the own one, */
    uint64_t restored_to;                   /* ... and up to where: see node_was_restored */
    bool is_copy;                           /* see node_was_copied */
    bool has_new_id;                        /* this process chose the replica id */
    bool pledges_due;                       /* some are to be written */
    bool splits_due, commits_held;          /* no commit may begin */
    bool trails_changed;                    /* a boot began or is firm: what resets saw may read otherwise, */
    uint64_t steps_at_ms;                   /* ... which is looked at from then on */
    bool identity_changed, members_changed; /* to be written to the journal */
    bool has_older_format;                  /* the last recovered identity record had one */
    struct orders orders;
    struct acks acks;
    struct barrier barrier;
    struct catch_up catch_up;
    struct lock lock;
    struct script_sharing scripts;
    struct queries queries;
    struct relay relay;
    struct outage outage;
    struct skew skew;
    struct initial_sync initial_sync;
    struct readiness readiness;
    struct merge_guard merge_guard;
    uint64_t snapshot_bytes, journal_bytes, journal_snapshot_bytes;
    struct stats *stats;
    struct random random;
    struct replicas *replicas;
    struct keyspace *keyspace;
    struct receipts *receipts; /* the keyspace's */
    struct corrector corrector;
    struct confirmations confirmations;
    struct sweeper sweeper;
    struct id128 replica_offered;
    uint32_t own;
    uint64_t own_seq, nonce;          /* seq given last */
    uint64_t append_seq;              /* seq given last before the newest append */
    uint64_t boot_start;              /* seq after which this boot began */
    uint64_t unpledged_to;            /* own entries up to this seq left before the pledge was made */
    uint64_t ahead_bytes, ahead_read; /* of a snapshot that is being recovered, and what was of it so far */
    uint32_t gossip_turn;             /* which link is told of all replicas next */
    uint64_t own_recovered;           /* the highest seq that a recovered block of own entries goes to */
    struct replica_sync *syncs;       /* by replica index */
    uint32_t syncs_count;
    struct membership members;
    struct peer_link **links;
    uint32_t links_count, links_cap;
    link_id link_last; /* odd ones */
    struct commits commits;
    struct incoming_list incoming; /* for the next append */
    struct merge_queue merge_queue;
    struct fresh fresh;
    struct salvage salvage;
    bool has_due_keys; /* the next step is wanted now, to let more keys expire */
    struct tidy tidy;
    struct resync resync;
    struct retire retire;
    uint64_t now_ms, now_us, wall_ms, started_ms, tick_at_ms, gossip_at_ms, stop_by_ms, pause_ms_max;
    uint64_t pump_at_ms;   /* not before this, a link may want to send without anything having come on it */
    uint64_t told_as_seen; /* of members.told_as: links were looked through for it */
    uint64_t member_wake_ms, member_wake_version; /* when members are to be looked after; as of members.version */
    uint64_t view_version, members_version_seen;
    struct actions *actions; /* of the step under way */
};

/* actions.c */
struct action *node_act(struct node *n, enum action_kind kind); /* NULL: no memory, `failed` is set */
void node_notice(struct node *n, enum notice_kind kind, const char *node, uint64_t number, const char *detail);
void node_send(struct node *n, struct peer_link *l, struct shared *frame); /* takes over one hold; NULL: no memory */
void node_send_body(struct node *n, struct peer_link *l, enum frame_kind kind, struct buffer *body); /* empties it */
/* False for a peer that asks and does not read: more answers would only pile up here. */
bool node_may_answer(const struct peer_link *l);
void node_fail(struct node *n, enum err err); /* ERR_OK is fine; ERR_NOMEM is remembered; else broken logic */

/* check.c: NULL, or the first violated invariant. Call between steps of a node that has started and not failed. */
const char *node_check(const struct node *n);

/* identity.c: after the last record, chooses the replica id and begins the new incarnation. */
MUST_USE enum err identity_finish_recovery(struct node *n);

/* lanes.c */
void lanes_pump(struct node *n, struct peer_link *l);
void lanes_serve(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from);
void lanes_withdraw(struct node *n, struct peer_link *l, uint32_t replica);
uint64_t lanes_wake_at_ms(const struct node *n, const struct peer_link *l);

/* peering.c */
void link_up(struct node *n, link_id id, const char *address);
void link_bytes(struct node *n, struct peer_link *l, struct bytes bytes);
void link_down(struct node *n, struct peer_link *l, const char *reason, enum link_failure failure);
/* Gives tunnels the events that sockets get from outside, and adopts chosen standby links. True if a link has ended. */
bool peering_step(struct node *n);

static inline uint64_t view_version_of(const struct node *n)
{
    return n->view_version + n->members.version;
}

#endif
