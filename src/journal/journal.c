/* SPDX-License-Identifier: Apache-2.0 */
/* Segment rotation: journal_reserve preallocates a zero-filled spare. When a write does not fit, the active segment is
 * synced, and the spare gets its header and name and becomes active. Neither that header nor the following blocks are
 * synced yet, so a crash can leave a named segment without a header. All earlier segments are then complete, because
 * they were synced before the rename. */
#include "journal/journal.h"

#include "base/alloc.h"
#include "base/force.h"
#include "base/invariant.h"
#include "journal/recovery.h"
#include "journal/state.h"

#define PENDING_BYTES_KEPT (1u << 20) /* a larger buffer is freed after a write */

/* Opening and closing */

/* (5) Without disk space, or memory for the file handle, the journal is full. That is a state, not a failure. */
static enum err reserve_if_possible(struct journal *j)
{
    enum err err = journal_reserve(j);
    return err == ERR_FULL || err == ERR_NOMEM ? ERR_OK : err;
}

enum err journal_open(const struct journal_options *options, journal_sink *sink, void *context,
                      struct journal **ret_journal, struct journal_report *ret_report)
{
    *ret_report = (struct journal_report){ 0 };
    struct journal *j = mem_alloc_zero(1, sizeof *j);
    if (!j) return ERR_NOMEM;
    j->storage = options->storage;
    j->id = options->id;
    j->segment_bytes = options->segment_bytes > 0 ? options->segment_bytes : JOURNAL_SEGMENT_BYTES;
    REQUIRE(j->segment_bytes >= SEGMENT_HEADER_BYTES + SEGMENT_BLOCK_BYTES);
    enum err err = recovery_run(j, options, sink, context, ret_report);
    if (err == ERR_OK) err = reserve_if_possible(j);
    if (err != ERR_OK) {
        journal_close(j);
        return err;
    }
    CHECK_INVARIANTS(journal_check(j));
    *ret_journal = j;
    return ERR_OK;
}

void journal_close(struct journal *j)
{
    if (!j) return;
    if (j->syncing_is_retired) j->storage.ops->close(j->syncing);
    j->storage.ops->close(j->active);
    j->storage.ops->close(j->spare);
    buffer_release(&j->pending);
    mem_free(j->segments);
    mem_free(j);
}

/* Preallocation */

static const char *spare_name(bool is_b)
{
    return is_b ? NAME_SPARE_B : NAME_SPARE_A;
}

/* Writes the journal ID at its position in the future header. No block can be verified without the ID, and the only
 * other copy may be in the header of the only segment. */
static enum err spare_mark(const struct journal *j, struct storage_file *file)
{
    enum err err = j->storage.ops->write(file, SEGMENT_ID_AT, bytes_of(j->id.bytes, sizeof j->id.bytes));
    return err == ERR_OK ? j->storage.ops->sync(file) : err;
}

/* Creates a spare of this size. A smaller one is removed only afterwards, so that ERR_FULL changes nothing. */
static enum err spare_make(struct journal *j, uint64_t room)
{
    struct storage_file *file = NULL;
    enum err err = storage_recreate(&j->storage, spare_name(!j->spare_is_b), room, &file);
    if (err != ERR_OK) return err;
    err = spare_mark(j, file);
    if (err != ERR_OK) {
        j->storage.ops->close(file);
        storage_discard(&j->storage, spare_name(!j->spare_is_b));
        return err;
    }
    bool had_one = j->spare != NULL;
    j->storage.ops->close(j->spare);
    j->spare = file;
    j->spare_room = room;
    j->spare_is_b = !j->spare_is_b;
    return had_one ? j->storage.ops->remove(j->storage.disk, spare_name(!j->spare_is_b)) : ERR_OK;
}

bool journal_is_full(const struct journal *j)
{
    return !j->spare || j->spare_room < j->room_wanted;
}

/* (7) Points the marker, an empty file, at the active segment; block numbers reveal every other missing file. It moves
 * after a segment gets its name and before that segment takes new blocks. So it may lag (after a crash, on a full disk,
 * or under an older release) but never leads. A full disk is no error: the next call tries again. */
static enum err marker_update(struct journal *j)
{
    const uint64_t number = journal_active(j)->number;
    if (j->marker == number) return ERR_OK;
    char from[STORAGE_NAME_MAX], to[STORAGE_NAME_MAX];
    name_of(NAME_MARKER, j->marker, from);
    name_of(NAME_MARKER, number, to);
    enum err err = j->marker > 0 ? j->storage.ops->rename(j->storage.disk, from, to) : ERR_NOT_FOUND;
    if (err == ERR_NOT_FOUND) {
        struct storage_file *file = NULL;
        err = j->storage.ops->create(j->storage.disk, to, 0, &file);
        j->storage.ops->close(file);
    }
    if (err == ERR_OK) j->marker = number;
    return err == ERR_FULL || err == ERR_NOMEM ? ERR_OK : err;
}

enum err journal_reserve(struct journal *j)
{
    const enum err err = marker_update(j);
    if (err != ERR_OK || !journal_is_full(j)) return err;
    return spare_make(j, greater(j->room_wanted, j->segment_bytes));
}

/* Gives the spare the header and name of the next segment. The rename is the commit point. */
static enum err spare_publish(struct journal *j, uint64_t number)
{
    struct segment_header header = {
        .file_id = { SEGMENT_MAGIC, j->id, number },
        .first_block = j->block_written + 1,
        .synced = j->block_written,
    };
    uint8_t bytes[SEGMENT_HEADER_BYTES];
    segment_put_header(bytes, &header);
    enum err err = j->storage.ops->write(j->spare, 0, bytes_of(bytes, sizeof bytes));
    return err == ERR_OK ? storage_rename_to(&j->storage, spare_name(j->spare_is_b), NAME_SEGMENT, number) : err;
}

static void retire_active(struct journal *j)
{
    if (j->active == j->syncing) {
        j->syncing_is_retired = true;
    } else {
        j->storage.ops->close(j->active);
    }
    j->active = NULL;
}

/* An empty segment's header has not been synced along with any block. */
static enum err sync_before_next(struct journal *j)
{
    bool is_empty = journal_active(j)->bytes == SEGMENT_HEADER_BYTES;
    return is_empty ? j->storage.ops->sync(j->active) : journal_sync(j);
}

/* Rotates to a new segment with space for this many bytes of blocks. */
static enum err journal_advance(struct journal *j, uint64_t bytes)
{
    uint64_t number = journal_active(j)->number + 1;
    j->room_wanted = SEGMENT_HEADER_BYTES + bytes;
    enum err err = journal_reserve_info(j, 1);
    if (err == ERR_OK) err = journal_reserve(j);
    if (err == ERR_OK) err = sync_before_next(j); /* (3) */
    if (err == ERR_OK) err = spare_publish(j, number);
    if (err != ERR_OK) return err;
    retire_active(j);
    j->active = j->spare;
    j->active_room = j->spare_room;
    j->spare = NULL;
    j->room_wanted = 0;
    j->segments[j->segments_count++] =
        (struct segment_info){ number, j->block_written + 1, SEGMENT_HEADER_BYTES, false };
    CHECK_INVARIANTS(journal_check(j));
    return reserve_if_possible(j);
}

/* Writing */

enum err journal_append(struct journal *j, uint8_t kind, struct bytes record)
{
    REQUIRE(kind >= 1 && kind <= SEGMENT_KIND_MAX);
    if (record.len > JOURNAL_RECORD_BYTES_MAX) return ERR_TOO_LONG;
    return segment_append(&j->pending, kind, record);
}

bool journal_fits(const struct journal *j)
{
    return j->pending.len <= j->active_room - journal_active(j)->bytes;
}

bool journal_is_nearly_used(const struct journal *j)
{
    return j->active_room - journal_active(j)->bytes < j->segment_bytes / 32 && !journal_is_full(j);
}

/* A write never spans two segments: it writes all blocks, or none and can be retried. */
enum err journal_write(struct journal *j)
{
    size_t len = j->pending.len;
    if (len == 0) return ERR_OK;
    bool is_forced = journal_active(j)->bytes > SEGMENT_HEADER_BYTES && FORCE(ROTATE_NOW);
    if (!journal_fits(j) || is_forced) {
        enum err err = journal_advance(j, len);
        if (err != ERR_OK) return err;
    }
    struct segment_info *active = journal_active(j);
    struct file_id file_id = { SEGMENT_MAGIC, j->id, active->number };
    uint64_t next = segment_seal(j->pending.ptr, len, &file_id, active->bytes, j->block_written + 1, j->block_synced);
    enum err err = j->storage.ops->write(j->active, active->bytes, buffer_view(&j->pending));
    if (err != ERR_OK) return err;
    active->bytes += len;
    j->block_written = next - 1;
    if (j->pending.cap > PENDING_BYTES_KEPT) buffer_release(&j->pending);
    buffer_clear(&j->pending);
    CHECK_INVARIANTS(journal_check(j));
    return ERR_OK;
}

enum err journal_sync(struct journal *j)
{
    if (j->block_synced == j->block_written) return ERR_OK;
    enum err err = j->storage.ops->sync(j->active);
    if (err == ERR_OK) j->block_synced = j->block_written;
    return err;
}

bool journal_sync_begin(struct journal *j, struct journal_sync *ret_sync)
{
    REQUIRE(!j->syncing);
    if (j->block_synced == j->block_written) return false;
    j->syncing = j->active;
    *ret_sync = (struct journal_sync){ j->active, j->block_written };
    return true;
}

void journal_sync_end(struct journal *j, const struct journal_sync *sync)
{
    REQUIRE(j->syncing && j->syncing == sync->file);
    if (sync->block > j->block_synced) j->block_synced = sync->block;
    if (j->syncing_is_retired) j->storage.ops->close(j->syncing);
    j->syncing = NULL;
    j->syncing_is_retired = false;
    CHECK_INVARIANTS(journal_check(j));
}

enum err journal_rotate(struct journal *j, uint64_t *ret_segment)
{
    enum err err = journal_write(j);
    if (err != ERR_OK) return err;
    const struct segment_info *active = journal_active(j);
    /* An empty segment is reused unless a snapshot precedes it, because each snapshot needs its own number. */
    bool is_empty = active->bytes == SEGMENT_HEADER_BYTES;
    if (!is_empty || active->number == j->snapshot) err = journal_advance(j, 0);
    if (err == ERR_OK) *ret_segment = journal_active(j)->number;
    return err;
}

uint64_t journal_bytes(const struct journal *j)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < j->segments_count; i++) {
        if (j->segments[i].number >= j->snapshot) bytes += j->segments[i].bytes;
    }
    return bytes;
}

uint64_t journal_snapshot_bytes(const struct journal *j)
{
    return j->snapshot_bytes;
}

void journal_files(const struct journal *j, journal_file_visitor *visitor, void *context)
{
    char name[STORAGE_NAME_MAX], aside[STORAGE_NAME_MAX];
    if (j->snapshot > 0) {
        name_of(NAME_SNAPSHOT, j->snapshot, name);
        name_of(NAME_ASIDE_SNAPSHOT, j->snapshot, aside);
        visitor(context, name, aside, JOURNAL_WHOLE);
    }
    for (uint32_t i = 0; i < j->segments_count; i++) {
        const struct segment_info *segment = &j->segments[i];
        if (segment->number < j->snapshot) continue;
        name_of(NAME_SEGMENT, segment->number, name);
        name_of(NAME_ASIDE_SEGMENT, segment->number, aside);
        visitor(context, name, aside, segment == journal_active(j) ? segment->bytes : JOURNAL_WHOLE);
    }
}

bool journal_reads(const char *name)
{
    uint64_t number;
    return name_number(name, NAME_SEGMENT, &number) || name_number(name, NAME_SNAPSHOT, &number) ||
           name_number(name, NAME_ASIDE_SEGMENT, &number) || name_number(name, NAME_ASIDE_SNAPSHOT, &number);
}
