/* SPDX-License-Identifier: Apache-2.0 */
/* Deadlines, the replica thread's side: counters that end by the clock alone, and own shares that go under what others
 * have set. */
#include "keyspace/merge/keyspace_follow.h"

#include "crdt/fallback.h"
#include "keyspace/hash/hash.h"
#include "keyspace/merge/keyspace_replica.h"
#include "keyspace/merge/keyspace_steps.h"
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

static uint32_t own_replica(const struct keyspace *k)
{
    return atomic_load_explicit(&k->own, memory_order_relaxed);
}

static enum err adopt_latest(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                             bool may_defer)
{
    struct counter_room room;
    if (!view_find(shard_view(s, number, &room), own_replica(k))) return ERR_OK;
    struct seen seen;
    shard_see(k, s, number, by, &seen); /* should a deadline have passed: whoever listens is told */
    if (!seen.exists) return ERR_OK;
    const struct counter_view view = shard_view(s, number, &room);
    struct window w = window_judge(by.replicas, view.shares, view.count, view_ms(by));
    w.later_ms = by.later_ms;
    const struct share *share = view_find(view, own_replica(k));
    if (may_defer && window_may_defer(&w, share)) return ERR_OK;
    if (!window_must_follow(&w, view.shares, view.count, (uint32_t)(share - view.shares))) return ERR_OK;
    struct own_change own;
    enum err err = shard_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    w = window_judge(by.replicas, own.shares, own.count, view_ms(by)); /* the view may have been a copy */
    w.later_ms = by.later_ms;
    err = window_follow(&w, own.shares, own.count, own.seq_open, &own.has_changed);
    shard_end_own(k, s, number, &own);
    return err;
}

enum err shard_follow(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by)
{
    if (keyspace_writes_refused(k) != ERR_OK) return ERR_OK; /* a split may be near; keyspace_follow_all comes later */
    if (hash_is_deferred(k, s, number)) return ERR_OK;
    if (hash_maintain(k, s, number, by) == ERR_NOMEM) return ERR_NOMEM;
    return adopt_latest(k, s, number, by, true);
}

struct planning {
    struct reader_view by;
    uint32_t own;
    struct late_expiry expiry;
    struct fallback_plan plan;
};

static enum err plan_fallback(void *context, struct counter_view view)
{
    struct planning *p = context;
    const struct window w = window_judge(p->by.replicas, view.shares, view.count, view_ms(p->by));
    p->plan = fallback_decide(&w, view.shares, view.count, p->own, &p->expiry);
    return ERR_OK;
}

static enum err fall_back(struct keyspace *k, struct shard *s, uint32_t number, struct planning *p)
{
    struct seen seen;
    shard_see(k, s, number, p->by, &seen);
    if (!seen.exists) return ERR_OK;
    p->expiry.predates_hash = hash_is_newer(k, s, number, p->expiry.stamp);
    enum err err = cell_read_current(k, s, shard_cell(s, number), plan_fallback, p);
    if (err == ERR_OK && p->plan.ends_counter) err = hash_fall_back(k, s, number, p->by, &p->expiry);
    if (err != ERR_OK || (!p->plan.sets_deadline && !p->plan.sets_dependent)) return err;
    struct own_change own;
    err = shard_begin_own(k, s, number, p->by, &own);
    if (err != ERR_OK) return err;
    if (p->plan.sets_deadline) {
        err = own_change_prepare(&own, true);
        if (err == ERR_OK) err = fallback_set(k->replicas, own.shares, own.count, own.seq_open, &p->expiry);
        own.has_changed |= err == ERR_OK;
    } else {
        err = window_mark_dependent(own.shares, own.count, own.seq_open, &own.has_changed);
    }
    shard_end_own(k, s, number, &own);
    return err;
}

enum err shard_before_merge(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                            uint32_t replica, struct entry *entry)
{
    if (keyspace_writes_refused(k) != ERR_OK) return ERR_OK;
    struct counter_room room;
    const struct counter_view view = shard_view(s, number, &room);
    const struct share arriving = { replica, *entry }, *own = view_find(view, own_replica(k));
    const struct deadline *due = own ? window_due(own->entry.extras) : NULL;
    const bool is_overdue =
        due && (due->at_ms <= view_ms(by) || due->at_ms <= shares_latest_stamp(&arriving, 1) / 1000);
    const struct share *known = view_find(view, replica);
    const struct entry previous = known ? known->entry : cell_entry(s, shard_cell(s, number), replica, &room);
    if (entry->seq <= previous.seq) return ERR_OK;
    struct planning p = { .by = by, .own = own_replica(k) };
    const bool is_late = late_expiry_find(k->replicas, &arriving, previous.extras, view_ms(by), &p.expiry);
    const enum err err = is_overdue && !hash_is_deferred(k, s, number) ? adopt_latest(k, s, number, by, false) : ERR_OK;
    if (err != ERR_OK || !is_late) return err;
    entry_read_steps(k, entry);
    return fall_back(k, s, number, &p);
}

/* Returns how many it looked at. */
static uint32_t shard_follow_slice(struct keyspace *k, struct shard *s, struct walk *at, uint32_t cells_max,
                                   enum err *err)
{
    uint32_t looked = 0;
    spinlock_take(&s->lock);
    const uint32_t cells = keyspace_ends(k, s)->cap > 0 ? s->cells.used : 0; /* none ever had a deadline */
    for (; *err == ERR_OK && looked < cells_max && at->cell < cells; looked++) {
        *err = shard_follow(k, s, at->cell + 1, keyspace_view(k, s));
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
