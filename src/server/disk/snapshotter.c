/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/snapshotter.h"

#include "server/disk/files.h"
#include "server/disk/slow_delete.h"
#include "server/disk/throttle.h"

#include <time.h>
#include <uv.h>

#define SLICE_CELLS 2048                /* a quarter of a millisecond */
#define UNSYNCED_BYTES_MAX (512u << 10) /* a sync of the journal may have to wait for this much */

static uint64_t journal_total(const struct snapshotter *s)
{
    return stats_get(s->flush->options.stats, STAT_journal_bytes);
}

static void sleep_after_slice(const struct snapshotter *s, struct throttle *throttle, uint64_t done_bytes)
{
    throttle->done_bytes += done_bytes;
    const bool is_urgent = atomic_load(&s->is_awaited) || flush_state(s->flush).is_full;
    const struct timespec delay = { .tv_nsec =
                                        (long)throttle_sleep_ns(throttle, uv_hrtime(), journal_total(s), is_urgent) };
    if (!atomic_load(&s->is_cancelled)) (void)nanosleep(&delay, NULL); /* a signal may cut it short */
    throttle->began_ns = uv_hrtime();
}

enum err snapshotter_write(const struct snapshotter *s)
{
    struct snapshot *snapshot = s->flush->snapshot;
    struct throttle throttle = { .journal_bytes = journal_total(s) };
    enum err err = ERR_OK;
    for (bool is_done = false; !is_done && err == ERR_OK;) {
        if (atomic_load(&s->is_cancelled)) return ERR_CLOSED;
        throttle.began_ns = uv_hrtime(); /* time spent syncing does not count as work */
        const uint64_t before = snapshot_unsynced_bytes(snapshot);
        err = snapshot_step(snapshot, SLICE_CELLS, &is_done);
        const uint64_t unsynced = snapshot_unsynced_bytes(snapshot);
        if (!is_done) sleep_after_slice(s, &throttle, unsynced - before);
        if (err == ERR_OK && (is_done || unsynced >= UNSYNCED_BYTES_MAX)) err = snapshot_sync(snapshot);
    }
    return err;
}

void snapshotter_remove_replaced(const struct snapshotter *s)
{
    const uint64_t step_bytes = SLOW_DELETE_STEP_BYTES / 4; /* a removed byte counts as a quarter of a written one */
    struct throttle throttle = { .journal_bytes = journal_total(s), .began_ns = uv_hrtime() };
    char name[STORAGE_NAME_MAX];
    for (bool is_gone = true; is_gone && snapshot_next_replaced(s->flush->snapshot, name);) {
        struct slow_delete deletion = { .fd = -1 };
        if (s->files) deletion = slow_delete_open(files_directory(s->files), name);
        is_gone = snapshot_remove_next(s->flush->snapshot);
        while (slow_delete_shrink(&deletion)) sleep_after_slice(s, &throttle, step_bytes);
        slow_delete_close(&deletion);
        sleep_after_slice(s, &throttle, step_bytes);
    }
}
