/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/recovery.h"

#include "base/alloc.h"

#include <stdlib.h>

/* Listing */

static bool name_is_temporary(const char *name)
{
    static const char *const names[] = { NAME_SEGMENT_NEW, NAME_SNAPSHOT_NEW, NAME_SPARE_A, NAME_SPARE_B };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(name, names[i]) == 0) return true;
    }
    return false;
}

static bool name_is_numbered(const char *name, struct found *found)
{
    static const struct {
        const char *prefix;
        enum found_kind kind;
        bool is_aside;
    } forms[] = { { NAME_SEGMENT, FOUND_SEGMENT, false },
                  { NAME_SNAPSHOT, FOUND_SNAPSHOT, false },
                  { NAME_ASIDE_SEGMENT, FOUND_SEGMENT, true },
                  { NAME_ASIDE_SNAPSHOT, FOUND_SNAPSHOT, true } };
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        if (!name_number(name, forms[i].prefix, &found->number)) continue;
        found->kind = forms[i].kind;
        found->is_aside = forms[i].is_aside;
        return true;
    }
    return false;
}

static void found_visit(void *context, const char *name, uint64_t bytes)
{
    struct recovery *r = context;
    (void)bytes;
    struct found found = { .kind = FOUND_TEMPORARY };
    uint64_t marker;
    if (name_number(name, NAME_MARKER, &marker) && marker < SEGMENT_FOUND_MAX && marker > r->j->marker)
        r->j->marker = marker;
    if (!name_is_numbered(name, &found) && !name_is_temporary(name)) return; /* not ours */
    memcpy(found.name, name, strlen(name) + 1);
    found.is_stale = found.kind == FOUND_TEMPORARY;
    if (r->list_err == ERR_OK) r->list_err = mem_reserve(&r->found, &r->cap, r->count + 1, sizeof found);
    if (r->list_err == ERR_OK) r->found[r->count++] = found;
}

/* By number, then kind; a file that was set aside sorts after its namesake. */
static int found_order(const void *a, const void *b)
{
    const struct found *left = a, *right = b;
    if (left->number != right->number) return left->number > right->number ? 1 : -1;
    if (left->kind != right->kind) return left->kind > right->kind ? 1 : -1;
    return (int)left->is_aside - (int)right->is_aside;
}

static enum err recovery_list(struct recovery *r)
{
    const struct storage *storage = &r->j->storage;
    enum err err = storage->ops->list(storage->disk, found_visit, r);
    if (err == ERR_OK) err = r->list_err;
    if (err != ERR_OK) return err;
    if (r->count > 0) qsort(r->found, r->count, sizeof *r->found, found_order);
    for (uint32_t i = 0; i < r->count; i++) {
        struct found *f = &r->found[i];
        if (f->kind == FOUND_TEMPORARY) continue;
        bool is_numbered = f->number > 0 && f->number <= SEGMENT_FOUND_MAX;
        if (!is_numbered) return recovery_fail_at(r, f->name, 0, ERR_CORRUPT);
        if (f->number > r->number_max) r->number_max = f->number;
        const struct found *before = i > 0 ? &r->found[i - 1] : f;
        if (f->is_aside && before->kind == f->kind && before->number == f->number && !before->is_aside)
            f->is_stale = true; /* the original was restored */
    }
    if (r->j->marker > r->number_max) r->number_max = r->j->marker;
    return ERR_OK;
}

/* Returns the newest snapshot, and marks all earlier files as stale. */
static struct found *choose_snapshot(struct recovery *r)
{
    struct found *newest = NULL;
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->found[i].kind == FOUND_SNAPSHOT && !r->found[i].is_stale) newest = &r->found[i];
    }
    if (!newest) return NULL;
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->found[i].number < newest->number) r->found[i].is_stale = true;
    }
    return newest;
}

/* Headers */

/* A valid header of another journal means that files were mixed up, so recovery fails rather than guess. A header of
 * another file of this journal is corruption: a misdirected write looks the same as a renamed file. */
static enum err found_read_header(struct recovery *r, struct found *f)
{
    enum err err = recovery_read_image(r, f->name, SEGMENT_HEADER_BYTES);
    if (err != ERR_OK) return err;
    struct segment_header header;
    uint64_t magic = f->kind == FOUND_SNAPSHOT ? SEGMENT_SNAPSHOT_MAGIC : SEGMENT_MAGIC;
    err = segment_get_header(buffer_view(&r->image), magic, &header);
    if (err == ERR_NEWER) return recovery_fail_at(r, f->name, 0, err);
    if (err != ERR_OK) return ERR_OK;
    if (!r->has_id) r->j->id = header.file_id.id;
    r->has_id = true;
    if (!id128_equal(&header.file_id.id, &r->j->id)) return recovery_fail_at(r, f->name, 0, ERR_CORRUPT);
    f->has_header = header.file_id.number == f->number;
    if (f->has_header) f->header = header;
    return ERR_OK;
}

/* Reads the bytes at the ID's offset, in a spare or in a header that is corrupt elsewhere. */
static enum err guess_id_from(struct recovery *r, bool is_temporary)
{
    for (uint32_t i = 0; i < r->count && !r->has_id; i++) {
        const struct found *f = &r->found[i];
        if ((f->kind == FOUND_TEMPORARY) != is_temporary || (!is_temporary && f->is_stale)) continue;
        enum err err = recovery_read_image(r, f->name, SEGMENT_HEADER_BYTES);
        if (err != ERR_OK) return err;
        if (r->image.len < SEGMENT_HEADER_BYTES) continue;
        struct id128 id;
        memcpy(id.bytes, r->image.ptr + SEGMENT_ID_AT, sizeof id.bytes);
        r->has_id = !id128_is_zero(&id);
        if (r->has_id) r->j->id = id;
    }
    return ERR_OK;
}

/* For when no header is valid. If the guess is wrong, no block's checksum will match. */
static enum err guess_id(struct recovery *r)
{
    enum err err = guess_id_from(r, true);
    return err == ERR_OK ? guess_id_from(r, false) : err;
}

/* A segment may coexist with those that it replaced. */
static void drop_replaced(struct recovery *r, const struct segment_header *header)
{
    if (header->replaces == 0) return;
    for (uint32_t i = 0; i < r->count; i++) {
        struct found *f = &r->found[i];
        bool is_replaced = f->number >= header->replaces && f->number < header->file_id.number;
        if (f->kind == FOUND_SEGMENT && is_replaced) f->is_stale = true;
    }
}

static enum err read_headers(struct recovery *r)
{
    for (uint32_t i = 0; i < r->count; i++) {
        struct found *f = &r->found[i];
        if (f->kind == FOUND_TEMPORARY || f->is_stale) continue;
        enum err err = found_read_header(r, f);
        if (err != ERR_OK) return err;
    }
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->found[i].has_header && r->found[i].kind == FOUND_SEGMENT) drop_replaced(r, &r->found[i].header);
    }
    return r->has_id ? ERR_OK : guess_id(r);
}

/* Replay */

/* NULL if the newest segment is missing. */
static struct found *last_segment(struct recovery *r)
{
    for (uint32_t i = r->count; i > 0; i--) {
        struct found *f = &r->found[i - 1];
        if (f->kind == FOUND_SEGMENT && !f->is_stale) return f->number >= r->j->marker ? f : NULL;
    }
    return NULL;
}

static enum err read_segments(struct recovery *r)
{
    enum err err = ERR_OK;
    r->last = last_segment(r);
    for (uint32_t i = 0; i < r->count && err == ERR_OK; i++) {
        struct found *f = &r->found[i];
        if (f->kind == FOUND_SEGMENT && !f->is_stale) err = recovery_read_segment(r, f, f == r->last);
    }
    if (err != ERR_OK || r->last) return err;
    char name[STORAGE_NAME_MAX]; /* a snapshot or the marker proves that it existed */
    name_of(NAME_SEGMENT, r->number_max, name);
    r->tail_is_corrupt = true;
    if (r->expected > 0) r->expected = (r->last_synced > r->expected ? r->last_synced : r->expected) + 1;
    return recovery_report_corrupt(r, name, 0, 0);
}

static enum err recovery_read(struct recovery *r)
{
    r->expected = 1;
    r->report->is_new = r->number_max == 0;
    if (r->report->is_new) {
        r->first_block = 1;
        return id128_is_zero(&r->j->id) ? ERR_INVALID : ERR_OK;
    }
    struct found *snapshot = choose_snapshot(r);
    enum err err = read_headers(r);
    if (err == ERR_OK && snapshot) err = recovery_read_snapshot(r, snapshot);
    if (err == ERR_OK) err = read_segments(r);
    if (err == ERR_OK && r->expected == 0) r->expected = 1; /* no block was found, so no number can be reused */
    if (err == ERR_OK && id128_is_zero(&r->j->id)) err = ERR_INVALID;
    return err;
}

/* (3) */
static enum err remove_stale(struct recovery *r)
{
    const struct storage *storage = &r->j->storage;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct found *f = &r->found[i];
        if (!f->is_stale || f->is_aside || (r->is_corrupt && f->kind != FOUND_TEMPORARY)) continue;
        enum err err = storage_remove_if_present(storage, f->name);
        if (err != ERR_OK) return recovery_fail_at(r, f->name, 0, err);
    }
    return ERR_OK;
}

enum err recovery_run(struct journal *j, const struct journal_options *options, journal_sink *sink, void *context,
                      struct journal_report *report)
{
    struct recovery r = { .j = j, .options = options, .sink = sink, .context = context, .report = report };
    enum err err = recovery_list(&r);
    if (err == ERR_OK) err = recovery_read(&r);
    if (err == ERR_OK) err = recovery_begin(&r);
    if (err == ERR_OK) err = remove_stale(&r);
    buffer_release(&r.image);
    mem_free(r.found);
    return err;
}
