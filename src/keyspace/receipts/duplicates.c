/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/duplicates.h"

#include "base/alloc.h"
#include "crdt/reset.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/meter/bucket.h"
#include "keyspace/receipts/dormant.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/packing.h"
#include "keyspace/store/write.h"

/* A poll after the correction has reached every member collects the resets that were concurrent with it. The first
 * poll may have begun earlier, and the third leaves time for anti-entropy. */
#define CLEAN_POLLS_MIN 3u

struct examination {
    struct receipts *r;
    const struct duplicate_pass *pass;
    const struct open_key *key;
    bool is_meter, has_trailer;
    bool has_earlier;    /* the id has an earlier receipt, */
    bool has_rival;      /* ... and one of those has not been cleared */
    bool is_original;    /* it will need no correction, unless an earlier receipt arrives */
    bool is_pending;     /* a correction has not been committed yet */
    bool is_closed;      /* dropped, or at or below the horizon */
    bool may_correct;    /* the winner is on every member's disk, and no correction is pending */
    bool is_replicating; /* some member lacks a correction */
    bool has_corrections;
    bool lacks_copy; /* it has a copy's receipt without the increment, which a forgotten member may still bring */
    bool is_dormant; /* nothing else can make it need a correction */
    decimal excess, pending;  /* the latter: the sum of the uncommitted corrections, which the excess leaves out */
    uint32_t cell;            /* that holds the excess, */
    generation_id generation; /* ... and its generation, so that the correction expires with it */
    uint64_t earliest_ms;     /* of the id's receipts */
    struct receipt_data correction;
    bool is_witness, is_missing; /* the latter: its event has to be recorded again */
    struct witness witness;
};

static bool is_waiting(const struct examination *e)
{
    return e->excess != 0 || e->is_missing;
}

static uint32_t suspect_receipt(const struct receipts *r, const struct suspect *suspect)
{
    return log_find(r, suspect->log, suspect->position);
}

static struct counter_view view_of(const struct examination *e, uint32_t number, struct counter_room *room)
{
    return number > 0 ? stripe_view(e->key->s, number, room) : (struct counter_view){ 0 };
}

static struct lifetime lifetime_of(const struct stripe *s, uint32_t number, struct reader_view by,
                                   struct counter_view view, struct counter_room *head)
{
    const struct collection *coll = stripe_collection(s, number);
    return coll ? collection_lifetime(s, coll, by, head) : counter_lifetime(by.replicas, view, view_ms(by));
}

static bool is_in_force(const struct examination *e, uint32_t ref)
{
    struct counter_room room;
    const struct counter_view view = view_of(e, receipt_cell(e->key->k, e->key->s, ref), &room);
    const struct replica_entry *re = view_find(view, receipt_chunk_of(e->r, ref)->log->replica);
    return receipt_is_in_force(e->r, ref, re ? &re->entry : NULL);
}

static bool is_replicated(const struct examination *e, uint32_t ref)
{
    const uint32_t replica = receipt_chunk_of(e->r, ref)->log->replica;
    return (e->is_witness ? e->pass->has_polled : e->pass->corrects) &&
           e->pass->is_replicated(e->pass->context, replica, receipt_read(e->r, ref).seq);
}

/* The sweeper leaves the buckets that have receipts, so only a client or an expiry clears those. */
static bool was_reset(const struct examination *e, uint32_t ref)
{
    struct counter_room room;
    if (!receipt_chunk_of(e->r, ref)->log || !is_in_force(e, ref)) return false;
    return receipt_generation(e->r, ref, view_of(e, receipt_cell(e->key->k, e->key->s, ref), &room)) == 0;
}

static bool find_winner(struct examination *e, uint32_t suspect)
{
    const struct receipts *r = e->r;
    const struct record_ref *record = receipt_record(r, suspect);
    bool has_winner = record && record->has_strict_copy; /* every member had that copy before the audit */
    e->may_correct |= has_winner;
    struct copy_walk copies = copy_walk_of(r, suspect);
    for (uint32_t ref; (ref = copy_walk_next(r, &copies)) > 0;) {
        if (!receipt_chunk_of(r, ref)->log) continue;
        if (receipts_are_separate_uses(r, ref, suspect) && !receipt_has_minute(r, ref, copies.minute)) continue;
        e->lacks_copy |= !is_in_force(e, ref);
        const uint64_t time_ms = receipt_read(r, ref).time_ms;
        if (time_ms < e->earliest_ms) e->earliest_ms = time_ms;
        if (!receipt_precedes(r, ref, suspect)) continue;
        e->has_earlier = true;
        e->has_rival |= e->has_trailer && !was_reset(e, ref);
        if (!(e->has_trailer ? receipt_counts_in_meter(e->key, ref) : is_in_force(e, ref))) continue;
        has_winner = true;
        e->may_correct |= is_replicated(e, ref);
    }
    return has_winner;
}

/* A generation that has ended takes no correction, since peers may be collecting it together with its TTL. If an
 * extension revives it, a later pass corrects it. */
static void add_excess(struct examination *e, uint32_t ref)
{
    struct counter_room room, head;
    const uint32_t cell = receipt_cell(e->key->k, e->key->s, ref);
    const struct counter_view view = view_of(e, cell, &room);
    const generation_id generation = receipt_generation(e->r, ref, view);
    if (generation == 0) return;
    const struct lifetime l = lifetime_of(e->key->s, cell, e->key->by, view, &head);
    if (!lifetime_is_live(&l, generation)) return;
    e->cell = cell;
    e->excess += receipt_amount(e->r, ref);
    e->generation = generation;
}

static struct request_id correction_id(const struct receipts *r, uint32_t ref)
{
    const struct receipt_data data = receipt_read(r, ref);
    return request_id_derive(request_id_derive(data.id, receipt_chunk_of(r, ref)->log->incarnation_id), data.seq);
}

/* Returns whether one with this id is in force. */
static bool add_corrections(struct examination *e, uint32_t suspect, struct request_id id)
{
    const struct receipts *r = e->r;
    bool has_any = false;
    for (uint32_t ref = receipts_first(r, receipt_at(r, suspect)->counter, id); ref > 0; ref = receipts_next(r, ref)) {
        e->is_pending |= !receipt_chunk_of(r, ref)->log;
        if (!receipt_chunk_of(r, ref)->log) e->pending += receipt_amount(r, ref);
        if (!receipt_chunk_of(r, ref)->log || !is_in_force(e, ref)) continue;
        has_any = e->has_corrections = true;
        e->is_replicating |= !is_replicated(e, ref);
        add_excess(e, ref);
    }
    return has_any;
}

/* Whether a reset has taken another copy of the event while that counted. */
static bool find_taken_copy(struct examination *e, uint32_t suspect)
{
    const struct receipts *r = e->r;
    const uint32_t scope = receipt_at(r, suspect)->counter;
    bool has_any = false;
    for (uint32_t ref = receipts_first(r, scope, receipt_read(r, suspect).id); ref > 0; ref = receipts_next(r, ref)) {
        if (ref == suspect || !was_reset(e, ref) || receipts_are_separate_uses(r, ref, suspect)) continue;
        uint32_t correction = receipts_first(r, scope, correction_id(r, ref));
        while (correction > 0 && !was_reset(e, correction)) correction = receipts_next(r, correction);
        has_any |= correction == 0;
        e->may_correct |= correction == 0 && is_replicated(e, ref);
    }
    return has_any;
}

static void sum_excess(struct examination *e, uint32_t suspect)
{
    const struct receipts *r = e->r;
    const struct receipt_data data = receipt_read(r, suspect);
    struct request_id id = correction_id(r, suspect);
    e->has_trailer = receipt_trailer(r, suspect) > 0;
    const bool has_winner = find_winner(e, suspect);
    /* A correction proves that there was a winner, whose receipt may have been dropped since. */
    const bool is_duplicate = add_corrections(e, suspect, id) || has_winner;
    bool is_surplus = is_duplicate;
    if (e->is_meter && !e->has_trailer) {
        /* A winner's corrections have their own id, so that they do not prove that it is a duplicate. */
        const struct request_id winner_id = request_id_derive(id, 0);
        (void)add_corrections(e, suspect, winner_id);
        is_surplus = is_duplicate || find_taken_copy(e, suspect);
        if (!is_duplicate) id = winner_id;
    }
    if (is_surplus) add_excess(e, suspect);
    e->may_correct = (e->may_correct || e->has_corrections) && !e->is_pending;
    /* A node that had the correction without its event could rename the meter. */
    if (e->is_meter) e->may_correct &= is_replicated(e, suspect);
    e->is_replicating |= e->is_pending;
    e->is_original = e->has_trailer && !e->has_rival && !e->has_corrections && !e->is_pending &&
                     (!e->has_earlier || receipt_counts_in_meter(e->key, suspect));
    e->is_closed = e->is_original || data.time_ms <= r->horizon_ms;
    const decimal amount = -e->excess > DECIMAL_MAX ? DECIMAL_MAX : -e->excess < DECIMAL_MIN ? DECIMAL_MIN : -e->excess;
    e->correction = (struct receipt_data){ .id = id,
                                           .delta = decimal_whole(amount),
                                           .fraction = decimal_fraction(amount),
                                           .time_ms = data.time_ms,
                                           .is_correction = true };
}

/* Once every member has had a witness before a poll, a deletion that the poll has not delivered clears it too. */
static void examine_witness(struct examination *e, uint32_t ref)
{
    e->earliest_ms = receipt_read(e->r, ref).time_ms;
    const bool is_late =
        removals_cover_writer(&e->r->removals, &receipt_chunk_of(e->r, ref)->log->writer, e->earliest_ms);
    e->is_closed = e->earliest_ms <= (is_late ? e->r->horizon_ms : receipts_settled_ms(e->r));
    if (!receipt_counts_in_meter(e->key, ref)) return;
    const struct witness_state state = e->pass->hooks->examine(e->key, &e->witness);
    e->is_missing = state.is_missing;
    e->is_replicating = state.is_pending || !is_replicated(e, ref);
    if (state.earliest_ms < e->earliest_ms) e->earliest_ms = state.earliest_ms;
}

static void examine_suspect(struct examination *e, uint32_t ref)
{
    e->is_witness = e->is_meter && witness_read(e->r, ref, &e->witness);
    (e->is_witness ? examine_witness : sum_excess)(e, ref);
}

/* The generation for a correction that is due in `g`; 0 if it has to wait. A receipt names only a commit, so the
 * correction must be in the first part that its commit adds to. The own open part serves if it ends with `g`, and is
 * taken if the counter is busy or already has many parts. */
static generation_id correction_generation(const struct stripe *s, uint32_t number, struct reader_view by,
                                           generation_id g)
{
    struct counter_room room;
    const struct counter_view view = stripe_view(s, number, &room);
    const struct replica_entry *own = view_find(view, atomic_load_explicit(&s->keyspace->own, memory_order_relaxed));
    if (!own) return g;
    const struct part_list parts = own->entry.extras ? own->entry.extras->parts : (struct part_list){ 0 };
    const bool is_busy = stripe_cell(s, number)->pending != 0;
    if (is_busy && parts.count > 0 && parts.items[parts.count - 1].seq == own->entry.seq) return 0;
    if (!entry_has_open_part(&own->entry) || (!is_busy && parts.count < CLOSED_PARTS_GOAL)) return g;
    struct counter_room head;
    const struct lifetime l = lifetime_of(s, number, by, view, &head);
    const generation_id open = entry_open_generation(view, (uint32_t)(own - view.entries));
    if (is_busy && open != own->entry.generation && open != GENERATION_LEGACY_PERSISTENT) return 0;
    if (lifetime_end_ms(&l, open) == lifetime_end_ms(&l, g)) return open;
    return is_busy ? 0 : g;
}

/* A failure leaves a difference from the leaf, which a sweep repairs. */
static void correct_coarser_buckets(const struct open_key *o, struct bucket leaf, const struct add_request *request)
{
    for (enum resolution r = leaf.resolution + 1; r < RESOLUTIONS; r++) {
        struct bucket_name room;
        const struct bytes name = bucket_encode(bucket_at(r, bucket_start_ms(leaf)), &room);
        uint32_t cell = key_member_find(o, KEY_METER, name).cell;
        if (stripe_unpack(o->s, &cell) != ERR_OK) return;
        if (cell > 0 && stripe_add_general(o->k, o->s, cell, o->by, request) != ERR_OK) return;
    }
}

/* False if the write has to wait or was refused; the next pass tries again. */
static bool correct(const struct examination *e)
{
    const struct open_key *o = e->key;
    uint32_t number = e->cell;
    if (stripe_unpack(o->s, &number) != ERR_OK) return false;
    struct name_buffer room;
    struct counter_name name = { .name = cell_name(o->s, stripe_cell(o->s, number), &room) };
    if (name.name.ptr != room.bytes) name.name.ptr = memcpy(room.bytes, name.name.ptr, name.name.len);
    name.hash = keyspace_hash(o->k, name.name);
    const struct add_request request = { .delta = e->correction.delta,
                                         .fraction = e->correction.fraction,
                                         .is_decimal = true,
                                         .generation = correction_generation(o->s, number, o->by, e->generation) };
    if (request.generation == 0) return false;
    uint32_t ref;
    spinlock_take(&e->r->lock);
    enum err err = receipts_add_pending(e->r, name, &e->correction, &ref);
    spinlock_give(&e->r->lock);
    if (err != ERR_OK) return false;
    err = keyspace_may_write(o->k);
    if (err == ERR_OK) err = stripe_add_general(o->k, o->s, number, o->by, &request);
    receipt_conclude(o->k, o->s, name, ref, err == ERR_OK);
    struct bucket leaf;
    if (err == ERR_OK && meter_bucket_of_name(name.name, &leaf)) correct_coarser_buckets(o, leaf, &request);
    return err == ERR_OK;
}

/* A copy, since a worker may abandon the receipt before the stripe is locked. Empty if it has been dropped. */
static struct bytes suspect_name(struct receipts *r, const struct suspect *suspect, struct name_buffer *room)
{
    spinlock_take(&r->lock);
    const uint32_t ref = suspect_receipt(r, suspect);
    const struct bytes name = ref > 0 ? receipt_name(r, ref) : bytes_of("", 0);
    memcpy(room->bytes, name.ptr, name.len);
    spinlock_give(&r->lock);
    return bytes_of(room->bytes, name.len);
}

static void examine(struct keyspace *k, const struct suspect *suspect, struct examination *e)
{
    struct name_buffer room;
    const struct bytes name = suspect_name(e->r, suspect, &room);
    if (name.len == 0) return;
    const struct name_parts parts = name_decode(name);
    const struct key_ref key = key_in_db(parts.key, keyspace_hash_key(k, parts.key), parts.db);
    struct open_key o = key_lock(k, &key);
    e->key = &o;
    e->is_meter = parts.kind == NAME_BUCKET;
    spinlock_take(&e->r->lock);
    const uint32_t ref = suspect_receipt(e->r, suspect);
    if (ref > 0) examine_suspect(e, ref);
    /* The corrector raises dormant_ms past a time only once all suspects from then are settled. */
    e->is_dormant = ref > 0 && !is_waiting(e) && e->r->removals.dormant_ms > suspect->changed_ms;
    const bool is_settled =
        (e->is_dormant && !e->lacks_copy) || (e->is_witness && suspect->clean_polls >= CLEAN_POLLS_MIN);
    /* So that a resent meter does not slow queries. */
    if (e->is_original || is_settled) receipt_at(e->r, ref)->is_suspect = false;
    e->is_closed |= is_settled;
    spinlock_give(&e->r->lock);
    const bool is_due = e->pass->corrects && e->excess != 0 && e->may_correct && !e->is_closed;
    const bool was_corrected = is_due && correct(e);
    /* Only after a second poll, which delivers the rest of a deletion that had partly arrived. */
    const bool restores = e->pass->corrects && e->is_missing && suspect->was_missing && !e->is_closed;
    if (restores && e->pass->hooks->restore(&o, &e->witness) == ERR_NOMEM) mem_tolerate_failure();
    key_unlock(&o);
    e->key = NULL;
    spinlock_take(&e->r->lock);
    e->r->stats.corrected += was_corrected && !e->has_corrections;
    e->r->stats.abandoned += e->is_closed && is_waiting(e);
    spinlock_give(&e->r->lock);
}

bool duplicate_pass_step(struct keyspace *k, struct duplicate_pass *pass, uint32_t suspects_max)
{
    REQUIRE(!k->proposal.is_open);
    struct receipts *r = k->receipts;
    struct suspect *suspects = (void *)r->suspects.ptr;
    for (; suspects_max > 0 && pass->next < r->suspects.len / sizeof *suspects; suspects_max--) {
        struct suspect *suspect = &suspects[pass->next];
        struct examination e = { r, pass, .is_closed = true, .earliest_ms = UINT64_MAX };
        /* A date from a clock that was ahead would keep the suspect from becoming dormant. */
        const bool is_misdated = suspect->changed_ms > keyspace_clock_ms(k) + CLOCK_ERROR_MS_MAX;
        if (suspect->changed_ms == 0 || is_misdated) suspect->changed_ms = keyspace_clock_ms(k);
        examine(k, suspect, &e);
        if (is_waiting(&e)) suspect->changed_ms = keyspace_clock_ms(k);
        if (e.is_closed) {
            r->suspects.len -= sizeof *suspects;
            *suspect = suspects[r->suspects.len / sizeof *suspects];
            continue;
        }
        pass->next++;
        pass->waiting += is_waiting(&e);
        pass->dormant += e.is_dormant;
        pass->has_witnesses |= e.is_witness;
        if (e.is_witness ? pass->has_polled : pass->corrects) {
            suspect->clean_polls = is_waiting(&e) || e.is_replicating ? 0 : suspect->clean_polls + 1;
            suspect->was_missing = e.is_missing;
        }
        if (suspect->clean_polls < CLEAN_POLLS_MIN && e.earliest_ms <= pass->horizon_ms)
            pass->horizon_ms = e.earliest_ms - 1;
    }
    if (pass->next < r->suspects.len / sizeof *suspects) return false;
    if (r->suspects.len == 0) buffer_release(&r->suspects);
    spinlock_take(&r->lock);
    r->stats.waiting = pass->waiting;
    spinlock_give(&r->lock);
    return true;
}

/* Removes the suspects that have been corrected, so that later reads are fast. */
static decimal uncorrected_excess(const struct open_key *o, struct buffer *list)
{
    struct suspect *suspects = (void *)list->ptr;
    decimal excess = 0;
    size_t kept = 0;
    for (size_t i = 0; i < list->len / sizeof *suspects; i++) {
        struct examination e = { o->k->receipts, &(struct duplicate_pass){ 0 }, .key = o };
        const uint32_t ref = suspect_receipt(e.r, &suspects[i]);
        sum_excess(&e, ref);
        if (e.is_closed || (e.excess == 0 && e.has_corrections)) continue;
        if (e.excess != 0) excess += e.excess + e.pending;
        suspects[kept++] = suspects[i];
    }
    list->len = kept * sizeof *suspects;
    return excess;
}

void keyspace_read_corrected(struct keyspace *k, const struct key_ref *key, struct bytes stored, decimal *value)
{
    struct receipts *r = k->receipts;
    struct open_key o = key_lock(k, key);
    const struct counter_name name = { keyspace_hash(k, stored), stored };
    spinlock_take(&r->lock);
    struct buffer *suspects = receipts_suspects_of(r, receipts_find_counter(r, name));
    const decimal excess = suspects ? uncorrected_excess(&o, suspects) : 0;
    spinlock_give(&r->lock);
    const uint32_t cell = suspects ? stripe_find(o.s, name.hash, stored) : 0;
    if (cell > 0) { /* a correction may have come after the caller's read */
        struct read_result reading;
        stripe_read(k, o.s, cell, o.by, &reading);
        const struct value current = stripe_value(o.s, cell, o.by, &reading);
        if (value_number(&current, value) == ERR_OK) *value -= excess;
    }
    key_unlock(&o);
}

/* Meters */

/* A pending receipt is examined once it is sealed, a moment later. */
static bool awaits_correction(const struct examination *blank, uint32_t ref)
{
    if (!receipt_chunk_of(blank->r, ref)->log) return true;
    if (!receipt_at(blank->r, ref)->is_suspect) return false;
    struct examination e = *blank;
    examine_suspect(&e, ref);
    return is_waiting(&e) && !e.is_closed;
}

bool meter_has_duplicates(const struct open_key *o, const struct witness_hooks *hooks, uint64_t from_ms, uint64_t to_ms)
{
    struct receipts *r = o->k->receipts;
    const struct examination blank = { r, &(struct duplicate_pass){ .hooks = hooks }, o, .is_meter = true };
    bool has_duplicates = false;
    spinlock_take(&r->lock);
    const uint32_t scope = meter_receipt_scope(o);
    const struct bytes contested = receipts_contested(r, scope);
    for (size_t i = 0; i < contested.len / sizeof(struct request_id) && !has_duplicates; i++) {
        const struct request_id id = ((const struct request_id *)(const void *)contested.ptr)[i];
        for (uint32_t ref = receipts_first(r, scope, id); ref > 0; ref = receipts_next(r, ref)) {
            struct bucket b;
            REQUIRE(meter_bucket_of_name(receipt_name(r, ref), &b));
            has_duplicates |=
                bucket_start_ms(b) < to_ms && bucket_end_ms(b) > from_ms && awaits_correction(&blank, ref);
        }
    }
    spinlock_give(&r->lock);
    return has_duplicates;
}
