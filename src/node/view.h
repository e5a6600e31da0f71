/* SPDX-License-Identifier: Apache-2.0 */
/* view: an immutable snapshot of what a node knows of its cluster. The node loop builds it, and workers answer from
 * it. It is reference-counted, and any thread may use it. */
#ifndef QUIPU_NODE_VIEW_H
#define QUIPU_NODE_VIEW_H

#include "base/bytes.h"
#include "cluster/link.h"
#include "cluster/member_state.h"
#include "cluster/member_status.h"
#include "node/bootstrap_state.h"
#include "node/bottleneck.h"
#include "node/strict_gate.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct view_member {
    char node[ADDRESS_BYTES_MAX], address[ADDRESS_BYTES_MAX];
    char relay[ADDRESS_BYTES_MAX]; /* the member that relays the link to it; empty: none does */
    enum member_state state;
    bool is_self;
    bool is_candidate;           /* clients are routed to it: see node/routing.h */
    bool is_excused;             /* garbage collection does not wait for it */
    bool is_replaced;            /* it does not count toward the majority: see cluster/quorum.h */
    bool is_voter;               /* for the level `strict`, in its region. A member that has left may still be one */
    bool is_foreign;             /* it is known to be of another region */
    bool lacks_quorum;           /* it is a voter, and forgetting it would override the vote */
    bool has_report;             /* it is reachable and `status` is current */
    bool is_stopped;             /* it said goodbye or its port is closed, so it is not behind a partition */
    uint32_t differing_settings; /* from this node's: a bit for each enum shared_setting */
    bool heard;                  /* on the peer list: heard directly, its state is alive */
    bool ever_heard;             /* by this process; if not, last_heard_ms counts from when the member became known */
    struct id128 replica;        /* zero while unknown */
    uint64_t rtt_us;             /* 0 while unknown */
    uint64_t last_heard_ms;      /* time since it was heard; 0 for the node itself */
    uint64_t lag_entries;        /* own seqs that it has not confirmed on its disk */
    uint64_t lag_ms;             /* how long it has had such seqs */
    struct member_status status;
};

static inline bool view_member_is_peer(const struct view_member *m)
{
    return m->heard && !m->is_self;
}

struct view_replica {
    struct id128 id;
    uint64_t known, durable;
    uint64_t highest; /* the last seq that is held, by which its successor is recognized (rotation.h) */
};

/* A replica whose node has left, and the replica of the member that drains it instead (drain_handover.h). */
struct view_handover {
    struct id128 replica, heir;
};

/* An address from --peers, `join` or discovery. */
struct view_contact {
    char address[ADDRESS_BYTES_MAX];
    char error[LINK_ERROR_BYTES]; /* of the last attempt; empty if it is connected or none has failed */
    const char *state;            /* "connecting", "connected", "self", "failed" or "refused" */
    bool is_unreached;            /* a configured peer that has never answered, and so is not among the members */
};

#define CLUSTER_ID_FORMAT "%016" PRIx64

/* A node of another cluster that this node has refused (peers/foreign_nodes.h). */
struct view_foreign_node {
    char node[ADDRESS_BYTES_MAX], error[LINK_ERROR_BYTES];
    uint64_t cluster_id;
};
#define VIEW_FOREIGN_NODES_MAX 16u

#define VIEW_WARNING_BYTES (2 * ADDRESS_BYTES_MAX + 256)

/* The time that this node's clients have waited for one cause on one member. */
struct view_wait {
    enum wait_cause cause;
    char member[ADDRESS_BYTES_MAX];
    uint64_t waited_us, recent_us;    /* since the start, and in the last ten seconds */
    char warning[VIEW_WARNING_BYTES]; /* empty unless the waits are long */
};

enum sync_state {
    SYNC_IDLE,       /* no initial sync is pending */
    SYNC_CONNECTING, /* the peers have not said yet what they hold */
    SYNC_LOADING,
    SYNC_STALLED, /* data is missing and none arrives: the node serves what it has */
};
const char *sync_state_text(enum sync_state state);

/* The level `strict` in this node's region. */
struct view_strict {
    enum strict_refusal refusal; /* why a command would be refused */
    const char *warning;         /* a static sentence that lacks the node as its subject, or NULL */
    bool is_chosen;              /* the region has chosen its voters. Until then the counts are of its members */
    bool is_used;                /* the region has had a strict command */
    bool needs_node;             /* without this node, the remaining voters would have no majority */
    uint32_t voters, reachable;
    uint32_t spare; /* how many more voters may fail */
};

/* Where the node's time comes from (peers/timekeeper.h). All but the first cause a warning. */
enum time_source { TIME_WALL, TIME_ELAPSED, TIME_PEERS, TIME_DISPUTED };

struct view_clock {
    enum time_source source;
    bool is_off;      /* by over a minute */
    int64_t ahead_ms; /* of the wall clock, relative to the peers or to the elapsed time */
};
/* Completes "the clock is ahead of" or "the clock is behind". */
const char *view_clock_effect(struct view_clock clock);

struct view {
    atomic_uint holders;
    char node[ADDRESS_BYTES_MAX], cluster[256];
    uint64_t cluster_id; /* 0: the node has none yet */
    struct id128 replica;
    bool ready; /* recovered, and has met a peer or waited long enough for one */
    bool stopping;
    bool is_refused;          /* see cluster/membership.h */
    uint64_t forget_after_ms; /* the setting */
    struct view_bootstrap bootstrap;
    enum sync_state sync_state;
    uint32_t sync_percent;
    struct view_strict strict;
    struct view_clock clock;
    struct view_member *members; /* by name, the node itself among them */
    uint32_t members_count;
    uint32_t ring_count;
    struct view_member **ring;                /* the members that have not left */
    const struct view_member *self, *primary; /* primary is NULL if there is no candidate */
    struct view_replica *replicas;            /* by id */
    uint32_t replicas_count;
    struct view_handover *handovers;
    uint32_t handovers_count;
    struct view_contact *contacts;
    uint32_t contacts_count;
    struct view_foreign_node foreign_nodes[VIEW_FOREIGN_NODES_MAX];
    uint32_t foreign_nodes_count;
    uint32_t waits_count;
    struct view_wait *waits; /* added by the server before it shares the view */
};

/* The member that drains the replica's increments: it writes under that id, did so before a rotation, or has
 * inherited it. NULL if that member was forgotten, lost its disk or was restored. */
const struct view_member *view_replica_owner(const struct view *v, const struct id128 *replica);

const struct view *view_hold(const struct view *v);
void view_drop(const struct view *v); /* accepts NULL */

#endif
