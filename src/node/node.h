/* SPDX-License-Identifier: Apache-2.0 */
/* node: one Quipu node as a state machine. It takes events and the time, and emits actions; it has no sockets, files,
 * clock, threads or entropy of its own. One thread steps it at a time, while any thread may use counters.h.
 *
 * Call node_new, node_recover for each journal record, node_start, and then node_step for each event.
 *  (1) Actions must be executed in list order; an append precedes the actions that rely on it.
 *  (2) Appends are numbered 1, 2, 3 ... without a gap. Append n is commit n: replies that wait for commits up to n may
 *      be sent once it is written (`async`) or synced (`sync`), even before the shell reports that to the node.
 *  (3) The node's own entries are published, and may be sent, after their append is synced. If the region lock waits
 *      for them, it only has to be written (replication/early_release.h). A strict turn's must also be chosen.
 *  (4) A peer's block becomes visible, and is reported in digests, after its append is written, and never during an
 *      atomic section (keyspace/gate.h). */
#ifndef QUIPU_NODE_NODE_H
#define QUIPU_NODE_NODE_H

#include "base/bytes.h"
#include "base/consistency.h"
#include "base/err.h"
#include "base/stats.h"
#include "node/action.h"
#include "node/counters.h"
#include "node/event.h"
#include "node/view.h"

#include <stdbool.h>
#include <stdint.h>

struct node;
struct script_cache;

struct node_options {
    const char *name, *cluster; /* name is the advertised address, host:port */
    const char *const *seeds;   /* addresses to contact until they answer */
    uint32_t seeds_count;
    uint32_t heartbeat_ms, peer_timeout_ms, backoff_ms_min, backoff_ms_max;
    uint32_t grace_ms;            /* until an absent member is excused (gc/outage.h); 0: never */
    uint64_t retention_ms;        /* of deleted entries without an owner (gc/retire.h); 0: none is retired */
    uint64_t forget_after_ms;     /* until a member that is down is removed (peers/removal.h); 0: never */
    uint32_t barrier_timeout_ms;  /* 0: the default */
    uint32_t barrier_period_ms;   /* between steps while one node waits for another; 0: a fifth of the timeout */
    const char *region;           /* NULL or empty: none */
    enum consistency consistency; /* the default of its clients, which is only reported */
    bool durability_sync;
    bool is_diskless;        /* its journal ends with the process */
    bool keeps_id;           /* for inspecting a data directory: no new replica id at startup (rotation.h) */
    bool gc_enabled;         /* GC runs (crdt/gc/rules.h), provided that all members enable it */
    bool no_relay;           /* for tests: it does not relay (peers/relay.h), so a cut link stays cut */
    bool has_discovery;      /* it finds running members by itself, so it need not wait long for their dials */
    bool serves_partial;     /* clients do not wait for the initial sync */
    uint32_t stripes;        /* of the keyspace: a power of two */
    uint64_t snapshot_bytes; /* journal size at which a snapshot is asked for; 0: the default */
    /* Limits on a peer's blocks that wait for the rest of their commit; 0: the default. */
    uint32_t held_bytes_max, held_ms_max;
    uint32_t slice_cells; /* the unit of bulk work (bulk.h), which the simulator scales down; 0: about a millisecond */
    uint32_t clock_precision_ms; /* for tests: smaller skews remain (peers/timekeeper.h); 0: CLOCK_PRECISION_MS */
    /* Entropy from outside. */
    uint64_t hash_seed, random_seed, incarnation_id; /* the incarnation ID must not be 0 */
    struct id128 replica;                            /* the id to take if the journal holds none */
    struct stats *stats;
};

/* Copies the options. ERR_NOMEM, ERR_INVALID. */
MUST_USE enum err node_new(const struct node_options *options, struct node **ret_node);
void node_free(struct node *n);
struct keyspace *node_keyspace(struct node *n);
const struct replicas *node_replicas(const struct node *n);

/* As journal_sink: ERR_CORRUPT for a record this version could not have written, ERR_INVALID when the journal belongs
 * to another cluster, ERR_NOMEM. */
MUST_USE enum err node_recover(void *node, uint8_t kind, struct bytes record);
/* As journal_options.is_continued: a block that may not be the last of its commit. */
bool node_record_is_continued(void *node, uint8_t kind, size_t record_bytes);

/* After recovery of a backup that held `replica` up to `seq`. The original may have written on from there, so this
 * node's later writes are reassigned to a new replica as soon as it has a member. */
void node_was_restored(struct node *n, const struct id128 *replica, uint64_t seq);
/* After recovery, of a data directory that is known to be a copy: the original may have written more. */
void node_was_copied(struct node *n);
/* Before node_start. The number must differ from that of every earlier process whose written data may have been lost,
 * as after a power loss or a failed sync. 0, the default, differs from all. */
void node_set_boot_id(struct node *n, uint64_t boot_id);
/* Before node_start. Without this call the node exchanges no scripts with its peers. */
void node_share_scripts(struct node *n, struct script_cache *cache);
/* Without this call the node declines its peers' queries. `respond` runs inside node_step. */
void node_answer_queries(struct node *n, query_responder *respond, void *context);
/* After recovery: makes the identity and the incarnation durable (append 1), and starts dialling peers. */
MUST_USE enum err node_start(struct node *n, uint64_t now_ms, uint64_t wall_ms, struct actions *actions);
/* For a started node that is only inspected: expires its keys without waiting for the peers' time. */
void node_trust_clock(struct node *n);
/* ERR_NOMEM: the event was only partly processed and the process must exit. No acknowledged write is lost. */
MUST_USE enum err node_step(struct node *n, const struct event *event, struct actions *actions);
/* When the next EVENT_TICK is due. */
uint64_t node_wake_at_ms(const struct node *n);
/* False while so many peer blocks wait to be written that links should not be read. */
bool node_takes_bytes(const struct node *n);
/* Clients wait while a commit merges peers' entries, so a backlog is better left in the sockets. */
enum intake {
    INTAKE_ALL,
    INTAKE_ONE_READ, /* the next commit has enough: each link pauses after a read, so that none starves another */
    INTAKE_NONE,     /* node_takes_bytes is false */
};
enum intake node_intake(const struct node *n);
/* Whether a reassignment, the repair of a corrupt journal or much garbage waits for a snapshot. */
bool node_awaits_snapshot(const struct node *n);

/* Set while clients must wait for the initial sync. Any thread may read it while the node exists. */
const atomic_bool *node_loading_flag(const struct node *n);

/* For the view, and for the peers from the next step on. */
void node_report_usage(struct node *n, const struct member_usage *usage);
/* From the next step on, the node reports that it is not ready, so clients are routed to other members. It still takes
 * writes, replicates and votes. */
void node_force_unready(struct node *n, bool is_forced);

/* For a pod of a Kubernetes StatefulSet, before node_start. Its peers have no DNS records while they are pending, so
 * their absence does not show that it is alone. Only the number of replicas does (peers/bootstrap.h, rule 3). */
void node_runs_in_pod(struct node *n);
/* After node_start, with the result of each attempt to read that number. The caller has the node stepped. */
#define PODS_UNKNOWN 0u
void node_report_pods(struct node *n, uint64_t count);

/* Rises whenever the peer list, a member's state, readiness or stopping changed. */
uint64_t node_view_version(const struct node *n);
MUST_USE enum err node_view(const struct node *n, uint64_t now_ms, const struct view **ret_view);

#endif
