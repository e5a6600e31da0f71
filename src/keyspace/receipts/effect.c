/* SPDX-License-Identifier: Apache-2.0 */
/* A baseline clears the increments up to its seq. If a commit holds both a reset and an increment, they share a seq, so
 * the receipt's tag records their order. A pending receipt's tag identifies the owner's latest reset. A sealed one's
 * identifies the baseline that it followed in its commit, and is 0 if there is none. */
#include "keyspace/receipts/effect.h"

#include "keyspace/keys/open_key.h"
#include "keyspace/meter_reserve.h"
#include "keyspace/receipts/dormant.h"
#include "keyspace/receipts/meter_receipts.h"
#include "keyspace/receipts/retention.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/table.h"
#include "keyspace/write_cost.h"

struct receipts *keyspace_receipts(const struct keyspace *k)
{
    return k->receipts;
}

static uint32_t tag_of(uint64_t number)
{
    return (uint32_t)(number % RECEIPT_TAG_MAX) + 1;
}

static uint32_t reset_tag(const struct extras *x)
{
    return x && x->assigned.timestamp.time > 0 ? tag_of(x->assigned.timestamp.time) : 0;
}

static uint32_t baseline_tag(struct baseline baseline)
{
    return tag_of((uint64_t)baseline.net * UINT64_C(0x9e3779b97f4a7c15));
}

bool receipt_is_in_force(const struct receipts *r, uint32_t ref, const struct entry *entry)
{
    const struct receipt_log *log = receipt_chunk_of(r, ref)->log;
    if (receipt_is_obsolete(r, ref)) return false;
    if (!log || log_is_own(r, log)) return true;
    const uint64_t seq = receipt_read(r, ref).seq;
    const uint64_t entry_seq = entry ? entry->seq : 0;
    if (seq > log->seq_max) return false;
    /* A node that has missed a collection keeps an older tombstone until its own GC drops that. */
    return seq <= entry_seq || (seq <= log->collected && (entry_seq == 0 || entry_is_tombstone(entry)));
}

/* The part that holds the increment. If its commit added to several, a correction is in the first (duplicates.c), and
 * any other increment is taken to be in the last. */
static generation_id recorded_generation(const struct entry *entry, const struct receipt_data *data)
{
    const struct part_list parts = entry->extras ? entry->extras->parts : (struct part_list){ 0 };
    const bool has_open_part = entry_has_open_part(entry);
    uint32_t at = 0;
    while (at < parts.count && parts.items[at].seq < data->seq) at++;
    if (at == parts.count) return has_open_part ? entry->generation : GENERATION_DISCARDED;
    if (data->is_correction) return parts.items[at].generation;
    while (at + 1 < parts.count && parts.items[at + 1].seq == data->seq) at++;
    return has_open_part && entry->extras->add_seq == data->seq ? entry->generation : parts.items[at].generation;
}

generation_id receipt_generation(const struct receipts *r, uint32_t ref, struct counter_view view)
{
    const struct replica_entry *re = view_find(view, receipt_chunk_of(r, ref)->log->replica);
    if (!re || entry_is_tombstone(&re->entry) || !receipt_is_in_force(r, ref, &re->entry)) return 0;
    const uint32_t which = (uint32_t)(re - view.entries);
    bool is_foreign;
    const struct baseline baseline = entries_baseline(view.entries, view.count, which, &is_foreign);
    const struct receipt_data data = receipt_read(r, ref);
    if (baseline.seq > data.seq || (baseline.seq == data.seq && (is_foreign || data.tag != baseline_tag(baseline))))
        return 0;
    const generation_id g = entry_part_generation(view, which, recorded_generation(&re->entry, &data));
    if (view_part_baseline(view, re->replica, g).seq >= greater(data.seq, 1)) return 0;
    return g != GENERATION_DISCARDED ? g : 0;
}

uint32_t receipt_cell(const struct keyspace *k, const struct stripe *s, uint32_t ref)
{
    const struct bytes name = receipt_name(k->receipts, ref);
    return stripe_find(s, keyspace_hash(k, name), name);
}

bool receipt_counts(const struct keyspace *k, uint32_t ref, struct counter_view view, const struct lifetime *l)
{
    const struct receipts *r = k->receipts;
    if (!receipt_chunk_of(r, ref)->log) {
        const struct replica_entry *own = view_find(view, atomic_load_explicit(&k->own, memory_order_relaxed));
        return own && receipt_at(r, ref)->tag == reset_tag(own->entry.extras);
    }
    const generation_id generation = receipt_generation(r, ref, view);
    return generation != 0 && lifetime_is_live(l, generation);
}

uint32_t meter_receipt_scope(const struct open_key *o)
{
    struct bucket_name member;
    struct name_buffer room;
    const struct name_parts any = { NAME_BUCKET, o->key.db, o->key.name, bucket_encode((struct bucket){ 0 }, &member) };
    return receipts_find_scope(o->k->receipts, (struct counter_name){ .name = name_encode(&any, room.bytes) });
}

/* Also notes what a WAIT after a replay has to cover. */
static bool is_relied_on(const struct keyspace *k, const struct stripe *s, uint32_t ref)
{
    const struct receipts *r = k->receipts;
    struct receipt_log *log = receipt_chunk_of(r, ref)->log;
    const uint32_t number = log && !log_is_own(r, log) && log->seq_max > 0 ? receipt_cell(k, s, ref) : 0;
    struct counter_room room;
    if (number == 0) return receipt_is_in_force(r, ref, NULL);
    const struct entry entry = stripe_entry(s, number, log->replica, &room);
    if (entry.seq > log->replayed_seq) log->replayed_seq = entry.seq;
    return receipt_is_in_force(r, ref, &entry);
}

enum err receipt_look_up(const struct keyspace *k, const struct stripe *s, struct counter_name name,
                         struct request_id id, decimal amount)
{
    const struct receipts *r = k->receipts;
    enum err err = ERR_OK;
    uint32_t ref = receipts_first(r, receipts_find_scope(r, name), id);
    for (; ref > 0 && err != ERR_EXISTS; ref = receipts_next(r, ref)) {
        if (receipt_has_lapsed(r, ref, keyspace_clock_ms(k))) continue;
        if (is_relied_on(k, s, ref)) err = receipt_amount(r, ref) == amount ? ERR_EXISTS : ERR_ID_REUSED;
    }
    return err;
}

bool receipt_counts_in_meter(const struct open_key *o, uint32_t ref)
{
    const uint32_t cell = receipt_cell(o->k, o->s, ref);
    if (cell == 0) return false;
    struct counter_room room, head;
    const struct lifetime l = collection_lifetime(o->s, key_collection(o), o->by, &head);
    return receipt_counts(o->k, ref, stripe_view(o->s, cell, &room), &l);
}

static uint32_t minute_of(const struct event_attempt *event)
{
    return (uint32_t)(event->at_ms / MINUTE_MS);
}

/* Whether the event would find the receipt's hash in the blocks. */
static bool has_time_of(const struct receipts *r, uint32_t ref, const struct event_attempt *event)
{
    const uint32_t trailer = receipt_chunk_of(r, ref)->log ? receipt_trailer(r, ref) : 0;
    if (trailer == 0 || receipt_minute(r, ref) != minute_of(event)) return false;
    const uint64_t hash = trailer_at(r, trailer).hash;
    return hash == event_hash_of(event->id, minute_of(event) * MINUTE_MS) ||
           hash == event_hash_of(event->id, event->at_ms);
}

/* An import or a copy clears a receipt's increment, and puts the event into the blocks. A retry with another time can
 * only find it through the trailer. */
static bool is_stored_at_other_time(const struct open_key *o, uint32_t ref, const struct event_attempt *event)
{
    const struct receipts *r = o->k->receipts;
    const uint32_t trailer = receipt_chunk_of(r, ref)->log ? receipt_trailer(r, ref) : 0;
    if (trailer == 0 || has_time_of(r, ref, event)) return false;
    return event->blocks_have(o, trailer_at(r, trailer).hash, receipt_minute(r, ref));
}

static bool has_lapsed(const struct open_key *o, uint32_t ref, const struct event_attempt *event)
{
    const struct receipts *r = o->k->receipts;
    return receipt_has_lapsed(r, ref, keyspace_clock_ms(o->k)) && !receipt_has_minute(r, ref, minute_of(event));
}

struct event_copies event_copies_find(const struct open_key *o, const struct event_attempt *event)
{
    const struct receipts *r = o->k->receipts;
    struct event_copies copies = { .earliest_ms = UINT64_MAX };
    struct copy_walk walk = copy_walk_of_event(meter_receipt_scope(o), event->id, minute_of(event), event->is_dated);
    for (uint32_t ref; (ref = copy_walk_next(r, &walk)) > 0;) {
        if (has_lapsed(o, ref, event)) continue;
        const bool is_sealed = receipt_chunk_of(r, ref)->log != NULL;
        const bool counts = receipt_counts_in_meter(o, ref) || is_stored_at_other_time(o, ref, event);
        const uint64_t time_ms = is_sealed ? receipt_read(r, ref).time_ms : UINT64_MAX;
        copies.counts |= counts;
        copies.has_same_time |= counts && has_time_of(r, ref, event);
        copies.is_pending |= counts && !is_sealed;
        copies.was_cleared |= !counts && time_ms > r->horizon_ms;
        if (time_ms < copies.earliest_ms) copies.earliest_ms = time_ms;
    }
    return copies;
}

/* A receipt with the id of a stored event but another time belongs to a later event. */
static enum err look_up_event(const struct open_key *o, struct counter_name name, const struct event_attempt *event)
{
    struct receipts *r = o->k->receipts;
    enum err err = ERR_OK;
    struct copy_walk walk =
        copy_walk_of_event(receipts_find_scope(r, name), event->id, minute_of(event), event->is_dated);
    for (uint32_t ref; err != ERR_EXISTS && (ref = copy_walk_next(r, &walk)) > 0;) {
        if (has_lapsed(o, ref, event)) continue;
        if (event->is_stored && !has_time_of(r, ref, event)) continue;
        if (is_relied_on(o->k, o->s, ref) && receipt_counts_in_meter(o, ref))
            err = receipt_amount(r, ref) == event->amount ? ERR_EXISTS : ERR_ID_REUSED;
        else if (is_stored_at_other_time(o, ref, event))
            err = ERR_EXISTS;
    }
    if (err != ERR_OK || !event->is_stored) return err;
    r->stats.late_replays++;
    return ERR_EXISTS;
}

/* A meter's receipt may have to be kept, so those that exceed the limit for ids must fit beside the keys. */
static bool may_keep_more(const struct keyspace *k, struct bytes stored)
{
    const uint64_t kept_bytes = receipts_kept_excess_bytes(k->receipts);
    return kept_bytes == 0 || meter_reserve_state(k, kept_bytes) != RESERVE_EXHAUSTED ||
           name_decode(stored).kind != NAME_BUCKET;
}

static enum err admit_receipt(struct keyspace *k, struct counter_name name)
{
    if (!receipts_make_room(k->receipts, keyspace_clock_ms(k)) || !may_keep_more(k, name.name)) return ERR_IDS_FULL;
    return keyspace_in_section() || keyspace_may_grow(k, 0) ? ERR_OK : ERR_NOMEM;
}

static enum err add_receipt(struct keyspace *k, struct counter_name name, struct request_id id, decimal amount,
                            uint32_t *ret_ref)
{
    const struct receipt_data data = { .id = id, .delta = decimal_whole(amount), .fraction = decimal_fraction(amount) };
    const enum err err = admit_receipt(k, name);
    return err == ERR_OK ? receipts_add_pending(k->receipts, name, &data, ret_ref) : err;
}

enum err receipt_reserve(struct keyspace *k, const struct stripe *s, struct counter_name name, struct request_id id,
                         decimal amount, uint32_t *ret_ref)
{
    struct receipts *r = k->receipts;
    spinlock_take(&r->lock);
    enum err err = receipt_look_up(k, s, name, id, amount);
    if (err == ERR_OK) err = add_receipt(k, name, id, amount, ret_ref);
    spinlock_give(&r->lock);
    return err;
}

enum err receipt_check_replay(const struct open_key *o, struct counter_name name, struct request_id id, decimal amount)
{
    struct receipts *r = o->k->receipts;
    spinlock_take(&r->lock);
    const enum err err = receipt_look_up(o->k, o->s, name, id, amount);
    r->stats.late_replays += err == ERR_OK;
    spinlock_give(&r->lock);
    return err == ERR_OK ? ERR_EXISTS : err;
}

enum err receipt_check_room(struct keyspace *k, struct counter_name name)
{
    spinlock_take(&k->receipts->lock);
    const enum err err = admit_receipt(k, name);
    spinlock_give(&k->receipts->lock);
    return err;
}

enum err receipt_force(struct keyspace *k, struct counter_name name, struct request_id id, decimal amount,
                       uint32_t *ret_ref)
{
    const struct receipt_data data = { .id = id, .delta = decimal_whole(amount), .fraction = decimal_fraction(amount) };
    if (!keyspace_in_section() && !keyspace_may_grow(k, 0)) return ERR_NOMEM;
    spinlock_take(&k->receipts->lock);
    const enum err err = receipts_add_pending(k->receipts, name, &data, ret_ref);
    spinlock_give(&k->receipts->lock);
    return err;
}

enum err receipt_reserve_step(struct keyspace *k, const struct stripe *s, struct counter_name name,
                              struct request_id id, decimal amount, const struct budget_step_ref *step,
                              uint32_t *ret_ref)
{
    const struct receipt_data data = { id, decimal_whole(amount), decimal_fraction(amount), .step = step };
    REQUIRE(k->receipts->steps.is_used);
    spinlock_take(&k->receipts->lock);
    enum err err = receipt_look_up(k, s, name, id, amount);
    if (err == ERR_OK) err = receipts_add_pending(k->receipts, name, &data, ret_ref);
    spinlock_give(&k->receipts->lock);
    return err;
}

static enum err add_event_receipt(const struct open_key *o, struct counter_name name, const struct event_attempt *event,
                                  uint32_t *ret_ref)
{
    const struct request_id id = event->is_dated ? twin_id(event->id, minute_of(event)) : event->id;
    enum err err = add_receipt(o->k, name, id, event->amount, ret_ref);
    if (err != ERR_OK) return err;
    err = receipt_set_event(o->k->receipts, *ret_ref, minute_of(event), event->is_dated);
    if (err != ERR_OK) receipts_cancel_pending(o->k->receipts, *ret_ref);
    return err;
}

enum err receipt_reserve_event(const struct open_key *o, struct counter_name name, const struct event_attempt *event,
                               uint32_t *ret_ref)
{
    struct receipts *r = o->k->receipts;
    spinlock_take(&r->lock);
    enum err err = look_up_event(o, name, event);
    if (err == ERR_OK) err = add_event_receipt(o, name, event, ret_ref);
    spinlock_give(&r->lock);
    return err;
}

enum err receipt_reserve_witness(const struct open_key *o, struct counter_name name, const struct event_attempt *event,
                                 uint32_t ret_refs[2])
{
    struct receipts *r = o->k->receipts;
    spinlock_take(&r->lock);
    const struct event_copies copies = event_copies_find(o, event);
    const struct witness witness = { event->id, event->amount, event->at_ms,
                                     .has_other_time = !event->is_stored && !copies.has_same_time,
                                     .is_dated = event->is_dated };
    enum err err = copies.is_pending ? ERR_EXISTS : admit_receipt(o->k, name);
    if (err == ERR_OK) err = witness_add_pending(r, name, &witness, ret_refs);
    spinlock_give(&r->lock);
    return err;
}

bool meter_has_witnesses(const struct open_key *o)
{
    struct receipts *r = o->k->receipts;
    spinlock_take(&r->lock);
    const struct meter_receipts *m = meter_receipts_of(r, meter_receipt_scope(o));
    const bool has_any = m && m->witness_ms > receipts_settled_ms(r);
    spinlock_give(&r->lock);
    return has_any;
}

bool counter_has_receipts(const struct keyspace *k, struct counter_name name)
{
    spinlock_take(&k->receipts->lock);
    const bool has_receipts = receipts_find_counter(k->receipts, name) > 0;
    spinlock_give(&k->receipts->lock);
    return has_receipts;
}

void receipt_conclude(const struct keyspace *k, const struct stripe *s, struct counter_name name, uint32_t ref,
                      bool was_applied)
{
    struct receipts *r = k->receipts;
    uint32_t tag = 0;
    if (was_applied) {
        struct counter_room room;
        const struct counter_view view = stripe_view(s, table_find(s, name.hash, name.name), &room);
        const struct replica_entry *own = view_find(view, atomic_load_explicit(&k->own, memory_order_relaxed));
        if (own) tag = reset_tag(own->entry.extras);
        if (tag == 0) return;
    }
    spinlock_take(&r->lock);
    receipt_at(r, ref)->tag = tag & RECEIPT_TAG_MAX;
    if (!was_applied) receipts_cancel_pending(r, ref);
    spinlock_give(&r->lock);
}

/* The cell's own entry has just been sealed. */
static void counter_seal_receipts(const struct keyspace *k, const struct stripe *s, const struct cell *cell)
{
    struct receipts *r = k->receipts;
    struct name_buffer name_room;
    struct counter_room room;
    const struct bytes name = cell_name(s, cell, &name_room);
    const struct counter_name key = { keyspace_hash(k, name), name };
    const uint64_t now_ms = atomic_load_explicit(&k->clock_us, memory_order_relaxed) / 1000;
    enum err err = ERR_OK;
    spinlock_take(&r->lock);
    const uint32_t counter = receipts_find_counter(r, key);
    const struct receipt_counter *c = counter > 0 ? handle_item(&r->counters, counter) : NULL;
    const struct entry *entry = NULL;
    if (c && c->first_pending > 0) entry = &view_find(cell_view(s, cell, &room), atomic_load(&k->own))->entry;
    while (entry && c->first_pending > 0 && err == ERR_OK) {
        const struct extras *x = entry->extras;
        /* With equal nets, the baseline of a later reset that saw this entry would look the same. */
        const bool has_reset = x && x->self_baseline.seq == entry->seq && x->self_baseline.net != entry->net;
        struct receipt *pending = receipt_at(r, c->first_pending);
        const bool follows_reset = has_reset && pending->tag == reset_tag(x);
        pending->tag = (follows_reset ? baseline_tag(x->self_baseline) : 0) & RECEIPT_TAG_MAX;
        struct receipt_log *const *log = &r->own[pending->log_kind];
        err = receipts_seal_pending(r, c->first_pending, entry->seq, now_ms);
        if (*log) (*log)->replica = atomic_load(&k->own); /* the log may be new, and a replay may come at once */
    }
    r->seal_failed |= err != ERR_OK;
    spinlock_give(&r->lock);
}

void stripe_seal_receipts(const struct keyspace *k, const struct stripe *s, const struct batch *batch, uint32_t first)
{
    const bool skips_coarse = atomic_load_explicit(&k->receipts->pending_coarse, memory_order_relaxed) == 0;
    for (uint32_t i = first; i < batch->count; i++) {
        const struct batch_item *item = &batch->items[i];
        const struct cell *c = cell_ref_cell(s, item->cell);
        if (skips_coarse && cell_name_kind(c) == NAME_BUCKET && bucket_name_is_coarse(cell_stored_bytes(c))) continue;
        counter_seal_receipts(k, s, c);
    }
}

void receipts_close_own_log(const struct keyspace *k)
{
    struct receipts *r = k->receipts;
    REQUIRE(!keyspace_has_pending_receipts(k));
    spinlock_take(&r->lock);
    for (enum log_kind kind = 0; kind < LOG_KINDS; kind++) {
        struct receipt_log *log = r->own[kind];
        if (!log) continue;
        log->replica = atomic_load(&k->own);
        log->seq_max = UINT64_MAX;
        log->collected = greater(log->collected, keyspace_dropped_seq(k));
        r->own[kind] = NULL;
    }
    spinlock_give(&r->lock);
}
