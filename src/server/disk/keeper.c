/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/keeper.h"

#include "base/alloc.h"
#include "os/histogram.h"
#include "os/log.h"
#include "server/disk/files.h"
#include "server/disk/jobs.h"
#include "server/disk/pace.h"
#include "server/disk/remains.h"
#include "server/disk/syncer.h"

#include <limits.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#define SYNC_PERIOD_NS 8000000 /* keeps the promise of 10 ms */
/* Peers hear of a write after its sync, and with this show it 2 ms sooner (p99); below 6 ms a thousand hot counters
 * cost more than 5 bytes an increment (docs/design/PERFORMANCE.md). */
#define SYNC_PERIOD_AWAITED_NS 6500000
#define SYNC_SMALL_BYTES (16u << 10) /* a guess at what a worker publishes in the time of a wake-up */
#define SYNC_SLOW_NS 50000000        /* a disk on which even a write may have to wait */
#define FULL_RETRY_MS 500
#define SLICE_CELLS 2048                         /* of a snapshot: a quarter of a millisecond */
#define SNAPSHOT_UNSYNCED_BYTES_MAX (512u << 10) /* a sync of the journal may have to wait for so much */

struct keeper {
    struct keeper_options options;
    struct journal *journal;
    uv_loop_t loop;
    uv_async_t async;
    uv_thread_t thread;
    bool is_started;
    struct syncer *syncer; /* NULL under `sync` */

    uv_mutex_t lock;
    struct jobs given;  /* under the lock */
    bool is_quit_asked; /* under the lock */

    /* The rest belongs to whoever has the turn: the journal thread in each of its callbacks, who writes here, or
     * the syncer. Handles are touched by the journal thread only. */
    uv_mutex_t turn;
    struct jobs jobs;  /* taken from given and not done yet */
    uint64_t appended; /* last append handed to the journal */
    bool is_stuck;     /* there was no room to write it */
    struct keeper_progress progress;
    bool has_reported; /* in this turn, and nobody has heeded it */
    uv_timer_t retry_timer;
    uint64_t sync_began_ns; /* 0: the syncer has none under way */
    uint64_t sync_bytes;    /* of the journal ever, when its last began */
    bool is_quitting;
    struct snapshot *snapshot; /* the pool's, but for the moments between its stages */
    uv_work_t snapshot_work;
    enum err snapshot_result;
    atomic_bool is_snapshot_called_off, is_snapshot_awaited, is_room_awaited, are_syncs_awaited;
    bool was_all_durable;

    /* Written under the turn, read by all. */
    atomic_uint_fast64_t bytes, snapshot_bytes, written_here;
    struct histogram sync_times;
    struct stats stats;
};

/* What the system said where it said something. */
static const char *cause_of(const struct keeper *k, enum err err)
{
    int number = k->options.files ? files_last_error(k->options.files) : 0;
    return number != 0 ? uv_strerror(-number) : err_text(err);
}

static _Noreturn void keeper_die(const struct keeper *k, const char *what, enum err err)
{
    log_take_last_word();
    log_line(LOG_ERROR, "the journal in %s cannot be trusted any more, so this node ends: %s: %s",
             k->options.directory ? k->options.directory : "memory", what, cause_of(k, err));
    _exit(1); /* nothing that still waits for an answer gets one */
}

/* Progress */

static void on_retry(uv_timer_t *timer);

static void retry_later(struct keeper *k)
{
    if (uv_is_active((uv_handle_t *)&k->retry_timer)) return;
    uv_update_time(&k->loop);
    REQUIRE(uv_timer_start(&k->retry_timer, on_retry, FULL_RETRY_MS, 0) == 0);
}

static void report(struct keeper *k)
{
    k->progress.bytes = journal_bytes(k->journal);
    k->progress.snapshot_bytes = journal_snapshot_bytes(k->journal);
    atomic_store_explicit(&k->bytes, k->progress.bytes, memory_order_relaxed);
    atomic_store_explicit(&k->snapshot_bytes, k->progress.snapshot_bytes, memory_order_relaxed);
    k->options.progress(k->options.context, &k->progress);
    k->progress.has_rotated = false;
    k->progress.has_snapshot_ended = false;
    k->has_reported = true;
}

/* What comes of a report may take a millisecond, in which others can write and sync. */
static void turn_give(struct keeper *k, bool may_work)
{
    const bool has_reported = k->has_reported;
    k->has_reported = false;
    uv_mutex_unlock(&k->turn);
    if (has_reported) k->options.heed(k->options.context, may_work);
}

/* Whoever is told that the disk is full hands out no appends any more, so that trying again is up to us. */
static void tell(struct keeper *k)
{
    k->progress.is_full = journal_is_full(k->journal) || k->is_stuck;
    atomic_store(&k->is_room_awaited, k->progress.is_full);
    report(k);
    if (k->progress.is_full) retry_later(k);
}

/* Sync */

static void note_sync_time(struct keeper *k, uint64_t began_ns, uint64_t ended_ns)
{
    const uint64_t us = (ended_ns - began_ns) / 1000;
    histogram_add(&k->sync_times, us);
    if (k->options.durability_sync)
        atomic_store_explicit(&k->options.gate->sync_us, us < UINT_MAX ? (unsigned)us + 1 : UINT_MAX,
                              memory_order_relaxed);
    stats_add(&k->stats, STAT_journal_syncs, 1);
}

static void sync_now(struct keeper *k)
{
    if (k->progress.synced == k->progress.written) return;
    uint64_t began_ns = uv_hrtime();
    enum err err = journal_sync(k->journal);
    if (err != ERR_OK) keeper_die(k, "fdatasync", err);
    note_sync_time(k, began_ns, uv_hrtime());
    k->progress.synced = k->progress.written;
}

/* Of the syncer, which gives up the turn meanwhile. False: there was nothing to sync, or a rotation has done it. */
static bool sync_outside_turn(struct keeper *k)
{
    struct journal_sync sync;
    if (!journal_sync_begin(k->journal, &sync)) return false;
    k->sync_began_ns = uv_hrtime();
    uv_mutex_unlock(&k->turn);
    const enum err err = k->options.storage.ops->sync(sync.file);
    if (err != ERR_OK) keeper_die(k, "fdatasync", err);
    const uint64_t ended_ns = uv_hrtime();
    uv_mutex_lock(&k->turn);
    journal_sync_end(k->journal, &sync);
    note_sync_time(k, k->sync_began_ns, ended_ns);
    k->sync_began_ns = 0;
    return true;
}

/* On the syncer's thread, while others go on writing. What comes of it is left to the thread that has the links, so
 * that the next sync is never late for that. (6) */
static uint64_t sync_beside(void *context)
{
    struct keeper *k = context;
    uv_mutex_lock(&k->turn);
    const uint64_t written = k->progress.written, bytes = stats_get(&k->stats, STAT_journal_bytes);
    const bool is_small = bytes - k->sync_bytes <= SYNC_SMALL_BYTES;
    k->sync_bytes = bytes;
    const bool has_synced = sync_outside_turn(k);
    if (written > k->progress.synced) {
        k->progress.synced = written;
        report(k);
    }
    const bool is_awaited = atomic_load(&k->are_syncs_awaited); /* after the report: see keeper_await_syncs */
    const bool another_follows = k->progress.written > written;
    if (!is_awaited && is_small && another_follows) k->has_reported = false;
    turn_give(k, false);
    if (!has_synced) return 0;
    return is_awaited ? SYNC_PERIOD_AWAITED_NS : SYNC_PERIOD_NS;
}

/* Write */

/* Writes what was appended; false while the disk is full. */
static bool write_appended(struct keeper *k)
{
    if (k->progress.written == k->appended) return true;
    enum err err = journal_write(k->journal);
    if (err != ERR_OK && err != ERR_FULL) keeper_die(k, "write", err);
    k->is_stuck = err == ERR_FULL;
    if (err == ERR_OK) {
        k->progress.written = k->appended;
        if (!k->options.durability_sync) gate_raise(k->options.gate, k->progress.written);
    }
    tell(k);
    if (err != ERR_OK) return false;
    if (k->options.durability_sync) {
        k->options.heed(k->options.context, true); /* what peers have sent is shown, however long the disk takes */
        sync_now(k);
        gate_raise(k->options.gate, k->progress.synced);
        tell(k);
    } else {
        syncer_ask(k->syncer);
    }
    return true;
}

/* Snapshot */

static void quit_if_done(struct keeper *k);

static void snapshot_end(struct keeper *k, enum err result)
{
    snapshot_free(k->snapshot);
    k->snapshot = NULL;
    k->progress.has_snapshot_ended = true;
    k->progress.snapshot_result = result;
    tell(k);
}

static struct pace pace_begin(const struct keeper *k)
{
    return (struct pace){ .journal_bytes = stats_get(&k->stats, STAT_journal_bytes), .began_ns = uv_hrtime() };
}

static void pace_rest(const struct keeper *k, struct pace *p)
{
    const bool is_awaited = atomic_load(&k->is_snapshot_awaited) || atomic_load(&k->is_room_awaited);
    const uint64_t rest_ns = pace_rest_ns(p, uv_hrtime(), stats_get(&k->stats, STAT_journal_bytes), is_awaited);
    const struct timespec rest = { .tv_nsec = (long)rest_ns };
    if (!atomic_load(&k->is_snapshot_called_off)) (void)nanosleep(&rest, NULL); /* a signal may cut it short */
    p->began_ns = uv_hrtime();
}

/* A byte that is removed counts as a quarter of one that is written. */
static void pace_removed(const struct keeper *k, struct pace *p)
{
    p->done_bytes += REMAINS_PIECE_BYTES / 4;
    pace_rest(k, p);
}

static void in_pool_remove(uv_work_t *work)
{
    const struct keeper *k = work->data;
    struct pace pace = pace_begin(k);
    char name[STORAGE_NAME_MAX];
    for (bool is_gone = true; is_gone && snapshot_next_replaced(k->snapshot, name);) {
        struct remains remains = { .fd = -1 };
        if (k->options.files) remains = remains_hold(files_directory(k->options.files), name);
        is_gone = snapshot_remove_next(k->snapshot);
        while (remains_shrink(&remains)) pace_removed(k, &pace);
        remains_release(&remains);
        pace_removed(k, &pace);
    }
}

static void after_remove(uv_work_t *work, int status)
{
    struct keeper *k = work->data;
    REQUIRE(status == 0);
    uv_mutex_lock(&k->turn);
    snapshot_end(k, ERR_OK);
    quit_if_done(k);
    turn_give(k, true);
}

/* All of it reaches the disk bit by bit while appends go on; snapshot_finish, for which they wait, has little to do. */
static void in_pool_walk(uv_work_t *work)
{
    struct keeper *k = work->data;
    struct pace pace = pace_begin(k);
    enum err err = ERR_OK;
    for (bool is_walked = false; !is_walked && err == ERR_OK;) {
        const uint64_t before = snapshot_unsynced_bytes(k->snapshot);
        err =
            atomic_load(&k->is_snapshot_called_off) ? ERR_CLOSED : snapshot_step(k->snapshot, SLICE_CELLS, &is_walked);
        const uint64_t unsynced = snapshot_unsynced_bytes(k->snapshot);
        pace.done_bytes += unsynced - before;
        if (!is_walked) pace_rest(k, &pace);
        if (err == ERR_OK && (is_walked || unsynced >= SNAPSHOT_UNSYNCED_BYTES_MAX)) err = snapshot_sync(k->snapshot);
        pace.began_ns = uv_hrtime(); /* to wait is no work: a slow disk is slow enough */
    }
    k->snapshot_result = err;
}

static void after_walk(uv_work_t *work, int status)
{
    struct keeper *k = work->data;
    REQUIRE(status == 0);
    uv_mutex_lock(&k->turn);
    enum err err = k->snapshot_result;
    enum err journal_err = err == ERR_OK ? journal_sync(k->journal) : ERR_OK;
    if (journal_err != ERR_OK) keeper_die(k, "fdatasync", journal_err);
    if (err == ERR_OK) err = snapshot_finish(k->snapshot);
    if (err == ERR_OK) {
        REQUIRE(uv_queue_work(&k->loop, &k->snapshot_work, in_pool_remove, after_remove) == 0);
    } else if (k->is_quitting) { /* which is no failure to tell of */
        snapshot_free(k->snapshot);
        k->snapshot = NULL;
    } else {
        snapshot_end(k, err);
    }
    quit_if_done(k);
    turn_give(k, true);
}

static enum err snapshot_start(struct keeper *k, const struct job *job)
{
    struct snapshot_options options = {
        .journal = k->journal,
        .keyspace = k->options.keyspace,
        .replicas = k->options.replicas,
        .segment = job->segment,
        .entries_kind = RECORD_ENTRIES,
    };
    enum err err = snapshot_begin(&options, &k->snapshot);
    for (uint32_t i = 0; err == ERR_OK && i < job->count; i++) {
        const struct record *r = &job->records[i];
        err = snapshot_append(k->snapshot, r->kind, bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip));
    }
    if (err == ERR_OK) REQUIRE(uv_queue_work(&k->loop, &k->snapshot_work, in_pool_walk, after_walk) == 0);
    return err;
}

/* Jobs */

static void append(struct keeper *k, uint64_t number, const struct record *records, uint32_t count)
{
    REQUIRE(number == k->appended + 1);
    for (uint32_t i = 0; i < count; i++) {
        const struct record *r = &records[i];
        struct bytes bytes = bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip);
        enum err err = journal_append(k->journal, r->kind, bytes);
        if (err != ERR_OK) keeper_die(k, "append", err);
        stats_add(&k->stats, STAT_journal_bytes, bytes.len);
    }
    k->appended = number;
}

static void rotate(struct keeper *k)
{
    enum err err = journal_rotate(k->journal, &k->progress.segment);
    if (err != ERR_OK && err != ERR_FULL) keeper_die(k, "rotation", err);
    if (err == ERR_FULL) { /* no snapshot then; appends go on while there is room for them */
        k->progress.has_snapshot_ended = true;
        k->progress.snapshot_result = err;
    } else {
        k->progress.has_rotated = true;
    }
    tell(k);
}

/* What is not an append waits until all before it is in the file. */
static bool do_job(struct keeper *k, const struct job *job)
{
    if (job->kind == ACTION_APPEND) {
        append(k, job->number, job->records, job->count);
        return true;
    }
    if (!write_appended(k)) return false;
    if (k->has_reported) k->options.heed(k->options.context, false); /* what follows waits for the disk */
    if (job->kind == ACTION_ROTATE) {
        rotate(k);
        return true;
    }
    REQUIRE(job->kind == ACTION_SNAPSHOT && !k->snapshot);
    enum err err = snapshot_start(k, job);
    if (err != ERR_OK) snapshot_end(k, err);
    return true;
}

static void do_jobs(struct keeper *k)
{
    for (const struct job *job; (job = jobs_first(&k->jobs)); jobs_drop_first(&k->jobs))
        if (!do_job(k, job)) return;
    (void)write_appended(k); /* when full, the timer tries again */
}

static void on_async(uv_async_t *async)
{
    struct keeper *k = async->data;
    uv_mutex_lock(&k->turn);
    uv_mutex_lock(&k->lock);
    enum err err = jobs_move(&k->jobs, &k->given);
    bool asked_to_quit = k->is_quit_asked;
    uv_mutex_unlock(&k->lock);
    if (err != ERR_OK) keeper_die(k, "queue", err);
    do_jobs(k);
    if (asked_to_quit) k->is_quitting = true;
    if (asked_to_quit) atomic_store(&k->is_snapshot_called_off, true);
    quit_if_done(k);
    turn_give(k, true);
}

static void on_retry(uv_timer_t *timer)
{
    struct keeper *k = timer->data;
    uv_mutex_lock(&k->turn);
    enum err err = journal_is_full(k->journal) ? journal_reserve(k->journal) : ERR_OK;
    if (err != ERR_OK && err != ERR_FULL) keeper_die(k, "reservation", err);
    do_jobs(k);
    tell(k);
    turn_give(k, true);
}

/* Life */

static void handles_close(struct keeper *k)
{
    uv_close((uv_handle_t *)&k->async, NULL);
    uv_close((uv_handle_t *)&k->retry_timer, NULL);
}

static void quit_if_done(struct keeper *k)
{
    if (!k->is_quitting || k->snapshot || uv_is_closing((uv_handle_t *)&k->async)) return;
    sync_now(k);
    k->was_all_durable = k->progress.synced == k->appended && jobs_is_empty(&k->jobs);
    handles_close(k);
}

static void run(void *context)
{
    struct keeper *k = context;
    (void)uv_run(&k->loop, UV_RUN_DEFAULT);
}

static enum err loop_init(struct keeper *k)
{
    if (uv_loop_init(&k->loop) != 0) return ERR_NOMEM;
    if (uv_async_init(&k->loop, &k->async, on_async) != 0) {
        REQUIRE(uv_loop_close(&k->loop) == 0);
        return ERR_NOMEM;
    }
    REQUIRE(uv_timer_init(&k->loop, &k->retry_timer) == 0);
    k->async.data = k;
    k->retry_timer.data = k;
    k->snapshot_work.data = k;
    return ERR_OK;
}

enum err keeper_new(const struct keeper_options *options, struct keeper **ret_keeper)
{
    struct keeper *k = aligned_alloc(_Alignof(struct keeper), sizeof *k);
    if (!k) return ERR_NOMEM;
    memset(k, 0, sizeof *k);
    k->options = *options;
    k->journal = options->journal;
    if (uv_mutex_init(&k->lock) != 0) goto failed;
    if (uv_mutex_init(&k->turn) != 0) goto failed_lock;
    if (loop_init(k) != ERR_OK) goto failed_turn;
    *ret_keeper = k;
    return ERR_OK;
failed_turn:
    uv_mutex_destroy(&k->turn);
failed_lock:
    uv_mutex_destroy(&k->lock);
failed:
    free(k);
    return ERR_NOMEM;
}

enum err keeper_start(struct keeper *k)
{
    if (!k->options.durability_sync && syncer_new(sync_beside, k, &k->syncer) != ERR_OK) return ERR_NOMEM;
    if (uv_thread_create(&k->thread, run, k) != 0) return ERR_NOMEM;
    k->is_started = true;
    return ERR_OK;
}

void keeper_free(struct keeper *k)
{
    if (!k) return;
    syncer_free(k->syncer);
    if (!k->is_started) {
        handles_close(k);
        run(k);
    }
    REQUIRE(uv_loop_close(&k->loop) == 0);
    jobs_release(&k->jobs);
    jobs_release(&k->given);
    uv_mutex_destroy(&k->turn);
    uv_mutex_destroy(&k->lock);
    journal_close(k->journal);
    free(k);
}

/* From other threads */

enum err keeper_give(struct keeper *k, struct action *action)
{
    uv_mutex_lock(&k->lock);
    enum err err = jobs_add(&k->given, action);
    uv_mutex_unlock(&k->lock);
    if (err == ERR_OK) uv_async_send(&k->async);
    return err;
}

/* The journal thread has nothing to do that would have to come before, and the disk does not look as if it made
 * writers wait. */
static bool may_write_here(struct keeper *k)
{
    uv_mutex_lock(&k->lock);
    const bool has_jobs = !jobs_is_empty(&k->given) || !jobs_is_empty(&k->jobs) || k->is_quit_asked;
    uv_mutex_unlock(&k->lock);
    const bool is_slow = k->sync_began_ns > 0 && uv_hrtime() - k->sync_began_ns > SYNC_SLOW_NS;
    return !has_jobs && !is_slow && k->progress.written == k->appended && !k->progress.is_full;
}

bool keeper_append_here(struct keeper *k, const struct action *action, bool may_sync)
{
    if ((k->options.durability_sync && !may_sync) || uv_mutex_trylock(&k->turn) != 0) return false;
    const bool may = may_write_here(k);
    if (may) append(k, action->as.append.number, action->as.append.records, action->as.append.count);
    uv_mutex_unlock(&k->turn);
    return may;
}

/* What does not fit, or finds the disk full, is left to the journal thread, which may wait. */
static bool write_fitting(struct keeper *k)
{
    enum err err = journal_fits(k->journal) ? journal_write(k->journal) : ERR_FULL;
    if (err != ERR_OK && err != ERR_FULL) keeper_die(k, "write", err);
    if (err != ERR_OK) return false;
    k->is_stuck = false; /* the timer tells */
    k->progress.written = k->appended;
    atomic_store_explicit(&k->written_here, k->appended, memory_order_release);
    atomic_store_explicit(&k->bytes, journal_bytes(k->journal), memory_order_relaxed);
    if (k->options.durability_sync) sync_now(k);
    gate_raise(k->options.gate, k->progress.written);
    if (k->options.durability_sync) report(k);
    return true;
}

bool keeper_write_here(struct keeper *k)
{
    bool is_written = false;
    if (uv_mutex_trylock(&k->turn) == 0) {
        is_written = write_fitting(k);
        turn_give(k, true);
    }
    if (!is_written)
        uv_async_send(&k->async);
    else if (k->syncer)
        syncer_ask(k->syncer);
    return is_written;
}

uint64_t keeper_written_here(const struct keeper *k)
{
    return atomic_load_explicit(&k->written_here, memory_order_acquire);
}

void keeper_hurry(struct keeper *k, bool is_snapshot_awaited)
{
    atomic_store_explicit(&k->is_snapshot_awaited, is_snapshot_awaited, memory_order_relaxed);
}

void keeper_await_syncs(struct keeper *k, bool are_awaited)
{
    atomic_store(&k->are_syncs_awaited, are_awaited);
}

bool keeper_quit(struct keeper *k)
{
    if (!k->is_started) return true;
    if (k->syncer) syncer_end(k->syncer); /* the last sync is the journal thread's */
    uv_mutex_lock(&k->lock);
    k->is_quit_asked = true;
    uv_mutex_unlock(&k->lock);
    uv_async_send(&k->async);
    (void)uv_thread_join(&k->thread);
    return k->was_all_durable;
}

const struct stats *keeper_stats(const struct keeper *k)
{
    return &k->stats;
}

uint64_t keeper_sync_p99_us(const struct keeper *k)
{
    return histogram_percentile(&k->sync_times, 99);
}

void keeper_sizes(const struct keeper *k, uint64_t *ret_bytes, uint64_t *ret_snapshot_bytes)
{
    *ret_bytes = atomic_load_explicit(&k->bytes, memory_order_relaxed);
    *ret_snapshot_bytes = atomic_load_explicit(&k->snapshot_bytes, memory_order_relaxed);
}

void keeper_files(struct keeper *k, journal_file_visitor *visitor, void *context)
{
    uv_mutex_lock(&k->turn);
    journal_files(k->journal, visitor, context);
    uv_mutex_unlock(&k->turn);
}
