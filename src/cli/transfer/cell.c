/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/cell.h"

#include <ctype.h>
#include <time.h>

#define YEAR_10000_MS INT64_C(253402300800000)

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != '\0' && strchr(set, byte);
}

struct bytes cell_trim(struct bytes text)
{
    while (text.len > 0 && isspace(text.ptr[0])) text = bytes_of(text.ptr + 1, text.len - 1);
    while (text.len > 0 && isspace(text.ptr[text.len - 1])) text.len--;
    return text;
}

bool cell_starts_with(struct bytes text, const char *prefix)
{
    return text.len >= strlen(prefix) && bytes_equal(bytes_of(text.ptr, strlen(prefix)), bytes_of_text(prefix));
}

bool cell_is_numeric(struct bytes text)
{
    bool has_digit = false;
    for (size_t i = 0; i < text.len; i++) {
        if (isdigit(text.ptr[i]))
            has_digit = true;
        else if (!is_one_of(text.ptr[i], has_digit ? "+-.,' eE" : "+-. "))
            return false;
    }
    return has_digit;
}

bool cell_is_formula(struct bytes text)
{
    size_t at = 0;
    while (at < text.len && is_one_of(text.ptr[at], "' ")) at++;
    return at < text.len && is_one_of(text.ptr[at], "=+-@");
}

/* Exactly three zeros could also follow a thousands separator. */
static bool is_zero_fraction(struct bytes text)
{
    for (size_t i = 1; i < text.len; i++)
        if (text.ptr[i] != '0') return false;
    return text.len > 1 && text.len != 4 && is_one_of(text.ptr[0], ".,");
}

const char *cell_read_integer(struct bytes text, int64_t *ret_value)
{
    text = cell_trim(text);
    if (text.len == 0) return "is empty; write an integer";
    const bool is_negative = text.ptr[0] == '-';
    const size_t first = is_negative || text.ptr[0] == '+';
    int128 magnitude = 0;
    size_t at = first;
    for (; at < text.len && isdigit(text.ptr[at]); at++) {
        magnitude = magnitude * 10 + (text.ptr[at] - '0');
        if (magnitude > (int128)INT64_MAX + is_negative) return "does not fit a signed 64-bit integer";
    }
    if (at > first && (at == text.len || is_zero_fraction(bytes_of(text.ptr + at, text.len - at)))) {
        *ret_value = (int64_t)(is_negative ? -magnitude : magnitude);
        return NULL;
    }
    if (!cell_is_numeric(text)) return "is not an integer";
    if (memchr(text.ptr, 'e', text.len) || memchr(text.ptr, 'E', text.len))
        return "is in scientific notation and may have been rounded; save it with all its digits";
    return "is not a plain integer; save it without a fraction or thousands separators";
}

const char *cell_read_time(struct bytes text, int64_t *ret_unix_ms)
{
    static const char invalid[] = "is not a time with a time zone, such as 2030-01-31T12:00:00Z";
    char copy[48] = { 0 };
    struct tm time = { 0 }, zone = { 0 };
    int64_t number, ms = 0;
    if (bytes_to_int64(text, &number) == ERR_OK && number >= YEAR_10000_MS) {
        *ret_unix_ms = number;
        return NULL;
    }
    if (text.len == 0 || text.len >= sizeof copy) return invalid;
    memcpy(copy, text.ptr, text.len);
    const char *at = strptime(copy, copy[10] == ' ' ? "%F %T" : "%FT%T", &time);
    if (!at) return invalid;
    if (*at == '.')
        for (int64_t weight = 100; isdigit((uint8_t)(*++at)); weight /= 10) ms += weight * (*at - '0');
    if (strptime(at, "%z", &zone) != copy + text.len) return invalid;
    const int day = time.tm_mday;
    const int64_t seconds = timegm(&time) - zone.tm_gmtoff;
    if (time.tm_mday != day || seconds < 0) return invalid;
    *ret_unix_ms = seconds * 1000 + ms;
    return NULL;
}

void cell_write_time(struct buffer *out, int64_t unix_ms)
{
    const time_t seconds = unix_ms / 1000;
    struct tm time;
    char text[32];
    if (unix_ms < YEAR_10000_MS && gmtime_r(&seconds, &time) && strftime(text, sizeof text, "%FT%T", &time) > 0)
        buffer_printf(out, "%s.%03dZ", text, (int)(unix_ms % 1000));
    else
        buffer_decimal(out, unix_ms);
}
