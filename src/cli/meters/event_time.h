/* SPDX-License-Identifier: Apache-2.0 */
/* event_time: the time of an event, as logs, databases and spreadsheets write it. A text that could mean two times is
 * rejected. */
#ifndef QUIPU_CLI_METERS_EVENT_TIME_H
#define QUIPU_CLI_METERS_EVENT_TIME_H

#include "command/meter/time_zone.h"

enum date_order { DATE_ORDER_UNKNOWN, DATE_ORDER_DMY, DATE_ORDER_MDY, DATE_ORDER_YMD };
#define DATE_ORDERS "dmy, mdy, ymd" /* in the same order */

struct time_rules {
    const struct time_zone *zone; /* of times without an offset; NULL rejects them */
    enum date_order order;
    bool has_title_offset; /* the column's title names it, so it takes the place of a zone and must agree with one */
    int32_t title_offset_s;
};

struct event_time {
    int64_t ms;         /* from 0, below METER_TIME_MAX; a date alone is the start of its day */
    int64_t written_ms; /* the same without its offset */
    bool lacks_seconds; /* it has only hours and minutes */
};

/* Returns NULL, or the end of a sentence that says why the text was rejected and what to do. */
const char *event_time_read(struct bytes text, const struct time_rules *rules, struct event_time *ret_time);
/* For a title such as Timestamp (UTC), time_utc or Time (GMT+2). */
bool event_time_title_offset(struct bytes title, int32_t *ret_offset_s);

#endif
