/* SPDX-License-Identifier: Apache-2.0 */
/* report: counts the faults, forced branches, checks and scenarios in a range of runs. One that never occurred was not
 * tested, so it is flagged, and it fails a long enough range. */
#ifndef QUIPU_SIM_REPORT_H
#define QUIPU_SIM_REPORT_H

#include "base/force.h"
#include "sim/checks.h"

#include <stdbool.h>
#include <stdint.h>

/* name, description */
#define FAULT_LIST(X)                                                                                                  \
    X(LOSS, "a packet is lost and sent again later")                                                                   \
    X(TAIL, "a delay with a long tail")                                                                                \
    X(SLOW, "a link is slow for a while")                                                                              \
    X(CLOG, "a link delivers nothing for a while")                                                                     \
    X(BREAK, "a connection breaks, also in the middle of a frame")                                                     \
    X(FRAME_DROP, "a whole frame is lost")                                                                             \
    X(FRAME_TWICE, "a frame is duplicated")                                                                            \
    X(FRAME_SWAP, "two frames are swapped")                                                                            \
    X(FRAME_LATE, "a frame arrives up to 60 s late")                                                                   \
    X(FRAME_REPLAY, "a frame of an earlier connection is replayed")                                                    \
    X(PARTITION_ONE_WAY, "a link is partitioned in one direction")                                                     \
    X(PARTITION_LINK, "... in both directions")                                                                        \
    X(PARTITION_HALVES, "a partition in two")                                                                          \
    X(PARTITION_NODE, "one node is isolated")                                                                          \
    X(PARTITION_RING, "each node reaches only its neighbours")                                                         \
    X(PARTITION_BRIDGE, "two halves with one node between them")                                                       \
    X(HEAL, "all partitions heal")                                                                                     \
    X(KILL, "a process is killed")                                                                                     \
    X(KILL_IN_STEP, "... between two actions of a step")                                                               \
    X(POWER, "a power cut")                                                                                            \
    X(POWER_IN_STEP, "... between two actions of a step")                                                              \
    X(POWER_IN_DISK, "... in the middle of a disk operation")                                                          \
    X(CRASH_ALL, "all nodes crash at once")                                                                            \
    X(START, "a node is started again")                                                                                \
    X(PAUSE, "a process is paused")                                                                                    \
    X(STOP, "a process shuts down cleanly")                                                                            \
    X(REMOVE, "a node is lost permanently")                                                                            \
    X(REMOVE_IN_DELTA, "... after its links have failed one by one, in the middle of a catch-up delta")                \
    X(FORGET, "a node that is down is forgotten, and may return")                                                      \
    X(LEAVE, "a node leaves cleanly, and may come back")                                                               \
    X(ADD, "a node is added")                                                                                          \
    X(DISK_LOST, "a node restarts with an empty disk")                                                                 \
    X(DISK_OLD, "a node restarts with an old disk")                                                                    \
    X(DISK_COPIED, "a second node starts on a copied disk")                                                            \
    X(DISK_FULL, "a disk is full")                                                                                     \
    X(DISK_ROOM, "a full disk has free space again")                                                                   \
    X(SYNC_STALLS, "an fsync takes seconds")                                                                           \
    X(SYNC_FAILS, "an fsync fails, and the cache still shows the data")                                                \
    X(WRITE_SHORT, "a disk operation fails half done")                                                                 \
    X(BIT_FLIP, "a bit on a disk flips")                                                                               \
    X(SECTOR_ZERO, "a sector reads as zeros")                                                                          \
    X(MISDIRECT, "a write lands at the wrong offset")                                                                  \
    X(WALL_JUMP, "a wall clock jumps by up to ten years")                                                              \
    X(CLOCK_DRIFT, "a monotonic clock is fast or slow by up to a tenth")                                               \
    X(CLOCK_JUMP, "a monotonic clock jumps ahead")

#define X(name, text) FAULT_##name,
enum fault { FAULT_LIST(X) FAULT_COUNT };
#undef X

#define SCENARIOS_MAX 320u

/* A ring of the latest trace events, printed after a failure. */
#define TRACE_RING_RECORDS 64u
struct trace_record {
    uint64_t at_ms;
    uint32_t node;
    const char *what;
    uint64_t a, b;
};
struct trace_ring {
    struct trace_record items[TRACE_RING_RECORDS];
    uint64_t count;
};

/* The counters of one or more runs. */
struct tally {
    uint64_t checks[CHECK_COUNT], faults[FAULT_COUNT], forces[FORCE_COUNT], scenarios[SCENARIOS_MAX];
    uint64_t runs, node_ms, events, increments, reads, commands;
    uint64_t converged_ms_max;
    uint64_t excused; /* runs not fully checked because a node logged HISTORIES or GUESSED */
    struct trace_ring last;
    bool prints_trace; /* print every trace event to standard output */
    uint64_t trace;    /* a hash of all events of the finished simulations, to check determinism */
};

const char *fault_name(enum fault fault);
void tally_add(struct tally *to, const struct tally *from);
void trace_ring_print(const struct trace_ring *m); /* on standard error */
/* Prints the table to standard output. Returns the number of expected rows that never occurred. */
uint32_t tally_print(const struct tally *t);

#endif
