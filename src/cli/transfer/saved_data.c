/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/saved_data.h"

#include "cli/commands/contents.h"
#include "cli/commands/saving.h"
#include "node/node.h"
#include "os/clock.h"
#include "os/tar.h"
#include "resp/shared.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

struct source {
    const struct output *out;
    const char *path;
    saved_data_reader *reader;
    void *context;
};

static bool fail(const struct source *s, const char *reason)
{
    output_error(s->out, "%s: %s", s->path, reason);
    return false;
}

static uint64_t wall_us(void *server)
{
    (void)server;
    return clock_wall_us();
}

/* The pipeline feeds its session until all slices have run, so nothing has to be scheduled. */
static void *schedule(void *worker, void (*run_slice)(void *context), void *context)
{
    (void)worker, (void)run_slice;
    return context;
}

static void unschedule(void *handle)
{
    (void)handle;
}

/* The node's retention is not recorded, so meters show every bucket that they have. */
static bool serve(const struct source *s, struct node *node, struct stats *stats)
{
    static const struct service_ops ops = { .wall_us = wall_us, .schedule = schedule, .unschedule = unschedule };
    struct service service = { .ops = &ops,
                               .keyspace = node_keyspace(node),
                               .meter_retention_ms = { UINT64_MAX, UINT64_MAX, UINT64_MAX },
                               .stats = stats };
    if (resp_shared_new(&service.resp) == ERR_OK) service.command_stats = command_stats_new(&service.resp->stats);
    const bool ok = service.command_stats ? s->reader(s->context, &service) : fail(s, err_text(ERR_NOMEM));
    resp_shared_free(service.resp);
    return ok;
}

/* Closes the files. A crash can leave a torn write in a directory, but a backup never ends in one. */
static bool read_files(const struct source *s, struct files *files, bool is_backup)
{
    struct stats stats = { 0 };
    struct contents contents;
    struct node *node = NULL;
    char damage[INSPECT_TEXT_BYTES] = "damaged: its last records cannot be read";
    bool ok = false;
    const enum err err = inspect_node(files, &stats, &contents, &node);
    if (contents.journal.corrupt_count > 0) inspect_corruption_text(&contents.journal.corrupt_ranges[0], damage);
    if (err != ERR_OK)
        (void)contents_report_error(s->out, s->path, files, &contents, err);
    else if (contents.journal.corrupt_count > 0 || (is_backup && contents.journal.torn_bytes > 0))
        output_error(s->out, "%s: %s; values could be wrong, so use another backup or node", s->path, damage);
    else
        ok = serve(s, node, &stats);
    node_free(node);
    files_close(files);
    return ok;
}

static bool fail_archive(const struct source *s, enum err err)
{
    if (err == ERR_IO || err == ERR_NOMEM) return fail(s, err == ERR_IO ? strerror(errno) : err_text(err));
    return fail(s, err == ERR_PARTIAL ? "the backup is truncated, or this is not a backup"
                                      : "not a backup, or corrupt; if it is compressed, decompress it first");
}

static bool read_backup(const struct source *s, int fd)
{
    for (uint64_t offset = 0;;) {
        struct tar_file first;
        struct files *files = NULL;
        enum err err = tar_read_header(fd, offset, &first);
        if (err == ERR_STALE && offset > 0) return true;
        const bool is_shard = err == ERR_OK && bytes_starts_with(bytes_of_text(first.name), SHARD_BACKUP_PREFIX);
        if (err == ERR_OK) err = files_open_backup(fd, is_shard ? offset + TAR_BLOCK_BYTES : offset, &files);
        if (err != ERR_OK) return fail_archive(s, err);
        if (!read_files(s, files, true)) return false;
        if (!is_shard) return true;
        offset += TAR_BLOCK_BYTES + tar_padded(first.bytes);
    }
}

bool saved_data_read(const struct output *out, const char *path, saved_data_reader *reader, void *context)
{
    const struct source s = { out, path, reader, context };
    struct stat about;
    if (stat(path, &about) != 0) return fail(&s, strerror(errno));
    if (S_ISDIR(about.st_mode)) {
        struct files *files = contents_open_directory(out, path);
        return files && read_files(&s, files, false);
    }
    if (!S_ISREG(about.st_mode)) return fail(&s, "not a file or directory; save the backup to a file first");
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return fail(&s, strerror(errno));
    const bool ok = read_backup(&s, fd);
    (void)close(fd); /* it was only read */
    return ok;
}
