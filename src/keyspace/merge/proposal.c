/* SPDX-License-Identifier: Apache-2.0 */
/* An abort replaces each own entry with its durable version, as a merge replaces a peer's entry. The store then updates
 * the indexes and totals, so no type needs code of its own. */
#include "keyspace/proposal.h"

#include "keyspace/merge/repairs.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/store/collection.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/position.h"

void keyspace_begin_proposal(struct keyspace *k)
{
    struct proposal_state *p = &k->proposal;
    REQUIRE(!p->is_open);
    REQUIRE(!atomic_load(&k->dirty));
    p->is_open = true;
    p->began_us = atomic_load(&k->clock_us);
    feed_hold(k->feed);
    atomic_store(&p->commit, atomic_load(&k->next));
}

bool keyspace_is_proposing(const struct keyspace *k)
{
    return k->proposal.is_open;
}

/* The outcome is known: keeps or drops the events and expiries that depended on it. */
static void proposal_settle(struct keyspace *k, bool is_published)
{
    atomic_store(&k->proposal.commit, 0);
    feed_resume(k->feed, is_published);
    const uint64_t expired = atomic_exchange(&k->proposal.expired, 0);
    if (!is_published || expired == 0) return;
    spinlock_take(&k->stripes->lock);
    keyspace_expiry_index(k, k->stripes)->expired += expired;
    spinlock_give(&k->stripes->lock);
}

/* Aborting */

/* If the proposal may have changed when the key expires, the key is evaluated as of the proposal's beginning. Should
 * its restored TTL have passed since, the expiry is then counted and reported in the usual way. */
static struct reader_view restore_view(const struct keyspace *k, const struct stripe *s, const struct cell *c)
{
    struct reader_view by = keyspace_view(k, s);
    if (cell_is_proposed(s, c) && k->proposal.began_us < by.now_us) by.now_us = k->proposal.began_us;
    return by;
}

/* The before-image that the commit made of the durable version, which is current again. */
static void drop_before_image(struct keyspace *k, struct stripe *s, uint32_t number)
{
    struct before_images *store = keyspace_before_images(k, s);
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    struct counter_room room;
    struct entry older[BEFORE_IMAGES_MAX];
    const uint64_t seq = cell_entry(s, stripe_cell(s, number), own, &room).seq;
    before_images_retain(store, number, own, older, before_images_find(store, number, own, seq, older));
}

static enum err abort_cell(struct keyspace *k, struct stripe *s, uint32_t number)
{
    const struct cell *c = stripe_cell(s, number);
    if (!c->pending) return ERR_OK; /* restored by an earlier call */
    const enum err err = stripe_restore_durable(s, number, restore_view(k, s, c));
    if (err != ERR_OK) return err;
    drop_before_image(k, s, number);
    if (!cell_is_in_collection(c)) return ERR_OK;
    struct collection *coll = collection_of(s, c);
    coll->is_new = coll->was_emptied = false; /* the change feed never saw it change */
    if (!cell_is_member(c)) positions_recount(s, coll);
    return ERR_OK;
}

enum err keyspace_abort(struct keyspace *k, const struct batch *batch)
{
    REQUIRE(batch->commit == atomic_load(&k->proposal.commit));
    REQUIRE(!atomic_load(&k->dirty)); /* rule (1) */
    for (const struct batch_item *item = batch->items; item < batch->items + batch->count; item++) {
        struct stripe *s = cell_ref_stripe(k, item->cell);
        spinlock_take(&s->lock);
        const enum err err = abort_cell(k, s, (uint32_t)item->cell);
        memory_usage_update(k, s);
        spinlock_give(&s->lock);
        if (err != ERR_OK) return err;
    }
    receipts_close_own_log(k);
    memory_usage_note_published(k, batch->commit);
    proposal_settle(k, false);
    return ERR_OK;
}

enum err keyspace_end_proposal(struct keyspace *k)
{
    REQUIRE(k->proposal.is_open || k->proposal.repairs_count > 0);
    if (atomic_load(&k->proposal.commit) > 0) {
        REQUIRE(!atomic_load(&k->dirty));
        proposal_settle(k, true);
    }
    k->proposal.is_open = false;
    return repairs_write_deferred(k);
}
