/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/backup.h"

#include "base/alloc.h"

struct download {
    const struct service *service;
    struct blocked *blocked;
    void *backup;
    struct backup_progress progress;
    uint64_t left; /* bytes still owed under the Content-Length */
};

static void on_progress(void *context, const struct backup_progress *progress)
{
    struct download *d = context;
    d->progress = *progress;
    blocked_progress(d->blocked);
}

static void download_free(void *handle)
{
    struct download *d = handle;
    d->service->ops->backup_end(d->backup);
    mem_free(d);
}

static void request_part(struct download *d)
{
    blocked_prepare(d->blocked);
    d->service->ops->backup_next(d->backup);
}

static void refuse(struct exchange *x, enum err err)
{
    if (err == ERR_CLOSED)
        answer_fail(x->answer, FAULT_CLOSING, NULL);
    else if (err == ERR_NOT_FOUND)
        answer_fail(x->answer, FAULT_NO_DATA, "the node runs with --data-dir none; back up another node");
    else if (err == ERR_NOMEM)
        answer_fail(x->answer, FAULT_MEMORY, NULL);
    else
        answer_fail(x->answer, FAULT_BACKUP,
                    err == ERR_LOCKED ? "too many backups are in progress; retry later"
                                      : "cannot read the node's data files; back up another node");
}

/* Runs once the backup's length is known, or it has failed. */
static void finish_backup(struct exchange *x)
{
    struct download *d = x->context->blocked.handle;
    const enum err closing = keyspace_writes_refused(x->service->keyspace);
    const enum err err = closing == ERR_CLOSED ? closing : d->progress.err;
    if (err != ERR_OK) {
        refuse(x, err);
    } else {
        x->answer->media = "application/x-tar";
        x->answer->body_follows = d->left = d->progress.bytes;
        x->answer->close = true;
        x->streams = x->request->method == METHOD_GET;
    }
    if (x->streams)
        request_part(d);
    else
        blocked_cancel(&x->context->blocked);
}

void backup_get(struct exchange *x)
{
    const struct service *service = x->service;
    struct download *d = mem_alloc_zero(1, sizeof *d);
    if (d) {
        blocked_prepare(&x->context->blocked);
        *d = (struct download){ .service = service, .blocked = &x->context->blocked };
        d->backup = service->ops->backup(service->worker, on_progress, d);
    }
    if (d && !d->backup) {
        mem_free(d);
        d = NULL;
    }
    exchange_block(x, blocked_on(&x->context->blocked, d, download_free), finish_backup);
}

bool backup_take(struct blocked *blocked, struct buffer *out)
{
    struct download *d = blocked->handle;
    const struct bytes part = d->progress.part;
    if (d->progress.err != ERR_OK) return false;
    REQUIRE(part.len > 0 && part.len <= d->left);
    buffer_bytes(out, part);
    d->left -= part.len;
    if (d->left > 0) request_part(d);
    if (d->left == 0) stats_add(d->service->stats, STAT_backups, 1);
    return d->left > 0;
}
