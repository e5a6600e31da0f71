/* SPDX-License-Identifier: Apache-2.0 */
/* report: what occurred how often in a range of runs. A thing that never occurred was not tested, so it is shown, and
 * fails a range that is long enough. */
#ifndef QUIPU_SIM_REPORT_H
#define QUIPU_SIM_REPORT_H

#include "base/force.h"

#include <stdbool.h>
#include <stdint.h>

/* The invariants of docs/internals/COUNTERS.md by number, and what follows from them. */
#define CHECK_LIST(X)                                                                                                  \
    X(SEQ_RISES, "1: the seq of an entry does not go down")                                                            \
    X(SEQ_SURVIVES, "1: ... nor through a kill or what was synced through a power cut")                                \
    X(CLAIM_HELD, "2: who claims K holds all up to K")                                                                 \
    X(SAME_BYTES, "3: an entry is what its owner wrote")                                                               \
    X(NONCE_KNOWN, "3: a claim names a boot of its owner that can have made it")                                       \
    X(SENT_DURABLE, "4: what is sent is durable at its owner")                                                         \
    X(DIGEST_TRUE, "4: a digest claims no more than is held, and durable only what is synced")                         \
    X(PLEDGE_KEPT, "4: a boot that is told as pledged is so on disk")                                                  \
    X(SETTLED, "4: a boot is pledged, and firm, when all members have shown, and said, so")                            \
    X(ANSWER_DURABLE, "4: what is answered is written, or synced")                                                     \
    X(ACKED, "4: who is counted as having a write has it on disk")                                                     \
    X(BARRIER, "a read barrier ends in time, and a complete one covers all acknowledged writes")                       \
    X(LINEARIZABLE, "transactions under the region lock are linearizable")                                             \
    X(LOCK_WAIT, "... and wait for a bounded time")                                                                    \
    X(CAUGHT_UP, "after a stall or restart, a read sees what the peers had acknowledged")                              \
    X(LEFT, "4: ... and who was told that it has left had nothing on its disk that is not on another")                 \
    X(QUERY, "a peer query ends in time, with its own answers from the peers that were asked")                         \
    X(BOOT_FIRST, "4: no own entry before the record of its boot is durable")                                          \
    X(COMMIT_WHOLE, "5: a commit holds each change since the last, to the last increment")                             \
    X(READ_EXACT, "5: a read shows what this node was told and what it holds, exactly")                                \
    X(RECOVERED, "5: a restart brings back what was answered")                                                         \
    X(REST_VALUE, "6: at rest each value is what was answered and a part of what was not")                             \
    X(REST_EQUAL, "6: at rest all nodes are equal, vectors included")                                                  \
    X(READ_RESET, "5: ... and after resets what they had not seen, and the last assignment")                           \
    X(READ_IN_TIME, "5: a key has the TTL that was just set, and a new key has none")                                  \
    X(EXISTS, "5: a counter is there while something in it counts, or was assigned")                                   \
    X(CONDITION, "5: a command with a condition or bounds is done if these hold, and else changes nothing")            \
    X(WRITE_KEPT, "an application's write counts until the expiry that replies promised")                              \
    X(WRITE_KEPT_EXCUSED, "... also while a member is excused")                                                        \
    X(WRITE_GONE, "... and not after it was deleted or overwritten, or has expired")                                   \
    X(COUNTED_ONCE, "... and at most once")                                                                            \
    X(ABANDONED, "a stalled node runs no write of a client that has timed out, and turns no other away")               \
    X(AS_REDIS, "sequential commands behave as on Redis")                                                              \
    X(VALUE_WRITTEN, "a value is text that was written, or an exact sum of writes")                                    \
    X(CONFLICTS_RESOLVED, "the last writer wins, an add survives a concurrent remove, and what was removed stays so")  \
    X(FIELD_ORDER, "a hash lists its fields in the order of their creation")                                           \
    X(SCORE_ORDER, "a sorted set's ranges and ranks follow its scores")                                                \
    X(SCRIPT_ISOLATED, "no write of a peer appears during a script")                                                   \
    X(KEY_WHOLE, "a large key is seen whole while it is rebuilt or renamed")                                           \
    X(SKETCH_WHOLE, "a write to a HyperLogLog counts whole or not at all")                                             \
    X(SKETCH_UNION, "a HyperLogLog is that of the union of its elements")                                              \
    X(STAMP_LATER, "5: an assignment is later than all that its node knew of")                                         \
    X(READ_GROWS, "7: a grow-only counter shown is never shown smaller")                                               \
    X(IDS_BOUNDED, "9: replica ids are bounded")                                                                       \
    X(STAYS_CLEARED, "11: nothing that a node has seen cleared counts again")                                          \
    X(MEMORY_BOUNDED, "10: memory for peers is bounded")                                                               \
    X(MEMORY_LEVELS_OFF, "10: short-lived keys take bounded memory while a fault persists")                            \
    X(NOTHING_LEFT, "10: when all is deleted nothing is left of any counter")                                          \
    X(CONTROL_CONSTANT, "10: control traffic at rest is constant")                                                     \
    X(CONVERGED, "liveness: healed nodes agree in bounded time")                                                       \
    X(MEMBERS_TRUE, "... also on who is there, and who has what of it on disk")                                        \
    X(FOUND_AGAIN, "all start again, or one with an empty disk, without seeds, and are what they were")                \
    X(RETURN_BY_CONTACT, "who was struck off is a member again only after it has met somebody")                        \
    X(VERDICT_FAIR, "nobody is judged by one who stood still, or without asking others")                               \
    X(WAIT_BOUNDED, "a wait is within its bounds, and the first one after a healthy link")                             \
    X(WHOLE_NODE, "a node was looked through as a whole")                                                              \
    X(REPEATED, "a seed ran twice with equal traces")

#define X(name, text) CHECK_##name,
enum check { CHECK_LIST(X) CHECK_COUNT };
#undef X

/* name, what happens */
#define FAULT_LIST(X)                                                                                                  \
    X(LOSS, "a packet is lost and sent again later")                                                                   \
    X(TAIL, "a delay with a long tail")                                                                                \
    X(SLOW, "a link is slow for a while")                                                                              \
    X(CLOG, "a link holds everything back for a while")                                                                \
    X(BREAK, "a connection breaks, also in the middle of a frame")                                                     \
    X(FRAME_DROP, "a whole frame is lost")                                                                             \
    X(FRAME_TWICE, "a frame comes twice")                                                                              \
    X(FRAME_SWAP, "two frames change places")                                                                          \
    X(FRAME_LATE, "a frame comes up to 60 s late")                                                                     \
    X(FRAME_REPLAY, "a frame of an earlier connection comes again")                                                    \
    X(CUT_ONE_WAY, "one direction of a link is cut")                                                                   \
    X(CUT_BOTH, "both directions are cut")                                                                             \
    X(SPLIT_HALVES, "a partition in two")                                                                              \
    X(SPLIT_ONE, "one node alone")                                                                                     \
    X(SPLIT_RING, "each hears its neighbours only")                                                                    \
    X(SPLIT_BRIDGE, "two halves with one node between them")                                                           \
    X(MEND, "all cuts are mended")                                                                                     \
    X(KILL, "a process is killed")                                                                                     \
    X(KILL_IN_STEP, "... between two actions of a step")                                                               \
    X(POWER, "a power cut")                                                                                            \
    X(POWER_IN_STEP, "... between two actions of a step")                                                              \
    X(POWER_IN_DISK, "... in the middle of a disk operation")                                                          \
    X(CRASH_ALL, "the whole cluster at once")                                                                          \
    X(START, "a node is started again")                                                                                \
    X(PAUSE, "a process stands still")                                                                                 \
    X(STOP, "a process ends in order")                                                                                 \
    X(REMOVE, "a node is gone for good")                                                                               \
    X(REMOVE_IN_DELTA, "... after its links have failed one by one, in the middle of telling what was missed")         \
    X(FORGET, "a node that is down is forgotten, for good or until it returns")                                        \
    X(LEAVE, "a node leaves in good order, and may come back")                                                         \
    X(ADD, "a node is added")                                                                                          \
    X(DISK_LOST, "a node restarts with an empty disk")                                                                 \
    X(DISK_OLD, "a node restarts with an old disk")                                                                    \
    X(DISK_COPIED, "a second node starts on a copied disk")                                                            \
    X(DISK_FULL, "a disk is full")                                                                                     \
    X(DISK_ROOM, "a full disk has room again")                                                                         \
    X(SYNC_STALLS, "an fsync takes seconds")                                                                           \
    X(SYNC_FAILS, "an fsync fails, and the cache still shows the data")                                                \
    X(WRITE_SHORT, "a disk operation fails half done")                                                                 \
    X(BIT_FLIP, "a bit on a disk flips")                                                                               \
    X(SECTOR_ZERO, "a sector reads as zeros")                                                                          \
    X(MISDIRECT, "a write lands elsewhere")                                                                            \
    X(WALL_JUMP, "a wall clock jumps by up to ten years")                                                              \
    X(CLOCK_DRIFT, "a monotonic clock is fast or slow by up to a tenth")                                               \
    X(CLOCK_JUMP, "a monotonic clock jumps ahead")

#define X(name, text) FAULT_##name,
enum fault { FAULT_LIST(X) FAULT_COUNT };
#undef X

#define SCENARIOS_MAX 192u

/* The last things that happened, for whoever has to find out why. */
#define MOMENTS 64u
struct moment {
    uint64_t at_ms;
    uint32_t node;
    const char *what;
    uint64_t a, b;
};
struct moments {
    struct moment items[MOMENTS];
    uint64_t count;
};

struct tally {
    uint64_t checks[CHECK_COUNT], faults[FAULT_COUNT], forces[FORCE_COUNT], scenarios[SCENARIOS_MAX];
    uint64_t runs, node_ms, events, increments, reads, commands;
    uint64_t converged_ms_max;
    uint64_t excused; /* runs that were not judged in full, since a node had given an alarm: HISTORIES or GUESSED */
    struct moments last;
    bool tells;     /* every moment on standard output */
    uint64_t trace; /* a number over all that happened in the worlds that ended: equal for equal runs */
};

const char *fault_name(enum fault fault);
void tally_add(struct tally *to, const struct tally *from);
void moments_print(const struct moments *m); /* on standard error */
/* The table on standard output. Returns the number of things that should have occurred and did not. */
uint32_t tally_print(const struct tally *t);

#endif
