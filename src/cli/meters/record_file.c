/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/record_file.h"

#include "cli/meters/overlap_warning.h"
#include "cli/meters/replacement.h"
#include "cli/table/table_file.h"
#include "command/meter/meters.h"
#include "config/spelling.h"
#include "os/clock.h"
#include "os/entropy.h"

#include <inttypes.h>
#include <poll.h>

#define HOLD_MS_MAX 250 /* for rows from a slow pipe */
#define FAILURE_TIMEOUT_MS 60000
#define ROOM_TIMEOUT_MS (ID_WINDOW_MS_DEFAULT * 3 / 2)

struct recording {
    const struct option_flags *arguments;
    struct output *out;
    struct table_file file;
    uint64_t flushed_ms;
    struct decimal_text amount;
    struct event_reader reader;
    struct event_sender sender;
    struct event_report report;
    struct meter_sums sums;
    struct replacement replacement;
};

/* Options. These return false after a message. */

static bool read_time_option(const struct recording *r, const char *option, const char *text, int64_t *ret_ms)
{
    struct cell_time time = { 0 };
    const char *reason = text ? cell_time_parse(bytes_of_text(text), &r->file.options.times, &time) : NULL;
    if (reason) output_error(r->out, "%s: \"%s\" %s", option, text, reason);
    *ret_ms = time.ms;
    return !reason;
}

static bool read_time_options(struct recording *r)
{
    const struct option_flags *a = r->arguments;
    int64_t at_ms;
    if (a->at) r->reader.default_time = bytes_of_text(a->at);
    if (!read_time_option(r, "--at", a->at, &at_ms)) return false;
    return a->replace ? replacement_read_range(&r->replacement)
                      : read_time_option(r, "--from", a->from, &r->reader.from_ms);
}

static bool read_column_options(struct recording *r)
{
    const struct option_flags *a = r->arguments;
    event_columns_init(&r->reader.columns, a->amount_column, a->time_column, a->id_column);
    const char *allowed = a->name ? name_template_parse(bytes_of_text(a->name), &r->reader.columns) : NULL;
    return !allowed || output_refuse(r->out, "--name", a->name, allowed);
}

static bool read_amount_options(struct recording *r)
{
    const struct option_flags *a = r->arguments;
    decimal amount;
    if (!a->amount) return true;
    if (decimal_parse(bytes_of_text(a->amount), &amount) != ERR_OK)
        return output_refuse(r->out, "--amount", a->amount, AMOUNT_ALLOWED);
    r->reader.default_amount = decimal_format(amount, &r->amount);
    return true;
}

static bool read_options(struct recording *r)
{
    const struct option_flags *a = r->arguments;
    int64_t timeout_ms = 0;
    if (!table_file_init(&r->file, a, r->out)) return false;
    r->reader.table.options = r->file.options;
    if (a->source && (a->source[0] == '\0' || strlen(a->source) > EVENT_SOURCE_BYTES_MAX))
        return output_refuse(r->out, "--source", a->source, "1 to 128 bytes");
    if (a->source) r->reader.source = bytes_of_text(a->source);
    if (a->timeout && spelling_duration(bytes_of_text(a->timeout), &timeout_ms) != ERR_OK)
        return output_refuse(r->out, "--timeout", a->timeout, "a duration such as 30s or 5m");
    r->sender.failure_timeout_ms = a->timeout ? (uint64_t)timeout_ms : FAILURE_TIMEOUT_MS;
    r->sender.room_timeout_ms = a->timeout ? (uint64_t)timeout_ms : ROOM_TIMEOUT_MS;
    return read_time_options(r) && read_amount_options(r) && read_column_options(r);
}

/* Reading */

static bool take_row(void *context, const struct event_row *row)
{
    struct recording *r = context;
    if (!r->arguments->replace) return event_sender_add(&r->sender, row);
    event_report_add(&r->report, row->line, row->refusal ? EVENT_REFUSED : EVENT_RECORDED, row->at_ms, row->refusal);
    return row->refusal || replacement_add(&r->replacement, row);
}

/* Rows of earlier days share no period with those that are recorded. */
static void omit_row(void *context, const struct event_row *row)
{
    struct recording *r = context;
    const uint64_t ms = (uint64_t)row->at_ms;
    if (!r->arguments->replace && ms / DAY_MS >= (uint64_t)r->reader.from_ms / DAY_MS)
        meter_sums_add(&r->sums, row, SUM_OMITTED, 0);
    if (r->arguments->replace && ms >= r->replacement.from_ms && ms < r->replacement.to_ms)
        event_report_add(&r->report, row->line, EVENT_REFUSED, 0,
                         "--skip omits this event, so --replace would remove its amount; delete the row instead");
}

static void conclude_row(void *context, const struct event_row *row, enum event_outcome outcome)
{
    struct recording *r = context;
    event_report_add(&r->report, row->line, outcome, row->at_ms, row->refusal);
    if (outcome == EVENT_REFUSED || row->is_repeat || r->report.is_dry_run) return;
    const bool is_added = outcome == EVENT_RECORDED && row->has_derived_id;
    struct summed_meter *m = meter_sums_add(&r->sums, row, is_added ? SUM_ADDED : SUM_IN_FILE, 0);
    if (m) m->is_pending |= is_added;
}

/* Rows do not wait long for a full batch, since a pipe may deliver the next ones much later. */
static bool await_input(void *context)
{
    struct recording *r = context;
    struct pollfd input = { .fd = r->file.fd, .events = POLLIN };
    const uint64_t held_ms = clock_ms() - r->flushed_ms;
    if (poll(&input, 1, held_ms < HOLD_MS_MAX ? (int)(HOLD_MS_MAX - held_ms) : 0) > 0) return true;
    const bool ok = event_sender_flush(&r->sender);
    r->flushed_ms = clock_ms();
    return ok;
}

struct time_check {
    struct event_reader reader;
    bool is_refused;
};

/* Goes on only while the rows have both a date and a time. */
static bool check_row(void *context, const struct event_row *row)
{
    struct time_check *c = context;
    c->is_refused = c->reader.has_contradiction && row->refusal;
    if (c->is_refused) table_file_report(&c->reader.table, "", row->line, "%s; nothing was recorded", row->refusal);
    return !c->is_refused && (row->refusal || c->reader.has_two_times);
}

/* The choice between a date and a time changes the events of all rows, so a file must need it before any is recorded.
 * Other errors show when it is loaded. */
static bool check_times(struct recording *r)
{
    struct time_check c = { .reader = r->reader };
    if (!r->file.is_regular) return true;
    c.reader.table.options.tell = NULL;
    c.reader.context = &c;
    c.reader.omit = NULL;
    c.reader.consume = check_row;
    event_reader_init(&c.reader);
    if (!table_file_read(&r->file, &c.reader.table, NULL) && c.is_refused) {
        c.reader.table.options = r->file.options;
        (void)table_with_titles(&c.reader.table);
    }
    event_reader_release(&c.reader);
    return !c.is_refused;
}

static bool replace(struct recording *r, bool is_read)
{
    const struct table *t = &r->reader.table;
    event_report_flush(&r->report);
    if (t->error[0]) table_file_report(t, "", t->line, "%s", t->error);
    if (table_file_report_waiting(t, "wait until it is closed") && is_read && r->report.counts[EVENT_REFUSED] == 0)
        return replacement_run(&r->replacement);
    return output_error(r->out, "nothing was recorded, because --replace needs every row of the file");
}

static bool load(struct recording *r)
{
    struct table *t = &r->reader.table;
    event_reader_init(&r->reader);
    r->file.before_read = await_input;
    r->file.context = r;
    r->flushed_ms = clock_ms();
    const bool is_read = table_file_read(&r->file, t, "read");
    const bool is_finished = event_sender_flush(&r->sender) && is_read;
    event_reader_release(&r->reader);
    if (r->arguments->replace) return replace(r, is_finished);
    event_report_end(&r->report, is_finished);
    event_sender_warn(&r->sender);
    if (!r->sender.has_failed) overlap_warn(&r->sums, r->out);
    if (is_finished && r->report.last_line == 0) output_error(r->out, "warning: %s has no events", r->file.name);
    if (t->error[0]) table_file_report(t, "", t->line, "%s; the rest of the file was not read", t->error);
    if (r->sender.has_failed && !r->report.is_dry_run)
        output_error(r->out,
                     "the rows from %s %" PRIu64
                     " on may not be recorded; run the same command again, which counts no row twice",
                     table_unit(t->has_items), r->report.last_line + 1);
    const char *advice = r->arguments->growing ? "the next run records it"
                                               : "the next run records it, and with --growing this is no failure";
    return table_file_report_waiting(t, advice) && is_finished && r->report.counts[EVENT_REFUSED] == 0;
}

static bool open_and_load(struct recording *r)
{
    if (!table_file_open(&r->file, r->arguments->file)) return false;
    r->report.file = r->file.name;
    const bool ok = table_file_check_gzip(&r->file) && check_times(r) && event_sender_open(&r->sender) && load(r);
    event_sender_close(&r->sender);
    return ok;
}

int record_file(const struct options *o, struct output *out)
{
    struct recording r = {
        .arguments = &o->flags,
        .out = out,
        .reader = { .consume = take_row, .omit = omit_row, .context = &r },
        .sender = { .options = o, .report = &r.report, .conclude = conclude_row, .context = &r },
        .sums = { .sender = &r.sender, .seed = entropy_u64() },
        .replacement = { .flags = &o->flags, .columns = &r.reader.columns, .out = out, .sums = &r.sums },
        .report = { .out = out, .table = &r.reader.table, .is_dry_run = o->flags.dry_run },
    };
    const int status = !read_options(&r) ? EXIT_USAGE : open_and_load(&r) ? EXIT_OK : EXIT_FAILED;
    replacement_release(&r.replacement);
    meter_sums_release(&r.sums);
    table_file_close(&r.file);
    return status;
}
