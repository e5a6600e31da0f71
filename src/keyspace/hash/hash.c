/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hash/hash.h"

#include "base/alloc.h"
#include "crdt/fallback.h"
#include "crdt/reset.h"
#include "crdt/tidy.h"
#include "crdt/window.h"
#include "keyspace/keyspace_reset.h"
#include "keyspace/store/keyspace_table.h"

static uint64_t expiry_of(const struct seen *seen)
{
    return seen->expires_ms > 0 ? seen->expires_ms : DEADLINE_NEVER;
}

static void see(const struct open_hash *o, uint32_t number, struct seen *ret_seen)
{
    *ret_seen = (struct seen){ 0 };
    if (number > 0) shard_see(o->k, o->s, number, o->by, ret_seen);
}

/* Keeping the fields' TTLs in line with the hash's */

static enum err may_maintain(const struct open_hash *o)
{
    if (o->is_writing) return ERR_OK;
    return keyspace_writes_refused(o->k);
}

/* Judges the shares as if none had lapsed, until they are judged again. False if none has. */
static bool revive_lapsed(const struct open_hash *o, struct counter_view view)
{
    bool has_lapsed = false;
    (void)window_judge(o->by.replicas, view.shares, view.count, view_ms(o->by));
    for (uint32_t i = 0; i < view.count; i++) {
        struct extras *x = view.shares[i].entry.extras;
        if (!x || !x->is_over || x->fresh || x->due.at_ms <= (uint64_t)o->ttl.value) continue;
        x->is_over = false;
        has_lapsed = true;
    }
    return has_lapsed;
}

static bool field_has_lapsed(const struct open_hash *o, uint32_t number)
{
    if (!o->ttl.exists) return false;
    struct counter_room room;
    const struct counter_view view = shard_view(o->s, number, &room);
    if (!revive_lapsed(o, view)) return false;
    const bool would_exist = shares_exist(o->by.replicas, view.shares, view.count);
    const int128 revived_value = shares_value(o->by.replicas, view.shares, view.count);
    const struct window window = window_judge(o->by.replicas, view.shares, view.count, view_ms(o->by));
    /* A field without a TTL may belong to a later hash of the same name, and have arrived before the deletion of this
     * TTL counter. Renewing entries that add nothing would only give it the old hash's TTL. */
    const bool may_be_recreated = o->ttl.expires_ms > 0 && shares_exist(o->by.replicas, view.shares, view.count) &&
                                  window_expires_ms(&window, view.shares, view.count) == 0 &&
                                  shares_value(o->by.replicas, view.shares, view.count) == revived_value;
    return would_exist && !may_be_recreated;
}

/* An EXPIRE of the field that observes its lapsed entries, which makes them count again on every node. */
static enum err field_take_ttl(struct open_hash *o, uint32_t number)
{
    struct own_change own;
    enum err err = may_maintain(o);
    if (err == ERR_OK) err = shard_begin_own(o->k, o->s, number, o->by, &own);
    if (err != ERR_OK) return err;
    if (o->ttl.exists) (void)revive_lapsed(o, (struct counter_view){ own.shares, own.count });
    err = window_renew(o->by.replicas, &own.shares[own.count - 1], own.seq_open, &own.has_changed);
    const struct deadline due = { shard_stamp(o->k, &own, true), o->ttl.exists ? expiry_of(&o->ttl) : DEADLINE_NEVER };
    if (err == ERR_OK) err = window_set(own.shares, own.count, own.seq_open, due);
    own.has_changed |= err == ERR_OK;
    shard_end_own(o->k, o->s, number, &own);
    return err;
}

/* The timestamp of the DEL that removed a TTL ending at at_ms, or 0. The tombstone of the TTL counter has both. */
static uint64_t ttl_deletion_time(const struct open_hash *o, uint64_t at_ms)
{
    if (o->ttl.exists || o->hash->ttl_cell == 0) return 0;
    struct counter_room room;
    const struct counter_view view = shard_view(o->s, o->hash->ttl_cell, &room);
    const uint64_t latest = shares_latest_stamp(view.shares, view.count);
    for (uint32_t i = 0; i < view.count; i++) {
        const struct extras *x = view.shares[i].entry.extras;
        if (x && x->fresh && x->due.at_ms == at_ms && x->assigned.stamp.time == latest) return latest;
    }
    return 0;
}

/* This node wrote the field without a TTL, and a peer that had missed a DEL then renewed it with the deleted TTL. */
static bool field_has_deleted_ttl(const struct open_hash *o, uint32_t number, const struct seen *field)
{
    const uint64_t deleted = field->exists && field->expires_ms > 0 ? ttl_deletion_time(o, field->expires_ms) : 0;
    if (deleted == 0) return false;
    struct counter_room room;
    const struct counter_view view = shard_view(o->s, number, &room);
    const struct share *own = view_find(view, atomic_load_explicit(&o->k->own, memory_order_relaxed));
    if (!own) return false;
    (void)window_judge(o->by.replicas, view.shares, view.count, view_ms(o->by));
    const struct extras *x = own->entry.extras;
    if (x && !x->fresh && x->due.set.time > 0 && x->due.at_ms < DEADLINE_NEVER) return false;
    return share_exists(view.shares, view.count, (uint32_t)(own - view.shares)) ||
           (x && x->assigned.has_value && x->assigned.stamp.time >= deleted);
}

enum err hash_see_field(struct open_hash *o, uint32_t number, struct seen *ret_seen)
{
    const enum err err = number > 0 && field_has_lapsed(o, number) ? field_take_ttl(o, number) : ERR_OK;
    see(o, number, ret_seen);
    return err;
}

void hash_read_field(struct open_hash *o, uint32_t number, struct seen *ret_seen)
{
    if (hash_see_field(o, number, ret_seen) == ERR_NOMEM) mem_forgive();
}

static bool field_was_written_here(const struct open_hash *o, uint32_t number)
{
    const struct cell *c = shard_cell(o->s, number);
    if (c->open || cell_has_local_counts(o->k, o->s, c)) return true;
    struct counter_room room;
    const struct entry own = cell_entry(o->s, c, atomic_load_explicit(&o->k->own, memory_order_relaxed), &room);
    return own.extras && own.extras->assigned.has_value;
}

/* A peer's field may belong to a later hash of the same name, whose TTL counter is still on its way. So only a client's
 * EXPIRE shortens it. Fields that would lapse soon are renewed now, which saves a pass. */
static bool field_needs_ttl(const struct open_hash *o, uint32_t number, const struct seen *field, bool shortens_all)
{
    if (!field->exists || !o->ttl.exists) return false;
    const uint64_t now_ms = view_ms(o->by), field_ms = expiry_of(field), hash_ms = expiry_of(&o->ttl);
    if (field_ms > hash_ms) return shortens_all || field_was_written_here(o, number);
    return field_ms - now_ms < (hash_ms - now_ms) / 2;
}

/* One pass over the fields, if it is due. After an error it stays due. */
static enum err align_fields(struct open_hash *o, bool shortens_all)
{
    struct hash *h = o->hash;
    if (h->check_ms > view_ms(o->by)) return ERR_OK;
    enum err failure = ERR_OK;
    uint64_t earliest_ms = DEADLINE_NEVER, latest_ms = 0;
    for (uint32_t number = 0; (number = cell_set_next(&h->fields, number)) > 0;) {
        struct seen field;
        enum err err = hash_see_field(o, number, &field);
        if (err == ERR_OK && field_needs_ttl(o, number, &field, shortens_all)) {
            err = field_take_ttl(o, number);
            see(o, number, &field);
        }
        if (err != ERR_OK) failure = err;
        if (field.exists && expiry_of(&field) < earliest_ms) earliest_ms = expiry_of(&field);
        if (field.exists && expiry_of(&field) > latest_ms) latest_ms = expiry_of(&field);
    }
    h->check_ms = failure == ERR_OK ? earliest_ms : 0;
    h->latest_ms = latest_ms;
    return failure;
}

static void refresh(struct open_hash *o)
{
    see(o, o->hash ? o->hash->ttl_cell : 0, &o->ttl);
    if (o->hash && align_fields(o, false) == ERR_NOMEM) mem_forgive();
}

bool hash_is_deferred(const struct keyspace *k, const struct shard *s, uint32_t number)
{
    return atomic_load(&k->defers_renewals) && name_decode(cell_name(shard_cell(s, number))).kind != NAME_COUNTER;
}

bool hash_ttl_is_protected(const struct keyspace *k, const struct shard *s, uint32_t number,
                           const struct spread *spread)
{
    const struct bytes name = cell_name(shard_cell(s, number));
    if (spread->contact_ms == 0 || name_decode(name).kind != NAME_FIELD) return false;
    const struct key_ref key = key_of_name(k, name);
    const uint32_t ttl_cell = index_find(k, s, &key)->ttl_cell;
    if (ttl_cell == 0) return false;
    struct counter_room room;
    uint64_t end_ms = 0;
    const struct counter_view ttl = shard_view(s, ttl_cell, &room);
    for (uint32_t i = 0; i < ttl.count; i++) {
        const struct extras *x = ttl.shares[i].entry.extras;
        if (tidy_expiry_is_protected(x, spread) && x->due.at_ms > end_ms) end_ms = x->due.at_ms;
    }
    const struct counter_view field = shard_view(s, number, &room);
    for (uint32_t i = 0; i < field.count; i++) {
        const struct extras *x = field.shares[i].entry.extras;
        if (x && !x->fresh && x->due.set.time > 0 && x->due.at_ms <= end_ms) return true;
    }
    return false;
}

enum err hash_maintain(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by)
{
    if (shard_index(k, s)->count == 0) return ERR_OK;
    const struct bytes name = cell_name(shard_cell(s, number));
    if (name_decode(name).kind == NAME_COUNTER) return ERR_OK;
    struct open_hash o = { .k = k, .s = s, .by = by, .key = key_of_name(k, name) };
    struct seen field;
    o.hash = index_find(k, s, &o.key);
    see(&o, o.hash->ttl_cell, &o.ttl);
    if (number == o.hash->ttl_cell) return align_fields(&o, false);
    const enum err err = hash_see_field(&o, number, &field);
    return err == ERR_OK && field_has_deleted_ttl(&o, number, &field) ? field_take_ttl(&o, number) : err;
}

uint32_t hash_maintain_due(struct keyspace *k, struct shard *s, uint32_t cells_max)
{
    if (atomic_load(&k->defers_renewals)) return 0;
    struct open_hash o = { .k = k, .s = s, .by = keyspace_view(k, s) };
    uint64_t cells = 0;
    while (cells < cells_max && may_maintain(&o) == ERR_OK && (o.hash = index_pop_due(shard_index(k, s)))) {
        cells += 1 + (o.hash->check_ms <= view_ms(o.by) ? o.hash->fields.count : 0);
        refresh(&o);
    }
    return cells < cells_max ? (uint32_t)cells : cells_max;
}

static enum err field_fall_back(struct open_hash *o, uint32_t number, const struct late_expiry *expiry)
{
    struct own_change own;
    enum err err = shard_begin_own(o->k, o->s, number, o->by, &own);
    if (err != ERR_OK) return err;
    err = own_change_prepare(&own, true);
    /* HSET keeps the hash's TTL, but only a deadline with a later stamp ends its value. */
    const struct deadline later = { shard_stamp(o->k, &own, true), expiry->fallback_ms };
    if (err == ERR_OK)
        err = shares_assigned(o->by.replicas, own.shares, own.count).has_value
                  ? window_set(own.shares, own.count, own.seq_open, later)
                  : fallback_set(o->by.replicas, own.shares, own.count, own.seq_open, expiry);
    own.has_changed |= err == ERR_OK;
    shard_end_own(o->k, o->s, number, &own);
    return err;
}

bool hash_is_newer(struct keyspace *k, struct shard *s, uint32_t number, struct stamp stamp)
{
    const struct bytes name = cell_name(shard_cell(s, number));
    if (name_decode(name).kind != NAME_FIELD) return false;
    const struct key_ref key = key_of_name(k, name);
    return index_find(k, s, &key)->created_us > stamp.time;
}

enum err hash_fall_back(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                        const struct late_expiry *expiry)
{
    const struct bytes name = cell_name(shard_cell(s, number));
    if (name_decode(name).kind != NAME_FIELD) return ERR_OK;
    struct open_hash o = { .k = k, .s = s, .by = by, .key = key_of_name(k, name) };
    o.hash = index_find(k, s, &o.key);
    see(&o, o.hash->ttl_cell, &o.ttl);
    if (o.hash->has_fallen_back || expiry->predates_hash || o.ttl.expires_ms > 0) return ERR_OK;
    for (uint32_t other = 0; (other = cell_set_next(&o.hash->fields, other)) > 0;) {
        struct seen field;
        see(&o, other, &field);
        if (other == number || !field.exists || field.expires_ms > 0 || !field_was_written_here(&o, other)) continue;
        const enum err err = field_fall_back(&o, other, expiry);
        if (err != ERR_OK) return err;
    }
    o.hash->has_fallen_back = true;
    return ERR_OK;
}

/* Reading */

void hash_open(struct open_hash *o)
{
    o->hash = index_find(o->k, o->s, &o->key);
    refresh(o);
}

bool hash_open_beside(struct open_hash *o, uint64_t hash, struct bytes name)
{
    if (shard_index(o->k, o->s)->count == 0) return false;
    const struct name_parts parts = name_decode(name);
    if (parts.kind != NAME_COUNTER) return false;
    o->key = (struct key_ref){ parts.key, hash, parts.db };
    hash_open(o);
    return o->hash != NULL;
}

/* Fields can be without their TTL counter: they arrived first, or they survived a concurrent DEL. */
static uint64_t hash_expiry(const struct open_hash *o)
{
    if (o->ttl.exists) return expiry_of(&o->ttl);
    return o->hash && o->hash->length > 0 ? o->hash->latest_ms : DEADLINE_NEVER;
}

void hash_see(const struct open_hash *o, struct seen *seen)
{
    if (!o->hash || seen->exists) return;
    if (o->hash->commit > seen->commit) seen->commit = o->hash->commit;
    if (o->hash->length == 0) return;
    seen->exists = seen->is_hash = true;
    seen->value = o->hash->length;
    seen->expires_ms = hash_expiry(o) < DEADLINE_NEVER ? hash_expiry(o) : 0;
}

void hash_see_key(const struct open_hash *o, struct seen *ret_seen)
{
    see(o, o->hash && hash_is_visible(o->hash) ? 0 : key_find_counter(o->s, &o->key), ret_seen);
    hash_see(o, ret_seen);
}

/* One of the hash's counters, which may have no cell. */
struct member {
    struct bytes name;
    uint64_t hash;
    uint32_t number;
    struct name_buffer room;
};

static void member_find(const struct open_hash *o, enum name_kind kind, struct bytes field, struct member *ret_member)
{
    const struct name_parts parts = { kind, o->key.db, o->key.name, field };
    ret_member->name = name_encode(&parts, ret_member->room.bytes);
    ret_member->hash = keyspace_hash_member(o->key.hash, kind, field);
    ret_member->number = table_find(o->s, ret_member->hash, ret_member->name);
}

uint32_t hash_find_field(const struct open_hash *o, struct bytes field)
{
    struct member m;
    member_find(o, NAME_FIELD, field, &m);
    return m.number;
}

/* Writing */

static enum err member_create(struct open_hash *o, struct member *m)
{
    if (m->number > 0) return ERR_OK;
    void *retired = NULL;
    const enum err err = shard_create_empty(o->k, o->s, m->hash, m->name, &m->number, &retired);
    mem_free(retired);
    return err;
}

/* Passes on the result of a write that may have created the hash, or changed its length or TTL. */
static enum err record_write(struct open_hash *o, enum err err)
{
    if (err != ERR_OK) return err;
    if (!o->hash) o->hash = index_find(o->k, o->s, &o->key);
    o->hash->commit = o->s->number;
    o->hash->has_fallen_back = false;
    return ERR_OK;
}

static bool is_empty(const struct open_hash *o)
{
    return !o->hash || o->hash->length == 0;
}

/* That of the other fields where possible, so that one pass renews them all. */
static uint64_t new_field_expiry(const struct open_hash *o)
{
    const uint64_t hash_ms = hash_expiry(o);
    if (hash_ms == DEADLINE_NEVER || o->hash->length == 0) return hash_ms;
    return o->hash->latest_ms < hash_ms ? o->hash->latest_ms : hash_ms;
}

static enum err add_with_expiry(struct open_hash *o, struct member *m, int64_t delta, uint64_t at_ms)
{
    struct own_change own;
    enum err err = member_create(o, m);
    if (err == ERR_OK) err = shard_begin_own(o->k, o->s, m->number, o->by, &own);
    if (err != ERR_OK) return err;
    err = own_change_prepare(&own, true);
    if (err == ERR_OK) err = own_change_may_add(&own, delta);
    if (err == ERR_OK)
        err =
            window_set(own.shares, own.count, own.seq_open, (struct deadline){ shard_stamp(o->k, &own, true), at_ms });
    own.has_changed |= err == ERR_OK;
    if (err == ERR_OK) err = entry_add(own.entry, own.seq_open, delta);
    shard_end_own(o->k, o->s, m->number, &own);
    return err;
}

enum err hash_add(struct open_hash *o, struct bytes field, const struct seen *before, int64_t delta,
                  struct seen *ret_seen)
{
    struct member m;
    member_find(o, NAME_FIELD, field, &m);
    const bool creates = is_empty(o);
    enum err err;
    if (before->exists || hash_expiry(o) == DEADLINE_NEVER) {
        void *retired = NULL;
        err = shard_add_any(o->k, o->s, m.hash, m.name, delta, o->by, ret_seen, &retired);
        mem_free(retired);
    } else {
        err = add_with_expiry(o, &m, delta, new_field_expiry(o));
        see(o, m.number, ret_seen);
    }
    if (!before->exists) err = record_write(o, err);
    if (err == ERR_OK && creates) o->hash->created_us = o->by.now_us;
    return err;
}

static enum err member_set(struct open_hash *o, struct member *m, int64_t value, uint64_t at_ms)
{
    const struct reset_to to = { .has_value = true, .value = value, .at_ms = at_ms < DEADLINE_NEVER ? at_ms : 0 };
    const enum err err = member_create(o, m);
    return err == ERR_OK ? record_write(o, shard_reset(o->k, o->s, m->number, o->by, &to)) : err;
}

enum err hash_set(struct open_hash *o, struct bytes field, int64_t value)
{
    struct member m;
    member_find(o, NAME_FIELD, field, &m);
    const bool creates = is_empty(o);
    const enum err err = member_set(o, &m, value, new_field_expiry(o));
    if (err == ERR_OK && creates) o->hash->created_us = o->by.now_us;
    return err;
}

enum err hash_set_ttl(struct open_hash *o, uint64_t at_ms)
{
    struct member m;
    member_find(o, NAME_HASH_TTL, (struct bytes){ 0 }, &m);
    const enum err err = member_set(o, &m, o->ttl.exists ? o->ttl.value : (int64_t)view_ms(o->by), at_ms);
    if (err != ERR_OK) return err;
    see(o, m.number, &o->ttl);
    if (at_ms == DEADLINE_NEVER) o->hash->check_ms = 0;
    return align_fields(o, true);
}

static enum err member_delete(struct open_hash *o, uint32_t number)
{
    return record_write(o, shard_reset(o->k, o->s, number, o->by, &(struct reset_to){ 0 }));
}

static enum err delete_ttl(struct open_hash *o)
{
    const enum err err = o->ttl.exists ? member_delete(o, o->hash->ttl_cell) : ERR_OK;
    see(o, o->hash->ttl_cell, &o->ttl);
    return err;
}

enum err hash_delete_field(struct open_hash *o, uint32_t number)
{
    const enum err err = member_delete(o, number);
    return err == ERR_OK && o->hash->length == 0 ? delete_ttl(o) : err;
}

enum err hash_delete(struct open_hash *o)
{
    if (!o->hash) return ERR_OK;
    for (uint32_t number = 0; o->hash->length > 0 && (number = cell_set_next(&o->hash->fields, number)) > 0;) {
        struct seen field;
        see(o, number, &field);
        const enum err err = field.exists ? member_delete(o, number) : ERR_OK;
        if (err != ERR_OK) return err;
    }
    return delete_ttl(o);
}
