/* SPDX-License-Identifier: Apache-2.0 */
/* quipu backup: streams the backup of a node, or of one in each shard, to a file or to standard output. */
#include "cli/ask.h"
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "cli/fan_out.h"
#include "cli/shard_set.h"
#include "node/journal.h"
#include "os/clock.h"
#include "os/tar.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#define BEGIN_TIMEOUT_MS 60000 /* the node may have to wait for its disk */
#define NODE_TIMEOUT_MS 10000  /* after which the node drops a client that does not read */

struct download {
    struct progress progress;
    int fd;
    const struct remote_shard *shard; /* whose tar header is yet to be written; or NULL */
    int error;                        /* of the write that failed */
    uint64_t longest_ms;              /* the duration of the slowest write */
    uint8_t header[TAR_BLOCK_BYTES];  /* the first tar header, as far as received */
    size_t header_bytes;
    bool is_invalid; /* not a backup despite the status; a proxy may answer 200 to any path */
};

/* Whether the bytes received so far can be the start of a backup. */
static bool may_be_backup(struct download *d, struct bytes part)
{
    const size_t wanted = sizeof d->header - d->header_bytes, len = part.len < wanted ? part.len : wanted;
    struct tar_file file;
    if (d->progress.total == 0) return false; /* without a length, truncation would go unnoticed */
    if (d->shard && d->progress.total % TAR_BLOCK_BYTES != 0) return false;
    if (len == 0) return true;
    memcpy(d->header + d->header_bytes, part.ptr, len);
    d->header_bytes += len;
    return d->header_bytes < sizeof d->header ||
           (tar_get_header(d->header, &file) == ERR_OK && journal_reads(file.name));
}

static enum err write_shard_header(struct download *d)
{
    uint8_t header[TAR_BLOCK_BYTES];
    struct tar_file file = { .bytes = d->progress.total, .changed_s = clock_wall_us() / 1000000 };
    snprintf(file.name, sizeof file.name, SHARD_BACKUP_PREFIX "%s" SHARD_BACKUP_SUFFIX, d->shard->range);
    tar_put_header(&file, header);
    d->shard = NULL;
    return output_write(d->fd, bytes_of(header, sizeof header));
}

static bool take_part(void *context, struct bytes part)
{
    struct download *d = context;
    d->is_invalid = !may_be_backup(d, part);
    if (d->is_invalid) return false;
    const uint64_t began_ms = clock_ms();
    if ((d->shard && write_shard_header(d) != ERR_OK) || output_write(d->fd, part) != ERR_OK) d->error = errno;
    const uint64_t took_ms = clock_ms() - began_ms;
    if (took_ms > d->longest_ms) d->longest_ms = took_ms;
    if (d->error == 0) progress_add(&d->progress, part.len);
    return d->error == 0;
}

/* False after a message, or silently if the output pipe was closed. */
static bool download_backup(const struct options *o, const struct output *out, struct download *d)
{
    const struct question q = { .path = "/v1/backup",
                                .timeout_ms = BEGIN_TIMEOUT_MS,
                                .part = take_part,
                                .part_bytes = &d->progress.total,
                                .context = d };
    const bool is_received = ask_streamed(o, out, &q);
    output_progress(NULL);
    if (!is_received && d->longest_ms >= NODE_TIMEOUT_MS)
        output_error(out, "the output blocked for %" PRIu64 " s, and the node times out after 10 s; use a file",
                     d->longest_ms / 1000);
    if (!is_received) return false;
    if (d->error != 0 && d->error != EPIPE) output_error(out, "cannot write the backup: %s", strerror(d->error));
    if (d->error != 0) return false;
    if (!d->is_invalid && d->header_bytes == sizeof d->header && d->progress.done == d->progress.total) return true;
    (void)ask_report_unexpected(out, &o->node);
    return false;
}

struct archive {
    int fd;
    uint64_t bytes;
    uint64_t began_ms; /* the wait for the next backup, by clock_ms */
};

static int add_backup(const struct options *o, struct output *out, void *context)
{
    struct archive *archive = context;
    struct download d = { .progress = { .action = "saved", .began_ms = archive->began_ms },
                          .fd = archive->fd,
                          .shard = o->shard };
    if (!download_backup(o, out, &d)) return EXIT_FAILED;
    archive->bytes += d.progress.done + (o->shard ? TAR_BLOCK_BYTES : 0);
    archive->began_ms = clock_ms();
    return EXIT_OK;
}

/* Fails like download_backup. */
static bool write_archive(const struct options *o, struct output *out, struct archive *archive)
{
    static const uint8_t end[TAR_END_BYTES];
    archive->began_ms = clock_ms();
    if (!ask_shards(o, out, BEGIN_TIMEOUT_MS) || fan_out(o, out, FAN_OUT_UNTIL_FAILURE, add_backup, archive) != EXIT_OK)
        return false;
    if (!spans_shards(o)) return true;
    archive->bytes += sizeof end;
    if (output_write(archive->fd, bytes_of(end, sizeof end)) == ERR_OK) return true;
    return output_error(out, "cannot write the backup: %s", strerror(errno));
}

static int save(const struct options *o, struct output *out, const char *name)
{
    struct saved_file file;
    if (!saved_file_open(out, name, &file)) return EXIT_FAILED;
    struct archive archive = { .fd = file.fd };
    if (!write_archive(o, out, &archive)) {
        saved_file_drop(&file);
        return EXIT_FAILED;
    }
    if (!saved_file_keep(out, &file)) return EXIT_FAILED;
    char size[SIZE_TEXT_BYTES];
    size_text(archive.bytes, size);
    if (o->json)
        output_json_new(out, json_pack("{s:s,s:I}", "file", name, "bytes", (json_int_t)archive.bytes));
    else
        output_line(out, "%s: %s; restore %s with quipu restore", name, size, spans_shards(o) ? "each shard" : "it");
    return EXIT_OK;
}

int subcommand_backup(const struct options *o, struct output *out)
{
    if (o->words_count > 0 && strcmp(o->words[0], "-") != 0) return save(o, out, o->words[0]);
    if (isatty(STDOUT_FILENO) == 1)
        return output_usage_error(out, "cannot write a backup to a terminal; name a file, or redirect the output");
    return write_archive(o, out, &(struct archive){ .fd = STDOUT_FILENO }) ? EXIT_OK : EXIT_FAILED;
}
