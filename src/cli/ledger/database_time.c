/* SPDX-License-Identifier: Apache-2.0 */
/* The times of database.h. */
#include "cli/ledger/database.h"

#include <time.h>

#define TIME_MS_MAX INT64_C(253402300799999) /* the end of 9999 */

struct database_time database_time(int64_t ms)
{
    struct database_time result;
    struct tm fields;
    ms = ms < 0 ? 0 : ms > TIME_MS_MAX ? TIME_MS_MAX : ms;
    const time_t seconds = ms / 1000;
    REQUIRE(gmtime_r(&seconds, &fields));
    REQUIRE(strftime(result.text, sizeof result.text, "%Y-%m-%dT%H:%M:%S.000Z", &fields) == sizeof result.text - 1);
    for (int64_t at = 22, rest = ms % 1000; rest > 0; at--, rest /= 10) result.text[at] = (char)('0' + rest % 10);
    return result;
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Consumes one of the separators, unless there are none, and a number with exactly that many digits. */
static bool take_number(const char **text, const char *separators, int digits, int max, int *ret_value)
{
    const char *at = *text;
    int value = 0;
    if (*separators && (!*at || !strchr(separators, *at++))) return false;
    for (; digits > 0; digits--, at++) {
        if (!is_digit(*at)) return false;
        value = value * 10 + (*at - '0');
    }
    if (value > max) return false;
    *text = at;
    *ret_value = value;
    return true;
}

static bool read_offset(const char *text, int *ret_offset_s)
{
    int hours = 0, minutes = 0, seconds = 0;
    const int sign = *text == '-' ? -1 : 1;
    if (*text == 'Z')
        text++;
    else if (!take_number(&text, "+-", 2, 23, &hours))
        return false;
    else if (take_number(&text, ":", 2, 59, &minutes))
        (void)take_number(&text, ":", 2, 59, &seconds);
    *ret_offset_s = sign * (hours * 3600 + minutes * 60 + seconds);
    return *text == '\0';
}

bool database_time_read(const char *text, int64_t *ret_ms)
{
    struct tm t = { 0 };
    int ms = 0, offset_s;
    if (!text || !take_number(&text, "", 4, 9999, &t.tm_year) || !take_number(&text, "-", 2, 12, &t.tm_mon) ||
        !take_number(&text, "-", 2, 31, &t.tm_mday) || !take_number(&text, "T ", 2, 23, &t.tm_hour) ||
        !take_number(&text, ":", 2, 59, &t.tm_min) || !take_number(&text, ":", 2, 59, &t.tm_sec))
        return false;
    if (*text == '.') {
        for (int unit = 100; is_digit(*++text); unit /= 10) ms += unit * (*text - '0');
    }
    t.tm_year -= 1900;
    const int month = --t.tm_mon;
    const int64_t seconds = timegm(&t); /* it moves an invalid day into another month */
    if (t.tm_mon != month || !read_offset(text, &offset_s)) return false;
    *ret_ms = (seconds - offset_s) * 1000 + ms;
    return true;
}
