/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/counter.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/replicas.h"
#include "keyspace/hash/key_index.h"
#include "keyspace/store/keyspace_form.h"
#include "keyspace/store/keyspace_table.h"

/* Reading */

struct counter_view shard_view(const struct shard *s, uint32_t number, struct counter_room *room)
{
    return cell_view(shard_cell(s, number), room);
}

enum err cell_read_current(const struct keyspace *k, const struct shard *s, const struct cell *c, counter_reader *read,
                           void *context)
{
    struct counter_room room;
    if (cell_is_full(c)) return read(context, cell_view(c, &room));
    struct full *f;
    enum err err = cell_unfold(k, s, c, &f);
    if (err != ERR_OK) return err;
    err = read(context, full_view(f));
    full_free(f);
    return err;
}

void cell_visit_durable(const struct shard *s, const struct cell *c, struct visit *visit, keyspace_visitor *visitor,
                        void *context)
{
    struct unpacked all;
    if (cell_is_expanded(c)) {
        visit->count = full_turn(c->full);
        visit->shares = c->full->shares;
    } else {
        cell_read(s, c, &all);
        visit->shares = all.shares;
        visit->count = all.count;
    }
    visitor(context, visit);
    if (cell_is_expanded(c)) (void)full_turn(c->full);
    visit->shares = NULL;
}

int128 cell_exact_value(const struct cell *c)
{
    struct full room;
    return cell_is_full(c) ? cell_head(c, &room)->shown : c->net;
}

/* Writes and edits */

enum err own_change_prepare(struct own_change *change, bool sets_ttl)
{
    return sets_ttl ? full_renew_window(change->full, change->by, change->seq_open, &change->has_changed)
                    : full_settle_window(change->full, change->by, change->seq_open, &change->has_changed);
}

enum err own_change_may_add(const struct own_change *change, int64_t delta)
{
    return full_may_add(change->full, delta);
}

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
}

static enum err shard_join_full(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica,
                                struct reader_view by, struct entry *entry)
{
    struct cell *c = shard_cell(s, number);
    enum err err = shard_spill(k, s, c);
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
    enum err err = cell_is_full(c) ? ERR_TOO_LONG : shard_join_count(k, s, number, replica, old, entry);
    if (err == ERR_TOO_LONG) return shard_join_full(k, s, number, replica, by, entry);
    if (err == ERR_OK) extras_free(entry->extras);
    return err;
}

enum err shard_join_first(const struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name, uint32_t replica,
                          struct reader_view by, struct entry *entry, uint32_t *ret_number, void **ret_retired)
{
    const bool is_compact = entry_is_plain(entry);
    enum err err = is_compact ? shard_create(k, s, hash, name, ret_number, ret_retired)
                              : shard_create_empty(k, s, hash, name, ret_number, ret_retired);
    if (err != ERR_OK) return err;
    if (!is_compact) return shard_join_full(k, s, *ret_number, replica, by, entry); /* for which there is room */
    cell_set_compact(shard_cell(s, *ret_number), replica, entry);
    index_counter_changed(k, s, *ret_number, (struct counter_transition){ .exists = true });
    return ERR_OK;
}

bool shard_join_plain(struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica, const struct entry *entry)
{
    struct cell *c = shard_cell(s, number);
    struct plain_share old;
    int64_t value;
    if (!entry_is_plain(entry) || !shard_is_plain(k, s) || FORCE(SPILL)) return false;
    if (!cell_find_plain(c, replica, &old) || (c->open && c->replica == replica)) return false;
    const int64_t net = (int64_t)entry->net;
    if (entry->seq <= old.seq || __builtin_add_overflow((int128)c->net - old.net, net, &value)) return false;
    if (cell_is_packed(c) && !packed_plain_fits(&old, entry->seq, net)) return false;
    if (cell_is_packed(c))
        packed_put_plain(cell_packed(c), &old, entry->seq, net);
    else
        c->seq = entry->seq;
    c->net = value;
    replicas_note_entry(k->replicas, replica, old.seq, entry->seq);
    return true;
}

/* Makes the cell a full one, with room in the expiry heap. */
static enum err shard_promote(const struct keyspace *k, struct shard *s, struct cell *c)
{
    const enum err err = ends_reserve(keyspace_ends(k, s));
    return err == ERR_OK ? shard_spill(k, s, c) : err;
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
    if (cell_is_serialized(c)) mem_free(c->serialized);
    if (cell_is_expanded(c)) full_free(c->full);
    slab_unpack(&s->cells, c);
    if (cell_has_long_name(c)) mem_free(c->name_long.bytes);
}

void shard_free_counter(const struct keyspace *k, struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    REQUIRE(!c->open && !cell_exists(c) && c->heap_place == 0);
    index_remove_cell(k, s, number);
    cell_release(s, c);
    *c = (struct cell){ .net = s->cells_free };
    s->cells_free = number;
    shard_untidy(k, s)->free_count++;
}

void shard_release(const struct keyspace *k, struct shard *s)
{
    for (uint32_t number = 1; number <= s->cells.used; number++) cell_release(s, shard_cell(s, number));
    shard_release_empty(k, s);
}

void shard_release_empty(const struct keyspace *k, struct shard *s)
{
    slab_release(&s->cells);
    pool_release(&s->opens, &s->opens_free);
    table_release(s);
    index_release(shard_index(k, s));
    ends_release(keyspace_ends(k, s));
    older_release(keyspace_older(k, s));
    s->cells_free = shard_untidy(k, s)->free_count = 0;
}

size_t shard_counter_bytes(const struct shard *s, uint32_t number)
{
    return slab_cell_bytes(&s->cells, number) + sizeof(uint32_t) + cell_heap_bytes(shard_cell(s, number));
}

size_t assigned_counter_bytes(size_t name_len)
{
    return sizeof(struct cell) + sizeof(struct full) + sizeof(struct share) + sizeof(struct extras) +
           (name_len > NAME_INLINE_MAX ? name_len : 0);
}
