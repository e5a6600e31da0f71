/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/before_image.h"

#include "base/alloc.h"
#include "keyspace/store/serialized.h"

#define BUCKET_CELLS 64u
#define SLICE_BUCKETS 16u /* pruned per lock acquisition */

struct before_image_room {
    struct extras found[BEFORE_IMAGES_MAX], version;
};

/* The encoded size of a wide row, beyond that of an inline one. */
static size_t wide_block_bytes(const struct entry *wide)
{
    return block_version_bytes(wide) - block_version_bytes(&(struct entry){ .extras = NULL });
}

static size_t wide_bytes(const struct entry *wide)
{
    return sizeof *wide + extras_bytes(wide->extras);
}

static struct entry row_entry(const struct before_image *row, struct extras *room)
{
    if (row->kind == BEFORE_IMAGE_SERIALIZED)
        return serialized_read_entry(
            (struct serialized){ row->serialized, row->serialized_len, false, row->generation }, room);
    if (row->kind == BEFORE_IMAGE_WIDE) return *row->wide;
    return (struct entry){ .seq = row->seq, .net = row->net, .generation = row->generation, .position = row->position };
}

/* For a row that is not inline. */
static size_t row_heap_bytes(const struct before_image *row)
{
    return row->kind == BEFORE_IMAGE_WIDE ? wide_bytes(row->wide) : row->serialized_len;
}

/* Without memory the row stays wide. */
static void row_serialize(struct before_images *store, struct before_image *row)
{
    uint8_t bytes[SERIALIZED_ENTRY_BYTES_MAX];
    if (!entry_fits_in_place(row->wide)) return;
    const struct entry_place place = entry_place_untimed(row->generation);
    const uint32_t len = serialized_write_entry(&place, &(struct replica_entry){ row->replica, *row->wide }, bytes);
    if (!store->room) store->room = mem_alloc(sizeof *store->room);
    uint8_t *copy = store->room ? mem_alloc(len) : NULL;
    if (!copy) {
        mem_tolerate_failure();
        return;
    }
    before_image_discard(row);
    row->kind = BEFORE_IMAGE_SERIALIZED;
    row->serialized = memcpy(copy, bytes, len);
    row->serialized_len = (uint8_t)len;
}

static void row_release(struct before_images *store, struct before_image *row)
{
    if (row->kind != BEFORE_IMAGE_INLINE) {
        struct extras room;
        const struct entry entry = row_entry(row, &room);
        store->wide_block_bytes -= wide_block_bytes(&entry);
        store->wide_bytes -= row_heap_bytes(row);
        before_image_discard(row);
    }
    row->kind = BEFORE_IMAGE_RELEASED;
    store->live--;
}

/* Closes the gaps that released rows left. The capacity stays, since it may be reserved. */
static void bucket_close_gaps(struct before_image_bucket *bucket)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < bucket->count; i++) {
        if (bucket->rows[i].kind != BEFORE_IMAGE_RELEASED) bucket->rows[count++] = bucket->rows[i];
    }
    bucket->count = count;
}

void before_images_release(struct before_images *store)
{
    for (uint32_t i = 0; i < store->bucket_count; i++) {
        struct before_image_bucket *bucket = &store->buckets[i];
        for (uint32_t k = 0; k < bucket->count; k++) row_release(store, &bucket->rows[k]);
        mem_free(bucket->rows);
    }
    mem_free(store->buckets);
    mem_free(store->room);
    *store = (struct before_images){ 0 };
}

size_t before_images_bytes(const struct before_images *store)
{
    return store->bucket_count * sizeof *store->buckets + store->cap * sizeof(struct before_image) + store->wide_bytes;
}

size_t before_images_block_bytes(const struct before_images *store)
{
    return store->live * block_version_bytes(&(struct entry){ .extras = NULL }) + store->wide_block_bytes;
}

static bool row_is_of(const struct before_image *row, uint32_t cell, uint32_t replica)
{
    return row->cell == cell && row->replica == replica;
}

/* The index of the entry's first before-image below that seq, or where it would be inserted. */
static uint32_t bucket_search(const struct before_image_bucket *bucket, uint32_t cell, uint32_t replica, uint64_t below)
{
    const uint64_t key = (uint64_t)cell << 16 | replica;
    uint32_t from = 0, end = bucket->count;
    while (from < end) {
        const uint32_t at = from + (end - from) / 2;
        const struct before_image *row = &bucket->rows[at];
        const uint64_t row_key = (uint64_t)row->cell << 16 | row->replica;
        if (row_key < key || (row_key == key && row->seq >= below))
            from = at + 1;
        else
            end = at;
    }
    return from;
}

/* NULL if the table has not grown to that cell. */
static struct before_image_bucket *before_image_bucket(const struct before_images *store, uint32_t cell)
{
    return cell / BUCKET_CELLS < store->bucket_count ? &store->buckets[cell / BUCKET_CELLS] : NULL;
}

static enum err before_images_grow(struct before_images *store, uint32_t cell)
{
    uint32_t count = 1;
    while (count <= cell / BUCKET_CELLS) count *= 2;
    return mem_extend(&store->buckets, &store->bucket_count, count, sizeof *store->buckets);
}

enum err before_images_reserve(struct before_images *store, uint32_t cell, uint32_t more)
{
    if (!before_image_bucket(store, cell) && before_images_grow(store, cell) != ERR_OK) return ERR_NOMEM;
    struct before_image_bucket *bucket = before_image_bucket(store, cell);
    const uint32_t needed = bucket->count + more, cap = needed + needed / 2;
    if (needed <= bucket->cap) return ERR_OK;
    struct before_image *rows = mem_resize(bucket->rows, cap * sizeof *rows);
    if (!rows) return ERR_NOMEM;
    store->cap += cap - bucket->cap;
    bucket->rows = rows;
    bucket->cap = cap;
    return ERR_OK;
}

uint32_t before_images_find(const struct before_images *store, uint32_t cell, uint32_t replica, uint64_t below,
                            struct entry ret_images[BEFORE_IMAGES_MAX])
{
    const struct before_image_bucket *bucket = before_image_bucket(store, cell);
    uint32_t count = 0;
    if (!bucket) return 0;
    for (uint32_t at = bucket_search(bucket, cell, replica, below); at < bucket->count; at++) {
        const struct before_image *row = &bucket->rows[at];
        if (!row_is_of(row, cell, replica)) break;
        REQUIRE(count < BEFORE_IMAGES_MAX);
        ret_images[count] = row_entry(row, store->room ? &store->room->found[count] : NULL);
        count++;
    }
    return count;
}

struct entry before_images_get(const struct before_images *store, uint32_t cell, uint32_t replica, uint64_t seq)
{
    const struct before_image_bucket *bucket = before_image_bucket(store, cell);
    const uint32_t at = bucket ? bucket_search(bucket, cell, replica, seq + 1) : 0;
    const bool is_kept =
        bucket && at < bucket->count && row_is_of(&bucket->rows[at], cell, replica) && bucket->rows[at].seq == seq;
    return is_kept ? row_entry(&bucket->rows[at], store->room ? &store->room->version : NULL)
                   : (struct entry){ .seq = 0 };
}

enum err before_image_make(uint32_t cell, uint32_t replica, const struct entry *version, struct before_image *ret_row)
{
    *ret_row = (struct before_image){ .cell = cell,
                                      .replica = (uint16_t)replica,
                                      .kind = BEFORE_IMAGE_INLINE,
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
    ret_row->kind = BEFORE_IMAGE_WIDE;
    ret_row->wide = wide;
    return ERR_OK;
}

void before_image_discard(struct before_image *row)
{
    if (row->kind == BEFORE_IMAGE_SERIALIZED) mem_free(row->serialized);
    if (row->kind != BEFORE_IMAGE_WIDE) return;
    extras_free(row->wide->extras);
    mem_free(row->wide);
}

void before_images_add(struct before_images *store, const struct before_image *row)
{
    struct before_image_bucket *bucket = before_image_bucket(store, row->cell);
    REQUIRE(bucket && bucket->count < bucket->cap);
    const uint32_t at = bucket_search(bucket, row->cell, row->replica, row->seq);
    memmove(&bucket->rows[at + 1], &bucket->rows[at], (bucket->count - at) * sizeof *row);
    bucket->rows[at] = *row;
    bucket->count++;
    store->live++;
    if (row->kind != BEFORE_IMAGE_WIDE) return;
    store->wide_block_bytes += wide_block_bytes(row->wide);
    row_serialize(store, &bucket->rows[at]);
    store->wide_bytes += row_heap_bytes(&bucket->rows[at]);
}

static bool is_among(const struct entry *versions, uint32_t count, uint64_t seq)
{
    for (uint32_t i = 0; i < count; i++) {
        if (versions[i].seq == seq) return true;
    }
    return false;
}

void before_images_retain(struct before_images *store, uint32_t cell, uint32_t replica, const struct entry *versions,
                          uint32_t count)
{
    struct before_image_bucket *bucket = before_image_bucket(store, cell);
    if (!bucket) return;
    const uint32_t live = store->live;
    for (uint32_t at = bucket_search(bucket, cell, replica, UINT64_MAX); at < bucket->count; at++) {
        if (!row_is_of(&bucket->rows[at], cell, replica)) break;
        if (!is_among(versions, count, bucket->rows[at].seq)) row_release(store, &bucket->rows[at]);
    }
    if (store->live < live) bucket_close_gaps(bucket);
}

/* An incarnation that began after a version was superseded does not need it. Keeping it would be harmful: it would be
 * sent to peers that have since dropped the counter (node/gc/gc.c). `newer` is the previous row that was kept, or
 * NULL. */
static bool row_is_needed(const struct before_image *row, const struct before_image *newer,
                          const struct incarnation_history *history, durable_seq_lookup *entry_seq, const void *context)
{
    if (!incarnations_have_provisional(history, row->seq, UINT64_MAX)) return false;
    if (newer && row_is_of(newer, row->cell, row->replica))
        return incarnations_have_provisional(history, row->seq, newer->seq);
    const uint64_t seq = entry_seq(context, row->cell, row->replica);
    /* the first case: its successor's commit is in flight */
    return seq <= row->seq || incarnations_have_provisional(history, row->seq, seq);
}

static void bucket_prune(struct before_images *store, struct before_image_bucket *bucket, uint32_t replica,
                         const struct incarnation_history *history, durable_seq_lookup *entry_seq, const void *context)
{
    const struct before_image *newer = NULL;
    for (uint32_t i = 0; i < bucket->count; i++) {
        struct before_image *row = &bucket->rows[i];
        if (row->replica != replica) continue;
        if (row_is_needed(row, newer, history, entry_seq, context))
            newer = row;
        else
            row_release(store, row);
    }
    bucket_close_gaps(bucket);
    if (bucket->count > 0) return;
    store->cap -= bucket->cap;
    mem_free(bucket->rows);
    *bucket = (struct before_image_bucket){ 0 };
}

bool before_images_prune(struct before_images *store, uint32_t *bucket, uint32_t replica,
                         const struct incarnation_history *history, durable_seq_lookup *entry_seq, const void *context)
{
    for (uint32_t i = 0; i < SLICE_BUCKETS && *bucket < store->bucket_count; i++)
        bucket_prune(store, &store->buckets[(*bucket)++], replica, history, entry_seq, context);
    if (*bucket < store->bucket_count) return true;
    if (store->live == 0) before_images_release(store);
    return false;
}
