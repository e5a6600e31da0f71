/* SPDX-License-Identifier: Apache-2.0 */
/* run: one random life of a cluster, drawn from one seed: how many nodes, how bad network and disks are, which faults
 * there are at all, what clients do. First anything may be down and only safety is checked; then a random set of nodes
 * is healed, the rest stays dead or cut off, and the healed ones must agree in bounded time; then all are. */
#ifndef QUIPU_SIM_RUN_H
#define QUIPU_SIM_RUN_H

#include "base/random.h"
#include "sim/report.h"
#include "sim/sim.h"

struct run;

#define RUN_NODES_MAX                                                                                                  \
    20u /* at the start: with those that come and the disks that are lost, all that oracles follow                     \
         */

/* Within so many simulated milliseconds healed nodes agree. A dial may be under way to an address that does not answer
 * (peer timeout), then the longest wait with its jitter, and again, since both sides may have closed a link for the
 * other's; on a clock that is a tenth slow. Then gossip: it asks an owner that does not push in the third of its rounds
 * (1.2 s each), another peer in the next, and a disk that was full is tried again after half a second. */
#define RUN_AGREE_MS_FOR(backoff_ms_max)                                                                               \
    ((2u * ((backoff_ms_max)*12u / 10u + SIM_PEER_TIMEOUT_MS) * 11u / 10u) + 20u * 1200u)
#define RUN_AGREE_MS RUN_AGREE_MS_FOR(SIM_BACKOFF_MS_MAX)

/* What clients do beside increments and reads. */
enum command {
    COMMAND_DRAIN,
    COMMAND_SET,
    COMMAND_DEL,
    COMMAND_FLUSHALL,
    COMMAND_MSETNX,
    COMMAND_INCREX,
    COMMAND_EXPIRE, /* from here on only in runs with deadlines */
    COMMAND_PERSIST,
    COMMAND_COUNT
};
#define TTL_MS_MAX 30000u /* of a deadline */
#define DISKS_OLD_MAX 2u  /* in one run */

struct run_options {
    uint64_t seed;
    uint32_t nodes;    /* 0: drawn */
    uint32_t length_s; /* of the first phase, simulated; 0: drawn */
    struct tally *tally;
    void (*shape)(struct run *r); /* changes what was drawn, or NULL */
};

struct run {
    struct run_options options;
    struct sim *sim;
    struct random random;
    uint32_t every_ms[FAULT_COUNT]; /* mean time between two; 0: not in this run */
    uint32_t one_in[FORCE_COUNT];   /* chance of a forced branch; 0: not in this run */
    uint32_t counters, op_every_ms, read_percent, name_bytes;
    bool has_scoped_names; /* counters are also fields of hashes, and in other databases */
    uint32_t burst_one_in; /* of a client's visits changes a whole row of counters; 0: none does */
    uint32_t nodes_max, disks_lost_max;
    int64_t delta_max;
    uint32_t command_every[COMMAND_COUNT]; /* of a client's changes one in so many is that; 0: none in this run */
    uint64_t held_before;                  /* memory, by whoever else runs in this process */
    bool grow_only, damages, quiet;        /* quiet: no more clients, no more faults */
    bool resets_beside_struck_off;         /* else commands pause while a node that tidies has struck somebody off */
    bool calm;                             /* no more faults */
    uint32_t hot_percent;                  /* of what clients do is about the first few counters */
    bool damaged_once;                     /* at most; then it is known exactly what may be gone */
};

/* Ends the process with an explanation when a check fails. */
void run_seed(const struct run_options *options);
/* Its run has few counters. The others, two in five, take most of the time. */
bool run_is_small(uint64_t seed);
/* Its run sets deadlines. These are few and short, so they get little of the time of a range. nodes: as in options. */
bool run_has_deadlines(uint64_t seed, uint32_t nodes);

enum speed_kind {
    SPEED_CHECKED,    /* increments, and all checks; that of WAIT has nothing to judge */
    SPEED_WITH_WAITS, /* ... and some of them wait for peers, as in the runs of seeds */
    SPEED_UNCHECKED,  /* the floor: what the cores need, with their network and disks */
};
/* A load without faults, for the figure of speed: five nodes, 100 increments a second each, 1,000 counters. */
void run_speed(uint64_t seed, uint32_t seconds, enum speed_kind kind, struct tally *tally);

/* The other seeds cover longer chains of links, and clusters in which release 0.4.0 still runs. */
static inline bool run_has_relays(uint64_t seed)
{
    return seed % 11 < 8;
}

uint32_t run_draw(struct run *r, uint32_t below);
void run_burst(struct run *r, uint32_t node);   /* a client changes a row of counters there, if the node runs */
void run_heal(struct run *r);                   /* ends all faults, and starts the nodes that are down */
void run_agree(struct run *r, const char *who); /* within bounded time; then all is checked */
/* commands.c. Draws whether there are commands, and which; those of runs without stay as they are. */
void commands_draw(struct run *r);
void commands_allow(struct run *r, uint32_t skew_ms); /* as drawn in command_every; skew 0: without deadlines */
void commands_tidy(struct run *r);                    /* what they leave behind goes */
/* Where nodes tidy up: after a last FLUSHALL nothing is left. Replicas without an owner need retirement for that. */
void commands_end(struct run *r);
/* False: it is to be an increment. */
bool command_runs(struct run *r, uint32_t node, const char *name);

#endif
