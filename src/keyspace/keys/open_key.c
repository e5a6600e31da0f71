/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/open_key.h"

#include "base/alloc.h"
#include "base/force.h"
#include "keyspace/format_gate.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/packing.h"
#include "keyspace/store/position.h"
#include "keyspace/store/table.h"

#define DEFERRED_TTL_BYTES 1024u /* of one key, with its counter and its head, but without its name */
#define DEFERRED_TTLS_BYTES_MAX (32u << 20)
#define DEFERRED_TTLS_SHARE 32u /* they take at most this fraction of the memory limit */

struct open_key key_open(struct keyspace *k, const struct key_ref *key, struct reader_view by)
{
    struct open_key o = { .k = k, .s = keyspace_stripe(k, key->hash), .by = by, .key = *key };
    struct key_index *x = stripe_index(k, o.s);
    struct collection *coll = x->count > 0 ? index_find(o.s, key) : NULL;
    o.counter = key_find_counter(o.s, key);
    if (coll) {
        o.collection = coll->number;
        collection_update(o.s, coll, by);
    }
    return o;
}

struct open_key key_lock(struct keyspace *k, const struct key_ref *key)
{
    struct stripe *s = keyspace_stripe(k, key->hash);
    spinlock_take(&s->lock);
    return key_open(k, key, keyspace_view(k, s));
}

void key_unlock(const struct open_key *o)
{
    spinlock_give(&o->s->lock);
}

struct key_pair pair_lock(struct keyspace *k, const struct key_ref *from, const struct key_ref *to)
{
    struct stripe *a = keyspace_stripe(k, from->hash), *b = keyspace_stripe(k, to->hash);
    spinlock_take(a < b ? &a->lock : &b->lock);
    if (a != b) spinlock_take(a < b ? &b->lock : &a->lock);
    const struct reader_view by = keyspace_view(k, a);
    return (struct key_pair){ key_open(k, from, by), key_open(k, to, by) };
}

void pair_unlock(const struct key_pair *pair)
{
    if (pair->from.s != pair->to.s) spinlock_give(&pair->to.s->lock);
    spinlock_give(&pair->from.s->lock);
}

void key_yield(struct open_key *o)
{
    const struct key_ref key = o->key;
    key_unlock(o);
    spinlock_pause();
    *o = key_lock(o->k, &key);
}

void key_read(const struct open_key *o, struct read_result *ret_reading)
{
    *ret_reading = (struct read_result){ 0 };
    if (o->counter > 0) stripe_read(o->k, o->s, o->counter, o->by, ret_reading);
    struct collection *coll = key_collection(o);
    if (!coll || ret_reading->exists) return;
    collection_update(o->s, coll, o->by); /* a write may have left it ungrouped */
    if (coll->commit > ret_reading->commit) ret_reading->commit = coll->commit;
    if (coll->length == 0) return;
    ret_reading->exists = true;
    ret_reading->type = (enum key_type)coll->type;
    ret_reading->value = coll->length;
    ret_reading->expires_ms = collection_expires_ms(coll);
}

struct value key_value(const struct open_key *o, const struct read_result *reading)
{
    return stripe_value(o->s, o->counter, o->by, reading);
}

/* Writing */

static enum err create_cell(struct open_key *o, const struct name_parts *name, uint64_t hash, uint32_t *ret_cell)
{
    struct name_buffer room;
    void *retired = NULL;
    const enum err err = stripe_create_empty(o->k, o->s, hash, name_encode(name, room.bytes), ret_cell, &retired);
    mem_free(retired);
    if (err == ERR_OK && name->kind != NAME_COUNTER) o->collection = cell_collection(stripe_cell(o->s, *ret_cell));
    return err;
}

enum err key_reserve_counter(struct open_key *o)
{
    const struct name_parts name = { .db = o->key.db, .key = o->key.name };
    return o->counter > 0 ? ERR_OK : create_cell(o, &name, o->key.hash, &o->counter);
}

static enum err reserve_head(struct open_key *o, uint32_t *ret_head)
{
    const struct name_parts name = { NAME_HEAD, o->key.db, o->key.name, { 0 } };
    *ret_head = o->collection > 0 ? key_collection(o)->head : 0;
    if (*ret_head > 0) return ERR_OK;
    return create_cell(o, &name, keyspace_hash_member(o->key.hash, NAME_HEAD, name.field), ret_head);
}

enum err key_set_ttl(struct open_key *o, struct ttl_request ttl)
{
    if (o->counter > 0 && cell_exists(stripe_cell(o->s, o->counter)))
        return stripe_set_ttl(o->k, o->s, o->counter, o->by, ttl);
    uint32_t head;
    const enum err err = reserve_head(o, &head);
    return err == ERR_OK ? stripe_set_ttl(o->k, o->s, head, o->by, ttl) : err;
}

static bool has_own_deferred_ttl(const struct open_key *o)
{
    struct counter_room room;
    const struct replica_entry *own =
        o->counter > 0 ? view_find(stripe_view(o->s, o->counter, &room), atomic_load(&o->k->own)) : NULL;
    return own && extras_deferred_ttl(own->entry.extras);
}

/* Takes the key's share of the allowance. Keys that exist get only its first half. */
static bool admit_deferred_ttl(const struct open_key *o, bool key_exists)
{
    struct memory_usage *usage = o->k->usage;
    const uint64_t bytes = DEFERRED_TTL_BYTES + 2 * o->key.name.len, limit = atomic_load(&usage->bytes_max);
    const uint64_t allowance =
        limit > 0 ? lesser(limit / DEFERRED_TTLS_SHARE, DEFERRED_TTLS_BYTES_MAX) : DEFERRED_TTLS_BYTES_MAX;
    if (atomic_load(&usage->deferred_ttl_bytes) + bytes > (key_exists ? allowance / 2 : allowance)) return false;
    if (!memory_usage_is_below_limit(o->k, bytes)) return false;
    atomic_fetch_add(&usage->deferred_ttl_bytes, bytes);
    return true;
}

enum err key_defer_ttl(struct open_key *o, const struct deferral *deferral)
{
    if (!keyspace_may_use_format_8(o->k)) return ERR_OK;
    /* Combined with an earlier one, it would lose its conditions, and so change the TTL of the key that exists. */
    const bool may_replace = !deferral->key_exists || deferral->conditions == 0;
    if (has_own_deferred_ttl(o) ? !may_replace : !admit_deferred_ttl(o, deferral->key_exists)) return ERR_OK;
    uint32_t head;
    enum err err = key_reserve_counter(o);
    if (err == ERR_OK) err = stripe_defer_ttl(o->k, o->s, o->counter, o->by, deferral->ttl, deferral->conditions);
    if (err != ERR_OK || !deferral->any_type) return err;
    err = reserve_head(o, &head);
    return err == ERR_OK ? stripe_defer_ttl(o->k, o->s, head, o->by, deferral->ttl, deferral->conditions) : err;
}

enum err key_assign(struct open_key *o, const struct assign_request *request)
{
    if (request->kind == ASSIGN_DELETE && (o->counter == 0 || !cell_exists(stripe_cell(o->s, o->counter))))
        return ERR_OK;
    const enum err err = key_reserve_counter(o);
    return err == ERR_OK ? stripe_assign(o->k, o->s, o->counter, o->by, request) : err;
}

/* Members */

static struct name_parts member_name(const struct open_key *o, const struct key_member *m)
{
    return (struct name_parts){ key_types[m->type].member_kind, o->key.db, o->key.name, m->name };
}

struct key_member key_member_find(const struct open_key *o, enum key_type type, struct bytes name)
{
    struct key_member m = { type, name, keyspace_hash_member(o->key.hash, key_types[type].member_kind, name),
                            .cell = 0 };
    const struct name_parts parts = member_name(o, &m);
    if (o->collection == 0) return m;
    struct bucket bucket;
    m.cell = table_find_member(o->s, m.hash, &parts);
    if (m.cell == 0 && type == KEY_METER && bucket_decode(name, &bucket))
        m.cell = collection_find_packed(o->s, key_collection(o), bucket);
    return m;
}

void key_member_read(const struct open_key *o, const struct key_member *m, struct read_result *ret_reading)
{
    *ret_reading = (struct read_result){ 0 };
    if (m->cell > 0) stripe_read(o->k, o->s, m->cell, o->by, ret_reading);
}

struct key_member key_member_look_up(const struct open_key *o, enum key_type type, struct bytes name, uint64_t *commit,
                                     struct read_result *ret_reading)
{
    const struct key_member m =
        name.len <= NAME_BYTES_MAX ? key_member_find(o, type, name) : (struct key_member){ .type = type, .name = name };
    key_member_read(o, &m, ret_reading);
    if (ret_reading->commit > *commit) *commit = ret_reading->commit;
    return m;
}

struct value key_member_value(const struct open_key *o, const struct key_member *m, const struct read_result *reading)
{
    return stripe_value(o->s, m->cell, o->by, reading);
}

size_t key_member_text_bytes(const struct open_key *o, const struct key_member *m)
{
    struct counter_room room;
    const struct counter_view view = stripe_view(o->s, m->cell, &room);
    size_t bytes = 0;
    for (uint32_t i = 0; i < view.count; i++) {
        const struct extras *x = view.entries[i].entry.extras;
        if (x) bytes += x->assigned.text_len;
    }
    return bytes;
}

static enum err reserve_member(struct open_key *o, struct key_member *m)
{
    const struct name_parts parts = member_name(o, m);
    return m->cell > 0 ? stripe_unpack(o->s, &m->cell) : create_cell(o, &parts, m->hash, &m->cell);
}

enum err key_member_add(struct open_key *o, struct key_member *m, int64_t delta, struct read_result *ret_reading)
{
    const bool is_new_field = m->cell == 0 && m->type == KEY_HASH && o->collection > 0;
    const uint32_t position = is_new_field ? position_of_new_field(key_collection(o)) : 0;
    if (position > 0 && FORCE(EXPAND) && reserve_member(o, m) != ERR_OK) return ERR_NOMEM;
    if (stripe_unpack(o->s, &m->cell) != ERR_OK) return ERR_NOMEM;
    if (m->cell > 0) return stripe_add_admitted(o->k, o->s, m->cell, delta, o->by, ret_reading);
    const struct name_parts parts = member_name(o, m);
    struct name_buffer room;
    void *retired = NULL;
    const uint32_t cell = stripe_next_cell(o->s);
    const enum err err = stripe_add_new(o->k, o->s, m->hash, name_encode(&parts, room.bytes), position, delta, o->by,
                                        ret_reading, &retired);
    mem_free(retired);
    if (err != ERR_OK) return err;
    m->cell = cell;
    o->collection = cell_collection(stripe_cell(o->s, cell));
    return ERR_OK;
}

enum err key_member_add_decimal(struct open_key *o, struct key_member *m, decimal amount,
                                struct read_result *ret_reading)
{
    if (stripe_unpack(o->s, &m->cell) != ERR_OK) return ERR_NOMEM;
    if (m->cell > 0 && stripe_add_decimal_plain(o->k, o->s, m->cell, amount, o->by)) {
        key_member_read(o, m, ret_reading);
        return ERR_OK;
    }
    const struct add_request request = add_request_of_decimal(amount);
    if (request.fraction == 0) {
        key_member_read(o, m, ret_reading);
        if (ret_reading->form == VALUE_INTEGER) return key_member_add(o, m, request.delta, ret_reading);
    }
    enum err err = reserve_member(o, m);
    if (err == ERR_OK) err = stripe_add_general(o->k, o->s, m->cell, o->by, &request);
    key_member_read(o, m, ret_reading);
    return err;
}

enum err key_member_assign(struct open_key *o, struct key_member *m, const struct assign_request *request)
{
    const enum err err = reserve_member(o, m);
    return err == ERR_OK ? stripe_assign(o->k, o->s, m->cell, o->by, request) : err;
}

static enum err delete_member(struct open_key *o, struct key_member *m, bool spares_ended)
{
    const struct assign_request deletion = { .kind = key_types[m->type].add_wins ? ASSIGN_REMOVE : ASSIGN_DELETE,
                                             .spares_ended = spares_ended };
    return m->cell > 0 && stripe_holds(o->s, m->cell) ? key_member_assign(o, m, &deletion) : ERR_OK;
}

enum err key_member_delete(struct open_key *o, struct key_member *m)
{
    return delete_member(o, m, false);
}

enum err key_member_delete_live(struct open_key *o, struct key_member *m)
{
    return delete_member(o, m, true);
}

static inline bool member_at(const struct open_key *o, uint32_t address, struct key_member *ret_member)
{
    if (address == 0) return false;
    if (address_is_of_bucket(address)) {
        *ret_member = (struct key_member){ KEY_METER, .cell = stripe_locate_bucket(o->s, address) };
        ret_member->name = bucket_encode(address_bucket(o->s, address), &ret_member->room);
        return true;
    }
    const struct cell *c = stripe_cell(o->s, address);
    *ret_member = (struct key_member){ key_type_of_member(cell_name_kind(c)), cell_stored_bytes(c), .cell = address };
    return true;
}

bool key_member_next(const struct open_key *o, uint32_t *cursor, struct key_member *ret_member)
{
    *cursor = o->collection > 0 ? collection_next_address(o->s, key_collection(o), *cursor) : 0;
    return member_at(o, *cursor, ret_member);
}

bool key_member_scan(const struct open_key *o, uint32_t *cursor, struct key_member *ret_member)
{
    *cursor = o->collection > 0 ? collection_scan_next(o->s, key_collection(o), *cursor) : 0;
    return member_at(o, *cursor, ret_member);
}
