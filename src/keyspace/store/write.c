/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/write.h"

#include "crdt/gc/receiver.h"
#include "crdt/gc/rules.h"
#include "crdt/part_baselines.h"
#include "crdt/reset.h"
#include "keyspace/format_gate.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/position.h"

/* The key as it is before a write. Large: do not initialize it. */
struct key_state {
    struct lifetime lifetime;
    struct survey survey;
    struct evaluation evaluation; /* of a plain counter */
    uint64_t timestamp;           /* for the write: later than every timestamp of the cell and its key */
    struct counter_room room;
};

/* The HLC is per key, so a peer whose clock is far ahead disturbs only the keys that it wrote. */
static uint64_t timestamp_after(struct reader_view by, uint64_t latest)
{
    if (by.now_us > latest) return by.now_us;
    return latest < UINT64_MAX ? latest + 1 : latest;
}

static uint64_t collection_latest_timestamp(const struct collection *coll, const struct lifetime *l)
{
    uint64_t latest = entries_latest_timestamp(l->holders, l->holders_count);
    FOR_EACH_GROUP (&coll->groups, group) {
        const uint64_t born = generation_born(group->generation);
        if (born > latest) latest = born;
    }
    return latest;
}

/* Leaves the survey and the evaluation of a plain counter unset. */
static void key_state_begin(struct key_state *state, const struct stripe *s, const struct cell *c,
                            struct counter_view view, struct reader_view by)
{
    uint64_t latest = entries_latest_timestamp(view.entries, view.count);
    if (cell_is_in_collection(c)) {
        const struct collection *coll = collection_of(s, c);
        state->lifetime = collection_lifetime(s, coll, by, &state->room);
        state->survey = collection_survey(coll, &state->lifetime);
        const uint64_t of_key = collection_latest_timestamp(coll, &state->lifetime);
        if (of_key > latest) latest = of_key;
    } else {
        state->lifetime = counter_lifetime(by.replicas, view, view_ms(by));
    }
    state->timestamp = timestamp_after(by, latest);
}

static void key_state_init(struct key_state *state, const struct stripe *s, const struct cell *c,
                           struct counter_view view, struct reader_view by)
{
    key_state_begin(state, s, c, view, by);
    if (cell_is_in_collection(c)) return;
    state->evaluation = counter_evaluate(by.replicas, view, &state->lifetime);
    state->survey = state->evaluation.survey;
}

static generation_id start_generation(struct key_state *state)
{
    const generation_id g = lifetime_start(&state->lifetime, state->timestamp);
    lifetime_note_birth(&state->lifetime, g);
    return g;
}

/* A TTL that the write sets covers the generation, so it does not matter whether another is in transit. */
static generation_id join_generation(struct key_state *state, bool sets_ttl)
{
    if (!survey_has_live(&state->survey)) return start_generation(state);
    return sets_ttl ? state->survey.longest : state->survey.joined;
}

generation_id stripe_next_generation(const struct stripe *s, const struct collection *coll, struct reader_view by)
{
    if (!coll) return generation_make(by.now_us, ORIGIN_WITHOUT_TTL);
    struct counter_room room;
    const struct lifetime l = collection_lifetime(s, coll, by, &room);
    return lifetime_start(&l, timestamp_after(by, collection_latest_timestamp(coll, &l)));
}

generation_id stripe_joined_generation(const struct stripe *s, const struct collection *coll, generation_id g,
                                       struct reader_view by)
{
    struct counter_room room;
    const struct lifetime l = collection_lifetime(s, coll, by, &room);
    const struct survey survey = collection_survey(coll, &l);
    return survey.longest == g ? survey.joined : g;
}

generation_id stripe_first_generation(struct stripe *s, const struct cell *c, struct reader_view by)
{
    if (!cell_is_in_collection(c)) return generation_make(by.now_us, ORIGIN_WITHOUT_TTL);
    struct key_state state;
    collection_update(s, collection_of(s, c), by);
    key_state_init(&state, s, c, (struct counter_view){ 0 }, by);
    return join_generation(&state, false);
}

/* The record after a TTL that covers `g`, which is about to live, and the generations that already do. */
static struct ttl_record record_with(const struct stripe *s, const struct key_state *state, const struct entry *own,
                                     generation_id g, struct ttl_request request)
{
    static const struct ttl_record none;
    struct ttl ttl = { g, state->timestamp, request.ms };
    if (request.kind == TTL_AFTER) ttl.at_ms = lifetime_after_ms(&state->lifetime, request.ms);
    if (survey_has_live(&state->survey)) {
        const bool is_catching_up = atomic_load_explicit(&s->keyspace->is_catching_up, memory_order_relaxed);
        const generation_id oldest = is_catching_up ? state->survey.oldest_certain : state->survey.oldest;
        if (oldest < ttl.since) ttl.since = oldest;
    }
    return lifetime_record(&state->lifetime, own->extras ? &own->extras->ttls : &none, ttl);
}

/* TTLs */

enum err stripe_set_ttl(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                        struct ttl_request ttl)
{
    struct own_change own;
    struct key_state state;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    key_state_init(&state, s, stripe_cell(s, number), own.view, by);
    const struct ttl_record record = record_with(s, &state, own.entry, join_generation(&state, true), ttl);
    err = entry_renew(own.entry, own.replica, own.pending_seq);
    if (err == ERR_OK) own.entry->extras->ttls = record;
    own.has_changed = err == ERR_OK;
    stripe_end_own(k, s, number, &own);
    return err;
}

/* The generations that the replaced one has ended must stay ended. */
static void own_defer_ttl(const struct stripe *s, const struct cell *c, const struct own_change *own,
                          const struct lifetime *l, struct deferred_ttl ttl)
{
    struct extras *x = own->entry->extras;
    const struct deferred_ttl *old = &x->rare->deferred;
    struct ttl_copy copy = { l, .timestamp = old->at_ms <= l->now_ms ? old->timestamp : 0 };
    if (cell_is_in_collection(c)) {
        FOR_EACH_GROUP (&collection_of(s, c)->groups, group) ttl_copy_add(&copy, group->generation);
    } else {
        ttl_copy_add_counter(&copy, own->by.replicas, own->view, (struct counter_view){ 0 });
    }
    const struct ttl passed = ttl_copy_end(&copy);
    if (passed.timestamp > 0) x->ttls = ttl_record_with_passed(&x->ttls, passed);
    x->rare->deferred = lifetime_defer(l, extras_deferred_ttl(x), ttl);
}

enum err stripe_defer_ttl(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                          struct ttl_request ttl, uint8_t conditions)
{
    struct own_change own;
    struct key_state state;
    const struct cell *c = stripe_cell(s, number);
    const bool is_quiet = !c->pending || stripe_pending_record(s, c->pending)->is_quiet;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    key_state_begin(&state, s, c, own.view, by);
    /* With a timestamp before the key's time, it would revive what has ended since. */
    const struct deferred_ttl deferred = { greater(state.timestamp, state.lifetime.now_ms * 1000),
                                           ttl.kind == TTL_AFTER ? lifetime_after_ms(&state.lifetime, ttl.ms) : ttl.ms,
                                           conditions };
    own.is_quiet = is_quiet;
    /* One that has passed could end the generation that sets the key's time. Its later copy would set that back. */
    if (deferred.at_ms > state.lifetime.now_ms) {
        keyspace_use_format_8(k);
        err = entry_renew(own.entry, own.replica, own.pending_seq);
        own.has_changed = err == ERR_OK;
        if (err == ERR_OK) err = extras_reserve_rare(own.entry->extras, 0);
        if (err == ERR_OK) own_defer_ttl(s, c, &own, &state.lifetime, deferred);
    }
    stripe_end_own(k, s, number, &own);
    return err;
}

/* Assignments */

static enum err entry_create(struct entry *own, uint32_t own_replica, uint64_t pending_seq, struct assignment assigned)
{
    const enum err err = entry_renew(own, own_replica, pending_seq);
    if (err != ERR_OK) return err;
    assigned.created = assigned.timestamp.time;
    assigned.timestamp = own->extras->assigned.timestamp;
    assignment_replace(&own->extras->assigned, assigned);
    if (!entry_has_open_part(own)) own->generation = assigned.generation;
    return ERR_OK;
}

static uint32_t position_assigned(const struct stripe *s, const struct cell *c, struct counter_view view,
                                  const struct lifetime *l, const struct assign_request *request)
{
    if (!cell_is_field(c) || request->kind == ASSIGN_DELETE || request->kind == ASSIGN_REMOVE) return 0;
    return request->position ? *request->position : position_after_write(s, c, view, l, FIELD_IS_ASSIGNED);
}

static enum err own_reset(const struct keyspace *k, const struct own_change *change, struct entry *entry,
                          const struct lifetime *l, const struct assign_request *request,
                          const struct assignment *assigned)
{
    const struct counter_view view = change->view;
    if (request->kind == ASSIGN_IF_ABSENT) return entry_create(entry, change->replica, change->pending_seq, *assigned);
    if (!request->spares_ended || !counter_evaluate(change->by.replicas, view, l).survey.has_ended)
        return entry_observe_reset(entry, change->replica, change->pending_seq, view.entries, view.count - 1, assigned);
    REQUIRE(entry == change->entry);
    return entries_reset_live(change->by.replicas, view, change->pending_seq, l, assigned,
                              keyspace_may_use_format_8(k));
}

enum err own_assign(const struct stripe *s, uint32_t number, const struct own_change *change, struct entry *entry,
                    const struct assign_request *request)
{
    struct key_state state;
    const struct counter_view view = change->view;
    const bool sets_ttl = request->ttl.kind != TTL_KEEP;
    if (sets_ttl || (request->kind != ASSIGN_SET && request->kind != ASSIGN_DELETE))
        key_state_init(&state, s, stripe_cell(s, number), view, change->by);
    else
        key_state_begin(&state, s, stripe_cell(s, number), view, change->by); /* it joins no generation */
    struct assignment assigned = { .timestamp = { state.timestamp, view.entries[view.count - 1].replica } };
    if (request->time > 0) assigned.timestamp.time = request->time;
    const uint32_t position = position_assigned(s, stripe_cell(s, number), view, &state.lifetime, request);
    if (request->kind == ASSIGN_REMOVE) {
        assigned.timestamp = entries_observed_timestamp(change->by.replicas, view.entries, view.count);
    } else if (request->kind != ASSIGN_DELETE) {
        if (assignment_set_value(&assigned, &request->value) != ERR_OK) return ERR_NOMEM;
        assigned.generation = request->generation;
        if (!request->generation)
            assigned.generation =
                request->kind == ASSIGN_SET && !sets_ttl ? start_generation(&state) : join_generation(&state, sets_ttl);
    }
    struct ttl_record record;
    if (sets_ttl) record = record_with(s, &state, entry, assigned.generation, request->ttl);
    const enum err err = own_reset(s->keyspace, change, entry, &state.lifetime, request, &assigned);
    if (err != ERR_OK) assignment_replace(&assigned, (struct assignment){ 0 });
    if (err == ERR_OK && sets_ttl) entry->extras->ttls = record;
    if (err == ERR_OK) entry->position = position;
    return err;
}

/* Whether the request changes only the bytes of a member's own text, so that its last evaluation and its group stay
 * valid. With increments, the value would depend on whether the text is a number. */
static bool only_replaces_text(const struct cell *c, const struct own_change *own, const struct assign_request *request)
{
    if (request->kind != ASSIGN_IF_ABSENT || request->time == 0 || request->generation == 0) return false;
    if (request->value.form != VALUE_TEXT || request->ttl.kind != TTL_KEEP) return false;
    if (!cell_is_member(c) || cell_is_field(c) || !own->entry->extras) return false;
    const struct assignment *held = &own->entry->extras->assigned;
    if (!held->text || held->created != request->time || held->generation != request->generation) return false;
    for (uint32_t i = 0; i < own->view.count; i++) {
        const struct entry *entry = &own->view.entries[i].entry;
        if (entry_has_open_part(entry) || (entry->extras && entry->extras->parts.count > 0)) return false;
    }
    return !view_has_baselines(own->view);
}

static enum err own_replace_text(struct keyspace *k, struct stripe *s, uint32_t number, struct own_change *own,
                                 const struct assign_request *request)
{
    const struct cell *c = stripe_cell(s, number);
    struct collection *coll = collection_of(s, c);
    struct assignment assigned = { .timestamp.time = request->time, .generation = request->generation };
    enum err err = assignment_set_value(&assigned, &request->value);
    if (err == ERR_OK)
        err = entry_create(own->entry, own->replica, own->pending_seq, assigned); /* it has extras, so cannot fail */
    own->has_changed = err == ERR_OK;
    collection_drop_estimate(coll);
    derived_index_update(s, c, number, own->by);
    stripe_resized(s, c->expanded);
    if (collection_group(coll, c).state >= GROUP_MIXED || !gc_is_idle(own->view)) gc_queue_add(s, number);
    stripe_store_own(k, s, number, own);
    return err;
}

enum err stripe_assign(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                       const struct assign_request *request)
{
    struct own_change own;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    if (only_replaces_text(stripe_cell(s, number), &own, request)) return own_replace_text(k, s, number, &own, request);
    err = own_assign(s, number, &own, own.entry, request);
    if (err == ERR_OK && own.entry->extras->rare) keyspace_use_format_8(k);
    own.has_changed = err == ERR_OK;
    stripe_end_own(k, s, number, &own);
    return err;
}

/* Increments */

/* The own open part is preferred to the longest generation, `g`, since it needs no new part. */
static generation_id prefer_own(const struct own_change *own, const struct key_state *state, generation_id g)
{
    if (own->entry->generation == g || !entry_has_open_part(own->entry)) return g;
    const struct lifetime *l = &state->lifetime;
    const generation_id open = entry_open_generation(own->view, own->view.count - 1);
    const bool is_held = entry_contribution(own->view, own->view.count - 1, l).exists;
    return is_held && survey_allows_write(&state->survey, open, lifetime_end_ms(l, open)) ? open : g;
}

static bool adds_decimal(const struct entry *own, int64_t fraction)
{
    return fraction != 0 || (own->extras && own->extras->is_decimal);
}

/* The increment in the unit of the part that takes it. */
static int128 units_of(const struct entry *own, int128 delta, int64_t fraction)
{
    return adds_decimal(own, fraction) ? delta * DECIMAL_ONE + fraction : delta;
}

static enum err may_add(const struct own_change *own, const struct evaluation *e, const struct add_request *request)
{
    int128 value = e->value + request->delta;
    if (e->form != VALUE_INTEGER && !request->is_decimal && !request->generation) return ERR_NOT_INTEGER;
    if (request->is_decimal) {
        const struct value text = evaluation_value(e);
        decimal number = e->fraction;
        const enum err err = e->form == VALUE_TEXT ? value_number(&text, &number) : ERR_OK;
        if (err != ERR_OK && !request->generation) return err;
        amount_add(&value, &(int64_t){ 0 }, 0, number + request->fraction);
    }
    const int128 units = units_of(own->entry, request->delta, request->fraction), net = own->entry->net + units;
    if (net > NET_MAX || net < -NET_MAX) return ERR_RANGE;
    /* Concurrent increments can push the value out of range, so allow those that move it back. */
    return (value > INT64_MAX && units > 0) || (value < INT64_MIN && units < 0) ? ERR_RANGE : ERR_OK;
}

static enum err own_add(const struct stripe *s, struct key_state *state, struct own_change *own, int128 delta,
                        const struct add_request *request)
{
    const bool sets_ttl = request->ttl.kind != TTL_KEEP;
    generation_id g = request->generation ? request->generation : join_generation(state, sets_ttl);
    if (!request->generation && survey_has_live(&state->survey)) g = prefer_own(own, state, g);
    struct ttl_record record;
    if (sets_ttl) record = record_with(s, state, own->entry, g, request->ttl);
    enum err err = sets_ttl ? entry_renew(own->entry, own->replica, own->pending_seq) : ERR_OK;
    own->has_changed |= sets_ttl && err == ERR_OK;
    if (err == ERR_OK)
        err = request->fraction != 0 ? entry_enter_decimal(own->view, own->pending_seq, g, &state->lifetime)
                                     : entry_enter(own->view, own->pending_seq, g, &state->lifetime);
    if (err != ERR_OK) return err;
    own->has_changed = true;
    if (sets_ttl) own->entry->extras->ttls = record;
    return entry_add(own->entry, own->pending_seq, units_of(own->entry, delta, request->fraction));
}

static enum err place_field(const struct stripe *s, const struct cell *c, struct own_change *own,
                            const struct lifetime *l)
{
    const uint32_t position = position_after_write(s, c, own->view, l, FIELD_IS_INCREMENTED);
    if (position == own->entry->position) return ERR_OK;
    const enum err err = entry_renew(own->entry, own->replica, own->pending_seq);
    if (err == ERR_OK) own->entry->position = position;
    own->has_changed = err == ERR_OK;
    return err;
}

enum err stripe_add_general(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                            const struct add_request *request)
{
    struct own_change own;
    struct key_state state;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    key_state_init(&state, s, stripe_cell(s, number), own.view, by);
    const struct cell *c = stripe_cell(s, number);
    if (cell_is_in_collection(c)) state.evaluation = counter_evaluate(by.replicas, own.view, &state.lifetime);
    err = may_add(&own, &state.evaluation, request);
    if (err == ERR_OK && cell_is_field(c)) err = place_field(s, c, &own, &state.lifetime);
    if (err == ERR_OK) err = own_add(s, &state, &own, request->delta, request);
    stripe_end_own(k, s, number, &own);
    return err;
}

/* Drains */

enum err stripe_drain_local(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                            bool subtracts, int64_t *ret_amount)
{
    struct own_change own;
    struct key_state state;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    key_state_init(&state, s, stripe_cell(s, number), own.view, by);
    const struct contribution total =
        entries_local(by.replicas, own.view, own.view.entries[own.view.count - 1].replica, &state.lifetime);
    const int64_t amount = value_clamped(total.amount);
    if (!subtracts && amount == total.amount && total.fraction == 0) {
        err = entries_drain(by.replicas, own.view, own.pending_seq, &state.lifetime);
        own.has_changed = err == ERR_OK;
    } else if (amount != 0) { /* a fraction, or an excess over 64 bits, stays in the counter */
        err = own_add(s, &state, &own, -(int128)amount, &(struct add_request){ 0 });
    }
    stripe_end_own(k, s, number, &own);
    if (err == ERR_OK) *ret_amount = amount;
    return err;
}
