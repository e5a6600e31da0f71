/* SPDX-License-Identifier: Apache-2.0 */
/* force: fault injection for rare branches. In production FORCE(NAME) is constant false and costs nothing. The
 * simulator builds the core with -DQUIPU_FORCE and decides randomly at each site whether to take the branch. A site is
 * one line, and only triggers behaviour that could also occur without it. */
#ifndef QUIPU_BASE_FORCE_H
#define QUIPU_BASE_FORCE_H

#include <stdbool.h>
#include <stdint.h>

#define FORCE_LIST(X)                                                                                                  \
    X(FRAME_SMALL, "a bulk frame ends after a few entries")                                                            \
    X(WINDOW_SMALL, "a link's bulk send buffer is full")                                                               \
    X(BACKLOG_DROPPED, "the backlog is dropped, forcing a full scan")                                                  \
    X(SERVE_BY_SCAN, "a range request is served by a full scan")                                                       \
    X(SCAN_SLOW, "a full scan visits one cell at a time")                                                              \
    X(INCOMING_FULL, "backpressure pauses links, or drops peers' blocks")                                              \
    X(COMMIT_UNMERGED, "the frame of a small commit is sent, and not merged with the next")                            \
    X(FRAME_CACHE_MISS, "a cached frame is not used")                                                                  \
    X(DIGEST_SINGLE, "one replica is announced instead of all")                                                        \
    X(EXPAND, "a counter takes or keeps the expanded encoding")                                                        \
    X(TABLE_GROWS, "a table grows early")                                                                              \
    X(SNAPSHOT_NOW, "a snapshot is due")                                                                               \
    X(SNAPSHOT_FAILS, "a snapshot fails")                                                                              \
    X(ROTATE_NOW, "a segment counts as full")                                                                          \
    X(COMMIT_WAITS, "the next commit waits")                                                                           \
    X(REQUEST_AGAIN, "a missing range is requested again immediately")                                                 \
    X(LINK_CLOSES, "this side closes a link")                                                                          \
    X(HANDSHAKE_REFUSED, "an incoming connection is closed")                                                           \
    X(PROBE_EARLY, "a member is probed early")                                                                         \
    X(NEW_REPLICA_ID, "a node takes a new replica id")                                                                 \
    X(RELEASE_EARLY, "a commit is sent before its sync, as for a lock request")                                        \
    X(PACK, "a run of buckets is packed early, with those that are still open")                                        \
    X(UNPACK, "a bucket is unpacked, as by a stale entry")                                                             \
    X(SCAN_SPLIT, "a full scan exceeds its memory, and walks again for the rest")

#define X(name, text) FORCE_##name,
enum force { FORCE_LIST(X) FORCE_COUNT };
#undef X

/* WORK tells the simulator of work on this many counters, which then takes simulated time. */
enum work { WORK_MERGE, WORK_COMMIT, WORK_EXPIRE, WORK_COLLECT, WORK_VISIT, WORK_REASSIGN, WORK_KINDS };

/* OBSERVE shows the simulator a counter before and after replication or garbage collection changes it. */
struct stripe;
#ifdef QUIPU_FORCE
typedef void force_observer(struct stripe *s, uint32_t number, bool is_done);
extern force_observer *force_observes; /* NULL: none */
#define OBSERVE(s, number, is_done) (force_observes ? force_observes(s, number, is_done) : (void)0)
extern uint64_t force_work[WORK_KINDS];
#define WORK(kind, cells) ((void)(force_work[WORK_##kind] += (cells)))
bool force_triggers(enum force force);
typedef bool force_decider(enum force force);
void force_decide_by(force_decider *decider); /* NULL: never */
#define FORCE(name) force_triggers(FORCE_##name)
#else
#define OBSERVE(s, number, is_done) ((void)0)
#define WORK(kind, cells) ((void)0)
#define FORCE(name) false
#endif

#endif
