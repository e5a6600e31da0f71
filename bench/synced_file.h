/* SPDX-License-Identifier: Apache-2.0 */
/* synced_file: what was written to it is on disk within 10 ms, as `async` promises; synced in libuv's pool. One a
 * program. Errors end it. */
#ifndef QUIPU_BENCH_SYNCED_FILE_H
#define QUIPU_BENCH_SYNCED_FILE_H

#include "base/err.h"

#include <fcntl.h>
#include <stdbool.h>
#include <unistd.h>
#include <uv.h>

#define SYNC_MS 8u /* about as a node has these */
#define SYNC_TOLD_MS 6u
#define RESERVED_BYTES (8 << 20)

static int file = -1; /* -1: none */
static off_t written, reserved;
static bool is_syncing, is_dirty;
static uv_timer_t sync_timer;                              /* stands still while nothing is written */
static void (*sync_begins)(void), (*sync_has_ended)(void); /* NULL: nobody is to be told */

static void file_open(const char *name)
{
    file = open(name, O_CREAT | O_WRONLY | O_TRUNC | O_CLOEXEC, 0644);
    REQUIRE(file >= 0);
}

static void file_write(const void *bytes, size_t len)
{
    for (; reserved < written + (off_t)len; reserved += RESERVED_BYTES) /* or each sync has a new size to write */
        REQUIRE(posix_fallocate(file, reserved, RESERVED_BYTES) == 0);
    REQUIRE(pwrite(file, bytes, len, written) == (ssize_t)len);
    written += (off_t)len;
    is_dirty = true;
    if (sync_timer.loop && !uv_is_active((uv_handle_t *)&sync_timer)) REQUIRE(uv_timer_again(&sync_timer) == 0);
}

static void sync_file(uv_work_t *work)
{
    (void)work;
    REQUIRE(fdatasync(file) == 0);
}

static void on_synced(uv_work_t *work, int status)
{
    (void)work;
    REQUIRE(status == 0);
    is_syncing = false;
    if (sync_has_ended) sync_has_ended();
}

static void on_sync_timer(uv_timer_t *timer)
{
    static uv_work_t work;
    if (!is_dirty) REQUIRE(uv_timer_stop(timer) == 0);
    if (is_syncing || !is_dirty) return;
    if (sync_begins) sync_begins();
    REQUIRE(uv_queue_work(timer->loop, &work, sync_file, on_synced) == 0);
    is_syncing = true;
    is_dirty = false;
}

static void file_sync_always(uv_loop_t *loop, bool has_peers)
{
    const unsigned ms = has_peers ? SYNC_TOLD_MS : SYNC_MS;
    REQUIRE(uv_timer_init(loop, &sync_timer) == 0 && uv_timer_start(&sync_timer, on_sync_timer, ms, ms) == 0);
}

#endif
