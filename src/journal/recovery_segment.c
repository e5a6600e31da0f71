/* SPDX-License-Identifier: Apache-2.0 */
/* Recovery knows the following to be durable (invariant 2 in journal.h):
 *  - Every segment but the last, since each was synced before its successor was named.
 *  - Blocks that the segment's header, or any block header in the rest of it, declares synced.
 *  - Blocks that the snapshot's footer declares synced, since the snapshot may contain their entries.
 *  - The header of the first segment, which was synced before it was named.
 *  - A segment's size, which is preallocated before it is named: a shorter file was truncated externally.
 * Invalid data there is a corrupt range, and reading resumes at the next valid block. Any other invalid data is the
 * torn tail of the last segment, and is truncated. */
#include "journal/recovery.h"

/* The state of reading one segment. */
struct segment_reader {
    struct found *f;
    struct file_id file_id;
    bool is_last;
    bool has_searched;
    uint64_t last_synced; /* the last block known so far to be synced */
    size_t at;
};

/* False unless a valid block with this number starts at the offset. */
static bool read_block(const struct recovery *r, const struct segment_reader *s, size_t at, uint64_t number,
                       struct segment_block *ret_block, struct bytes *ret_record)
{
    const struct bytes here = bytes_of(r->image.ptr + at, r->image.len - at);
    return segment_get_block(here, &s->file_id, at, ret_block) && ret_block->number == number &&
           ret_block->kind <= SEGMENT_KIND_MAX && segment_get_record(here, ret_block, ret_record);
}

static bool is_continued(const struct recovery *r, const struct segment_block *block)
{
    return r->options->is_continued && r->options->is_continued(r->context, block->kind, block->record_bytes);
}

/* Whether the run of continued records that starts with this block ends in a torn tail: (8) in journal.h. */
static bool is_cut_short(const struct recovery *r, const struct segment_reader *s, struct segment_block block)
{
    struct bytes record;
    for (size_t at = s->at; s->is_last && is_continued(r, &block);) {
        at += SEGMENT_BLOCK_BYTES + block.record_bytes;
        if (read_block(r, s, at, block.number + 1, &block, &record)) continue;
        return s->last_synced < r->expected && segment_synced(buffer_view(&r->image), at, &s->file_id) < r->expected;
    }
    return false;
}

/* Passes consecutive valid blocks to the sink. */
static enum err read_run(struct recovery *r, struct segment_reader *s)
{
    enum err err = ERR_OK;
    while (err == ERR_OK && s->at < r->image.len) {
        struct bytes record;
        struct segment_block block;
        if (!read_block(r, s, s->at, r->expected, &block, &record) || is_cut_short(r, s, block)) break;
        err = recovery_deliver(r, block.kind, record);
        if (err != ERR_OK) return recovery_fail_at(r, s->f->name, s->at, err);
        s->at += SEGMENT_BLOCK_BYTES + record.len;
        r->expected++;
    }
    return err;
}

/* Searches the rest of the segment for a valid block with at least the expected number. */
static bool find_block(const struct recovery *r, const struct segment_reader *s, size_t *ret_at, uint64_t *ret_number)
{
    size_t from = s->at, skip;
    struct segment_block block;
    struct bytes record;
    uint64_t number_min = r->expected > 0 ? r->expected : 1;
    for (; from < r->image.len; from++) {
        struct bytes here = bytes_of(r->image.ptr + from, r->image.len - from);
        if (!segment_find_header(here, from, &s->file_id, number_min, &skip, &block)) return false;
        from += skip;
        here = bytes_of(r->image.ptr + from, r->image.len - from);
        if (block.kind > SEGMENT_KIND_MAX || !segment_get_record(here, &block, &record)) continue;
        *ret_at = from;
        *ret_number = block.number;
        return true;
    }
    return false;
}

/* No valid block starts at s->at. Returns whether the data there was durable, and is therefore corrupt. */
static bool was_durable(struct recovery *r, struct segment_reader *s, size_t used)
{
    if (!s->f->has_header && s->at == 0) return true;
    if (s->is_last && r->image.len < r->j->segment_bytes) return true;
    if (used > s->at && !s->is_last) return true;
    if (used > s->at && !s->has_searched) {
        uint64_t synced = segment_synced(buffer_view(&r->image), s->at, &s->file_id);
        if (synced > s->last_synced) s->last_synced = synced;
        s->has_searched = true; /* a search from a later offset cannot find more */
    }
    return s->last_synced >= r->expected;
}

/* A corrupt range that extends to the end. A gap in the block numbers must reveal it once another segment follows. */
static enum err end_corrupt(struct recovery *r, struct segment_reader *s, size_t used)
{
    r->tail_is_corrupt = true;
    uint64_t next = s->last_synced >= r->expected ? s->last_synced + 1 : r->expected;
    if (s->is_last && r->expected > 0) r->expected = next > r->expected ? next : r->expected + 1;
    s->f->is_corrupt = true;
    return recovery_report_corrupt(r, s->f->name, s->at, used - s->at);
}

static enum err read_blocks(struct recovery *r, struct segment_reader *s)
{
    for (;;) {
        enum err err = read_run(r, s);
        if (err != ERR_OK) return err;
        size_t used = recovery_image_used(r, s->at), next = 0;
        if (!was_durable(r, s, used)) {
            r->report->torn_bytes += used - s->at;
            return ERR_OK;
        }
        uint64_t number = 0;
        if (used == s->at || !find_block(r, s, &next, &number)) return end_corrupt(r, s, used);
        s->f->is_corrupt = true;
        err = recovery_report_corrupt(r, s->f->name, s->at, next - s->at);
        if (err != ERR_OK) return err;
        s->at = next;
        r->expected = number;
    }
}

/* Whether each header byte is either zero or the byte that a rotation would have written. */
static bool header_is_torn(const struct recovery *r, const struct file_id *file_id)
{
    struct segment_header header = { .file_id = *file_id, .first_block = r->expected, .synced = r->expected - 1 };
    uint8_t whole[SEGMENT_HEADER_BYTES];
    segment_put_header(whole, &header);
    for (size_t i = 0; i < sizeof whole; i++) {
        if (r->image.ptr[i] != 0 && r->image.ptr[i] != whole[i]) return false;
    }
    return true;
}

/* A missing header may be due to a crash during rotation, in which case all earlier segments are complete. */
static bool is_rotation(const struct recovery *r, const struct segment_reader *s)
{
    if (!s->is_last || !r->before || r->tail_is_corrupt || r->image.len < r->j->segment_bytes) return false;
    if (r->last_synced >= r->expected || !header_is_torn(r, &s->file_id)) return false;
    return segment_synced(buffer_view(&r->image), 0, &s->file_id) < r->expected;
}

/* Checks that the block numbers continue from the previous file. After a corrupt range they may have been guessed by a
 * recovery that could read less than this one. */
static enum err check_continuity(struct recovery *r, const struct found *f)
{
    uint64_t first = f->header.first_block;
    bool is_gap = r->expected > 0 && first > r->expected;
    if (r->expected > first && !r->tail_is_corrupt) return recovery_fail_at(r, f->name, 0, ERR_CORRUPT);
    r->expected = first;
    if (!is_gap || r->tail_is_corrupt) return ERR_OK; /* no gap, or already reported */
    bool follows = r->before && r->before->kind == FOUND_SEGMENT;
    if (follows && !r->before->is_aside) /* it may have been truncated */
        r->j->segments[r->j->segments_count - 1].is_corrupt = true;
    return recovery_report_corrupt(r, follows ? r->before->name : f->name, follows ? r->before_end : 0, 0);
}

static void note_rotation(struct recovery *r, const struct found *f)
{
    r->report->torn_bytes += recovery_image_used(r, 0);
    r->last_is_rotation = true;
    r->image_valid = 0;
    r->first_block = r->expected;
    r->replaces = f->number;
}

enum err recovery_read_segment(struct recovery *r, struct found *f, bool is_last)
{
    struct segment_reader s = { .f = f, .file_id = { SEGMENT_MAGIC, r->j->id, f->number }, .is_last = is_last };
    enum err err = journal_reserve_info(r->j, 1);
    if (err == ERR_OK) err = recovery_read_image(r, f->name, UINT64_MAX);
    if (err != ERR_OK) return err;
    if (f->has_header) {
        s.at = SEGMENT_HEADER_BYTES;
        s.last_synced = f->header.synced;
        err = check_continuity(r, f);
    } else if (is_rotation(r, &s)) {
        note_rotation(r, f);
        return ERR_OK;
    }
    if (is_last && r->last_synced > s.last_synced) s.last_synced = r->last_synced;
    r->tail_is_corrupt = false;
    uint64_t first = r->expected > 0 ? r->expected : 1;
    if (err == ERR_OK) err = read_blocks(r, &s);
    if (err != ERR_OK) return err;
    r->image_valid = s.at;
    r->first_block = first;
    r->replaces = f->header.replaces > 0 ? f->header.replaces : f->number;
    r->before = f;
    r->before_end = s.at;
    if (!is_last)
        r->j->segments[r->j->segments_count++] =
            (struct segment_info){ f->number, first, s.at, f->is_corrupt && !f->is_aside };
    return ERR_OK;
}
