/* SPDX-License-Identifier: Apache-2.0 */
/* The times of database.h. */
#include "cli/ledger/database.h"

#include "command/meter/calendar.h"

#include <stdio.h>

#define TIME_MS_MAX INT64_C(253402300799999) /* the end of 9999 */

struct database_time database_time(int64_t ms)
{
    struct database_time result;
    const uint64_t clamped = ms < 0 ? 0 : lesser((uint64_t)ms, TIME_MS_MAX);
    snprintf(result.text, sizeof result.text, "%.19s.%03uZ", calendar_format((int64_t)clamped, 0).text,
             (unsigned)(clamped % 1000));
    return result;
}

bool database_time_read(const char *text, int64_t *ret_ms)
{
    struct parsed_time time;
    if (!text || !strchr(text, ':') || !calendar_parse(bytes_of_text(text), &time) || time.is_local) return false;
    *ret_ms = time.ms;
    return true;
}
