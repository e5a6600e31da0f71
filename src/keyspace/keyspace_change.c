/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keyspace_change.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "crdt/window.h"
#include "keyspace/hash/hash.h"
#include "keyspace/keyspace_reset.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/keyspace_held.h"
#include "keyspace/store/keyspace_table.h"

/* Threads that tell the time may be held up on the way. So one that goes back by less than this stands still here
 * instead; what goes back further, or ahead, was decided by the replica thread. */
#define CLOCK_STEP_US 60000000u

void keyspace_correct_clock(struct keyspace *k, int64_t offset_us, uint64_t later_ms, uint64_t monotonic_us)
{
    atomic_store_explicit(&k->clock_told_us, monotonic_us, memory_order_relaxed);
    atomic_store_explicit(&k->clock_offset_us, offset_us, memory_order_relaxed);
    atomic_store_explicit(&k->clock_later_ms, later_ms, memory_order_relaxed);
}

void keyspace_set_clock(struct keyspace *k, uint64_t now_us)
{
    uint64_t known_us = atomic_load_explicit(&k->clock_us, memory_order_relaxed);
    while (now_us > known_us || known_us - now_us >= CLOCK_STEP_US) {
        if (atomic_compare_exchange_weak_explicit(&k->clock_us, &known_us, now_us, memory_order_relaxed,
                                                  memory_order_relaxed))
            break;
    }
}

void keyspace_tick_clock(struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us)
{
    const uint64_t told_us = atomic_load_explicit(&k->clock_told_us, memory_order_relaxed);
    const uint64_t step_us = CLOCK_STEP_US + (monotonic_us > told_us ? monotonic_us - told_us : 0);
    const uint64_t now_us = wall_us + (uint64_t)atomic_load_explicit(&k->clock_offset_us, memory_order_relaxed);
    const uint64_t known_us = atomic_load_explicit(&k->clock_us, memory_order_relaxed);
    if (now_us > known_us && now_us - known_us < step_us) keyspace_set_clock(k, now_us);
}

uint64_t keyspace_clock_ms(const struct keyspace *k)
{
    return keyspace_clock_us(k) / 1000;
}

void keyspace_refuse_deadlines(struct keyspace *k, bool refused)
{
    atomic_store_explicit(&k->deadlines_refused, refused, memory_order_relaxed);
}

bool keyspace_deadlines_refused(const struct keyspace *k)
{
    return atomic_load_explicit(&k->deadlines_refused, memory_order_relaxed);
}

bool keyspace_is_full(const struct keyspace *k)
{
    return !held_is_below_limit(k, 0);
}

/* One change under the shard's lock. */
struct changing {
    struct keyspace *k;
    struct shard *s;
    uint64_t hash;
    struct bytes name;
    uint32_t number; /* 0: there is no cell */
    void **retired;
    const struct change *change;
    struct changed *changed;
    struct reader_view by;
    struct open_hash *same_key; /* the hash with the counter's key, or NULL */
    int64_t amount;             /* that ADD adds */
    bool sets_life;             /* the deadline is to be another */
    uint64_t at_ms;             /* which; DEADLINE_NEVER: none */
};

/* A baseline would make a drained duplicate look deleted, and it would never be corrected. */
static enum err drain_by_subtraction(const struct changing *ch, struct own_change *own)
{
    int128 total = shares_part(own->shares, own->count, own->count - 1);
    for (uint32_t i = 0; i + 1 < own->count; i++) {
        if (share_is_former(ch->by.replicas, &own->shares[i])) total += shares_part(own->shares, own->count, i);
    }
    if (total == 0) return ERR_OK;
    ch->changed->applied = value_shown(total);
    const enum err err = entry_add(own->entry, own->seq_open, -(int128)ch->changed->applied);
    own->has_changed |= err == ERR_OK;
    return err;
}

/* ADD, DRAIN and LIFE: whatever can fail comes before what readers see. */
static enum err change_own(const struct changing *ch, struct own_change *own)
{
    const struct change *change = ch->change;
    const uint64_t seq_open = own->seq_open;
    enum err err = own_change_prepare(own, ch->sets_life);
    if (err == ERR_OK && change->kind == CHANGE_ADD) err = own_change_may_add(own, ch->amount);
    if (err != ERR_OK) return err;
    if (change->kind == CHANGE_DRAIN) {
        if (counter_has_receipts(ch->k, (struct counter_name){ ch->hash, ch->name }))
            return drain_by_subtraction(ch, own);
        err = shares_drain(ch->by.replicas, own->shares, own->count, seq_open, &ch->changed->applied);
    } else if (ch->sets_life) {
        err = window_set(own->shares, own->count, seq_open,
                         (struct deadline){ shard_stamp(ch->k, own, true), ch->at_ms });
    }
    if (err != ERR_OK) return err;
    own->has_changed = true;
    return change->kind == CHANGE_ADD ? entry_add(own->entry, seq_open, ch->amount) : ERR_OK;
}

static enum err shard_change_own(const struct changing *ch)
{
    struct own_change own;
    enum err err = shard_begin_own(ch->k, ch->s, ch->number, ch->by, &own);
    if (err != ERR_OK) return err;
    err = change_own(ch, &own);
    shard_end_own(ch->k, ch->s, ch->number, &own);
    return err;
}

/* What is to be added; false: a bound forbids it. exact: the value, which may be beyond what is shown. Then a value
 * that is shown at its bound already stays as it is. */
static bool add_amount(const struct change *change, int64_t value, int128 exact, int128 *ret_amount)
{
    const int128 wanted = (int128)value + change->amount;
    int128 result = wanted;
    if (result > change->upper) result = change->upper;
    if (result < change->lower) result = change->lower;
    *ret_amount = result == wanted ? change->amount : result == value ? 0 : result - exact;
    return result == wanted || change->saturate;
}

static bool conditions_hold(uint32_t conditions, const struct seen *seen, uint64_t at_ms)
{
    if (conditions & IF_ABSENT && seen->exists) return false;
    if (conditions & IF_PRESENT && !seen->exists) return false;
    if (conditions & IF_IMMORTAL && seen->expires_ms > 0) return false;
    if (conditions & IF_MORTAL && seen->expires_ms == 0) return false;
    const uint64_t ends_ms = seen->expires_ms > 0 ? seen->expires_ms : DEADLINE_NEVER;
    if (conditions & IF_ENDS_LATER && at_ms <= ends_ms) return false;
    return !(conditions & IF_ENDS_SOONER) || at_ms < ends_ms;
}

static enum err change_reset(struct changing *ch, bool has_value)
{
    const uint64_t before_ms = ch->changed->before.expires_ms;
    struct reset_to to = { .has_value = has_value };
    if (has_value) to.value = ch->change->amount;
    if (has_value) to.at_ms = ch->sets_life ? ch->at_ms : before_ms;
    if (to.at_ms == DEADLINE_NEVER) to.at_ms = 0;
    enum err err = ch->same_key ? hash_delete(ch->same_key) : ERR_OK;
    const bool has_counter = ch->changed->before.exists && !ch->changed->before.is_hash;
    if (err != ERR_OK || (!has_counter && !has_value)) return err;
    if (ch->number == 0) err = shard_create_empty(ch->k, ch->s, ch->hash, ch->name, &ch->number, ch->retired);
    return err == ERR_OK ? shard_reset(ch->k, ch->s, ch->number, ch->by, &to) : err;
}

/* Works out what ADD adds. */
static enum err change_decide_add(struct changing *ch)
{
    int128 amount;
    const struct cell *c = ch->number > 0 ? shard_cell(ch->s, ch->number) : NULL;
    const int64_t value = ch->changed->before.value;
    ch->changed->done = add_amount(ch->change, value, c ? cell_exact_value(c) : value, &amount);
    if (!ch->changed->done) return ERR_OK;
    if (amount > INT64_MAX || amount < INT64_MIN) return ERR_RANGE;
    ch->changed->applied = ch->amount = (int64_t)amount;
    return ERR_OK;
}

/* The deadline that is asked for. */
static uint64_t change_ends_ms(const struct change *change, struct reader_view by)
{
    if (change->life == LIFE_LASTS) return view_ms(by) + change->at_ms;
    return change->life == LIFE_ENDS ? change->at_ms : DEADLINE_NEVER;
}

/* Whether there is anything to do, by the counter as it is. */
static enum err change_decide(struct changing *ch)
{
    const struct change *change = ch->change;
    const struct seen *before = &ch->changed->before;
    ch->sets_life = change->life != LIFE_KEEP && conditions_hold(change->life_conditions, before, ch->at_ms) &&
                    (change->life != LIFE_FOREVER || before->expires_ms > 0);
    if (change->kind == CHANGE_ADD) return change_decide_add(ch);
    ch->changed->done = change->kind == CHANGE_SET || before->exists;
    if (change->kind == CHANGE_LIFE) ch->changed->done &= ch->sets_life;
    /* Who collects comes again and again, and most counters are others': nothing is written for those. */
    if (change->kind == CHANGE_DRAIN)
        ch->changed->done = before->exists && cell_has_local_counts(ch->k, ch->s, shard_cell(ch->s, ch->number));
    return ERR_OK;
}

static enum err change_do(struct changing *ch)
{
    const struct change *change = ch->change;
    const bool may_live = change->kind == CHANGE_ADD || change->kind == CHANGE_SET || change->kind == CHANGE_LIFE;
    const bool ends_now = may_live && ch->sets_life && ch->at_ms <= view_ms(ch->by);
    if (may_live && ch->sets_life && ch->at_ms < DEADLINE_NEVER && ch->at_ms > 0 && keyspace_deadlines_refused(ch->k) &&
        !keyspace_in_section())
        return ERR_SKEWED;
    if (change->kind == CHANGE_DELETE || ends_now) return change_reset(ch, false);
    if (change->kind == CHANGE_SET) return change_reset(ch, true);
    if (ch->same_key && ch->changed->before.is_hash) {
        REQUIRE(change->kind == CHANGE_LIFE);
        ch->same_key->is_writing = true;
        return hash_set_ttl(ch->same_key, ch->at_ms);
    }
    if (change->kind == CHANGE_ADD && !ch->sets_life) {
        struct seen seen;
        return shard_add_any(ch->k, ch->s, ch->hash, ch->name, ch->amount, ch->by, &seen, ch->retired);
    }
    enum err err = ERR_OK;
    if (ch->number == 0) err = shard_create_empty(ch->k, ch->s, ch->hash, ch->name, &ch->number, ch->retired);
    return err == ERR_OK ? shard_change_own(ch) : err;
}

static void change_see(struct changing *ch, struct seen *ret_seen)
{
    *ret_seen = (struct seen){ 0 };
    if (ch->number == 0) ch->number = table_find(ch->s, ch->hash, ch->name);
    if (ch->number > 0) shard_see(ch->k, ch->s, ch->number, ch->by, ret_seen);
    if (ch->same_key) hash_see(ch->same_key, ret_seen);
}

static enum err shard_change(struct changing *ch, struct open_hash *room)
{
    struct changed *changed = ch->changed;
    ch->by = keyspace_view(ch->k, ch->s);
    ch->at_ms = change_ends_ms(ch->change, ch->by);
    *room = (struct open_hash){ .k = ch->k, .s = ch->s, .by = ch->by };
    if (hash_open_beside(room, ch->hash, ch->name)) ch->same_key = room;
    change_see(ch, &changed->before);
    changed->after = changed->before;
    if (changed->before.is_hash && !ch->change->any_type) return ERR_WRONG_TYPE;
    if (changed->before.exists && !changed->before.is_hash && ch->change->hash_only) return ERR_WRONG_TYPE;
    if (!conditions_hold(ch->change->conditions, &changed->before, ch->at_ms)) return ERR_OK;
    if (ch->change->kind == CHANGE_NOTHING) {
        changed->done = true;
        return ERR_OK;
    }
    enum err err = keyspace_may_write(ch->k);
    if (err == ERR_OK) err = change_decide(ch);
    const bool makes = ch->change->kind == CHANGE_ADD || ch->change->kind == CHANGE_SET;
    if (err == ERR_OK && changed->done && makes && !changed->before.exists && held_is_full(ch->k)) err = ERR_NOMEM;
    if (err == ERR_OK && changed->done) err = change_do(ch);
    if (err != ERR_OK || !changed->done) return err;
    change_see(ch, &changed->after);
    return ERR_OK;
}

enum err keyspace_change_locked(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                                struct changed *ret_changed, void **ret_retired)
{
    *ret_changed = (struct changed){ 0 };
    struct changing ch = { .k = k, .s = keyspace_shard(k, hash), .hash = hash, .name = name };
    struct open_hash room;
    ch.retired = ret_retired;
    ch.change = change;
    ch.changed = ret_changed;
    const enum err err = shard_change(&ch, &room);
    if (err != ERR_OK) ret_changed->done = false;
    return err;
}

enum err keyspace_change(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                         struct changed *ret_changed)
{
    if (!name_is_well_formed(name)) return ERR_INVALID;
    struct shard *s = keyspace_shard(k, hash);
    void *retired = NULL;
    spinlock_take(&s->lock);
    const enum err err = keyspace_change_locked(k, hash, name, change, ret_changed, &retired);
    spinlock_give(&s->lock);
    if (retired) mem_free(retired);
    return err;
}
