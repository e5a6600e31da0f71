/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/counter.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "keyspace/store/in_place.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/packed.h"
#include "keyspace/store/table.h"

/* Reading */

void stripe_visit_durable(const struct stripe *s, uint32_t number, struct visit *visit, keyspace_visitor *visitor,
                          void *context)
{
    struct counter_room room;
    const struct cell *c = number_is_packed(number) ? NULL : stripe_cell(s, number);
    const struct counter_view view =
        c && !cell_is_expanded(c) ? cell_view_durable(s, c, &room) : stripe_view(s, number, &room);
    const bool has_own = c && cell_is_expanded(c) && c->expanded->own != EXPANDED_OWN_UNKNOWN;
    struct entry pending, *own = has_own ? expanded_own(c->expanded) : NULL;
    if (own) { /* the working copy holds the durable version for the time of the visit */
        pending = *own;
        *own = cell_durable(s, c, &room.durable);
    }
    visit->entries = view.entries;
    visit->count = view.count - (own && own->seq == 0);
    visitor(context, visit);
    if (own) *own = pending;
    visit->entries = NULL;
}

struct entry stripe_entry(const struct stripe *s, uint32_t number, uint32_t replica, struct counter_room *room)
{
    if (!number_is_packed(number)) return cell_entry(s, stripe_cell(s, number), replica, room);
    const struct replica_entry *writer = view_find(packed_view(s, number, room), replica);
    return writer ? writer->entry : (struct entry){ 0 };
}

/* After stripe_read: whether that returned the value that the cell caches. */
static bool cell_is_current(const struct stripe *s, const struct cell *c, struct reader_view by)
{
    if (!cell_is_member(c)) return times_are_current(cell_times(s, c), by);
    const struct collection *coll = collection_of(s, c);
    return !coll->is_ungrouped && collection_group(coll, c).state == GROUP_CURRENT;
}

struct value stripe_value(const struct stripe *s, uint32_t number, struct reader_view by,
                          const struct read_result *reading)
{
    if (reading->form == VALUE_INTEGER) return value_of_integer(reading->value);
    if (number_is_packed(number)) return value_of_decimal(packed_value(s, number).amount);
    const struct cell *c = stripe_cell(s, number);
    decimal cached;
    if (cell_get_decimal(c, &cached) && cell_is_current(s, c, by)) return value_of_decimal(cached);
    struct counter_room room;
    const struct evaluation e = cell_evaluate(s, c, cell_view(s, c, &room), by);
    return evaluation_value(&e);
}

struct bytes stripe_assigned_text(const struct stripe *s, uint32_t number, struct reader_view by)
{
    const struct cell *c = stripe_cell(s, number);
    if (cell_is_inline(c) || cell_is_sum(c)) return (struct bytes){ 0 };
    struct counter_room room;
    const struct counter_view view = cell_view(s, c, &room);
    for (const struct replica_entry *writer = view.entries; writer < view.entries + view.count; writer++) {
        if (!writer->entry.extras || !writer->entry.extras->assigned.text) continue;
        const struct assignment *assigned = cell_evaluate(s, c, view, by).assigned;
        return assigned ? assignment_value(assigned).text : (struct bytes){ 0 };
    }
    return (struct bytes){ 0 };
}

bool stripe_has_local_counts(const struct stripe *s, uint32_t number, struct reader_view by)
{
    struct counter_room room;
    const struct counter_view view = stripe_view(s, number, &room);
    const struct lifetime lifetime = counter_lifetime(by.replicas, view, view_ms(by));
    return entries_local(by.replicas, view, stripe_own(s), &lifetime).exists;
}

struct gc_subject stripe_gc_subject(struct stripe *s, uint32_t number, struct reader_view by,
                                    const struct watermarks *marks, struct gc_room *room)
{
    const struct cell *c = stripe_cell(s, number);
    struct gc_subject subject = { by.replicas, cell_view(s, c, &room->own), GC_HOLDS_DATA, &room->lifetime,
                                  .marks = marks };
    if (!cell_is_in_collection(c)) {
        room->lifetime = counter_lifetime(by.replicas, subject.view, view_ms(by));
    } else if (cell_is_member(c)) {
        room->lifetime = collection_lifetime(s, collection_of(s, c), by, &room->head);
    } else {
        room->lifetime = (struct lifetime){ 0 };
        subject.role = collection_count_stored(s, collection_of(s, c)) > 0 ? GC_HEAD_IN_USE : GC_HEAD_NOT_IN_USE;
        subject.oldest_of_members = collection_oldest_generation(collection_of(s, c));
    }
    return subject;
}

void gc_subject_move(struct gc_subject *subject, struct gc_room *room, struct counter_view view)
{
    if (room->lifetime.holders == subject->view.entries) {
        room->lifetime.holders = view.entries;
        room->lifetime.holders_count = view.count;
    }
    subject->view = view;
}

/* Edits */

struct counter_edit stripe_begin_edit(const struct stripe *s, uint32_t number)
{
    const struct cell *c = stripe_cell(s, number);
    if (!cell_is_expanded(c)) return (struct counter_edit){ 0 };
    return (struct counter_edit){ expanded_view(c->expanded), version_extras(cell_versions(s, c)),
                                  expanded_summary(c->expanded) };
}

void stripe_edit_remove(struct stripe *s, uint32_t number, struct counter_edit *edit, uint32_t replica)
{
    struct expanded *copy = stripe_cell(s, number)->expanded;
    (void)expanded_take_out(copy, replica);
    edit->view = expanded_view(copy);
}

void stripe_end_edit(struct stripe *s, uint32_t number, struct reader_view by, const struct counter_edit *edit)
{
    stripe_changed(s, number, by, edit->before);
}

void stripe_end_invisible_edit(struct stripe *s, uint32_t number)
{
    stripe_resized(s, stripe_cell(s, number)->expanded);
}

/* Durable entries */

static enum err stripe_merge_expanded(struct stripe *s, uint32_t number, uint32_t replica, struct reader_view by,
                                      struct entry *entry)
{
    struct cell *c = stripe_cell(s, number);
    enum err err = stripe_force_expand(s, c);
    if (err != ERR_OK) return err;
    const struct counter_summary before = expanded_summary(c->expanded);
    if (!view_find(expanded_view(c->expanded), replica)) {
        err = expanded_reserve(&c->expanded);
        if (err != ERR_OK) return err;
    }
    expanded_merge(c->expanded, replica, entry);
    stripe_changed(s, number, by, before);
    return ERR_OK;
}

enum err stripe_merge(const struct keyspace *k, struct stripe *s, uint32_t number, uint32_t replica,
                      struct reader_view by, const struct entry *old, struct entry *entry)
{
    struct cell *c = stripe_cell(s, number);
    REQUIRE(replica != atomic_load_explicit(&k->own, memory_order_relaxed) || !c->pending);
    REQUIRE(entry->seq > old->seq);
    uint64_t old_seq;
    enum err err = stripe_merge_increments(s, number, &(struct replica_entry){ replica, *entry }, &old_seq);
    if (err == ERR_TOO_LONG) return stripe_merge_expanded(s, number, replica, by, entry);
    if (err == ERR_OK) extras_free(entry->extras);
    return err;
}

enum err stripe_merge_first(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                            uint32_t replica, struct reader_view by, struct entry *entry, uint32_t *ret_number,
                            void **ret_retired)
{
    const bool is_head = name_decode(name).kind == NAME_HEAD;
    const bool is_inline = entry_is_plain(entry) && !generation_has_expiry(entry->generation) && !is_head &&
                           position_fits_name(entry->position, name);
    if (!is_inline && !is_head) {
        const struct replica_entry writer = { replica, *entry };
        const enum err err = stripe_create_sum(s, hash, name, &writer, by, ret_number, ret_retired);
        if (err == ERR_OK) extras_free(entry->extras);
        if (err != ERR_TOO_LONG) return err;
    }
    enum err err = is_inline ? stripe_create(k, s, hash, name, ret_number, ret_retired)
                             : stripe_create_empty(k, s, hash, name, ret_number, ret_retired);
    if (err != ERR_OK) return err;
    /* cannot fail: the new cell has room */
    if (!is_inline) return stripe_merge_expanded(s, *ret_number, replica, by, entry);
    struct cell *c = stripe_cell(s, *ret_number);
    c->replica = (uint16_t)replica;
    c->seq = entry->seq;
    c->net = (int64_t)entry->net;
    cell_set_position(c, entry->position);
    stripe_created_plain(s, *ret_number, entry->generation, entry->position, by);
    return ERR_OK;
}

/* Flattened, so that the compiler drops the handling of extras from the most common merge. */
__attribute__((flatten)) bool stripe_merge_plain(struct keyspace *k, struct stripe *s, uint32_t number,
                                                 uint32_t replica, const struct entry *entry)
{
    uint64_t old_seq;
    if (!entry_is_plain(entry) || !stripe_is_plain(k, s)) return false;
    const enum err err = stripe_merge_increments(s, number, &(struct replica_entry){ replica, *entry }, &old_seq);
    if (err == ERR_NOMEM) mem_tolerate_failure();
    if (err != ERR_OK) return false;
    replicas_note_entry(k->replicas, replica, old_seq, entry->seq);
    stripe_compact_arena(k, s);
    return true;
}

/* Expands the cell, and reserves room in the expiry index. */
static enum err stripe_prepare_edit(const struct keyspace *k, struct stripe *s, struct cell *c)
{
    const enum err err = expiry_index_reserve(keyspace_expiry_index(k, s));
    return err == ERR_OK ? stripe_force_expand(s, c) : err;
}

enum err stripe_reassign_entry(const struct keyspace *k, struct stripe *s, uint32_t number, uint32_t from,
                               struct entry *before, uint32_t to, struct entry *after)
{
    struct cell *c = stripe_cell(s, number);
    REQUIRE(from != stripe_own(s) || !c->pending);
    if (cell_is_inline(c) && before->seq == 0 && !after->extras) {
        c->replica = (uint16_t)to;
        return ERR_OK;
    }
    enum err err = stripe_prepare_edit(k, s, c);
    if (err != ERR_OK) return err;
    const struct counter_summary summary = expanded_summary(c->expanded);
    err = expanded_reassign(&c->expanded, from, before, to, after);
    stripe_changed(s, number, keyspace_view(k, s), summary);
    return err;
}

enum err stripe_remove_entry(const struct keyspace *k, struct stripe *s, uint32_t number, uint32_t replica,
                             struct reader_view by, struct entry *ret_entry)
{
    struct cell *c = stripe_cell(s, number);
    REQUIRE(replica != stripe_own(s) || !c->pending);
    const enum err err = stripe_prepare_edit(k, s, c);
    if (err != ERR_OK) return err;
    const struct counter_summary before = expanded_summary(c->expanded);
    *ret_entry = expanded_take_out(c->expanded, replica);
    stripe_changed(s, number, by, before);
    return ERR_OK;
}

void stripe_note_entry(const struct keyspace *k, uint32_t replica, struct entry_mark before, struct entry_mark after)
{
    replicas_note_entry(k->replicas, replica, before.seq, after.seq);
    if (before.is_tombstone) replicas_note_tombstone(k->replicas, replica, before.seq);
    if (after.is_tombstone) replicas_note_tombstone(k->replicas, replica, after.seq);
}

/* Memory */

static void cell_release(struct stripe *s, struct cell *c)
{
    s->heap_bytes -= cell_heap_bytes(c);
    for (struct own_version *version = cell_versions(s, c); version;) version = version_free(s, version);
    if (cell_is_expanded(c)) expanded_free(c->expanded);
}

void stripe_free_cell(const struct keyspace *k, struct stripe *s, uint32_t number)
{
    struct cell *c = stripe_cell(s, number);
    REQUIRE(!c->pending && cell_times(s, c).until_ms == EXPIRY_NEVER);
    if (cell_is_in_collection(c)) index_remove_cell(s, number);
    arena_free(&s->arena, number, cell_arena_len(c) + (cell_has_long_name(c) ? c->name_long.len : 0u));
    cell_release(s, c);
    *c = (struct cell){ .net = s->cells_free };
    s->cells_free = number;
    stripe_gc_queue(k, s)->free_count++;
}

void stripe_free_counter(const struct keyspace *k, struct stripe *s, uint32_t number)
{
    REQUIRE(!cell_exists(stripe_cell(s, number)));
    stripe_free_cell(k, s, number);
}

void stripe_release(const struct keyspace *k, struct stripe *s)
{
    for (uint32_t number = 1; number <= s->cells.used; number++) cell_release(s, stripe_cell(s, number));
    stripe_release_empty(k, s);
}

void stripe_release_empty(const struct keyspace *k, struct stripe *s)
{
    slab_release(&s->cells);
    arena_release(&s->arena);
    pending_pool_release(&s->pending_pool, &s->pending_stock);
    table_release(s);
    index_release(stripe_index(k, s));
    expiry_index_release(keyspace_expiry_index(k, s));
    before_images_release(keyspace_before_images(k, s));
    s->cells_free = stripe_gc_queue(k, s)->free_count = 0;
}

size_t stripe_counter_bytes(const struct stripe *s, uint32_t number)
{
    if (number_is_packed(number)) return packed_bytes(s, number);
    const size_t tail = slab_is_wide(&s->cells, number) ? CELL_TAIL_BYTES : 0;
    return sizeof(struct cell) + tail + sizeof(uint32_t) + cell_heap_bytes(stripe_cell(s, number));
}

size_t assigned_counter_bytes(size_t name_len)
{
    return sizeof(struct cell) + sizeof(struct expanded) + sizeof(struct replica_entry) + sizeof(struct extras) +
           (name_len > NAME_INLINE_MAX ? name_len : 0);
}
