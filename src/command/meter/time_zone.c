/* SPDX-License-Identifier: Apache-2.0 */
#include "command/meter/time_zone.h"

#include "command/meter/calendar.h"

#include <ctype.h>

#define OFFSET_S_MAX (26 * 3600)
#define TYPE_BYTES 6u

static int64_t load_signed(const uint8_t *at, size_t len)
{
    uint64_t value = at[0] & 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < len; i++) value = value << 8 | at[i];
    return (int64_t)value;
}

static int32_t type_offset_s(const struct time_zone *zone, size_t type)
{
    return (int32_t)load_signed(zone->types.ptr + type * TYPE_BYTES, 4);
}

/* The rule after the last transition, such as CET-1CEST,M3.5.0,M10.5.0/3 */

static bool take_name(struct bytes *text)
{
    const size_t len = text->len;
    const bool is_quoted = bytes_take_byte(text, '<');
    while (text->len > 0 && (is_quoted ? text->ptr[0] != '>' : isalpha(text->ptr[0])))
        (void)bytes_take_byte(text, text->ptr[0]);
    return is_quoted ? bytes_take_byte(text, '>') : text->len < len;
}

static bool take_seconds(struct bytes *text, int32_t *ret_s)
{
    int hours, minutes = 0, seconds = 0;
    const bool is_negative = !bytes_take_byte(text, '+') && bytes_take_byte(text, '-');
    if (!text_take_digits(text, 1, 3, &hours)) return false;
    if (bytes_take_byte(text, ':') && !text_take_digits(text, 2, 2, &minutes)) return false;
    if (bytes_take_byte(text, ':') && !text_take_digits(text, 2, 2, &seconds)) return false;
    *ret_s = (is_negative ? -1 : 1) * (hours * 3600 + minutes * 60 + seconds);
    return true;
}

/* POSIX TZ offsets are positive west of Greenwich. */
static bool take_offset(struct bytes *text, int32_t *ret_offset_s)
{
    int32_t west_s;
    if (!take_seconds(text, &west_s)) return false;
    *ret_offset_s = -west_s;
    return west_s > -OFFSET_S_MAX && west_s < OFFSET_S_MAX;
}

static bool take_change(struct bytes *text, struct zone_change *c)
{
    if (!bytes_take_byte(text, ',')) return false;
    c->kind = bytes_take_byte(text, 'M') ? ON_WEEKDAY : bytes_take_byte(text, 'J') ? ON_JULIAN_DAY : ON_DAY;
    c->time_s = 2 * 3600;
    if (c->kind == ON_WEEKDAY && !(text_take_digits(text, 1, 2, &c->month) && bytes_take_byte(text, '.') &&
                                   text_take_digits(text, 1, 1, &c->week) && bytes_take_byte(text, '.')))
        return false;
    return text_take_digits(text, 1, 3, &c->day) && (!bytes_take_byte(text, '/') || take_seconds(text, &c->time_s));
}

static bool parse_rule(struct bytes text, struct time_zone *zone)
{
    if (!take_name(&text) || !take_offset(&text, &zone->standard_s)) return false;
    zone->has_summer = take_name(&text);
    if (!zone->has_summer) return text.len == 0;
    zone->summer_s = zone->standard_s + 3600;
    if (text.len > 0 && text.ptr[0] != ',' && !take_offset(&text, &zone->summer_s)) return false;
    return take_change(&text, &zone->summer_start) && take_change(&text, &zone->summer_end) && text.len == 0;
}

static int64_t change_days(const struct zone_change *c, int year)
{
    if (c->kind == ON_DAY) return calendar_days((struct date_parts){ year, 1, 1 + c->day });
    if (c->kind == ON_JULIAN_DAY) /* which leaves out 29 February */
        return calendar_days(c->day < 60 ? (struct date_parts){ year, 1, c->day }
                                         : (struct date_parts){ year, 3, c->day - 59 });
    const int64_t first = calendar_days((struct date_parts){ year, c->month, 1 });
    const int64_t first_weekday = (first % 7 + 11) % 7; /* 1 January 1970 was a Thursday */
    const int64_t days = first + (c->day + 7 - first_weekday) % 7 + INT64_C(7) * (c->week - 1);
    return days < calendar_days((struct date_parts){ year, c->month + 1, 1 }) ? days : days - 7;
}

static int32_t rule_offset_s(const struct time_zone *zone, int64_t s)
{
    if (!zone->has_summer) return zone->standard_s;
    const int year = calendar_date((s + zone->standard_s) / SECONDS_PER_DAY).year;
    const int64_t start =
        change_days(&zone->summer_start, year) * SECONDS_PER_DAY + zone->summer_start.time_s - zone->standard_s;
    const int64_t end =
        change_days(&zone->summer_end, year) * SECONDS_PER_DAY + zone->summer_end.time_s - zone->summer_s;
    return (start < end ? s >= start && s < end : s >= start || s < end) ? zone->summer_s : zone->standard_s;
}

/* The file */

static bool read_block(struct reader *in, size_t time_bytes, struct time_zone *zone)
{
    enum { UT_FLAGS, STANDARD_FLAGS, LEAP_SECONDS, TIMES, TYPES, CHARACTERS, COUNTS };
    const struct bytes header = reader_bytes(in, 20 + 4 * COUNTS);
    if (in->failed || memcmp(header.ptr, "TZif", 4) != 0 || header.ptr[4] < '2') return false;
    size_t counts[COUNTS];
    for (size_t i = 0; i < COUNTS; i++) counts[i] = (uint32_t)load_signed(header.ptr + 20 + 4 * i, 4);
    zone->times = reader_bytes(in, counts[TIMES] * time_bytes);
    zone->type_numbers = reader_bytes(in, counts[TIMES]);
    zone->types = reader_bytes(in, counts[TYPES] * TYPE_BYTES);
    (void)reader_bytes(in, counts[CHARACTERS] + counts[STANDARD_FLAGS] + counts[UT_FLAGS]);
    return !in->failed && counts[LEAP_SECONDS] == 0 && counts[TYPES] > 0;
}

static bool types_are_valid(const struct time_zone *zone)
{
    const size_t count = zone->types.len / TYPE_BYTES;
    for (size_t i = 0; i < count; i++) {
        if (type_offset_s(zone, i) <= -OFFSET_S_MAX || type_offset_s(zone, i) >= OFFSET_S_MAX) return false;
    }
    for (size_t i = 0; i < zone->type_numbers.len; i++) {
        if (zone->type_numbers.ptr[i] >= count) return false;
    }
    return true;
}

bool time_zone_parse(struct bytes file, struct time_zone *ret_zone)
{
    struct time_zone zone = { 0 };
    struct reader in = reader_of(file);
    if (!read_block(&in, 4, &zone) || !read_block(&in, 8, &zone) || !types_are_valid(&zone)) return false;
    struct bytes rule = reader_bytes(&in, reader_left(&in));
    if (!bytes_take_byte(&rule, '\n') || rule.len == 0 || rule.ptr[--rule.len] != '\n') return false;
    zone.standard_s =
        type_offset_s(&zone, zone.type_numbers.len > 0 ? zone.type_numbers.ptr[zone.type_numbers.len - 1] : 0);
    if (rule.len > 0 && !parse_rule(rule, &zone)) return false;
    *ret_zone = zone;
    return true;
}

int32_t time_zone_offset_s(const struct time_zone *zone, int64_t ms)
{
    size_t passed = 0; /* transitions */
    for (size_t high = zone->type_numbers.len; passed < high;) {
        const size_t middle = passed + (high - passed) / 2;
        if (load_signed(zone->times.ptr + 8 * middle, 8) <= ms / 1000)
            passed = middle + 1;
        else
            high = middle;
    }
    if (passed == zone->type_numbers.len) return rule_offset_s(zone, ms / 1000);
    return type_offset_s(zone, passed > 0 ? zone->type_numbers.ptr[passed - 1] : 0);
}

int64_t time_zone_to_local_ms(const struct time_zone *zone, int64_t ms)
{
    return ms + INT64_C(1000) * time_zone_offset_s(zone, ms);
}

int64_t time_zone_to_utc_ms(const struct time_zone *zone, int64_t local_ms)
{
    const int64_t before = local_ms - INT64_C(1000) * time_zone_offset_s(zone, local_ms - 1000 * SECONDS_PER_DAY);
    const int64_t after = local_ms - INT64_C(1000) * time_zone_offset_s(zone, local_ms + 1000 * SECONDS_PER_DAY);
    int64_t low = before < after ? before : after, high = before < after ? after : before;
    if (time_zone_to_local_ms(zone, low) >= local_ms) return low;
    while (high - low > 1) { /* the clocks change in between */
        const int64_t middle = low + (high - low) / 2;
        *(time_zone_to_local_ms(zone, middle) >= local_ms ? &high : &low) = middle;
    }
    return high;
}
