/* SPDX-License-Identifier: Apache-2.0 */
/* world: the simulator's internal state, shared by the files of sim/. */
#ifndef QUIPU_SIM_WORLD_WORLD_H
#define QUIPU_SIM_WORLD_WORLD_H

#include "base/alloc.h"
#include "base/random.h"
#include "journal/journal.h"
#include "node/flush.h"
#include "node/node.h"
#include "sim/oracle/op_log.h"
#include "sim/oracle/oracle.h"
#include "sim/oracle/oracle_barrier.h"
#include "sim/oracle/oracle_divergence.h"
#include "sim/oracle/oracle_members.h"
#include "sim/oracle/oracle_query.h"
#include "sim/oracle/oracle_quiescent.h"
#include "sim/oracle/oracle_reset.h"
#include "sim/oracle/oracle_vote.h"
#include "sim/oracle/registry.h"
#include "sim/report.h"
#include "sim/sim.h"
#include "sim/world/disk.h"
#include "sim/world/network.h"
#include "sim/world/restored.h"
#include "sim/world/schedule.h"

#define SIM_NAME_FORMAT "n%u:%u" /* a node and a port */
#define SIM_NAME_BYTES 24u
#define SIM_BALANCER "balancer:1" /* an address that leads to a random running node on each dial */
#define CONFIRMATION_TICKET 1000u /* of an ADMIN_CONFIRM whose result goes to the machine's `confirmation` */
#define SIM_STRIPES 4u
#define SIM_SLICE_CELLS 32u /* that a node merges in a millisecond (costs.h) */
#define AUDIT_MS 2000u      /* interval between full audits, one node at a time */

/* A machine's clocks. The monotonic clock runs at `rate` thousandths of simulated time. */
struct clock {
    uint64_t sim_ms, node_ms; /* the same instant on both clocks */
    uint32_t rate;
    int64_t wall_offset_ms;
    struct wall_error {
        int64_t ms;        /* in addition to the offset */
        uint64_t until_ms; /* simulated time */
        bool outlives_process;
    } error;
};

/* A crash that is planned for the middle of a step. */
enum crash { CRASH_NONE, CRASH_KILL, CRASH_POWER, CRASH_IN_DELTA };

struct machine {
    bool up, paused, disk_held, is_diskless, is_removed;
    bool is_loading;      /* it is not up yet, and tells the peers that dial it why */
    bool has_left;        /* its leave request has completed */
    bool is_stopping;     /* the running process has had SIGTERM */
    uint64_t ended_ms;    /* when its last incarnation ended */
    bool is_excluded;     /* excluded from healing and from convergence checks */
    uint32_t incarnation; /* rises with each start and each exit */
    uint32_t removed_in;  /* its incarnation when it was first removed; 0: never removed */
    char name[SIM_NAME_BYTES];
    uint32_t port_max;         /* of its names so far */
    uint32_t seeds;            /* of sim_set_peers */
    bool has_own_seeds;        /* otherwise those of the options apply */
    bool lists_balancer;       /* SIM_BALANCER is its only seed */
    const char *region;        /* from its next start on; NULL: none */
    struct disk *disk, *image; /* image: a backup of the disk, for rollbacks */
    struct restored restored, image_restored;
    uint32_t boots;                 /* power cuts, disk errors and replacements of the disk's contents */
    uint64_t marked_boot_id;        /* of the last boot marker that may be in its journal; 0: none */
    bool has_marked;                /* the running process wrote it, and not an earlier one */
    uint32_t extra_sync_ms;         /* of a slow disk */
    uint32_t extra_write_ms;        /* likewise */
    uint32_t pause_ms;              /* how long a task that syncs blocks the journal (node/journal_pause.h) */
    uint64_t pause_ends_ms;         /* of the task that is running; 0: none is */
    bool is_file_copy;              /* its next start recognizes the directory as a copy */
    bool catches_up;                /* started on an empty disk: may show collected data until convergence */
    bool is_newcomer;               /* added later: the same, until its first catch-up */
    bool is_diverged;               /* its disk was rolled back, cloned or corrupted, or is a clone */
    uint32_t diverged_incarnations; /* since then, or since the image; each may get its own replica id */
    struct node *node;
    struct journal *journal;
    struct stats stats;
    struct flusher flush;
    uint64_t written, synced; /* as reported to the node */
    uint64_t flush_due_ms;    /* of the next SIM_TASK_RETRY */
    bool write_scheduled;
    bool is_sync_early, stalls; /* stalls: the next sync is slow */
    uint64_t wake_ms;           /* simulated time */
    bool is_wake_queued;        /* it was due while the node was busy */
    uint64_t busy_until_us;     /* simulated time */
    uint32_t pauses;            /* how often it has been paused */
    uint32_t slowness;          /* its work takes this many times longer again */
    struct clock clock;
    struct sim_task *deferred; /* deferred while it is paused */
    uint32_t deferred_count, deferred_cap;
    enum crash crash;
    uint32_t crash_after; /* actions left before the crash */
    struct operation *waiting;
    uint32_t waiting_count, waiting_cap;
    struct ledger ledger;
    struct op_log_machine op_log;
    struct oracle_votes votes;
    struct barrier_check barrier;
    struct query_check queries;
    struct {
        uint64_t round, commit; /* round 0: none is open */
        uint32_t incarnation;
    } peer_wait;       /* for oracle_acks.c */
    uint32_t *dialled; /* wire index + 1, by link id / 2; 0: none */
    uint32_t dialled_cap;
    uint64_t bytes_sent;
    struct id128 receipt_writer; /* the replica id under which this process last journaled its own receipts */
    uint32_t notices[NOTICE_COUNT];
    struct notice notice_last[NOTICE_COUNT];
    char *peers;
    uint32_t admin_replies;
    enum admin_result admin_result; /* of the last admin request */
    struct {
        bool has_ended;
        enum admin_result result;
    } confirmation;
    /* For oracle_members.c. Times are on the node's clock. */
    struct reported_peer *peer_states; /* by node */
    uint32_t peer_states_cap;
    uint64_t stepped_ms, awake_since_ms; /* last step; end of the last stall */
    uint32_t lost_peer;                  /* whose link ended last, and whether the backoff must reset */
    bool lost_was_healthy;
    struct {
        uint64_t entries_before; /* committed by earlier incarnations */
        bool has_excused, has_rotated;
    } outage; /* of the running incarnation */
};

struct sim {
    struct sim_options options;
    const char *default_region; /* of a machine that is added; NULL: none */
    uint64_t machine_bytes;     /* the memory that sessions report; 0: unknown */
    struct random random;
    uint64_t now_ms, trace;
    struct schedule schedule;
    struct machine **machines;
    uint32_t machines_cap;
    struct network network;
    struct actions actions; /* of the current step */
    struct registry registry;
    struct op_log op_log;
    uint64_t operations; /* the last operation id; ids start at 1 */
    uint64_t queries;    /* peer queries requested so far */
    uint32_t disks_lost, disks_old, tails_lost, disks_copied, disks_restored, ids_forced;
    uint32_t receipt_writers; /* processes that have journaled their own receipts, once for each replica id */
    bool is_quiescent;        /* the cluster is converged and quiescent */
    bool has_op_log;          /* the op log is kept: in all runs that do not start `unchecked` */
    uint32_t corruptions;     /* corruptions so far; above 0, corrupt ranges are expected */
    uint32_t guessed;         /* NOTICE_GUESSED count: entries lost their history (salvage.h, (6)) */
    uint64_t *incomplete;     /* oracle_lower_bound.c: incarnations for which a version covers lost entries */
    uint32_t incomplete_count, incomplete_cap;
    bool has_removed_member;
    bool has_started_ahead; /* some node has, by a wall_error, so timestamps may be in the future */
    bool has_boot_markers;  /* some node has written one */
    bool has_stale_frames;  /* a frame has arrived late or again, possibly on another link */
    bool is_unresolvable;   /* NOTICE_HISTORIES: a divergence cannot be resolved */
    bool lossy;             /* acknowledged writes may be lost: disk loss, or power loss under `async` */
    uint32_t audit_next;
    const struct shared *frame_checked; /* in this step; one frame goes to several peers */
    struct buffer expanded;             /* by oracle_frame_expanded */
    struct tally *tally, tally_own;
    sim_listener *listener;
    void *listener_context;
    sim_planner *planner;
    void *planner_context;
    uint64_t balancer_pairs_until_ms; /* SIM_BALANCER happens to connect n0 with n1, n2 with n3, and so on */
    bool is_bridged;                  /* two participating nodes cannot reach each other */
    bool forces_early_timeout;        /* FORCE_PROBE_EARLY is enabled in this run */
};

static inline struct machine *sim_machine(const struct sim *s, uint32_t node)
{
    return s->machines[node];
}

static inline uint64_t sim_boot_id(const struct sim *s, uint32_t node)
{
    return (uint64_t)(node + 1) << 32 | sim_machine(s, node)->boots;
}

/* The commit that a reply waits for, given that of the result which it shows: as command_depend_on. */
static inline uint64_t sim_reply_commit(const struct sim *s, uint32_t node, uint64_t commit)
{
    const uint64_t unsynced = keyspace_unsynced_commit(node_keyspace(sim_machine(s, node)->node));
    return unsynced > commit ? unsynced : commit;
}

/* The same for a reply that shows only the counter with this stored name: as command_depend_on_key. */
static inline uint64_t sim_key_reply_commit(const struct sim *s, uint32_t node, const char *name, uint64_t commit)
{
    const struct keyspace *k = node_keyspace(sim_machine(s, node)->node);
    return greater(commit, keyspace_unsynced_commit_of(k, keyspace_hash(k, bytes_of_text(name))));
}

/* world.c */
struct sim_task *sim_schedule(struct sim *s, uint64_t at_ms); /* the caller fills it in immediately */
void sim_event(struct sim *s, uint32_t node, struct event *event);
void sim_execute_actions(struct sim *s, uint32_t node);
void sim_arm(struct sim *s, uint32_t node); /* schedules its next wake-up */
uint64_t sim_true_ms(const struct sim *s);  /* Unix time */
uint64_t sim_wall_ms(const struct sim *s, uint32_t node);
uint64_t sim_expiry_clock_ms(struct sim *s, uint32_t node); /* the time that its node uses for expiry (timekeeper.h) */
void sim_tick_clock(struct sim *s, uint32_t node);          /* of its keyspace, as each event loop does */
uint32_t sim_random(struct sim *s, uint32_t up_to);
uint64_t sim_node_ms(const struct sim *s, uint32_t node);
void sim_trace(struct sim *s, uint32_t node, const char *what, uint64_t a, uint64_t b);
/* lifecycle.c */
void sim_end(struct sim *s, uint32_t node, enum end how);
/* machine.c */
MUST_USE enum err machine_start(struct sim *s, uint32_t node);
void machine_end(struct sim *s, uint32_t node);
void machine_job(struct sim *s, uint32_t node, struct action *action);
void machine_expedite(struct sim *s, uint32_t node);
void machine_run_task(struct sim *s, const struct sim_task *h);

#endif
