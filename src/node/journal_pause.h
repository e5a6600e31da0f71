/* SPDX-License-Identifier: Apache-2.0 */
/* journal_pause: starting a segment, and starting or ending a snapshot, block the journal's writes for several syncs.
 * The flusher (flush.h) and the node (replication/lock.h) agree on such a pause through this state, so that no peer
 * waits for it at the region lock. Any thread may read it. */
#ifndef QUIPU_NODE_JOURNAL_PAUSE_H
#define QUIPU_NODE_JOURNAL_PAUSE_H

#include <stdatomic.h>
#include <stdbool.h>

enum pause_stage {
    PAUSE_UNGUARDED, /* nobody has used the lock, so the flusher does not ask */
    PAUSE_NONE,      /* set by the node when the lock is first used, and by the flusher after each pause */
    PAUSE_WANTED,    /* set by the flusher, which goes on writing */
    PAUSE_BEGUN,     /* set by the node, or by the flusher for an append that does not fit the segment */
};

struct journal_pause {
    _Atomic enum pause_stage stage;
};

struct node;

/* Valid as long as the node. */
struct journal_pause *node_journal_pause(struct node *n);
/* PAUSE_BEGUN. If that holds after a step, the flusher's threads have to be woken. */
bool node_journal_is_paused(const struct node *n);

#endif
