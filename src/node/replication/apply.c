/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/apply.h"

#include "keyspace/replica.h"
#include "node/context.h"

/* Of the boots that wrote what is in the block or before it: the next may have begun here already. */
static uint64_t said_of(const struct block_header *head, uint64_t below)
{
    return below < head->to ? below : head->to;
}

/* What the block's writer held for settled holds here too, with the entries: those of a firm boot come alone. */
static void note_settled(struct node *n, const struct incoming *item)
{
    incarnations_set_voted(replicas_history(n->replicas, item->replica), said_of(&item->head, item->head.voted));
    history_finalize(n, item->replica, said_of(&item->head, item->head.finalized));
}

void apply_synced(struct node *n, const struct incoming *item)
{
    const struct block_header *head = &item->head;
    if (!item->claims) return;
    incarnations_set_durable(replicas_history(n->replicas, item->replica), said_of(head, head->finalized),
                             said_of(head, head->voted));
}

/* Entries that were read ahead, so that their counters come from memory side by side. Only the last may have older
 * versions, which the reader has. */
#define AHEAD_ENTRIES PREFETCH_COUNT_MAX
struct ahead {
    struct bytes names[AHEAD_ENTRIES];
    uint64_t hashes[AHEAD_ENTRIES];
    cell_ref cells[AHEAD_ENTRIES]; /* a guess, until it is joined */
    struct entry entries[AHEAD_ENTRIES];
    uint32_t count;
};

/* Why there are no more: as block_next. */
static enum err ahead_read(struct ahead *a, struct node *n, struct block_reader *reader)
{
    enum err err = ERR_OK;
    a->count = 0;
    while (a->count < AHEAD_ENTRIES && (a->count == 0 || reader->image_count == 0)) {
        err = block_next(reader, n->replicas, &a->names[a->count], &a->entries[a->count]);
        if (err != ERR_OK) break;
        a->hashes[a->count] = keyspace_hash(n->keyspace, a->names[a->count]);
        a->count++;
    }
    keyspace_prefetch(n->keyspace, a->hashes, a->count, a->cells);
    return err;
}

static void ahead_release(struct ahead *a)
{
    for (uint32_t i = 0; i < a->count; i++)
        if (a->entries[i].extras) extras_free(a->entries[i].extras);
}

static enum err ahead_join(struct ahead *a, uint32_t which, struct node *n, uint32_t replica,
                           const struct block_reader *reader)
{
    struct entry *entry = &a->entries[which], older[BEFORE_IMAGES_MAX];
    uint32_t image_count = 0;
    const bool has_older = which + 1 == a->count && reader->image_count > 0;
    enum err err = has_older ? block_before_images(reader, n->replicas, older, &image_count) : ERR_OK;
    if (err != ERR_OK) return err;
    /* Whoever sent them may not have known yet that a boot is firm. At recovery not all are known here
     * (history_finalize). */
    uint32_t kept = image_count;
    if (n->started && has_older)
        kept = before_images_select(older, image_count, entry->seq, replicas_history(n->replicas, replica));
    while (image_count > kept) extras_free(older[--image_count].extras);
    err = keyspace_merge_with_images(n->keyspace, replica, a->hashes[which], a->names[which], entry, older, image_count,
                                     &a->cells[which]);
    if (err == ERR_OK) return ERR_OK;
    for (uint32_t i = 0; i < image_count; i++) extras_free(older[i].extras);
    return err;
}

/* recent: where to note them; or NULL. */
static enum err join_all(struct node *n, uint32_t replica, struct block_reader *reader, struct recent *recent)
{
    struct ahead ahead;
    enum err read = ERR_OK, err = ERR_OK;
    while (read == ERR_OK && err == ERR_OK) {
        read = ahead_read(&ahead, n, reader);
        for (uint32_t i = 0; i < ahead.count && err == ERR_OK; i++) {
            const uint64_t seq = ahead.entries[i].seq;
            err = ahead_join(&ahead, i, n, replica, reader);
            if (err == ERR_OK && recent && seq > recent->top) recent_add(recent, seq, ahead.cells[i]);
        }
        ahead_release(&ahead);
    }
    return err == ERR_OK && read != ERR_STALE ? read : err;
}

/* What came beyond the usual order is not among the recent places. */
static void forget_backlog_if_changed(struct node *n, uint32_t replica, uint64_t print_before)
{
    const struct replica_version *known = replicas_version(n->replicas, replica);
    if (known->fingerprint == print_before) return;
    struct recent *recent = &sync_of(n, replica)->recent;
    recent_forget(recent, known->known);
}

/* Also used at recovery. */
enum err apply_block(struct node *n, struct incoming *item)
{
    struct block_reader reader;
    const struct block_header *head = &item->head;
    const struct replica_version *known = replicas_version(n->replicas, item->replica);
    const uint64_t print_before = known->fingerprint;
    const bool claims = head->kind == BLOCK_DELTA && head->from <= known->known && head->to > known->known;
    struct recent *recent = n->started ? &sync_of(n, item->replica)->recent : NULL;
    /* It may bring what another left out of the same part (chase.c, mend), which has no place behind the others; or
     * claim what was here before it. */
    const bool is_late = claims && recent && (head->from < recent->top || head->from < known->unclaimed);
    enum err err = block_open(&reader, bytes_of(item->bytes->ptr, item->bytes->len));
    REQUIRE(err == ERR_OK || !n->started); /* it was checked when it came in */
    if (err != ERR_OK) return err;
    if (claims) err = history_note_block(n, item, 0);
    if (err != ERR_OK) return err;
    err = join_all(n, item->replica, &reader, claims && !is_late ? recent : NULL);
    if (err != ERR_OK) return err;
    if (claims) replicas_raise_known(n->replicas, item->replica, head->to, head->incarnation_id);
    item->claims = claims;
    if (claims) note_settled(n, item);
    if (is_late) recent_forget(recent, head->to);
    if (recent && claims) recent_raise(recent, head->to);
    if (recent && !claims) replicas_note_filling(n->replicas, item->replica, false);
    if (recent && !claims) forget_backlog_if_changed(n, item->replica, print_before);
    if (n->started) stats_add(n->stats, STAT_peer_entries_in, head->count);
    if (claims) checkpoint_block_merged(n, item);
    return ERR_OK;
}

enum err apply_salvaged(struct node *n, struct incoming *item)
{
    const struct replica_version *known = replicas_version(n->replicas, item->replica);
    if (item->head.from <= known->known) return apply_block(n, item);
    enum err err = history_note_block(n, item, 0);
    if (item->head.to > known->unclaimed) replicas_set_unclaimed(n->replicas, item->replica, item->head.to);
    if (err == ERR_OK) err = apply_block(n, item);
    if (err == ERR_OK) note_settled(n, item);
    return err;
}
