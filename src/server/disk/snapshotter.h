/* SPDX-License-Identifier: Apache-2.0 */
/* snapshotter: the two slow stages of a snapshot, paced by throttle.h. Neither needs the journal lock. */
#ifndef QUIPU_SERVER_DISK_SNAPSHOTTER_H
#define QUIPU_SERVER_DISK_SNAPSHOTTER_H

#include "node/flush.h"

struct files;

struct snapshotter {
    struct flusher *flush;                /* has the running snapshot */
    const struct files *files;            /* NULL without a data directory */
    atomic_bool is_awaited, is_cancelled; /* set by any thread */
};

/* Writes and syncs the whole keyspace. ERR_CLOSED: cancelled. */
MUST_USE enum err snapshotter_write(const struct snapshotter *s);
/* Deletes the files that the finished snapshot replaces. */
void snapshotter_remove_replaced(const struct snapshotter *s);

#endif
