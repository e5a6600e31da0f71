/* SPDX-License-Identifier: Apache-2.0 */
/* calendar: dates and RFC 3339 times. Times are ms since 1970, without leap seconds. */
#ifndef QUIPU_COMMAND_METER_CALENDAR_H
#define QUIPU_COMMAND_METER_CALENDAR_H

#include "base/bytes.h"

#define SECONDS_PER_DAY INT64_C(86400)

struct date_parts {
    int year, month, day; /* the last two from 1 */
};

/* Days since 1970. A month or day beyond the last carries over. */
int64_t calendar_days(struct date_parts date);
struct date_parts calendar_date(int64_t days);

struct parsed_time {
    int64_t ms;
    bool is_local; /* the text has no offset, so `ms` is local time in an unspecified zone */
};
/* Unix ms, YYYY-MM-DD, or that followed by THH:MM[:SS[.fraction]] and an optional Z or offset. Years are 1970 to 9999.
 * A fraction of a millisecond is dropped. */
MUST_USE bool calendar_parse(struct bytes text, struct parsed_time *ret_time);
/* +HH:MM, +HHMM or +HH, or the same with a minus. A space counts as a plus, which URL decoding turns into one. */
MUST_USE bool calendar_parse_offset(struct bytes text, int32_t *ret_offset_s);

struct time_text {
    char text[48];
};
/* RFC 3339, with ms only if there are any. */
struct time_text calendar_format(int64_t ms, int32_t offset_s);

/* For this and other small parsers. Consumes what it accepts. */
bool text_take_digits(struct bytes *text, size_t count_min, size_t count_max, int *ret_number);

#endif
