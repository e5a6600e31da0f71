/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/record_file.h"

#include "cli/commands/saving.h"
#include "cli/meters/overlap_warning.h"
#include "cli/meters/replacement.h"
#include "cli/transfer/cell.h"
#include "cli/transfer/row_reader.h"
#include "command/meter/meters.h"
#include "config/spelling.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/zone_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHUNK_BYTES (64u << 10)
#define HOLD_MS_MAX 250 /* for rows from a slow pipe */
#define FAILURE_TIMEOUT_MS 60000
#define ROOM_TIMEOUT_MS (ID_WINDOW_MS_DEFAULT * 3 / 2)

struct recording {
    const struct option_flags *arguments;
    struct output *out;
    int fd;
    struct time_zone zone;
    struct buffer zone_file;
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
    struct event_time time = { 0 };
    const char *reason = text ? event_time_read(bytes_of_text(text), &r->reader.times, &time) : NULL;
    if (reason) output_error(r->out, "%s: \"%s\" %s", option, text, reason);
    *ret_ms = time.ms;
    return !reason;
}

static bool read_time_options(struct recording *r)
{
    const struct option_flags *a = r->arguments;
    struct time_rules *rules = &r->reader.times;
    char detail[METER_DETAIL_BYTES];
    const int order = a->date_order ? spelling_find(bytes_of_text(a->date_order), DATE_ORDERS) : 0;
    if (order < 0) return output_refuse(r->out, "--date-order", a->date_order, DATE_ORDERS);
    if (a->date_order) rules->order = (enum date_order)(DATE_ORDER_DMY + order);
    if (a->zone && time_zone_load(bytes_of_text(a->zone), zone_file_read, &r->zone_file, &r->zone, detail) != ERR_OK)
        return output_refuse(r->out, "--tz", a->zone,
                             "UTC, an offset such as +02:00, or a name in this machine's tzdata such as Europe/Berlin");
    if (a->zone) rules->zone = &r->zone;
    int64_t at_ms;
    if (a->at) r->reader.default_time = bytes_of_text(a->at);
    if (!read_time_option(r, "--at", a->at, &at_ms)) return false;
    return a->replace ? replacement_read_range(&r->replacement)
                      : read_time_option(r, "--from", a->from, &r->reader.from_ms);
}

static bool read_column_options(struct recording *r)
{
    const struct option_flags *a = r->arguments;
    const char *const titles[ROLE_PART] = {
        [ROLE_AMOUNT] = a->amount_column, [ROLE_TIME] = a->time_column, [ROLE_ID] = a->id_column
    };
    for (enum column_role role = 0; role < ROLE_PART; role++)
        if (titles[role]) r->reader.options.titles[role] = text_trim(bytes_of_text(titles[role]));
    const char *allowed = a->name ? name_template_parse(bytes_of_text(a->name), &r->reader.options) : NULL;
    return !allowed || output_refuse(r->out, "--name", a->name, allowed);
}

static bool read_amount_options(struct recording *r)
{
    const struct option_flags *a = r->arguments;
    decimal amount;
    if (!amount_rules_read(a, r->out, &r->reader.amounts)) return false;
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
    if (!input_read_layout(a, r->out, &r->reader.input)) return false;
    r->reader.input.is_growing = a->growing;
    r->reader.input.must_be_whole = a->replace;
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

static void warn(void *context, uint64_t line, const char *text)
{
    const struct recording *r = context;
    output_error(r->out, "warning: %s, %s %" PRIu64 ": %s", r->report.file, row_unit(r->reader.input.has_items), line,
                 text);
}

static void inform(void *context, const char *label, struct bytes text)
{
    (void)context;
    output_progress(NULL);
    fprintf(stderr, "%s: %.*s\n", label, (int)text.len, text.len > 0 ? (const char *)text.ptr : "");
}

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

static bool fail_io(const struct recording *r)
{
    return output_error(r->out, "%s: %s", r->report.file, strerror(errno));
}

/* Rows do not wait long for a full batch, since a pipe may deliver the next ones much later. */
static bool await_input(struct recording *r, uint64_t *flushed_ms)
{
    struct pollfd input = { .fd = r->fd, .events = POLLIN };
    const uint64_t held_ms = clock_ms() - *flushed_ms;
    if (poll(&input, 1, held_ms < HOLD_MS_MAX ? (int)(HOLD_MS_MAX - held_ms) : 0) > 0) return true;
    const bool ok = event_sender_flush(&r->sender);
    *flushed_ms = clock_ms();
    return ok;
}

static bool feed(struct recording *r, struct row_reader *rows)
{
    struct progress progress = { .action = "read", .began_ms = clock_ms() };
    uint64_t flushed_ms = progress.began_ms;
    uint8_t chunk[CHUNK_BYTES];
    struct stat about;
    if (fstat(r->fd, &about) == 0 && S_ISREG(about.st_mode)) progress.total = (uint64_t)about.st_size;
    while (await_input(r, &flushed_ms)) {
        const ssize_t len = read(r->fd, chunk, sizeof chunk);
        if (len < 0) return fail_io(r);
        if (!row_reader_feed(rows, bytes_of(chunk, (size_t)len))) return false;
        if (len == 0) return true;
        progress_add(&progress, (uint64_t)len);
    }
    return false;
}

/* Corrupt gzip data can give wrong rows before its checksum fails, so a file is checked first. A pipe cannot be. */
static bool check_gzip(const struct recording *r)
{
    uint8_t chunk[CHUNK_BYTES];
    struct gunzip gzip = { 0 };
    off_t at = lseek(r->fd, 0, SEEK_CUR);
    ssize_t len = at < 0 ? 0 : pread(r->fd, chunk, sizeof chunk, at);
    if (len <= 0 || !bytes_starts_with(bytes_of(chunk, (size_t)len), GZIP_SIGNATURE)) return true;
    while (len >= 0 && gunzip_feed(&gzip, bytes_of(chunk, (size_t)len), NULL, NULL) && len > 0) {
        at += len;
        len = pread(r->fd, chunk, sizeof chunk, at);
    }
    if (len < 0) (void)fail_io(r);
    if (gzip.error) output_error(r->out, "%s: %s; nothing was recorded", r->report.file, gzip.error);
    gunzip_release(&gzip);
    return len == 0 && !gzip.error;
}

struct time_check {
    const struct recording *recording;
    struct event_reader reader;
    bool is_refused;
};

/* Goes on only while the rows have both a date and a time. */
static bool check_row(void *context, const struct event_row *row)
{
    struct time_check *c = context;
    c->is_refused = c->reader.has_contradiction && row->refusal;
    if (c->is_refused)
        output_error(c->recording->out, "%s, %s %" PRIu64 ": %s; nothing was recorded", c->recording->report.file,
                     row_unit(c->reader.input.has_items), row->line, row->refusal);
    return !c->is_refused && (row->refusal || c->reader.has_two_times);
}

/* The choice between a date and a time changes the events of all rows, so a file must need it before any is recorded.
 * Other errors show when it is loaded. */
static bool check_times(const struct recording *r)
{
    uint8_t chunk[CHUNK_BYTES];
    struct time_check c = { .recording = r, .reader = r->reader };
    struct row_reader rows;
    c.reader.input.context = &c;
    c.reader.input.warn = NULL;
    c.reader.inform = NULL;
    c.reader.omit = NULL;
    c.reader.consume = check_row;
    event_reader_start(&c.reader);
    row_reader_init(&rows, &c.reader.input, r->arguments->encoding);
    ssize_t len = 1;
    for (off_t at = lseek(r->fd, 0, SEEK_CUR); at >= 0 && len > 0; at += len) {
        len = pread(r->fd, chunk, sizeof chunk, at);
        if (len < 0 || !row_reader_feed(&rows, bytes_of(chunk, (size_t)len))) break;
    }
    if (c.is_refused) inform(NULL, "columns found", buffer_view(&c.reader.titles));
    row_reader_release(&rows);
    event_reader_release(&c.reader);
    return !c.is_refused;
}

static bool replace(struct recording *r, bool is_read)
{
    const struct input *in = &r->reader.input;
    event_report_flush(&r->report);
    if (in->error[0])
        output_error(r->out, "%s, %s %" PRIu64 ": %s", r->report.file, row_unit(in->has_items), in->line, in->error);
    if (is_read && r->report.counts[EVENT_REFUSED] == 0) return replacement_run(&r->replacement);
    return output_error(r->out, "nothing was recorded, because --replace needs every row of the file");
}

static bool load(struct recording *r)
{
    const struct input *in = &r->reader.input;
    struct row_reader rows;
    event_reader_start(&r->reader);
    row_reader_init(&rows, &r->reader.input, r->arguments->encoding);
    const bool is_read = feed(r, &rows);
    const bool is_finished = event_sender_flush(&r->sender) && is_read;
    row_reader_release(&rows);
    event_reader_release(&r->reader);
    output_progress(NULL);
    if (r->arguments->replace) return replace(r, is_finished);
    event_report_end(&r->report, is_finished);
    event_sender_warn(&r->sender);
    if (!r->sender.has_failed) overlap_warn(&r->sums, r->out);
    if (is_finished && r->report.last_line == 0) output_error(r->out, "warning: %s has no events", r->report.file);
    if (in->error[0])
        output_error(r->out, "%s, %s %" PRIu64 ": %s; the rest of the file was not read", r->report.file,
                     row_unit(in->has_items), in->line, in->error);
    if (r->sender.has_failed && !r->report.is_dry_run)
        output_error(r->out,
                     "the rows from %s %" PRIu64
                     " on may not be recorded; run the same command again, which counts no row twice",
                     row_unit(in->has_items), r->report.last_line + 1);
    return is_finished && r->report.counts[EVENT_REFUSED] == 0;
}

static bool open_and_load(struct recording *r)
{
    const bool is_stdin = strcmp(r->arguments->file, "-") == 0;
    r->report.file = is_stdin ? "standard input" : r->arguments->file;
    r->fd = is_stdin ? STDIN_FILENO : open(r->arguments->file, O_RDONLY | O_CLOEXEC);
    if (r->fd < 0) return fail_io(r);
    const bool ok = check_gzip(r) && check_times(r) && event_sender_open(&r->sender) && load(r);
    event_sender_close(&r->sender);
    if (!is_stdin) (void)close(r->fd); /* it was only read */
    return ok;
}

int record_file(const struct options *o, struct output *out)
{
    struct recording r = {
        .arguments = &o->flags,
        .out = out,
        .reader = { .input = { .warn = warn, .context = &r },
                    .consume = take_row,
                    .inform = inform,
                    .omit = omit_row,
                    .seed = entropy_u64() },
        .sender = { .options = o, .report = &r.report, .conclude = conclude_row, .context = &r },
        .sums = { .sender = &r.sender, .seed = entropy_u64() },
        .replacement = { .flags = &o->flags, .columns = &r.reader.options, .out = out, .sums = &r.sums },
        .report = { .out = out, .input = &r.reader.input, .is_dry_run = o->flags.dry_run },
    };
    const int status = !read_options(&r) ? EXIT_USAGE : open_and_load(&r) ? EXIT_OK : EXIT_FAILED;
    replacement_release(&r.replacement);
    meter_sums_release(&r.sums);
    buffer_release(&r.zone_file);
    return status;
}
