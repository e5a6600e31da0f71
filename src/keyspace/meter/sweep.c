/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/sweep.h"

#include "base/alloc.h"
#include "keyspace/meter/id_blocks.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/store/packing.h"

#define STEP_WORK 16384 /* in members visited */
#define WRITE_WORK 32
#define LOOKUP_WORK 2

/* One slice of the visit to a meter. Its functions return ERR_PARTIAL once it has done STEP_WORK. */
struct meter_visit {
    struct meter_sweep *sweep;
    struct meter_progress *progress;
    struct open_key key;
    struct meter_times floors;
    bool holds_floor[RESOLUTIONS];
    int64_t work;
};

static enum err note_write(struct meter_visit *v, enum err err)
{
    v->work += WRITE_WORK;
    v->sweep->has_written = true;
    return err;
}

static void period_set_add(struct period_set *set, uint32_t number)
{
    if (set->end == 0 || number < set->first) set->first = number;
    if (number >= set->end) set->end = number + 1;
    set->bits[number % PERIOD_SET_BITS / 64] |= UINT64_C(1) << number % 64;
}

/* Removes the lowest. False if it is empty. */
static bool period_set_take(struct period_set *set, uint32_t *ret_number)
{
    for (; set->first < set->end; set->first += 64 - set->first % 64) {
        const uint64_t rest = set->bits[set->first % PERIOD_SET_BITS / 64] >> set->first % 64;
        if (rest == 0) continue;
        *ret_number = set->first + (uint32_t)__builtin_ctzll(rest);
        set->first = *ret_number + 1;
        return *ret_number < set->end;
    }
    return false;
}

static void survey_bucket(struct meter_visit *v, const struct key_member *m, struct bucket b)
{
    struct meter_progress *progress = v->progress;
    const uint64_t start_ms = bucket_start_ms(b);
    const enum resolution r = b.resolution;
    if (r < RESOLUTION_DAY) period_set_add(&progress->periods[r], bucket_at(r + 1, start_ms).number);
    if (r > RESOLUTION_MINUTE && start_ms >= v->floors.ms[r - 1]) period_set_add(&progress->periods[r - 1], b.number);
    uint64_t commit = 0;
    bool exists;
    const decimal amount = meter_amount(&v->key, m, &exists, &commit);
    progress->has_buckets |= exists;
    if (exists && start_ms < progress->oldest.ms[r]) progress->oldest.ms[r] = start_ms;
    progress->difference += bucket_imbalance(&v->floors, b, amount);
}

static bool has_receipts(struct meter_visit *v, struct bucket b)
{
    struct bucket_name member_room;
    struct name_buffer room;
    const struct key_member m = meter_find(&v->key, b, &member_room);
    v->work += LOOKUP_WORK;
    return m.cell > 0 &&
           counter_has_receipts(v->key.k, (struct counter_name){ m.hash, meter_stored_name(&v->key, &m, &room) });
}

/* Rule (5). */
static bool may_be_corrected(struct meter_visit *v, struct bucket b)
{
    struct bucket minute = bucket_at(RESOLUTION_MINUTE, bucket_start_ms(b));
    for (; b.resolution == RESOLUTION_HOUR && bucket_start_ms(minute) < bucket_end_ms(b); minute.number++) {
        if (has_receipts(v, minute)) return true;
    }
    return has_receipts(v, b);
}

static enum err delete_bucket(struct meter_visit *v, struct bucket b)
{
    const bool has_room = stripe_has_room_to_delete(v->key.s);
    v->sweep->has_more |= !has_room;
    if (!has_room || may_be_corrected(v, b)) {
        v->progress->has_buckets = true;
        return ERR_OK;
    }
    struct bucket_name room;
    struct key_member m = meter_find(&v->key, b, &room);
    const enum resolution r = b.resolution;
    v->work += LOOKUP_WORK;
    enum err err = key_member_delete(&v->key, &m);
    if (err == ERR_OK && r < RESOLUTION_DAY && !v->holds_floor[r]) err = meter_hold_floor(&v->key, r, 0);
    v->holds_floor[r] = true;
    return note_write(v, err);
}

/* Rule (6). Events below the floor of days are refused, so their ids are of no use. */
static enum err expire_ids(struct meter_visit *v, struct key_member *m, struct id_block block)
{
    const uint64_t written_ms = id_member_written_ms(&v->key, m);
    const uint64_t untimed_from_ms = id_level_is_untimed(block.level) ? v->sweep->untimed_from_ms : 0;
    const bool is_void = bucket_start_ms(block.period) < greater(v->floors.ms[RESOLUTION_DAY], untimed_from_ms);
    v->work += LOOKUP_WORK;
    if (written_ms == 0 || (written_ms >= v->sweep->ids_from_ms && !is_void)) return ERR_OK;
    const bool has_polled = v->sweep->settled.count > 0;
    v->sweep->needs_poll |= !is_void && !has_polled;
    if (!is_void && (!has_polled || meter_has_witnesses(&v->key))) return ERR_OK;
    return note_write(v, id_member_expire(&v->key, m));
}

static enum err delete_and_survey(struct meter_visit *v)
{
    struct key_member m;
    struct bucket b;
    struct id_block block;
    enum err err = ERR_OK;
    for (; err == ERR_OK && v->work < STEP_WORK; v->work++) {
        if (!key_member_next(&v->key, &v->progress->cursor, &m)) return ERR_OK;
        if (id_block_decode(&m, &block)) err = expire_ids(v, &m, block);
        if (m.type != KEY_METER || !bucket_decode(m.name, &b)) continue;
        if (bucket_start_ms(b) >= v->floors.ms[b.resolution])
            survey_bucket(v, &m, b);
        else if (stripe_holds(v->key.s, m.cell))
            err = delete_bucket(v, b);
    }
    return err == ERR_OK ? ERR_PARTIAL : err;
}

static enum err raise_floor(struct meter_visit *v, enum resolution r, uint64_t floor_ms)
{
    if (floor_ms <= v->floors.ms[r]) return ERR_OK;
    v->sweep->has_more = true;
    return note_write(v, meter_hold_floor(&v->key, r, floor_ms));
}

/* Rule (3). A difference beyond the range of a bucket stays. */
static enum err repair(struct meter_visit *v, const struct period *p)
{
    const decimal difference = p->finer - p->stored;
    uint64_t commit = 0;
    if (difference > DECIMAL_MAX || difference < DECIMAL_MIN) return ERR_OK;
    const enum err err = note_write(v, meter_add(&v->key, p->bucket, difference, &commit));
    v->sweep->has_more |= err == ERR_OK;
    return err == ERR_RANGE ? ERR_OK : err;
}

/* Sets *floor_ms to the period's end if the floor of the finer buckets should go there. */
static enum err visit_period(struct meter_visit *v, const struct period *p, uint64_t *floor_ms)
{
    const enum resolution finer = p->bucket.resolution - 1;
    const uint64_t start_ms = bucket_start_ms(p->bucket), end_ms = bucket_end_ms(p->bucket),
                   now_ms = view_ms(v->key.by);
    uint64_t *blocked_ms = v->progress->blocked_ms;
    const bool differs = p->stored != p->finer, lacks_floor = period_lacks_floor(p, now_ms);
    const bool is_certain =
        p->is_settled && !p->is_being_filled && (finer == RESOLUTION_MINUTE || end_ms <= blocked_ms[finer - 1]);
    const bool blocks = p->is_being_filled || (differs && !(lacks_floor && is_certain));
    for (enum resolution r = finer; blocks && r < RESOLUTION_DAY; r++) {
        if (start_ms < blocked_ms[r]) blocked_ms[r] = start_ms;
    }
    v->sweep->needs_poll |= differs && !p->is_settled && !p->is_being_filled && end_ms <= now_ms;
    const bool is_old = p->has_finer && end_ms <= v->sweep->limits.ms[finer];
    if (end_ms <= blocked_ms[finer] && (is_old || lacks_floor)) *floor_ms = end_ms;
    return differs && is_certain && !lacks_floor ? repair(v, p) : ERR_OK;
}

static enum err visit_resolution(struct meter_visit *v, enum resolution r)
{
    struct bucket bucket = { r + 1, 0 };
    uint64_t floor_ms = 0;
    enum err err = ERR_OK;
    while (err == ERR_OK && v->work < STEP_WORK && period_set_take(&v->progress->periods[r], &bucket.number)) {
        v->work += LOOKUP_WORK * (int64_t)(resolution_ms(r + 1) / resolution_ms(r));
        if (bucket_start_ms(bucket) < v->floors.ms[r]) continue;
        const struct period p = period_read(&v->key, bucket, v->sweep->settled);
        err = visit_period(v, &p, &floor_ms);
    }
    const bool has_ended = v->work < STEP_WORK;
    if (err == ERR_OK) err = raise_floor(v, r, floor_ms);
    return err == ERR_OK && !has_ended ? ERR_PARTIAL : err;
}

/* A meter without buckets does not exist, so its floors and ids are freed. */
static enum err delete_metadata(struct meter_visit *v)
{
    enum err err = ERR_OK;
    struct key_member m;
    struct bucket b;
    for (uint32_t cursor = 0; err == ERR_OK && key_member_next(&v->key, &cursor, &m);) {
        struct period state = { .is_settled = true };
        if (m.type != KEY_METER || bucket_decode(m.name, &b) || !stripe_holds(v->key.s, m.cell)) continue;
        period_examine(&state, &v->key, m.cell, v->sweep->settled);
        if (state.is_being_filled) continue;
        v->sweep->needs_poll |= !state.is_settled;
        if (state.is_settled) err = note_write(v, key_member_delete(&v->key, &m));
    }
    return err;
}

static enum err visit_meter(struct meter_visit *v)
{
    const struct meter_times *limits = &v->sweep->limits;
    struct meter_progress *progress = v->progress;
    const bool is_first_slice = progress->phase == VISIT_NONE || progress->key_hash != v->key.key.hash;
    if (is_first_slice)
        *progress = (struct meter_progress){ .phase = VISIT_SURVEY,
                                             .key_hash = v->key.key.hash,
                                             .oldest = { { METER_TIME_MAX, METER_TIME_MAX, METER_TIME_MAX } },
                                             .blocked_ms = { UINT64_MAX, UINT64_MAX } };
    v->floors = meter_floors(&v->key);
    enum err err = keyspace_may_write(v->key.k);
    if (err == ERR_OK && progress->phase == VISIT_SURVEY) err = delete_and_survey(v);
    if (err != ERR_OK) return err;
    progress->phase = VISIT_PERIODS;
    /* A survey in several slices may have missed a new bucket. */
    if (!progress->has_buckets) return is_first_slice ? delete_metadata(v) : ERR_OK;
    for (enum resolution r = 0; r < RESOLUTION_DAY && err == ERR_OK; r++) {
        if (progress->difference != 0 || progress->oldest.ms[r] < limits->ms[r]) err = visit_resolution(v, r);
    }
    const uint64_t day_end_ms = progress->oldest.ms[RESOLUTION_DAY] + DAY_MS;
    const bool frees_day =
        day_end_ms <= limits->ms[RESOLUTION_DAY] && day_end_ms <= progress->blocked_ms[RESOLUTION_HOUR];
    return err == ERR_OK && frees_day ? raise_floor(v, RESOLUTION_DAY, day_end_ms) : err;
}

/* False if it has to be visited again. */
static bool visit_collection(struct keyspace *k, struct stripe *s, struct meter_sweep *sweep, int64_t *work)
{
    const struct collection *meter = index_at(stripe_index(k, s), sweep->collection + 1);
    if (!meter || (meter->type != KEY_METER && !collection_has_metadata(meter))) return true;
    const struct key_ref key = collection_key(meter);
    struct meter_visit v = { .sweep = sweep, .progress = &sweep->meter, .key = key_open(k, &key, keyspace_view(k, s)) };
    struct read_result reading;
    if (meter_read(&v.key, &reading) != ERR_OK || (!reading.exists && !collection_has_metadata(meter))) return true;
    const enum err err = visit_meter(&v);
    *work -= v.work;
    if (err == ERR_NOMEM) mem_tolerate_failure();
    sweep->has_more |= err != ERR_OK && err != ERR_PARTIAL;
    return err != ERR_PARTIAL;
}

bool meter_sweep_step(struct keyspace *k, struct meter_sweep *sweep)
{
    REQUIRE(!k->proposal.is_open);
    for (int64_t work = STEP_WORK; work > 0 && sweep->stripe < k->count; work--) {
        struct stripe *s = &k->stripes[sweep->stripe];
        spinlock_take(&s->lock);
        if (sweep->collection >= stripe_index(k, s)->used) {
            sweep->stripe++;
            sweep->collection = 0;
            sweep->meter.phase = VISIT_NONE;
        } else if (visit_collection(k, s, sweep, &work)) {
            sweep->collection++;
            sweep->meter.phase = VISIT_NONE;
        }
        spinlock_give(&s->lock);
    }
    return sweep->stripe == k->count;
}
