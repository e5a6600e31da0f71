/* SPDX-License-Identifier: Apache-2.0 */
/* world: the simulated world's own structures, shared by the files of sim/ that make it. */
#ifndef QUIPU_SIM_WORLD_H
#define QUIPU_SIM_WORLD_H

#include "base/alloc.h"
#include "base/random.h"
#include "journal/journal.h"
#include "node/flush.h"
#include "node/node.h"
#include "sim/oracle/deeds.h"
#include "sim/oracle/oracle.h"
#include "sim/oracle/oracle_barrier.h"
#include "sim/oracle/oracle_fork.h"
#include "sim/oracle/oracle_members.h"
#include "sim/oracle/oracle_pledge.h"
#include "sim/oracle/oracle_query.h"
#include "sim/oracle/oracle_reset.h"
#include "sim/oracle/oracle_rest.h"
#include "sim/oracle/registry.h"
#include "sim/report.h"
#include "sim/sim.h"
#include "sim/world/disk.h"
#include "sim/world/network.h"
#include "sim/world/restored.h"
#include "sim/world/schedule.h"

#define SIM_SHARDS 4u
#define AUDIT_MS 2000u /* so often one node is looked through as a whole */

/* A machine's clocks. The monotonic one runs at `rate` thousandths of the simulated time. */
struct clock {
    uint64_t sim_ms, node_ms; /* the same moment on both */
    uint32_t rate;
    int64_t wall_offset_ms;
};

/* What happens to a machine in the middle of a step. */
enum blow { BLOW_NONE, BLOW_KILL, BLOW_POWER, BLOW_IN_DELTA };

struct machine {
    bool up, paused, disk_held, is_diskless, stopped_for_good;
    bool has_left;     /* it was told that it is not needed any more */
    uint64_t ended_ms; /* its last life */
    bool outside;      /* of those that are healed: nothing is asked of it */
    uint32_t life;     /* rises with each start and end */
    uint32_t gone;     /* the life in which it was first struck off, when it was down; 0: it was not */
    char name[24];
    struct disk *disk, *image; /* image: an earlier state of the disk, kept to go back to */
    struct restored restored, image_restored;
    bool is_file_copy;    /* its next start recognizes the directory as a copy */
    bool catches_up;      /* it began with an empty disk: until all agree it may show what others have let go of */
    bool is_newcomer;     /* it was added: the same holds until it has caught up for the first time */
    bool is_forked;       /* it went back to that, its disk was copied or is a copy, or was damaged */
    uint32_t lives_apart; /* that began since then, or since the image: each may leave a replica id of its own */
    struct node *node;
    struct journal *journal;
    struct stats stats;
    struct flusher flush;
    uint64_t written, synced; /* as reported to the node */
    uint64_t flush_due_ms;    /* of the next HAPPEN_RETRY */
    bool write_scheduled;
    bool is_sync_early, stalls; /* stalls: the next sync */
    uint64_t wake_ms;           /* simulated time */
    struct clock clock;
    struct happening *held; /* while it is paused */
    uint32_t held_count, held_cap;
    enum blow blow;
    uint32_t blow_after; /* so many actions */
    struct operation *waiting;
    uint32_t waiting_count, waiting_cap;
    struct ledger ledger;
    struct deeds_page deeds;
    struct pledges pledges;
    struct barrier_check barrier;
    struct query_check queries;
    uint32_t *dialled; /* by half the link id: one above the wire; 0: none */
    uint32_t dialled_cap;
    uint64_t bytes_sent;
    uint32_t notices[NOTICE_COUNT];
    struct notice notice_last[NOTICE_COUNT];
    char *peers;
    uint32_t orders_answered;
    enum order_result order_result; /* of the last */
    /* oracle_members.c; times of the node's own clock */
    struct opinion *opinions; /* by node */
    uint32_t opinions_cap;
    uint64_t stepped_ms, listens_ms; /* last step; since when it has not stood still */
    uint32_t lost_peer;              /* whose link ended last, and whether the next wait has to be the first one */
    bool lost_was_healthy;
    struct {
        uint64_t entries_before; /* committed by earlier incarnations */
        bool has_excused, has_rotated;
    } outage; /* of the running incarnation */
};

struct sim {
    struct sim_options options;
    struct random random;
    uint64_t now_ms, trace;
    struct schedule schedule;
    struct machine **machines;
    uint32_t machines_cap;
    struct network network;
    struct actions actions; /* of the step under way */
    struct registry registry;
    struct deeds deeds;
    uint64_t operations; /* ids of operations, from 1 */
    uint64_t queries;    /* that clients have requested */
    uint32_t disks_lost, disks_old, tails_lost, disks_copied, ids_forced;
    bool rests;       /* all agree, and nothing is under way */
    bool follows;     /* what clients did, in deeds.h; only `unchecked` runs do not from the start */
    uint32_t damaged; /* so often a disk was; then holes are no surprise */
    uint32_t guessed; /* so often damage left entries without their trail (salvage.h, (6)) */
    uint64_t *hollow; /* oracle_floor.c: boots of which a node has claimed more than it had */
    uint32_t hollow_count, hollow_cap;
    bool has_removed_member;
    bool histories; /* NOTICE_HISTORIES: two histories can not be told apart, and stay apart */
    bool lossy;     /* answered increments may be lost by right: a disk was, or power under `async` */
    uint32_t audit_next;
    const struct shared *frame_checked; /* in this step: the same one goes to several peers */
    struct buffer expanded;             /* by oracle_frame_expanded */
    struct tally *tally, tally_own;
    sim_listener *listener;
    void *listener_context;
    sim_planner *planner;
    void *planner_context;
    bool is_bridged;   /* two of those that take part cannot reach each other */
    bool judges_early; /* forced: verdicts before their time */
};

static inline struct machine *sim_machine(const struct sim *s, uint32_t node)
{
    return s->machines[node];
}

/* world.c */
struct happening *sim_schedule(struct sim *s, uint64_t at_ms); /* for the caller to fill in at once */
void sim_event(struct sim *s, uint32_t node, struct event *event);
void sim_carry_out(struct sim *s, uint32_t node);
void sim_arm(struct sim *s, uint32_t node); /* its next wake-up */
uint64_t sim_wall_ms(const struct sim *s, uint32_t node);
uint64_t sim_judged_ms(struct sim *s, uint32_t node); /* the time by which its node judges deadlines (skew.h) */
void sim_tell_clock(struct sim *s, uint32_t node);    /* to its keyspace, as every loop does */
uint32_t sim_random(struct sim *s, uint32_t up_to);
uint64_t sim_node_ms(const struct sim *s, uint32_t node);
void sim_moment(struct sim *s, uint32_t node, const char *what, uint64_t a, uint64_t b);
/* lives.c */
void sim_end(struct sim *s, uint32_t node, enum end how);
/* machine.c */
MUST_USE enum err machine_start(struct sim *s, uint32_t node);
void machine_end(struct sim *s, uint32_t node);
void machine_job(struct sim *s, uint32_t node, struct action *action);
void machine_expedite(struct sim *s, uint32_t node);
void machine_happen(struct sim *s, const struct happening *h);

#endif
