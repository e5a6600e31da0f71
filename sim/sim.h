/* SPDX-License-Identifier: Apache-2.0 */
/* sim: a cluster of production cores in one thread, with a simulated network, disks and clocks. One seed determines all
 * randomness, so a run can be repeated exactly.
 *
 * node_step, the keyspace, the journal and recovery are the production code. Only their environment is simulated. Links
 * (network.c) are ordered and reliable while they last, and can be partitioned in either direction, slowed or broken;
 * frames.c also breaks those rules. The writer (machine.c) writes and syncs after delays. Disks (disk.c) lose
 * and tear unsynced writes. The oracles (oracle.h) check every step. */
#ifndef QUIPU_SIM_SIM_H
#define QUIPU_SIM_SIM_H

#include "base/bytes.h"
#include "base/err.h"
#include "node/node.h"

#include <stdbool.h>
#include <stdint.h>

#define SIM_HEARTBEAT_MS 500u
#define SIM_PEER_TIMEOUT_MS 3000u
#define SIM_BACKOFF_MS_MIN 500u
#define SIM_BACKOFF_MS_MAX 30000u

struct sim;
struct disk;

/* Zero selects the default in brackets. */
struct sim_options {
    uint32_t nodes;
    uint64_t seed;
    bool async;                              /* durability */
    uint32_t latency_ms_min, latency_ms_max; /* one way, each piece of bytes [0 to 2] */
    uint32_t write_ms_max, sync_ms_max;      /* of the journal [0, 3] */
    uint32_t link_bytes_per_ms;              /* of each direction of a link [no limit] */
    uint32_t piece_bytes_max;                /* the largest single delivery on a link [64 Ki] */
    uint64_t snapshot_bytes;                 /* [the node's default] */
    uint32_t backoff_ms_max;                 /* [SIM_BACKOFF_MS_MAX] */
    uint32_t heartbeat_ms;                   /* the peer timeout is six of these [SIM_HEARTBEAT_MS] */
    uint32_t grace_ms;                       /* until an absent member is excused [never] */
    uint32_t forget_after_ms;                /* [never] */
    uint32_t retention_ms;                   /* of deleted entries without an owner [nothing is retired] */
    uint32_t held_bytes_max, held_ms_max;    /* beyond these a node merges a delta in parts [its defaults] */
    uint32_t slice_cells;                    /* of bulk work [its default, or SIM_SLICE_CELLS with has_costs] */
    uint32_t segment_bytes;                  /* of the journal [64 Ki] */
    uint32_t id_window_ms, id_memory_bytes;  /* set both or neither; they apply to recovery too [the defaults] */
    bool grow_only;        /* increments are positive, so reads must be monotonic unless data is lost */
    bool no_seeds;         /* otherwise the first nodes are every node's seeds */
    bool never_joins;      /* otherwise an operator may join nodes that refuse each other (world/joins.h) */
    uint32_t seeds;        /* how many [1, at most 3] */
    bool seeds_are_newest; /* each node's seed is the node before it, as in a rolling replacement */
    bool unchecked;        /* check only at quiescence, which scales to thousands of nodes */
    bool no_waits;         /* otherwise one client in sixteen waits for replication, as with WAIT */
    bool relays;           /* otherwise a partitioned link is not relayed, as scripted topologies need */
    bool barriers;         /* one client in eight requests a read barrier */
    bool catches_up;       /* a removed member may return with collected data: reads are unchecked until convergence */
    bool reads_soon;       /* paused links are polled every millisecond, and a read takes all small frames */
    bool sends_soon;       /* sent bytes are reported within a millisecond; otherwise a link carries under 1 MB/s */
    bool has_costs;        /* a node's work takes time (world/costs.h) */
    bool has_gc;           /* tombstone GC is enabled */
    bool commands;         /* clients also use sim_change; oracle_reset.h checks the values */
    bool drains_only;      /* ... but only for drains, which return all that they clear */
    uint32_t skew_ms;      /* ... and set TTLs, with up to this much clock skew [0: no TTLs] */
    bool corrects_skew;    /* ... which the nodes measure; otherwise it stays, as it does on slow links */
};

/* Whether the nodes leave skews under 2 s uncorrected, so that the rules of expiry meet them in full. */
static inline bool sim_keeps_skew(const struct sim_options *options)
{
    return options->skew_ms > 1 && !options->corrects_skew;
}

/* Creates the nodes n0:1, n1:1 ... without starting them. */
struct sim *sim_new(const struct sim_options *options);
void sim_free(struct sim *s);

void sim_start(struct sim *s, uint32_t node);     /* recovers from its disk */
bool sim_try_start(struct sim *s, uint32_t node); /* false if its disk is full or fails */
void sim_start_all(struct sim *s);
void sim_kill(struct sim *s, uint32_t node);      /* SIGKILL: its links close, its page cache survives */
void sim_power_cut(struct sim *s, uint32_t node); /* its links go silent, unsynced writes are lost or torn */
void sim_pause(struct sim *s, uint32_t node);     /* SIGSTOP */
void sim_resume(struct sim *s, uint32_t node);
void sim_stop(struct sim *s, uint32_t node); /* SIGTERM: it sends GOODBYE and exits */
bool sim_is_up(const struct sim *s, uint32_t node);
/* Whether a client of another level than `strict` may use the keyspace of this running node now. */
bool sim_admits_others(const struct sim *s, uint32_t node);
void sim_lose_disk(struct sim *s, uint32_t node); /* empties the disk of a node that is down */
/* Simulates a hung disk: nothing is written or synced while it is held. */
void sim_hold_disk(struct sim *s, uint32_t node, bool held);
void sim_slow_disk(struct sim *s, uint32_t node, uint32_t extra_ms); /* for each sync; 0 ends that */
/* Takes a backup of the disk, and rolls back to it. A rollback requires the node to be down. */
void sim_keep_image(struct sim *s, uint32_t node);
bool sim_has_image(const struct sim *s, uint32_t node);
void sim_restore_image(struct sim *s, uint32_t node);
uint32_t sim_add_copy(struct sim *s, uint32_t of); /* adds a stopped node with a clone of that disk */
/* Marks the disk of a node that is down as written by `quipu restore`. */
void sim_mark_restored(struct sim *s, uint32_t node);
/* ... or as a copy of its files, which the next start recognizes. */
void sim_mark_copied(struct sim *s, uint32_t node);
/* Gives a node that is down the name n<node>:<port>; the first port is 1. Its former address refuses connections. */
void sim_rename(struct sim *s, uint32_t node, uint32_t port);
/* Sets --peers for its later starts: a bit for each node, which is listed under the name that it has then. */
void sim_set_peers(struct sim *s, uint32_t node, uint32_t peers);
/* Kills the process, or cuts the power, after that many more actions, in the middle of a step. */
void sim_crash_in_step(struct sim *s, uint32_t node, bool power, uint32_t actions);
uint32_t sim_add_node(struct sim *s); /* returns its number; does not start it */

/* Adjust a node's monotonic clock, whose rate is in thousandths of simulated time, and its wall clock. */
void sim_clock_jump(struct sim *s, uint32_t node, uint64_t ms);
void sim_clock_rate(struct sim *s, uint32_t node, uint32_t per_1000);
void sim_wall_offset(struct sim *s, uint32_t node, int64_t ms);

/* A partition stops all delivery. The links stay open and silent, as on a real network. */
void sim_partition_one_way(struct sim *s, uint32_t from, uint32_t to);
void sim_partition(struct sim *s, uint32_t a, uint32_t b);
void sim_heal(struct sim *s, uint32_t from, uint32_t to);
void sim_heal_all(struct sim *s);
/* Breaks every link between the two nodes, possibly in the middle of a frame. */
void sim_break_links(struct sim *s, uint32_t a, uint32_t b);
/* The host of a killed node resets its connections, so the bytes that it has yet to deliver are lost. */
void sim_reset_links(struct sim *s, uint32_t node);

void sim_run_ms(struct sim *s, uint64_t ms);
uint64_t sim_now_ms(const struct sim *s);
/* Runs until the condition holds. Returns false if it does not within limit_ms. */
typedef bool sim_condition(struct sim *s);
bool sim_run_until(struct sim *s, sim_condition *condition, uint64_t limit_ms);

/* The planner is called back at the times requested with sim_plan_at. */
typedef void sim_planner(void *context, uint32_t what, uint32_t node);
void sim_plan(struct sim *s, sim_planner *planner, void *context);
void sim_plan_at(struct sim *s, uint64_t delay_ms, uint32_t what, uint32_t node);

/* A client's increment. It counts as acknowledged once its commit releases the reply. */
MUST_USE enum err sim_add(struct sim *s, uint32_t node, const char *name, int64_t delta);
/* A client's read, released by the same rule. With grow_only it must not return less than an earlier reply. */
void sim_get(struct sim *s, uint32_t node, const char *name);
struct read_result sim_read(struct sim *s, uint32_t node, const char *name);
int64_t sim_value(struct sim *s, uint32_t node, const char *name);
struct change; /* keyspace/change.h */
struct named_amount;
MUST_USE enum err sim_change(struct sim *s, uint32_t node, const char *name, const struct change *change);
/* MSETNX. The names must be distinct. */
MUST_USE enum err sim_set_absent(struct sim *s, uint32_t node, const struct named_amount *items, uint32_t count);
MUST_USE enum err sim_flush(struct sim *s, uint32_t node, uint32_t cells_max); /* FLUSHALL, in slices of that size */
void sim_seed(struct sim *s, uint32_t node, const char *address);              /* like a join command */
void sim_discover(struct sim *s, uint32_t node, uint32_t found);

/* Admin requests. sim_admin_result returns whether the last one has completed, and its result. */
void sim_forget(struct sim *s, uint32_t node, const char *member);
void sim_override_vote(struct sim *s, uint32_t node, const char *member); /* forget --override-vote */
void sim_leave(struct sim *s, uint32_t node);
bool sim_admin_result(const struct sim *s, uint32_t node, enum admin_result *ret_result);
/* Total bytes that the node has passed to its links. */
uint64_t sim_bytes_sent(const struct sim *s, uint32_t node);
/* The bytes that the node would send to an empty peer. This can be many times the memory of its counters, because the
 * before-images of provisional incarnations are sent too, each with the counter's name. */
uint64_t sim_bytes_to_fill(struct sim *s, uint32_t node);
/* An upper bound on the time to transfer the link queues and every node's data, assuming no overlap between nodes.
 * Walks all keyspaces. */
uint64_t sim_transfer_ms(struct sim *s);

/* Whether the node holds anything of the key, or of any key if that is NULL: a value, a field, a TTL or a tombstone. */
bool sim_stores(struct sim *s, uint32_t node, const char *key);
bool sim_stores_nothing(struct sim *s); /* all nodes are up and store no key */

struct node *sim_node(struct sim *s, uint32_t node);
struct disk *sim_disk(struct sim *s, uint32_t node);
const struct view *sim_view(struct sim *s, uint32_t node); /* release with view_drop */
/* The peer list that /peers returns, as "n1:1 n2:1". */
const char *sim_peers(struct sim *s, uint32_t node);

/* Whether all running nodes have equal values and version vectors, all durable, and the oracle allows every value. */
bool sim_is_converged(struct sim *s);
/* The same, but aborts with an explanation instead of returning false. */
void sim_check_converged(struct sim *s);

/* How many notices of one kind a node has emitted, and the last one. */
uint32_t sim_notices(const struct sim *s, uint32_t node, enum notice_kind kind);
const struct notice *sim_last_notice(const struct sim *s, uint32_t node, enum notice_kind kind);
/* Calls the listener for each later notice. */
typedef void sim_listener(void *context, uint64_t now_ms, uint32_t node, const struct notice *notice);
void sim_listen(struct sim *s, sim_listener *listener, void *context);

#endif
