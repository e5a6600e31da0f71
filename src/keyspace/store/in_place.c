/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/in_place.h"

#include "base/force.h"
#include "keyspace/store/collection.h"
#include "keyspace/store/placement.h"
#include "keyspace/store/position.h"

enum err stripe_reserve_entry(struct stripe *s, uint32_t number, const struct entry_place *place, uint32_t len)
{
    struct cell *c = stripe_cell(s, number);
    if (place->from + len <= place->to) return ERR_OK;
    const uint32_t needed = serialized_used(cell_serialized(s, c), place) + place->from + len - place->to;
    return needed > c->serialized_len ? cell_relocate(s, number, c, needed) : ERR_OK;
}

static enum err stripe_put_entry(struct stripe *s, uint32_t number, const struct entry_place *place,
                                 const struct replica_entry *writer)
{
    const struct cell *c = stripe_cell(s, number);
    uint8_t bytes[SERIALIZED_ENTRY_BYTES_MAX];
    if (place->index == SERIALIZED_ENTRIES_MAX) return ERR_TOO_LONG;
    const uint32_t len = serialized_write_entry(place, writer, bytes);
    const enum err err = stripe_reserve_entry(s, number, place, len);
    if (err == ERR_OK) serialized_splice(cell_serialized(s, c), place, bytes_of(bytes, len));
    return err;
}

/* Stores one or two entries for that cell, in *ret_sum until cell_adopt_sum. */
static enum err sum_store(struct stripe *s, uint32_t number, struct counter_view view, generation_id base,
                          struct cell *ret_sum)
{
    uint8_t bytes[2 * SERIALIZED_ENTRY_BYTES_MAX];
    const struct entry_place place = entry_place_untimed(base);
    uint32_t len = 0;
    for (uint32_t i = 0; i < view.count; i++) len += serialized_write_entry(&place, &view.entries[i], bytes + len);
    *ret_sum = (struct cell){ 0 };
    const enum err err = cell_relocate(s, number, ret_sum, len);
    if (err == ERR_OK) memcpy(arena_at(&s->arena, ret_sum->serialized), bytes, len);
    return err;
}

static void cell_adopt_sum(struct cell *c, const struct cell *sum)
{
    c->kind |= CELL_SERIALIZED;
    c->feed_exists = c->seq > 0;
    c->exists = c->is_sum = true;
    c->is_steady = c->is_timed = false;
    c->serialized = sum->serialized;
    c->serialized_len = sum->serialized_len;
}

/* Adds a second entry to an inline cell with nothing pending. */
static enum err inline_add_entry(struct stripe *s, uint32_t number, const struct replica_entry *writer)
{
    struct cell sum, *c = stripe_cell(s, number);
    struct replica_entry entries[] = { { c->replica, inline_entry(c, c->seq, c->net) }, *writer };
    const enum err err = sum_store(s, number, (struct counter_view){ entries, 2 }, c->generation, &sum);
    if (err == ERR_OK) cell_adopt_sum(c, &sum);
    return err;
}

/* The own entry before its first commit. See expanded_make_own for the self baseline. */
static struct replica_entry own_entry_new(const struct stripe *s, generation_id generation, struct extras *room)
{
    const uint64_t dropped_seq = keyspace_dropped_seq(s->keyspace);
    if (dropped_seq > 0) *room = (struct extras){ .self_baseline.seq = dropped_seq };
    return (struct replica_entry){ stripe_own(s),
                                   { .extras = dropped_seq > 0 ? room : NULL, .generation = generation } };
}

enum err stripe_create_own(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                           uint32_t position, uint32_t *ret_number, void **ret_retired)
{
    struct extras room;
    /* A generation equal to the base takes no bytes, so it decodes as whichever the caller gives the cell. */
    struct replica_entry own = own_entry_new(s, GENERATION_FIRST, &room);
    own.entry.position = position;
    const bool is_inline = !own.entry.extras && position_fits_name(position, name);
    struct cell sum = { 0 };
    const uint32_t number = stripe_next_cell(s);
    enum err err = is_inline ? ERR_OK : sum_store(s, number, (struct counter_view){ &own, 1 }, GENERATION_FIRST, &sum);
    if (err == ERR_OK) err = stripe_create(k, s, hash, name, ret_number, ret_retired);
    if (err != ERR_OK) {
        cell_truncate(s, number, &sum, 0);
        return err;
    }
    struct cell *c = stripe_cell(s, number);
    if (is_inline) {
        c->replica = (uint16_t)own.replica;
        cell_set_position(c, position);
    } else {
        cell_adopt_sum(c, &sum);
        c->is_steady = true;
    }
    return ERR_OK;
}

enum err stripe_prepare_increment(struct stripe *s, uint32_t number, struct reader_view by)
{
    struct cell *c = stripe_cell(s, number);
    struct extras room;
    struct entry_room found;
    struct entry_place place;
    struct replica_entry own = own_entry_new(s, c->generation, &room);
    if (cell_is_field(c)) own.entry.position = position_of_field(s, c, by);
    enum err err = cell_generation(c).kind == HOLDS_ONE ? ERR_OK : ERR_TOO_LONG;
    if (err == ERR_OK && cell_is_inline(c)) {
        err = inline_add_entry(s, number, &own);
    } else if (err == ERR_OK) {
        const struct entry entry = serialized_find(cell_serialized(s, c), own.replica, &found, &place);
        if (entry.seq == 0)
            err = stripe_put_entry(s, number, &place, &own);
        else if (entry.generation != c->generation || entry.position != own.entry.position)
            err = ERR_TOO_LONG; /* the increment may have to change these */
    }
    if (err == ERR_OK) c->is_steady = true;
    return err;
}

/* Merging */

/* A summand's contribution to the value, from its increments. */
static int128 entry_sum(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x || x->self_baseline.seq == 0) return entry->net;
    return x->self_baseline.seq > entry->seq ? 0 : entry->net - x->self_baseline.net;
}

/* Assignments compete, and an entry without an increment after its self baseline may delete the counter. */
static bool entry_only_adds(const struct entry *entry)
{
    return entry_is_summand(entry) && !extras_have_assignment(entry->extras) && entry_has_open_part(entry);
}

enum err stripe_create_sum(struct stripe *s, uint64_t hash, struct bytes name, const struct replica_entry *writer,
                           struct reader_view by, uint32_t *ret_number, void **ret_retired)
{
    struct replica_entry only = *writer;
    const generation_id generation = only.entry.generation;
    if (!entry_only_adds(&only.entry) || !value_is_small(entry_sum(&only.entry)) || FORCE(EXPAND)) return ERR_TOO_LONG;
    if (generation == GENERATION_UNRECORDED || generation == GENERATION_DISCARDED) return ERR_TOO_LONG;
    struct cell sum;
    const uint32_t number = stripe_next_cell(s);
    enum err err = sum_store(s, number, (struct counter_view){ &only, 1 }, generation, &sum);
    if (err == ERR_OK) err = stripe_create(s->keyspace, s, hash, name, ret_number, ret_retired);
    if (err != ERR_OK) {
        cell_truncate(s, number, &sum, 0);
        return err;
    }
    struct cell *c = stripe_cell(s, number);
    cell_adopt_sum(c, &sum);
    c->net = (int64_t)entry_sum(&only.entry);
    stripe_created_plain(s, number, generation, only.entry.position, by);
    if (cell_is_member(c) && collection_group(collection_of(s, c), c).state >= GROUP_MIXED) gc_queue_add(s, number);
    return ERR_OK;
}

/* Whether the counter has the same generations after `entry` has replaced `old`. */
static bool keeps_generations(const struct cell *c, const struct entry *old, const struct entry *entry)
{
    if (entry_has_open_part(old)) return entry->generation == old->generation;
    return plain_generation(entry->generation) == plain_generation(c->generation);
}

/* Whether the collection's position_max has to rise. */
static bool has_new_position(const struct stripe *s, const struct cell *c, const struct entry *entry)
{
    if (entry->position == 0) return false;
    const struct collection *coll = cell_is_field(c) ? collection_of(s, c) : NULL;
    return !coll || coll->has_estimate || entry->position > coll->position_max;
}

static enum err inline_merge(struct stripe *s, uint32_t number, const struct replica_entry *writer,
                             uint64_t *ret_old_seq)
{
    struct cell *c = stripe_cell(s, number);
    const struct entry *entry = &writer->entry;
    const bool is_same = c->replica == writer->replica;
    const int128 value = entry_sum(entry) + (is_same ? 0 : c->net);
    if (c->pending || !net_is_narrow(value) || (is_same && (entry->extras || entry->seq <= c->seq)))
        return ERR_TOO_LONG;
    if (!keeps_generations(c, &(struct entry){ .seq = is_same, .generation = c->generation }, entry) ||
        entry->position != cell_position(c))
        return ERR_TOO_LONG;
    const enum err err = is_same ? ERR_OK : inline_add_entry(s, number, writer);
    if (err != ERR_OK) return err;
    *ret_old_seq = is_same ? c->seq : 0;
    if (is_same) c->seq = entry->seq;
    c->net = (int64_t)value;
    return ERR_OK;
}

static enum err sum_merge(struct stripe *s, uint32_t number, const struct replica_entry *writer, uint64_t *ret_old_seq)
{
    struct cell *c = stripe_cell(s, number);
    struct entry_room room;
    struct entry_place place;
    const struct entry old = serialized_find(cell_serialized(s, c), writer->replica, &room, &place);
    const int128 added = entry_sum(&writer->entry) - entry_sum(&old);
    struct pending_record *record = c->pending ? stripe_pending_record(s, c->pending) : NULL;
    if (writer->entry.seq <= old.seq || extras_have_assignment(old.extras) || !value_is_small(c->net + added))
        return ERR_TOO_LONG;
    if (!keeps_generations(c, &old, &writer->entry) || has_new_position(s, c, &writer->entry)) return ERR_TOO_LONG;
    if (old.extras && !writer->entry.extras) return ERR_TOO_LONG; /* a tombstone has a fingerprint of its own */
    if (record && (writer->replica == stripe_own(s) || !value_is_small(record->net_stored + added)))
        return ERR_TOO_LONG;
    const enum err err = stripe_put_entry(s, number, &place, writer);
    if (err != ERR_OK) return err;
    c->net = (int64_t)(c->net + added);
    if (record) record->net_stored = (int64_t)(record->net_stored + added);
    *ret_old_seq = old.seq;
    return ERR_OK;
}

enum err stripe_merge_increments(struct stripe *s, uint32_t number, const struct replica_entry *writer,
                                 uint64_t *ret_old_seq)
{
    const struct cell *c = stripe_cell(s, number);
    if (!entry_only_adds(&writer->entry) || FORCE(EXPAND)) return ERR_TOO_LONG;
    if (!cell_is_inline(c) && !(cell_is_sum(c) && c->feed_exists)) return ERR_TOO_LONG;
    const enum err err =
        cell_is_inline(c) ? inline_merge(s, number, writer, ret_old_seq) : sum_merge(s, number, writer, ret_old_seq);
    if (cell_is_member(c)) derived_index_update(s, c, number, keyspace_view(s->keyspace, s));
    return err;
}
