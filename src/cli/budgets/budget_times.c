/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_times.h"

#include "cli/table/values.h"
#include "command/meter/usage_range.h"
#include "os/zone_file.h"

#include <stdio.h>

#define SECONDS_DIGITS 10
#define WEEK_MS (7 * (int64_t)DAY_MS)

struct row_time {
    bool exists;
    struct cell_time parsed;
};

struct timed_row {
    struct budget_times *b;
    struct table *t;
    struct import_values *values;
    struct row_time start, period_start, period_end;
    struct allowance plan; /* its period and start */
};

static void load_zone(struct budget_times *b, struct bytes name)
{
    char detail[METER_DETAIL_BYTES];
    if (name.len == 0) name = bytes_of_text("UTC");
    if (bytes_equal(name, bytes_of_text(b->zone_name))) return;
    snprintf(b->zone_name, sizeof b->zone_name, "%.*s", (int)name.len, (const char *)name.ptr);
    buffer_clear(&b->zone_file);
    b->knows_zone = time_zone_load(name, zone_file_read, &b->zone_file, &b->zone, detail) == ERR_OK;
    if (!b->knows_zone) b->zone = (struct time_zone){ 0 };
}

static struct bytes cell_of(const struct timed_row *r, enum budget_column column)
{
    return text_trim(values_without_guard(r->t, r->t->cells[column]));
}

/* A node takes the first of two equal local times, so a local time is never ambiguous here. */
static bool read_time(const struct timed_row *r, enum budget_column column, struct row_time *ret_time)
{
    static const struct time_zone utc;
    const struct bytes cell = cell_of(r, column);
    struct time_rules rules = values_time_rules(r->t, column);
    struct cell_time *time = &ret_time->parsed;
    if (cell.len == 0) return true;
    if (!rules.title.exists) rules.zone = &utc;
    const char *reason = cell_time_parse(cell, &rules, time);
    if (reason && cell.len > SECONDS_DIGITS && bytes_to_int64(cell, &time->ms) == ERR_OK && time->ms > 0 &&
        time->ms < YEAR_10000_MS)
        reason = NULL; /* milliseconds, as a node takes them */
    if (reason && strstr(reason, "--tz"))
        reason = "has a zone abbreviation; write an offset, or remove it and fill in the column tz";
    if (reason) return table_reject(r->t, budget_columns[column].name, cell, "%s", reason);
    if (time->is_local) {
        load_zone(r->b, r->values->items[BUDGET_COLUMN_ZONE]);
        time->ms = time_zone_to_utc_ms(&r->b->zone, time->written_ms);
    }
    ret_time->exists = true;
    return true;
}

/* A local time stays one, since only the node needs to know the zone. */
static struct bytes format_time(struct cell_time time, struct time_text *room)
{
    *room = calendar_format(time.is_local ? time.written_ms : time.ms, 0);
    const size_t local_len = time.written_ms % (int64_t)DAY_MS == 0 ? strlen("2030-01-31") : strlen(room->text) - 1;
    if (time.is_local) room->text[local_len] = '\0';
    return bytes_of_text(room->text);
}

/* A node stores the start as it is written, so what it reads in the same way is not rewritten. */
static bool read_start(struct timed_row *r)
{
    const struct bytes cell = cell_of(r, BUDGET_COLUMN_START);
    struct bytes *value = &r->values->items[BUDGET_COLUMN_START];
    struct parsed_time by_node;
    *value = bytes_equal_folded(cell, "renewal") ? bytes_of_text("renewal") : cell;
    if (cell.len == 0 || value->ptr != cell.ptr) return true;
    if (!read_time(r, BUDGET_COLUMN_START, &r->start)) return false;
    const struct cell_time time = r->start.parsed;
    const bool is_same = bytes_find(cell, " ") == cell.len && calendar_parse(cell, &by_node) &&
                         by_node.is_local == time.is_local && by_node.ms == (time.is_local ? time.written_ms : time.ms);
    if (!is_same) *value = format_time(time, &r->b->start);
    return true;
}

static bool read_expiry(const struct timed_row *r)
{
    struct row_time time = { 0 };
    if (!read_time(r, BUDGET_COLUMN_EXPIRES_AT, &time)) return false;
    if (time.parsed.is_local && !r->b->knows_zone)
        return table_fail(r->t, "tz is not in this machine's tzdata; correct it, or give expires_at an offset");
    if (time.exists && time.parsed.ms <= r->b->now_ms)
        table_warn(r->t, WARN_EXPIRED, "expires_at", cell_of(r, BUDGET_COLUMN_EXPIRES_AT),
                   "has passed, so that credit is not available");
    time.parsed.is_local = false;
    if (time.exists) r->values->items[BUDGET_COLUMN_EXPIRES_AT] = format_time(time.parsed, &r->b->expires_at);
    return true;
}

/* The cycle */

/* The same day and time, a whole number of periods earlier, and no later than `limit_ms`. */
static struct cell_time earlier_renewal(const struct timed_row *r, struct cell_time time, int64_t limit_ms)
{
    const int64_t day_ms = (int64_t)DAY_MS, local_ms = time_zone_to_local_ms(&r->b->zone, time.ms);
    const int64_t ahead_ms = time.ms > limit_ms ? time.ms - limit_ms : 0;
    const int months = r->plan.period == PERIOD_YEAR ? 12 : r->plan.period == PERIOD_QUARTER ? 3 : 1;
    const struct date_parts date = calendar_date(local_ms / day_ms);
    const int64_t longest_ms = r->plan.period < PERIOD_MONTH ? WEEK_MS : months * 31 * day_ms;
    for (int64_t steps = greater(1, (uint64_t)(ahead_ms / longest_ms)) & INT64_MAX;; steps++) {
        time.written_ms = local_ms - steps * WEEK_MS;
        if (r->plan.period >= PERIOD_MONTH) {
            const int month = 12 * date.year + date.month - 1 - (int)steps * months;
            const int64_t days = calendar_days((struct date_parts){ month / 12, month % 12 + 1, date.day });
            if (days > 0 && calendar_date(days).day != date.day) continue;
            time.written_ms = days * day_ms + local_ms % day_ms;
        }
        if (time.written_ms < day_ms) time.written_ms = day_ms; /* the node refuses it */
        time.ms = time_zone_to_utc_ms(&r->b->zone, time.written_ms);
        if (time.ms <= limit_ms || time.written_ms == day_ms) return time;
    }
}

/* A date may lack the time of day, an end may be inclusive, and a provider may ignore daylight saving time. */
static int64_t tolerance_ms(const struct timed_row *r)
{
    return (int64_t)(r->plan.period == PERIOD_HOUR  ? 5 * MINUTE_MS
                     : r->plan.period == PERIOD_DAY ? 2 * HOUR_MS
                                                    : 26 * HOUR_MS);
}

/* The plan's renewal near this time, or 0. */
static int64_t renewal_near(const struct timed_row *r, int64_t ms, int64_t within_ms)
{
    const int64_t renewal_ms = allowance_period_start_ms(&r->plan, &r->b->zone, ms + within_ms);
    return renewal_ms >= ms - within_ms ? renewal_ms : 0;
}

/* Whether the row's period is one of the cycle with this start, which then stays in r->plan. */
static bool fits_cycle(struct timed_row *r, struct bytes start, int64_t within_ms)
{
    snprintf(r->plan.start, sizeof r->plan.start, "%.*s", (int)start.len, (const char *)start.ptr);
    if (start.len > 0 && !calendar_parse(bytes_of_text(r->plan.start), &(struct parsed_time){ 0 })) return false;
    const bool begins_trial = r->start.exists && r->period_start.parsed.ms < r->start.parsed.ms;
    const int64_t from_ms = renewal_near(r, r->period_start.parsed.ms, within_ms);
    const int64_t to_ms = renewal_near(r, r->period_end.parsed.ms, within_ms);
    if (r->period_end.exists && to_ms == 0) return false;
    if (!r->period_start.exists || begins_trial) return true;
    return from_ms > 0 &&
           (!r->period_end.exists || allowance_period_start_ms(&r->plan, &r->b->zone, to_ms - 1) == from_ms);
}

/* Rule (1). A short month ends the period early, so a cycle of the 31st may show only in period_end. */
static bool derive_start(struct timed_row *r)
{
    struct budget_times *b = r->b;
    struct bytes *start = r->period_start.exists ? &r->values->items[BUDGET_COLUMN_START] : &r->values->first_start;
    if (fits_cycle(r, bytes_of_text(""), 1000)) return true;
    struct bytes text = r->period_start.exists ? format_time(r->period_start.parsed, &b->first_start) : bytes_of("", 0);
    if (text.len == 0 || !fits_cycle(r, text, tolerance_ms(r))) {
        const int64_t limit_ms = r->period_start.exists ? r->period_start.parsed.ms : b->now_ms;
        text = format_time(earlier_renewal(r, r->period_end.parsed, limit_ms), &b->first_start);
        if (!r->period_end.exists || !fits_cycle(r, text, tolerance_ms(r)))
            return table_fail(r->t,
                              "period_start and period_end are not one %s apart; correct them, or for a trial, "
                              "give its end as start",
                              budget_period_names[r->plan.period]);
    }
    *start = text;
    return true;
}

/* Rules (1) to (3). */
static bool read_cycle(struct timed_row *r)
{
    const int64_t now_ms = r->b->now_ms;
    const bool has_period = r->period_start.exists || r->period_end.exists;
    const bool is_ahead = r->start.exists && r->start.parsed.ms > now_ms;
    const bool has_begun = has_period && r->period_start.parsed.ms <= now_ms;
    if (!has_begun && (is_ahead || (!r->start.exists && has_period)))
        return table_fail(r->t,
                          "%s is in the future, so the budget would have no allowance until then; for a trial, give "
                          "the current period in period_start and period_end, and for a later customer, use "
                          "quipu budget set",
                          is_ahead ? "start" : "period_start");
    if (!has_period) return true;
    load_zone(r->b, r->values->items[BUDGET_COLUMN_ZONE]);
    if (!r->start.exists) return derive_start(r);
    struct bytes start = r->values->items[BUDGET_COLUMN_START];
    if (is_ahead)
        start = r->values->first_start = format_time(earlier_renewal(r, r->start.parsed, now_ms), &r->b->first_start);
    if (!fits_cycle(r, start, tolerance_ms(r)))
        return table_fail(r->t,
                          "start gives other renewals than period_start or period_end; correct or empty one of them");
    if (is_ahead && allowance_period_start_ms(&r->plan, &r->b->zone, r->start.parsed.ms - tolerance_ms(r)) > now_ms)
        table_warn(r->t, WARN_LONG_TRIAL, "start", cell_of(r, BUDGET_COLUMN_START),
                   "is more than one period ahead, so the allowance also renews during the trial");
    return true;
}

/* Rule (4). */
static bool has_period_ended(const struct timed_row *r, bool has_cycle)
{
    const int64_t now_ms = r->b->now_ms, end_ms = r->period_end.parsed.ms, start_ms = r->period_start.parsed.ms;
    if (r->period_end.exists) return (has_cycle ? renewal_near(r, end_ms, tolerance_ms(r)) : end_ms) <= now_ms;
    const bool is_in_trial = r->start.exists && r->start.parsed.ms > now_ms;
    return has_cycle && r->period_start.exists && !is_in_trial &&
           allowance_period_start_ms(&r->plan, &r->b->zone, now_ms) > start_ms + tolerance_ms(r);
}

bool budget_times_read(struct budget_times *b, struct table *t, struct import_values *values)
{
    struct timed_row r = { b, t, values, .plan.period = budget_period_find(values->items[BUDGET_COLUMN_PERIOD]) };
    if (!read_start(&r) || !read_expiry(&r)) return false;
    const bool is_renewal = !r.start.exists && values->items[BUDGET_COLUMN_START].len > 0;
    const bool has_cycle = !t->is_exported && !is_renewal && r.plan.period != PERIOD_NONE;
    if (read_time(&r, BUDGET_COLUMN_PERIOD_START, &r.period_start) &&
        read_time(&r, BUDGET_COLUMN_PERIOD_END, &r.period_end) && (!has_cycle || read_cycle(&r))) {
        if (has_period_ended(&r, has_cycle)) values->items[BUDGET_COLUMN_PERIOD_SPENT] = bytes_of("", 0);
        return true;
    }
    /* A row without period_start may be an edited list that lacks some columns, or may schedule a plan. */
    if (!t->is_exported && t->cells[BUDGET_COLUMN_PERIOD_START].len > 0) return false;
    memcpy(b->obstacle, t->error, sizeof b->obstacle);
    t->error[0] = '\0';
    values->obstacle = bytes_of_text(b->obstacle);
    return true;
}

void budget_times_release(struct budget_times *b)
{
    buffer_release(&b->zone_file);
}
