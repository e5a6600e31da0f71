/* SPDX-License-Identifier: Apache-2.0 */
#include "command/meter/usage_range.h"

#include "base/alloc.h"
#include "command/meter/calendar.h"

#include <stdarg.h>
#include <stdio.h>

#define SHOWN_BYTES_MAX 48

static const char *const step_names[USAGE_STEPS] = { "minute", "hour", "day", "month", "none" };

const char *usage_step_name(enum usage_step step)
{
    return step_names[step];
}

__attribute__((format(printf, 2, 3))) static enum err refuse(char ret_detail[METER_DETAIL_BYTES], const char *format,
                                                             ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(ret_detail, METER_DETAIL_BYTES, format, args);
    va_end(args);
    return ERR_INVALID;
}

static enum err refuse_word(char ret_detail[METER_DETAIL_BYTES], const char *label, struct bytes word,
                            const char *allowed)
{
    const int shown = word.len < SHOWN_BYTES_MAX ? (int)word.len : SHOWN_BYTES_MAX;
    return refuse(ret_detail, "%s: \"%.*s\" is invalid; allowed: %s", label, shown,
                  shown > 0 ? (const char *)word.ptr : "", allowed);
}

enum err time_zone_load(struct bytes name, zone_reader *read, struct buffer *file, struct time_zone *ret_zone,
                        char ret_detail[METER_DETAIL_BYTES])
{
    *ret_zone = (struct time_zone){ 0 };
    if (bytes_equal_folded(name, "utc") || bytes_equal_folded(name, "z") ||
        calendar_parse_offset(name, &ret_zone->standard_s))
        return ERR_OK;
    const enum err err = read ? read(name, file) : ERR_NOT_FOUND;
    if (err == ERR_NOMEM || (err == ERR_OK && time_zone_parse(buffer_view(file), ret_zone))) return err;
    return refuse_word(ret_detail, "time zone", name,
                       "UTC, an offset such as +02:00, or a name in the node's tzdata such as Europe/Berlin; older "
                       "names such as US/Eastern may need the package tzdata-legacy");
}

/* Periods */

/* Local times on the first day of 1970 may be negative. */
static int64_t round_down(int64_t ms, int64_t unit_ms)
{
    return ms - (ms % unit_ms + unit_ms) % unit_ms;
}

/* The first start of a period after this time. */
static int64_t next_start_ms(const struct time_zone *zone, enum usage_step step, int64_t ms)
{
    const int64_t local_ms = time_zone_to_local_ms(zone, ms), day_ms = (int64_t)DAY_MS;
    if (step == STEP_NONE) return INT64_MAX;
    if (step == STEP_MINUTE) return ms + (int64_t)MINUTE_MS;
    if (step == STEP_HOUR) return ms + round_down(local_ms, (int64_t)HOUR_MS) + (int64_t)HOUR_MS - local_ms;
    int64_t days = round_down(local_ms, day_ms) / day_ms + 1;
    if (step == STEP_MONTH) {
        const struct date_parts date = calendar_date(days - 1);
        days = calendar_days((struct date_parts){ date.year, date.month + 1, 1 });
    }
    /* Clocks that go back over midnight reach it twice. */
    const int64_t first_ms = time_zone_to_utc_ms(zone, days * day_ms);
    return first_ms > ms ? first_ms : ms + days * day_ms - local_ms;
}

/* The end need not be aligned: a month so far is shown by days, since its first minutes have been freed. A step that
 * would give too many periods is not chosen. */
static enum usage_step coarsest_step(const struct time_zone *zone, int64_t from_ms, int64_t to_ms)
{
    enum usage_step step = STEP_DAY;
    while (step > STEP_MINUTE &&
           (next_start_ms(zone, step, from_ms - 1) != from_ms || next_start_ms(zone, step, from_ms) > to_ms))
        step--;
    while (step < STEP_DAY &&
           (uint64_t)(to_ms - from_ms) > USAGE_PERIODS_MAX * (step == STEP_HOUR ? HOUR_MS : MINUTE_MS))
        step++;
    return step;
}

static int64_t round_bound(const struct usage_range *range, int64_t ms)
{
    if (range->round == STEP_NONE) return ms;
    return round_down(ms, (int64_t)(range->round == STEP_HOUR ? HOUR_MS : MINUTE_MS));
}

static enum err list_bounds(struct usage_range *range, const struct time_zone *zone, int64_t from_ms, int64_t to_ms,
                            char ret_detail[METER_DETAIL_BYTES])
{
    struct buffer bounds = { 0 };
    enum err err = ERR_OK;
    const int64_t end_ms = round_bound(range, to_ms);
    int64_t last_ms = -1;
    for (int64_t start_ms = from_ms; start_ms < to_ms && err == ERR_OK;
         start_ms = next_start_ms(zone, range->step, start_ms)) {
        const int64_t ms = round_bound(range, start_ms);
        if (range->count > 0 && (ms == last_ms || ms == end_ms)) continue; /* the period is empty after rounding */
        last_ms = ms;
        buffer_bytes(&bounds, bytes_of(&ms, sizeof ms));
        if (ms % (int64_t)MINUTE_MS != 0)
            err = refuse(ret_detail, "the time zone's offset is not a whole number of minutes at %s",
                         calendar_format(ms, 0).text);
        if (++range->count > USAGE_PERIODS_MAX)
            err = refuse(ret_detail, "the range has more than %u %ss; shorten it, or use a coarser step or none",
                         USAGE_PERIODS_MAX, step_names[range->step]);
    }
    buffer_bytes(&bounds, bytes_of(&end_ms, sizeof end_ms));
    range->bounds_ms = (void *)bounds.ptr;
    if (err == ERR_OK) err = buffer_end(&bounds);
    if (err == ERR_OK) range->sums = mem_alloc(range->count * sizeof *range->sums);
    return err == ERR_OK && !range->sums ? ERR_NOMEM : err;
}

/* Parsing */

static enum err read_end(const char *label, struct bytes word, const struct time_zone *zone, bool rounds,
                         int64_t *ret_ms, char ret_detail[METER_DETAIL_BYTES])
{
    struct parsed_time time;
    if (!calendar_parse(word, &time)) return refuse_word(ret_detail, label, word, TIME_ALLOWED);
    *ret_ms = time.is_local ? time_zone_to_utc_ms(zone, time.ms) : time.ms;
    if (*ret_ms < 0) return refuse(ret_detail, "%s is before 1970", label);
    if (rounds || *ret_ms % (int64_t)MINUTE_MS == 0) return ERR_OK;
    return refuse(ret_detail,
                  "%s is %s, but usage is only available by whole minutes; round the range (" ROUND_SPELLINGS(
                      "minute") "), or to hours if it is older than --meter-minute-retention",
                  label, calendar_format(*ret_ms, 0).text);
}

static enum err read_step(struct bytes word, enum usage_step *ret_step, char ret_detail[METER_DETAIL_BYTES])
{
    for (*ret_step = 0; *ret_step < USAGE_STEPS; ++*ret_step) {
        if (bytes_equal_folded(word, step_names[*ret_step])) return ERR_OK;
    }
    return refuse_word(ret_detail, "step", word, "minute, hour, day, month, none");
}

static enum err read_round(struct bytes word, enum usage_step *ret_round, char ret_detail[METER_DETAIL_BYTES])
{
    *ret_round = !word.ptr ? STEP_NONE : bytes_equal_folded(word, "hour") ? STEP_HOUR : STEP_MINUTE;
    if (!word.ptr || bytes_equal_folded(word, step_names[*ret_round])) return ERR_OK;
    return refuse_word(ret_detail, "round", word, "hour, minute");
}

static enum err read_range(struct usage_range *range, const struct range_words *words, const struct time_zone *zone,
                           uint64_t now_ms, char ret_detail[METER_DETAIL_BYTES])
{
    int64_t from_ms = 0, to_ms = (int64_t)bucket_end_ms(bucket_at(RESOLUTION_MINUTE, now_ms));
    enum err err = read_round(words->round, &range->round, ret_detail);
    const bool rounds = range->round != STEP_NONE;
    if (err == ERR_OK) err = read_end("from", words->from, zone, rounds, &from_ms, ret_detail);
    if (err == ERR_OK && words->to.ptr) err = read_end("to", words->to, zone, rounds, &to_ms, ret_detail);
    if (err == ERR_OK && words->step.ptr) err = read_step(words->step, &range->step, ret_detail);
    if (err != ERR_OK) return err;
    if (from_ms >= to_ms)
        return refuse(ret_detail, "from (%s) must be before to (%s), which is exclusive",
                      calendar_format(from_ms, 0).text, calendar_format(to_ms, 0).text);
    if (!words->step.ptr) range->step = words->prefers_total ? STEP_NONE : coarsest_step(zone, from_ms, to_ms);
    if (range->step == STEP_MINUTE && range->round == STEP_HOUR) {
        if (words->step.ptr) return refuse(ret_detail, "a range that is rounded to hours cannot be shown by minute");
        range->step = STEP_HOUR;
    }
    return list_bounds(range, zone, from_ms, to_ms, ret_detail);
}

enum err usage_range_init(struct usage_range *range, const struct range_words *words, uint64_t now_ms,
                          zone_reader *read, char ret_detail[METER_DETAIL_BYTES])
{
    struct buffer file = { 0 };
    struct time_zone zone = { 0 };
    *range = (struct usage_range){ 0 };
    enum err err = words->zone.ptr ? time_zone_load(words->zone, read, &file, &zone, ret_detail) : ERR_OK;
    if (err == ERR_OK) err = read_range(range, words, &zone, now_ms, ret_detail);
    buffer_release(&file);
    if (err != ERR_OK) usage_range_release(range);
    return err;
}

void usage_range_release(struct usage_range *range)
{
    mem_free(range->bounds_ms);
    mem_free(range->sums);
    *range = (struct usage_range){ 0 };
}
