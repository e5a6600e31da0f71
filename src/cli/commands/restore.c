/* SPDX-License-Identifier: Apache-2.0 */
/* quipu restore. Files get their final names only when all are on disk, in the reverse of the order in which recovery
 * reads them. An interrupted restore thus leaves a detectable gap, and no node mistakes it for a complete one. */
#include "cli/commands/contents.h"
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "os/clock.h"
#include "os/tar.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PART_BYTES (256u << 10)
#define MARKER_NAME "restored" FILES_UNFINISHED /* until the marker's final name is known */
#define LOCK_NAME "lock"                        /* left by a node even if it wrote nothing else */
#define UNDRAINED_WARNING                                                                                              \
    "a restored cluster cannot drain the counts in the backup; quipu drain reports them as a remainder"

struct restored {
    char name[STORAGE_NAME_MAX], temporary_name[STORAGE_NAME_MAX];
    bool is_renamed;
};

struct restore_state {
    const struct output *out;
    const char *archive, *directory;
    const char *shard; /* the range to restore, or NULL */
    int fd;            /* of the archive */
    struct files *files;
    struct storage storage;
    struct buffer restored; /* an array of struct restored */
    struct progress progress;
    uint8_t part[PART_BYTES];
};

static struct restored *restored_at(const struct restore_state *r, size_t index)
{
    return (struct restored *)(void *)r->restored.ptr + index;
}

static size_t restored_count(const struct restore_state *r)
{
    return r->restored.len / sizeof(struct restored);
}

/* Always false. */
static bool fail(const struct restore_state *r, const char *reason)
{
    return output_file_error(r->out, r->archive, reason);
}

static bool fail_disk(const struct restore_state *r, enum err err)
{
    const int number = files_last_error(r->files);
    return output_file_error(r->out, r->directory, err == ERR_IO && number != 0 ? strerror(number) : err_text(err));
}

/* Reading */

/* Only the start of the archive identifies a file of another kind. It can be shorter than a tar header. */
static bool fail_archive(const struct restore_state *r, size_t len, const char *otherwise)
{
    if (restored_count(r) > 0 || len < 5) return fail(r, otherwise);
    if (memcmp(r->part, "\x1f\x8b", 2) == 0)
        return fail(r, "the file is compressed; run gunzip -c FILE | quipu restore - DIR");
    if (memcmp(r->part, "REDIS", 5) == 0)
        return fail(r, "not a backup but a Redis dump; load it into Redis and run quipu import redis://HOST:PORT");
    if (memcmp(r->part, "{\"", 2) == 0 || memcmp(r->part, "name", 4) == 0)
        return fail(r, "not a backup; load an export into a running node with quipu import");
    return fail(r, otherwise);
}

static bool read_exactly(struct restore_state *r, size_t len)
{
    for (size_t done = 0; done < len;) {
        if (interruptions_pending()) return false;
        ssize_t got = read(r->fd, r->part + done, len - done);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return fail(r, strerror(errno));
        if (got == 0) return fail_archive(r, done, "the backup is truncated");
        done += (size_t)got;
    }
    progress_add(&r->progress, len);
    return true;
}

static bool write_file(struct restore_state *r, struct storage_file *file, uint64_t bytes)
{
    for (uint64_t at = 0; at < bytes;) {
        const uint64_t left = bytes - at, padded = tar_padded(left);
        if (!read_exactly(r, padded < PART_BYTES ? (size_t)padded : PART_BYTES)) return false;
        const size_t len = left < PART_BYTES ? (size_t)left : PART_BYTES;
        enum err err = r->storage.ops->write(file, at, bytes_of(r->part, len));
        if (err != ERR_OK) return fail_disk(r, err);
        at += len;
    }
    enum err err = r->storage.ops->sync(file);
    return err == ERR_OK || fail_disk(r, err);
}

static bool restore_file(struct restore_state *r, const struct tar_file *from)
{
    struct restored restored = { .is_renamed = false };
    struct storage_file *file = NULL;
    if (!journal_reads(from->name)) return fail(r, "not a backup: the archive contains an unexpected file");
    const size_t len = strlen(from->name);
    memcpy(restored.name, from->name, len + 1);
    memcpy(restored.temporary_name, from->name, len);
    memcpy(restored.temporary_name + len, FILES_UNFINISHED, sizeof FILES_UNFINISHED);
    buffer_bytes(&r->restored, bytes_of(&restored, sizeof restored));
    enum err err = buffer_end(&r->restored);
    if (err == ERR_OK) err = r->storage.ops->create(r->storage.disk, restored.temporary_name, from->bytes, &file);
    if (err == ERR_EXISTS) return fail(r, "the archive contains a duplicate file");
    if (err != ERR_OK) return fail_disk(r, err);
    const bool is_written = write_file(r, file, from->bytes);
    r->storage.ops->close(file);
    return is_written;
}

/* Drains the later shards, and the padding that tar adds to its last record, so that a writer on a pipe does not get
 * EPIPE. */
static void read_rest(struct restore_state *r)
{
    size_t done = 0;
    ssize_t got;
    if (lseek(r->fd, 0, SEEK_CUR) >= 0) return;
    while ((r->shard || done < PART_BYTES) && (got = read(r->fd, r->part, PART_BYTES)) > 0) done += (size_t)got;
}

static bool skip_file(struct restore_state *r, const struct tar_file *file)
{
    for (uint64_t left = tar_padded(file->bytes), len; left > 0; left -= len) {
        len = left < PART_BYTES ? left : PART_BYTES;
        if (!read_exactly(r, (size_t)len)) return false;
    }
    return true;
}

/* Reads the first header of a node's backup, which in that of a sharded cluster follows the header of the shard. */
static bool find_backup(struct restore_state *r)
{
    char ranges[512] = "";
    struct tar_file file;
    for (size_t len = 0;;) {
        if (!read_exactly(r, TAR_BLOCK_BYTES)) return false;
        if (tar_get_header(r->part, &file) != ERR_OK ||
            !bytes_starts_with(bytes_of_text(file.name), SHARD_BACKUP_PREFIX))
            break;
        char *range = file.name + strlen(SHARD_BACKUP_PREFIX);
        range[strcspn(range, ".")] = '\0';
        if (r->shard && strcmp(range, r->shard) == 0) return read_exactly(r, TAR_BLOCK_BYTES);
        if (len < sizeof ranges)
            len += (size_t)snprintf(ranges + len, sizeof ranges - len, "%s%s", len ? ", " : "", range);
        if (!skip_file(r, &file)) return false;
    }
    if (!ranges[0]) return !r->shard || fail(r, "not a backup of several shards; omit SHARD");
    return output_error(r->out, "%s: the backup has the shards %s; name one of them after DIR", r->archive, ranges);
}

static bool restore_files(struct restore_state *r)
{
    if (!find_backup(r)) return false;
    for (;;) {
        struct tar_file file;
        enum err err = tar_get_header(r->part, &file);
        if (err == ERR_STALE) break;
        if (err == ERR_CORRUPT)
            return fail_archive(r, TAR_BLOCK_BYTES,
                                "not a backup, or corrupt; if it is compressed, decompress it first");
        if (err == ERR_INVALID) return fail(r, "not a backup: the archive contains an unexpected file");
        if (!restore_file(r, &file) || !read_exactly(r, TAR_BLOCK_BYTES)) return false;
    }
    read_rest(r);
    return restored_count(r) > 0 || fail(r, "the archive is empty");
}

/* Renaming */

/* Sorts by the number at the end of the name, highest first; a snapshot precedes the segment with the same number. */
static int rename_order(const void *a, const void *b)
{
    const char *left = ((const struct restored *)a)->name, *right = ((const struct restored *)b)->name;
    const int order = strcmp(strrchr(right, '-'), strrchr(left, '-'));
    return order != 0 ? order : strcmp(left, right);
}

/* The unfinished marker comes first, so that after an interruption no node starts on an unmarked directory. */
static bool rename_files(struct restore_state *r)
{
    struct storage_file *marker = NULL;
    enum err err = r->storage.ops->create(r->storage.disk, MARKER_NAME, 0, &marker);
    r->storage.ops->close(marker);
    if (err != ERR_OK) return fail_disk(r, err);
    qsort(r->restored.ptr, restored_count(r), sizeof(struct restored), rename_order);
    for (size_t i = 0; i < restored_count(r); i++) {
        struct restored *file = restored_at(r, i);
        err = r->storage.ops->rename(r->storage.disk, file->temporary_name, file->name);
        if (err != ERR_OK) return fail_disk(r, err);
        file->is_renamed = true;
    }
    return true;
}

static void remove_files(struct restore_state *r)
{
    enum err err = ERR_OK;
    for (size_t i = 0; i < restored_count(r); i++) {
        const struct restored *file = restored_at(r, i);
        err = r->storage.ops->remove(r->storage.disk, file->is_renamed ? file->name : file->temporary_name);
    }
    err = r->storage.ops->remove(r->storage.disk, MARKER_NAME); /* last: see rename_files */
    (void)err;                                                  /* the earlier failure is the one reported */
}

/* The directory */

/* Whether the directory is absent, or holds only lost+found and a lock file. False after a message. */
static bool is_free(const struct output *out, const char *path, bool *ret_exists, bool *ret_is_locked)
{
    DIR *directory = opendir(path);
    const struct dirent *item;
    *ret_exists = directory || errno != ENOENT;
    *ret_is_locked = false;
    if (!directory) return !*ret_exists || output_file_error(out, path, strerror(errno));
    bool is_free = true;
    while (is_free && (item = readdir(directory))) {
        const bool is_lock = strcmp(item->d_name, LOCK_NAME) == 0;
        *ret_is_locked |= is_lock;
        is_free = is_lock || strcmp(item->d_name, ".") == 0 || strcmp(item->d_name, "..") == 0 ||
                  strcmp(item->d_name, "lost+found") == 0;
        if (!is_free) output_error(out, "%s: not empty: it contains %s; nothing was changed", path, item->d_name);
    }
    closedir(directory);
    return is_free;
}

static void undo_directory(const char *path, bool existed, bool was_locked)
{
    char lock[PATH_MAX];
    const int len = snprintf(lock, sizeof lock, "%s/" LOCK_NAME, path);
    if (!was_locked && len > 0 && (size_t)len < sizeof lock) (void)unlink(lock);
    if (!existed) (void)rmdir(path);
}

/* Outcome */

static void put_outcome(const struct restore_state *r, struct output *out, const struct contents *contents)
{
    const bool is_named = contents->cluster[0] && strcmp(contents->cluster, "quipu") != 0;
    output_line(out, "%s: %" PRIu64 " counter%s; start the node with: quipu serve --data-dir %s%s%s%s", r->directory,
                contents->counters, output_plural(contents->counters), r->directory, is_named ? " --cluster " : "",
                is_named ? contents->cluster : "", contents->slots[0] ? " --shards-file FILE" : "");
    if (contents->slots[0]) output_line(out, "in that file, the node must be on the line of slots %s", contents->slots);
    contents_put_corrupt_ranges(out, &contents->journal);
}

/* A backup never ends in a torn write, so an apparent one is corruption. */
static int report_outcome(const struct restore_state *r, struct output *out, const struct contents *contents)
{
    const bool is_intact = contents->journal.corrupt_count == 0 && contents->journal.torn_bytes == 0;
    const char *warning = contents->counters > 0 ? UNDRAINED_WARNING : NULL;
    if (out->json)
        output_json_new(out, contents_json(out, contents, warning));
    else
        put_outcome(r, out, contents);
    if (warning && !out->json) buffer_printf(&out->text, "warning: %s\n", warning);
    if (!is_intact)
        output_error(out, "%s: the backup is corrupt: the readable data was restored, but some is missing", r->archive);
    return is_intact ? EXIT_OK : EXIT_FAILED;
}

/* Other nodes may have continued from this same state, so the node that starts here must become a new replica. */
static enum err finish_marker(const struct restore_state *r, const struct contents *contents)
{
    char name[STORAGE_NAME_MAX], replica[33];
    id128_hex(&contents->replica, replica);
    (void)snprintf(name, sizeof name, FILES_RESTORED "%s-%" PRIu64, replica, contents->own_seq);
    return r->storage.ops->rename(r->storage.disk, MARKER_NAME, name);
}

static int restore(struct restore_state *r, struct output *out)
{
    struct contents contents;
    r->storage = files_storage(r->files);
    bool is_done = restore_files(r) && rename_files(r);
    output_progress(NULL);
    enum err err = is_done ? inspect(r->files, &contents) : ERR_OK;
    if (is_done && err == ERR_OK && !contents.cluster[0]) err = ERR_NOT_FOUND; /* no record names the cluster */
    if (is_done && err == ERR_OK) err = finish_marker(r, &contents);
    if (is_done) interruptions_raise(); /* the restore is complete */
    if (err != ERR_OK) contents_report_error(out, r->archive, r->files, &contents, err);
    if (is_done && err == ERR_OK) return report_outcome(r, out, &contents);
    remove_files(r);
    return -1;
}

static int restore_into(struct restore_state *r, struct output *out)
{
    bool existed, was_locked;
    if (!is_free(out, r->directory, &existed, &was_locked)) return EXIT_FAILED;
    interruptions_defer();
    errno = 0;
    enum err err = files_open(r->directory, &r->files);
    if (err != ERR_OK) {
        output_error(out, "%s: %s", r->directory, err == ERR_LOCKED || errno == 0 ? err_text(err) : strerror(errno));
        return EXIT_FAILED;
    }
    const int status = restore(r, out);
    files_close(r->files);
    if (status < 0) undo_directory(r->directory, existed, was_locked);
    interruptions_raise();
    return status < 0 ? EXIT_FAILED : status;
}

int subcommand_restore(const struct options *o, struct output *out)
{
    static struct restore_state r;
    struct stat about;
    r = (struct restore_state){ .out = out,
                                .archive = o->words[0],
                                .directory = o->words[1],
                                .shard = o->words[2],
                                .progress = { .action = "restored", .began_ms = clock_ms() } };
    const bool is_input = strcmp(r.archive, "-") == 0;
    r.fd = is_input ? STDIN_FILENO : open(r.archive, O_RDONLY | O_CLOEXEC);
    if (r.fd < 0 || fstat(r.fd, &about) != 0) {
        (void)fail(&r, strerror(errno));
        return EXIT_FAILED;
    }
    if (S_ISREG(about.st_mode)) r.progress.total = (uint64_t)about.st_size;
    const int status = restore_into(&r, out);
    buffer_release(&r.restored);
    if (!is_input) (void)close(r.fd); /* it was only read */
    return status;
}
