/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/recent_ids.h"

#include "keyspace/meter/untimed_ids.h"
#include "keyspace/receipts/effect.h"

#define BATCH_EVENTS_MAX 16384u /* sorting them takes about 2 ms; fewer would rewrite the blocks more often */
#define UNTIMED_EVENTS_MAX (BATCH_EVENTS_MAX << (UNTIMED_PART_BITS - 1)) /* a part fills half a batch */
#define EVENTS_PER_SCAN_WORK 64
#define ITEMS_PER_LOCK 512u
#define ITEM_WORK 2
#define SORT_WORK 2

struct event_list *meter_events(const struct open_key *o)
{
    struct meter_receipts *m = meter_receipts_of(o->k->receipts, meter_receipt_scope(o));
    return m ? &m->events : NULL;
}

uint32_t recent_ids_count(const struct open_key *o)
{
    spinlock_take(&o->k->receipts->lock);
    const struct event_list *list = meter_events(o);
    const uint32_t count = list ? list->count : 0;
    spinlock_give(&o->k->receipts->lock);
    return count;
}

/* Selecting */

enum verdict { VERDICT_SKIP, VERDICT_TAKE, VERDICT_DEFER };

/* Consecutive events mostly share their bucket. Large: do not initialize it. */
struct examiner {
    const struct open_key *key;
    const struct receipts *receipts;
    const struct id_selection *selection;
    struct buffer *events, *untimed; /* they may be the same */
    uint32_t counter;                /* of the last receipt, */
    uint32_t address, first_minute;  /* ... its bucket's address, and the start of its day */
    struct counter_view view;
    struct lifetime lifetime;
    struct counter_room room, head;
};

static void examiner_init(struct examiner *e, const struct open_key *o, const struct id_selection *selection,
                          struct buffer *events)
{
    e->key = o;
    e->receipts = o->k->receipts;
    e->selection = selection;
    e->events = e->untimed = events;
    e->counter = 0;
    e->lifetime = (struct lifetime){ 0 };
    if (o->collection > 0) e->lifetime = collection_lifetime(o->s, key_collection(o), o->by, &e->head);
}

static void enter_bucket(struct examiner *e, uint32_t ref)
{
    if (receipt_at(e->receipts, ref)->counter == e->counter) return;
    struct bucket leaf;
    struct bucket_name room;
    REQUIRE(meter_bucket_of_name(receipt_name(e->receipts, ref), &leaf));
    e->counter = receipt_at(e->receipts, ref)->counter;
    const uint32_t number = meter_find(e->key, leaf, &room).cell;
    e->address = number > 0 ? stripe_address(e->key->s, number) : 0;
    e->first_minute = (uint32_t)(floor_round_down(RESOLUTION_DAY, bucket_start_ms(leaf)) / MINUTE_MS);
    e->view = number > 0 ? stripe_view(e->key->s, number, &e->room) : (struct counter_view){ 0 };
}

static enum verdict classify(struct examiner *e, uint32_t ref)
{
    const struct receipts *r = e->receipts;
    const struct id_selection *selection = e->selection;
    const struct receipt_log *log = receipt_chunk_of(r, ref)->log;
    enter_bucket(e, ref);
    const bool counts = e->address > selection->after_address && receipt_counts(e->key->k, ref, e->view, &e->lifetime);
    if (!selection->settled) return counts ? VERDICT_TAKE : VERDICT_SKIP;
    const struct receipt_data data = receipt_read(r, ref);
    const struct settled_seqs settled = *selection->settled;
    if (counts)
        return log->replica < settled.count && data.seq <= settled.seqs[log->replica] ? VERDICT_TAKE : VERDICT_DEFER;
    const struct replica_entry *re = view_find(e->view, log->replica);
    const bool may_arrive = data.time_ms > selection->polled_ms && !receipt_is_in_force(r, ref, re ? &re->entry : NULL);
    return may_arrive ? VERDICT_DEFER : VERDICT_SKIP;
}

/* Call after `classify`. */
static void take(const struct examiner *e, struct trailer trailer)
{
    const struct event_hash event = { trailer.hash, e->first_minute + trailer.minute_of_day, false };
    buffer_bytes(e->events, bytes_of(&event, sizeof event));
}

static void take_untimed(const struct examiner *e, struct request_id id, uint64_t date_ms)
{
    const struct event_hash event = { untimed_hash_of(id), (uint32_t)(untimed_period_start_ms(date_ms) / MINUTE_MS),
                                      true };
    if (date_ms >= untimed_retention_start_ms(view_ms(e->key->by)))
        buffer_bytes(e->untimed, bytes_of(&event, sizeof event));
}

static enum verdict examine_item(struct examiner *e, uint32_t ref)
{
    const struct receipts *r = e->receipts;
    const bool is_untimed = receipt_is_untimed(r, ref);
    const enum verdict verdict = is_untimed && !untimed_ids_are_kept(e->key->k) ? VERDICT_SKIP : classify(e, ref);
    if (verdict != VERDICT_TAKE) return verdict;
    if (is_untimed) {
        const struct receipt_data data = receipt_read(r, ref);
        take_untimed(e, data.id, data.time_ms);
    } else {
        take(e, trailer_at(r, ref));
    }
    return verdict;
}

static void examine_pending(void *examiner, uint32_t ref)
{
    struct examiner *e = examiner;
    if (classify(e, ref) != VERDICT_TAKE) return;
    if (receipt_at(e->receipts, ref)->has_event)
        take(e, receipt_pending_trailer(e->receipts, ref));
    else if (untimed_ids_are_kept(e->key->k))
        take_untimed(e, receipt_read(e->receipts, ref).id, view_ms(e->key->by));
}

void recent_ids_read_pending(const struct open_key *o, const struct id_selection *selection, struct buffer *events)
{
    struct examiner e;
    REQUIRE(!selection->settled);
    examiner_init(&e, o, selection, events);
    spinlock_take(&o->k->receipts->lock);
    pending_events_visit(e.receipts, meter_receipt_scope(o), examine_pending, &e);
    spinlock_give(&o->k->receipts->lock);
}

/* Cursors */

static struct event_cursor cursor_at(const struct receipts *r, uint32_t ref)
{
    return (struct event_cursor){ receipt_chunk_of(r, ref)->log, receipt_position(r, ref) };
}

/* 0 if it has been dropped, or if a client's cursor names no event of this meter. */
static uint32_t cursor_item(const struct receipts *r, const struct event_list *list, struct event_cursor cursor)
{
    const uint32_t ref = cursor.log ? log_find(r, cursor.log, cursor.position) : 0;
    if (ref == 0 || !receipt_is_listed(r, ref)) return 0;
    return &meter_receipts_of(r, receipt_at(r, ref)->counter)->events == list ? ref : 0;
}

/* If the cursor's item has been dropped, the older ones are in blocks too. So a page does not end at the last item of a
 * log, which may yet leave the list for another reason: rule (2) of event_list.h. */
void recent_ids_read(const struct open_key *o, struct event_cursor *cursor, uint32_t count_max, struct buffer *events)
{
    struct receipts *r = o->k->receipts;
    const struct id_selection all = { 0 };
    struct examiner e;
    examiner_init(&e, o, &all, events);
    spinlock_take(&r->lock);
    const struct event_list *list = meter_events(o);
    const uint32_t last = cursor_item(r, list, *cursor);
    uint32_t ref = last > 0 ? event_list_links(r, last)->older : list && !cursor->log ? list->newest : 0;
    for (; ref > 0 && count_max > 0; ref = event_list_links(r, ref)->older) {
        (void)examine_item(&e, ref);
        *cursor = cursor_at(r, ref);
        count_max -= cursor->position + 1 < cursor->log->end;
    }
    if (ref == 0) *cursor = (struct event_cursor){ 0 };
    spinlock_give(&r->lock);
}

/* Transfers */

/* If the cursor's item has been dropped, it starts again, which adds nothing twice. True at the end. */
static bool gather(struct id_transfer *t, const struct open_key *o, struct id_selection *selection, int64_t *work)
{
    struct receipts *r = o->k->receipts;
    struct examiner e;
    examiner_init(&e, o, selection, &t->batch);
    e.untimed = &t->untimed;
    spinlock_take(&r->lock);
    const struct event_list *list = meter_events(o);
    const uint32_t last = cursor_item(r, list, t->cursor);
    uint32_t ref = last > 0 ? event_list_links(r, last)->newer : list ? list->oldest : 0;
    if (last == 0 && t->cursor.log && list && t->left < list->count) t->left = list->count;
    for (uint32_t i = 0; ref > 0 && t->left > 0 && i < ITEMS_PER_LOCK; i++, t->left--) {
        if (examine_item(&e, ref) == VERDICT_DEFER && receipt_read(r, ref).time_ms < selection->deferred_ms)
            selection->deferred_ms = receipt_read(r, ref).time_ms;
        t->cursor = cursor_at(r, ref);
        if (selection->deferred_ms == UINT64_MAX) t->complete = t->cursor;
        ref = event_list_links(r, ref)->newer;
        *work += ITEM_WORK;
    }
    spinlock_give(&r->lock);
    return ref == 0 || t->left == 0;
}

/* Moves the untimed ids of the next parts to the batch, and returns the work. */
static int64_t take_untimed_parts(struct id_transfer *t)
{
    struct event_hash *events = (void *)t->untimed.ptr;
    const size_t count = t->untimed.len / sizeof *events;
    size_t left = 0;
    t->parts_left = count > BATCH_EVENTS_MAX ? t->parts_left - 1 : 0;
    for (size_t i = 0; i < count; i++) {
        if (hash_part(events[i].hash, UNTIMED_PART_BITS) < t->parts_left)
            events[left++] = events[i];
        else
            buffer_bytes(&t->batch, bytes_of(&events[i], sizeof *events));
    }
    t->untimed.len = left * sizeof *events;
    return (int64_t)(count / EVENTS_PER_SCAN_WORK);
}

/* True if the batch is to be written as it is. Then it is empty only if no ids are left. */
static bool fill_batch(struct id_transfer *t, const struct open_key *o, struct id_selection *selection, int64_t *work)
{
    const bool has_ended = t->parts_left == 0 && gather(t, o, selection, work);
    const size_t untimed = t->untimed.len / sizeof(struct event_hash);
    if (t->parts_left == 0 && !has_ended && untimed < UNTIMED_EVENTS_MAX)
        return t->batch.len / sizeof(struct event_hash) >= BATCH_EVENTS_MAX;
    if (t->parts_left == 0) t->parts_left = 1u << UNTIMED_PART_BITS;
    *work += take_untimed_parts(t);
    return t->batch.len > 0 || (has_ended && untimed == 0);
}

void id_transfer_release(struct id_transfer *t)
{
    buffer_release(&t->batch);
    buffer_release(&t->untimed);
}

enum err id_transfer_step(struct id_transfer *t, const struct open_key *from, struct id_selection *selection,
                          struct open_key *to, struct id_write *w, int64_t work_max)
{
    enum err err = ERR_OK;
    while (err == ERR_OK && w->work < work_max) {
        const bool is_filled = !t->is_writing && fill_batch(t, from, selection, &w->work);
        struct event_hash *events = (void *)t->batch.ptr;
        size_t count = t->batch.len / sizeof *events, taken;
        if (t->batch.failed || t->untimed.failed) return ERR_NOMEM;
        if (is_filled && count == 0) return ERR_OK;
        if (t->is_writing) {
            err = id_blocks_add(to, w, events + t->written, count - t->written, &taken);
            t->written += taken;
            t->is_writing = t->written < count;
            if (!t->is_writing) buffer_clear(&t->batch);
        } else if (is_filled) {
            events_sort(events, count);
            w->work += SORT_WORK * (int64_t)count;
            t->written = 0;
            t->is_writing = true;
        }
    }
    return err == ERR_OK ? ERR_PARTIAL : err;
}
