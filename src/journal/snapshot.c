/* SPDX-License-Identifier: Apache-2.0 */
/* A snapshot is written under a temporary name, ends with a footer, and is synced before it is renamed. The rename is
 * the commit point: an earlier failure does not affect the journal. */
#include "journal/journal.h"

#include "base/alloc.h"
#include "base/force.h"
#include "base/invariant.h"
#include "journal/state.h"
#include "keyspace/ops/snapshot_blocks.h"
#include "keyspace/receipts/batch.h"

/* Blocks are emitted at this size, so that one with a key of maximum length still fits in 64 KiB. */
#define ENTRIES_BYTES (62u << 10)

struct snapshot {
    struct snapshot_options options;
    struct snapshot_blocks *collector;
    struct receipt_scan receipts;
    struct storage_file *file;
    struct file_id file_id;
    uint64_t first_block; /* of the segment */
    struct buffer pending;
    struct buffer trailer;  /* the caller's records, repeated at the end */
    uint64_t bytes, blocks; /* written */
    uint64_t synced_bytes;
    bool is_walked, is_finished;
    struct {
        uint64_t snapshot, segment; /* 0: no snapshot; the first segment */
        uint32_t segments;
    } replaced;
};

static const struct segment_info *find_segment(const struct journal *j, uint64_t number)
{
    for (uint32_t i = 0; i < j->segments_count; i++) {
        if (j->segments[i].number == number) return &j->segments[i];
    }
    return NULL;
}

static enum err begin_file(struct snapshot *s)
{
    const struct storage *storage = &s->options.journal->storage;
    uint8_t header[SEGMENT_HEADER_BYTES];
    segment_put_header(header, &(struct segment_header){ .file_id = s->file_id, .first_block = s->first_block });
    enum err err = storage_recreate(storage, NAME_SNAPSHOT_NEW, 0, &s->file);
    if (err == ERR_OK) err = storage->ops->write(s->file, 0, bytes_of(header, sizeof header));
    s->bytes = SEGMENT_HEADER_BYTES;
    return err;
}

static enum err remove_numbered(const struct journal *j, const char *prefix, uint64_t number)
{
    char name[STORAGE_NAME_MAX];
    name_of(prefix, number, name);
    return storage_remove_if_present(&j->storage, name);
}

/* Removes the files that the newest snapshot replaced. A failed removal is retried before the next snapshot, which does
 * not start until it succeeds, so leftovers cannot pile up. */
static enum err remove_replaced(struct journal *j)
{
    enum err err = ERR_OK;
    if (j->snapshot_replaced > 0) err = remove_numbered(j, NAME_SNAPSHOT, j->snapshot_replaced);
    if (err == ERR_OK) j->snapshot_replaced = 0;
    uint32_t gone = 0;
    while (err == ERR_OK && j->segments[gone].number < j->snapshot) {
        err = remove_numbered(j, NAME_SEGMENT, j->segments[gone].number);
        if (err == ERR_OK) gone++;
    }
    j->segments_count -= gone;
    memmove(j->segments, j->segments + gone, j->segments_count * sizeof *j->segments);
    return err;
}

bool journal_has_replaced_files(const struct journal *j)
{
    return j->snapshot_replaced > 0 || j->segments[0].number < j->snapshot;
}

enum err snapshot_begin(const struct snapshot_options *options, struct snapshot **ret_snapshot)
{
    struct journal *j = options->journal;
    REQUIRE(!j->snapshot_under_way);
    REQUIRE(options->entries_kind >= 1 && options->entries_kind <= SEGMENT_KIND_MAX);
    enum err err = remove_replaced(j);
    if (err != ERR_OK) return err;
    const struct segment_info *segment = find_segment(j, options->segment);
    REQUIRE(segment && segment->number > j->snapshot);
    struct snapshot *s = mem_alloc_zero(1, sizeof *s);
    if (!s) return ERR_NOMEM;
    s->options = *options;
    s->file_id = (struct file_id){ SEGMENT_SNAPSHOT_MAGIC, j->id, segment->number };
    s->first_block = segment->first_block;
    j->snapshot_under_way = true;
    err = snapshot_blocks_new(options->keyspace, options->replicas, ENTRIES_BYTES, &s->collector);
    if (err == ERR_OK) err = begin_file(s);
    if (err != ERR_OK) {
        snapshot_free(s);
        return err;
    }
    *ret_snapshot = s;
    return ERR_OK;
}

static enum err append_to(struct buffer *blocks, uint8_t kind, struct bytes record)
{
    REQUIRE(kind >= 1 && kind <= SEGMENT_KIND_MAX);
    return record.len > JOURNAL_RECORD_BYTES_MAX ? ERR_TOO_LONG : segment_append(blocks, kind, record);
}

enum err snapshot_append(struct snapshot *s, uint8_t kind, struct bytes record)
{
    const enum err err = append_to(&s->pending, kind, record);
    return err == ERR_OK ? append_to(&s->trailer, kind, record) : err;
}

static enum err take_block(void *context, uint32_t replica, struct bytes block)
{
    struct snapshot *s = context;
    (void)replica; /* the block names it */
    return append_to(&s->pending, s->options.entries_kind, block);
}

static enum err take_receipts(struct snapshot *s, uint32_t count_max)
{
    struct buffer batch = { 0 };
    enum err err = ERR_OK;
    for (uint32_t i = 0; i <= count_max / CHUNK_RECEIPTS && err == ERR_OK; i++) {
        buffer_clear(&batch);
        if (!receipt_batch_scan(keyspace_receipts(s->options.keyspace), &s->receipts, &batch)) break;
        err = buffer_end(&batch);
        if (err == ERR_OK) err = append_to(&s->pending, s->options.receipts_kind, buffer_view(&batch));
    }
    buffer_release(&batch);
    return err;
}

/* synced: the last journal block that is on disk, or 0 to declare none. */
static enum err write_pending(struct snapshot *s, uint64_t synced)
{
    if (s->pending.len == 0) return ERR_OK;
    uint64_t next = segment_seal(s->pending.ptr, s->pending.len, &s->file_id, s->bytes, s->blocks + 1, synced);
    enum err err = s->options.journal->storage.ops->write(s->file, s->bytes, buffer_view(&s->pending));
    if (err != ERR_OK) return err;
    s->bytes += s->pending.len;
    s->blocks = next - 1;
    buffer_clear(&s->pending);
    return ERR_OK;
}

enum err snapshot_step(struct snapshot *s, uint32_t cells_max, bool *ret_done)
{
    if (FORCE(SNAPSHOT_FAILS)) return ERR_FULL;
    bool is_walked = s->is_walked;
    enum err err = is_walked ? ERR_OK : snapshot_blocks_step(s->collector, cells_max, take_block, s, &is_walked);
    if (err == ERR_OK && is_walked) err = take_receipts(s, cells_max);
    if (err == ERR_OK) err = write_pending(s, 0);
    if (err != ERR_OK) return err;
    s->is_walked = is_walked;
    *ret_done = s->receipts.has_ended;
    return ERR_OK;
}

/* The scan may have seen entries of any block so far, so the footer declares them all synced: none may be truncated as
 * a torn tail. */
static enum err write_footer(struct snapshot *s)
{
    buffer_bytes(&s->pending, buffer_view(&s->trailer));
    enum err err = buffer_end(&s->pending);
    if (err == ERR_OK) err = segment_append(&s->pending, SEGMENT_KIND_FOOTER, bytes_of(NULL, 0));
    if (err == ERR_OK) err = write_pending(s, s->options.journal->block_synced);
    return err == ERR_OK ? snapshot_sync(s) : err;
}

uint64_t snapshot_unsynced_bytes(const struct snapshot *s)
{
    return s->bytes - s->synced_bytes;
}

enum err snapshot_sync(struct snapshot *s)
{
    enum err err = s->options.journal->storage.ops->sync(s->file);
    if (err == ERR_OK) s->synced_bytes = s->bytes;
    return err;
}

static enum err rename_aside(const struct journal *j, const char *prefix, const char *prefix_aside, uint64_t number)
{
    char from[STORAGE_NAME_MAX];
    name_of(prefix, number, from);
    enum err err = storage_rename_to(&j->storage, from, prefix_aside, number);
    return err == ERR_NOT_FOUND ? ERR_OK : err;
}

/* Renames the corrupt files that this snapshot will replace, to keep them. Until a newer snapshot exists recovery also
 * reads them under the new names, so a crash between the two steps is harmless. */
static enum err set_aside(struct journal *j, uint64_t below)
{
    enum err err = ERR_OK;
    if (j->snapshot_is_corrupt) err = rename_aside(j, NAME_SNAPSHOT, NAME_ASIDE_SNAPSHOT, j->snapshot);
    for (uint32_t i = 0; err == ERR_OK && i < j->segments_count; i++) {
        const struct segment_info *info = &j->segments[i];
        if (info->is_corrupt && info->number < below)
            err = rename_aside(j, NAME_SEGMENT, NAME_ASIDE_SEGMENT, info->number);
    }
    return err;
}

enum err snapshot_finish(struct snapshot *s)
{
    REQUIRE(s->is_walked && !s->is_finished);
    struct journal *j = s->options.journal;
    REQUIRE(j->block_synced == j->block_written);
    enum err err = write_footer(s);
    if (err == ERR_OK) err = set_aside(j, s->file_id.number);
    if (err == ERR_OK) err = storage_rename_to(&j->storage, NAME_SNAPSHOT_NEW, NAME_SNAPSHOT, s->file_id.number);
    if (err != ERR_OK) return err;
    s->is_finished = true;
    j->snapshot_is_corrupt = false;
    j->snapshot_replaced = j->snapshot;
    j->snapshot = s->file_id.number;
    j->snapshot_bytes = s->bytes;
    s->replaced.snapshot = j->snapshot_replaced;
    s->replaced.segment = j->segments[0].number;
    while (j->segments[s->replaced.segments].number < j->snapshot) s->replaced.segments++;
    return ERR_OK;
}

bool snapshot_next_replaced(const struct snapshot *s, char ret_name[STORAGE_NAME_MAX])
{
    REQUIRE(s->is_finished);
    if (s->replaced.snapshot > 0)
        name_of(NAME_SNAPSHOT, s->replaced.snapshot, ret_name);
    else
        name_of(NAME_SEGMENT, s->replaced.segment, ret_name);
    return s->replaced.snapshot > 0 || s->replaced.segments > 0;
}

/* Best effort: snapshot_free checks which files remain. */
bool snapshot_remove_next(struct snapshot *s)
{
    char name[STORAGE_NAME_MAX];
    if (!snapshot_next_replaced(s, name)) return false;
    if (s->replaced.snapshot > 0) {
        s->replaced.snapshot = 0;
    } else {
        s->replaced.segments--;
        s->replaced.segment++;
    }
    return storage_remove_if_present(&s->options.journal->storage, name) == ERR_OK;
}

void snapshot_free(struct snapshot *s)
{
    if (!s) return;
    struct journal *j = s->options.journal;
    if (s->file) {
        j->storage.ops->close(s->file);
        if (!s->is_finished) storage_discard(&j->storage, NAME_SNAPSHOT_NEW);
    }
    const enum err err = s->is_finished ? remove_replaced(j) : ERR_OK;
    (void)err; /* the snapshot is valid regardless; removal is retried before the next one */
    j->snapshot_under_way = false;
    CHECK_INVARIANTS(journal_check(j));
    snapshot_blocks_free(s->collector);
    buffer_release(&s->pending);
    buffer_release(&s->trailer);
    mem_free(s);
}
