/* SPDX-License-Identifier: Apache-2.0 */
/* run: one random simulation. The seed determines the cluster size, network and disk speeds, faults and workload.
 * First, any node may fail and only safety is checked. Then a random subset is healed and must converge in bounded time
 * while the rest stay down or partitioned. Finally all nodes are healed. */
#ifndef QUIPU_SIM_RUN_H
#define QUIPU_SIM_RUN_H

#include "base/random.h"
#include "sim/report.h"
#include "sim/sim.h"

struct run;

#define RUN_NODES_MAX 20u /* at the start; the oracles need room for added nodes and lost disks */

/* The simulated time within which healed nodes must converge. It allows for a dial that hangs (the peer timeout)
 * followed by the longest backoff with jitter; twice, because each side may close its link in favour of the other's; on
 * a clock that is 10% slow. The rest is for anti-entropy, which pulls from a silent owner in its third round (1.2 s
 * each) and from another peer in the next, and for the retry after a full disk (0.5 s). */
#define RUN_CONVERGE_MS_FOR(backoff_ms_max)                                                                            \
    ((2u * ((backoff_ms_max)*12u / 10u + SIM_PEER_TIMEOUT_MS) * 11u / 10u) + 20u * 1200u)
#define RUN_CONVERGE_MS RUN_CONVERGE_MS_FOR(SIM_BACKOFF_MS_MAX)

/* Client commands other than increments and reads. */
enum command {
    COMMAND_DRAIN,
    COMMAND_SET,
    COMMAND_DEL,
    COMMAND_FLUSHALL,
    COMMAND_MSETNX,
    COMMAND_INCREX,
    COMMAND_EXPIRE, /* this and the following only in runs with TTLs */
    COMMAND_PERSIST,
    COMMAND_COUNT
};
#define TTL_MS_MAX 30000u
#define DISKS_OLD_MAX 2u /* per run */

struct run_options {
    uint64_t seed;
    uint32_t nodes;    /* 0: random */
    uint32_t length_s; /* of the first phase, in simulated time; 0: random */
    struct tally *tally;
    void (*shape)(struct run *r); /* adjusts the drawn parameters; may be NULL */
    void *extension;              /* the state of the hooks that `shape` sets */
};

/* For further clients in a run. Each may be NULL. */
struct run_hooks {
    bool (*permits)(struct run *r, enum fault fault);
    uint32_t (*tick)(struct run *r); /* returns the time until the next call */
    void (*healed)(
        struct run *r); /* the nodes that are not excluded have converged, and have to be so again afterwards */
    void (*ending)(struct run *r); /* the clients have stopped for good, and all keys are about to be deleted */
};

struct run {
    struct run_options options;
    struct sim *sim;
    struct random random;
    uint32_t every_ms[FAULT_COUNT]; /* mean interval; 0: not in this run */
    uint32_t one_in[FORCE_COUNT];   /* odds of each forced branch; 0: not in this run */
    uint32_t counters, op_every_ms, read_percent, name_bytes;
    bool has_scoped_names; /* counters are also fields of hashes, and in other databases */
    uint32_t burst_one_in; /* odds that a client writes a range of counters; 0: never */
    uint32_t nodes_max, disks_lost_max;
    int64_t delta_max;
    uint32_t command_every[COMMAND_COUNT]; /* odds that a write is this command; 0: not in this run */
    uint64_t memory_before;                /* allocated in this process before the run */
    bool grow_only, corrupts, quiet;       /* quiet: no more clients, no more faults */
    bool resets_after_removal;             /* otherwise commands pause while a GC node has removed a member */
    bool faults_stopped;                   /* no more faults */
    uint32_t hot_percent;                  /* of operations go to the first few counters */
    bool corrupts_once;                    /* at most one corruption, so the possible loss is known exactly */
    bool follows_manual;                   /* no forget overrides a vote, and nodes know when their disk is a copy */
    struct run_hooks hooks;
};

/* Ends the process with an explanation when a check fails. */
void run_seed(const struct run_options *options);
/* Whether the seed's run has few counters. The other two in five take most of the CPU time. */
bool run_is_small(uint64_t seed);
/* Whether the seed's run sets TTLs. Such runs are few and short, so they get little of a range's time. nodes: as in
 * run_options. */
bool run_has_ttls(uint64_t seed, uint32_t nodes);

enum speed_kind {
    SPEED_CHECKED,    /* increments with all checks, but no WAIT */
    SPEED_WITH_WAITS, /* ... and some clients wait for peers, as in random runs */
    SPEED_UNCHECKED,  /* lower bound: only the cores, network and disks */
};
/* A fault-free load that measures simulation speed: five nodes, 100 increments per second each, 1,000 counters. */
void run_speed(uint64_t seed, uint32_t seconds, enum speed_kind kind, struct tally *tally);

/* The other seeds cover longer chains of links. */
static inline bool run_has_relays(uint64_t seed)
{
    return seed % 11 < 8;
}

uint32_t run_draw(struct run *r, uint32_t below);
void run_burst(struct run *r, uint32_t node);        /* writes a range of counters, if the node is running */
void run_heal(struct run *r);                        /* ends all faults, and starts the nodes that are down */
void run_converge(struct run *r, const char *phase); /* must converge in bounded time; then runs all checks */
/* commands.c. Draws the run's commands, if any, without affecting its other draws. */
void commands_draw(struct run *r);
void commands_allow(struct run *r, uint32_t skew_ms); /* those in command_every; skew 0: no TTLs */
void commands_enable_gc(struct run *r);
/* In GC runs, checks that a final FLUSHALL frees everything. Replicas without an owner need retirement for that. */
void commands_end(struct run *r);
/* Maybe runs a command. Returns false if the caller should increment instead. */
bool command_runs(struct run *r, uint32_t node, const char *name);

#endif
