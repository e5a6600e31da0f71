/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/collection.h"

#include "base/alloc.h"
#include "crdt/legacy/legacy_ttl.h"
#include "keyspace/store/packed.h"

/* The lifetime */

struct lifetime collection_lifetime(const struct stripe *s, const struct collection *coll, struct reader_view by,
                                    struct counter_room *room)
{
    const struct counter_view head = coll->head > 0 ? stripe_view(s, coll->head, room) : (struct counter_view){ 0 };
    struct lifetime l = {
        .holders = head.entries, .holders_count = head.count, .wall_ms = view_ms(by), .now_ms = view_ms(by)
    };
    FOR_EACH_GROUP (&coll->groups, g) lifetime_note_birth(&l, g->generation);
    for (uint32_t i = 0; i < head.count; i++) {
        if (head.entries[i].entry.extras) lifetime_note_holder(&l, head.entries[i].entry.extras);
    }
    legacy_collection_ttls(by.replicas, &l);
    return l;
}

static struct survey survey_data(const struct collection *coll, const struct lifetime *l)
{
    struct survey survey = { 0 };
    FOR_EACH_GROUP (&coll->groups, g) {
        if (g->type != GROUP_METADATA) (void)survey_add(&survey, l, g->generation);
    }
    return survey;
}

/* Rule (5). A generation that never ends is as good as a new one, so the first buckets of a copy join its ids. */
static bool ends_with(const struct survey *survey, const struct lifetime *l, generation_id generation)
{
    return lifetime_end_ms(l, generation) == (survey_has_live(survey) ? survey->last_end_ms : EXPIRY_NEVER);
}

struct survey collection_survey(const struct collection *coll, const struct lifetime *l)
{
    struct survey survey = survey_data(coll, l);
    FOR_EACH_GROUP (&coll->groups, g) {
        if (g->type == GROUP_METADATA && ends_with(&survey, l, g->generation))
            (void)survey_add(&survey, l, g->generation);
    }
    return survey;
}

generation_id collection_oldest_generation(const struct collection *coll)
{
    generation_id oldest = 0;
    FOR_EACH_GROUP (&coll->groups, g) oldest = oldest == 0 ? g->generation : lesser(oldest, g->generation);
    return coll->is_ungrouped ? 0 : oldest;
}

bool collection_owns_generation(const struct collection *coll, const struct lifetime *l, generation_id generation)
{
    FOR_EACH_GROUP (&coll->groups, g) {
        if (g->type != GROUP_METADATA && g->generation == generation) return true;
    }
    const struct survey survey = survey_data(coll, l);
    return ends_with(&survey, l, generation);
}

/* Derived indexes */

static void invalidate_indexes(struct stripe *s, struct collection *coll)
{
    for (const struct key_type_row *row = key_types; row < key_types + KEY_TYPES; row++)
        if (row->index) row->index->invalidate(s, coll);
}

size_t derived_index_bytes(const struct stripe *s, const struct collection *coll)
{
    size_t bytes = 0;
    for (const struct key_type_row *row = key_types; row < key_types + KEY_TYPES; row++)
        if (row->index) bytes += row->index->bytes(s, coll);
    return bytes;
}

/* Groups */

/* The type of its groups. */
static enum key_type member_type(const struct cell *member)
{
    const enum key_type type = key_type_of_member(cell_name_kind(member));
    return type == KEY_METER && cell_stored_bytes(member).len != BUCKET_NAME_BYTES ? GROUP_METADATA : type;
}

struct group_summary collection_group(const struct collection *coll, const struct cell *member)
{
    return groups_summarize(&coll->groups, member_type(member), cell_generation(member));
}

void collection_release(struct key_index *x, struct collection *coll)
{
    if (x->sweeping == coll->number) x->sweeping = 0;
    groups_release(&coll->groups, &x->heap_bytes);
    for (const struct key_type_row *row = key_types; row < key_types + KEY_TYPES; row++)
        if (row->index) row->index->release(x, coll);
}

static void enter_groups(const struct stripe *s, struct collection *coll, struct cell *member, struct counter_view view,
                         struct groups_change *change)
{
    cell_set_generation(member, groups_enter(&coll->groups, member_type(member), s->keyspace->replicas, view, change));
    if (!change->is_out_of_memory) return;
    mem_tolerate_failure();
    coll->is_ungrouped = true;
}

/* Rule (6). */
static void show_if_in_use(struct collection *coll, const struct cell *member, uint32_t number)
{
    if (cell_generation(member).kind == HOLDS_NOTHING || cell_set_show(&coll->members, number) == ERR_OK) return;
    mem_tolerate_failure();
    coll->is_ungrouped = true;
}

static void enter_packed(const struct stripe *s, struct collection *coll, generation_id generation,
                         struct groups_change *change)
{
    struct replica_entry only = { .entry = { .seq = 1, .generation = generation } };
    (void)groups_enter(&coll->groups, KEY_METER, s->keyspace->replicas, (struct counter_view){ &only, 1 }, change);
    if (!change->is_out_of_memory) return;
    mem_tolerate_failure();
    coll->is_ungrouped = true;
}

/* Only the ids of overlaps change in the cells, whose serialized entries are relative to any other mark. */
static void regroup_all(struct stripe *s, struct collection *coll)
{
    struct groups_change change = { .heap_bytes = &stripe_index(s->keyspace, s)->heap_bytes };
    groups_release(&coll->groups, change.heap_bytes);
    coll->is_ungrouped = false;
    for (uint32_t address = 0; (address = collection_next_address(s, coll, address)) > 0;) {
        const uint32_t number = stripe_locate(s, address);
        if (number_is_packed(number)) {
            enter_packed(s, coll, packed_value(s, address).generation, &change);
            continue;
        }
        struct cell *member = stripe_cell(s, number);
        struct counter_room room;
        const struct cell_generation mark = cell_generation(member);
        struct replica_entry only = { .entry = { .seq = 1, .generation = mark.only } };
        if (mark.kind == HOLDS_ONE) enter_groups(s, coll, member, (struct counter_view){ &only, 1 }, &change);
        if (mark.kind == HOLDS_SEVERAL) enter_groups(s, coll, member, cell_view(s, member, &room), &change);
        show_if_in_use(coll, member, number);
    }
}

/* Evaluating */

/* Adds the collection to its stripe's totals, or with a sign of -1 takes it out. */
static void update_totals(struct stripe *s, struct collection *coll, int sign)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    s->existing += (uint64_t)(sign * (int64_t)coll->length);
    if (sign > 0) coll->has_live_head = coll->head > 0 && coll->length > 0;
    if (sign > 0) coll->is_volatile = collection_is_counted(coll) && collection_expires_ms(coll) > 0;
    if (coll->has_live_head) x->live_heads += (uint32_t)sign;
    if (collection_is_counted(coll)) x->keys[coll->db] += (uint32_t)sign;
    if (coll->is_volatile) x->volatile_keys[coll->db] += (uint32_t)sign;
}

static bool counts_metadata(const struct collection *coll)
{
    return coll->type == KEY_METER && coll->length > 0;
}

static void evaluate(struct stripe *s, struct collection *coll, struct reader_view by)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    struct counter_room room;
    const struct lifetime l = collection_lifetime(s, coll, by, &room);
    const struct survey survey = collection_survey(coll, &l);
    const struct groups_events events = groups_evaluate(&coll->groups, &l, &survey);
    if (events.changes_liveness) invalidate_indexes(s, coll);
    if (events.has_ended) {
        coll->is_sweeping = true;
        if (x->sweeping == coll->number) x->sweeping = 0; /* it starts again */
        collection_drop_estimate(coll);
    }
    const uint32_t length = coll->length;
    update_totals(s, coll, -1);
    coll->length = 0;
    for (uint8_t type = 0; type < KEY_TYPES && coll->length == 0; type++) {
        coll->length = groups_count_live(&coll->groups, (enum key_type)type);
        if (coll->length > 0) coll->type = type & 7u;
    }
    if (counts_metadata(coll)) coll->length += groups_count_live(&coll->groups, GROUP_METADATA);
    if (coll->length != length) collection_drop_estimate(coll);
    update_totals(s, coll, 1);
    expiry_index_schedule(&x->timers, coll->number, collection_due_ms(coll));
}

void expiry_count(const struct keyspace *k, struct expiry_index *index, bool is_proposed)
{
    if (is_proposed)
        atomic_fetch_add((_Atomic(uint64_t) *)&k->proposal.expired, 1);
    else
        index->expired++;
}

void collection_refresh(struct stripe *s, struct collection *coll, struct reader_view by)
{
    const struct keyspace *k = s->keyspace;
    struct key_index *x = stripe_index(k, s);
    const uint32_t length = coll->length;
    const bool was_ungrouped = coll->is_ungrouped;
    if (was_ungrouped) regroup_all(s, coll);
    evaluate(s, coll, by);
    if (was_ungrouped) invalidate_indexes(s, coll);
    if (coll->length == length || coll->is_shadowed) return;
    const bool is_proposed = commit_is_proposed(k, coll->commit);
    if (coll->length == 0) expiry_count(k, &x->timers, is_proposed);
    uint32_t events = coll->length == 0 ? FEED_EXPIRED : length == 0 ? FEED_NEW : 0;
    if (is_proposed) events |= FEED_TENTATIVE;
    const cell_ref ref = cell_ref_of(k, s, CELL_IS_COLLECTION | coll->number);
    if (feed_is_on(k->feed)) feed_note(k->feed, &(struct feed_record){ ref, (uint32_t)coll->hash, events });
}

static bool is_counted(const struct collection *coll, const struct cell *member)
{
    const enum key_type type = member_type(member);
    const bool has_type = type == GROUP_METADATA ? counts_metadata(coll) : type == coll->type;
    return has_type && collection_group(coll, member).state < GROUP_ENDED;
}

void collection_regroup(struct stripe *s, uint32_t number, struct counter_view view, struct reader_view by)
{
    struct cell *member = stripe_cell(s, number);
    struct collection *coll = collection_of(s, member);
    collection_update(s, coll, by);
    collection_drop_estimate(coll);
    const uint32_t length = coll->length;
    const struct cell_generation old_mark = cell_generation(member);
    const bool was_grouped = !coll->is_ungrouped, was_counted = is_counted(coll, member);
    struct groups_change change = { .heap_bytes = &stripe_index(s->keyspace, s)->heap_bytes };
    enter_groups(s, coll, member, view, &change);
    if (old_mark.kind == HOLDS_NOTHING) show_if_in_use(coll, member, number);
    if (was_grouped) groups_leave(&coll->groups, member_type(member), old_mark, &change);
    if (change.needs_evaluation || coll->is_ungrouped) {
        evaluate(s, coll, by);
    } else if (was_counted != is_counted(coll, member)) {
        update_totals(s, coll, -1);
        coll->length = was_counted ? length - 1 : length + 1;
        update_totals(s, coll, 1);
    }
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.entries[i].entry.position > coll->position_max) coll->position_max = view.entries[i].entry.position;
    }
    if (length == 0 && coll->length > 0) coll->is_new = feed_is_on(s->keyspace->feed);
    if (length != coll->length) coll->was_emptied = coll->length == 0;
}

void collection_add_packed(struct stripe *s, struct collection *coll, generation_id generation)
{
    struct groups_change change = { .heap_bytes = &stripe_index(s->keyspace, s)->heap_bytes };
    enter_packed(s, coll, generation, &change);
    REQUIRE(!change.needs_evaluation);
    if (coll->type != KEY_METER) return;
    update_totals(s, coll, -1);
    coll->length++;
    update_totals(s, coll, 1);
}

void collection_shadow(struct stripe *s, struct collection *coll, bool is_shadowed)
{
    update_totals(s, coll, -1);
    coll->is_shadowed = is_shadowed;
    update_totals(s, coll, 1);
}

/* Reading */

uint32_t collection_scan_next(const struct stripe *s, struct collection *coll, uint32_t after)
{
    if (coll->is_ungrouped || address_is_of_bucket(after)) return collection_next_address(s, coll, after);
    const uint32_t number = cell_set_next_visible(&coll->members, after);
    if (number == 0) return collection_next_address(s, coll, BUCKET_ADDRESS_FIRST);
    const bool is_deleted = cell_generation(stripe_cell(s, number)).kind == HOLDS_NOTHING;
    if (is_deleted && cell_set_hide(&coll->members, number) != ERR_OK) mem_tolerate_failure();
    return number;
}

void collection_cache_estimate(struct collection *coll, uint32_t estimate)
{
    if (coll->is_ungrouped) return;
    FOR_EACH_GROUP (&coll->groups, g) {
        if (g->type == KEY_HASH) return;
    }
    coll->estimate = estimate;
    coll->has_estimate = true;
}

struct evaluation cell_evaluate(const struct stripe *s, const struct cell *c, struct counter_view view,
                                struct reader_view by)
{
    struct counter_room head_room;
    const struct lifetime lifetime = cell_is_member(c) ? collection_lifetime(s, collection_of(s, c), by, &head_room)
                                                       : counter_lifetime(by.replicas, view, view_ms(by));
    return counter_evaluate(by.replicas, view, &lifetime);
}

void cell_read_uncached(const struct stripe *s, const struct cell *c, struct reader_view by,
                        struct read_result *reading)
{
    struct counter_room room;
    const struct evaluation e = cell_evaluate(s, c, cell_view(s, c, &room), by);
    reading_set_value(reading, e.form, e.value);
    reading->exists = survey_has_live(&e.survey);
    reading->expires_ms = survey_expires_ms(&e.survey);
}

void collection_read_member(struct stripe *s, const struct cell *member, struct reader_view by,
                            struct read_result *reading)
{
    struct collection *coll = collection_of(s, member);
    collection_update(s, coll, by);
    const struct group_summary group = collection_group(coll, member);
    if (coll->is_ungrouped || group.state == GROUP_MIXED) {
        cell_read_uncached(s, member, by, reading);
        return;
    }
    reading->exists = group.state < GROUP_ENDED;
    if (!reading->exists) reading_set_value(reading, VALUE_INTEGER, 0);
    reading->expires_ms = reading->exists && group.end_ms < EXPIRY_NEVER ? group.end_ms : 0;
}

static struct group_summary packed_group(const struct collection *coll, generation_id generation)
{
    return groups_summarize(&coll->groups, KEY_METER,
                            (struct cell_generation){ HOLDS_ONE, .only = plain_generation(generation) });
}

enum group_state collection_member_state(const struct stripe *s, const struct collection *coll, uint32_t number)
{
    return number_is_packed(number) ? packed_group(coll, packed_value(s, number).generation).state
                                    : collection_group(coll, stripe_cell(s, number)).state;
}

/* When the buckets of that generation expire; 0 if they have. */
static uint64_t buckets_end_ms(const struct stripe *s, const struct collection *coll, generation_id generation,
                               struct reader_view by)
{
    if (!coll->is_ungrouped) {
        const struct group_summary group = packed_group(coll, generation);
        return group.state < GROUP_ENDED ? group.end_ms : 0;
    }
    struct counter_room room;
    const struct lifetime l = collection_lifetime(s, coll, by, &room);
    return lifetime_is_live(&l, plain_generation(generation)) ? lifetime_end_ms(&l, plain_generation(generation)) : 0;
}

void collection_read_packed(struct stripe *s, uint32_t address, struct reader_view by, struct read_result *ret_reading)
{
    struct collection *coll = stripe_collection(s, address);
    collection_update(s, coll, by);
    const struct packed_value value = packed_value(s, address);
    const uint64_t end_ms = buckets_end_ms(s, coll, value.generation, by);
    *ret_reading = (struct read_result){ .exists = end_ms > 0, .expires_ms = end_ms < EXPIRY_NEVER ? end_ms : 0 };
    if (end_ms > 0)
        reading_set_value(ret_reading, decimal_fraction(value.amount) != 0 ? VALUE_DECIMAL : VALUE_INTEGER,
                          decimal_whole(value.amount));
}

uint64_t collection_read_run(const struct stripe *s, const struct collection *coll, uint32_t run, uint64_t slots,
                             struct reader_view by, decimal *ret_amounts)
{
    generation_id generations[RUN_SLOTS], live = GENERATION_DISCARDED; /* the last one that was found to live */
    packed_values(stripe_runs(s), run, slots, ret_amounts, generations);
    for (uint64_t rest = slots; rest != 0; rest &= rest - 1) {
        const uint32_t slot = (uint32_t)__builtin_ctzll(rest);
        if (generations[slot] == live || buckets_end_ms(s, coll, generations[slot], by) > 0)
            live = generations[slot];
        else
            slots &= ~(UINT64_C(1) << slot);
    }
    return slots;
}

/* Invariants */

static bool member_is_grouped(const struct stripe *s, const struct collection *coll, const struct cell *member)
{
    struct counter_room room;
    const struct counter_view view = cell_view(s, member, &room);
    return groups_match(&coll->groups, member_type(member), cell_generation(member), s->keyspace->replicas, view) ||
           view_has_ignored_baseline(view);
}

const char *collection_check(const struct stripe *s, const struct collection *coll)
{
    const struct key_index *x = stripe_index(s->keyspace, s);
    if (collection_due_ms(coll) < EXPIRY_NEVER &&
        !expiry_index_covers(&x->timers, coll->number, collection_due_ms(coll)))
        return "the expiry timer would miss a collection";
    if (x->sweeping == coll->number && !coll->is_sweeping) return "a sweep has begun that is not due";
    uint32_t length = 0, grouped = 0;
    for (uint32_t address = 0; (address = collection_next_address(s, coll, address)) > 0;) {
        const uint32_t number = stripe_locate(s, address);
        if (number == 0) return "a collection lists a member that is not stored";
        if (number_is_packed(number)) {
            const enum group_state state = collection_member_state(s, coll, number);
            if (!coll->is_ungrouped && state == GROUP_NONE) return "a packed bucket is in no group";
            grouped++;
            length += coll->type == KEY_METER && state < GROUP_ENDED;
            continue;
        }
        const struct cell *member = stripe_cell(s, number);
        if (!cell_is_member(member) || collection_of(s, member) != coll) return "a collection lists a foreign cell";
        if (!coll->is_ungrouped && !member_is_grouped(s, coll, member)) return "a member is in the wrong group";
        const bool is_in_use = cell_generation(member).kind != HOLDS_NOTHING;
        if (!coll->is_ungrouped && is_in_use && cell_set_is_hidden(&coll->members, number))
            return "scans would skip a member that is in use";
        grouped += is_in_use;
        length += is_counted(coll, member);
    }
    if (coll->is_ungrouped) return NULL;
    if (length != coll->length) return "the length of a collection is not the number of its members";
    if (length > 0 && groups_count_live(&coll->groups, (enum key_type)coll->type) == 0)
        return "a collection exists without data";
    const char *violation = groups_check(&coll->groups, grouped);
    for (const struct key_type_row *row = key_types; row < key_types + KEY_TYPES && !violation; row++)
        if (row->index) violation = row->index->check(s, coll);
    return violation;
}
