/* SPDX-License-Identifier: Apache-2.0 */
/* writer: the tasks (os/task_pool.h) and the journal lock around node/flush.h. The writer, the snapshotter and the
 * syncer all work alike: wait until flush_policy has something for the role, do it, report it.
 *
 *  (1) The commit watermark advances before the node is notified, so replies do not depend on the node loop.
 *  (2) A failed write or sync ends the process at once. */
#ifndef QUIPU_SERVER_DISK_WRITER_H
#define QUIPU_SERVER_DISK_WRITER_H

#include "node/flush.h"
#include "server/disk/commit_watermark.h"
#include "server/disk/io_timer.h"

struct files;
struct latency;
struct writer;

struct writer_options {
    struct task_pool *pool;
    struct flush_options flush; /* the writer supplies `stats` */
    const struct files *files;  /* both NULL without a data directory */
    const char *directory;
    struct commit_watermark *watermark;
    struct latency *latency; /* records slow syncs; may be NULL */
    /* flush_events may have something. Called with no lock held. */
    void (*progress)(void *context);
    void *context;
};

MUST_USE enum err writer_new(const struct writer_options *options, struct writer **ret_writer);
void writer_start(struct writer *w);
/* Abandons a snapshot, stops the tasks, then writes and syncs what is left. False: not everything is durable. */
MUST_USE bool writer_quit(struct writer *w);
/* After writer_quit, or if it was never started. Leaves the journal open. NULL is fine. */
void writer_free(struct writer *w);

/* --- Any thread --- */

/* For flush_submit, flush_events and flush_state. writer_wake must follow a flush_submit. */
struct flusher *writer_queue(struct writer *w);
/* Wakes the tasks that have work. Never waits for the disk. */
void writer_wake(struct writer *w);
/* Writes on this thread if the policy lets a worker, and returns whether it did. */
bool writer_try_write(struct writer *w);
void writer_hurry(struct writer *w, bool is_snapshot_awaited);
const struct stats *writer_stats(const struct writer *w);
uint64_t writer_sync_p99_us(const struct writer *w);
/* Of the journal's writes, and under `sync` also of its syncs. For one reader. */
struct io_times writer_io_times(struct writer *w, uint64_t now_us);
void writer_write_metrics(const struct writer *w, struct buffer *out);
/* journal_files under the journal lock, so that the files are consistent. May wait for the disk. */
void writer_files(struct writer *w, journal_file_visitor *visitor, void *context);

#endif
