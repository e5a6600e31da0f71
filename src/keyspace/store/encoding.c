/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/encoding.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/placement.h"

#define PADDING_BYTES_MAX 2u /* lengths vary by this much from one write to the next */
#define TEXT_PADDING_BYTES 16u

/* Reading */

static struct entry compact_durable(const struct shard *s, const struct cell *c)
{
    return compact_entry(c, c->seq, c->open ? shard_open_record(s, c->open)->net_durable : c->net);
}

/* Of a cell that is not expanded. The own share has seq 0 before its first commit. */
static struct counter_view cell_decode(const struct shard *s, const struct cell *c, struct counter_room *room)
{
    if (cell_is_serialized(c)) {
        serialized_read(cell_serialized(s, c), &room->decoded);
        return (struct counter_view){ room->decoded.shares, room->decoded.count };
    }
    room->decoded.shares[0] = (struct share){ c->replica, compact_durable(s, c) };
    return (struct counter_view){ room->decoded.shares, 1 };
}

struct counter_view cell_view_durable(const struct shard *s, const struct cell *c, struct counter_room *room)
{
    struct counter_view view = cell_decode(s, c, room);
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.shares[i].entry.seq == 0) view.shares[i] = view.shares[--view.count];
    }
    return view;
}

struct entry cell_durable(const struct shard *s, const struct cell *c, struct extras *room)
{
    struct share_place place;
    if (cell_is_serialized(c)) return serialized_find(cell_serialized(s, c), shard_own(s), room, &place);
    return cell_is_expanded(c) ? full_durable(c->full, c->full->own) : compact_durable(s, c);
}

struct entry cell_entry(const struct shard *s, const struct cell *c, uint32_t replica, struct counter_room *room)
{
    const struct counter_view view = cell_is_expanded(c) ? full_view(c->full) : cell_decode(s, c, room);
    const struct share *share = view_find(view, replica);
    if (!share) return (struct entry){ 0 };
    return cell_is_expanded(c) ? full_durable(c->full, (uint32_t)(share - view.shares)) : share->entry;
}

/* The highest seq that a commit has given the cell's own entry, which is durable at `seq`. That one may be long ago, so
 * the record's low half goes by what was published last. */
static uint64_t seq_given(const struct keyspace *k, uint64_t seq, const struct open_record *record)
{
    const uint64_t last = keyspace_seq_before(k, 0);
    return record->in_flight > 0 ? last + (uint64_t)(int32_t)(record->seq - (uint32_t)last) : seq;
}

/* Turns the durable own entry into the open version. */
static void entry_apply_pending(const struct shard *s, const struct cell *c, struct entry *own)
{
    const uint64_t given = seq_given(s->keyspace, own->seq, shard_open_record(s, c->open));
    own->seq = keyspace_seq_before(s->keyspace, given) + ((c->kind & CELL_DIRTY) != 0);
    const enum err err = entry_add(own, own->seq, cell_pending(s, c));
    REQUIRE(err == ERR_OK);
}

struct counter_view cell_view(const struct shard *s, const struct cell *c, struct counter_room *room)
{
    if (cell_is_expanded(c)) return full_view(c->full);
    if (cell_is_free(c)) return (struct counter_view){ 0 };
    const struct counter_view view = cell_decode(s, c, room);
    if (c->open) entry_apply_pending(s, c, &view_find(view, shard_own(s))->entry);
    return view;
}

/* Expanding */

static enum err full_copy_shares(struct full *f, struct counter_view view)
{
    for (; f->count < view.count; f->count++) {
        struct share *share = &f->shares[f->count];
        *share = view.shares[f->count];
        f->has_extras |= share->entry.extras != NULL;
        if (extras_copy(share->entry.extras, &share->entry.extras) != ERR_OK) return ERR_NOMEM;
    }
    return ERR_OK;
}

void shard_set_full(struct shard *s, struct cell *c, struct full *f)
{
    REQUIRE(!cell_is_expanded(c));
    if (!cell_is_serialized(c)) c->serialized_len = 0;
    c->full = f;
    c->kind = (uint8_t)((c->kind & ~(CELL_SERIALIZED | CELL_NOT_INTEGER)) | CELL_EXPANDED);
    s->heap_bytes += full_bytes(f);
}

enum err shard_spill(struct shard *s, struct cell *c)
{
    if (cell_is_expanded(c)) return ERR_OK;
    struct counter_room room;
    const struct counter_view view = cell_decode(s, c, &room);
    struct full *f = full_new(view.count);
    if (!f || full_copy_shares(f, view) != ERR_OK || (c->open && full_open(&f, shard_own(s), 0) != ERR_OK)) {
        full_free(f);
        return ERR_NOMEM;
    }
    if (c->open) entry_apply_pending(s, c, &f->shares[f->own].entry);
    const struct counter_times times = cell_times(s, c);
    f->since_ms = times.since_ms;
    f->until_ms = times.until_ms;
    f->expires_ms = times.expires_ms;
    f->is_scheduled = times.until_ms < EXPIRY_NEVER;
    f->shown = cell_whole(c);
    f->is_steady_decimal = cell_is_decimal(c);
    f->fraction = cell_is_decimal(c) ? c->net % DECIMAL_ONE : 0;
    f->form = (uint8_t)cell_form(c);
    f->exists = cell_exists(c);
    f->was_there = cell_is_serialized(c) ? c->was_there : c->seq > 0;
    f->is_steady = cell_is_serialized(c) ? c->is_steady : c->replica == shard_own(s) && c->open;
    shard_set_full(s, c, f);
    return ERR_OK;
}

enum err shard_expand(struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    return cell_is_serialized(c) && !cell_is_sum(c) ? shard_spill(s, c) : ERR_OK;
}

/* Folding */

static void cell_set_net(struct cell *c, enum value_form form, int64_t integer)
{
    c->net = form == VALUE_INTEGER ? integer : NET_UNKNOWN + form;
    c->kind = (uint8_t)(form == VALUE_INTEGER ? c->kind & ~CELL_NOT_INTEGER : c->kind | CELL_NOT_INTEGER);
}

/* Text gets more, since moving it is dearer and a rewrite lengthens its timestamps. */
static uint32_t padding_max(const struct full *f, uint32_t len)
{
    return f->form == VALUE_TEXT && len + TEXT_PADDING_BYTES <= SERIALIZED_BYTES_MAX ? TEXT_PADDING_BYTES
                                                                                     : PADDING_BYTES_MAX;
}

static enum err cell_serialize(struct shard *s, uint32_t number, struct cell *c)
{
    const struct full *f = c->full;
    struct serialized_draft draft;
    enum err err = serialized_write(f, cell_base_generation(c), &draft);
    if (err != ERR_OK) return err;
    const uint32_t padding = padding_max(f, draft.len);
    if (draft.len > c->serialized_len) err = cell_relocate(s, number, c, draft.len + padding - PADDING_BYTES_MAX);
    if (err != ERR_OK) return err;
    if (c->serialized_len > draft.len + padding) cell_truncate(s, number, c, draft.len);
    memset(draft.bytes + draft.len, 0, TEXT_PADDING_BYTES);
    memcpy(cell_serialized(s, c).bytes, draft.bytes, c->serialized_len);
    c->exists = f->exists;
    c->was_there = f->was_there;
    c->is_steady = f->is_steady && !draft.has_lists;
    c->is_timed = draft.is_timed;
    c->is_sum = draft.is_sum && f->exists && f->was_there;
    c->kind ^= CELL_EXPANDED | CELL_SERIALIZED;
    cell_set_net(c, (enum value_form)f->form, (int64_t)f->shown);
    if (f->is_steady_decimal && !draft.has_lists && value_is_small(full_decimal(f))) {
        c->net = (int64_t)full_decimal(f);
        c->kind |= CELL_NOT_INTEGER;
    }
    return ERR_OK;
}

/* For a sum that may have a single plain entry. */
static void cell_try_compact(struct shard *s, uint32_t number, struct cell *c)
{
    struct counter_room room;
    const struct counter_view view = cell_decode(s, c, &room);
    if (view.count != 1 || view.shares[0].entry.extras) return;
    if (!position_fits_cell(view.shares[0].entry.position, cell_name_kind(c), cell_stored_bytes(c).len)) return;
    cell_set_position(c, view.shares[0].entry.position);
    cell_truncate(s, number, c, 0);
    c->kind &= (uint8_t)~CELL_SERIALIZED;
    c->seq = view.shares[0].entry.seq;
    c->replica = (uint16_t)view.shares[0].replica;
    c->generation = view.shares[0].entry.generation;
}

void shard_fold(const struct keyspace *k, struct shard *s, uint32_t number)
{
    (void)k;
    struct cell *c = shard_cell(s, number);
    if (!cell_is_expanded(c) || c->open || FORCE(SPILL)) return;
    struct full *f = c->full;
    if (f->own != FULL_OWN_UNKNOWN && f->shares[f->own].entry.seq == 0) shard_disown(s, c); /* it was never written */
    const enum err err = cell_serialize(s, number, c);
    if (err == ERR_NOMEM) mem_tolerate_failure();
    if (err != ERR_OK) return;
    const bool may_compact = f->count == 1 && !f->shares[0].entry.extras;
    s->heap_bytes -= full_bytes(f);
    full_free(f);
    if (may_compact && cell_is_sum(c)) cell_try_compact(s, number, c);
}

void gc_queue_dismiss(const struct keyspace *k, struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    c->kind &= (uint8_t)~CELL_QUEUED;
    if (cell_is_sum(c) && !c->open) cell_try_compact(s, number, c);
    shard_fold(k, s, number);
}

void shard_disown(struct shard *s, struct cell *c)
{
    if (cell_is_serialized(c)) c->is_steady = false;
    if (cell_is_decimal(c)) cell_set_net(c, cell_form(c), c->net / DECIMAL_ONE);
    if (!cell_is_expanded(c)) return;
    const size_t before = full_bytes(c->full);
    full_disown(c->full);
    s->heap_bytes += full_bytes(c->full) - before;
}
