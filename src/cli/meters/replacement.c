/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/replacement.h"

#include "cli/meters/usage.h"
#include "cli/transfer/meter_commands.h"
#include "cli/transfer/row_writer.h"
#include "command/bucket_text.h"
#include "command/meter/calendar.h"
#include "command/meter/meters.h"
#include "os/clock.h"
#include "os/zone_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#define JOIN_HINT                                                                                                      \
    "if the file is one part of an export, join all parts with cat, and repeat the command with the result"
#define ROUNDS_MAX 50u
#define RETRY_MS 250u
#define ID_COMMANDS_MAX 5000u /* whose replies are outstanding */

struct difference {
    decimal old_sum, new_sum;
    uint64_t start_ms;
    uint32_t meter;
};

/* The range and the file */

/* The errors of a query advise rounding or whole days. That suits a report, but here a wider range would erase the
 * usage of the neighbouring month. */
static void report_range_error(const struct replacement *r, const char *prefix, const char *cause)
{
    output_error(r->out, "%s%s", prefix, cause);
    if (strstr(cause, "round the range") || strstr(cause, "whole days"))
        output_error(r->out, "--replace does not round, because it erases all usage in the range that the file lacks; "
                             "move --from and --to inward, or join the files of neighbouring months");
}

bool replacement_read_range(struct replacement *r)
{
    const struct option_flags *f = r->flags;
    const uint64_t now_ms = clock_wall_us() / 1000;
    char from[32], to[32], detail[METER_DETAIL_BYTES];
    struct usage_range range;
    if (!f->from == !f->month || (f->to && !f->from))
        return output_error(r->out, "--replace needs one range: --month, or --from with an optional --to");
    if (f->match && f->match[0] == '\0') return output_refuse(r->out, "--match", "", "a pattern such as 'usage:*'");
    snprintf(to, sizeof to, "%" PRIu64, now_ms - now_ms % MINUTE_MS);
    if (f->month && !usage_read_month(r->out, f->month, from, to)) return false;
    const struct range_words words = { .from = bytes_of_text(f->from ? f->from : from),
                                       .to = bytes_of_text(f->to ? f->to : to),
                                       .step = bytes_of_text("none"),
                                       .zone = bytes_of_text(f->zone ? f->zone : "UTC") };
    const enum err err = usage_range_init(&range, &words, now_ms, zone_file_read, detail);
    if (err != ERR_OK) {
        report_range_error(r, "", err == ERR_INVALID ? detail : err_text(err));
        return false;
    }
    r->from_ms = range.bounds_ms[0];
    r->to_ms = usage_range_end_ms(&range);
    usage_range_release(&range);
    return true;
}

bool replacement_add(struct replacement *r, const struct event_row *row)
{
    const uint64_t ms = (uint64_t)row->at_ms;
    const bool is_inside = ms >= r->from_ms && ms < r->to_ms;
    const uint64_t id_hash = meter_id_hash(row->id, ms);
    const struct summed_meter *m = is_inside && !row->is_repeat ? meter_sums_add(r->sums, row, SUM_IN_FILE, id_hash)
                                                                : meter_sums_find(r->sums, row->name);
    r->rows += is_inside;
    if (!is_inside && r->rows_outside++ == 0) r->first_line_outside = row->line;
    if (m && m->magnitude <= DECIMAL_MAX) return true;
    return output_error(r->out, "%.*s: %s", (int)row->name.len, (const char *)row->name.ptr,
                        m ? "the sum of its amounts does not fit a signed 64-bit integer" : err_text(ERR_NOMEM));
}

/* Reading the node. A step stops at a failure of the pipeline or at an incomplete sum, and resumes when it is called
 * again. */

static struct pipeline *node_of(const struct replacement *r)
{
    return &r->sums->sender->node;
}

/* False after a message. */
static bool retry_step(struct replacement *r, void (*step)(struct replacement *r))
{
    const struct pipeline *node = node_of(r);
    for (uint64_t since_ms = 0;;) {
        r->incomplete[0] = '\0';
        step(r);
        if (!node->failed && !r->incomplete[0]) return true;
        const char *cause = node->failed ? node->failure.text : r->incomplete;
        const bool is_first = since_ms == 0;
        if (is_first) since_ms = clock_ms();
        if (r->sums->is_refused || clock_ms() - since_ms >= r->sums->sender->failure_timeout_ms) {
            report_range_error(r, r->sums->is_refused ? "" : "giving up: ", cause);
            return false;
        }
        if (is_first) output_error(r->out, "%s; retrying", cause);
        uv_sleep(RETRY_MS);
        if (node->failed) (void)event_sender_reconnect(r->sums->sender); /* a failure shows in the next step */
    }
}

/* Makes the meters from this index on pending. */
static void select_meters(const struct replacement *r, uint32_t first)
{
    for (uint32_t i = first; i < r->sums->count; i++) {
        r->sums->items[i].from_ms = r->from_ms;
        r->sums->items[i].to_ms = r->to_ms;
        r->sums->items[i].is_pending = true;
    }
}

static void add_matching_meters(const struct replacement *r, struct bytes glob)
{
    const uint32_t known = r->sums->count;
    struct pipeline_scan scan = { node_of(r), "SCAN",
                                  .options = { bytes_of_text("TYPE"), bytes_of_text("meter"), bytes_of_text("COUNT"),
                                               bytes_of_text("10000"), bytes_of_text("MATCH"), glob } };
    for (const redisReply *names; (names = pipeline_scan_next(&scan));) {
        for (size_t i = 0; i < names->elements; i++)
            if (!meter_sums_find(r->sums, redis_reply_bytes(names->element[i])))
                pipeline_fail(node_of(r), "%s", err_text(ERR_NOMEM));
    }
    if (redis_reply_is_error(scan.reply, "")) meter_sums_reject(r->sums, glob, scan.reply);
    pipeline_scan_end(&scan);
    select_meters(r, known);
}

/* The dry run checks the permission to write. QUIPU.USAGE fetches the events of all members, so it precedes the
 * buckets. */
static void ask_meter(void *context, struct summed_meter *m)
{
    const struct replacement *r = context;
    meter_queue_dry_run(node_of(r), buffer_view(&m->name), bucket_at(RESOLUTION_DAY, r->from_ms));
    meter_sums_ask_usage(r->sums, m);
    meter_sums_ask_periods(r->sums, m);
}

static void take_meter(void *context, struct summed_meter *m)
{
    struct replacement *r = context;
    (void)meter_sums_take(r->sums, buffer_view(&m->name), REDIS_REPLY_INTEGER);
    redisReply *usage = pipeline_read_owned(node_of(r));
    if (usage && usage->type != REDIS_REPLY_ARRAY) meter_sums_reject(r->sums, buffer_view(&m->name), usage);
    const size_t known = r->differences.len;
    decimal old_sum = 0, new_sum = 0;
    if (r->round == 0) m->is_overwritten = false; /* an earlier read may have been incomplete */
    for (size_t i = 0, count = meter_sums_take_periods(r->sums, m); i < count; i++) {
        const struct period_sum *p = (const struct period_sum *)(void *)r->sums->periods.ptr + i;
        const struct difference d = { p->amounts[SUM_ON_NODE], p->amounts[SUM_IN_FILE], p->start_ms,
                                      (uint32_t)(m - r->sums->items) };
        if (d.old_sum != d.new_sum) buffer_bytes(&r->differences, bytes_of(&d, sizeof d));
        m->is_overwritten |= r->round == 0 && d.old_sum != 0 && d.old_sum != d.new_sum;
        old_sum += d.old_sum;
        new_sum += d.new_sum;
    }
    const redisReply *complete = redis_reply_field(usage, "complete"), *detail = redis_reply_field(usage, "detail");
    if (r->differences.failed) pipeline_fail(node_of(r), "%s", err_text(ERR_NOMEM));
    m->is_pending = node_of(r)->failed || complete->integer != 1 || !meter_sums_total_is(usage, old_sum);
    if (m->is_pending) {
        r->differences.len = known;
        snprintf(r->incomplete, sizeof r->incomplete, "the sums are not complete: %s",
                 detail->str ? detail->str : "another client is recording events in the range");
    } else if (r->round == 0) {
        m->old_sum = old_sum;
        m->new_sum = new_sum;
        m->has_differed = r->differences.len > known;
    }
    freeReplyObject(usage);
}

/* A node lists the meters of all members only after a complete query, so the last listing follows one. */
static void read_differences(struct replacement *r)
{
    for (uint32_t next = 0; next < r->sums->count && !r->incomplete[0] && !node_of(r)->failed;)
        if (meter_sums_exchange(r->sums, &next, ask_meter, take_meter, r) && next == r->sums->count &&
            r->flags->match && r->round == 0)
            add_matching_meters(r, bytes_of_text(r->flags->match));
}

/* Usage that the file lacks */

static void ask_absent(void *context, struct summed_meter *m)
{
    meter_sums_ask_local_total(((struct replacement *)context)->sums, m);
}

static void take_absent(void *context, struct summed_meter *m)
{
    struct replacement *r = context;
    if (!meter_sums_take_local_total(r->sums, 0) && r->absent++ == 0) r->first_absent = m;
}

static void count_absent(struct replacement *r)
{
    r->absent = 0;
    add_matching_meters(r, buffer_view(&r->template_glob));
    for (uint32_t next = 0; meter_sums_exchange(r->sums, &next, ask_absent, take_absent, r);) continue;
}

/* False after a message. */
static bool warn_of_absent(struct replacement *r)
{
    const struct buffer *glob = &r->template_glob;
    if (!name_template_put_glob(r->columns, &r->template_glob)) return true;
    if (glob->failed) pipeline_fail(node_of(r), "%s", err_text(ERR_NOMEM));
    if (!retry_step(r, count_absent)) return false;
    for (uint32_t i = 0; i < r->sums->count; i++) r->sums->items[i].is_pending = false;
    if (r->absent > 0)
        output_error(r->out,
                     "warning: meters that fit --name and have usage in the range, but are not in the file: %" PRIu32
                     ", such as %.*s; they keep their usage, unless you pass --match '%.*s'",
                     r->absent, (int)r->first_absent->name.len, (const char *)r->first_absent->name.ptr, (int)glob->len,
                     (const char *)glob->ptr);
    return true;
}

/* A meter does not know which file an amount came from, so a second part of an export looks like a correction of the
 * first. --source suggests parts even before any usage is lost. */
static void warn_of_other_parts(const struct replacement *r)
{
    uint32_t count = 0;
    for (const struct summed_meter *m = r->sums->items; m < r->sums->items + r->sums->count; m++)
        count += m->is_overwritten && m->minutes.len > 0; /* --match asks for the removal of the others */
    if (r->flags->source)
        output_error(r->out,
                     "warning: --replace replaces the usage from all sources, whatever --source is; " JOIN_HINT);
    else if (count > 0)
        output_error(r->out, "warning: the file replaces earlier usage of %" PRIu32 " meter%s; " JOIN_HINT, count,
                     output_plural(count));
}

/* Writing */

/* An id that was used with another amount is a duplicate, by invariant (2). */
static void conclude_difference(void *context, const struct event_row *row, enum event_outcome outcome)
{
    struct replacement *r = context;
    if (outcome != EVENT_REFUSED || r->has_refusal || strcmp(row->refusal, EVENT_ID_REUSED) == 0) return;
    output_error(r->out, "%.*s, at %s: %s", (int)row->name.len, (const char *)row->name.ptr,
                 calendar_format(row->at_ms, 0).text, row->refusal);
    r->has_refusal = true;
}

/* False after a message. */
static bool record_differences(struct replacement *r)
{
    const struct difference *d = (const void *)r->differences.ptr;
    for (size_t left = r->differences.len / sizeof *d; left > 0 && !r->has_refusal; left--, d++) {
        struct sum_text room;
        char id[128];
        const struct bytes old_sum = sum_format(d->old_sum, &room);
        size_t len = (size_t)snprintf(id, sizeof id, "replace:%" PRIu64 ":%.*s:", d->start_ms, (int)old_sum.len,
                                      (const char *)old_sum.ptr);
        const uint64_t hash = seen_hash(bytes_of(id, len), d->meter);
        const uint32_t attempt = seen_get(&r->attempts, hash).value + 1;
        seen_put(&r->attempts, hash, 0, attempt);
        len += (size_t)snprintf(id + len, sizeof id - len, "%" PRIu32, attempt);
        const struct event_row row = { .name = buffer_view(&r->sums->items[d->meter].name),
                                       .amount = sum_format(d->new_sum - d->old_sum, &room),
                                       .id = bytes_of(id, len),
                                       .at_ms = (int64_t)d->start_ms,
                                       .has_derived_id = true };
        r->sums->items[d->meter].is_pending = true;
        if (!event_sender_add(r->sums->sender, &row)) return false;
    }
    buffer_clear(&r->differences);
    return event_sender_flush(r->sums->sender) && !r->has_refusal;
}

/* Queues the ids of one minute from *at on, as far as they fit one command. */
static void ask_to_remember(struct pipeline *node, const struct summed_meter *m, size_t *at)
{
    const struct minute_sum *rows = (const void *)m->minutes.ptr;
    const struct bucket minute = { RESOLUTION_MINUTE, rows[*at].minute };
    struct stored_id ids[IMPORT_IDS_MAX];
    char text[IDS_TEXT_BYTES_MAX];
    size_t count = 0;
    while (count < IMPORT_IDS_MAX && *at < m->minutes.len / sizeof *rows && rows[*at].minute == minute.number)
        ids[count++] = (struct stored_id){ rows[(*at)++].id_hash, minute, false };
    pipeline_key_command(node, "QUIPU.ADDIDS", 3, buffer_view(&m->name));
    snprintf(text, sizeof text, IDS_PREFIX "%s", bucket_text_of(minute).text);
    pipeline_text(node, text);
    pipeline_bytes(node, ids_text_of(ids, count, text));
}

static void remember_ids(struct replacement *r)
{
    struct pipeline *node = node_of(r);
    size_t at = 0;
    for (uint32_t meter = r->remembered; meter < r->sums->count && !node->failed;) {
        uint32_t commands = 0;
        while (meter < r->sums->count && commands < ID_COMMANDS_MAX) {
            struct summed_meter *m = &r->sums->items[meter];
            if (at == 0) meter_sums_sort(&m->minutes);
            if (at < m->minutes.len / sizeof(struct minute_sum)) {
                ask_to_remember(node, m, &at);
                commands++;
            } else {
                meter++;
                at = 0;
            }
        }
        while (commands-- > 0)
            (void)meter_sums_take(r->sums, bytes_of_text("cannot store the ids"), REDIS_REPLY_INTEGER);
        if (!node->failed) r->remembered = meter;
    }
}

/* False after a message. */
static bool write_meters(struct replacement *r)
{
    r->sums->sender->conclude = conclude_difference;
    r->sums->sender->context = r;
    while (r->differences.len > 0 && r->round++ < ROUNDS_MAX)
        if (!record_differences(r) || !retry_step(r, read_differences)) return false;
    if (r->differences.len == 0) return retry_step(r, remember_ids);
    return output_error(
        r->out,
        "the sums still differ after %u attempts; stop other clients that record in the range, or delete the "
        "meters if they have been replaced back and forth that often",
        ROUNDS_MAX);
}

/* The result */

static int by_name(const void *a, const void *b)
{
    return bytes_compare(buffer_view(&((const struct summed_meter *)a)->name),
                         buffer_view(&((const struct summed_meter *)b)->name));
}

static void print_differences(const struct replacement *r)
{
    static const char *const members[] = { "old", "new", "difference" };
    struct buffer *json = r->out->json ? &r->out->text : NULL;
    struct sheet sheet = { .titles = { "NAME", "OLD", "NEW", "DIFFERENCE" } };
    uint32_t count = 0;
    qsort(r->sums->items, r->sums->count, sizeof *r->sums->items, by_name);
    if (json) buffer_printf(json, "{\"dry_run\":%s,\"meters\":[", r->flags->dry_run ? "true" : "false");
    for (const struct summed_meter *m = r->sums->items; m < r->sums->items + r->sums->count; m++) {
        const decimal sums[] = { m->old_sum, m->new_sum, m->new_sum - m->old_sum };
        if (!m->has_differed) continue;
        if (json) row_write_json_member(json, count > 0 ? ",{\"name" : "{\"name", buffer_view(&m->name));
        if (!json) sheet_cell(&sheet, buffer_view(&m->name), COLOUR_NONE);
        for (size_t i = 0; i < 3; i++) {
            struct sum_text room;
            const struct bytes sum = sum_format(sums[i], &room);
            if (json) buffer_printf(json, ",\"%s\":\"%.*s\"%s", members[i], (int)sum.len, sum.ptr, i == 2 ? "}" : "");
            if (!json) sheet_cell(&sheet, sum, COLOUR_NONE);
        }
        count++;
    }
    if (json) buffer_text(json, "]}\n");
    if (!json && count > 0) sheet_end(&sheet, r->out);
    output_error(r->out, "%" PRIu32 " meter%s %s from %s to %s", count, output_plural(count),
                 r->flags->dry_run ? "would change" : "changed", calendar_format((int64_t)r->from_ms, 0).text,
                 calendar_format((int64_t)r->to_ms, 0).text);
}

/* False after a message. */
static bool check_rows(const struct replacement *r)
{
    const struct time_text from = calendar_format((int64_t)r->from_ms, 0), to = calendar_format((int64_t)r->to_ms, 0);
    const bool has_ended = r->to_ms <= clock_wall_us() / 1000;
    if (!has_ended)
        output_error(r->out,
                     "the range does not end until %s, so its sums are unknown; for a month to date, pass --from DATE "
                     "without --to",
                     to.text);
    else if (r->rows == 0)
        output_error(r->out, "the file has no row from %s to %s; check the range and --tz", from.text, to.text);
    else if (r->rows_outside > 0)
        output_error(r->out, "warning: rows outside the range are not recorded: %" PRIu64 ", first in %s %" PRIu64,
                     r->rows_outside, table_unit(r->sums->sender->report->table->has_items), r->first_line_outside);
    return has_ended && r->rows > 0;
}

bool replacement_run(struct replacement *r)
{
    select_meters(r, 0);
    if (!check_rows(r) || !retry_step(r, read_differences) || !warn_of_absent(r))
        return output_error(r->out, "nothing was recorded");
    warn_of_other_parts(r);
    if (!r->flags->dry_run && !write_meters(r))
        return output_error(r->out, "the meters may be partly replaced; run the same command again");
    print_differences(r);
    return true;
}

void replacement_release(struct replacement *r)
{
    buffer_release(&r->differences);
    buffer_release(&r->template_glob);
    seen_release(&r->attempts);
}
