/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/handover.h"

#include "base/alloc.h"

#define STEP_WORK 16384
#define VISIT_WORK 16

void handover_release(struct handover *h)
{
    id_transfer_release(&h->transfer);
}

/* Notes the stored name of a bucket of the next meter, unless the work runs out. False after the last meter. */
static bool find_meter(struct receipts *r, struct handover *h, int64_t *work)
{
    struct event_list *list = NULL;
    spinlock_take(&r->lock);
    for (; !list && h->chain < r->by_name.used && *work < STEP_WORK; ++*work) {
        list = event_list_find_unvisited(r, h->chain, h->number);
        h->chain += !list;
    }
    if (list) {
        const struct bytes name = receipt_name(r, list->oldest);
        memcpy(h->name.bytes, name.ptr, name.len);
        h->name_len = name.len;
        list->pass = h->number;
    }
    const bool has_more = h->chain < r->by_name.used;
    spinlock_give(&r->lock);
    return has_more;
}

/* Under a new epoch it starts again, since a large deletion also clears the anchor of the events that survive it. */
static void begin_visit(struct handover *h, const struct open_key *o)
{
    static const struct settled_seqs nothing;
    h->epoch = anchor_settled_epoch(o, h->settled);
    h->selection = (struct id_selection){ .settled = h->epoch != NO_EPOCH ? &h->settled : &nothing,
                                          .polled_ms = h->polled_ms,
                                          .deferred_ms = UINT64_MAX };
    buffer_clear(&h->transfer.batch);
    buffer_clear(&h->transfer.untimed);
    h->transfer = (struct id_transfer){ .batch = h->transfer.batch, .untimed = h->transfer.untimed };
    spinlock_take(&o->k->receipts->lock);
    const struct event_list *list = meter_events(o);
    if (list) h->transfer.left = list->count;
    if (list && list->epoch == h->epoch) h->transfer.cursor = h->transfer.complete = list->stored;
    spinlock_give(&o->k->receipts->lock);
}

static enum err end_visit(struct handover *h, struct open_key *o)
{
    spinlock_take(&o->k->receipts->lock);
    struct event_list *list = meter_events(o);
    if (list) {
        list->epoch = h->epoch;
        list->stored = h->transfer.complete;
    }
    spinlock_give(&o->k->receipts->lock);
    if (h->selection.deferred_ms <= h->stored_ms) h->stored_ms = h->selection.deferred_ms - 1;
    if (h->epoch != NO_EPOCH || h->selection.deferred_ms == UINT64_MAX) return ERR_OK;
    struct read_result reading;
    if (meter_read(o, &reading) == ERR_OK && !reading.exists) return ERR_OK;
    return anchor_create(o, o->by.now_us + h->number);
}

/* ERR_PARTIAL if it has to be visited again. */
static enum err visit_meter(struct keyspace *k, struct handover *h, bool is_first_slice, struct id_write *w)
{
    const struct name_parts parts = name_decode(bytes_of(h->name.bytes, h->name_len));
    const struct key_ref key = key_in_db(parts.key, keyspace_hash_key(k, parts.key), parts.db);
    struct open_key o = key_lock(k, &key);
    if (is_first_slice || (h->epoch != NO_EPOCH && !anchor_holds(&o, h->epoch))) begin_visit(h, &o);
    w->epoch = h->epoch;
    w->work += VISIT_WORK;
    enum err err = keyspace_may_write(k);
    if (err == ERR_OK) err = id_transfer_step(&h->transfer, &o, &h->selection, &o, w, STEP_WORK);
    if (err == ERR_OK) err = end_visit(h, &o);
    key_unlock(&o);
    return err;
}

bool handover_step(struct keyspace *k, struct handover *h)
{
    REQUIRE(!k->proposal.is_open);
    struct id_write w = { .settled = &h->settled };
    bool has_more = true;
    if (!h->has_begun) h->stored_ms = h->polled_ms;
    h->has_begun = true;
    while (has_more && w.work < STEP_WORK) {
        const bool is_first_slice = h->name_len == 0;
        if (is_first_slice) has_more = find_meter(k->receipts, h, &w.work);
        if (h->name_len == 0) continue;
        const enum err err = visit_meter(k, h, is_first_slice, &w);
        if (err == ERR_NOMEM) mem_tolerate_failure();
        if (err != ERR_OK && err != ERR_PARTIAL) h->stored_ms = 0;
        if (err != ERR_PARTIAL) h->name_len = 0;
    }
    h->has_written = w.added > 0;
    spinlock_take(&k->receipts->lock);
    k->receipts->stats.stored += w.added;
    spinlock_give(&k->receipts->lock);
    return !has_more;
}
