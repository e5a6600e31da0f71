/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/writer.h"

#include "command/metric.h"
#include "os/clock.h"
#include "os/histogram.h"
#include "os/log.h"
#include "os/loop.h"
#include "os/task_pool.h"
#include "resp/diagnostics/latency.h"
#include "server/disk/boot_id.h"
#include "server/disk/files.h"
#include "server/disk/snapshotter.h"
#include "server/task_ranks.h"

#include <stdlib.h>
#include <unistd.h>

#define TASKS FLUSH_WORKER /* one for each role before it */

_Static_assert(FLUSH_NEVER == TASK_NEVER, "a flush plan's time is a task's");

struct writer_task {
    struct writer *writer;
    enum flush_role role;
    struct task *task;
};

struct writer {
    struct stats stats; /* written under journal_lock, like the next three */
    struct histogram sync_times;
    struct durations sync_durations, commit_durations;
    uint64_t commit_began_us;                /* the first attempt to write the unacknowledged append; 0: none */
    struct io_timer write_timer, sync_timer; /* a sync counts only if replies wait for it */
    struct writer_options options;
    struct flusher flush;
    struct snapshotter snapshotter;
    uv_mutex_t journal_lock, turnstile;
    struct writer_task tasks[TASKS];
};

static void exit_on_error(const struct writer *w, const char *what, enum err err)
{
    if (err == ERR_OK) return;
    const int number = w->options.files ? files_last_error(w->options.files) : 0;
    log_begin_fatal();
    log_event(LOG_ERROR, "fatal journal error in {path}, exiting: {operation}: {detail}", log_kind("fatal"),
              log_text("path", w->options.directory ? w->options.directory : "memory"), log_text("operation", what),
              log_text("detail", number != 0 ? loop_strerror(-number) : err_text(err)));
    const int kept = w->options.files ? boot_id_invalidate(files_directory(w->options.files)) : 0;
    if (kept != 0)
        log_line(LOG_ERROR, "%s: cannot remove the file `boot`: %s; remove it before the next start",
                 w->options.directory, loop_strerror(-kept));
    _exit(1);
}

/* A mutex is not fair. Without the turnstile, a busy writer retakes the lock before a waiting snapshot or backup
 * has woken up, sync after sync. */
static void lock_journal(struct writer *w)
{
    uv_mutex_lock(&w->turnstile);
    uv_mutex_lock(&w->journal_lock);
    uv_mutex_unlock(&w->turnstile);
}

static bool try_lock_journal(struct writer *w)
{
    if (uv_mutex_trylock(&w->turnstile) != 0) return false;
    const bool is_locked = uv_mutex_trylock(&w->journal_lock) == 0;
    uv_mutex_unlock(&w->turnstile);
    return is_locked;
}

/* A rotation or a snapshot may sync the same file meanwhile, and consume this sync's error. It then exits while it
 * holds the lock, so nothing is acknowledged. */
static void complete_sync(struct writer *w)
{
    const bool is_async = !w->options.flush.durability_sync;
    uv_mutex_unlock(&w->journal_lock);
    const uint64_t began_us = clock_us();
    if (!is_async) io_timer_begin(&w->sync_timer, began_us);
    exit_on_error(w, "fdatasync", flush_sync(&w->flush));
    const uint64_t us = clock_us() - began_us;
    if (!is_async) io_timer_end(&w->sync_timer, us);
    lock_journal(w);
    flush_sync_end(&w->flush);
    histogram_add(&w->sync_times, us);
    durations_add(&w->sync_durations, us, 1);
    if (w->options.latency && latency_is_spike(w->options.latency, us))
        latency_record(w->options.latency, is_async ? LATENCY_BACKGROUND_FSYNC : LATENCY_FSYNC, clock_wall_us(), us);
    if (!is_async)
        atomic_store_explicit(&w->options.watermark->is_quick, us < WATERMARK_QUICK_US, memory_order_relaxed);
}

/* The snapshotter goes on for long, so it reports the end of the pause first. */
static void unlock_after_pause(struct writer *w)
{
    uv_mutex_unlock(&w->journal_lock);
    writer_wake(w);
    w->options.progress(w->options.context);
}

static void walk_snapshot(struct writer *w)
{
    unlock_after_pause(w);
    const enum err result = snapshotter_write(&w->snapshotter);
    /* ERR_CLOSED is not a failure to report; writer_free removes the file. */
    if (result != ERR_CLOSED) flush_snapshot_walked(&w->flush, result);
    lock_journal(w);
}

static void remove_replaced(struct writer *w)
{
    unlock_after_pause(w);
    snapshotter_remove_replaced(&w->snapshotter);
    lock_journal(w);
    flush_snapshot_end(&w->flush, ERR_OK);
}

static const char *operation_of(enum flush_task task)
{
    if (task == FLUSH_FINISH_SNAPSHOT) return "fdatasync";
    return task == FLUSH_ROTATE || task == FLUSH_NEXT_SEGMENT ? "rotation" : "write";
}

static void acknowledge(struct writer *w, uint64_t commit)
{
    if (w->commit_began_us > 0) durations_add(&w->commit_durations, clock_us() - w->commit_began_us, 1);
    w->commit_began_us = 0;
    watermark_advance(w->options.watermark, commit);
}

/* No reply waits for such an append, so it is not timed. */
static bool is_sync_deferred(struct writer *w)
{
    const struct flush_state state = flush_state(&w->flush);
    return state.durability_sync && state.urgent < state.submitted;
}

/* The only route to the disk, for every thread. False: nothing was done. */
static bool flush_once(struct writer *w, enum flush_role role)
{
    const bool was_deferring = task_hand_off();
    const uint64_t now_us = clock_us();
    if (role < FLUSH_WORKER) {
        lock_journal(w);
    } else if (!try_lock_journal(w)) {
        if (was_deferring) (void)task_defer_wakes();
        return false;
    }
    enum flush_task task;
    io_timer_begin(&w->write_timer, now_us);
    const enum err err = flush_step(&w->flush, role, now_us, &task);
    io_timer_end(&w->write_timer, task == FLUSH_NOTHING || task == FLUSH_SYNC ? 0 : clock_us() - now_us);
    exit_on_error(w, operation_of(task), err);
    if (task == FLUSH_WRITE && w->commit_began_us == 0 && !is_sync_deferred(w)) w->commit_began_us = now_us;
    if (task == FLUSH_SYNC) complete_sync(w);
    if (task == FLUSH_SNAPSHOT && w->flush.snapshot) walk_snapshot(w);
    if (task == FLUSH_FINISH_SNAPSHOT && w->flush.snapshot) remove_replaced(w);
    if (was_deferring) (void)task_defer_wakes();
    const struct flush_state state = flush_state(&w->flush);
    const uint64_t commit = flush_acknowledged(&state);
    if (commit > watermark_released(w->options.watermark)) acknowledge(w, commit);
    uv_mutex_unlock(&w->journal_lock);
    if (task == FLUSH_NOTHING) return false;
    writer_wake(w);
    w->options.progress(w->options.context);
    return true;
}

static struct task_plan plan_of(struct writer *w, enum flush_role role)
{
    const struct flush_state state = flush_state(&w->flush);
    return (struct task_plan){ .due_us = flush_policy(&state, role, clock_us()).due_us };
}

/* The worker claims the writer's task, which is due for the same write. */
bool writer_try_write(struct writer *w)
{
    struct task *writer = w->tasks[FLUSH_WRITER].task;
    if (plan_of(w, FLUSH_WORKER).due_us > 0 || !task_claim(writer)) return false;
    const bool has_written = flush_once(w, FLUSH_WORKER);
    task_release(writer, plan_of(w, FLUSH_WRITER));
    return has_written;
}

void writer_wake(struct writer *w)
{
    const struct flush_state state = flush_state(&w->flush);
    const uint64_t now_us = clock_us();
    for (struct writer_task *t = w->tasks; t < w->tasks + TASKS; t++) {
        const uint64_t due_us = flush_policy(&state, t->role, now_us).due_us;
        if (due_us != FLUSH_NEVER) task_wake(t->task, due_us);
    }
}

static struct task_plan run(void *context, bool has_input)
{
    (void)has_input;
    const struct writer_task *t = context;
    if (plan_of(t->writer, t->role).due_us <= clock_us()) (void)flush_once(t->writer, t->role);
    return plan_of(t->writer, t->role);
}

enum err writer_new(const struct writer_options *options, struct writer **ret_writer)
{
    struct writer *w = aligned_alloc(_Alignof(struct writer), sizeof *w);
    if (!w) return ERR_NOMEM;
    *w = (struct writer){ .options = *options, .snapshotter = { .flush = &w->flush, .files = options->files } };
    w->options.flush.stats = &w->stats;
    if (options->files && files_are_copy_on_write(options->files)) w->options.flush.is_space_low = files_space_is_low;
    flush_init(&w->flush, &w->options.flush);
    /* On Linux, initializing a mutex or a condition variable cannot fail. */
    REQUIRE(uv_mutex_init(&w->journal_lock) == 0 && uv_mutex_init(&w->turnstile) == 0);
    for (enum flush_role role = 0; role < TASKS; role++) {
        w->tasks[role] = (struct writer_task){ .writer = w, .role = role };
        const struct task_options task = { run, &w->tasks[role], -1, RANK_DISK };
        if (task_new(options->pool, &task, &w->tasks[role].task) == ERR_OK) continue;
        writer_free(w);
        return ERR_NOMEM;
    }
    *ret_writer = w;
    return ERR_OK;
}

void writer_start(struct writer *w)
{
    for (enum flush_role role = 0; role < TASKS; role++) task_start(w->tasks[role].task);
}

bool writer_quit(struct writer *w)
{
    atomic_store(&w->snapshotter.is_cancelled, true);
    for (enum flush_role role = 0; role < TASKS; role++) task_stop(w->tasks[role].task);
    const uint64_t submitted = flush_state(&w->flush).submitted;
    (void)flush_expedite(&w->flush, submitted);
    while (flush_once(w, FLUSH_WRITER) || flush_once(w, FLUSH_SYNCER)) continue;
    return flush_state(&w->flush).synced >= submitted;
}

void writer_free(struct writer *w)
{
    if (!w) return;
    flush_release(&w->flush);
    uv_mutex_destroy(&w->turnstile);
    uv_mutex_destroy(&w->journal_lock);
    free(w);
}

struct flusher *writer_queue(struct writer *w)
{
    return &w->flush;
}

void writer_hurry(struct writer *w, bool is_snapshot_awaited)
{
    atomic_store_explicit(&w->snapshotter.is_awaited, is_snapshot_awaited, memory_order_relaxed);
}

const struct stats *writer_stats(const struct writer *w)
{
    return &w->stats;
}

uint64_t writer_sync_p99_us(const struct writer *w)
{
    return histogram_percentile(&w->sync_times, 99);
}

struct io_times writer_io_times(struct writer *w, uint64_t now_us)
{
    struct io_times sum = { 0 };
    io_timer_read(&w->write_timer, now_us, &sum);
    io_timer_read(&w->sync_timer, now_us, &sum);
    return sum;
}

void writer_write_metrics(const struct writer *w, struct buffer *out)
{
    const char *commit = "quipu_commit_duration_seconds", *sync = "quipu_fsync_duration_seconds";
    metric_header(out, commit, "histogram", "Time to write a commit, and to sync it under --durability sync.");
    metric_durations(out, commit, "", &w->commit_durations);
    metric_header(out, sync, "histogram", "Time to sync the journal to disk.");
    metric_durations(out, sync, "", &w->sync_durations);
}

void writer_files(struct writer *w, journal_file_visitor *visitor, void *context)
{
    lock_journal(w);
    journal_files(w->options.flush.journal, visitor, context);
    uv_mutex_unlock(&w->journal_lock);
}
