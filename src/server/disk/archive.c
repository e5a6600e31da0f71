/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/archive.h"

#include "base/alloc.h"
#include "os/tar.h"

#include <errno.h>
#include <unistd.h>

struct archive_part {
    int fd; /* -1 once it was read */
    uint64_t written;
    struct tar_file file;
};

struct archive {
    const struct files *files;
    struct archive_part *parts;
    uint32_t count, cap;
    enum err err; /* of the visitor, which cannot return one */
    uint64_t now_s, bytes;
    uint32_t current; /* the part being read */
    uint64_t at;      /* offset from the start of its header */
};

static enum err err_of(int error)
{
    if (error == EMFILE || error == ENFILE) return ERR_FULL;
    return error == ENOMEM ? ERR_NOMEM : ERR_IO;
}

static enum err add(struct archive *a, const char *name, const char *name_corrupt, uint64_t written)
{
    if (mem_reserve(&a->parts, &a->cap, a->count + 1, sizeof *a->parts) != ERR_OK) return ERR_NOMEM;
    struct archive_part part = { .file.changed_s = a->now_s };
    part.fd = files_descriptor(a->files, name, &part.file.bytes);
    if (part.fd == -ENOENT) part.fd = files_descriptor(a->files, name = name_corrupt, &part.file.bytes);
    if (part.fd < 0) return err_of(-part.fd);
    part.written = written < part.file.bytes ? written : part.file.bytes;
    memcpy(part.file.name, name, strlen(name) + 1);
    a->parts[a->count++] = part;
    a->bytes += TAR_BLOCK_BYTES + tar_padded(part.file.bytes);
    return ERR_OK;
}

static void visit(void *context, const char *name, const char *name_corrupt, uint64_t written)
{
    struct archive *a = context;
    if (a->err == ERR_OK) a->err = add(a, name, name_corrupt, written);
}

enum err archive_open(struct writer *writer, const struct files *files, uint64_t now_s, struct archive **ret_archive)
{
    struct archive *a = mem_alloc_zero(1, sizeof *a);
    if (!a) return ERR_NOMEM;
    a->files = files;
    a->now_s = now_s;
    a->bytes = TAR_END_BYTES;
    writer_files(writer, visit, a);
    enum err err = a->err;
    /* All other files were synced before the last one was started. */
    if (err == ERR_OK && a->count > 0 && fdatasync(a->parts[a->count - 1].fd) != 0) err = err_of(errno);
    if (err == ERR_OK)
        *ret_archive = a;
    else
        archive_close(a);
    return err;
}

uint64_t archive_bytes(const struct archive *a)
{
    return a->bytes;
}

/* Reads from the current part. Returns the bytes read, or 0 after an error. */
static size_t read_some(struct archive *a, uint8_t *into, size_t len, enum err *ret_err)
{
    const struct archive_part *part = &a->parts[a->current];
    const uint64_t content_end = TAR_BLOCK_BYTES + part->written;
    if (a->at < TAR_BLOCK_BYTES) {
        uint8_t header[TAR_BLOCK_BYTES];
        tar_put_header(&part->file, header);
        len = lesser(len, TAR_BLOCK_BYTES - a->at);
        memcpy(into, header + a->at, len);
    } else if (a->at < content_end) {
        len = lesser(len, content_end - a->at);
        if (files_read_exactly(part->fd, a->at - TAR_BLOCK_BYTES, into, len) != 0) *ret_err = ERR_IO;
    } else {
        len = lesser(len, TAR_BLOCK_BYTES + tar_padded(part->file.bytes) - a->at);
        memset(into, 0, len);
    }
    return *ret_err == ERR_OK ? len : 0;
}

/* Closes the file early, since a deleted file occupies disk space while it is open. */
static void end_part(struct archive *a)
{
    struct archive_part *part = &a->parts[a->current++];
    (void)close(part->fd); /* it was only read */
    part->fd = -1;
    a->at = 0;
}

enum err archive_read(struct archive *a, uint8_t *into, size_t *len)
{
    size_t done = 0;
    enum err err = ERR_OK;
    while (done < *len && a->current < a->count) {
        const size_t some = read_some(a, into + done, *len - done, &err);
        if (err != ERR_OK) return err;
        done += some;
        a->at += some;
        if (a->at == TAR_BLOCK_BYTES + tar_padded(a->parts[a->current].file.bytes)) end_part(a);
    }
    if (a->current == a->count) {
        const size_t rest = lesser(*len - done, TAR_END_BYTES - a->at);
        memset(into + done, 0, rest);
        done += rest;
        a->at += rest;
    }
    *len = done;
    return ERR_OK;
}

void archive_close(struct archive *a)
{
    if (!a) return;
    for (uint32_t i = a->current; i < a->count; i++) (void)close(a->parts[i].fd);
    mem_free(a->parts);
    mem_free(a);
}
