/* SPDX-License-Identifier: Apache-2.0 */
/* cell_time: parses a time as logs, databases and spreadsheets write it. A text that could mean two times is
 * rejected. */
#ifndef QUIPU_CLI_TABLE_CELL_TIME_H
#define QUIPU_CLI_TABLE_CELL_TIME_H

#include "command/meter/time_zone.h"

enum date_order { DATE_ORDER_UNKNOWN, DATE_ORDER_DMY, DATE_ORDER_MDY, DATE_ORDER_YMD };
#define DATE_ORDERS "dmy, mdy, ymd" /* in the same order */

/* The zone that a column's title names. It must agree with any other. */
struct title_zone {
    bool exists;
    int32_t offset_s;
};

struct time_rules {
    const struct time_zone *zone; /* of times without an offset; NULL rejects them */
    enum date_order order;
    struct title_zone title;
};

struct cell_time {
    int64_t ms;         /* at least 0; a date alone is the start of its day */
    int64_t written_ms; /* the same without its offset */
    bool lacks_seconds; /* it has only hours and minutes */
    bool is_local;      /* it was read in rules->zone */
};

/* Returns NULL, or the end of a sentence that says why the text was rejected and what to do. */
const char *cell_time_parse(struct bytes text, const struct time_rules *rules, struct cell_time *ret_time);
/* For a title that has UTC or GMT as a word, such as Timestamp (UTC), time_utc, startUtc or Time (GMT+2). */
struct title_zone cell_time_title_zone(struct bytes title);

/* RFC 3339, which spreadsheets leave alone; they round a 13-digit number. From YEAR_10000_MS on: Unix milliseconds. */
#define YEAR_10000_MS INT64_C(253402300800000)
void cell_time_write(struct buffer *out, int64_t unix_ms);

#endif
