/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/cell_time.h"

#include "cli/table/cell.h"
#include "command/meter/calendar.h"
#include "node/meters.h"

#include <ctype.h>
#include <time.h>

#define INVALID "is not a valid time; write it as 2030-01-31T12:00:00Z, or as a Unix time"
#define NEEDS_ORDER "has an ambiguous date; pass --date-order dmy, mdy or ymd"
#define TIME_BYTES_MAX 128
#define SERIAL_DIGITS 5  /* a spreadsheet's number of days */
#define COMPACT_DIGITS 8 /* YYYYMMDD */
#define SECONDS_DIGITS 10

/* A hyphen stands for any separator. */
static const struct date_format {
    const char *pattern;
    enum date_order order; /* that the text could have in place of another */
    bool needs_order;
} date_formats[] = {
    { .pattern = "%Y-%m-%d" },
    { .pattern = "%Y- %b-%d" },
    { .pattern = "%d- %b-%Y" },
    { .pattern = "%b-%d-%Y" },
    { .pattern = "%b-%d-%y" },
    { "%d-%m-%Y", DATE_ORDER_DMY, false },
    { "%m-%d-%Y", DATE_ORDER_MDY, false },
    { "%d-%m-%y", DATE_ORDER_DMY, true },
    { "%d- %b-%y", DATE_ORDER_DMY, true },
    { "%m-%d-%y", DATE_ORDER_MDY, true },
    { "%y-%m-%d", DATE_ORDER_YMD, true },
    { "%y- %b-%d", DATE_ORDER_YMD, true },
};

/* Each take_ function consumes what it accepts. A NUL follows the text. */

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
    while (text->len > 0 && byte_is_among(text->ptr[0], set)) *text = bytes_after(*text, 1);
    return text->len < len;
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

/* The length of the date at the start of the text, or 0. strptime itself accepts February 30. */
static size_t match_date(const char *text, const char *pattern, int64_t *ret_days)
{
    struct tm parts = { 0 };
    const char *end = strptime(text, pattern, &parts);
    if (!end || parts.tm_year < 70) return 0;
    *ret_days = calendar_days((struct date_parts){ 1900 + parts.tm_year, parts.tm_mon + 1, parts.tm_mday });
    return calendar_date(*ret_days).day == parts.tm_mday ? (size_t)(end - text) : 0;
}

/* Turns each run of separators into a hyphen and spaces, which strptime skips. Offsets in the text stay valid. The
 * last letter of "Sept", as British spreadsheets write it, counts as a separator. */
static void unify_separators(struct bytes text, char ret_text[TIME_BYTES_MAX])
{
    bool follows_separator = false;
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t byte = text.ptr[i];
        const bool ends_sept =
            tolower(byte) == 't' && i > 0 && tolower(text.ptr[i - 1]) == 'p' && !isalpha(text.ptr[i + 1]);
        const bool is_separator = byte == ' ' || (byte >= ',' && byte <= '/') || ends_sept;
        ret_text[i] = (char)(!is_separator ? byte : follows_separator ? ' ' : '-');
        follows_separator = is_separator;
    }
    ret_text[text.len] = '\0';
}

/* strptime takes one digit for %y, and would take the hour of a log's "Nov 20 15:03:11" for it. */
static bool is_whole_date(const char *text, size_t len, const char *pattern)
{
    const char *year = strstr(pattern, "%y");
    if (len == 0 || isdigit((uint8_t)text[len])) return false;
    return !year || (isdigit((uint8_t)text[year == pattern ? 1 : len - 2]) && text[len] != ':');
}

static const char *take_separated_date(struct bytes *text, enum date_order given, int64_t *ret_days)
{
    char unified[TIME_BYTES_MAX];
    const char *reason = INVALID;
    size_t found = 0;
    unify_separators(*text, unified);
    for (const struct date_format *f = date_formats; f < date_formats + sizeof date_formats / sizeof *f; f++) {
        int64_t days;
        const size_t len = match_date(unified, f->pattern, &days);
        if (!is_whole_date(unified, len, f->pattern)) continue;
        if (f->order && (given ? f->order != given : f->needs_order)) {
            reason = given ? "is not a valid date in the order of --date-order" : NEEDS_ORDER;
            continue;
        }
        if (found > 0 && days != *ret_days) return NEEDS_ORDER;
        found = len;
        *ret_days = days;
        if (!f->order) break;
    }
    *text = bytes_after(*text, found);
    return found > 0 ? NULL : reason;
}

static const char *take_date(struct bytes *text, enum date_order given, int64_t *ret_days)
{
    if (isalpha(text->ptr[0]) && strptime((const char *)text->ptr, "%a", &(struct tm){ 0 })) {
        *text = bytes_after(*text, first_word(*text).len);
        take_separators(text, ", ");
    }
    if (count_digits(*text) < COMPACT_DIGITS) return take_separated_date(text, given, ret_days);
    if (match_date((const char *)text->ptr, "%Y%m%d", ret_days) != COMPACT_DIGITS) return INVALID;
    *text = bytes_after(*text, COMPACT_DIGITS);
    return NULL;
}

/* Times of day */

/* strptime also accepts minutes and seconds of one digit, as in a time that was cut off. */
static bool take_clock_format(struct bytes *text, const char *pattern, size_t len, struct tm *parts)
{
    const char *start = (const char *)text->ptr;
    if (len > text->len || strptime(start, pattern, parts) != start + len) return false;
    *text = bytes_after(*text, len);
    return true;
}

/* It may have a fraction, and AM or PM. A leap second counts as the second before it. */
static bool take_clock(struct bytes *text, struct cell_time *time)
{
    struct tm parts = { 0 };
    const size_t digits = count_digits(*text);
    time->lacks_seconds = !take_clock_format(text, "%H:%M:%S", digits + strlen(":MM:SS"), &parts) &&
                          !take_clock_format(text, "%H%M%S", strlen("HHMMSS"), &parts);
    if (time->lacks_seconds && !take_clock_format(text, "%H:%M", digits + strlen(":MM"), &parts)) return false;
    const int ms = time->lacks_seconds ? 0 : 1000 * (parts.tm_sec < 60 ? parts.tm_sec : 59) + take_fraction(text);
    *text = text_trim(*text);
    const bool is_pm = take_word(text, "pm");
    if (is_pm || take_word(text, "am")) {
        if (parts.tm_hour < 1 || parts.tm_hour > 12) return false;
        parts.tm_hour = parts.tm_hour % 12 + (is_pm ? 12 : 0);
    }
    time->ms += (parts.tm_hour * 60 + parts.tm_min) * (int64_t)MINUTE_MS + ms;
    return true;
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

static const char *read_date_time(struct bytes text, const struct time_rules *rules, struct cell_time *time)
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
    if (rules->title.exists) {
        time->ms -= INT64_C(1000) * rules->title.offset_s;
        if (!rules->zone || time_zone_offset_s(rules->zone, time->ms) == rules->title.offset_s) return NULL;
        return "is in the zone that its column's title names, but --tz names another; omit --tz, or correct the title";
    }
    if (!rules->zone) return "has no offset; pass the time zone, as in --tz Europe/Berlin or --tz UTC";
    time->is_local = true;
    if (has_clock) return local_to_utc(rules->zone, &time->ms);
    time->ms = time_zone_to_utc_ms(rules->zone, time->ms);
    return NULL;
}

const char *cell_time_parse(struct bytes text, const struct time_rules *rules, struct cell_time *ret_time)
{
    uint8_t copy[TIME_BYTES_MAX];
    struct cell_time time = { 0 };
    text = text_trim(text);
    if (text.len == 0 || text.len >= sizeof copy) return INVALID;
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    const bool is_unix = read_unix_time(text, &time.ms);
    time.written_ms = time.ms;
    const char *reason = is_unix ? NULL : read_date_time(bytes_of(copy, text.len), rules, &time);
    if (reason) return strcmp(reason, INVALID) == 0 ? explain_invalid(text) : reason;
    if (time.ms < 0) return INVALID;
    *ret_time = time;
    return NULL;
}

/* Titles */

/* Whether a word starts or ends at this offset, also in camel case. */
static bool is_word_boundary(struct bytes title, size_t at)
{
    if (at == 0 || at == title.len || !isalpha(title.ptr[at - 1]) || !isalpha(title.ptr[at])) return true;
    const bool starts_word = at + 1 < title.len && islower(title.ptr[at + 1]);
    return isupper(title.ptr[at]) && (islower(title.ptr[at - 1]) || starts_word);
}

/* What follows UTC or GMT. */
static struct title_zone read_title_offset(struct bytes rest)
{
    const struct title_zone unknown = { 0 };
    int hours = 0, minutes = 0;
    if (rest.len > 0 && rest.ptr[rest.len - 1] == ')') rest.len--;
    if (rest.len > 0 && !isascii(rest.ptr[0])) return unknown; /* perhaps a minus sign */
    const int sign = bytes_take_byte(&rest, '+') ? 1 : bytes_take_byte(&rest, '-') ? -1 : 0;
    if (sign != 0 && !text_take_digits(&rest, 1, 2, &hours)) return unknown;
    take_separators(&rest, ":");
    if (sign != 0 && rest.len > 0 && !text_take_digits(&rest, 2, 2, &minutes)) return unknown;
    return (struct title_zone){ true, sign * (hours * 60 + minutes) * 60 };
}

struct title_zone cell_time_title_zone(struct bytes title)
{
    const size_t len = strlen("UTC");
    for (size_t at = 0; at + len <= title.len; at++) {
        if (text_is_listed(bytes_of(title.ptr + at, len), "utc gmt ") && is_word_boundary(title, at) &&
            is_word_boundary(title, at + len))
            return read_title_offset(text_trim(bytes_after(title, at + len)));
    }
    return (struct title_zone){ 0 };
}

void cell_time_write(struct buffer *out, int64_t unix_ms)
{
    const time_t seconds = unix_ms / 1000;
    struct tm time;
    char text[32];
    if (unix_ms < YEAR_10000_MS && gmtime_r(&seconds, &time) && strftime(text, sizeof text, "%FT%T", &time) > 0)
        buffer_printf(out, "%s.%03dZ", text, (int)(unix_ms % 1000));
    else
        buffer_decimal(out, unix_ms);
}
