/* SPDX-License-Identifier: Apache-2.0 */
/* increment: adding to a counter, with a fast path for each encoding. Nothing can fail after the first change. */
#include "base/force.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "keyspace/store/collection.h"
#include "keyspace/store/in_place.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/write.h"

enum err stripe_add_new(struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name, uint32_t position,
                        int64_t delta, struct reader_view by, struct read_result *ret_reading, void **ret_retired)
{
    uint32_t number;
    REQUIRE(stripe_own(s) != REPLICA_NONE);
    enum err err = stripe_reserve_pending(s);
    if (err == ERR_OK) err = stripe_create_own(k, s, hash, name, position, &number, ret_retired);
    if (err != ERR_OK) return err;
    struct cell *c = stripe_cell(s, number);
    const generation_id generation = stripe_first_generation(s, c, by);
    stripe_begin_pending(s, number, c);
    c->net = delta;
    c->has_increments = true;
    stripe_created_plain(s, number, generation, position, by);
    stripe_mark_dirty(k, s, c);
    if (cell_is_member(c)) collection_of(s, c)->commit = s->number;
    stripe_read(k, s, number, by, ret_reading);
    return ERR_OK;
}

/* An increment that has to take resets and TTLs into account. */
static enum err stripe_add_evaluated(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta,
                                     struct reader_view by, bool is_admitted)
{
    struct read_result reading;
    stripe_read(k, s, number, by, &reading); /* applies any expiry first */
    if (!reading.exists && !is_admitted && memory_usage_is_full(k)) return ERR_NOMEM;
    return stripe_add_general(k, s, number, by, &(struct add_request){ .delta = delta });
}

/* An increment that only adds to the cached value, so the counter needs no evaluation. */
static enum err stripe_add_steady(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta)
{
    struct cell *c = stripe_cell(s, number);
    enum err err = c->kind & CELL_DIRTY ? ERR_OK : stripe_begin_rewrite(s, number, c);
    if (err != ERR_OK) return err;
    struct expanded *copy = c->expanded;
    stripe_pending_record(s, c->pending)->is_quiet = false;
    err = expanded_add(copy, stripe_pending_seq(k, c, &copy->entries[copy->own].entry), delta);
    if (err == ERR_OK)
        stripe_mark_dirty(k, s, c);
    else
        stripe_end_pending(s, c);
    return err;
}

/* Whether the cached value is valid, and a write may add to every generation that the counter holds. Also gives the
 * expiry. */
static inline bool stripe_is_current(struct stripe *s, const struct cell *c, struct reader_view by,
                                     uint64_t *ret_expires_ms)
{
    if (!cell_is_in_collection(c)) {
        const struct counter_times times = cell_times(s, c);
        *ret_expires_ms = times.expires_ms;
        return times_are_current(times, by);
    }
    struct collection *coll = collection_of(s, c);
    collection_update(s, coll, by);
    *ret_expires_ms = collection_expires_ms(coll);
    return collection_group(coll, c).state == GROUP_CURRENT && !coll->is_ungrouped;
}

static enum err stripe_add_expanded(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta,
                                    struct reader_view by, bool is_admitted, struct read_result *ret_reading)
{
    const struct cell *c = stripe_cell(s, number);
    uint64_t expires_ms;
    const bool is_plain = cell_is_expanded(c) && c->expanded->is_steady && stripe_is_current(s, c, by, &expires_ms);
    enum err err =
        is_plain ? stripe_add_steady(k, s, number, delta) : stripe_add_evaluated(k, s, number, delta, by, is_admitted);
    stripe_read(k, s, number, by, ret_reading);
    if (err != ERR_OK) stripe_serialize(s, number);
    return err;
}

/* Whether an increment needs to change only the cell's `net`, as long as the last evaluation holds. */
static inline bool cell_is_steady(const struct cell *c, uint32_t own)
{
    return cell_is_serialized(c) ? c->is_steady : !cell_is_expanded(c) && c->replica == own;
}

/* After stripe_reserve_pending. */
static inline void stripe_set_net(struct keyspace *k, struct stripe *s, uint32_t number, struct cell *c, int64_t net,
                                  struct read_result *ret_reading)
{
    if (!c->pending) stripe_begin_pending(s, number, c);
    c->net = net;
    c->has_increments = true;
    if (s->dirty == 0 || !(c->kind & dirty_bit(s->number))) stripe_mark_dirty(k, s, c);
    *ret_reading = (struct read_result){ .value = net, .exists = true, .commit = s->number };
}

static inline enum err stripe_add(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta, uint32_t own,
                                  struct reader_view by, bool is_admitted, struct read_result *ret_reading)
{
    struct cell *c = stripe_cell(s, number);
    uint64_t expires_ms = 0;
    const bool is_additive = cell_is_inline(c) || cell_is_sum(c) || cell_is_steady(c, own);
    if (!is_additive || !stripe_is_current(s, c, by, &expires_ms) || FORCE(EXPAND))
        return stripe_add_expanded(k, s, number, delta, by, is_admitted, ret_reading);
    int64_t net;
    if (__builtin_add_overflow(c->net, delta, &net)) {
        stripe_read(k, s, number, by, ret_reading);
        return ERR_RANGE;
    }
    enum err err = c->pending ? ERR_OK : stripe_reserve_pending(s);
    if (err == ERR_OK && !cell_is_steady(c, own)) err = stripe_prepare_increment(s, number, by);
    if (err == ERR_TOO_LONG) return stripe_add_expanded(k, s, number, delta, by, is_admitted, ret_reading);
    if (err != ERR_OK) return err;
    stripe_set_net(k, s, number, c, net, ret_reading);
    ret_reading->expires_ms = expires_ms;
    return ERR_OK;
}

/* The refusal of writes and the own replica are read under the lock. So once every dirty list has been taken after a
 * refusal, nothing is pending. */
enum err stripe_add_at(struct keyspace *k, struct stripe *s, uint32_t number, uint64_t hash, struct bytes name,
                       int64_t delta, struct reader_view by, struct read_result *ret_reading, void **ret_retired)
{
    const enum err err = keyspace_may_write(k);
    if (err != ERR_OK) return err;
    if (number == 0)
        return memory_usage_is_full(k) ? ERR_NOMEM
                                       : stripe_add_new(k, s, hash, name, 0, delta, by, ret_reading, ret_retired);
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    REQUIRE(own != REPLICA_NONE);
    return stripe_add(k, s, number, delta, own, by, false, ret_reading);
}

enum err stripe_add_admitted(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta,
                             struct reader_view by, struct read_result *ret_reading)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    REQUIRE(own != REPLICA_NONE);
    const enum err err = stripe_add(k, s, number, delta, own, by, true, ret_reading);
    if (err == ERR_OK) derived_index_update(s, stripe_cell(s, number), number, by);
    return err;
}

bool stripe_add_plain(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta,
                      struct read_result *ret_reading)
{
    struct cell *c = stripe_cell(s, number);
    int64_t net;
    const bool is_steady = cell_is_steady(c, atomic_load_explicit(&k->own, memory_order_relaxed));
    if (!is_steady || (cell_is_serialized(c) && c->is_timed) || !(c->pending || s->pending_stock.available) ||
        FORCE(EXPAND))
        return false;
    if (cell_is_in_collection(c) || keyspace_writes_refused(k) != ERR_OK || __builtin_add_overflow(c->net, delta, &net))
        return false;
    stripe_set_net(k, s, number, c, net, ret_reading);
    return true;
}

static bool expanded_add_decimal(struct keyspace *k, struct stripe *s, uint32_t number, decimal amount, decimal sum)
{
    struct cell *c = stripe_cell(s, number);
    if (sum > DECIMAL_MAX || sum < DECIMAL_MIN || !c->pending) return false;
    if (!(c->kind & CELL_DIRTY) && stripe_begin_rewrite(s, number, c) != ERR_OK) return false;
    struct expanded *copy = c->expanded;
    struct entry *own = &copy->entries[copy->own].entry;
    if (entry_add(own, stripe_pending_seq(k, c, own), amount) != ERR_OK) return false;
    const struct value value = value_of_decimal(sum);
    copy->value = value.integer;
    copy->fraction = value.fraction;
    copy->form = (uint8_t)value.form;
    stripe_pending_record(s, c->pending)->is_quiet = false;
    stripe_mark_dirty(k, s, c);
    return true;
}

bool stripe_add_decimal_plain(struct keyspace *k, struct stripe *s, uint32_t number, decimal amount,
                              struct reader_view by)
{
    struct cell *c = stripe_cell(s, number);
    decimal before;
    if (!cell_get_decimal(c, &before) || !stripe_is_current(s, c, by, &(uint64_t){ 0 }) || FORCE(EXPAND)) return false;
    if (cell_is_expanded(c)) {
        if (!expanded_add_decimal(k, s, number, amount, before + amount)) return false;
    } else {
        if (!value_is_small(before + amount) || (!c->pending && stripe_reserve_pending(s) != ERR_OK)) return false;
        stripe_set_net(k, s, number, c, (int64_t)(before + amount), &(struct read_result){ 0 });
    }
    derived_index_update(s, c, number, by);
    return true;
}
