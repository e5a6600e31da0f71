/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/before_image.h"

#include "base/alloc.h"
#include "keyspace/store/serialized.h"

#define PART_CELLS 64u
#define SLICE_PARTS 16u /* pruned under one taking of the lock */

struct older_room {
    struct extras found[BLOCK_OLDER_MAX], version;
};

/* What a wide one adds to a block, beyond a compact one. */
static size_t wide_block_bytes(const struct entry *wide)
{
    return block_older_bytes(wide) - block_older_bytes(&(struct entry){ .extras = NULL });
}

static size_t wide_bytes(const struct entry *wide)
{
    return sizeof *wide + extras_bytes(wide->extras);
}

static struct entry row_entry(const struct older_row *row, struct extras *room)
{
    struct share_place place;
    if (row->kind == OLDER_SERIALIZED)
        return serialized_find((struct serialized){ row->serialized, row->serialized_len, false, row->generation },
                               row->replica, room, &place);
    if (row->kind == OLDER_WIDE) return *row->wide;
    return (struct entry){ .seq = row->seq, .net = row->net, .generation = row->generation, .position = row->position };
}

/* Of a row that is not compact. */
static size_t row_heap_bytes(const struct older_row *row)
{
    return row->kind == OLDER_WIDE ? wide_bytes(row->wide) : row->serialized_len;
}

/* Without memory the row stays wide. */
static void row_serialize(struct older *o, struct older_row *row)
{
    uint8_t bytes[SERIALIZED_SHARE_BYTES_MAX];
    if (!entry_fits_share(row->wide)) return;
    const struct share_place place = share_place_untimed(row->generation);
    const uint32_t len = serialized_write_share(&place, &(struct share){ row->replica, *row->wide }, bytes);
    if (!o->room) o->room = mem_alloc(sizeof *o->room);
    uint8_t *copy = o->room ? mem_alloc(len) : NULL;
    if (!copy) {
        mem_tolerate_failure();
        return;
    }
    older_unmake(row);
    row->kind = OLDER_SERIALIZED;
    row->serialized = memcpy(copy, bytes, len);
    row->serialized_len = (uint8_t)len;
}

static void row_release(struct older *o, struct older_row *row)
{
    if (row->kind != OLDER_COMPACT) {
        struct extras room;
        const struct entry entry = row_entry(row, &room);
        o->wide_block_bytes -= wide_block_bytes(&entry);
        o->wide_bytes -= row_heap_bytes(row);
        older_unmake(row);
    }
    row->kind = OLDER_GONE;
    o->live--;
}

/* Closes the gaps that released rows left. The room stays, as more may be reserved. */
static void part_close(struct older_part *p)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->rows[i].kind != OLDER_GONE) p->rows[count++] = p->rows[i];
    }
    p->count = count;
}

void older_release(struct older *o)
{
    for (uint32_t i = 0; i < o->parts_count; i++) {
        struct older_part *p = &o->parts[i];
        for (uint32_t k = 0; k < p->count; k++) row_release(o, &p->rows[k]);
        mem_free(p->rows);
    }
    mem_free(o->parts);
    mem_free(o->room);
    *o = (struct older){ 0 };
}

size_t older_bytes(const struct older *o)
{
    return o->parts_count * sizeof *o->parts + o->cap * sizeof(struct older_row) + o->wide_bytes;
}

size_t older_block_bytes(const struct older *o)
{
    return o->live * block_older_bytes(&(struct entry){ .extras = NULL }) + o->wide_block_bytes;
}

static bool row_is_of(const struct older_row *row, uint32_t cell, uint32_t replica)
{
    return row->cell == cell && row->replica == replica;
}

/* Where the versions of the cell's entry below that seq begin, or would. */
static uint32_t part_place(const struct older_part *p, uint32_t cell, uint32_t replica, uint64_t below)
{
    const uint64_t key = (uint64_t)cell << 16 | replica;
    uint32_t from = 0, end = p->count;
    while (from < end) {
        const uint32_t at = from + (end - from) / 2;
        const struct older_row *row = &p->rows[at];
        const uint64_t its = (uint64_t)row->cell << 16 | row->replica;
        if (its < key || (its == key && row->seq >= below))
            from = at + 1;
        else
            end = at;
    }
    return from;
}

/* NULL: nothing was ever kept there. */
static struct older_part *older_part(const struct older *o, uint32_t cell)
{
    return cell / PART_CELLS < o->parts_count ? &o->parts[cell / PART_CELLS] : NULL;
}

static enum err older_widen(struct older *o, uint32_t cell)
{
    uint32_t count = 1;
    while (count <= cell / PART_CELLS) count *= 2;
    struct older_part *parts = mem_resize(o->parts, count * sizeof *parts);
    if (!parts) return ERR_NOMEM;
    memset(parts + o->parts_count, 0, (count - o->parts_count) * sizeof *parts);
    o->parts = parts;
    o->parts_count = count;
    return ERR_OK;
}

enum err older_reserve(struct older *o, uint32_t cell, uint32_t more)
{
    if (!older_part(o, cell) && older_widen(o, cell) != ERR_OK) return ERR_NOMEM;
    struct older_part *p = older_part(o, cell);
    const uint32_t needed = p->count + more, cap = needed + needed / 2;
    if (needed <= p->cap) return ERR_OK;
    struct older_row *rows = mem_resize(p->rows, cap * sizeof *rows);
    if (!rows) return ERR_NOMEM;
    o->cap += cap - p->cap;
    p->rows = rows;
    p->cap = cap;
    return ERR_OK;
}

uint32_t older_find(const struct older *o, uint32_t cell, uint32_t replica, uint64_t below,
                    struct entry ret_older[BLOCK_OLDER_MAX])
{
    const struct older_part *p = older_part(o, cell);
    uint32_t count = 0;
    if (!p) return 0;
    for (uint32_t at = part_place(p, cell, replica, below); at < p->count; at++) {
        const struct older_row *row = &p->rows[at];
        if (!row_is_of(row, cell, replica)) break;
        REQUIRE(count < BLOCK_OLDER_MAX);
        ret_older[count] = row_entry(row, o->room ? &o->room->found[count] : NULL);
        count++;
    }
    return count;
}

struct entry older_version(const struct older *o, uint32_t cell, uint32_t replica, uint64_t seq)
{
    const struct older_part *p = older_part(o, cell);
    const uint32_t at = p ? part_place(p, cell, replica, seq + 1) : 0;
    const bool is_kept = p && at < p->count && row_is_of(&p->rows[at], cell, replica) && p->rows[at].seq == seq;
    return is_kept ? row_entry(&p->rows[at], o->room ? &o->room->version : NULL) : (struct entry){ .seq = 0 };
}

enum err older_make(uint32_t cell, uint32_t replica, const struct entry *version, struct older_row *ret_row)
{
    *ret_row = (struct older_row){ .cell = cell,
                                   .replica = (uint16_t)replica,
                                   .kind = OLDER_COMPACT,
                                   .seq = version->seq,
                                   .generation = version->generation };
    if (entry_is_plain(version) && version->position <= UINT8_MAX) {
        ret_row->position = (uint8_t)version->position;
        ret_row->net = (int64_t)version->net;
        return ERR_OK;
    }
    struct entry *wide = mem_alloc(sizeof *wide);
    if (!wide) return ERR_NOMEM;
    *wide = *version;
    ret_row->kind = OLDER_WIDE;
    ret_row->wide = wide;
    return ERR_OK;
}

void older_unmake(struct older_row *row)
{
    if (row->kind == OLDER_SERIALIZED) mem_free(row->serialized);
    if (row->kind != OLDER_WIDE) return;
    extras_free(row->wide->extras);
    mem_free(row->wide);
}

void older_add(struct older *o, const struct older_row *row)
{
    struct older_part *p = older_part(o, row->cell);
    REQUIRE(p && p->count < p->cap);
    const uint32_t at = part_place(p, row->cell, row->replica, row->seq);
    memmove(&p->rows[at + 1], &p->rows[at], (p->count - at) * sizeof *row);
    p->rows[at] = *row;
    p->count++;
    o->live++;
    if (row->kind != OLDER_WIDE) return;
    o->wide_block_bytes += wide_block_bytes(row->wide);
    row_serialize(o, &p->rows[at]);
    o->wide_bytes += row_heap_bytes(&p->rows[at]);
}

static bool is_among(const struct entry *versions, uint32_t count, uint64_t seq)
{
    for (uint32_t i = 0; i < count; i++) {
        if (versions[i].seq == seq) return true;
    }
    return false;
}

void older_retain(struct older *o, uint32_t cell, uint32_t replica, const struct entry *versions, uint32_t count)
{
    struct older_part *p = older_part(o, cell);
    if (!p) return;
    const uint32_t live = o->live;
    for (uint32_t at = part_place(p, cell, replica, UINT64_MAX); at < p->count; at++) {
        if (!row_is_of(&p->rows[at], cell, replica)) break;
        if (!is_among(versions, count, p->rows[at].seq)) row_release(o, &p->rows[at]);
    }
    if (o->live < live) part_close(p);
}

/* A boot that began after a version was superseded has no use for it: whoever keeps one that cannot return sends it to
 * peers that have dropped the counter meanwhile (node/gc/gc.c). newer: the version that is kept above it, or
 * NULL. */
static bool row_is_of_use(const struct older_row *row, const struct older_row *newer, const struct trail *trail,
                          older_entry_seq *entry_seq, const void *context)
{
    if (!trail_is_loose(trail, row->seq, UINT64_MAX)) return false;
    if (newer && row_is_of(newer, row->cell, row->replica)) return trail_is_loose(trail, row->seq, newer->seq);
    const uint64_t seq = entry_seq(context, row->cell, row->replica);
    return seq <= row->seq || trail_is_loose(trail, row->seq, seq); /* or what supersedes it is on its way */
}

static void part_prune(struct older *o, struct older_part *p, uint32_t replica, const struct trail *trail,
                       older_entry_seq *entry_seq, const void *context)
{
    const struct older_row *newer = NULL;
    for (uint32_t i = 0; i < p->count; i++) {
        struct older_row *row = &p->rows[i];
        if (row->replica != replica) continue;
        if (row_is_of_use(row, newer, trail, entry_seq, context))
            newer = row;
        else
            row_release(o, row);
    }
    part_close(p);
    if (p->count > 0) return;
    o->cap -= p->cap;
    mem_free(p->rows);
    *p = (struct older_part){ 0 };
}

bool older_prune(struct older *o, uint32_t *part, uint32_t replica, const struct trail *trail,
                 older_entry_seq *entry_seq, const void *context)
{
    for (uint32_t i = 0; i < SLICE_PARTS && *part < o->parts_count; i++)
        part_prune(o, &o->parts[(*part)++], replica, trail, entry_seq, context);
    if (*part < o->parts_count) return true;
    if (o->live == 0) older_release(o);
    return false;
}
