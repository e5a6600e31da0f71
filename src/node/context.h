/* SPDX-License-Identifier: Apache-2.0 */
/* context: what the parts of a node share. Private to src/node; docs/internals/ARCHITECTURE.md lists the parts.
 *
 * Each part defines its state in its own source file, so other parts can only call its functions. The few values that
 * many parts read are fields of struct node, and each names its writers. tools/node_state.py checks both rules.
 *
 * A failed allocation anywhere sets `failed`, and the step ends with ERR_NOMEM. Unfinished work does not matter then:
 * the process exits, and has acknowledged nothing that is not in the journal. */
#ifndef QUIPU_NODE_CONTEXT_H
#define QUIPU_NODE_CONTEXT_H

#include "base/random.h"
#include "cluster/frame.h"
#include "cluster/membership.h"
#include "crdt/replicas.h"
#include "node/node.h"
#include "node/peers/peer_link.h"
#include "node/timeouts.h"

#define OWN_SEQ_MAX (UINT64_MAX / 2) /* a million a second for 290,000 years */
#define GOSSIP_MS 1000u              /* between the rounds of anti-entropy */
#define GOSSIP_JITTER_PERCENT 20u
#define READY_AFTER_MS 10000u
#define NO_PROGRESS_MS 60000u /* in a transfer: a peer scans its whole keyspace before it sends the first block */

/* For each name, one source file defines `struct NAME` and `NAME_part`. */
/* clang-format off */
#define NODE_PARTS(X) \
    X(commit_queue) X(staging) X(snapshots) X(recovery) X(boot_marker) X(rotation) X(salvage) /* the journal */ \
    X(format) X(disk_health) /* ... its format version and its disk */ \
    X(link_table) X(tunnels) X(roster) X(admin_requests) X(queries) X(readiness) /* peers */ \
    X(bootstrap) X(bootstrap_review) X(cluster_guard) X(foreign_nodes) /* its cluster */ \
    X(timekeeper) /* the clock */ \
    X(drain_handover) /* the increments of nodes that have left */ \
    X(frame_cache) X(pull) X(initial_sync) X(merge_queue) X(history) X(divergences) /* replication */ \
    X(gc) X(stability) X(outage) X(checkpoints) X(resync) X(reconcile) X(retire) X(ownerless) /* garbage collection */ \
    X(ack_marks) X(ack_peers) X(acks) X(event_acks) X(event_status) /* acknowledgements */ \
    X(barrier) X(read_barrier) X(catch_up) X(lock) X(lock_role) X(pauses) X(sharing) /* waiting clients */ \
    X(peer_wait) /* ... and how long they wait for a peer */ \
    X(bulk) X(bulk_pacing) /* bulk work */ \
    X(acceptor) X(recovered_vote) X(voter) X(proposer) X(turns) X(strict_status) /* the level strict */ \
    X(electorate) X(founding) X(announcer) X(reconfiguration) /* ... and its voters */ \
    X(origin) X(runner) X(region_table) /* ... and budgets: forwarded steps, and home regions */ \
    X(corrector) X(step_round) X(step_sync) X(handover_round) X(confirmations) X(sweeper) /* ids and meters */ \
    X(lost_members) /* ... and the events that a member may have taken with it */
/* clang-format on */

#define X(name) extern const struct node_part name##_part;
NODE_PARTS(X)
#undef X

/* The latest append at each stage (commit.c). */
struct commit_progress {
    uint64_t appended, written, synced;
    uint64_t published;            /* from `synced` to `written`: its own entries may be sent */
    uint64_t merged;               /* at most `written`: its peer blocks are in the keyspace (merge_queue.h) */
    uint64_t proposed;             /* the number of entries after own_seq that await a vote (commit.h) */
    uint64_t began_ms, seq_before; /* of the latest append: when it began, and own_seq at that time */
    bool awaits_writers;           /* the next append is due, but clients are inside the commit gate */
};

/* When work is due. Any part may bring a time forward or set a flag; the part that does the work resets it. */
struct wake_times {
    uint64_t tick_ms;              /* periodic work */
    uint64_t pump_ms;              /* a link has something to send */
    uint64_t members_ms;           /* a member is to be dialled or timed out */
    uint64_t relay_ms;             /* a tunnel, a standby link or a link check needs a step */
    uint64_t gossip_ms;            /* the next round of anti-entropy */
    uint64_t bulk_ms;              /* the next slice of bulk work */
    bool held_frames;              /* a link has some (unsynced.h) */
    bool gc;                       /* a tick of GC is due, and waits for a strict turn */
    bool acks, barrier, readiness; /* this part has a change to process */
};

enum leave_stage {
    LEAVE_NONE,
    LEAVE_WANTED,      /* writes are refused until the peers have all of this node's data */
    LEAVE_HANDED_OVER, /* they have it, and now get the handover of its drains */
    LEAVE_FAILED,      /* they did not get that; writes are refused until the node has a new replica ID */
    LEAVE_AGREED,      /* they have both; the node announces that it leaves, and stops */
};

struct node {
    /* Written by node.c, stall_detector.c. */
    char name[ADDRESS_BYTES_MAX], cluster[CLUSTER_BYTES_MAX + 1];
    struct node_options config; /* with the defaults filled in, and without the strings */
    struct stats *stats;
    struct replicas *replicas;
    struct keyspace *keyspace;
    struct receipts *receipts;
    struct actions *actions;             /* the output of the current step */
    uint64_t now_ms, now_us, started_ms; /* monotonic */
    bool started;

    /* Written by timekeeper.c. */
    uint64_t clock_ms; /* the Unix time at the start of the step, by which keys expire */

    /* Written by any part. */
    struct random random;
    struct membership members;
    struct wake_times wake;
    uint64_t view_version; /* raised by each change that shows in the view */
    bool failed;

    /* The replica that this node writes as. Written by identity.c, rotation.c, divergence.c, commit.c, node.c. */
    uint32_t own;
    uint64_t own_seq;                           /* the last sequence number assigned */
    uint64_t incarnation_id, incarnation_start; /* of the running incarnation, which began after that sequence number */
    bool has_new_id;                            /* this process chose the replica ID */

    /* Written by identity.c, roster.c. */
    uint32_t epoch; /* of this node's membership: how often it has rejoined */

    /* Written by commit.c, merge_queue.c. */
    struct commit_progress commits;
    bool journal_full;

    /* Written by divergence.c. */
    bool reassignments_due, fenced; /* a reassignment is pending; client writes are refused for it */

    /* Written by admin_requests.c. */
    enum leave_stage leave;
    bool stopping, stopped;

    /* Written by readiness.c. */
    struct member_status status; /* as reported to peers */
    bool ready;

    /* Written by peer_link.c, replica_sync.c. */
    struct peer_link **links;
    struct replica_sync *syncs; /* by replica index */
    uint32_t links_count, syncs_count;

#define X(name) struct name *name;
    NODE_PARTS(X)
#undef X
};

static inline uint64_t timeout_ms(const struct node *n, enum timeout timeout)
{
    return ((uint64_t)n->config.barrier_timeout_ms * (uint64_t)timeout + ONE_TIMEOUT - 1) / ONE_TIMEOUT;
}

/* The append up to which the peer blocks are both merged and synced. */
static inline uint64_t commits_finished(const struct commit_progress *c)
{
    return lesser(c->merged, c->synced);
}

static inline struct peer_link *link_from(const struct node *n, uint32_t index, bool is_established)
{
    while (index < n->links_count && is_established && n->links[index]->stage != LINK_ESTABLISHED) index++;
    return index < n->links_count ? n->links[index] : NULL;
}

static inline struct member *member_from(const struct node *n, ptrdiff_t index)
{
    return index < n->members.members_count ? &n->members.members[index] : NULL;
}

/* Over all links, the established links, and all members including those that have left. The body may close links, but
 * must not remove one or add a member. */
#define FOR_EACH_LINK(n, l) for (struct peer_link *l = link_from(n, 0, false); l; l = link_from(n, l->index + 1, false))
#define FOR_EACH_PEER(n, l) for (struct peer_link *l = link_from(n, 0, true); l; l = link_from(n, l->index + 1, true))
#define FOR_EACH_MEMBER(n, m)                                                                                          \
    for (struct member *m = member_from(n, 0); m; m = member_from(n, m - n->members.members + 1))

/* actions.c */
struct action *node_act(struct node *n, enum action_kind kind); /* NULL: no memory, `failed` is set */
void node_notice(struct node *n, enum notice_kind kind, const char *node, uint64_t number, const char *detail);
/* Takes over one reference to the frame. If that is NULL, the node fails for lack of memory. */
void node_send(struct node *n, struct peer_link *l, struct shared *frame);
void node_send_body(struct node *n, struct peer_link *l, enum frame_kind kind, struct buffer *body); /* empties it */
/* False if the peer sends requests but does not read, so that more answers would only pile up. */
bool node_may_answer(const struct peer_link *l);
void node_fail(struct node *n, enum err err); /* ignores ERR_OK, records ERR_NOMEM; any other error is a bug */
/* Answers an EVENT_ADMIN_REQUEST. Returns as node_act does. */
struct action *node_admin_reply(struct node *n, uint64_t ticket, enum admin_result result);
/* Returns the array with room for one more item. NULL: no memory, `failed` is set and the array is unchanged. */
MUST_USE void *node_grow(struct node *n, void *items, uint32_t count, uint32_t *cap, size_t item_size);
/* Copies as much as fits, and terminates it. NULL counts as empty. */
void text_copy(char *into, size_t cap, const char *text);

/* check.c: NULL, or the first violated invariant. Call between steps of a node that has started and not failed. */
const char *node_check(const struct node *n);

#endif
