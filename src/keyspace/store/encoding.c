/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/encoding.h"

#include "base/alloc.h"
#include "base/force.h"
#include "base/short.h"
#include "crdt/reset.h"
#include "keyspace/store/placement.h"
#include "keyspace/store/versions.h"

#define PADDING_BYTES_MAX 2u /* lengths vary by this much from one write to the next */
#define TEXT_PADDING_BYTES 16u

/* Reading */

static struct entry inline_durable(const struct stripe *s, const struct cell *c)
{
    return inline_entry(c, c->seq, c->pending ? stripe_pending_record(s, c->pending)->net_stored : c->net);
}

/* Of a cell that is not expanded. The own entry has seq 0 before its first commit. */
static struct counter_view cell_decode(const struct stripe *s, const struct cell *c, struct counter_room *room)
{
    if (cell_is_serialized(c)) {
        serialized_read(cell_serialized(s, c), &room->decoded);
        return (struct counter_view){ room->decoded.entries, room->decoded.count };
    }
    room->decoded.entries[0] = (struct replica_entry){ c->replica, inline_durable(s, c) };
    return (struct counter_view){ room->decoded.entries, 1 };
}

struct counter_view cell_view_durable(const struct stripe *s, const struct cell *c, struct counter_room *room)
{
    struct counter_view view = cell_decode(s, c, room);
    if (cell_versions(s, c)) view_find(view, stripe_own(s))->entry = cell_durable(s, c, &room->durable);
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.entries[i].entry.seq == 0) view.entries[i] = view.entries[--view.count];
    }
    return view;
}

struct entry cell_durable(const struct stripe *s, const struct cell *c, struct entry_room *room)
{
    struct entry_place place;
    if (cell_versions(s, c)) return version_entry(s, cell_versions(s, c), room);
    if (cell_is_serialized(c)) return serialized_find(cell_serialized(s, c), stripe_own(s), room, &place);
    return cell_is_expanded(c) ? c->expanded->entries[c->expanded->own].entry : inline_durable(s, c);
}

struct entry cell_entry(const struct stripe *s, const struct cell *c, uint32_t replica, struct counter_room *room)
{
    if (c->pending && replica == stripe_own(s)) return cell_durable(s, c, &room->durable);
    const struct counter_view view = cell_is_expanded(c) ? expanded_view(c->expanded) : cell_decode(s, c, room);
    const struct replica_entry *writer = view_find(view, replica);
    return writer ? writer->entry : (struct entry){ 0 };
}

void cell_apply_increments(const struct stripe *s, const struct cell *c, struct entry *own)
{
    const struct pending_record *record = stripe_pending_record(s, c->pending);
    const uint64_t published = keyspace_seq_before(s->keyspace, 0);
    /* An inline cell has the durable seq, which may be old. So the record's low half is widened relative to another. */
    if (cell_is_inline(c) && record->is_in_flight)
        own->seq = published + (uint64_t)(int32_t)(record->seq - (uint32_t)published);
    if (record->state != OWN_REWRITTEN) own->seq = (own->seq > 0 ? own->seq : published) + c->has_increments;
    const enum err err = entry_add(own, own->seq, (int128)c->net - record->net_stored);
    REQUIRE(err == ERR_OK);
}

/* Whether the decoded own entry is not the newest version. */
static bool cell_is_ahead(const struct cell *c)
{
    return cell_is_serialized(c) ? c->has_increments : c->pending > 0;
}

struct counter_view cell_view(const struct stripe *s, const struct cell *c, struct counter_room *room)
{
    if (cell_is_expanded(c)) return expanded_view(c->expanded);
    if (cell_is_free(c)) return (struct counter_view){ 0 };
    const struct counter_view view = cell_decode(s, c, room);
    if (cell_is_ahead(c)) cell_apply_increments(s, c, &view_find(view, stripe_own(s))->entry);
    return view;
}

/* Expanding */

void stripe_resized(struct stripe *s, struct expanded *copy)
{
    s->heap_bytes -= copy->counted_bytes;
    copy->counted_bytes = expanded_bytes(copy);
    s->heap_bytes += copy->counted_bytes;
}

void stripe_set_expanded(struct stripe *s, struct cell *c, struct expanded *copy)
{
    REQUIRE(!cell_is_expanded(c));
    if (!cell_is_serialized(c)) c->serialized_len = 0;
    c->expanded = copy;
    c->kind = (uint8_t)((c->kind & ~(CELL_SERIALIZED | CELL_NOT_INTEGER)) | CELL_EXPANDED);
    c->has_increments = false;
    stripe_resized(s, copy);
}

/* For the working copy of a cell that is ahead of its entries. */
static enum err expanded_catch_up(struct stripe *s, const struct cell *c, struct entry *own)
{
    struct pending_record *record = stripe_pending_record(s, c->pending);
    struct pending_record saved = *record;
    if (cell_is_inline(c)) saved.versions = NULL;
    const struct serialized data = cell_is_inline(c) ? (struct serialized){ 0 } : cell_serialized(s, c);
    if (saved.state == OWN_COMMITTED && versions_save(s, &saved, own, data) != ERR_OK) return ERR_NOMEM;
    if (cell_is_inline(c) && saved.is_in_flight) {
        saved.versions->has_inline_commits = true;
        saved.versions->last_inline_commit = saved.commit;
    }
    if (c->has_increments) saved.is_quiet = false;
    cell_apply_increments(s, c, own);
    *record = saved;
    return ERR_OK;
}

enum err stripe_force_expand(struct stripe *s, struct cell *c)
{
    if (cell_is_expanded(c)) return ERR_OK;
    struct counter_room room;
    const struct counter_view view = cell_decode(s, c, &room);
    struct expanded *copy = expanded_copy_of(view);
    enum err err = copy ? ERR_OK : ERR_NOMEM;
    /* With its own entry known, a decimal keeps its cached value through a merge, and so its fast increments. */
    const bool has_own = c->pending || cell_is_decimal(c);
    if (err == ERR_OK && has_own) copy->own = (uint16_t)(view_find(view, stripe_own(s)) - view.entries);
    if (err == ERR_OK && cell_is_ahead(c)) err = expanded_catch_up(s, c, &copy->entries[copy->own].entry);
    if (err != ERR_OK) {
        expanded_free(copy);
        return err;
    }
    const struct counter_times times = cell_times(s, c);
    copy->since_ms = times.since_ms;
    copy->until_ms = times.until_ms;
    copy->expires_ms = times.expires_ms;
    copy->is_scheduled = times.until_ms < EXPIRY_NEVER;
    copy->value = cell_whole(c);
    copy->is_steady_decimal = cell_is_decimal(c);
    copy->fraction = cell_is_decimal(c) ? c->net % DECIMAL_ONE : 0;
    copy->form = (uint8_t)cell_form(c);
    copy->exists = cell_exists(c);
    copy->feed_exists = cell_is_serialized(c) ? c->feed_exists : c->seq > 0;
    copy->is_steady = cell_is_serialized(c) ? c->is_steady : c->replica == stripe_own(s) && c->pending;
    stripe_set_expanded(s, c, copy);
    return ERR_OK;
}

enum err stripe_expand(struct stripe *s, uint32_t number)
{
    struct cell *c = stripe_cell(s, number);
    return cell_is_serialized(c) && !cell_is_sum(c) ? stripe_force_expand(s, c) : ERR_OK;
}

/* Serializing */

static void cell_set_net(struct cell *c, enum value_form form, int64_t integer)
{
    c->net = form == VALUE_INTEGER ? integer : NET_UNKNOWN + form;
    c->kind = (uint8_t)(form == VALUE_INTEGER ? c->kind & ~CELL_NOT_INTEGER : c->kind | CELL_NOT_INTEGER);
}

/* Text gets more padding, since it costs more to move and a rewrite lengthens its timestamps. */
static uint32_t padding_max(enum value_form form, uint32_t len)
{
    return form == VALUE_TEXT && len + TEXT_PADDING_BYTES <= SERIALIZED_BYTES_MAX ? TEXT_PADDING_BYTES
                                                                                  : PADDING_BYTES_MAX;
}

void cell_trim(struct stripe *s, uint32_t number, struct cell *c, const struct entry_place *place)
{
    const struct serialized data = cell_serialized(s, c);
    if (data.len <= place->to + PADDING_BYTES_MAX || data.bytes[data.len - PADDING_BYTES_MAX - 1] != 0) return;
    const uint32_t used = serialized_used(data, place);
    if (data.len > used + padding_max(cell_form(c), used)) cell_truncate(s, number, c, used);
}

static enum err cell_serialize(struct stripe *s, uint32_t number, struct cell *c)
{
    const struct expanded *copy = c->expanded;
    struct serialized_draft draft;
    enum err err = serialized_write(copy, cell_base_generation(c), &draft);
    if (err != ERR_OK) return err;
    const uint32_t padding = padding_max((enum value_form)copy->form, draft.len);
    if (draft.len > c->serialized_len) err = cell_relocate(s, number, c, draft.len + padding - PADDING_BYTES_MAX);
    if (err != ERR_OK) return err;
    /* The seq that a dirty entry will get may be longer than its placeholder, so that one is trimmed when sealed. */
    if (c->serialized_len > draft.len + padding && !(c->kind & CELL_DIRTY)) cell_truncate(s, number, c, draft.len);
    uint8_t *end = short_copy(cell_serialized(s, c).bytes, draft.bytes, draft.len);
    if (c->serialized_len > draft.len) memset(end, 0, c->serialized_len - draft.len);
    c->exists = copy->exists;
    c->feed_exists = copy->feed_exists;
    c->is_steady = copy->is_steady && !draft.has_baselines;
    c->is_timed = draft.is_timed;
    c->is_sum = draft.is_sum && copy->exists;
    c->kind ^= CELL_EXPANDED | CELL_SERIALIZED;
    cell_set_net(c, (enum value_form)copy->form, (int64_t)copy->value);
    if (copy->is_steady_decimal && !draft.has_baselines && value_is_small(expanded_decimal(copy))) {
        c->net = (int64_t)expanded_decimal(copy);
        c->kind |= CELL_NOT_INTEGER;
    }
    if (!c->pending) return ERR_OK;
    struct pending_record *record = stripe_pending_record(s, c->pending);
    record->net_stored = c->net;
    if (c->kind & CELL_DIRTY) record->state = OWN_REWRITTEN;
    return ERR_OK;
}

/* For a counter that may be a sum with a single plain entry. */
static void cell_try_inline(struct stripe *s, uint32_t number, struct cell *c)
{
    if (!cell_is_sum(c) || !c->feed_exists || c->pending) return;
    struct counter_room room;
    const struct counter_view view = cell_decode(s, c, &room);
    if (view.count != 1 || view.entries[0].entry.extras) return;
    if (!position_fits_cell(view.entries[0].entry.position, cell_name_kind(c), cell_stored_bytes(c).len)) return;
    cell_set_position(c, view.entries[0].entry.position);
    cell_truncate(s, number, c, 0);
    c->kind &= (uint8_t)~CELL_SERIALIZED;
    c->seq = view.entries[0].entry.seq;
    c->replica = (uint16_t)view.entries[0].replica;
    c->generation = view.entries[0].entry.generation;
}

/* Whether a counter with a pending write keeps its working copy. Its commit has to edit baselines (merge/provenance.h),
 * decoding a hot counter for each write would cost more than the memory, and a plain one is about to be inline. */
static bool stays_expanded(const struct stripe *s, const struct cell *c)
{
    const struct pending_record *record = stripe_pending_record(s, c->pending);
    const struct counter_view view = expanded_view(c->expanded);
    for (const struct own_version *version = record->versions; version; version = version->next) {
        if (extras_have_baselines(version_extras(version))) return true;
    }
    return view_has_baselines(view) || record->rewrites == REWRITES_HOT ||
           (view.count == 1 && !entry_needs_extras(&view.entries[0].entry));
}

void stripe_serialize(struct stripe *s, uint32_t number)
{
    struct cell *c = stripe_cell(s, number);
    if (!cell_is_expanded(c) || (c->pending && stays_expanded(s, c)) || FORCE(EXPAND)) return;
    struct expanded *copy = c->expanded;
    if (copy->own != EXPANDED_OWN_UNKNOWN && copy->entries[copy->own].entry.seq == 0)
        stripe_disown(s, c); /* it was never written */
    const enum err err = cell_serialize(s, number, c);
    if (err == ERR_NOMEM) mem_tolerate_failure();
    if (err != ERR_OK) return;
    const bool may_inline = copy->count == 1 && !copy->entries[0].entry.extras;
    s->heap_bytes -= copy->counted_bytes;
    expanded_free(copy);
    if (may_inline) cell_try_inline(s, number, c);
}

void gc_queue_dismiss(struct stripe *s, uint32_t number)
{
    struct cell *c = stripe_cell(s, number);
    c->kind &= (uint8_t)~CELL_QUEUED;
    cell_try_inline(s, number, c);
    stripe_serialize(s, number);
}

bool cell_may_have_baselines(const struct cell *c)
{
    return cell_is_expanded(c) || (cell_is_serialized(c) && !c->is_steady && !cell_is_sum(c));
}

void stripe_disown(struct stripe *s, struct cell *c)
{
    REQUIRE(!c->pending);
    if (cell_is_serialized(c)) c->is_steady = false;
    if (cell_is_decimal(c)) cell_set_net(c, cell_form(c), c->net / DECIMAL_ONE);
    if (!cell_is_expanded(c)) return;
    expanded_disown(c->expanded);
    stripe_resized(s, c->expanded);
}
