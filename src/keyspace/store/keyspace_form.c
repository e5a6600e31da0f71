/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/keyspace_form.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/keyspace_held.h"

/* Reading */

struct share *view_find(struct counter_view view, uint32_t replica)
{
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.shares[i].replica == replica) return &view.shares[i];
    }
    return NULL;
}

struct counter_view cell_view(const struct cell *c, struct counter_room *room)
{
    if (!cell_is_serialized(c)) return cell_is_full(c) ? full_view(c->full) : (struct counter_view){ 0 };
    serialized_read_shares(c->serialized, c->serialized_len, &room->decoded);
    return (struct counter_view){ room->decoded.shares, room->decoded.count };
}

struct entry cell_durable(const struct shard *s, const struct cell *c, struct extras *room)
{
    struct entry entry = { .seq = c->seq };
    if (cell_is_full(c)) return full_durable(c->full, c->full->own);
    if (cell_is_packed(c))
        (void)packed_find(cell_packed(c), c->replica, room, &entry);
    else
        entry.net = c->open ? shard_open_record(s, c->open)->net_durable : c->net;
    return entry;
}

struct entry cell_entry(const struct shard *s, const struct cell *c, uint32_t replica, struct counter_room *room)
{
    struct entry entry = { 0 };
    if (cell_is_serialized(c)) {
        const struct share *share = view_find(cell_view(c, room), replica);
        return share ? share->entry : entry;
    }
    if (cell_is_full(c)) {
        const struct share *share = full_find(c->full, replica);
        return share ? full_durable(c->full, (uint32_t)(share - c->full->shares)) : entry;
    }
    if (!cell_is_packed(c)) return c->replica == replica ? cell_durable(s, c, NULL) : entry;
    (void)packed_find(cell_packed(c), replica, room->decoded.extras, &entry);
    return entry;
}

void cell_read(const struct shard *s, const struct cell *c, struct unpacked *ret_unpacked)
{
    if (cell_is_serialized(c)) {
        serialized_read_shares(c->serialized, c->serialized_len, ret_unpacked);
        return;
    }
    if (cell_is_packed(c)) {
        packed_read(cell_packed(c), false, ret_unpacked);
        return;
    }
    ret_unpacked->shares[0] = (struct share){ c->replica, cell_durable(s, c, NULL) };
    ret_unpacked->count = c->seq > 0;
}

/* To a full one */

/* The highest seq that a commit has given the cell's own entry, which is durable at `seq`. That one may be long ago, so
 * the record's low half goes by what was published last. */
static uint64_t seq_given(const struct keyspace *k, uint64_t seq, const struct open_record *record)
{
    const uint64_t last = keyspace_seq_before(k, 0);
    return record->in_flight > 0 ? last + (uint64_t)(int32_t)(record->seq - (uint32_t)last) : seq;
}

/* The own share is the open version from now on: it has what is pending. */
static enum err full_take_pending(const struct keyspace *k, const struct shard *s, const struct cell *c, struct full *f,
                                  int128 pending)
{
    struct entry *own = &f->shares[f->own].entry;
    f->durable = *own;
    f->durable.extras = NULL;
    enum err err = extras_copy(own->extras, &f->durable.extras);
    if (err != ERR_OK) return err;
    f->open = true;
    own->seq = keyspace_seq_before(k, seq_given(k, own->seq, shard_open_record(s, c->open)));
    own->seq += (c->kind & CELL_DIRTY) != 0;
    return entry_add(own, own->seq, pending);
}

enum err cell_unfold(const struct keyspace *k, const struct shard *s, const struct cell *c, struct full **ret_full)
{
    struct unpacked all = { .count = 1 };
    if (cell_is_packed(c))
        packed_read(cell_packed(c), true, &all);
    else
        all.shares[0] = (struct share){ c->replica, cell_durable(s, c, NULL) };
    struct full *f = full_new(all.count + 1);
    if (!f) return ERR_NOMEM;
    f->shown = c->net;
    f->exists = true;
    int128 pending = c->net;
    enum err err = ERR_OK;
    for (; f->count < all.count && err == ERR_OK; f->count++) {
        struct share *share = &f->shares[f->count];
        *share = all.shares[f->count];
        pending -= entry_sum(&share->entry);
        f->was_there |= share->entry.seq > 0;
        if (share->entry.extras) pending -= share->entry.extras->assigned.value;
        f->has_extras |= share->entry.extras != NULL;
        share->entry.extras = NULL;
        err = extras_copy(all.shares[f->count].entry.extras, &share->entry.extras);
        if (share->replica == c->replica) f->own = (uint16_t)f->count;
    }
    if (!c->open) f->own = FULL_OWN_UNKNOWN;
    if (c->open && err == ERR_OK) err = full_take_pending(k, s, c, f, pending);
    if (err == ERR_OK)
        *ret_full = f;
    else
        full_free(f);
    return err;
}

void shard_set_full(struct shard *s, struct cell *c, struct full *f)
{
    REQUIRE(!cell_is_full(c));
    slab_unpack(&s->cells, c);
    c->heap_place = c->queue_next = 0;
    c->serialized_len = 0;
    c->is_queued = false;
    c->full = f;
    c->kind |= CELL_FULL;
    s->heap_bytes += full_bytes(f);
}

static enum err cell_expand(struct shard *s, struct cell *c)
{
    if (!cell_is_serialized(c)) return ERR_OK;
    struct full *f;
    const enum err err = serialized_expand(c->serialized, c->serialized_len, &f);
    if (err != ERR_OK) return err;
    s->heap_bytes += full_bytes(f) - allocated_bytes(c->serialized_len);
    mem_free(c->serialized);
    c->full = f;
    c->serialized_len = 0;
    return ERR_OK;
}

enum err shard_expand(struct shard *s, uint32_t number)
{
    return cell_expand(s, shard_cell(s, number));
}

enum err shard_spill(const struct keyspace *k, struct shard *s, struct cell *c)
{
    if (cell_is_full(c)) return cell_expand(s, c);
    struct full *f = NULL;
    enum err err = cell_unfold(k, s, c, &f);
    if (err == ERR_OK) shard_set_full(s, c, f);
    return err;
}

/* From a full one */

static enum err cell_serialize(struct shard *s, struct cell *c)
{
    struct full *f = c->full;
    uint16_t len;
    const enum err err = serialized_new(f, &c->serialized, &len);
    if (err != ERR_OK) return err;
    c->serialized_len = len & ((1u << SERIALIZED_LEN_BITS) - 1);
    s->heap_bytes += allocated_bytes(len) - full_bytes(f);
    full_free(f);
    return ERR_OK;
}

static bool cell_may_pack(const struct cell *c)
{
    const struct full *f = c->full;
    return f->exists && f->was_there && !c->is_queued && c->heap_place == 0 && f->until_ms == DEADLINE_NEVER &&
           net_is_narrow(f->shown);
}

/* The cell has these shares from now on, and that value. ERR_NOMEM changes nothing. */
static enum err shard_pack(const struct keyspace *k, struct shard *s, uint32_t number, struct packed_draft *draft,
                           int64_t value)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    struct cell *c = shard_cell(s, number);
    struct extras room;
    struct entry entry;
    const enum err err = slab_pack(&s->cells, number, packed_of(draft));
    if (err != ERR_OK) return err;
    c->net = value;
    c->replica = packed_find(packed_of(draft), own, &room, &entry) ? (uint16_t)own : REPLICA_NONE;
    return ERR_OK;
}

static enum err shard_pack_full(const struct keyspace *k, struct shard *s, uint32_t number, const struct full *f)
{
    struct packed_draft draft;
    const enum err err = packed_make(f->shares, f->count, &draft);
    return err == ERR_OK ? shard_pack(k, s, number, &draft, (int64_t)f->shown) : err;
}

/* To a compact or packed cell. ERR_TOO_LONG and ERR_NOMEM change nothing. */
static enum err shard_demote(const struct keyspace *k, struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    struct full *f = c->full;
    const struct share only = f->shares[0];
    const bool is_compact = f->count == 1 && !only.entry.extras && net_is_narrow(only.entry.net);
    enum err err = is_compact ? ERR_OK : shard_pack_full(k, s, number, f);
    if (err != ERR_OK) return err;
    s->heap_bytes -= full_bytes(f);
    c->kind &= (uint8_t)~CELL_FULL;
    if (is_compact) {
        c->seq = only.entry.seq;
        c->net = (int64_t)only.entry.net;
        c->replica = (uint16_t)only.replica;
    }
    full_free(f);
    return ERR_OK;
}

void shard_fold(const struct keyspace *k, struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    if (!cell_is_expanded(c) || c->open || FORCE(SPILL)) return;
    enum err err = cell_may_pack(c) ? shard_demote(k, s, number) : ERR_TOO_LONG;
    if (err == ERR_TOO_LONG) err = cell_serialize(s, c);
    if (err == ERR_NOMEM) mem_forgive();
}

/* Between the others */

void shard_arrange(const struct keyspace *k, struct shard *s)
{
    /* A transaction may go beyond the limit, but not for this. */
    const bool may_widen = !keyspace_in_section() && held_has_room(k, slab_widening_bytes(&s->cells));
    if (slab_arrange(&s->cells, may_widen)) held_weigh(k, s);
}

/* Puts the entry into the cell, which has that value then. */
static enum err shard_put(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica,
                          const struct entry *entry, int64_t value)
{
    const struct cell *c = shard_cell(s, number);
    struct packed_draft draft;
    enum err err = ERR_OK;
    if (cell_is_packed(c))
        packed_copy(cell_packed(c), &draft);
    else
        err = packed_make(&(struct share){ c->replica, { .seq = c->seq, .net = c->net } }, 1, &draft);
    if (err == ERR_OK) err = packed_put(&draft, replica, entry);
    return err == ERR_OK ? shard_pack(k, s, number, &draft, value) : err;
}

/* What the own share is before its first commit. */
static struct entry entry_begin(const struct keyspace *k, struct extras *room)
{
    *room = (struct extras){ .self_base = { .seq = keyspace_gone(k) } };
    return (struct entry){ .extras = room->self_base.seq > 0 ? room : NULL };
}

enum err packed_new_own(const struct keyspace *k, uint32_t own, struct packed **ret_packed)
{
    struct extras room;
    struct packed_draft draft = { .bytes = { 0 } };
    const struct entry entry = entry_begin(k, &room);
    const enum err err = packed_put(&draft, own, &entry);
    return err == ERR_OK ? shares_copy(packed_of(&draft), ret_packed) : err;
}

enum err shard_begin_count(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t own)
{
    struct cell *c = shard_cell(s, number);
    struct extras room;
    struct entry entry;
    if (cell_is_packed(c) && packed_find(cell_packed(c), own, &room, &entry)) {
        c->replica = (uint16_t)own;
        return ERR_OK;
    }
    entry = entry_begin(k, &room);
    return shard_put(k, s, number, own, &entry, c->net);
}

enum err shard_join_count(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica,
                          const struct entry *old, const struct entry *entry)
{
    struct cell *c = shard_cell(s, number);
    /* Of two assignments the later holds, and without any somebody must have counted, or there is no counter. */
    const bool was_assigned = old->extras && old->extras->assigned.stamp.time > 0;
    const bool is_plain =
        packed_takes(entry) && entry_has_counted(entry) && !(entry->extras && entry->extras->assigned.stamp.time > 0);
    const int128 value = c->net + entry_sum(entry) - entry_sum(old);
    if (!is_plain || was_assigned || !net_is_narrow(value) || FORCE(SPILL)) return ERR_TOO_LONG;
    if (!cell_is_packed(c) && c->replica == replica && !entry->extras) {
        c->seq = entry->seq;
        c->net = (int64_t)value;
        return ERR_OK;
    }
    /* A full one keeps in mind that nobody was told of the counter yet; and what is pending in a compact cell has no
     * place in a packed one. */
    const bool is_news = c->open && (!cell_is_packed(c) || !packed_is_durable(cell_packed(c)));
    if (is_news || (!cell_is_packed(c) && c->replica == replica)) return ERR_TOO_LONG;
    return shard_put(k, s, number, replica, entry, (int64_t)value);
}

static bool shares_have_local_counts(const struct keyspace *k, const struct share *shares, uint32_t count)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    for (uint32_t i = 0; i < count; i++) {
        const bool is_local = shares[i].replica == own || share_is_former(k->replicas, &shares[i]);
        if (is_local && share_exists(shares, count, i)) return true;
    }
    return false;
}

bool cell_has_local_counts(const struct keyspace *k, const struct shard *s, const struct cell *c)
{
    if (cell_is_expanded(c)) return shares_have_local_counts(k, c->full->shares, c->full->count);
    if (c->open) return true; /* only increments can be pending in the other encodings */
    struct unpacked all;
    cell_read(s, c, &all);
    return shares_have_local_counts(k, all.shares, all.count);
}
