/* SPDX-License-Identifier: Apache-2.0 */
/* Merging entries from peers, or from the journal during recovery; and looking up single entries to send. */
#include "base/alloc.h"
#include "base/clock_margins.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/gc/receiver.h"
#include "crdt/replicas.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/merge/repairs.h"
#include "keyspace/meter/bucket.h"
#include "keyspace/replica.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/packing.h"

#define RUN_MERGE_ENTRIES_MIN 3u /* fewer do not pay for encoding their run again */

/* The before-images of an incoming entry, prepared so that adding them cannot fail. */
struct image_rows {
    struct before_image rows[BEFORE_IMAGES_MAX];
    uint32_t count;
};

static void image_rows_drop(struct image_rows *rows, struct entry *images)
{
    for (uint32_t i = 0; i < rows->count; i++) {
        if (rows->rows[i].kind == BEFORE_IMAGE_WIDE) images[i].extras = rows->rows[i].wide->extras;
        if (rows->rows[i].kind == BEFORE_IMAGE_WIDE) rows->rows[i].wide->extras = NULL;
        before_image_discard(&rows->rows[i]);
    }
    rows->count = 0;
}

/* Reserves room for the counter's cell, or for the one that it will get. */
static enum err image_rows_make(const struct keyspace *k, const struct stripe *s, uint32_t number, uint32_t replica,
                                const struct entry *images, uint32_t count, struct image_rows *ret_rows)
{
    ret_rows->count = 0;
    if (count == 0) return ERR_OK;
    enum err err =
        before_images_reserve(keyspace_before_images(k, s), number > 0 ? number : stripe_next_cell(s), count);
    while (err == ERR_OK && ret_rows->count < count) {
        err = before_image_make(0, replica, &images[ret_rows->count], &ret_rows->rows[ret_rows->count]);
        ret_rows->count += err == ERR_OK;
    }
    return err;
}

/* After the entry was merged: its before-images replace the stored ones. */
static void image_rows_install(struct before_images *store, uint32_t cell, uint32_t replica, struct image_rows *rows)
{
    before_images_retain(store, cell, replica, NULL, 0);
    for (uint32_t i = 0; i < rows->count; i++) {
        rows->rows[i].cell = cell;
        before_images_add(store, &rows->rows[i]);
    }
    rows->count = 0;
}

/* The outcome of merging an entry. */
struct merge_result {
    bool is_new; /* false: the entry was stale, and is freed */
    bool has_new_timestamp;
};

static bool has_new_timestamp(const struct entry *old, const struct entry *entry)
{
    if (!extras_have_assignment(entry->extras)) return false;
    const struct assignment *a = &entry->extras->assigned, *before = old->extras ? &old->extras->assigned : NULL;
    return !before || a->created != before->created || a->timestamp.time != before->timestamp.time;
}

static enum err stripe_merge_general(struct keyspace *k, struct stripe *s, struct reader_view by, uint32_t replica,
                                     uint64_t hash, struct bytes name, struct entry *entry, uint32_t *number,
                                     struct merge_result *ret_result, void **ret_retired)
{
    const bool notifies = feed_is_on(k->feed);
    const uint64_t seq = entry->seq;
    struct read_result reading = { 0 };
    struct entry old = { 0 };
    struct counter_room room;
    if (*number > 0 && stripe_expand(s, *number) != ERR_OK) return ERR_NOMEM;
    if (*number > 0) old = cell_entry(s, stripe_cell(s, *number), replica, &room);
    const uint64_t before = old.seq;
    ret_result->is_new = seq > before;
    ret_result->has_new_timestamp = ret_result->is_new && has_new_timestamp(&old, entry);
    if (*number > 0 && notifies) stripe_read(k, s, *number, by, &reading);
    const uint32_t events = notifies ? entry_events(&old, entry) : 0;
    const struct entry_mark old_mark = entry_mark_of(&old), new_mark = entry_mark_of(entry);
    /* With this entry, any replica's TTL may start to apply to the counter. That is impossible for a plain entry in a
     * stripe that never had a TTL. */
    const bool may_expire =
        entry->extras || generation_has_expiry(entry->generation) || keyspace_expiry_index(k, s)->cap > 0;
    enum err err = may_expire ? expiry_index_reserve(keyspace_expiry_index(k, s)) : ERR_OK;
    if (err != ERR_OK) return err;
    static const struct divergence none;
    entry_resolve_provenance(k, entry);
    stripe_resolve_provenance(k, s, *number, by, &none);
    if (!ret_result->is_new) { /* provenance is resolved even so, since the entry's incarnation may be new here */
        extras_free(entry->extras);
        if (notifies) stripe_notify_merged(k, s, *number, by, &reading, 0);
        return ERR_OK;
    }
    if (gc_may_lose_reset(&old, entry)) {
        err = stripe_copy_lost_resets(k, s, *number, by,
                                      (struct counter_view){ &(struct replica_entry){ replica, *entry }, 1 });
        if (err != ERR_OK || expiry_index_reserve(keyspace_expiry_index(k, s)) != ERR_OK) return ERR_NOMEM;
    }
    err = *number > 0 ? stripe_merge(k, s, *number, replica, by, &old, entry)
                      : stripe_merge_first(k, s, hash, name, replica, by, entry, number, ret_retired);
    if (err != ERR_OK) return err;
    stripe_note_entry(k, replica, old_mark, new_mark);
    if (notifies)
        stripe_notify_merged(k, s, *number, by, &reading, events);
    else
        stripe_skip_notify(s, *number);
    return ERR_OK;
}

/* An incoming entry. */
struct arrival {
    uint32_t replica;
    uint64_t hash;
    struct bytes name;
    struct entry *entry, *images;
    uint32_t image_count;
};

void keyspace_end_recovery(struct keyspace *k)
{
    k->has_recovered = true;
}

uint64_t keyspace_recovered_ms(const struct keyspace *k)
{
    return k->recovered_ms;
}

/* A meter's events have no timestamps, but their buckets cannot begin far in the future. */
static void note_recovered_time(struct keyspace *k, struct bytes name, const struct entry *entry)
{
    const uint64_t written_us = entries_latest_timestamp(&(struct replica_entry){ .entry = *entry }, 1);
    k->recovered_ms = greater(k->recovered_ms, written_us / 1000);
    struct bucket bucket;
    if (meter_bucket_of_name(name, &bucket) && bucket_start_ms(bucket) > k->recovered_ms + CLOCK_CLIENT_AHEAD_MS_MAX)
        k->recovered_ms = bucket_start_ms(bucket) - CLOCK_CLIENT_AHEAD_MS_MAX;
}

/* *number is the counter's cell, or 0 until it has one. */
static enum err stripe_merge_versions(struct keyspace *k, struct stripe *s, const struct arrival *a, uint32_t *number,
                                      void **ret_retired)
{
    const struct reader_view by = keyspace_view(k, s);
    struct image_rows rows; /* large and rarely used, so not initialized */
    struct merge_result result = { 0 };
    enum err err = image_rows_make(k, s, *number, a->replica, a->images, a->image_count, &rows);
    if (err == ERR_OK)
        err = stripe_merge_general(k, s, by, a->replica, a->hash, a->name, a->entry, number, &result, ret_retired);
    if (err == ERR_OK && result.is_new) image_rows_install(keyspace_before_images(k, s), *number, a->replica, &rows);
    image_rows_drop(&rows, a->images);
    if (err != ERR_OK) return err;
    a->entry->extras = NULL; /* now owned by the counter, or freed */
    for (uint32_t i = 0; i < a->image_count; i++) {
        if (!result.is_new) extras_free(a->images[i].extras);
        a->images[i].extras = NULL;
    }
    stripe_serialize(s, *number);
    if (result.has_new_timestamp) err = stripe_complete_deletion(k, s, *number, by);
    stripe_compact_arena(k, s);
    return err;
}

enum err keyspace_merge_with_images(struct keyspace *k, uint32_t replica, uint64_t hash, struct bytes name,
                                    struct entry *entry, struct entry *images, uint32_t image_count, cell_ref *cell)
{
    REQUIRE(name.len > 0 && name.len <= STORED_NAME_BYTES_MAX);
    REQUIRE(replica != REPLICA_NONE && replica <= REPLICAS_MAX);
    REQUIRE(entry->seq > 0 && image_count <= BEFORE_IMAGES_MAX);
    struct stripe *s = keyspace_stripe(k, hash);
    void *retired = NULL;
    enum err err = ERR_OK;
    if (!k->has_recovered) note_recovered_time(k, name, entry);
    spinlock_take(&s->lock);
    uint32_t number = table_find_guessed(s, hash, name, (uint32_t)*cell);
    if (number == 0 && stripe_runs(s)) number = stripe_find_packed(s, name);
    if (stripe_unpack(s, &number) != ERR_OK) {
        spinlock_give(&s->lock);
        return ERR_NOMEM;
    }
    OBSERVE(s, number, false);
    if (number == 0 || image_count > 0 || !stripe_merge_plain(k, s, number, replica, entry))
        err = stripe_merge_versions(k, s, &(struct arrival){ replica, hash, name, entry, images, image_count }, &number,
                                    &retired);
    OBSERVE(s, number, true);
    unsynced_keys_add(&k->unsynced, hash);
    if (err == ERR_OK) *cell = cell_ref_of(k, s, stripe_address(s, number));
    stripe_pack_due(s, 1);
    spinlock_give(&s->lock);
    if (retired) mem_free(retired);
    return err;
}

/* The slots of the leading names that belong in the same run as the first. Returns their number. */
static uint32_t slots_of_run(const struct name_parts *first, struct bucket bucket, const struct bytes *names,
                             uint32_t count, uint8_t ret_slots[RUN_SLOTS])
{
    const size_t key_end = (size_t)(first->field.ptr - names[0].ptr);
    uint32_t at = 0;
    for (struct bucket each; at < count && at < RUN_SLOTS; ret_slots[at++] = each.number % RUN_SLOTS) {
        if (names[at].len != names[0].len || memcmp(names[at].ptr, names[0].ptr, key_end) != 0) break;
        if (!bucket_decode(bytes_of(names[at].ptr + key_end, BUCKET_NAME_BYTES), &each)) break;
        if (run_key(each) != run_key(bucket)) break;
    }
    return at;
}

uint32_t keyspace_merge_buckets(struct keyspace *k, uint32_t replica, const struct bytes *names,
                                const struct entry *entries, uint32_t count, cell_ref *ret_cells)
{
    const struct name_parts first = name_decode(names[0]);
    struct bucket bucket;
    uint8_t slots[RUN_SLOTS];
    if (first.kind != NAME_BUCKET || !bucket_decode(first.field, &bucket) || feed_is_on(k->feed)) return 0;
    count = slots_of_run(&first, bucket, names, count, slots);
    if (count < RUN_MERGE_ENTRIES_MIN && !FORCE(PACK)) return 0;
    const struct key_ref key = key_in_db(first.key, keyspace_hash_key(k, first.key), first.db);
    struct stripe *s = keyspace_stripe(k, key.hash);
    spinlock_take(&s->lock);
    const struct collection *meter = index_find(s, &key);
    const uint32_t run = meter ? collection_find_run(s, meter, bucket) : 0;
    const uint32_t merged = run > 0 ? stripe_merge_packed(s, run, replica, slots, entries, count) : 0;
    if (merged > 0) unsynced_keys_add(&k->unsynced, key.hash);
    spinlock_give(&s->lock);
    for (uint32_t i = 0; i < merged; i++) {
        ret_cells[i] = cell_ref_of(k, s, run_address(run, slots[i]));
        if (!k->has_recovered) note_recovered_time(k, names[i], &entries[i]);
    }
    return merged;
}

void keyspace_locate_entries(struct keyspace *k, uint32_t replica, uint64_t floor, uint64_t top, cell_ref *cells)
{
    for (struct stripe *s = k->stripes; s < k->stripes + k->count; s++) {
        spinlock_take(&s->lock);
        for (uint32_t address = 0; (address = stripe_next_address(s, address)) > 0;) {
            const uint32_t number = stripe_locate(s, address);
            struct counter_room room;
            const uint64_t seq = number > 0 ? stripe_entry(s, number, replica, &room).seq : 0;
            if (seq > floor && seq <= top) cells[seq - floor - 1] = cell_ref_of(k, s, address);
        }
        spinlock_give(&s->lock);
    }
}

/* The version with that seq: the durable entry, whose extras may be in *room, or a before-image. Its seq is 0 if there
 * is none. */
static struct entry find_version(const struct keyspace *k, const struct stripe *s, uint32_t number, uint32_t replica,
                                 uint64_t seq, struct counter_room *room)
{
    const struct entry now = stripe_entry(s, number, replica, room);
    if (now.seq == seq) return now;
    return before_images_get(keyspace_before_images(k, s), number, replica, seq);
}

bool keyspace_put_entry(struct keyspace *k, cell_ref cell, uint32_t replica, uint64_t seq, struct block_writer *block)
{
    REQUIRE(seq > 0);
    struct stripe *s = cell_ref_stripe(k, cell);
    spinlock_take(&s->lock);
    const uint32_t number = stripe_locate(s, (uint32_t)cell);
    struct counter_room room;
    const struct entry entry = number > 0 ? find_version(k, s, number, replica, seq, &room) : (struct entry){ 0 };
    if (entry.seq > 0) {
        struct entry images[BEFORE_IMAGES_MAX];
        struct name_buffer name;
        uint32_t image_count = before_images_find(keyspace_before_images(k, s), number, replica, seq, images);
        block_put_with_images(block, k->replicas, stripe_name(s, number, &name), &entry, images, image_count);
    }
    spinlock_give(&s->lock);
    return entry.seq > 0;
}
