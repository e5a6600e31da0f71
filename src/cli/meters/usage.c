/* SPDX-License-Identifier: Apache-2.0 */
/* usage: a report of the meters that match a pattern. Nothing is printed before all of it has been read. */
#include "cli/dispatch.h"

#include "cli/ask.h"
#include "cli/meters/report.h"
#include "cli/meters/usage.h"
#include "cli/shard_set.h"
#include "command/meter/calendar.h"
#include "command/meter/usage_range.h"
#include "config/spelling.h"
#include "os/clock.h"
#include "os/zone_file.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#define RETRY_MS 250
#define LAST_BY_MINUTES_BELOW_MS (2 * HOUR_MS) /* within the default retention of minutes */
#define LAST_BY_HOURS_MS_MAX (60 * DAY_MS)     /* within the default retention of hours */

struct usage_command {
    const struct options *o;
    const struct option_flags *flags;
    struct output *out;
    const char *pattern, *from, *to; /* the last two as given or derived, or NULL */
    char from_text[32], to_text[32];
    int64_t timeout_ms, began_ms;
    bool has_fixed_end;   /* by --to or --month, and not at the present */
    int64_t last_days_ms; /* the length of --last, if it is in days of the time zone; otherwise 0 */
    struct client_link link;
    struct buffer rows; /* the meters of the last page */
    struct report report;
    int64_t from_ms, to_ms;                   /* as the node has read them */
    char incomplete[METER_DETAIL_BYTES + 24]; /* the reason; empty if the report is complete */
    struct buffer unreachable;                /* the reason, if whole shards are missing */
};

/* Arguments. These return false after a message. */

bool usage_read_month(const struct output *out, const char *month, char ret_from[32], char ret_to[32])
{
    struct parsed_time first;
    if (snprintf(ret_from, 32, "%s-01", month) != 10 || !calendar_parse(bytes_of_text(ret_from), &first))
        return output_refuse(out, "--month", month, "YYYY-MM");
    const struct date_parts date = calendar_date(first.ms / (int64_t)DAY_MS);
    snprintf(ret_to, 32, "%04d-%02d-01", date.year + date.month / 12, date.month % 12 + 1);
    return true;
}

/* The range includes the present period, unless it has to be complete. */
static bool read_last(struct usage_command *u)
{
    const uint64_t now_ms = clock_wall_us() / 1000;
    int64_t length_ms;
    if (spelling_duration(bytes_of_text(u->flags->last), &length_ms) != ERR_OK || length_ms < (int64_t)MINUTE_MS ||
        (uint64_t)length_ms > now_ms - 2 * DAY_MS)
        return output_refuse(u->out, "--last", u->flags->last, "a duration of at least a minute, such as 24h or 7d");
    const bool is_fine =
        (uint64_t)length_ms < LAST_BY_MINUTES_BELOW_MS || (u->flags->by && strcmp(u->flags->by, "minute") == 0);
    const bool is_coarse = (uint64_t)length_ms > LAST_BY_HOURS_MS_MAX;
    if (!is_fine && u->flags->by && strcmp(u->flags->by, "day") == 0) u->last_days_ms = length_ms;
    const enum resolution unit = is_fine ? RESOLUTION_MINUTE : is_coarse ? RESOLUTION_DAY : RESOLUTION_HOUR;
    const struct bucket present = bucket_at(unit, now_ms);
    const uint64_t from_ms = bucket_start_ms(
        bucket_at(unit, (u->flags->complete ? bucket_start_ms(present) : now_ms) - (uint64_t)length_ms));
    snprintf(u->from_text, sizeof u->from_text, "%" PRIu64, from_ms);
    snprintf(u->to_text, sizeof u->to_text, "%" PRIu64,
             u->flags->complete ? bucket_start_ms(present) : bucket_end_ms(present));
    return true;
}

static void write_date(char *text, size_t cap, int64_t local_ms)
{
    const struct date_parts date = calendar_date(local_ms / (int64_t)DAY_MS);
    snprintf(text, cap, "%04d-%02d-%02d", date.year, date.month, date.day);
}

/* Replaces the range with dates, which the node reads in the time zone. local_ms is the present there. */
static void widen_last_to_days(struct usage_command *u, int64_t local_ms)
{
    const int64_t day_ms = (int64_t)DAY_MS;
    const int64_t today_ms = local_ms - local_ms % day_ms;
    write_date(u->from_text, sizeof u->from_text, (u->flags->complete ? today_ms : local_ms) - u->last_days_ms);
    write_date(u->to_text, sizeof u->to_text, u->flags->complete ? today_ms : today_ms + day_ms);
}

static bool read_range(struct usage_command *u)
{
    struct parsed_time time;
    if (!!u->from + !!u->flags->month + !!u->flags->last != 1 || (u->to && !u->from))
        return output_error(u->out, "give one range: --from with an optional --to, --month or --last");
    if (u->from && !calendar_parse(bytes_of_text(u->from), &time))
        return output_refuse(u->out, "--from", u->from, TIME_ALLOWED);
    if (u->to && !calendar_parse(bytes_of_text(u->to), &time))
        return output_refuse(u->out, "--to", u->to, TIME_ALLOWED);
    if (u->from) return true;
    u->from = u->from_text;
    u->to = u->to_text;
    return u->flags->month ? usage_read_month(u->out, u->flags->month, u->from_text, u->to_text) : read_last(u);
}

static bool read_layout(struct usage_command *u)
{
    enum usage_step step = 0;
    while (u->flags->by && step < STEP_NONE && strcmp(u->flags->by, usage_step_name(step)) != 0) step++;
    if (step == STEP_NONE) return output_refuse(u->out, "--by", u->flags->by, "minute, hour, day, month");
    u->report.has_periods = u->flags->by != NULL;
    return report_read_format(u->out, u->flags->format, &u->report.format);
}

static bool read_arguments(struct usage_command *u)
{
    if (u->o->words_count > 1)
        return output_error(u->out, "too many arguments; quote a pattern so that the shell leaves it alone");
    if (u->o->words_count == 1) u->pattern = u->o->words[0];
    u->from = u->flags->from;
    u->to = u->flags->to;
    u->has_fixed_end = u->flags->to || u->flags->month;
    u->began_ms = (int64_t)(clock_wall_us() / 1000);
    if (u->flags->complete && u->flags->partial) return output_error(u->out, "give either --complete or --partial");
    if (!read_range(u) || !read_layout(u)) return false;
    if (u->pattern[0] == '\0') return output_refuse(u->out, "GLOB", "", "a name or a pattern such as 'usage:*'");
    if (u->flags->round && strcmp(u->flags->round, "hour") != 0 && strcmp(u->flags->round, "minute") != 0)
        return output_refuse(u->out, "--round", u->flags->round, "hour, minute");
    if (u->flags->timeout && spelling_duration(bytes_of_text(u->flags->timeout), &u->timeout_ms) != ERR_OK)
        return output_refuse(u->out, "--timeout", u->flags->timeout, "a duration such as 30s or 5m");
    return true;
}

/* Reading the report */

/* The page's meters go to u->rows instead. NULL after a message. */
static json_t *ask_page(struct usage_command *u, const struct options *o, const char *cursor)
{
    struct buffer path = { 0 };
    buffer_text(&path, "/v1/meters?limit=1000");
    ask_parameter(&path, "match", u->pattern);
    ask_parameter(&path, "from", u->from);
    ask_parameter(&path, "to", u->to);
    ask_parameter(&path, "step", u->flags->by);
    ask_parameter(&path, "tz", u->flags->zone);
    ask_parameter(&path, "round", u->flags->round);
    ask_parameter(&path, "cursor", cursor);
    buffer_clear(&u->rows);
    const struct question q = {
        .db = o->db, .path = ask_path(&path), .rows_member = "meters", .rows = &u->rows, .link = &u->link
    };
    json_t *page = ask(o, u->out, &q);
    buffer_release(&path);
    return page;
}

/* The end defaults to the present, and must be the same for every page. A rounded end may precede --from, so this takes
 * the last time that is rounded to it. */
static void fix_end(struct usage_command *u)
{
    const uint64_t unit_ms = !u->flags->round ? 1 : strcmp(u->flags->round, "hour") == 0 ? HOUR_MS : MINUTE_MS;
    snprintf(u->to_text, sizeof u->to_text, "%" PRIu64, (uint64_t)u->to_ms + unit_ms - 1);
    u->to = u->to_text;
}

/* False after a message. */
static bool take_page(struct usage_command *u, const struct options *o, const json_t *page, const char *cursor)
{
    const char *next = ask_text(page, "cursor"), *detail = ask_text(page, "detail");
    const bool is_complete = json_is_true(json_object_get(page, "complete"));
    const bool repeats = next && cursor && strcmp(next, cursor) == 0;
    const bool has_range = ask_integer(page, "from", &u->from_ms) && ask_integer(page, "to", &u->to_ms) &&
                           (uint64_t)u->from_ms <= METER_TIME_MAX && (uint64_t)u->to_ms <= METER_TIME_MAX;
    const bool is_valid = !repeats && has_range && json_is_array(json_object_get(page, "meters"));
    const enum err err = !is_valid        ? ERR_INVALID
                         : u->rows.failed ? ERR_NOMEM
                                          : report_add(&u->report, buffer_view(&u->rows));
    if (err == ERR_NOMEM) output_error(u->out, "%s", err_text(err));
    if (err == ERR_INVALID) (void)ask_report_unexpected(u->out, &o->node);
    if (!is_complete)
        snprintf(u->incomplete, sizeof u->incomplete, "%s%s%s",
                 detail && detail[0] ? detail : "the node gives no reason", o->shard ? ", in shard " : "",
                 o->shard ? o->shard->range : "");
    if (err == ERR_OK && !u->to) fix_end(u);
    return err == ERR_OK;
}

/* Whether only final sums will do. Requires the range as the node has read it. */
static bool must_be_complete(const struct usage_command *u)
{
    const bool has_ended = u->has_fixed_end && u->to_ms <= u->began_ms;
    return u->flags->complete || (has_ended && !u->flags->partial);
}

static bool is_hopeless(const struct usage_command *u)
{
    return u->incomplete[0] && must_be_complete(u);
}

/* It stops at the first incomplete page of sums that must be final. False after a message. */
static bool read_pages(struct usage_command *u, const struct options *o)
{
    json_t *page = NULL;
    bool is_read;
    do {
        json_t *next = ask_page(u, o, ask_text(page, "cursor"));
        is_read = next && take_page(u, o, next, ask_text(page, "cursor"));
        json_decref(page);
        page = next;
    } while (is_read && ask_text(page, "cursor") && !is_hopeless(u));
    json_decref(page);
    client_link_close(&u->link);
    return is_read;
}

/* False after a message. */
static bool read_report(struct usage_command *u)
{
    report_release(&u->report);
    buffer_clear(&u->unreachable);
    u->incomplete[0] = '\0';
    for (size_t i = 0; i < shard_count(u->o) && !is_hopeless(u); i++) {
        struct options shard;
        struct failure failure;
        if (!shard_select(u->o, i, &shard, &failure)) {
            buffer_printf(&u->unreachable, "%s%s", u->unreachable.len > 0 ? "; " : "", failure.text);
            snprintf(u->incomplete, sizeof u->incomplete, "a shard is missing");
        } else if (!read_pages(u, &shard)) {
            return false;
        }
    }
    return true;
}

static struct time_text local_time(const struct usage_command *u, int64_t ms)
{
    return calendar_format(ms, time_zone_offset_s(u->report.zone, ms));
}

/* False after a message. It does not wait for a range that ends after the timeout. */
static bool await_report(struct usage_command *u)
{
    const uint64_t deadline_ms = clock_ms() + (uint64_t)u->timeout_ms;
    while (read_report(u)) {
        const int64_t left_ms = (int64_t)(deadline_ms - clock_ms()),
                      ends_in_ms = u->to_ms - (int64_t)(clock_wall_us() / 1000);
        output_progress(NULL);
        if (!u->incomplete[0]) return true;
        if (!must_be_complete(u) && ends_in_ms > 0 && u->unreachable.len == 0) {
            if (!u->flags->last) /* --last includes the present on purpose */
                output_error(u->out, "warning: the range has not ended, so its sums can grow until %s",
                             local_time(u, u->to_ms).text);
            return true;
        }
        if (!must_be_complete(u) || left_ms <= 0 || ends_in_ms > left_ms) {
            const struct bytes why =
                u->unreachable.len > 0 ? buffer_view(&u->unreachable) : bytes_of_text(u->incomplete);
            output_error(u->out, "not complete: %.*s%s", (int)why.len, (const char *)why.ptr,
                         must_be_complete(u) && !u->flags->complete ? "; to print the sums anyway, pass --partial"
                                                                    : "");
            return !must_be_complete(u);
        }
        output_progress("waiting until the usage is complete");
        (void)poll(NULL, 0, RETRY_MS);
    }
    return false;
}

/* For a zone that only the node has: asks it when today's date in UTC begins and ends there. False after a message. */
static bool ask_local_time(struct usage_command *u, int64_t now_ms, int64_t *ret_local_ms)
{
    const int64_t day_ms = (int64_t)DAY_MS, date_ms = now_ms - now_ms % day_ms;
    int64_t from_ms = 0, to_ms = 0;
    write_date(u->from_text, sizeof u->from_text, date_ms);
    write_date(u->to_text, sizeof u->to_text, date_ms + day_ms);
    json_t *page = ask_page(u, u->o, NULL);
    const bool ok = ask_integer(page, "from", &from_ms) && ask_integer(page, "to", &to_ms) &&
                    from_ms > date_ms - day_ms && from_ms < to_ms && to_ms < date_ms + 2 * day_ms;
    if (page && !ok) (void)ask_report_unexpected(u->out, &u->o->node);
    json_decref(page);
    if (!ok) return false;
    const int64_t since_ms = now_ms >= to_ms ? day_ms + now_ms - to_ms : now_ms - from_ms;
    *ret_local_ms = date_ms + (now_ms < to_ms && since_ms >= day_ms ? day_ms - 1 : since_ms); /* a day of 25 hours */
    return true;
}

/* False after a message. */
static bool resolve_range(struct usage_command *u, bool has_zone)
{
    const int64_t now_ms = (int64_t)(clock_wall_us() / 1000);
    int64_t local_ms = now_ms + 1000 * (int64_t)time_zone_offset_s(u->report.zone, now_ms);
    if (u->last_days_ms == 0) return true;
    if (!has_zone && !ask_local_time(u, now_ms, &local_ms)) return false;
    widen_last_to_days(u, local_ms);
    return true;
}

int subcommand_usage(const struct options *o, struct output *out)
{
    struct time_zone zone = { 0 };
    struct usage_command u = {
        .o = o, .flags = &o->flags, .out = out, .pattern = "*", .timeout_ms = 60000, .report.zone = &zone
    };
    if (!read_arguments(&u)) return EXIT_USAGE;
    struct buffer file = { 0 };
    char detail[METER_DETAIL_BYTES];
    /* The node decides whether the zone exists. */
    const bool has_zone =
        !o->flags.zone || time_zone_load(bytes_of_text(o->flags.zone), zone_file_read, &file, &zone, detail) == ERR_OK;
    if (!has_zone) zone = (struct time_zone){ 0 };
    const bool is_done = ask_shards(o, out, 0) && resolve_range(&u, has_zone) && await_report(&u) &&
                         report_print(&u.report, !u.incomplete[0], out);
    if (is_done && o->flags.round)
        output_error(out, "range used: %s to %s", local_time(&u, u.from_ms).text, local_time(&u, u.to_ms).text);
    if (is_done && !has_zone && o->flags.by)
        output_error(out,
                     "warning: this machine lacks the time zone %s, so the starts of its periods are shown in UTC; "
                     "install tzdata",
                     o->flags.zone);
    if (is_done && u.report.meters.len == 0 && u.unreachable.len == 0)
        output_error(out, "no meter matches; a pattern must match the whole name, as in 'usage:*'");
    const bool has_all_shards = u.unreachable.len == 0;
    report_release(&u.report);
    client_link_close(&u.link);
    buffer_release(&u.rows);
    buffer_release(&u.unreachable);
    buffer_release(&file);
    return is_done && has_all_shards ? EXIT_OK : EXIT_FAILED;
}
