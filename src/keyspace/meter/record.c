/* SPDX-License-Identifier: Apache-2.0 */
/* record: clients' writes to a meter. */
#include "keyspace/meter/meter.h"

#include "keyspace/meter/id_blocks.h"
#include "keyspace/meter/open_meter.h"
#include "keyspace/meter/record.h"
#include "keyspace/meter/untimed_ids.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/store/memory_usage.h"

static enum err begin_write(const struct open_key *o, struct recorded *ret_recorded)
{
    struct read_result reading;
    const enum err err = meter_read(o, &reading);
    *ret_recorded = (struct recorded){ .outcome = RECORD_APPLIED, .commit = reading.commit };
    return err == ERR_OK ? keyspace_may_write(o->k) : err;
}

/* RECORD_APPLIED, or else why the time is out of range when it is now_ms. */
static struct recorded judge_time(const struct meter_times *retention, uint64_t floor_ms, uint64_t at_ms,
                                  uint64_t now_ms)
{
    const uint64_t earliest_ms = greater(floors_of_retention(retention, now_ms).ms[RESOLUTION_DAY], floor_ms);
    const uint64_t latest_ms = lesser(now_ms + CLOCK_CLIENT_AHEAD_MS_MAX, METER_TIME_MAX - 1);
    if (at_ms < earliest_ms) return (struct recorded){ RECORD_TOO_OLD, .limit_ms = earliest_ms };
    return (struct recorded){ at_ms > latest_ms ? RECORD_TOO_EARLY : RECORD_APPLIED, .limit_ms = latest_ms };
}

/* False after it has set the outcome. No client resends an invalid event, so a time is invalid only if the node knows
 * the time, and its wall clock says the same. */
static bool accepts_time(const struct open_key *o, const struct meter_times *retention, uint64_t floor_ms,
                         uint64_t at_ms, struct recorded *recorded)
{
    const struct recorded verdict = judge_time(retention, floor_ms, at_ms, view_ms(o->by));
    if (verdict.outcome == RECORD_APPLIED) return true;
    const uint64_t wall_ms = view_ms(o->by) + (uint64_t)keyspace_wall_ahead_ms(o->k);
    const bool is_certain =
        !keyspace_ttls_refused(o->k) && judge_time(retention, floor_ms, at_ms, wall_ms).outcome != RECORD_APPLIED;
    recorded->outcome = is_certain ? verdict.outcome : RECORD_NO_TIME;
    recorded->limit_ms = verdict.limit_ms;
    return false;
}

/* Adds to the buckets of this time from the day down to `finest`. If one fails, the others are taken back; should that
 * fail too, they merely differ from their leaves. */
static enum err add_down_to(struct open_key *o, enum resolution finest, uint64_t at_ms, decimal amount,
                            uint64_t *commit)
{
    for (enum resolution r = RESOLUTIONS; r-- > finest;) {
        const enum err err = meter_add(o, bucket_at(r, at_ms), amount, commit);
        if (err == ERR_OK) continue;
        while (++r < RESOLUTIONS && meter_add(o, bucket_at(r, at_ms), -amount, commit) == ERR_OK) continue;
        return err;
    }
    return ERR_OK;
}

static struct copy_walk copies_of(uint32_t scope, const struct meter_event *event)
{
    const bool has_minute = event->is_remembered || event->is_dated;
    return copy_walk_of_event(scope, event->id, has_minute ? (uint32_t)(event->at_ms / MINUTE_MS) : NO_MINUTE,
                              event->is_dated);
}

/* A replay waits for the first attempt, which may be in other buckets. */
static void depend_on_first_attempt(const struct open_key *o, struct counter_name name, const struct meter_event *event,
                                    uint64_t *commit)
{
    struct receipts *r = o->k->receipts;
    spinlock_take(&r->lock);
    struct copy_walk copies = copies_of(receipts_find_scope(r, name), event);
    for (uint32_t ref; (ref = copy_walk_next(r, &copies)) > 0;) {
        struct bucket leaf;
        REQUIRE(meter_bucket_of_name(receipt_name(r, ref), &leaf));
        for (enum resolution at = leaf.resolution; at < RESOLUTIONS; at++) {
            struct bucket_name room;
            const struct key_member m = meter_find(o, bucket_at(at, bucket_start_ms(leaf)), &room);
            member_raise_commit(o, &m, commit);
        }
    }
    spinlock_give(&r->lock);
}

static enum err add_event(struct open_key *o, struct bucket leaf, decimal amount, uint64_t *commit)
{
    struct bucket_name room;
    if (meter_admit(o, 0) != ERR_OK && meter_find(o, leaf, &room).cell == 0) return ERR_NOMEM;
    const enum err err = leaf.resolution > RESOLUTION_MINUTE ? meter_hold_floor(o, leaf.resolution - 1, 0) : ERR_OK;
    return err == ERR_OK ? add_down_to(o, leaf.resolution, bucket_start_ms(leaf), amount, commit) : err;
}

static bool blocks_have(const struct open_key *o, uint64_t hash, uint32_t minute)
{
    uint64_t commit = 0;
    return id_blocks_have(o, (struct event_hash){ hash, minute, false }, &commit);
}

static struct event_attempt attempt_of(const struct open_key *o, const struct meter_event *event, uint64_t *commit)
{
    REQUIRE(event->at_ms != METER_NOW);
    const uint32_t minute = (uint32_t)(event->at_ms / MINUTE_MS);
    const uint64_t hash = event_hash_of(event->id, minute * MINUTE_MS), exact = event_hash_of(event->id, event->at_ms);
    const bool is_stored = id_blocks_have(o, (struct event_hash){ hash, minute, false }, commit) ||
                           (exact != hash && id_blocks_have(o, (struct event_hash){ exact, minute, false }, commit));
    return (struct event_attempt){ event->id, event->amount, event->at_ms, event->is_dated, is_stored, blocks_have };
}

/* Whether the meter has stored the id for an untimed event. A dated id may be reused on other days, so it matches only
 * those that were recorded at about its time. */
static bool has_untimed_copy(const struct open_key *o, const struct meter_event *event, uint64_t *commit)
{
    if (event->forces_id) return false;
    uint64_t from_ms = untimed_retention_start_ms(view_ms(o->by)), to_ms = view_ms(o->by) + CLOCK_ERROR_MS_MAX;
    if (event->is_dated) {
        from_ms = greater(from_ms, event->at_ms - lesser(event->at_ms, CLOCK_CLIENT_AHEAD_MS_MAX));
        to_ms = lesser(to_ms, event->at_ms + CLOCK_CLIENT_AHEAD_MS_MAX);
    }
    const uint64_t hash = untimed_hash_of(event->id);
    for (uint64_t ms = untimed_period_start_ms(from_ms); ms <= to_ms; ms += UNTIMED_PERIOD_MS) {
        if (id_blocks_have(o, (struct event_hash){ hash, (uint32_t)(ms / MINUTE_MS), true }, commit)) return true;
    }
    return false;
}

static enum err reserve_receipt(const struct open_key *o, struct counter_name name, const struct meter_event *event,
                                uint64_t *commit, uint32_t *ret_ref)
{
    if (event->step) return receipt_reserve_step(o->k, o->s, name, event->id, event->amount, event->step, ret_ref);
    if (!event->is_remembered) return receipt_reserve(o->k, o->s, name, copies_of(0, event).id, event->amount, ret_ref);
    const struct event_attempt attempt = attempt_of(o, event, commit);
    return receipt_reserve_event(o, name, &attempt, ret_ref);
}

static bool has_lease(const struct open_key *o)
{
    return view_ms(o->by) < atomic_load_explicit(&o->k->receipts->lease_end_ms, memory_order_acquire);
}

static enum err add_witness(struct open_key *o, struct bucket leaf, struct counter_name name,
                            const struct meter_event *event, uint64_t *commit)
{
    const struct event_attempt attempt = attempt_of(o, event, commit);
    uint32_t refs[2];
    enum err err = receipt_reserve_witness(o, name, &attempt, refs);
    if (err != ERR_OK) return err == ERR_EXISTS ? ERR_OK : err;
    err = add_event(o, leaf, 0, commit);
    for (size_t i = 0; i < 2; i++) receipt_conclude(o->k, o->s, name, refs[i], err == ERR_OK);
    return err;
}

static enum err add_event_once(struct open_key *o, struct bucket leaf, const struct meter_event *event,
                               struct recorded *recorded)
{
    struct bucket_name member_room;
    struct name_buffer room;
    const struct key_member m = meter_find(o, leaf, &member_room);
    const struct counter_name name = { m.hash, meter_stored_name(o, &m, &room) };
    uint32_t ref = 0;
    const bool is_stored = has_untimed_copy(o, event, &recorded->commit);
    enum err err = is_stored ? receipt_check_replay(o, name, event->id, event->amount)
                             : reserve_receipt(o, name, event, &recorded->commit, &ref);
    if (err == ERR_IDS_FULL && event->forces_id) err = receipt_force(o->k, name, event->id, event->amount, &ref);
    if (err == ERR_EXISTS) {
        recorded->outcome = RECORD_REPLAYED;
        depend_on_first_attempt(o, name, event, &recorded->commit);
        return event->is_remembered && !has_lease(o) ? add_witness(o, leaf, name, event, &recorded->commit) : ERR_OK;
    }
    if (err != ERR_OK) return err;
    if (event->is_remembered) err = meter_admit(o, 0);
    if (err == ERR_OK) err = add_event(o, leaf, event->amount, &recorded->commit);
    receipt_conclude(o->k, o->s, name, ref, err == ERR_OK);
    return err;
}

static enum err check_event(const struct open_key *o, struct bucket leaf, const struct meter_event *event,
                            uint64_t *commit)
{
    struct bucket_name member_room;
    struct name_buffer room;
    struct key_member m = { 0 };
    for (enum resolution r = RESOLUTIONS; r-- > leaf.resolution;) {
        m = meter_find(o, bucket_at(r, bucket_start_ms(leaf)), &member_room);
        const decimal sum = meter_amount(o, &m, &(bool){ false }, commit) + event->amount;
        if (sum > DECIMAL_MAX || sum < DECIMAL_MIN) return ERR_RANGE;
    }
    if (!event->has_id || event->forces_id) return ERR_OK;
    return receipt_check_room(o->k, (struct counter_name){ m.hash, meter_stored_name(o, &m, &room) });
}

static enum err record(struct open_key *o, const struct meter_times *retention, const struct meter_event *event,
                       struct recorded *recorded)
{
    if (event->at_ms == METER_NOW && keyspace_ttls_refused(o->k) && !keyspace_in_section()) {
        recorded->outcome = RECORD_NO_TIME;
        return ERR_OK;
    }
    const uint64_t at_ms = event->at_ms == METER_NOW ? view_ms(o->by) : event->at_ms;
    struct bucket_name room;
    /* A recent event needs no floors if its minute is stored: should that be void, the other buckets still get the
     * event. An older one could bring back a void hour that a sweep has just deleted. */
    const bool is_recent = at_ms + HOUR_MS > view_ms(o->by);
    const uint32_t minute = is_recent ? meter_find(o, bucket_at(RESOLUTION_MINUTE, at_ms), &room).cell : 0;
    const bool is_stored = minute > 0 && stripe_holds(o->s, minute);
    const struct meter_times floors = is_stored ? (struct meter_times){ 0 } : meter_floors(o);
    if (!accepts_time(o, retention, floors.ms[RESOLUTION_DAY], at_ms, recorded)) return ERR_OK;
    const struct bucket leaf = bucket_at(floors_finest(&floors, at_ms), at_ms);
    if (event->is_dry_run) return check_event(o, leaf, event, &recorded->commit);
    return event->has_id ? add_event_once(o, leaf, event, recorded)
                         : add_event(o, leaf, event->amount, &recorded->commit);
}

enum err keyspace_meter_record(struct keyspace *k, const struct key_ref *key, const struct meter_times *retention,
                               const struct meter_event *event, struct recorded *ret_recorded)
{
    struct open_key o = key_lock(k, key);
    enum err err = begin_write(&o, ret_recorded);
    if (err == ERR_OK) err = record(&o, retention, event, ret_recorded);
    key_unlock(&o);
    return err;
}

/* Witnesses */

static struct meter_event event_of(const struct witness *witness)
{
    return (struct meter_event){ witness->amount,       witness->at_ms, .has_id = true,
                                 .is_remembered = true, witness->id,    witness->is_dated };
}

/* The blocks cannot show an event that has another time, so it is missing only if its receipt is still there. */
static struct witness_state examine_witness(const struct open_key *o, const struct witness *witness)
{
    struct read_result reading;
    const struct meter_event event = event_of(witness);
    uint64_t commit = 0;
    const struct event_attempt attempt = attempt_of(o, &event, &commit);
    const struct event_copies copies = event_copies_find(o, &attempt);
    const bool is_gone = !attempt.is_stored && !copies.counts && (!witness->has_other_time || copies.was_cleared) &&
                         !has_untimed_copy(o, &event, &commit);
    const bool is_missing =
        is_gone && meter_read(o, &reading) == ERR_OK && witness->at_ms >= meter_floors(o).ms[RESOLUTION_DAY];
    return (struct witness_state){ is_missing, copies.is_pending, copies.earliest_ms };
}

static enum err restore_event(struct open_key *o, const struct witness *witness)
{
    const struct meter_event event = event_of(witness);
    const struct meter_times floors = meter_floors(o);
    const struct bucket leaf = bucket_at(floors_finest(&floors, event.at_ms), event.at_ms);
    struct recorded recorded;
    const enum err err = begin_write(o, &recorded);
    return err == ERR_OK ? add_event_once(o, leaf, &event, &recorded) : err;
}

const struct witness_hooks meter_witness_hooks = { examine_witness, restore_event };

/* Imports */

static enum err set_leaf(struct open_key *o, struct bucket leaf, decimal amount, uint64_t *commit)
{
    struct bucket_name room;
    struct key_member m = meter_find(o, leaf, &room);
    bool exists;
    const decimal change = amount - meter_amount(o, &m, &exists, commit);
    if (!exists && memory_usage_is_full(o->k)) return ERR_NOMEM;
    if (change > DECIMAL_MAX || change < DECIMAL_MIN) return ERR_RANGE;
    enum err err = add_down_to(o, leaf.resolution + 1, bucket_start_ms(leaf), change, commit);
    if (err == ERR_OK && leaf.resolution > RESOLUTION_MINUTE)
        err = meter_hold_floor(o, leaf.resolution - 1, bucket_end_ms(leaf));
    const struct assign_request request = { .kind = ASSIGN_KEEPING_TTL, .value = value_of_decimal(amount) };
    if (err == ERR_OK) err = key_member_assign(o, &m, &request);
    (void)meter_amount(o, &m, &exists, commit);
    return err;
}

enum err keyspace_meter_set(struct keyspace *k, const struct key_ref *key, const struct meter_times *retention,
                            struct bucket_amount leaf, bool is_dry_run, struct recorded *ret_recorded)
{
    struct open_key o = key_lock(k, key);
    enum err err = begin_write(&o, ret_recorded);
    const bool is_accepted = err == ERR_OK && accepts_time(&o, retention, meter_floors(&o).ms[leaf.bucket.resolution],
                                                           bucket_start_ms(leaf.bucket), ret_recorded);
    if (is_accepted && !is_dry_run) err = set_leaf(&o, leaf.bucket, leaf.amount, &ret_recorded->commit);
    key_unlock(&o);
    return err;
}
