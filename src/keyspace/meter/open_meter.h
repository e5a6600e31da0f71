/* SPDX-License-Identifier: Apache-2.0 */
/* open_meter: the buckets and floors of an open key. Private to the keyspace.
 *
 * A floor is the time below which the buckets of a resolution are void, whether or not they have been deleted yet. Each
 * replica keeps its own value, as with SET NX, and the highest applies. So a floor never falls.
 *
 * A deletion of the meter leaves the events that it has not seen, and must leave the floors that those depend on. It
 * would hide an earlier SET NX, but not an increment. So a write that depends on a floor also holds it: an increment
 * brings its replica's net to the floor, and that net applies as long as the increment counts. */
#ifndef QUIPU_KEYSPACE_METER_OPEN_METER_H
#define QUIPU_KEYSPACE_METER_OPEN_METER_H

#include "keyspace/keys/open_key.h"
#include "keyspace/meter/bucket.h"

/* ERR_WRONG_TYPE. */
MUST_USE enum err meter_read(const struct open_key *o, struct read_result *ret_reading);
/* Call after meter_read and before the first change, for an event that makes the meter store more. `bytes` is the size
 * of that, or 0 for a few small members. ERR_NOMEM for a new meter at the limit, and for any beyond the reserve. An
 * atomic section has been admitted as a whole, and is not refused. */
MUST_USE enum err meter_admit(const struct open_key *o, uint64_t bytes);

/* The member's name is a view of *room. */
struct key_member meter_find(const struct open_key *o, struct bucket bucket, struct bucket_name *room);
/* Like key_member_next, but only for buckets. */
bool meter_next(const struct open_key *o, uint32_t *cursor, struct key_member *ret_member, struct bucket *ret_bucket);
/* 0 if it does not exist. Raises *commit to what the result depends on. */
decimal meter_amount(const struct open_key *o, const struct key_member *m, bool *ret_exists, uint64_t *commit);

/* The stored buckets of one run (store/runs.h), with a bit for each slot. Large: do not initialize it. */
struct run_buckets {
    struct bucket first; /* of slot 0 */
    uint64_t stored, existing;
    uint64_t deleted;           /* unlike those that have only expired */
    decimal amounts[RUN_SLOTS]; /* of those that exist */
};
/* Reads the next run with buckets from *from on and below the number `end`, advances *from past it, and raises *commit.
 * False if there is none. */
bool meter_read_run(const struct open_key *o, struct bucket *from, uint32_t end, struct run_buckets *ret_buckets,
                    uint64_t *commit);

/* Adds to one bucket, and raises *commit. Fails like key_member_add_decimal. */
MUST_USE enum err meter_add(struct open_key *o, struct bucket bucket, decimal amount, uint64_t *commit);

/* Rounded and nested. */
struct meter_times meter_floors(const struct open_key *o);
/* Raises it if it is lower, and holds it in any case. */
MUST_USE enum err meter_hold_floor(struct open_key *o, enum resolution r, uint64_t floor_ms);
/* For the type's row: the copy of a floor gets its highest value. */
void meter_adjust_copy(const struct open_key *from, const struct key_member *m, struct value *value);

struct bytes meter_stored_name(const struct open_key *o, const struct key_member *m, struct name_buffer *room);

/* For checksums over amounts, in which errors in different periods do not cancel out. It has 128 bits, because
 * the low 64 of a large amount can all be 0. */
static inline uint128 amount_checksum(struct bucket period, decimal amount)
{
    uint64_t weight = (period.number * (uint64_t)RESOLUTIONS + period.resolution + 1) * UINT64_C(0x9e3779b97f4a7c15);
    weight = (weight ^ weight >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
    return ((weight ^ weight >> 32) | 1) * (uint128)amount;
}

/* The bucket's term in a checksum that is 0 if each bucket above the floors equals the sum of the finer ones. */
static inline uint128 bucket_imbalance(const struct meter_times *floors, struct bucket b, decimal amount)
{
    const uint64_t start_ms = bucket_start_ms(b);
    const enum resolution r = b.resolution;
    if (start_ms < floors->ms[r]) return 0;
    return (r < RESOLUTION_DAY ? amount_checksum(bucket_at(r + 1, start_ms), amount) : 0) -
           (r > RESOLUTION_MINUTE && start_ms >= floors->ms[r - 1] ? amount_checksum(b, amount) : 0);
}

#endif
