/* SPDX-License-Identifier: Apache-2.0 */
/* time_zone: offsets from UTC by the rules of a TZif file (RFC 8536). libc has one zone for the whole process, but each
 * request may name its own. */
#ifndef QUIPU_COMMAND_METER_TIME_ZONE_H
#define QUIPU_COMMAND_METER_TIME_ZONE_H

#include "base/bytes.h"

/* A day of each year and a local time on it, as in the TZ variable. */
struct zone_change {
    enum { ON_WEEKDAY, ON_JULIAN_DAY, ON_DAY } kind; /* Mm.w.d, Jn, n */
    int month, week, day;
    int32_t time_s;
};

/* Zero-initialized is UTC. For a fixed offset, set standard_s. */
struct time_zone {
    struct bytes times, type_numbers, types; /* views of the file */
    /* From the last transition on: */
    int32_t standard_s, summer_s;
    bool has_summer;
    struct zone_change summer_start, summer_end;
};

/* False for anything but version 2 or later without leap seconds. */
MUST_USE bool time_zone_parse(struct bytes file, struct time_zone *ret_zone);
/* Seconds ahead of UTC at this time. */
int32_t time_zone_offset_s(const struct time_zone *zone, int64_t ms);
int64_t time_zone_to_local_ms(const struct time_zone *zone, int64_t ms);
/* The first time at which the zone's clocks show this or later. */
int64_t time_zone_to_utc_ms(const struct time_zone *zone, int64_t local_ms);

#endif
