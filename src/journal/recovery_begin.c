/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares the active segment. Without corruption it is a synced copy of the last segment's valid part, under a new
 * number. With corruption the last segment stays, to be reread at the next startup, and an empty one follows it. */
#include "journal/recovery.h"

#define PAGE_BYTES 4096u

static struct segment_header begin_header(const struct recovery *r, uint64_t number, uint64_t replaces)
{
    return (struct segment_header){
        .file_id = { SEGMENT_MAGIC, r->j->id, number },
        .first_block = r->is_corrupt ? r->expected : r->first_block,
        .replaces = replaces,
        .synced = r->expected - 1,
    };
}

/* Fills the temporary file and gives it the segment's name. */
static enum err publish_segment(const struct journal *j, struct storage_file *file, struct bytes image, uint64_t number)
{
    enum err err = j->storage.ops->write(file, 0, image);
    if (err == ERR_OK) err = j->storage.ops->sync(file); /* (4) in journal.h */
    return err == ERR_OK ? storage_rename_to(&j->storage, NAME_SEGMENT_NEW, NAME_SEGMENT, number) : err;
}

static enum err begin_copy(struct recovery *r, uint64_t number)
{
    struct journal *j = r->j;
    struct segment_header header = begin_header(r, number, r->replaces);
    uint8_t *blocks = r->image.ptr + SEGMENT_HEADER_BYTES;
    segment_put_header(r->image.ptr, &header);
    uint64_t next = segment_seal(blocks, r->image_valid - SEGMENT_HEADER_BYTES, &header.file_id, SEGMENT_HEADER_BYTES,
                                 r->first_block, header.synced);
    REQUIRE(next == r->expected);
    return publish_segment(j, j->active, bytes_of(r->image.ptr, r->image_valid), number);
}

/* A full copy-on-write file system may refuse to overwrite. That is harmless when no byte changes, and the sync alone
 * must then suffice. A one-page write is never refused in part. */
static enum err rewrite_unchanged(const struct journal *j, struct bytes image)
{
    enum err err = ERR_OK;
    for (size_t at = 0; err == ERR_OK && at < image.len; at += PAGE_BYTES) {
        const size_t len = image.len - at < PAGE_BYTES ? image.len - at : PAGE_BYTES;
        err = j->storage.ops->write(j->active, at, bytes_of(image.ptr + at, len));
    }
    return err == ERR_FULL ? ERR_OK : err;
}

/* Rewrites the last segment in place, which makes it durable like a copy, and zeroes the torn tail. A crash leaves each
 * byte with either its old or its final value. */
static enum err write_over_last(struct recovery *r)
{
    struct journal *j = r->j;
    uint64_t room = 0;
    enum err err = j->storage.ops->open(j->storage.disk, r->last->name, &j->active, &room);
    if (err != ERR_OK) return err;
    if (r->last_is_rotation) {
        struct segment_header header = begin_header(r, r->last->number, 0);
        segment_put_header(r->image.ptr, &header);
        r->image_valid = SEGMENT_HEADER_BYTES;
    }
    size_t used = recovery_image_used(r, r->image_valid);
    if (!r->tail_is_corrupt) memset(r->image.ptr + r->image_valid, 0, used - r->image_valid);
    const struct bytes image = bytes_of(r->image.ptr, used);
    const bool is_unchanged = used == r->image_valid && !r->last_is_rotation;
    err = is_unchanged ? rewrite_unchanged(j, image) : j->storage.ops->write(j->active, 0, image);
    if (err == ERR_OK) err = j->storage.ops->sync(j->active);
    j->active_room = room;
    return err;
}

/* A node must be able to start on a full disk, so the last segment stays active. */
static enum err begin_in_place(struct recovery *r)
{
    if (!r->last || r->image.len < SEGMENT_HEADER_BYTES) return ERR_FULL;
    enum err err = write_over_last(r);
    r->last->is_stale = false;
    return err;
}

static enum err begin_valid(struct recovery *r, uint64_t *ret_number)
{
    struct journal *j = r->j;
    if (r->image_valid == 0) { /* not even the header is valid */
        if (r->image.len < SEGMENT_HEADER_BYTES && !buffer_reserve(&r->image, SEGMENT_HEADER_BYTES)) return ERR_NOMEM;
        r->image_valid = SEGMENT_HEADER_BYTES;
    }
    if (r->last) r->last->is_stale = true; /* the new segment replaces it */
    j->active_room = greater(r->image_valid, j->segment_bytes);
    enum err err = storage_recreate(&j->storage, NAME_SEGMENT_NEW, j->active_room, &j->active);
    if (err == ERR_FULL) {
        *ret_number = r->last ? r->last->number : 0;
        return begin_in_place(r);
    }
    if (err != ERR_OK) return err;
    *ret_number = r->number_max + 1;
    err = begin_copy(r, *ret_number);
    if (err != ERR_OK) storage_discard(&j->storage, NAME_SEGMENT_NEW);
    return err;
}

static bool last_is_appendable(const struct recovery *r)
{
    return r->last && !r->last->is_aside && !r->tail_is_corrupt && (r->last->has_header || r->last_is_rotation);
}

/* Writes an empty segment to the preallocated file. */
static enum err begin_empty(const struct recovery *r, uint64_t number, struct storage_file *file)
{
    struct segment_header header = begin_header(r, number, 0);
    uint8_t bytes[SEGMENT_HEADER_BYTES];
    segment_put_header(bytes, &header);
    return publish_segment(r->j, file, bytes_of(bytes, sizeof bytes), number);
}

/* The evidence of corruption may have been in the torn tail, and no segment will follow this one. Its header therefore
 * declares all its blocks synced. */
static enum err mark_last_synced(struct recovery *r)
{
    struct journal *j = r->j;
    if (!r->last->has_header) return ERR_OK; /* write_over_last wrote a new one */
    struct segment_header header = r->last->header;
    header.synced = r->expected - 1;
    segment_put_header(r->image.ptr, &header);
    enum err err = j->storage.ops->write(j->active, 0, bytes_of(r->image.ptr, SEGMENT_HEADER_BYTES));
    return err == ERR_OK ? j->storage.ops->sync(j->active) : err;
}

/* Rewrites the last segment, then adds the empty one. file is NULL if there is no space for that. */
static enum err begin_segments(struct recovery *r, struct storage_file *file)
{
    struct journal *j = r->j;
    const uint64_t number = r->number_max + 1;
    enum err err = r->last && r->image.len >= SEGMENT_HEADER_BYTES ? write_over_last(r) : ERR_OK;
    if (err != ERR_OK) return recovery_fail_at(r, r->last->name, 0, err);
    if (r->last) {
        bool is_corrupt = r->last->is_corrupt && !r->last->is_aside;
        j->segments[j->segments_count++] =
            (struct segment_info){ r->last->number, r->first_block, r->image_valid, is_corrupt };
    }
    if (!file) return mark_last_synced(r);
    err = begin_empty(r, number, file);
    if (err != ERR_OK) return recovery_fail_at(r, NAME_SEGMENT_NEW, 0, err);
    j->storage.ops->close(j->active);
    j->active = file;
    j->active_room = j->segment_bytes;
    j->segments[j->segments_count++] = (struct segment_info){ number, r->expected, SEGMENT_HEADER_BYTES, false };
    return ERR_OK;
}

/* Continues after corruption in a new segment or, on a full disk, in the last one. Whether that is possible is decided
 * before anything changes. j->segments must have room for two more. */
static enum err begin_after_corruption(struct recovery *r)
{
    struct journal *j = r->j;
    struct storage_file *file = NULL;
    enum err err = storage_recreate(&j->storage, NAME_SEGMENT_NEW, j->segment_bytes, &file);
    if (err != ERR_OK && (err != ERR_FULL || !last_is_appendable(r)))
        return recovery_fail_at(r, NAME_SEGMENT_NEW, 0, err);
    err = begin_segments(r, file);
    if (err == ERR_OK || !file) return err;
    j->storage.ops->close(file);
    storage_discard(&j->storage, NAME_SEGMENT_NEW);
    return err;
}

enum err recovery_begin(struct recovery *r)
{
    struct journal *j = r->j;
    enum err err = journal_reserve_info(j, 2);
    if (err != ERR_OK) return err;
    uint64_t number = 0;
    err = r->is_corrupt ? begin_after_corruption(r) : begin_valid(r, &number);
    if (err != ERR_OK) return r->is_corrupt ? err : recovery_fail_at(r, NAME_SEGMENT_NEW, 0, err);
    if (!r->is_corrupt)
        j->segments[j->segments_count++] = (struct segment_info){ number, r->first_block, r->image_valid, false };
    j->block_written = j->block_synced = r->expected - 1;
    return ERR_OK;
}
