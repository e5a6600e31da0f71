/* SPDX-License-Identifier: Apache-2.0 */
/* keeper: the journal, its thread, and the snapshot under way. Whoever steps the node gives it jobs, in order, and
 * hears of progress; the gate lets replies out as soon as it may, before anybody else is told.
 *
 *   jobs: append, append, rotate, snapshot ...  ->  [ write -> sync ]  ->  gate, progress
 *
 *  (1) All appends that wait are written with one journal_write.
 *  (2) `sync`: each write is synced at once, and only then raises the gate. `async`: the write raises the gate; the
 *      syncer syncs beside later writes, at once if it did not begin to in the last 8 ms, else when they are over.
 *      Or whoever gives an append writes it, in its own thread, if the journal thread is idle: a write to the page
 *      cache takes less than to wake somebody for it. Under `sync` he may if he syncs it, too.
 *  (3) A full disk stops nothing but the write: what is appended is kept and tried again every 500 ms.
 *  (4) A failed write or sync ends the process on the spot, with nothing more answered by anybody.
 *  (5) A snapshot is walked, written and synced in libuv's pool, and what it replaces is removed there. Appends wait
 *      only while its file is made and while that gets its name. It takes a sixteenth of a core, and up to half
 *      of one when the journal grows fast, the disk is full, or the node waits for it.
 *  (6) While peers or clients wait for syncs, there is one each 6.5 ms. While nobody does, nobody is woken for a small
 *      one if more was written meanwhile: the next commit finds the progress, or else the next sync tells. */
#ifndef QUIPU_SERVER_KEEPER_H
#define QUIPU_SERVER_KEEPER_H

#include "base/stats.h"
#include "node/journal.h"
#include "node/node.h"
#include "server/disk/gate.h"

struct files;
struct keeper;

/* How far the journal is. Numbers are of appends. */
struct keeper_progress {
    uint64_t written, synced;
    bool is_full;
    uint64_t bytes, snapshot_bytes;
    bool has_rotated; /* since the last call; at `segment` */
    uint64_t segment;
    bool has_snapshot_ended; /* since the last call; with `snapshot_result` */
    enum err snapshot_result;
};

struct keeper_options {
    struct journal *journal; /* the keeper's until keeper_free */
    struct storage storage;  /* where it is */
    /* For the log when something fails; NULL without a directory. */
    const struct files *files;
    const char *directory;
    struct keyspace *keyspace;
    const struct replicas *replicas;
    bool durability_sync;
    struct gate *gate;
    /* On any thread, one at a time and in order; only to be noted. */
    void (*progress)(void *context, const struct keeper_progress *progress);
    /* Follows on the same thread, but for (6); that may do what comes of it, or has to leave that to another. */
    void (*heed)(void *context, bool may_work);
    void *context;
};

MUST_USE enum err keeper_new(const struct keeper_options *options, struct keeper **ret_keeper);
MUST_USE enum err keeper_start(struct keeper *k);
/* After keeper_quit, or when it was never started. NULL is fine. */
void keeper_free(struct keeper *k);

/* Any thread that has the turn at the node. ACTION_APPEND, _ROTATE or _SNAPSHOT; takes the records out of the action.
 * ERR_NOMEM: they are still there. */
MUST_USE enum err keeper_give(struct keeper *k, struct action *action);
/* The caller may write an append itself, in two steps, so that it holds no lock of its own while the disk may make it
 * wait; under `sync` only one that may_sync. keeper_append_here takes a copy; false: that cannot be done now, and
 * nothing was. After it keeper_write_here must follow; it raises the gate, and tells of a sync. False: the journal
 * thread writes it, and tells. */
bool keeper_append_here(struct keeper *k, const struct action *append, bool may_sync);
bool keeper_write_here(struct keeper *k);
/* The last append that was written so. */
uint64_t keeper_written_here(const struct keeper *k);
/* Any thread: node_awaits_snapshot. */
void keeper_hurry(struct keeper *k, bool is_snapshot_awaited);
/* Any thread: for (6). Progress that is noted from now on is heeded; what was before, the caller has to look for. */
void keeper_await_syncs(struct keeper *k, bool are_awaited);
/* Does the jobs it has, gives up a snapshot, syncs, and ends the thread. Waits for it. False: not all is durable. */
MUST_USE bool keeper_quit(struct keeper *k);

const struct stats *keeper_stats(const struct keeper *k);
/* Any thread: how long a sync takes at most, in 99 of 100 cases since the start. */
uint64_t keeper_sync_p99_us(const struct keeper *k);
/* Any thread that may wait for a disk, as those of the pool: journal_files, and until the visitor returns for the last
 * of them nothing is written to the journal, and no file of it gets another name or goes. */
void keeper_files(struct keeper *k, journal_file_visitor *visitor, void *context);
/* Any thread: sizes of the journal. */
void keeper_sizes(const struct keeper *k, uint64_t *ret_bytes, uint64_t *ret_snapshot_bytes);

#endif
