/* SPDX-License-Identifier: Apache-2.0 */
/* flush: group commit. Carries out the node's journal actions and reports the results as events. It has no thread and
 * no clock, so the server (server/disk/writer.c) and the simulator both run it.
 *
 *   node --flush_submit--> queue --flush_step, as flush_policy decides--> journal --flush_events--> node
 *
 *  (1) Appends are written in order, and a rotation follows those submitted before it. The node has at most one
 *      unwritten append and one rotation or snapshot outstanding, which bounds the queue.
 *  (2) An urgent append is synced at once. Under `sync` all are urgent, except those with may_defer_sync: they share
 *      the next urgent one's sync, or get their own after FLUSH_SYNC_PERIOD_US. Under `async` syncs start at least
 *      that period apart, unless a peer waits for one. In both modes, later appends are written during a sync.
 *  (3) A worker only does a write that should not block: one that fits the active segment of a healthy disk, under
 *      `async`.
 *  (4) On a full disk the records are kept, and the write is retried every FLUSH_RETRY_US. Any error that these
 *      functions return is fatal: the process must exit without acknowledging anything more.
 *  (5) Where reserved space is not guaranteed, free space is polled at that same period, and the disk counts as full
 *      while it is low. The node then refuses writes while those that it has accepted still fit.
 *  (6) Once the region lock is in use, a task that syncs while it owns the journal waits until the node allows a pause
 *      (journal_pause.h). Appends go on meanwhile. An append that does not fit the segment cannot wait, so the next
 *      segment is started a little early. */
#ifndef QUIPU_NODE_FLUSH_H
#define QUIPU_NODE_FLUSH_H

#include "base/lock.h"
#include "node/journal.h"
#include "node/journal_pause.h"
#include "node/node.h"

#define FLUSH_SYNC_PERIOD_US 6500u /* leaves time for the sync itself within the documented 10 ms */
#define FLUSH_SYNC_SLOW_US 50000u  /* during a longer sync even a write may block */
#define FLUSH_RETRY_US 500000u
#define FLUSH_NEVER UINT64_MAX
#define FLUSH_EVENTS_MAX 4

/* Who asks for work. The roles can run at the same time, on different threads. */
enum flush_role { FLUSH_WRITER, FLUSH_SNAPSHOTTER, FLUSH_SYNCER, FLUSH_WORKER };
enum flush_task {
    FLUSH_NOTHING,
    FLUSH_WRITE,
    FLUSH_RETRY,
    FLUSH_SYNC,
    FLUSH_ASK_PAUSE,
    /* The rest need a pause. */
    FLUSH_NEXT_SEGMENT,
    FLUSH_ROTATE,
    FLUSH_SNAPSHOT,
    FLUSH_FINISH_SNAPSHOT,
};

struct flush_state {
    bool durability_sync;
    uint64_t submitted, written, synced; /* append numbers */
    uint64_t urgent;                     /* appends up to this one are synced without delay */
    bool wants_segment, wants_rotation, wants_snapshot, wants_finish;
    enum pause_stage pause; /* as flush_state has read it */
    uint64_t rotate_after;  /* an append that has to be in the old segment */
    bool needs_segment;     /* the unwritten append does not fit the active segment */
    bool is_stuck;          /* the disk had no room for it */
    bool is_full;           /* stuck, low on space, or no next segment could be reserved */
    bool polls_space, is_space_low;
    bool is_syncing;
    uint64_t sync_began_us, retry_us;
    uint64_t unsynced_since_us;     /* the first write that no sync had begun to cover */
    uint64_t bytes, snapshot_bytes; /* journal_bytes, journal_snapshot_bytes */
};

struct flush_plan {
    enum flush_task task;
    uint64_t due_us; /* FLUSH_NEVER with FLUSH_NOTHING */
};

/* The scheduling policy, a pure function: what a thread in this role does next, and when. */
struct flush_plan flush_policy(const struct flush_state *s, enum flush_role role, uint64_t now_us);

/* Replies that depend on commits up to this one may be sent. */
static inline uint64_t flush_acknowledged(const struct flush_state *s)
{
    return s->durability_sync ? s->synced : s->written;
}

struct flush_options {
    struct journal *journal;
    struct storage storage;
    bool (*is_space_low)(void *disk); /* (5); NULL where reserved space can always be written */
    struct keyspace *keyspace;        /* these two are for snapshots */
    const struct replicas *replicas;
    struct stats *stats;
    struct journal_pause *pause; /* (6); NULL without a node */
    bool durability_sync;
};

struct flusher {
    struct flush_options options;
    struct spinlock lock; /* guards the next group; never held during I/O */
    struct flush_state state;
    uint64_t reported_written, reported_synced;
    bool has_status, has_outcome; /* EVENT_JOURNAL and `outcome` are yet to be reported */
    struct event outcome;         /* of a rotation or snapshot */
    /* Filled by flush_submit, then the journal owner's. */
    struct action append, snapshot_action;
    /* The journal owner's. */
    struct journal_sync sync; /* no file: a rotation or snapshot has synced everything already */
    uint64_t sync_append;
    struct snapshot *snapshot;
    enum err walk_result;
};

/* If space is low already, flush_events reports that at once, before the node accepts a write that would get stuck. */
void flush_init(struct flusher *f, const struct flush_options *options);
void flush_release(struct flusher *f); /* abandons a running snapshot; leaves the journal open */

/* --- Any thread; these never wait for the disk --- */

/* Queues ACTION_APPEND, _ROTATE or _SNAPSHOT, and takes over its records. */
void flush_submit(struct flusher *f, struct action *action);
/* Takes node_urgent_append. True if that has risen: the syncer has to be woken. */
bool flush_expedite(struct flusher *f, uint64_t append);
struct flush_state flush_state(struct flusher *f);
/* The snapshot's walk has ended with this result, so FLUSH_FINISH_SNAPSHOT becomes due. */
void flush_snapshot_walked(struct flusher *f, enum err result);
/* Progress since the last call, to be given to node_step in order. Returns the number of events. */
uint32_t flush_events(struct flusher *f, struct event ret_events[FLUSH_EVENTS_MAX]);

/* --- The thread that owns the journal, one at a time --- */

/* Does the task that is due for this role, if any, and names it in *ret_task even on failure. Three are only begun:
 *  - After FLUSH_SYNC, call flush_sync and flush_sync_end.
 *  - After FLUSH_SNAPSHOT, walk f->snapshot with snapshot_step, and call flush_snapshot_walked.
 *  - After FLUSH_FINISH_SNAPSHOT, remove the replaced files, and call flush_snapshot_end.
 * If f->snapshot is NULL after one of the last two, the snapshot has failed and nothing is left to do. */
MUST_USE enum err flush_step(struct flusher *f, enum flush_role role, uint64_t now_us, enum flush_task *ret_task);
MUST_USE enum err flush_sync(const struct flusher *f); /* another thread may own the journal meanwhile */
void flush_sync_end(struct flusher *f);
void flush_snapshot_end(struct flusher *f, enum err result);

#endif
