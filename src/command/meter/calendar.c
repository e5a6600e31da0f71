/* SPDX-License-Identifier: Apache-2.0 */
#include "command/meter/calendar.h"

#include "node/meters.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

int64_t calendar_days(struct date_parts date)
{
    struct tm parts = { .tm_year = date.year - 1900, .tm_mon = date.month - 1, .tm_mday = date.day };
    return timegm(&parts) / SECONDS_PER_DAY;
}

struct date_parts calendar_date(int64_t days)
{
    const time_t seconds = days * SECONDS_PER_DAY;
    struct tm parts;
    REQUIRE(gmtime_r(&seconds, &parts));
    return (struct date_parts){ parts.tm_year + 1900, parts.tm_mon + 1, parts.tm_mday };
}

bool text_take_digits(struct bytes *text, size_t count_min, size_t count_max, int *ret_number)
{
    size_t count = 0;
    int number = 0;
    for (; count < count_max && count < text->len && text->ptr[count] >= '0' && text->ptr[count] <= '9'; count++)
        number = number * 10 + (text->ptr[count] - '0');
    if (count < count_min) return false;
    *text = bytes_of(text->ptr + count, text->len - count);
    *ret_number = number;
    return true;
}

bool calendar_parse_offset(struct bytes text, int32_t *ret_offset_s)
{
    int hours, minutes = 0;
    const bool is_negative = bytes_take_byte(&text, '-');
    if (!is_negative && !bytes_take_byte(&text, '+') && !bytes_take_byte(&text, ' ')) return false;
    if (!text_take_digits(&text, 2, 2, &hours) || hours > 23) return false;
    if ((bytes_take_byte(&text, ':') || text.len > 0) && (!text_take_digits(&text, 2, 2, &minutes) || minutes > 59))
        return false;
    *ret_offset_s = (is_negative ? -60 : 60) * (hours * 60 + minutes);
    return text.len == 0;
}

static bool take_date(struct bytes *text, int64_t *ret_days)
{
    struct date_parts date;
    if (!text_take_digits(text, 4, 4, &date.year) || !bytes_take_byte(text, '-') ||
        !text_take_digits(text, 2, 2, &date.month) || !bytes_take_byte(text, '-') ||
        !text_take_digits(text, 2, 2, &date.day))
        return false;
    *ret_days = calendar_days(date);
    const struct date_parts same = calendar_date(*ret_days);
    return date.year >= 1970 && same.month == date.month && same.day == date.day;
}

static bool take_fraction(struct bytes *text, int *ret_ms)
{
    int digit, scale = 100;
    size_t count = 0;
    for (; text_take_digits(text, 1, 1, &digit); count++, scale /= 10) *ret_ms += digit * scale;
    return count > 0;
}

/* A leap second counts as the second before it. */
static bool take_time_of_day(struct bytes *text, int64_t *ret_ms)
{
    int hour, minute, second = 0, ms = 0;
    if (!text_take_digits(text, 2, 2, &hour) || !bytes_take_byte(text, ':') || !text_take_digits(text, 2, 2, &minute))
        return false;
    if (bytes_take_byte(text, ':')) {
        if (!text_take_digits(text, 2, 2, &second) || (bytes_take_byte(text, '.') && !take_fraction(text, &ms)))
            return false;
    }
    *ret_ms = ((hour * 60 + minute) * 60 + (second < 60 ? second : 59)) * 1000 + ms;
    return hour < 24 && minute < 60 && second <= 60;
}

static bool parse_text(struct bytes text, struct parsed_time *ret_time)
{
    int64_t days, time_ms = 0;
    int32_t offset_s = 0;
    if (!take_date(&text, &days)) return false;
    const bool has_time = bytes_take_byte(&text, 'T') || bytes_take_byte(&text, 't') || bytes_take_byte(&text, ' ');
    if (has_time ? !take_time_of_day(&text, &time_ms) : text.len > 0) return false;
    if (text.len > 0 && !bytes_equal_folded(text, "z") && !calendar_parse_offset(text, &offset_s)) return false;
    *ret_time = (struct parsed_time){ (days * SECONDS_PER_DAY - offset_s) * 1000 + time_ms, text.len == 0 };
    return true;
}

bool calendar_parse(struct bytes text, struct parsed_time *ret_time)
{
    *ret_time = (struct parsed_time){ 0 };
    if (bytes_to_int64(text, &ret_time->ms) != ERR_OK && !parse_text(text, ret_time)) return false;
    return ret_time->ms >= 0 && (uint64_t)ret_time->ms < METER_TIME_MAX;
}

struct time_text calendar_format(int64_t ms, int32_t offset_s)
{
    const int minutes = offset_s / 60;
    const time_t seconds = ms / 1000 + minutes * INT64_C(60);
    struct time_text t;
    struct tm parts;
    REQUIRE(ms >= 0 && gmtime_r(&seconds, &parts));
    size_t len = strftime(t.text, sizeof t.text, "%Y-%m-%dT%H:%M:%S", &parts);
    if (ms % 1000 != 0) len += (size_t)snprintf(t.text + len, sizeof t.text - len, ".%03d", (int)(ms % 1000));
    if (minutes == 0)
        snprintf(t.text + len, sizeof t.text - len, "Z");
    else
        snprintf(t.text + len, sizeof t.text - len, "%c%02d:%02d", minutes < 0 ? '-' : '+', abs(minutes) / 60,
                 abs(minutes) % 60);
    return t;
}
