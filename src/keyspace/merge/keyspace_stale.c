/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/keyspace_tidy.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/keyspace_table.h"

void keyspace_mark(struct keyspace *k, uint64_t hash, struct bytes name)
{
    struct shard *s = keyspace_shard(k, hash);
    spinlock_take(&s->lock);
    const uint32_t number = table_find(s, hash, name);
    if (number > 0) shard_cell(s, number)->kind |= CELL_MARKED;
    spinlock_give(&s->lock);
}

/* Everybody has dropped a bare entry that was written after this one, so a seq one above cannot be beyond it. */
static void cell_put_stale(const struct keyspace *k, const struct shard *s, struct cell *c, uint32_t replica,
                           uint64_t upto, struct block_writer *block)
{
    const bool is_marked = c->kind & CELL_MARKED;
    c->kind &= (uint8_t)~CELL_MARKED;
    if (is_marked || cell_is_free(c)) return;
    struct counter_room room;
    const struct entry there = cell_entry(s, c, replica, &room);
    if (there.seq == 0 || there.seq > upto || entry_is_bare(&there)) return;
    struct extras bare = { .add_seq = there.seq, .self_base = { .seq = there.seq + 1 } };
    const struct entry entry = { .seq = there.seq + 1, .extras = &bare };
    block_put(block, k->replicas, cell_name(c), &entry);
}

bool keyspace_put_stale(struct keyspace *k, struct walk *walk, uint32_t cells_max, uint32_t replica, uint64_t upto,
                        struct block_writer *block)
{
    while (cells_max > 0 && walk->shard < k->count) {
        struct shard *s = &k->shards[walk->shard];
        spinlock_take(&s->lock);
        for (uint32_t i = 0; i < SLICE_ITEMS && walk->cell < s->cells.used; i++)
            cell_put_stale(k, s, shard_cell(s, ++walk->cell), replica, upto, block);
        const bool has_ended = walk->cell >= s->cells.used;
        spinlock_give(&s->lock);
        cells_max -= cells_max < SLICE_ITEMS ? cells_max : SLICE_ITEMS;
        if (has_ended) *walk = (struct walk){ .shard = walk->shard + 1 };
    }
    return walk->shard < k->count;
}
