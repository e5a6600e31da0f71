/* SPDX-License-Identifier: Apache-2.0 */
/* usage_range: parses a client's meter query into a list of periods. */
#ifndef QUIPU_COMMAND_METER_USAGE_RANGE_H
#define QUIPU_COMMAND_METER_USAGE_RANGE_H

#include "command/meter/time_zone.h"
#include "node/meters.h"

#define USAGE_PERIODS_MAX 11000u
#define METER_DETAIL_BYTES 512u
#define TIME_ALLOWED "Unix milliseconds, an RFC 3339 time such as 2026-12-01T09:30:00Z, or a date"
#define ROUND_SPELLINGS(unit) "--round " unit ", ROUND " unit " or round=" unit

enum usage_step { STEP_MINUTE, STEP_HOUR, STEP_DAY, STEP_MONTH, STEP_NONE, USAGE_STEPS };
const char *usage_step_name(enum usage_step step);

typedef enum err zone_reader(struct bytes name, struct buffer *out);

/* Takes UTC, an offset or an IANA name; `read` may be NULL. The zone is a view of *file, which the caller releases in
 * any case. ERR_INVALID with a detail, ERR_NOMEM. */
MUST_USE enum err time_zone_load(struct bytes name, zone_reader *read, struct buffer *file, struct time_zone *ret_zone,
                                 char ret_detail[METER_DETAIL_BYTES]);

/* All but `from` are optional: their `ptr` is NULL if they were not given. */
struct range_words {
    struct bytes from, to, step, zone, round;
    bool prefers_total; /* default to STEP_NONE, instead of the coarsest step whose first period is whole */
};

/* The first and last period may be partial hours, days or months. With STEP_NONE there is one period.
 *
 * Rounding moves every bound down to a minute or hour of UTC. A time thus moves equally in every range that it starts
 * or ends, and consecutive ranges stay consecutive. Rounding may leave a single, empty period. */
struct usage_range {
    enum usage_step step;
    enum usage_step round; /* STEP_MINUTE, STEP_HOUR or STEP_NONE */
    uint32_t count;
    uint64_t *bounds_ms; /* count + 1 */
    decimal *sums;       /* room for the result of a query */
};

/* ERR_INVALID with a detail, ERR_NOMEM. */
MUST_USE enum err usage_range_init(struct usage_range *range, const struct range_words *words, uint64_t now_ms,
                                   zone_reader *read, char ret_detail[METER_DETAIL_BYTES]);
void usage_range_release(struct usage_range *range);

static inline uint64_t usage_range_end_ms(const struct usage_range *range)
{
    return range->bounds_ms[range->count];
}

#endif
