/* SPDX-License-Identifier: Apache-2.0 */
/* A snapshot may not fit in free memory, so it is read through a sliding window. It was synced before it was named, so
 * anything invalid in it is corruption. Its first records are only true if all others are intact, so it is read twice:
 * first to verify it, then to deliver its records. */
#include "journal/recovery.h"

#define WINDOW_BYTES (1u << 20)

struct window {
    struct recovery *r;
    struct found *f;
    struct file_id file_id;
    struct storage_file *file;
    uint64_t file_bytes;
    uint64_t start; /* of the buffer's bytes, in the file */
    struct buffer buffer;
    uint64_t at, number; /* of the next block */
    bool is_verifying;   /* first pass: the sink gets nothing */
};

/* Returns at least len bytes of the file from `at`. ERR_CORRUPT if the file is too short. */
static enum err window_move(struct window *w, uint64_t at, uint64_t len, struct bytes *ret_here)
{
    if (at > w->file_bytes || len > w->file_bytes - at) return ERR_CORRUPT;
    if (at < w->start || at + len > w->start + w->buffer.len) {
        uint64_t read_len = greater(len, WINDOW_BYTES);
        if (read_len > w->file_bytes - at) read_len = w->file_bytes - at;
        buffer_clear(&w->buffer);
        uint8_t *into = buffer_reserve(&w->buffer, (size_t)read_len);
        if (!into) return ERR_NOMEM;
        enum err err = w->r->j->storage.ops->read(w->file, at, into, read_len);
        if (err != ERR_OK) return err;
        w->start = at;
        w->buffer.len = (size_t)read_len;
    }
    size_t skip = (size_t)(at - w->start);
    *ret_here = bytes_of(w->buffer.ptr + skip, w->buffer.len - skip);
    return ERR_OK;
}

static enum err read_block(struct window *w, uint64_t at, struct segment_block *ret_block, struct bytes *ret_record)
{
    struct bytes here;
    enum err err = window_move(w, at, SEGMENT_BLOCK_BYTES, &here);
    if (err != ERR_OK) return err;
    if (!segment_get_block(here, &w->file_id, at, ret_block)) return ERR_CORRUPT;
    err = window_move(w, at, SEGMENT_BLOCK_BYTES + (uint64_t)ret_block->record_bytes, &here);
    if (err != ERR_OK) return err;
    return segment_get_record(here, ret_block, ret_record) ? ERR_OK : ERR_CORRUPT;
}

/* Reads up to the footer, which must end the file. After ERR_CORRUPT, w->at is the offset of the invalid data. */
static enum err read_run(struct window *w)
{
    for (;;) {
        struct segment_block block;
        struct bytes record;
        enum err err = read_block(w, w->at, &block, &record);
        if (err != ERR_OK) return err;
        if (block.number != w->number) return ERR_CORRUPT;
        if (block.kind == SEGMENT_KIND_FOOTER) {
            w->at += SEGMENT_BLOCK_BYTES + record.len;
            if (block.synced < SEGMENT_NUMBER_MAX) w->r->last_synced = block.synced;
            return record.len == 0 && w->at == w->file_bytes ? ERR_OK : ERR_CORRUPT;
        }
        if (!w->is_verifying) err = recovery_deliver(w->r, block.kind, record);
        if (err != ERR_OK) return recovery_fail_at(w->r, w->f->name, w->at, err);
        w->at += SEGMENT_BLOCK_BYTES + record.len;
        w->number++;
    }
}

/* Searches the rest of the file for the next valid block. ERR_NOT_FOUND. */
static enum err find_block(struct window *w, uint64_t *ret_at, uint64_t *ret_number)
{
    uint64_t at = w->at;
    while (at + SEGMENT_BLOCK_BYTES <= w->file_bytes) {
        struct bytes here, record;
        struct segment_block block;
        size_t skip;
        enum err err = window_move(w, at, SEGMENT_BLOCK_BYTES, &here);
        if (err != ERR_OK) return err;
        if (!segment_find_header(here, at, &w->file_id, w->number, &skip, &block)) {
            at += here.len - SEGMENT_BLOCK_BYTES + 1;
            continue;
        }
        at += skip;
        err = read_block(w, at, &block, &record);
        if (err == ERR_OK) {
            *ret_at = at;
            *ret_number = block.number;
            return ERR_OK;
        }
        if (err != ERR_CORRUPT) return err;
        at++;
    }
    return ERR_NOT_FOUND;
}

/* Passes every valid block to the sink. */
static enum err salvage(struct window *w)
{
    for (;;) {
        enum err err = read_run(w);
        if (err != ERR_CORRUPT || w->r->report->file[0]) return err; /* an error from the sink is final */
        uint64_t next = 0, number = 0;
        err = find_block(w, &next, &number);
        if (err != ERR_OK && err != ERR_NOT_FOUND) return err;
        bool is_end = err == ERR_NOT_FOUND;
        if (is_end) next = w->file_bytes;
        err = recovery_report_corrupt(w->r, w->f->name, w->at, next - w->at);
        if (err != ERR_OK || is_end) return err;
        w->at = next;
        w->number = number;
    }
}

static void window_rewind(struct window *w)
{
    w->at = w->f->has_header ? SEGMENT_HEADER_BYTES : 0;
    w->number = 1;
}

/* Tells the sink that the snapshot which follows is corrupt, or else its size. */
static enum err announce(struct recovery *r, bool is_corrupt, uint64_t bytes)
{
    r->is_corrupt |= is_corrupt;
    if (is_corrupt) return r->sink(r->context, JOURNAL_CORRUPT_RANGE, bytes_of(NULL, 0));
    uint8_t record[sizeof bytes];
    little_endian_store(record, bytes, sizeof bytes);
    return r->sink(r->context, JOURNAL_SIZE_HINT, bytes_of(record, sizeof record));
}

static enum err read_all(struct window *w)
{
    window_rewind(w);
    w->is_verifying = true;
    enum err err = w->f->has_header ? read_run(w) : ERR_CORRUPT;
    bool is_corrupt = err == ERR_CORRUPT;
    if (err != ERR_OK && !is_corrupt) return err;
    window_rewind(w);
    w->is_verifying = false;
    w->f->is_corrupt = is_corrupt;
    err = announce(w->r, is_corrupt, w->file_bytes);
    if (err != ERR_OK) return err;
    return is_corrupt ? salvage(w) : read_run(w);
}

enum err recovery_read_snapshot(struct recovery *r, struct found *snapshot)
{
    struct journal *j = r->j;
    struct window w = { .r = r, .f = snapshot, .file_id = { SEGMENT_SNAPSHOT_MAGIC, j->id, snapshot->number } };
    enum err err = j->storage.ops->open(j->storage.disk, snapshot->name, &w.file, &w.file_bytes);
    if (err != ERR_OK) return recovery_fail_at(r, snapshot->name, 0, err);
    err = read_all(&w);
    buffer_release(&w.buffer);
    j->storage.ops->close(w.file);
    if (err != ERR_OK) return r->report->file[0] ? err : recovery_fail_at(r, snapshot->name, w.at, err);
    r->expected = snapshot->has_header ? snapshot->header.first_block : 0;
    r->before = snapshot;
    r->before_end = w.file_bytes;
    r->report->snapshot = j->snapshot = snapshot->number;
    j->snapshot_bytes = w.file_bytes;
    j->snapshot_is_corrupt = snapshot->is_corrupt && !snapshot->is_aside;
    return ERR_OK;
}
