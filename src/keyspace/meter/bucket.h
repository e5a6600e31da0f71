/* SPDX-License-Identifier: Apache-2.0 */
/* bucket: the periods by which a meter is summed, and the names of its members. Times are Unix ms; periods are in UTC.
 *
 *   a bucket   resolution u8, number u32 (big-endian)
 *   a floor    resolution u8 */
#ifndef QUIPU_KEYSPACE_METER_BUCKET_H
#define QUIPU_KEYSPACE_METER_BUCKET_H

#include "crdt/name.h"

#define MINUTE_MS UINT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)
#define METER_TIME_MAX UINT64_C(253402300800000) /* the end of the year 9999 */
#define BUCKET_NAME_BYTES 5u

enum resolution { RESOLUTION_MINUTE, RESOLUTION_HOUR, RESOLUTION_DAY, RESOLUTIONS };

struct bucket {
    enum resolution resolution;
    uint32_t number; /* of such periods since 1970 */
};

/* A length of time, or a time, for each resolution. */
struct meter_times {
    uint64_t ms[RESOLUTIONS];
};

static inline uint64_t resolution_ms(enum resolution r)
{
    return r == RESOLUTION_MINUTE ? MINUTE_MS : r == RESOLUTION_HOUR ? HOUR_MS : DAY_MS;
}

static inline struct bucket bucket_at(enum resolution r, uint64_t ms)
{
    return (struct bucket){ r, (uint32_t)(ms / resolution_ms(r)) };
}

static inline uint64_t bucket_start_ms(struct bucket b)
{
    return b.number * resolution_ms(b.resolution);
}

static inline uint64_t bucket_end_ms(struct bucket b)
{
    return bucket_start_ms(b) + resolution_ms(b.resolution);
}

/* Buckets are freed by whole hours of minutes, and otherwise by whole days. */
static inline uint64_t floor_round_down(enum resolution r, uint64_t ms)
{
    return ms - ms % (r == RESOLUTION_MINUTE ? HOUR_MS : DAY_MS);
}

/* A time that has lost one resolution has lost the finer ones too. */
static inline struct meter_times floors_nest(struct meter_times floors)
{
    for (uint32_t r = RESOLUTION_DAY; r > RESOLUTION_MINUTE; r--) {
        if (floors.ms[r] > floors.ms[r - 1]) floors.ms[r - 1] = floors.ms[r];
    }
    return floors;
}

/* The floors that keep this much. */
static inline struct meter_times floors_of_retention(const struct meter_times *retention, uint64_t now_ms)
{
    struct meter_times floors;
    for (enum resolution r = 0; r < RESOLUTIONS; r++)
        floors.ms[r] = now_ms > retention->ms[r] ? floor_round_down(r, now_ms - retention->ms[r]) : 0;
    return floors_nest(floors);
}

/* The finest resolution that the floors leave of this time; RESOLUTIONS if there is none. */
static inline enum resolution floors_finest(const struct meter_times *floors, uint64_t ms)
{
    enum resolution r = 0;
    while (r < RESOLUTIONS && ms < floors->ms[r]) r++;
    return r;
}

struct bucket_name {
    uint8_t bytes[BUCKET_NAME_BYTES];
};

static inline struct bytes bucket_encode(struct bucket b, struct bucket_name *room)
{
    room->bytes[0] = (uint8_t)b.resolution;
    for (uint32_t i = 1; i < BUCKET_NAME_BYTES; i++) room->bytes[i] = (uint8_t)(b.number >> (32 - 8 * i));
    return bytes_of(room->bytes, BUCKET_NAME_BYTES);
}

static inline bool bucket_name_is_coarse(struct bytes name)
{
    return name.len == BUCKET_NAME_BYTES && name.ptr[0] != RESOLUTION_MINUTE;
}

/* False for the name of any other member. */
static inline bool bucket_decode(struct bytes name, struct bucket *ret_bucket)
{
    if (name.len != BUCKET_NAME_BYTES || name.ptr[0] >= RESOLUTIONS) return false;
    *ret_bucket = (struct bucket){ (enum resolution)name.ptr[0], 0 };
    for (uint32_t i = 1; i < BUCKET_NAME_BYTES; i++) ret_bucket->number = ret_bucket->number << 8 | name.ptr[i];
    return bucket_start_ms(*ret_bucket) < METER_TIME_MAX;
}

/* The bucket of a stored name; false if it is none. */
static inline bool meter_bucket_of_name(struct bytes stored, struct bucket *ret_bucket)
{
    const struct name_parts parts = name_decode(stored);
    return parts.kind == NAME_BUCKET && bucket_decode(parts.field, ret_bucket);
}

#endif
