/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/event_time.h"

#include "cli/transfer/cell.h"
#include "command/meter/calendar.h"
#include "node/meters.h"

#include <ctype.h>
#include <strings.h>

#define INVALID "is not a valid time; write it as 2030-01-31T12:00:00Z, or as a Unix time"
#define NEEDS_ORDER "has an ambiguous date; pass --date-order dmy, mdy or ymd"
#define SERIAL_DIGITS 5  /* a spreadsheet's number of days */
#define COMPACT_DIGITS 8 /* YYYYMMDD */
#define SECONDS_DIGITS 10

/* Tokens. Each take_ function consumes what it accepts. */

static size_t count_digits(struct bytes text)
{
    size_t len = 0;
    while (len < text.len && isdigit(text.ptr[len])) len++;
    return len;
}

static struct bytes first_word(struct bytes text)
{
    size_t len = 0;
    while (len < text.len && isalpha(text.ptr[len])) len++;
    return bytes_of(text.ptr, len);
}

static bool take_word(struct bytes *text, const char *lower)
{
    const struct bytes word = first_word(*text);
    if (!bytes_equal_folded(word, lower)) return false;
    *text = text_trim(bytes_after(*text, word.len));
    return true;
}

static bool take_separators(struct bytes *text, const char *set)
{
    const size_t len = text->len;
    while (text->len > 0 && text->ptr[0] != '\0' && strchr(set, text->ptr[0])) *text = bytes_after(*text, 1);
    return text->len < len;
}

/* One of the names, or at least three of its letters. Returns its number from 1, or 0. */
static int take_name(struct bytes *text, const char *const *names)
{
    const struct bytes word = first_word(*text);
    for (int i = 0; word.len >= 3 && names[i]; i++) {
        if (strncasecmp(names[i], (const char *)word.ptr, word.len) != 0) continue;
        *text = bytes_after(*text, word.len);
        return i + 1;
    }
    return 0;
}

/* Returns the milliseconds of an optional fraction of a second. */
static int take_fraction(struct bytes *text)
{
    int ms = 0, digit;
    if (text->len < 2 || (text->ptr[0] != '.' && text->ptr[0] != ',') || !isdigit(text->ptr[1])) return 0;
    *text = bytes_after(*text, 1);
    for (int scale = 100; text_take_digits(text, 1, 1, &digit); scale /= 10) ms += digit * scale;
    return ms;
}

/* Numbers */

/* From 2001 to 2286, seconds have 10 digits, milliseconds 13, microseconds 16 and nanoseconds 19. */
static bool read_unix_time(struct bytes text, int64_t *ret_ms)
{
    const size_t digits = count_digits(text);
    if (digits < SECONDS_DIGITS || digits > SECONDS_DIGITS + 9 || digits % 3 != 1 || text.ptr[0] == '0') return false;
    struct bytes rest = bytes_after(text, digits);
    const int fraction_ms = take_fraction(&rest);
    int64_t ms = 0;
    for (size_t i = 0; i < SECONDS_DIGITS + 3; i++) ms = ms * 10 + (i < digits ? text.ptr[i] - '0' : 0);
    *ret_ms = digits == SECONDS_DIGITS ? ms + fraction_ms : ms;
    return rest.len == 0;
}

static const char *explain_invalid(struct bytes text)
{
    if (cell_is_rounded(text)) return "was rounded by a spreadsheet; save the original with all its digits";
    if (count_digits(text) == SERIAL_DIGITS && cell_is_numeric(text))
        return "may be a spreadsheet's number of days, whose origin varies; format the column as yyyy-mm-dd hh:mm:ss";
    return INVALID;
}

/* Dates */

struct date_field {
    int number;
    size_t digits; /* 0: the name of a month */
};

static bool take_date_fields(struct bytes *text, struct date_field fields[3])
{
    static const char *const weekdays[] = { "monday", "tuesday",  "wednesday", "thursday",
                                            "friday", "saturday", "sunday",    NULL };
    static const char *const months[] = { "january", "february",  "march",   "april",    "may",      "june", "july",
                                          "august",  "september", "october", "november", "december", NULL };
    const bool is_compact = count_digits(*text) >= COMPACT_DIGITS;
    if (take_name(text, weekdays)) take_separators(text, ", ");
    for (size_t i = 0; i < 3; i++) {
        if (i > 0 && !is_compact && !take_separators(text, "-/., ")) return false;
        const size_t digits = !is_compact ? count_digits(*text) : i == 0 ? 4 : 2;
        fields[i] = (struct date_field){ digits == 0 ? take_name(text, months) : 0, digits };
        if (digits == 0 ? fields[i].number == 0
                        : digits > 4 || !text_take_digits(text, digits, digits, &fields[i].number))
            return false;
    }
    return true;
}

/* DATE_ORDER_UNKNOWN if the fields allow two dates. */
static enum date_order order_of(const struct date_field fields[3], enum date_order given)
{
    const bool has_full_year = fields[2].digits == 4;
    if (fields[0].digits == 4) return DATE_ORDER_YMD;
    if (fields[0].digits == 0) return DATE_ORDER_MDY;
    if (fields[1].digits == 0 && has_full_year) return DATE_ORDER_DMY;
    if (given != DATE_ORDER_UNKNOWN || !has_full_year) return given;
    if (fields[0].number > 12 || fields[0].number == fields[1].number) return DATE_ORDER_DMY;
    return fields[1].number > 12 ? DATE_ORDER_MDY : DATE_ORDER_UNKNOWN;
}

static const char *take_date(struct bytes *text, enum date_order given, int64_t *ret_days)
{
    struct date_field fields[3];
    if (!take_date_fields(text, fields)) return INVALID;
    const enum date_order order = order_of(fields, given);
    if (order == DATE_ORDER_UNKNOWN) return NEEDS_ORDER;
    const struct date_field year = fields[order == DATE_ORDER_YMD ? 0 : 2],
                            month = fields[order == DATE_ORDER_MDY ? 0 : 1],
                            day = fields[order == DATE_ORDER_DMY   ? 0
                                         : order == DATE_ORDER_MDY ? 1
                                                                   : 2];
    const struct date_parts date = { year.number + (year.digits == 2 ? 2000 : 0), month.number, day.number };
    *ret_days = calendar_days(date);
    const struct date_parts same = calendar_date(*ret_days);
    if (date.year >= 1970 && day.digits > 0 && same.month == date.month && same.day == date.day) return NULL;
    return order == given ? "is not a valid date in the order of --date-order" : INVALID;
}

/* Times of day */

/* H:MM[:SS[.fraction]] with an optional AM or PM, or HHMMSS. A leap second counts as the second before it. */
static bool take_clock(struct bytes *text, struct event_time *time)
{
    int hour, minute, second = 0, ms = 0;
    const bool is_compact = count_digits(*text) == strlen("HHMMSS");
    if (!text_take_digits(text, 1, 2, &hour) || !(is_compact || bytes_take_byte(text, ':')) ||
        !text_take_digits(text, 2, 2, &minute))
        return false;
    time->lacks_seconds = !is_compact && !bytes_take_byte(text, ':');
    if (!time->lacks_seconds) {
        if (!text_take_digits(text, 2, 2, &second)) return false;
        ms = take_fraction(text);
    }
    *text = text_trim(*text);
    const bool is_pm = take_word(text, "pm");
    if (is_pm || take_word(text, "am")) {
        if (hour < 1 || hour > 12) return false;
        hour = hour % 12 + (is_pm ? 12 : 0);
    }
    time->ms += ((hour * 60 + minute) * 60 + (second < 60 ? second : 59)) * 1000 + ms;
    return hour < 24 && minute < 60 && second <= 60;
}

/* Z, UTC, +02:00 or GMT+0200. The name of a zone may follow a number, as in +0100 CET. */
static const char *read_offset(struct bytes text, int32_t *ret_offset_s)
{
    *ret_offset_s = 0;
    if (bytes_equal_folded(text, "z") || ((take_word(&text, "utc") || take_word(&text, "gmt")) && text.len == 0))
        return NULL;
    if (first_word(text).len == text.len)
        return "has a zone abbreviation, which may be ambiguous; write an offset, or remove it and pass --tz";
    size_t len = 1;
    while (len < text.len && (isdigit(text.ptr[len]) || text.ptr[len] == ':')) len++;
    struct bytes name = bytes_after(text, len);
    const bool ends = name.len == 0 || (take_separators(&name, " ([") && first_word(name).len >= 3);
    return ends && calendar_parse_offset(bytes_of(text.ptr, len), ret_offset_s) ? NULL : INVALID;
}

/* A local time is valid with each offset that the zone has at the resulting time. */
static const char *local_to_utc(const struct time_zone *zone, int64_t *ms)
{
    const int64_t day_ms = (int64_t)DAY_MS;
    const int64_t before_s = time_zone_offset_s(zone, *ms - day_ms), after_s = time_zone_offset_s(zone, *ms + day_ms);
    const bool is_before = time_zone_offset_s(zone, *ms - 1000 * before_s) == before_s;
    const bool is_after = after_s != before_s && time_zone_offset_s(zone, *ms - 1000 * after_s) == after_s;
    if (is_before && is_after) return "occurs twice in that time zone, because the clocks go back; add its offset";
    if (!is_before && !is_after)
        return "does not exist in that time zone, because the clocks go forward; check --tz, or add its offset";
    *ms -= 1000 * (is_before ? before_s : after_s);
    return NULL;
}

static const char *read_date_time(struct bytes text, const struct time_rules *rules, struct event_time *time)
{
    int64_t days;
    int32_t offset_s;
    const char *reason = take_date(&text, rules->order, &days);
    if (reason) return reason;
    time->ms = days * (int64_t)DAY_MS;
    const bool has_clock = text.len > 0;
    take_separators(&text, "Tt ,:_");
    text = text_trim(text);
    if (has_clock && !take_clock(&text, time)) return INVALID;
    time->written_ms = time->ms;
    if (text.len > 0) {
        reason = read_offset(text, &offset_s);
        time->ms -= INT64_C(1000) * offset_s;
        return reason;
    }
    if (rules->has_title_offset) {
        time->ms -= INT64_C(1000) * rules->title_offset_s;
        if (!rules->zone || time_zone_offset_s(rules->zone, time->ms) == rules->title_offset_s) return NULL;
        return "is in the zone that its column's title names, but --tz names another; omit --tz, or correct the title";
    }
    if (!rules->zone) return "has no offset; pass the time zone, as in --tz Europe/Berlin or --tz UTC";
    if (has_clock) return local_to_utc(rules->zone, &time->ms);
    time->ms = time_zone_to_utc_ms(rules->zone, time->ms);
    return NULL;
}

const char *event_time_read(struct bytes text, const struct time_rules *rules, struct event_time *ret_time)
{
    struct event_time time = { 0 };
    text = text_trim(text);
    const bool is_unix = read_unix_time(text, &time.ms);
    time.written_ms = time.ms;
    const char *reason = is_unix ? NULL : read_date_time(text, rules, &time);
    if (reason) return strcmp(reason, INVALID) == 0 ? explain_invalid(text) : reason;
    if (time.ms < 0 || (uint64_t)time.ms >= METER_TIME_MAX) return INVALID;
    *ret_time = time;
    return NULL;
}

bool event_time_title_offset(struct bytes title, int32_t *ret_offset_s)
{
    for (; title.len >= 3; title = bytes_after(title, 1)) {
        const struct bytes word = bytes_of(title.ptr, 3);
        struct bytes rest = bytes_after(title, 3);
        if (!bytes_equal_folded(word, "utc") && !bytes_equal_folded(word, "gmt")) continue;
        if (rest.len > 0 && islower(rest.ptr[0])) continue; /* outcome */
        rest = text_trim(rest);
        if (rest.len > 0 && rest.ptr[rest.len - 1] == ')') rest.len--;
        if (rest.len > 0 && !isascii(rest.ptr[0])) return false; /* perhaps a minus sign */
        int hours = 0, minutes = 0;
        const int sign = bytes_take_byte(&rest, '+') ? 1 : bytes_take_byte(&rest, '-') ? -1 : 0;
        if (sign != 0 && !text_take_digits(&rest, 1, 2, &hours)) return false;
        take_separators(&rest, ":");
        if (sign != 0 && rest.len > 0 && !text_take_digits(&rest, 2, 2, &minutes)) return false;
        *ret_offset_s = sign * (hours * 60 + minutes) * 60;
        return true;
    }
    return false;
}
