/* SPDX-License-Identifier: Apache-2.0 */
/* Deadlines, the replica thread's side: counters that end by the clock alone, and own shares that go under what others
 * have set. */
#include "crdt/window.h"
#include "keyspace/hash/hash.h"
#include "keyspace/merge/keyspace_replica.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/keyspace_held.h"

bool keyspace_end_due(struct keyspace *k, uint32_t cells_max)
{
    for (uint32_t i = 0; i < k->count && cells_max > 0; i++) {
        struct shard *s = &k->shards[i];
        uint32_t ended;
        do {
            spinlock_take(&s->lock);
            ended = shard_end_due(k, s, cells_max < SLICE_ITEMS ? cells_max : SLICE_ITEMS);
            cells_max -= hash_maintain_due(k, s, cells_max - ended);
            held_weigh(k, s);
            spinlock_give(&s->lock);
            cells_max -= ended;
        } while (ended == SLICE_ITEMS);
    }
    return cells_max == 0;
}

static enum err shard_follow(struct keyspace *k, struct shard *s, uint32_t number)
{
    const uint32_t replica = atomic_load_explicit(&k->own, memory_order_relaxed);
    const struct reader_view by = keyspace_view(k, s);
    if (keyspace_writes_refused(k) != ERR_OK) return ERR_OK; /* a split may be near; keyspace_follow_all comes later */
    if (hash_is_deferred(k, s, number)) return ERR_OK;
    if (hash_maintain(k, s, number, by) == ERR_NOMEM) return ERR_NOMEM;
    struct counter_room room;
    if (!view_find(shard_view(s, number, &room), replica)) return ERR_OK;
    struct seen seen;
    shard_see(k, s, number, by, &seen); /* should a deadline have passed: whoever listens is told */
    if (!seen.exists) return ERR_OK;
    const struct counter_view view = shard_view(s, number, &room);
    struct window w = window_judge(by.replicas, view.shares, view.count, view_ms(by));
    w.later_ms = by.later_ms;
    const uint32_t at = (uint32_t)(view_find(view, replica) - view.shares);
    if (!window_must_follow(&w, view.shares, view.count, at)) return ERR_OK;
    struct own_change own;
    enum err err = shard_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    w = window_judge(by.replicas, own.shares, own.count, view_ms(by)); /* the view may have been a copy */
    w.later_ms = by.later_ms;
    err = window_follow(&w, own.shares, own.count, own.seq_open, &own.has_changed);
    shard_end_own(k, s, number, &own);
    return err;
}

enum err keyspace_follow(struct keyspace *k, cell_ref cell)
{
    struct shard *s = cell_ref_shard(k, cell);
    const uint32_t number = (uint32_t)cell;
    spinlock_take(&s->lock);
    enum err err = shard_follow(k, s, number);
    spinlock_give(&s->lock);
    return err;
}

/* Returns how many it looked at. */
static uint32_t shard_follow_slice(struct keyspace *k, struct shard *s, struct walk *at, uint32_t cells_max,
                                   enum err *err)
{
    uint32_t looked = 0;
    spinlock_take(&s->lock);
    const uint32_t cells = keyspace_ends(k, s)->cap > 0 ? s->cells.used : 0; /* none ever had a deadline */
    for (; *err == ERR_OK && looked < cells_max && at->cell < cells; looked++) {
        *err = shard_follow(k, s, at->cell + 1);
        at->cell += *err == ERR_OK;
    }
    if (at->cell >= cells) *at = (struct walk){ .shard = at->shard + 1 };
    spinlock_give(&s->lock);
    return looked;
}

enum err keyspace_follow_all(struct keyspace *k, struct follow *follow, uint32_t cells_max)
{
    enum err err = ERR_OK;
    while (err == ERR_OK && cells_max > 0 && follow->at.shard < k->count) {
        struct shard *s = &k->shards[follow->at.shard];
        const uint32_t slice = cells_max < SLICE_ITEMS ? cells_max : SLICE_ITEMS;
        const uint32_t looked = shard_follow_slice(k, s, &follow->at, slice, &err);
        cells_max -= looked > 0 ? looked : 1; /* many shards may be empty */
    }
    follow->has_ended = follow->at.shard == k->count;
    return err;
}
