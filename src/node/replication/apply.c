/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/apply.h"

#include "base/force.h"
#include "keyspace/replica.h"
#include "node/context.h"

/* Limits a vote to the incarnations up to the block's end, since the local history may already have a later one. */
static uint64_t capped_vote(const struct block_header *header, uint64_t below)
{
    return lesser(below, header->to);
}

/* Adopts the header's votes with the entries, since those of a finalized incarnation come without before-images. */
static void adopt_votes(struct node *n, const struct incoming *item)
{
    incarnations_set_voted(replicas_history(n->replicas, item->replica),
                           capped_vote(&item->header, item->header.voted));
    history_finalize(n, item->replica, capped_vote(&item->header, item->header.finalized));
}

void apply_synced(struct node *n, const struct incoming *item)
{
    const struct block_header *header = &item->header;
    if (!item->raised_known) return;
    incarnations_set_durable(replicas_history(n->replicas, item->replica), capped_vote(header, header->finalized),
                             capped_vote(header, header->voted));
}

/* A batch of decoded entries, whose counters are prefetched together. Only the last may have before-images, which are
 * still in the reader. */
#define BATCH_ENTRIES PREFETCH_COUNT_MAX
struct entry_batch {
    struct bytes names[BATCH_ENTRIES];
    uint64_t hashes[BATCH_ENTRIES];
    cell_ref cells[BATCH_ENTRIES]; /* a guess until the entry is merged */
    struct entry entries[BATCH_ENTRIES];
    uint32_t count;
};

/* Returns the last result of block_next. */
static enum err entry_batch_read(struct entry_batch *batch, struct node *n, struct block_reader *reader)
{
    enum err err = ERR_OK;
    batch->count = 0;
    while (batch->count < BATCH_ENTRIES && (batch->count == 0 || reader->image_count == 0)) {
        err = block_next(reader, n->replicas, &batch->names[batch->count], &batch->entries[batch->count]);
        if (err != ERR_OK) break;
        batch->hashes[batch->count] = keyspace_hash(n->keyspace, batch->names[batch->count]);
        batch->count++;
    }
    keyspace_prefetch(n->keyspace, batch->hashes, batch->count, batch->cells);
    return err;
}

static void entry_batch_release(struct entry_batch *batch)
{
    for (uint32_t i = 0; i < batch->count; i++)
        if (batch->entries[i].extras) extras_free(batch->entries[i].extras);
}

static enum err entry_batch_merge(struct entry_batch *batch, uint32_t which, struct node *n, uint32_t replica,
                                  const struct block_reader *reader)
{
    struct entry *entry = &batch->entries[which], images[BEFORE_IMAGES_MAX];
    uint32_t image_count = 0;
    const bool has_images = which + 1 == batch->count && reader->image_count > 0;
    enum err err = has_images ? block_before_images(reader, n->replicas, images, &image_count) : ERR_OK;
    if (err != ERR_OK) return err;
    /* The sender may not have known yet that an incarnation is finalized. During recovery the local history is
     * incomplete, so all are kept (history_finalize). */
    uint32_t kept = image_count;
    if (n->started && has_images)
        kept = before_images_select(images, image_count, entry->seq, replicas_history(n->replicas, replica));
    while (image_count > kept) extras_free(images[--image_count].extras);
    err = keyspace_merge_with_images(n->keyspace, replica, batch->hashes[which], batch->names[which], entry, images,
                                     image_count, &batch->cells[which]);
    if (err == ERR_OK) return ERR_OK;
    for (uint32_t i = 0; i < image_count; i++) extras_free(images[i].extras);
    return err;
}

/* Returns how many entries from this one on it has merged. */
static uint32_t entry_batch_merge_buckets(struct entry_batch *batch, uint32_t first, struct node *n, uint32_t replica,
                                          const struct block_reader *reader)
{
    const uint32_t end = batch->count - (reader->image_count > 0);
    const bool may_share_key =
        first + 1 < end && (batch->hashes[first] ^ batch->hashes[first + 1]) <= HASH_BITS_IN_STRIPE;
    if (!may_share_key) return 0;
    return keyspace_merge_buckets(n->keyspace, replica, batch->names + first, batch->entries + first, end - first,
                                  batch->cells + first);
}

/* Adds the entries to `backlog`, unless that is NULL. */
static enum err merge_all(struct node *n, uint32_t replica, struct block_reader *reader, struct backlog *backlog)
{
    struct entry_batch batch;
    enum err read = ERR_OK, err = ERR_OK;
    while (read == ERR_OK && err == ERR_OK) {
        read = entry_batch_read(&batch, n, reader);
        for (uint32_t i = 0, merged = 0; i < batch.count && err == ERR_OK; i++) {
            const uint64_t seq = batch.entries[i].seq;
            if (i >= merged) merged = i + entry_batch_merge_buckets(&batch, i, n, replica, reader);
            if (i >= merged) err = entry_batch_merge(&batch, i, n, replica, reader);
            if (err == ERR_OK && backlog && seq > backlog->top) backlog_add(backlog, seq, batch.cells[i]);
        }
        entry_batch_release(&batch);
    }
    return err == ERR_OK && read != ERR_STALE ? read : err;
}

/* The backlog does not cover entries that arrived out of order. */
static void forget_backlog_if_changed(struct node *n, uint32_t replica, uint64_t fingerprint_before)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    if (version->fingerprint == fingerprint_before) return;
    struct backlog *backlog = &sync_of(n, replica)->backlog;
    backlog_clear(backlog, version->known);
}

enum err apply_block(struct node *n, struct incoming *item)
{
    struct block_reader reader;
    const struct block_header *header = &item->header;
    const struct replica_version *version = replicas_version(n->replicas, item->replica);
    const uint64_t fingerprint_before = version->fingerprint;
    const bool advances = header->kind == BLOCK_DELTA && header->from <= version->known && header->to > version->known;
    struct backlog *backlog = n->started ? &sync_of(n, item->replica)->backlog : NULL;
    /* A repair (pull.c) may bring entries that an earlier block of the same range omitted, and the block may cover
     * unclaimed entries. Neither fits the backlog's order. */
    const bool is_late = advances && backlog && (header->from < backlog->top || header->from < version->unclaimed);
    enum err err = block_open(&reader, bytes_of(item->bytes->ptr, item->bytes->len));
    REQUIRE(err == ERR_OK || !n->started); /* it was validated on arrival */
    if (err != ERR_OK) return err;
    if (advances) err = history_note_block(n, item, 0);
    if (err != ERR_OK) return err;
    err = merge_all(n, item->replica, &reader, advances && !is_late ? backlog : NULL);
    if (err != ERR_OK) return err;
    if (advances) replicas_raise_known(n->replicas, item->replica, header->to, header->incarnation_id);
    item->raised_known = advances;
    if (advances) adopt_votes(n, item);
    if (is_late) backlog_clear(backlog, header->to);
    if (backlog && advances) backlog_raise(backlog, header->to);
    if (backlog && !advances) replicas_begin_filling(n->replicas, item->replica);
    if (backlog && !advances) forget_backlog_if_changed(n, item->replica, fingerprint_before);
    WORK(MERGE, header->count);
    if (n->started) stats_add(n->stats, STAT_peer_entries_in, header->count);
    if (header->kind == BLOCK_DELTA && header->to <= version->known) checkpoint_block_merged(n, item);
    return ERR_OK;
}

enum err apply_salvaged(struct node *n, struct incoming *item)
{
    const struct replica_version *version = replicas_version(n->replicas, item->replica);
    if (item->header.from <= version->known) return apply_block(n, item);
    enum err err = history_note_block(n, item, 0);
    if (item->header.to > version->unclaimed) replicas_set_unclaimed(n->replicas, item->replica, item->header.to);
    if (err == ERR_OK) err = apply_block(n, item);
    if (err == ERR_OK) adopt_votes(n, item);
    return err;
}
