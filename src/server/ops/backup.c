/* SPDX-License-Identifier: Apache-2.0 */
#include "server/ops/backup.h"

#include "base/alloc.h"
#include "os/clock.h"
#include "os/log.h"
#include "server/disk/archive.h"
#include "server/service.h"

struct backup {
    uv_loop_t *loop;
    struct server *server;
    uv_work_t work;
    /* Owned by the pool while is_working, otherwise by the loop. */
    struct archive *archive;
    bool is_counted; /* in server->backups */
    struct backup_progress progress;
    uint8_t *part; /* BACKUP_PART_BYTES; not allocated for a refused backup */
    /* Loop only. */
    backup_callback *callback;
    void *context;
    bool is_working, is_over;
};

/* In libuv's pool */

static enum err open_archive(struct backup *b)
{
    struct server *s = b->server;
    if (!s->files) return ERR_NOT_FOUND;
    b->is_counted = true;
    if (atomic_fetch_add(&s->backups, 1) >= BACKUPS_MAX) return ERR_LOCKED;
    b->part = mem_alloc(BACKUP_PART_BYTES);
    if (!b->part) return ERR_NOMEM;
    enum err err = archive_open(s->writer, s->files, clock_wall_us() / 1000000, &b->archive);
    if (err == ERR_OK) b->progress.bytes = archive_bytes(b->archive);
    return err;
}

static void in_pool_open(uv_work_t *work)
{
    struct backup *b = work->data;
    b->progress.err = open_archive(b);
}

static void in_pool_read(uv_work_t *work)
{
    struct backup *b = work->data;
    size_t len = BACKUP_PART_BYTES;
    b->progress.err = archive_read(b->archive, b->part, &len);
    if (b->progress.err != ERR_OK) log_line(LOG_ERROR, "backup aborted: cannot read a journal file");
    b->progress.part = bytes_of(b->part, b->progress.err == ERR_OK ? len : 0);
}

static void in_pool_close(uv_work_t *work)
{
    struct backup *b = work->data;
    archive_close(b->archive);
    mem_free(b->part);
    if (b->is_counted) atomic_fetch_sub(&b->server->backups, 1);
}

/* On the loop */

static void work_begin(struct backup *b, uv_work_cb work, uv_after_work_cb after)
{
    b->is_working = true;
    REQUIRE(uv_queue_work(b->loop, &b->work, work, after) == 0); /* fails only without a callback */
}

static void after_close(uv_work_t *work, int status)
{
    REQUIRE(status == 0); /* never cancelled */
    mem_free(work->data);
}

static void after_step(uv_work_t *work, int status)
{
    struct backup *b = work->data;
    REQUIRE(status == 0);
    b->is_working = false;
    if (b->is_over)
        work_begin(b, in_pool_close, after_close);
    else
        b->callback(b->context, &b->progress);
}

void *backup_begin(void *worker, backup_callback *callback, void *context)
{
    struct backup *b = mem_alloc_zero(1, sizeof *b);
    if (!b) return NULL;
    b->loop = worker_loop(worker);
    b->server = worker_server(worker);
    b->work.data = b;
    b->callback = callback;
    b->context = context;
    work_begin(b, in_pool_open, after_step);
    return b;
}

void backup_next(void *handle)
{
    struct backup *b = handle;
    REQUIRE(!b->is_working && b->progress.err == ERR_OK);
    work_begin(b, in_pool_read, after_step);
}

void backup_end(void *handle)
{
    struct backup *b = handle;
    b->is_over = true;
    if (!b->is_working) work_begin(b, in_pool_close, after_close);
}
