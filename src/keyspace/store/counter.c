/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/counter.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "keyspace/store/in_place.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/table.h"

/* Reading */

void cell_visit_durable(const struct shard *s, const struct cell *c, struct visit *visit, keyspace_visitor *visitor,
                        void *context)
{
    struct counter_room room;
    if (cell_is_expanded(c)) {
        visit->count = full_turn(c->full);
        visit->shares = c->full->shares;
    } else {
        const struct counter_view all = cell_view_durable(s, c, &room);
        visit->shares = all.shares;
        visit->count = all.count;
    }
    visitor(context, visit);
    if (cell_is_expanded(c)) (void)full_turn(c->full);
    visit->shares = NULL;
}

/* After shard_see: whether that has shown the value that the cell caches. */
static bool cell_is_current(const struct shard *s, const struct cell *c, struct reader_view by)
{
    if (!cell_is_member(c)) return times_are_fresh(cell_times(s, c), by);
    const struct collection *h = collection_of(s, c);
    return !h->is_ungrouped && collection_group(h, c).state == GROUP_CURRENT;
}

static struct evaluation cell_evaluate(const struct shard *s, const struct cell *c, struct counter_view view,
                                       struct reader_view by)
{
    struct counter_room head_room;
    const struct lifetime lifetime = cell_is_member(c) ? collection_lifetime(s, collection_of(s, c), by, &head_room)
                                                       : counter_lifetime(by.replicas, view, view_ms(by));
    return counter_evaluate(by.replicas, view, &lifetime);
}

struct value shard_value(const struct shard *s, uint32_t number, struct reader_view by, const struct seen *seen)
{
    if (seen->form == VALUE_INTEGER) return value_of_integer(seen->value);
    const struct cell *c = shard_cell(s, number);
    decimal cached;
    if (cell_get_decimal(c, &cached) && cell_is_current(s, c, by)) return value_of_decimal(cached);
    struct counter_room room;
    const struct evaluation e = cell_evaluate(s, c, cell_view(s, c, &room), by);
    return evaluation_value(&e);
}

struct bytes shard_assigned_text(const struct shard *s, uint32_t number, struct reader_view by)
{
    const struct cell *c = shard_cell(s, number);
    if (cell_is_compact(c) || cell_is_sum(c)) return (struct bytes){ 0 };
    struct counter_room room;
    const struct counter_view view = cell_view(s, c, &room);
    for (const struct share *share = view.shares; share < view.shares + view.count; share++) {
        if (!share->entry.extras || !share->entry.extras->assigned.text) continue;
        const struct assignment *assigned = cell_evaluate(s, c, view, by).assigned;
        return assigned ? assignment_value(assigned).text : (struct bytes){ 0 };
    }
    return (struct bytes){ 0 };
}

bool shard_has_local_counts(const struct shard *s, uint32_t number, struct reader_view by)
{
    struct counter_room room;
    const struct counter_view view = shard_view(s, number, &room);
    const struct lifetime lifetime = counter_lifetime(by.replicas, view, view_ms(by));
    return shares_local(by.replicas, view, shard_own(s), &lifetime).exists;
}

struct gc_subject shard_gc_subject(struct shard *s, uint32_t number, struct reader_view by,
                                   const struct watermarks *marks, struct gc_room *room)
{
    const struct cell *c = shard_cell(s, number);
    struct gc_subject subject = {
        by.replicas, cell_view(s, c, &room->own), GC_HOLDS_DATA, &room->lifetime, marks, false, false
    };
    if (!cell_is_in_collection(c)) {
        room->lifetime = counter_lifetime(by.replicas, subject.view, view_ms(by));
    } else if (cell_is_member(c)) {
        room->lifetime = collection_lifetime(s, collection_of(s, c), by, &room->head);
    } else {
        room->lifetime = (struct lifetime){ 0 };
        subject.role = collection_of(s, c)->members.count > 0 ? GC_HEAD_IN_USE : GC_HEAD_NOT_IN_USE;
    }
    return subject;
}

void gc_subject_move(struct gc_subject *subject, struct gc_room *room, struct counter_view view)
{
    if (room->lifetime.holders == subject->view.shares) {
        room->lifetime.holders = view.shares;
        room->lifetime.holders_count = view.count;
    }
    subject->view = view;
}

/* Edits */

struct counter_edit shard_begin_edit(const struct shard *s, uint32_t number)
{
    const struct cell *c = shard_cell(s, number);
    if (!cell_is_expanded(c)) return (struct counter_edit){ 0 };
    return (struct counter_edit){ full_view(c->full), c->full->durable.extras, full_weight(c->full) };
}

void shard_edit_remove(struct shard *s, uint32_t number, struct counter_edit *edit, uint32_t replica)
{
    struct full *f = shard_cell(s, number)->full;
    (void)full_take_out(f, replica);
    edit->view = full_view(f);
}

void shard_end_edit(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                    const struct counter_edit *edit)
{
    shard_changed(k, s, number, by, edit->before);
}

void shard_end_edit_unseen(struct shard *s, uint32_t number, const struct counter_edit *edit)
{
    shard_resized(s, shard_cell(s, number)->full, edit->before);
}

/* Durable entries */

static void cell_set_compact(struct cell *c, uint32_t replica, const struct entry *entry)
{
    c->replica = (uint16_t)replica;
    c->seq = entry->seq;
    c->net = (int64_t)entry->net;
    cell_set_position(c, entry->position);
}

static enum err shard_join_full(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica,
                                struct reader_view by, struct entry *entry)
{
    struct cell *c = shard_cell(s, number);
    enum err err = shard_spill(s, c);
    if (err != ERR_OK) return err;
    const struct weight before = full_weight(c->full);
    if (!full_find(c->full, replica)) {
        err = full_reserve(&c->full);
        if (err != ERR_OK) return err;
    }
    full_join(c->full, replica, entry);
    shard_changed(k, s, number, by, before);
    return ERR_OK;
}

enum err shard_join(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica, struct reader_view by,
                    const struct entry *old, struct entry *entry)
{
    struct cell *c = shard_cell(s, number);
    REQUIRE(replica != atomic_load_explicit(&k->own, memory_order_relaxed) || !c->open);
    REQUIRE(entry->seq > old->seq);
    uint64_t old_seq;
    enum err err = shard_join_count(s, number, &(struct share){ replica, *entry }, &old_seq);
    if (err == ERR_TOO_LONG) return shard_join_full(k, s, number, replica, by, entry);
    if (err == ERR_OK) extras_free(entry->extras);
    return err;
}

enum err shard_join_first(const struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name, uint32_t replica,
                          struct reader_view by, struct entry *entry, uint32_t *ret_number, void **ret_retired)
{
    const bool is_head = name_decode(name).kind == NAME_HEAD;
    const bool is_compact = entry_is_plain(entry) && !generation_ends_by_itself(entry->generation) && !is_head &&
                            position_fits_name(entry->position, name);
    enum err err = is_compact ? shard_create(k, s, hash, name, ret_number, ret_retired)
                              : shard_create_empty(k, s, hash, name, ret_number, ret_retired);
    if (err != ERR_OK) return err;
    if (!is_compact) return shard_join_full(k, s, *ret_number, replica, by, entry); /* for which there is room */
    cell_set_compact(shard_cell(s, *ret_number), replica, entry);
    shard_created_plain(s, *ret_number, entry->generation, entry->position, by);
    return ERR_OK;
}

/* Flattened, so that the compiler drops the handling of extras from the most common merge. */
__attribute__((flatten)) bool shard_join_plain(struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica,
                                               const struct entry *entry)
{
    uint64_t old_seq;
    if (!entry_is_plain(entry) || !shard_is_plain(k, s)) return false;
    const enum err err = shard_join_count(s, number, &(struct share){ replica, *entry }, &old_seq);
    if (err == ERR_NOMEM) mem_tolerate_failure();
    if (err != ERR_OK) return false;
    replicas_note_entry(k->replicas, replica, old_seq, entry->seq);
    shard_arrange(k, s);
    return true;
}

/* Makes the cell a full one, with room in the expiry index. */
static enum err shard_promote(const struct keyspace *k, struct shard *s, struct cell *c)
{
    const enum err err = ends_reserve(keyspace_ends(k, s));
    return err == ERR_OK ? shard_spill(s, c) : err;
}

enum err shard_split_entry(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t from,
                           struct entry *before, uint32_t to, struct entry *after)
{
    struct cell *c = shard_cell(s, number);
    if (cell_is_compact(c) && before->seq == 0 && !after->extras) {
        c->replica = (uint16_t)to;
        return ERR_OK;
    }
    enum err err = shard_promote(k, s, c);
    if (err != ERR_OK) return err;
    const struct weight weight = full_weight(c->full);
    err = full_split(&c->full, from, before, to, after);
    shard_changed(k, s, number, keyspace_view(k, s), weight);
    return err;
}

enum err shard_remove_entry(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica,
                            struct reader_view by, struct entry *ret_entry)
{
    struct cell *c = shard_cell(s, number);
    const enum err err = shard_promote(k, s, c);
    if (err != ERR_OK) return err;
    const struct weight before = full_weight(c->full);
    *ret_entry = full_take_out(c->full, replica);
    shard_changed(k, s, number, by, before);
    return ERR_OK;
}

void shard_note_entry(const struct keyspace *k, uint32_t replica, const struct entry *before, const struct entry *after)
{
    replicas_note_entry(k->replicas, replica, before->seq, after->seq);
    if (entry_is_bare(before)) replicas_note_bare(k->replicas, replica, before->seq);
    if (entry_is_bare(after)) replicas_note_bare(k->replicas, replica, after->seq);
}

/* Memory */

static void cell_release(struct shard *s, struct cell *c)
{
    s->heap_bytes -= cell_heap_bytes(c);
    if (cell_is_expanded(c)) full_free(c->full);
}

void shard_free_counter(const struct keyspace *k, struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    REQUIRE(!c->open && !cell_exists(c) && cell_times(s, c).until_ms == EXPIRY_NEVER);
    if (cell_is_in_collection(c)) index_remove_cell(s, number);
    arena_free(&s->arena, number, cell_arena_len(c) + (cell_has_long_name(c) ? c->name_long.len : 0u));
    cell_release(s, c);
    *c = (struct cell){ .net = s->cells_free };
    s->cells_free = number;
    shard_gc_queue(k, s)->free_count++;
}

void shard_release(const struct keyspace *k, struct shard *s)
{
    for (uint32_t number = 1; number <= s->cells.used; number++) cell_release(s, shard_cell(s, number));
    shard_release_empty(k, s);
}

void shard_release_empty(const struct keyspace *k, struct shard *s)
{
    slab_release(&s->cells);
    arena_release(&s->arena);
    pool_release(&s->opens, &s->opens_free);
    table_release(s);
    index_release(shard_index(k, s));
    ends_release(keyspace_ends(k, s));
    older_release(keyspace_older(k, s));
    s->cells_free = shard_gc_queue(k, s)->free_count = 0;
}

size_t shard_counter_bytes(const struct shard *s, uint32_t number)
{
    const size_t tail = slab_is_wide(&s->cells, number) ? CELL_TAIL_BYTES : 0;
    return sizeof(struct cell) + tail + sizeof(uint32_t) + cell_heap_bytes(shard_cell(s, number));
}

size_t assigned_counter_bytes(size_t name_len)
{
    return sizeof(struct cell) + sizeof(struct full) + sizeof(struct share) + sizeof(struct extras) +
           (name_len > NAME_INLINE_MAX ? name_len : 0);
}
