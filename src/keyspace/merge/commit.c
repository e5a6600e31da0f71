/* SPDX-License-Identifier: Apache-2.0 */
/* Commits: what this node has changed goes out. merge.c has what comes in.
 *
 * A commit takes a shard's dirty list with one short hold of the lock, which also raises the shard's number; the list
 * is then encoded in slices. What workers change in between is in the taken commit already, if that
 * has the counter. Their replies wait for the next one, which passes the counter over if that was all
 * (cell.h). When memory runs out in the middle, the shards keep the rest for another call. */
#include "base/alloc.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/replica.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/memory_usage.h"

#define BATCH_ITEMS_MIN 16u
#define RESERVE_BYTES_MAX (1u << 20) /* in advance: the bound on an assignment is about 20 times its usual size */

/* Where entries go, and what they are numbered by. */
struct taking {
    uint64_t commit, seq_first;
    struct batch *batch;
    struct block_writer *block;
    const struct trail *loose; /* the own trail while a boot of it is loose; else NULL */
    uint64_t stood;            /* own entries up to this seq may have stood when such a boot began */
};

void batch_release(struct batch *b)
{
    for (uint32_t i = 0; i < b->count; i++) extras_free(b->items[i].entry.extras);
    mem_free(b->items);
    mem_free(b->blocks);
    *b = (struct batch){ 0 };
}

/* Taking */

static bool batch_reserve(struct batch *b, uint32_t count)
{
    if (count <= b->cap - b->count) return true;
    uint64_t cap = b->cap > 0 ? b->cap : BATCH_ITEMS_MIN;
    while (cap < (uint64_t)b->count + count) cap *= 2;
    if (cap > UINT32_MAX) return false;
    struct batch_item *items = mem_resize(b->items, cap * sizeof *items);
    if (!items) return false;
    b->items = items;
    b->cap = (uint32_t)cap;
    return true;
}

/* Unlike buffer_reserve a failure leaves the buffer usable: nothing that was to be written is lost. */
static bool block_reserve(struct buffer *out, size_t len)
{
    if (out->failed) return false;
    out->failed = buffer_reserve(out, len) == NULL;
    bool has_room = !out->failed;
    out->failed = false;
    return has_room;
}

/* What the cell's own entry is to carry along when this seq supersedes it; the durable one is kept from now on if it
 * stood when a loose boot began. */
static enum err cell_keep_older(struct older *o, const struct taking *taking, uint32_t cell, uint32_t own,
                                const struct entry *durable, uint64_t seq, struct entry ret_older[BLOCK_OLDER_MAX],
                                uint32_t *ret_count)
{
    struct entry versions[BLOCK_OLDER_MAX + 1];
    versions[0] = *durable;
    uint32_t count = older_find(o, cell, own, seq, versions + 1);
    bool is_new = durable->seq > 0 && (count == 0 || versions[1].seq < durable->seq);
    struct entry *first = is_new ? versions : versions + 1;
    count = older_select(first, count + is_new, seq, taking->loose);
    if (is_new && count > 0 && first[0].seq == durable->seq) {
        struct older_row row;
        struct entry copy = *durable;
        enum err err = older_reserve(o, cell, 1);
        if (err == ERR_OK) err = extras_copy(durable->extras, &copy.extras);
        if (err == ERR_OK) err = older_make(cell, own, &copy, &row);
        if (err != ERR_OK) {
            if (copy.extras != durable->extras) extras_free(copy.extras);
            return err;
        }
        older_add(o, &row);
    }
    older_retain(o, cell, own, first, count);
    REQUIRE(count <= BLOCK_OLDER_MAX);
    memcpy(ret_older, first, count * sizeof *first);
    *ret_count = count;
    return ERR_OK;
}

/* The room made in advance may be used up, and the entry may have grown since it came on the list. Sealing may give it
 * extras, though no longer lists. */
static bool cell_reserve(const struct shard *s, const struct cell *c, const struct entry *older, uint32_t older_count,
                         struct buffer *out)
{
    size_t bytes = cell_sealed_bytes(s, c);
    for (uint32_t i = 0; i < older_count; i++) bytes += block_older_bytes(&older[i]);
    return block_reserve(out, bytes);
}

/* The short way, for a plain entry that carries no older version along and needs no memory. False: it is another, and
 * nothing was done. */
static inline bool cell_encode_plain(const struct keyspace *k, const struct shard *s, const struct cell *c,
                                     uint64_t seq, const struct taking *taking, struct entry *ret_entry)
{
    uint64_t durable;
    struct name_buffer room;
    const struct buffer *out = taking->block->out;
    if (!cell_seal_plain(s, c, seq, ret_entry, &durable)) return false;
    if (taking->loose && ((durable > 0 && durable <= taking->stood) || keyspace_older(k, s)->live > 0)) return false;
    const struct bytes name = cell_name(s, c, &room);
    if (out->cap - out->len < block_put_bytes(name, &(struct entry){ .extras = NULL })) return false;
    block_put_plain(taking->block, name, ret_entry);
    return true;
}

static enum err cell_encode(struct keyspace *k, struct shard *s, uint32_t number, uint64_t seq,
                            const struct taking *taking, struct entry *ret_entry)
{
    struct cell *c = shard_cell(s, number);
    struct entry older[BLOCK_OLDER_MAX];
    struct extras room;
    struct name_buffer name;
    uint32_t older_count = 0;
    enum err err = shard_write_steps(k, s, number);
    if (err == ERR_OK && taking->loose) {
        const struct entry durable = cell_durable(s, c, &room);
        const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
        err = cell_keep_older(keyspace_older(k, s), taking, number, own, &durable, seq, older, &older_count);
    }
    if (err == ERR_OK && !cell_reserve(s, c, older, older_count, taking->block->out)) err = ERR_NOMEM;
    if (err == ERR_OK) err = cell_seal(s, number, seq, ret_entry);
    if (err != ERR_OK) return err;
    block_put_older(taking->block, k->replicas, cell_name(s, c, &name), ret_entry, older, older_count);
    return ERR_OK;
}

/* After an error the counter is still to be encoded. */
static inline enum err shard_encode_cell(struct keyspace *k, struct shard *s, struct cell *c,
                                         struct open_record *record, const struct taking *taking)
{
    struct batch *batch = taking->batch;
    struct batch_item *item = &batch->items[batch->count];
    const uint64_t seq = taking->seq_first + batch->count;
    if (!cell_encode_plain(k, s, c, seq, taking, &item->entry)) {
        const enum err err = cell_encode(k, s, record->cell, seq, taking, &item->entry);
        if (err != ERR_OK) return err;
    }
    item->cell = cell_ref_of(k, s, record->cell);
    item->superseded = 0;
    batch->count++;
    record->commit = (uint32_t)taking->commit;
    record->seq = (uint32_t)seq;
    record->in_flight++;
    if (c->kind & dirty_bit(taking->commit + 1)) s->dirty_count--; /* that change has come along */
    c->kind &= (uint8_t)~CELL_DIRTY;
    return ERR_OK;
}

/* What the cells point to. Always inline, like cell_prefetch. */
__attribute__((always_inline)) static inline void slice_prefetch(const struct shard *s, struct cell *const *cells,
                                                                 uint32_t count)
{
    if (!shard_points_much(s)) return;
    for (uint32_t i = 0; i < count; i++) cell_prefetch_heap(s, cells[i]);
    for (uint32_t i = 0; i < count; i++) cell_prefetch_extras(cells[i]);
}

/* Encodes the head of the taken list, under the lock. */
static enum err shard_encode_slice(struct keyspace *k, struct shard *s, const struct taking *taking)
{
    struct open_record *records[SLICE_ITEMS];
    struct cell *cells[SLICE_ITEMS];
    uint32_t count = 0;
    for (uint32_t open = s->taken; open > 0 && count < SLICE_ITEMS; count++) {
        records[count] = shard_open_record(s, open);
        cells[count] = shard_cell(s, records[count]->cell);
        cell_prefetch_to_write(cells[count]);
        open = records[count]->next[taking->commit % 2];
    }
    slice_prefetch(s, cells, count);
    for (uint32_t i = 0; i < count; i++) {
        struct cell *c = cells[i];
        enum err err = c->kind & dirty_bit(taking->commit) ? shard_encode_cell(k, s, c, records[i], taking) : ERR_OK;
        if (err != ERR_OK) return err;
        s->taken = records[i]->next[taking->commit % 2];
        c->kind &= (uint8_t)~listed_bit(taking->commit);
        if (records[i]->in_flight > 0) continue;
        const uint32_t number = records[i]->cell;
        shard_settle(s, c);
        shard_fold(k, s, number);
    }
    return ERR_OK;
}

/* Takes the shard's dirty list, unless that belongs to the next commit. */
static void shard_drain(struct keyspace *k, uint32_t shard, const struct taking *taking)
{
    struct shard *s = &k->shards[shard];
    spinlock_take(&s->lock);
    const bool is_due = s->dirty > 0 && s->number == taking->commit;
    REQUIRE(s->dirty == 0 || is_due || s->number == taking->commit + 1);
    if (is_due) {
        REQUIRE(s->taken == 0);
        /* Of each entry the version that is durable may go along, which is hardly longer than the new one. */
        k->drained.bytes +=
            taking->loose ? 2 * s->dirty_bytes + older_block_bytes(keyspace_older(k, s)) : s->dirty_bytes;
        k->drained.entries += s->dirty_count;
        k->drained.shards[k->drained.count++] = shard;
        s->number = taking->commit + 1;
        s->taken = s->dirty;
        s->dirty = s->dirty_count = 0;
        s->dirty_bytes = 0;
    }
    if (s->dirty > 0) shard_report_dirty(k, s); /* the mark is gone, and the list is the next commit's */
    spinlock_give(&s->lock);
}

/* Ends a block that is long enough, and begins the next. */
static enum err batch_cut_block(struct batch *b, struct block_writer *block)
{
    struct buffer *out = block->out;
    const bool is_long = b->block_bytes_max > 0 && out->len - block->at >= b->block_bytes_max;
    if (!is_long || block->count == 0) return ERR_OK;
    if (b->blocks_count == b->blocks_cap) {
        uint32_t cap = b->blocks_cap > 0 ? 2 * b->blocks_cap : 4;
        size_t *blocks = mem_resize(b->blocks, cap * sizeof *blocks);
        if (!blocks) return ERR_NOMEM;
        b->blocks = blocks;
        b->blocks_cap = cap;
    }
    if (!block_reserve(out, 2 * BLOCK_HEAD_BYTES)) return ERR_NOMEM;
    struct block_head head = block->head;
    head.from = block->seq_last;
    head.base = head.nonce; /* this very boot wrote up to there */
    block_end(block, block->seq_last);
    b->blocks[b->blocks_count++] = out->len;
    block_begin(block, out, &head);
    return ERR_OK;
}

static enum err shard_take(struct keyspace *k, uint32_t shard, const struct taking *taking)
{
    struct shard *s = &k->shards[shard];
    enum err err = ERR_OK;
    while (err == ERR_OK && s->taken > 0) { /* which nobody else changes now */
        err = batch_cut_block(taking->batch, taking->block);
        if (err != ERR_OK) break;
        spinlock_take(&s->lock);
        const uint32_t first = taking->batch->count;
        err = shard_encode_slice(k, s, taking);
        if (keyspace_has_pending_receipts(k)) shard_seal_receipts(k, s, taking->batch, first);
        spinlock_give(&s->lock);
    }
    return err;
}

/* Drains all lists that are this commit's. */
static void shards_drain(struct keyspace *k, const struct taking *taking)
{
    k->drained = (struct drained){ .shards = k->drained.shards };
    /* In this order: see shard_begin_list. */
    atomic_store(&k->next, taking->commit + 1);
    atomic_store(&k->dirty, false);
    for (uint32_t word = 0; word < marks_words(k->count); word++) {
        uint64_t marks = atomic_exchange(&k->marks[word], 0);
        for (uint64_t ahead = marks; ahead > 0; ahead &= ahead - 1) { /* other cores had them last */
            const uint32_t shard = 64 * word + (uint32_t)__builtin_ctzll(ahead);
            __builtin_prefetch(&k->shards[shard].lock, 1);
        }
        for (; marks > 0; marks &= marks - 1) shard_drain(k, 64 * word + (uint32_t)__builtin_ctzll(marks), taking);
    }
}

enum err keyspace_take(struct keyspace *k, uint64_t commit, uint64_t seq_first, struct batch *batch,
                       struct block_writer *block)
{
    struct taking taking = { .commit = commit, .seq_first = seq_first, .batch = batch, .block = block };
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    if (own != REPLICA_NONE) taking.loose = replicas_trail(k->replicas, own);
    if (taking.loose && !trail_is_loose(taking.loose, 0, UINT64_MAX)) taking.loose = NULL;
    if (taking.loose) taking.stood = taking.loose->boots[taking.loose->count - 1].start;
    struct drained *drained = &k->drained;
    batch->commit = commit;
    if (drained->done == drained->count) shards_drain(k, &taking); /* else an earlier call has left some */
    enum err err = batch_reserve(batch, drained->entries - batch->count) ? ERR_OK : ERR_NOMEM;
    const size_t bytes = drained->bytes < RESERVE_BYTES_MAX ? drained->bytes : RESERVE_BYTES_MAX;
    if (err == ERR_OK && bytes > 0 && !block_reserve(block->out, bytes)) err = ERR_NOMEM;
    while (err == ERR_OK && drained->done < drained->count) {
        err = shard_take(k, drained->shards[drained->done], &taking);
        drained->done += err == ERR_OK;
    }
    if (err != ERR_OK) atomic_store(&k->dirty, true);
    REQUIRE(err != ERR_OK || (!block->out->failed && batch->count == drained->entries));
    return err;
}

/* Publishing */

/* The short way, as in taking it. */
static inline bool item_publish_plain(const struct keyspace *k, const struct shard *s, struct cell *c,
                                      struct open_record *record, struct batch_item *item)
{
    if (item->entry.extras || !cell_publish_plain(s, c, record, &item->entry, &item->superseded)) return false;
    replicas_note_entry(k->replicas, atomic_load_explicit(&k->own, memory_order_relaxed), item->superseded,
                        item->entry.seq);
    return true;
}

static void item_publish(const struct keyspace *k, struct shard *s, struct cell *c, struct open_record *record,
                         struct batch_item *item)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    const struct entry *entry = &item->entry;
    shard_tell_own(k, s, (uint32_t)item->cell, entry);
    const bool is_tombstone = entry_is_bare(entry);
    const struct replaced old = cell_publish(s, c, record, entry);
    replicas_note_entry(k->replicas, own, old.seq, entry->seq);
    if (old.is_tombstone) replicas_note_bare(k->replicas, own, old.seq);
    if (is_tombstone) replicas_note_bare(k->replicas, own, entry->seq);
    const bool is_kept = older_version(keyspace_older(k, s), (uint32_t)item->cell, own, old.seq).seq > 0;
    if (!is_kept) item->superseded = old.seq;
    item->entry.extras = NULL; /* cell_publish took them over */
}

/* Items of one shard, from the first on. Returns how many. */
static uint32_t shard_publish_slice(const struct keyspace *k, struct batch_item *items, uint32_t count_max)
{
    struct shard *s = cell_ref_shard(k, items[0].cell);
    struct cell *cells[SLICE_ITEMS];
    struct open_record *records[SLICE_ITEMS];
    uint32_t count = 0;
    spinlock_take(&s->lock);
    for (; count < count_max && count < SLICE_ITEMS && cell_ref_shard(k, items[count].cell) == s; count++) {
        cells[count] = cell_ref_cell(s, items[count].cell);
        cell_prefetch_to_write(cells[count]);
    }
    for (uint32_t i = 0; i < count; i++) {
        REQUIRE(cells[i]->open);
        records[i] = shard_open_record(s, cells[i]->open);
        __builtin_prefetch(records[i], 1);
        if (items[i].entry.extras) memory_prefetch(items[i].entry.extras, sizeof(struct extras));
    }
    slice_prefetch(s, cells, count);
    const bool is_plain = shard_is_plain(k, s);
    for (uint32_t i = 0; i < count; i++) {
        struct cell *c = cells[i];
        REQUIRE(records[i]->in_flight > 0);
        records[i]->in_flight--;
        const bool is_done = is_plain && item_publish_plain(k, s, c, records[i], &items[i]);
        if (!is_done) item_publish(k, s, c, records[i], &items[i]);
        shard_settle(s, c);
        if (!is_done) shard_fold(k, s, (uint32_t)items[i].cell);
    }
    shard_arrange(k, s);
    spinlock_give(&s->lock);
    return count;
}

void keyspace_publish(struct keyspace *k, struct batch *batch)
{
    uint32_t at = 0;
    if (batch->count > 0)
        atomic_store_explicit(&k->given, batch->items[batch->count - 1].entry.seq, memory_order_relaxed);
    while (at < batch->count) at += shard_publish_slice(k, batch->items + at, batch->count - at);
    held_note_published(k, batch->commit);
}
