/* SPDX-License-Identifier: Apache-2.0 */
/* expiry_timer: expires keys that no client reads, so that they are not counted and their memory is freed. */
#include "base/alloc.h"
#include "keyspace/replica.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/packing.h"

/* One of the stripe's two expiry indexes. */
struct timer {
    struct expiry_index *index;
    uint32_t last; /* the highest number in use */
    /* 0 if it was evaluated at a later time than now_ms, from which the clock has stepped back. */
    uint64_t (*due_ms)(const struct stripe *s, uint32_t number, uint64_t now_ms);
    /* Takes at least 1 from *budget. False: it is still due, for lack of budget or memory. */
    bool (*expire)(struct stripe *s, uint32_t number, struct reader_view by, uint32_t *budget);
};

static uint64_t counter_due_ms(const struct stripe *s, uint32_t number, uint64_t now_ms)
{
    const struct counter_times times = cell_times(s, stripe_cell(s, number));
    return now_ms < times.since_ms ? 0 : times.until_ms;
}

static bool counter_expire(struct stripe *s, uint32_t number, struct reader_view by, uint32_t *budget)
{
    if (!stripe_reevaluate(s->keyspace, s, number, by)) return false;
    --*budget;
    return true;
}

static uint64_t collection_due(const struct stripe *s, uint32_t number, uint64_t now_ms)
{
    const struct collection *coll = index_slot(stripe_index(s->keyspace, s), number);
    return now_ms < groups_validity(&coll->groups).since_ms ? 0 : collection_due_ms(coll);
}

/* Only an owner can discard a part; other members are queued when their owner's entry arrives. */
static enum err sweep_member(struct stripe *s, const struct collection *coll, uint32_t number)
{
    const enum group_state state = collection_member_state(s, coll, number);
    struct counter_room room;
    if (state < GROUP_MIXED || state == GROUP_NONE || !view_find(stripe_view(s, number, &room), stripe_own(s)))
        return ERR_OK;
    if (number_is_packed(number) && !stripe_has_room_to_delete(s)) return ERR_NOMEM;
    if (stripe_unpack(s, &number) != ERR_OK) return ERR_NOMEM;
    struct cell *c = stripe_cell(s, number);
    if (cell_is_inline(c) && stripe_force_expand(s, c) != ERR_OK) return ERR_NOMEM;
    gc_queue_add(s, number);
    stripe_serialize(s, number);
    return ERR_OK;
}

static bool collection_expire(struct stripe *s, uint32_t number, struct reader_view by, uint32_t *budget)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    struct collection *coll = index_at(x, number);
    REQUIRE(x->sweeping == 0 || x->sweeping == number);
    collection_update(s, coll, by);
    for (--*budget; coll->is_sweeping && *budget > 0; --*budget) {
        const uint32_t member = collection_next_address(s, coll, x->sweeping > 0 ? x->swept_member : 0);
        if (member > 0 && sweep_member(s, coll, stripe_locate(s, member)) != ERR_OK) {
            mem_tolerate_failure();
            return false;
        }
        x->swept_member = member;
        x->sweeping = member > 0 ? number : 0;
        coll->is_sweeping = member > 0;
    }
    return collection_due_ms(coll) > view_ms(by);
}

/* False: it ran out of *budget or of memory. */
static bool expire_bucket(struct stripe *s, const struct timer *t, uint32_t first, struct reader_view by,
                          uint32_t *budget)
{
    const uint32_t before = *budget;
    uint64_t earliest_ms = EXPIRY_NEVER;
    for (uint32_t number = first; number < first + EXPIRY_BUCKET_CELLS && number <= t->last; number++) {
        uint64_t due_ms = t->due_ms(s, number, view_ms(by));
        if (due_ms <= view_ms(by)) {
            if (*budget == 0 || !t->expire(s, number, by, budget)) return false;
            due_ms = t->due_ms(s, number, view_ms(by));
        }
        if (due_ms < earliest_ms) earliest_ms = due_ms;
    }
    if (*budget == before) --*budget; /* a scan takes about as long as an expiry */
    expiry_index_correct(t->index, first, earliest_ms);
    return true;
}

static void expire_due(struct stripe *s, const struct timer *t, struct reader_view by, uint32_t *budget)
{
    while (*budget > 0) {
        const uint32_t first = expiry_index_next_due(t->index, view_ms(by));
        if (first == 0 || !expire_bucket(s, t, first, by, budget)) break;
    }
}

uint32_t stripe_expire(const struct keyspace *k, struct stripe *s, uint32_t cells_max)
{
    if (atomic_load(&k->ttls_refused)) return 0; /* the time may yet step back */
    const struct reader_view by = keyspace_view(k, s);
    struct key_index *x = stripe_index(k, s);
    uint32_t budget = cells_max;
    expire_due(s, &(struct timer){ keyspace_expiry_index(k, s), s->cells.used, counter_due_ms, counter_expire }, by,
               &budget);
    /* The stripe remembers the position of one sweep, so that one ends before another begins. */
    if (x->sweeping > 0 && budget > 0) (void)collection_expire(s, x->sweeping, by, &budget);
    if (x->sweeping == 0)
        expire_due(s, &(struct timer){ &x->timers, x->used, collection_due, collection_expire }, by, &budget);
    stripe_compact_arena(k, s);
    return cells_max - budget;
}

void keyspace_rewind_expiry(struct keyspace *k)
{
    for (struct stripe *s = k->stripes; s < k->stripes + k->count; s++) {
        spinlock_take(&s->lock);
        expiry_index_schedule_all(keyspace_expiry_index(k, s));
        expiry_index_schedule_all(&stripe_index(k, s)->timers);
        spinlock_give(&s->lock);
    }
}
