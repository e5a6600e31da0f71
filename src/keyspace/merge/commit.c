/* SPDX-License-Identifier: Apache-2.0 */
/* Commits: encoding and publishing this node's changes. merge.c handles incoming entries.
 *
 * A commit detaches a stripe's dirty list, advances the stripe's commit number and encodes the list, all under one hold
 * of the stripe's lock. So it takes all or none of what a worker writes under that lock. If memory runs out, the stripe
 * keeps the rest of the list for a retry, which includes any change to those counters in between (pending_record.h). */
#include "base/alloc.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/replica.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/cell_prefetch.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/packing.h"
#include "keyspace/store/table.h"

#define BATCH_ITEMS_MIN 16u
/* caps the advance reservation: the bound for an assignment is about 20 times its usual size */
#define RESERVE_BYTES_MAX (1u << 20)

/* The commit that is being encoded. */
struct encoder {
    uint64_t commit, seq_first;
    struct batch *batch;
    struct block_writer *block;
    /* the own history while it has a provisional incarnation; otherwise NULL */
    const struct incarnation_history *provisional;
    uint64_t image_seq_max; /* own entries up to this seq may be needed as before-images */
};

void batch_release(struct batch *b)
{
    mem_free(b->items);
    mem_free(b->blocks);
    *b = (struct batch){ 0 };
}

/* Encoding */

static bool batch_reserve(struct batch *b, uint32_t count)
{
    if (count <= b->cap - b->count) return true;
    const uint64_t needed = greater((uint64_t)b->count + count, BATCH_ITEMS_MIN);
    return mem_reserve(&b->items, &b->cap, needed, sizeof *b->items) == ERR_OK;
}

/* Unlike buffer_reserve, a failure leaves the buffer usable, so that the commit can be retried. */
static bool block_reserve(struct buffer *out, size_t len)
{
    if (out->failed) return false;
    out->failed = buffer_reserve(out, len) == NULL;
    bool has_room = !out->failed;
    out->failed = false;
    return has_room;
}

/* Returns the before-images that version `seq` of the own entry must carry. Stores the durable version as one if it was
 * current when a provisional incarnation began. */
static enum err cell_keep_before_images(struct before_images *store, const struct encoder *encoder, uint32_t cell,
                                        uint32_t own, const struct entry *durable, uint64_t seq,
                                        struct entry ret_images[BEFORE_IMAGES_MAX], uint32_t *ret_count)
{
    struct entry versions[BEFORE_IMAGES_MAX + 1];
    versions[0] = *durable;
    uint32_t count = before_images_find(store, cell, own, seq, versions + 1);
    bool is_new = durable->seq > 0 && (count == 0 || versions[1].seq < durable->seq);
    struct entry *first = is_new ? versions : versions + 1;
    count = before_images_select(first, count + is_new, seq, encoder->provisional);
    if (is_new && count > 0 && first[0].seq == durable->seq) {
        struct before_image row;
        struct entry copy = *durable;
        enum err err = before_images_reserve(store, cell, 1);
        if (err == ERR_OK) err = extras_copy(durable->extras, &copy.extras);
        if (err == ERR_OK) err = before_image_make(cell, own, &copy, &row);
        if (err != ERR_OK) {
            if (copy.extras != durable->extras) extras_free(copy.extras);
            return err;
        }
        before_images_add(store, &row);
    }
    before_images_retain(store, cell, own, first, count);
    REQUIRE(count <= BEFORE_IMAGES_MAX);
    memcpy(ret_images, first, count * sizeof *first);
    *ret_count = count;
    return ERR_OK;
}

/* The advance reservation may be used up, and the entry may have grown since it became dirty. Sealing may give it
 * extras, but does not lengthen its lists. */
static bool cell_reserve(const struct stripe *s, const struct cell *c, const struct entry *images, uint32_t image_count,
                         struct buffer *out)
{
    size_t bytes = cell_sealed_bytes(s, c);
    for (uint32_t i = 0; i < image_count; i++) bytes += block_version_bytes(&images[i]);
    return block_reserve(out, bytes);
}

/* Fast path for a plain entry that needs neither before-images nor memory. Returns false, without a change, for any
 * other. */
static inline bool cell_encode_plain(const struct keyspace *k, const struct stripe *s, const struct cell *c,
                                     uint64_t seq, const struct encoder *encoder, struct entry *ret_entry)
{
    uint64_t durable;
    struct name_buffer room;
    const struct buffer *out = encoder->block->out;
    if (!cell_seal_plain(c, seq, ret_entry, &durable)) return false;
    if (encoder->provisional &&
        ((durable > 0 && durable <= encoder->image_seq_max) || keyspace_before_images(k, s)->live > 0))
        return false;
    const struct bytes name = cell_name(s, c, &room);
    if (out->cap - out->len < block_put_bytes(name, &(struct entry){ .extras = NULL })) return false;
    block_put_plain(encoder->block, name, ret_entry);
    return true;
}

static enum err cell_encode(struct keyspace *k, struct stripe *s, uint32_t number, uint64_t seq,
                            const struct encoder *encoder, struct entry_room *room, struct entry *ret_entry)
{
    struct cell *c = stripe_cell(s, number);
    struct entry images[BEFORE_IMAGES_MAX];
    struct entry_room durable_room;
    struct name_buffer name;
    uint32_t image_count = 0;
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    enum err err = stripe_write_provenance(k, s, number);
    if (err == ERR_OK && encoder->provisional) {
        const struct entry durable = cell_durable(s, c, &durable_room);
        err = cell_keep_before_images(keyspace_before_images(k, s), encoder, number, own, &durable, seq, images,
                                      &image_count);
    }
    if (err == ERR_OK && !cell_reserve(s, c, images, image_count, encoder->block->out)) err = ERR_NOMEM;
    if (err == ERR_OK) err = cell_seal(s, number, seq, room, ret_entry);
    if (err != ERR_OK) return err;
    if (image_count > 0) { /* sealing may have moved the durable version's text */
        const struct entry durable = cell_durable(s, c, &durable_room);
        if (images[0].seq == durable.seq) images[0] = durable;
    }
    if (image_count > 0 && !before_images_are_in_range(ret_entry, images, image_count)) {
        before_images_retain(keyspace_before_images(k, s), number, own, NULL, 0);
        image_count = 0;
    }
    block_put_with_images(encoder->block, k->replicas, cell_name(s, c, &name), ret_entry, images, image_count);
    return ERR_OK;
}

/* After an error the counter remains to be encoded. */
static inline enum err stripe_encode_cell(struct keyspace *k, struct stripe *s, struct cell *c,
                                          struct pending_record *record, const struct encoder *encoder)
{
    struct batch *batch = encoder->batch;
    struct batch_item *item = &batch->items[batch->count];
    const uint64_t seq = encoder->seq_first + batch->count;
    struct entry sealed;
    struct entry_room room;
    if (!cell_encode_plain(k, s, c, seq, encoder, &sealed)) {
        const enum err err = cell_encode(k, s, record->cell, seq, encoder, &room, &sealed);
        if (err != ERR_OK) return err;
    }
    cell_begin_flight(c, record, encoder->commit, &sealed, item);
    item->cell = cell_ref_of(k, s, record->cell);
    batch->count++;
    if (c->kind & dirty_bit(encoder->commit + 1)) s->dirty_count--; /* this commit includes the later change */
    c->kind &= (uint8_t)~CELL_DIRTY;
    return ERR_OK;
}

/* Prefetches the cells' heap memory. Always inline, like cell_prefetch. */
__attribute__((always_inline)) static inline void slice_prefetch(const struct stripe *s, struct cell *const *cells,
                                                                 uint32_t count)
{
    if (!stripe_uses_much_heap(s)) return;
    for (uint32_t i = 0; i < count; i++) cell_prefetch_heap(s, cells[i]);
    for (uint32_t i = 0; i < count; i++) cell_prefetch_extras(cells[i]);
}

/* Encodes the next slice of the taken list, under the lock. */
static enum err stripe_encode_slice(struct keyspace *k, struct stripe *s, const struct encoder *encoder)
{
    struct pending_record *records[SLICE_ITEMS];
    struct cell *cells[SLICE_ITEMS];
    uint32_t count = 0;
    for (uint32_t pending = s->taken; pending > 0 && count < SLICE_ITEMS; count++) {
        records[count] = stripe_pending_record(s, pending);
        cells[count] = stripe_cell(s, records[count]->cell);
        cell_prefetch_to_write(cells[count]);
        pending = records[count]->next[encoder->commit % 2];
    }
    slice_prefetch(s, cells, count);
    for (uint32_t i = 0; i < count; i++) {
        struct cell *c = cells[i];
        enum err err = c->kind & dirty_bit(encoder->commit) ? stripe_encode_cell(k, s, c, records[i], encoder) : ERR_OK;
        if (err != ERR_OK) return err;
        s->taken = records[i]->next[encoder->commit % 2];
        c->kind &= (uint8_t)~listed_bit(encoder->commit);
        if (records[i]->is_in_flight) continue;
        const uint32_t number = records[i]->cell;
        stripe_end_pending(s, c);
        stripe_serialize(s, number);
    }
    return ERR_OK;
}

/* Detaches the stripe's dirty list, unless that belongs to the next commit. Returns its estimated size in a block. */
static size_t stripe_drain(struct keyspace *k, struct stripe *s, const struct encoder *encoder)
{
    size_t bytes = 0;
    const bool is_due = s->dirty > 0 && s->number == encoder->commit;
    REQUIRE(s->dirty == 0 || is_due || s->number == encoder->commit + 1);
    if (is_due) {
        REQUIRE(s->taken == 0);
        /* Each entry may carry its durable version as a before-image, which is about as long as the new one. */
        bytes = encoder->provisional ? 2 * s->dirty_bytes + before_images_block_bytes(keyspace_before_images(k, s))
                                     : s->dirty_bytes;
        k->drained.entries += s->dirty_count;
        s->number = encoder->commit + 1;
        s->taken = s->dirty;
        s->dirty = s->dirty_count = 0;
        s->dirty_bytes = 0;
    }
    if (s->dirty > 0) stripe_report_dirty(k, s); /* the list is the next commit's, so restore the cleared mark */
    return bytes < RESERVE_BYTES_MAX ? bytes : RESERVE_BYTES_MAX;
}

/* Ends a block that is long enough, and begins the next. */
static enum err batch_split_block(struct batch *b, struct block_writer *block)
{
    struct buffer *out = block->out;
    const bool is_long = b->block_bytes_max > 0 && out->len - block->at >= b->block_bytes_max;
    if (!is_long || block->count == 0) return ERR_OK;
    if (mem_reserve(&b->blocks, &b->blocks_cap, b->blocks_count + 1, sizeof *b->blocks) != ERR_OK) return ERR_NOMEM;
    if (!block_reserve(out, 2 * BLOCK_HEADER_BYTES)) return ERR_NOMEM;
    struct block_header header = block->header;
    header.from = block->seq_last;
    header.prev_incarnation_id = header.incarnation_id; /* this incarnation wrote the previous block too */
    block_end(block, block->seq_last);
    b->blocks[b->blocks_count++] = out->len;
    block_begin(block, out, &header);
    return ERR_OK;
}

static enum err stripe_take(struct keyspace *k, struct stripe *s, const struct encoder *encoder)
{
    struct batch *batch = encoder->batch;
    spinlock_take(&s->lock);
    const size_t bytes = stripe_drain(k, s, encoder);
    enum err err = batch_reserve(batch, k->drained.entries - batch->count) ? ERR_OK : ERR_NOMEM;
    if (err == ERR_OK && bytes > 0 && !block_reserve(encoder->block->out, bytes)) err = ERR_NOMEM;
    while (err == ERR_OK && s->taken > 0) {
        err = batch_split_block(batch, encoder->block);
        if (err != ERR_OK) break;
        const uint32_t first = batch->count;
        err = stripe_encode_slice(k, s, encoder);
        if (keyspace_has_pending_receipts(k)) stripe_seal_receipts(k, s, batch, first);
    }
    spinlock_give(&s->lock);
    return err;
}

/* Lists the stripes that may have a dirty list for this commit. Lists that begin later are the next commit's. */
static void stripes_list(struct keyspace *k, uint64_t commit)
{
    k->drained = (struct drained){ .stripes = k->drained.stripes };
    /* In this order: see stripe_begin_list. */
    atomic_store(&k->next, commit + 1);
    atomic_store(&k->dirty, false);
    for (uint32_t word = 0; word < marks_words(k->count); word++) {
        for (uint64_t marks = atomic_exchange(&k->marks[word], 0); marks > 0; marks &= marks - 1) {
            const uint32_t stripe = 64 * word + (uint32_t)__builtin_ctzll(marks);
            __builtin_prefetch(&k->stripes[stripe].lock, 1); /* other cores wrote it last */
            k->drained.stripes[k->drained.count++] = stripe;
        }
    }
}

enum err keyspace_take(struct keyspace *k, uint64_t commit, uint64_t seq_first, struct batch *batch,
                       struct block_writer *block)
{
    struct encoder encoder = { .commit = commit, .seq_first = seq_first, .batch = batch, .block = block };
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    if (own != REPLICA_NONE) encoder.provisional = replicas_history(k->replicas, own);
    if (encoder.provisional && !incarnations_have_provisional(encoder.provisional, 0, UINT64_MAX))
        encoder.provisional = NULL;
    if (encoder.provisional)
        encoder.image_seq_max = encoder.provisional->incarnations[encoder.provisional->count - 1].start;
    struct drained *drained = &k->drained;
    batch->commit = commit;
    if (drained->done == drained->count) stripes_list(k, commit); /* otherwise this is a retry */
    enum err err = ERR_OK;
    while (err == ERR_OK && drained->done < drained->count) {
        err = stripe_take(k, &k->stripes[drained->stripes[drained->done]], &encoder);
        drained->done += err == ERR_OK;
    }
    if (err != ERR_OK) atomic_store(&k->dirty, true);
    REQUIRE(err != ERR_OK || (!block->out->failed && batch->count == drained->entries));
    return err;
}

/* Publishing */

static inline void item_publish(const struct keyspace *k, struct stripe *s, struct cell *c,
                                struct pending_record *record, uint64_t commit, struct batch_item *item)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed), number = (uint32_t)item->cell;
    const struct before_images *images = keyspace_before_images(k, s);
    const struct entry_mark old = cell_publish(s, c, record, commit, item);
    stripe_note_entry(k, own, old, (struct entry_mark){ item->seq, item->is_tombstone });
    if (images->live == 0 || before_images_get(images, number, own, old.seq).seq == 0) item->superseded = old.seq;
    if (cell_run(c) > 0) item->cell = cell_ref_of(k, s, cell_address(c, number));
}

/* Publishes a slice of the leading items that are in one stripe. Returns how many. */
static uint32_t stripe_publish_slice(struct keyspace *k, uint64_t commit, struct batch_item *items, uint32_t count_max)
{
    struct stripe *s = cell_ref_stripe(k, items[0].cell);
    struct cell *cells[SLICE_ITEMS];
    struct pending_record *records[SLICE_ITEMS];
    uint32_t count = 0;
    spinlock_take(&s->lock);
    for (; count < count_max && count < SLICE_ITEMS && cell_ref_stripe(k, items[count].cell) == s; count++) {
        cells[count] = cell_ref_cell(s, items[count].cell);
        cell_prefetch_to_write(cells[count]);
    }
    for (uint32_t i = 0; i < count; i++) {
        REQUIRE(cells[i]->pending);
        records[i] = stripe_pending_record(s, cells[i]->pending);
        __builtin_prefetch(records[i], 1);
    }
    if (stripe_uses_much_heap(s)) {
        for (uint32_t i = 0; i < count; i++) cell_prefetch_published(cells[i], records[i]);
    }
    for (uint32_t i = 0; i < count && k->unsynced.expected > 0; i++)
        unsynced_keys_add(&k->unsynced, stripe_cell_hash(s, cells[i]));
    for (uint32_t i = 0; i < count; i++) item_publish(k, s, cells[i], records[i], commit, &items[i]);
    stripe_compact_arena(k, s);
    stripe_pack_due(s, count);
    spinlock_give(&s->lock);
    return count;
}

void keyspace_publish(struct keyspace *k, struct batch *batch)
{
    uint32_t at = 0;
    if (batch->count > 0)
        atomic_store_explicit(&k->published_seq, batch->items[batch->count - 1].seq, memory_order_relaxed);
    while (at < batch->count) at += stripe_publish_slice(k, batch->commit, batch->items + at, batch->count - at);
    memory_usage_note_published(k, batch->commit);
}
