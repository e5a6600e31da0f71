/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/change.h"

#include "base/alloc.h"
#include "keyspace/keys/copy_intent.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/table.h"

bool keyspace_is_full(const struct keyspace *k)
{
    return !memory_usage_is_below_limit(k, 0);
}

/* One change under the stripe's lock. */
struct changing {
    struct open_key key;
    struct bytes name; /* the stored one */
    const struct change *change;
    struct changed *changed;
    uint64_t at_ms;         /* the requested expiry, by the wall clock; EXPIRY_NEVER: none */
    struct ttl_request ttl; /* the TTL change to apply, once the conditions are checked */
};

/* Valid until the counter is written. */
static struct value value_before(const struct changing *ch)
{
    const struct read_result *before = &ch->changed->before;
    return before->form == VALUE_INTEGER ? value_of_integer(before->value) : key_value(&ch->key, before);
}

/* Deciding */

/* Computes the amount to add; false if a bound forbids it. `exact` is the value before clamping to 64 bits. If the
 * clamped value is already at the bound, saturation adds nothing. */
static bool add_amount(const struct change *change, int64_t value, int128 exact, int128 *ret_amount)
{
    const int128 wanted = (int128)value + change->amount;
    int128 result = wanted;
    if (result > change->upper) result = change->upper;
    if (result < change->lower) result = change->lower;
    *ret_amount = result == wanted ? change->amount : result == value ? 0 : result - exact;
    return result == wanted || change->saturate;
}

static bool conditions_hold(uint32_t conditions, const struct read_result *reading, uint64_t at_ms)
{
    if (conditions & IF_ABSENT && reading->exists) return false;
    if (conditions & IF_PRESENT && !reading->exists) return false;
    if (conditions & IF_NO_TTL && reading->expires_ms > 0) return false;
    if (conditions & IF_HAS_TTL && reading->expires_ms == 0) return false;
    const uint64_t expires_ms = reading->expires_ms > 0 ? reading->expires_ms : EXPIRY_NEVER;
    if (conditions & IF_EXPIRES_LATER && at_ms <= expires_ms) return false;
    return !(conditions & IF_EXPIRES_SOONER) || at_ms < expires_ms;
}

/* `crossing` is the requested result minus the nearest one within the bounds. */
static bool is_rejected(const struct change *change, int128 crossing, bool adds_nothing)
{
    const bool is_bound = crossing > 0 ? change->upper < INT64_MAX : crossing < 0 && change->lower > INT64_MIN;
    return is_bound && (!change->saturate || adds_nothing);
}

static enum err decide_add(struct changing *ch)
{
    if (ch->changed->before.form != VALUE_INTEGER) return ERR_NOT_INTEGER;
    int128 amount;
    const int64_t value = ch->changed->before.value;
    const uint32_t number = ch->key.counter;
    ch->changed->done =
        add_amount(ch->change, value, number > 0 ? cell_exact_value(stripe_cell(ch->key.s, number)) : 0, &amount);
    ch->changed->is_rejected = is_rejected(ch->change, ch->change->amount - amount, amount == 0);
    if (!ch->changed->done) return ERR_OK;
    if (!net_is_narrow(amount)) return ERR_RANGE;
    ch->changed->applied = (int64_t)amount;
    return ERR_OK;
}

static enum err decide_add_decimal(struct changing *ch)
{
    const struct change *change = ch->change;
    struct changed *changed = ch->changed;
    const struct value value = value_before(ch);
    const enum err err = value_number(&value, &changed->number);
    if (err != ERR_OK) return err;
    const decimal lower = decimal_make(change->lower, change->lower_fraction);
    const decimal upper = decimal_make(change->upper, change->upper_fraction);
    const decimal wanted = changed->number + decimal_make(change->amount, change->fraction);
    const decimal result = wanted > upper ? upper : wanted < lower ? lower : wanted;
    const decimal amount = result - changed->number;
    changed->done = result == wanted || change->saturate;
    changed->is_rejected = is_rejected(change, wanted - result, amount == 0);
    if (!changed->done) return ERR_OK;
    if (amount > DECIMAL_MAX || amount < DECIMAL_MIN) return ERR_RANGE;
    changed->applied = result == wanted ? change->amount : decimal_whole(amount);
    changed->applied_fraction = result == wanted ? change->fraction : decimal_fraction(amount);
    changed->number = result;
    return ERR_OK;
}

static struct ttl_request decide_ttl(const struct changing *ch)
{
    const struct change *change = ch->change;
    const struct read_result *before = &ch->changed->before;
    const bool applies = change->kind != CHANGE_DRAIN && change->ttl != TTL_CHANGE_KEEP &&
                         conditions_hold(change->ttl_conditions, before, ch->at_ms);
    if (!applies || (change->ttl == TTL_CHANGE_PERSIST && before->expires_ms == 0))
        return (struct ttl_request){ TTL_KEEP, 0 };
    return change->ttl == TTL_CHANGE_AFTER ? (struct ttl_request){ TTL_AFTER, change->at_ms }
                                           : (struct ttl_request){ TTL_AT, ch->at_ms };
}

/* Sets `done` if there is anything to do. */
static enum err decide(struct changing *ch)
{
    const enum change_kind kind = ch->change->kind;
    const struct open_key *o = &ch->key;
    ch->ttl = decide_ttl(ch);
    if (kind == CHANGE_ADD) return ch->change->is_decimal ? decide_add_decimal(ch) : decide_add(ch);
    ch->changed->done = kind == CHANGE_SET || kind == CHANGE_SPLICE || ch->changed->before.exists;
    if (kind == CHANGE_TTL) ch->changed->done &= ch->ttl.kind != TTL_KEEP;
    /* A collector polls many counters, and most have only other nodes' increments. Nothing is written for those. */
    if (kind == CHANGE_DRAIN && ch->changed->done) ch->changed->done = stripe_has_local_counts(o->s, o->counter, o->by);
    return ERR_OK;
}

/* Applying */

/* The counter is written first, which hides a collection at once. */
static enum err replace_key(struct changing *ch, struct assign_request *request)
{
    request->spares_ended = ch->change->may_lack_writes && ch->change->text_before;
    const enum err err = key_assign(&ch->key, request);
    if (err != ERR_OK || ch->key.collection == 0 || request->kind == ASSIGN_IF_ABSENT) return err;
    return key_delete_members(&ch->key, &ch->changed->work, &ch->changed->job);
}

static enum err apply_set(struct changing *ch, struct value value)
{
    const struct read_result *before = &ch->changed->before;
    if (value.form == VALUE_TEXT && !memory_usage_has_room(ch->key.k, value.text.len)) {
        const size_t len_before = value_before(ch).text.len; /* text may always be replaced by text that is no longer */
        if (value.text.len > len_before && !memory_usage_has_room(ch->key.k, value.text.len - len_before))
            return ERR_NOMEM;
    }
    struct assign_request request = { .kind = ASSIGN_SET, .value = value, .ttl = ch->ttl };
    if (ch->ttl.kind == TTL_KEEP && before->expires_ms > 0) {
        request.kind = ASSIGN_KEEPING_TTL;
        if (before->type != KEY_COUNTER) request.ttl = (struct ttl_request){ TTL_AT, before->expires_ms };
    } else if (ch->at_ms == EXPIRY_NEVER) {
        request.ttl.kind = TTL_KEEP; /* a new generation has none */
    }
    if (ch->change->conditions & IF_ABSENT) request.kind = ASSIGN_IF_ABSENT;
    return replace_key(ch, &request);
}

static enum err apply_splice(struct changing *ch)
{
    const struct bytes text = ch->change->text;
    const struct value value = value_before(ch);
    struct decimal_text room;
    const struct bytes old = ch->changed->before.exists ? value_bytes(&value, &room) : bytes_of_text("");
    const uint64_t offset = ch->change->amount == SPLICE_AT_END ? old.len : (uint64_t)ch->change->amount;
    if (offset > TEXT_BYTES_MAX - text.len) return ERR_VALUE_TOO_LONG;
    const size_t len = offset + text.len > old.len ? offset + text.len : old.len;
    uint8_t *spliced = mem_alloc_zero(len + 1, 1);
    if (!spliced) return ERR_NOMEM;
    memcpy(spliced, old.ptr, old.len);
    if (text.len > 0) memcpy(spliced + offset, text.ptr, text.len);
    const enum err err = apply_set(ch, value_of_bytes(bytes_of(spliced, len)));
    mem_free(spliced);
    ch->changed->applied = (int64_t)len;
    return err;
}

static enum err apply_add(struct changing *ch)
{
    struct open_key *o = &ch->key;
    const struct changed *changed = ch->changed;
    if (ch->ttl.kind == TTL_KEEP && ch->change->is_decimal && o->counter > 0 &&
        stripe_add_decimal_plain(o->k, o->s, o->counter, decimal_make(changed->applied, changed->applied_fraction),
                                 o->by))
        return ERR_OK;
    if (ch->ttl.kind == TTL_KEEP && changed->applied_fraction == 0 && changed->before.form == VALUE_INTEGER) {
        struct read_result reading;
        void *retired = NULL;
        const uint32_t number = o->counter > 0 ? o->counter : stripe_next_cell(o->s);
        const enum err err = stripe_add_at(o->k, o->s, o->counter, o->key.hash, ch->name, ch->changed->applied, o->by,
                                           &reading, &retired);
        mem_free(retired);
        if (err == ERR_OK) o->counter = number;
        return err;
    }
    const enum err err = key_reserve_counter(o);
    const struct add_request request = { .delta = changed->applied,
                                         .fraction = changed->applied_fraction,
                                         .is_decimal = ch->change->is_decimal,
                                         .ttl = ch->ttl };
    return err == ERR_OK ? stripe_add_general(o->k, o->s, o->counter, o->by, &request) : err;
}

static enum err apply(struct changing *ch)
{
    const struct change *change = ch->change;
    const enum change_kind kind = change->kind;
    struct open_key *o = &ch->key;
    const bool sets_expiry = kind != CHANGE_DELETE && ch->ttl.kind != TTL_KEEP && ch->at_ms < EXPIRY_NEVER;
    if (sets_expiry && ch->at_ms > 0 && keyspace_ttls_refused(o->k) && !keyspace_in_section()) return ERR_SKEWED;
    if (kind == CHANGE_DELETE || (sets_expiry && ch->at_ms <= view_ms(o->by)))
        return replace_key(ch, &(struct assign_request){ .kind = ASSIGN_DELETE });
    if (kind == CHANGE_SET)
        return apply_set(ch, (struct value){ change->form, change->amount, change->fraction, change->text });
    if (kind == CHANGE_SPLICE) return apply_splice(ch);
    if (kind == CHANGE_ADD) return apply_add(ch);
    if (kind == CHANGE_TTL) return key_set_ttl(o, ch->ttl);
    /* A baseline would make a drained duplicate look deleted, and it would never be corrected. */
    const bool subtracts = counter_has_receipts(o->k, (struct counter_name){ o->key.hash, ch->name });
    return stripe_drain_local(o->k, o->s, o->counter, o->by, subtracts, &ch->changed->applied);
}

static enum err check_type(const struct change *change, const struct read_result *key)
{
    if (!key->exists || key->type == change->only_type) return ERR_OK;
    if (change->only_type != KEY_COUNTER) return ERR_WRONG_TYPE;
    if (change->any_type) return ERR_OK;
    if (!key_types[key->type].format_string) return ERR_WRONG_TYPE;
    if (change->kind == CHANGE_ADD) return change->is_decimal ? ERR_NOT_NUMBER : ERR_NOT_INTEGER;
    return change->text_before ? ERR_OK : ERR_WRONG_TYPE;
}

/* After copy_text. */
static void show_as_string(struct read_result *reading)
{
    if (!key_types[reading->type].format_string) return;
    reading->type = KEY_COUNTER;
    reading->form = VALUE_TEXT;
    reading->value = 0;
}

/* Appends the bytes of a string that is not an integer. */
static enum err copy_text(const struct open_key *o, const struct read_result *reading, struct buffer *text)
{
    if (key_types[reading->type].format_string) return key_types[reading->type].format_string(o, text);
    if (reading->form == VALUE_INTEGER) return ERR_OK;
    const struct value value = key_value(o, reading);
    struct decimal_text room;
    buffer_bytes(text, value_bytes(&value, &room));
    return buffer_end(text);
}

/* A key that does not exist can still have a meter's floors and ids, which would apply to the next meter. */
static enum err delete_metadata(struct changing *ch)
{
    const struct collection *coll = key_collection(&ch->key);
    if (!coll || !collection_has_metadata(coll)) return ERR_OK;
    const enum err err = key_delete_members(&ch->key, &ch->changed->work, &ch->changed->job);
    key_read(&ch->key, &ch->changed->after);
    return err;
}

/* The key may exist on a node whose writes have not arrived. Only a fence is reported, since the
 * client waits for its end and gets no error. */
static enum err defer_ttl(struct changing *ch)
{
    const struct change *change = ch->change;
    struct open_key *o = &ch->key;
    if (change->ttl == TTL_CHANGE_KEEP || keyspace_ttls_refused(o->k)) return ERR_OK;
    if (ch->at_ms <= view_ms(o->by)) return ERR_OK; /* this is a DEL, which spares the writes that it has not seen */
    const enum err refusal = keyspace_may_write(o->k);
    if (refusal != ERR_OK) return refusal == ERR_FENCED ? refusal : ERR_OK;
    const struct ttl_request ttl = change->ttl == TTL_CHANGE_AFTER ? (struct ttl_request){ TTL_AFTER, change->at_ms }
                                                                   : (struct ttl_request){ TTL_AT, ch->at_ms };
    const uint8_t conditions = (change->conditions & IF_NO_TTL ? TTL_IF_NONE : 0) |
                               (change->conditions & IF_HAS_TTL ? TTL_IF_ANY : 0) |
                               (change->conditions & IF_EXPIRES_LATER ? TTL_IF_LATER : 0) |
                               (change->conditions & IF_EXPIRES_SOONER ? TTL_IF_SOONER : 0);
    const enum err err =
        key_defer_ttl(o, &(struct deferral){ ttl, conditions, change->any_type, ch->changed->before.exists });
    key_read(o, &ch->changed->after);
    return err;
}

/* Whether a change of the TTL may be meant for a version of the key that this node lacks. One that finds a key without
 * a TTL is not, since it belongs to the write that has created that key. */
static bool may_miss_key(const struct changing *ch)
{
    const struct change *change = ch->change;
    if (!ch->changed->before.exists) return change->may_lack_writes;
    return change->may_miss_version && ch->changed->before.expires_ms > 0 &&
           conditions_hold(change->conditions, &(struct read_result){ .exists = true }, ch->at_ms);
}

static enum err change_key(struct changing *ch)
{
    const struct change *change = ch->change;
    struct changed *changed = ch->changed;
    key_read(&ch->key, &changed->before);
    changed->after = changed->before;
    enum err err = check_type(change, &changed->before);
    if (err != ERR_OK) return err;
    if (change->text.len > TEXT_BYTES_MAX) return ERR_VALUE_TOO_LONG;
    if (change->text_before && copy_text(&ch->key, &changed->before, change->text_before) != ERR_OK) return ERR_NOMEM;
    if (change->kind == CHANGE_TTL && may_miss_key(ch)) {
        err = defer_ttl(ch);
        if (err != ERR_OK || !changed->before.exists) return err;
    }
    if (!conditions_hold(change->conditions, &changed->before, ch->at_ms)) return ERR_OK;
    if (change->kind == CHANGE_NOTHING) {
        changed->done = true;
        return ERR_OK;
    }
    err = keyspace_may_write(ch->key.k);
    if (err == ERR_OK) err = decide(ch);
    if (err != ERR_OK) return err;
    if (!changed->done) return change->kind == CHANGE_DELETE && change->any_type ? delete_metadata(ch) : ERR_OK;
    err = !changed->before.exists && memory_usage_is_full(ch->key.k) ? ERR_NOMEM : apply(ch);
    if (err == ERR_OK) key_read(&ch->key, &changed->after);
    if (changed->after.form == VALUE_TEXT) memory_usage_update(ch->key.k, ch->key.s);
    return err;
}

/* It leaves any job to the caller. */
static enum err change_locked(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                              struct changed *ret_changed)
{
    const struct key_ref key = key_of_counter(hash, name);
    const struct reader_view by = keyspace_view(k, keyspace_stripe(k, hash));
    struct changing ch = { key_open(k, &key, by), name, change, ret_changed, EXPIRY_NEVER, { TTL_KEEP, 0 } };
    if (change->ttl == TTL_CHANGE_AT) ch.at_ms = change->at_ms;
    if (change->ttl == TTL_CHANGE_AFTER) ch.at_ms = view_ms(by) + change->at_ms;
    *ret_changed = (struct changed){ 0 };
    const enum err err = change_key(&ch);
    if (err != ERR_OK) ret_changed->done = false;
    if (change->text_before) show_as_string(&ret_changed->before);
    return err;
}

enum err keyspace_read(struct keyspace *k, const struct key_ref *key, struct read_result *ret_reading,
                       struct buffer *text)
{
    const struct open_key o = key_lock(k, key);
    key_read(&o, ret_reading);
    buffer_clear(text);
    const enum err err = copy_text(&o, ret_reading, text);
    show_as_string(ret_reading);
    key_unlock(&o);
    return err;
}

struct bytes reading_bytes(const struct read_result *reading, const struct buffer *text, struct decimal_text *room)
{
    if (reading->exists && reading->form == VALUE_INTEGER) return decimal_format(decimal_make(reading->value, 0), room);
    return reading->exists && text->len > 0 ? buffer_view(text) : bytes_of_text("");
}

static enum err changed_finish(struct changed *changed)
{
    struct key_job *job = changed->job;
    changed->job = NULL;
    return key_job_finish(job, &changed->after.commit);
}

enum err keyspace_change(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                         struct changed *ret_changed)
{
    if (!name_is_of_key(name)) {
        *ret_changed = (struct changed){ 0 };
        return ERR_INVALID;
    }
    struct stripe *s = keyspace_stripe(k, hash);
    spinlock_take(&s->lock);
    enum err err = change_locked(k, hash, name, change, ret_changed);
    spinlock_give(&s->lock);
    if (ret_changed->work.members > 0 && ret_changed->done) {
        const struct key_ref key = key_of_counter(hash, name);
        err = intents_note_replaced(k, &key, &ret_changed->after.commit);
    }
    const enum err finished = ret_changed->job && !change->leaves_job ? changed_finish(ret_changed) : ERR_OK;
    return err != ERR_OK ? err : finished;
}

/* A replay shows the present value, or 0 if text has replaced the number. */
static struct changed replayed(struct keyspace *k, struct stripe *s, uint32_t number, const struct change *change)
{
    const struct reader_view by = keyspace_view(k, s);
    struct changed changed = {
        .applied = change->amount, .applied_fraction = change->fraction, .done = true, .is_replay = true
    };
    if (number == 0) return changed;
    stripe_read(k, s, number, by, &changed.before);
    changed.after = changed.before;
    const struct value value = stripe_value(s, number, by, &changed.after);
    if (value_number(&value, &changed.number) != ERR_OK) changed.number = 0;
    return changed;
}

enum err keyspace_add_once(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                           struct request_id id, struct changed *ret_changed)
{
    REQUIRE(change->kind == CHANGE_ADD && !change->saturate);
    *ret_changed = (struct changed){ 0 };
    if (!name_is_of_key(name)) return ERR_INVALID;
    struct stripe *s = keyspace_stripe(k, hash);
    const struct counter_name key = { hash, name };
    uint32_t ref = 0;
    spinlock_take(&s->lock);
    const decimal amount = decimal_make(change->amount, change->fraction);
    enum err err = change->step ? receipt_reserve_step(k, s, key, id, amount, change->step, &ref)
                                : receipt_reserve(k, s, key, id, amount, &ref);
    if (err == ERR_IDS_FULL && change->forces_id) err = receipt_force(k, key, id, amount, &ref);
    if (err == ERR_OK) {
        err = change_locked(k, hash, name, change, ret_changed);
        receipt_conclude(k, s, key, ref, ret_changed->done && ret_changed->after.exists);
    } else if (err == ERR_EXISTS) {
        *ret_changed = replayed(k, s, table_find(s, hash, name), change);
        err = ERR_OK;
    }
    spinlock_give(&s->lock);
    return ret_changed->job && !change->leaves_job ? changed_finish(ret_changed) : err;
}
