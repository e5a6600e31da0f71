/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/table_file.h"

#include "cli/commands/saving.h"
#include "cli/table/parser.h"
#include "command/meter/usage_range.h"
#include "config/spelling.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/zone_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define FORMATS "jsonl, csv, tsv" /* in the order of enum file_format */
#define CHUNK_BYTES (64u << 10)
#define QUIET_SECONDS 600 /* after which a file counts as closed, if the kernel does not tell */

/* Messages */

bool table_file_report(const struct table *t, const char *prefix, uint64_t line, const char *format, ...)
{
    const struct table_file *f = t->options.listener;
    char text[2 * TABLE_ERROR_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    return output_error(f->out, "%s%s, %s %" PRIu64 ": %s", prefix, f->name, table_unit(t->has_items), line, text);
}

static void tell(const struct table *t, const char *label, struct bytes text)
{
    const char *chars = text.len > 0 ? (const char *)text.ptr : "";
    output_progress(NULL);
    if (label)
        fprintf(stderr, "%s: %.*s\n", label, (int)text.len, chars);
    else
        table_file_report(t, "warning: ", t->line, "%.*s", (int)text.len, chars);
}

bool table_file_report_waiting(const struct table *t, const char *advice)
{
    if (t->waiting_line == 0) return true;
    const bool is_expected = t->options.is_growing;
    table_file_report(t, is_expected ? "warning: " : "", t->waiting_line,
                      "the last line has no line end yet, and is left out%s; %s%s",
                      is_expected ? "" : ", because the file is still being written", advice,
                      is_expected ? "" : ". If the line is complete, end it or pipe the file in");
    return is_expected;
}

/* Options */

bool table_file_read_format(const struct option_flags *flags, const struct output *out, enum file_format *format)
{
    const int index = flags->format ? spelling_find(bytes_of_text(flags->format), FORMATS) : 0;
    if (index < 0) return output_refuse(out, "--format", flags->format, FORMATS);
    if (flags->format) *format = (enum file_format)(FILE_JSONL + index);
    return true;
}

static bool read_time_options(struct table_file *f, const struct option_flags *flags)
{
    char detail[METER_DETAIL_BYTES];
    const int order = flags->date_order ? spelling_find(bytes_of_text(flags->date_order), DATE_ORDERS) : 0;
    if (order < 0) return output_refuse(f->out, "--date-order", flags->date_order, DATE_ORDERS);
    if (flags->date_order) f->options.times.order = (enum date_order)(DATE_ORDER_DMY + order);
    if (!flags->zone) return true;
    f->options.times.zone = &f->zone;
    return time_zone_load(bytes_of_text(flags->zone), zone_file_read, &f->zone_file, &f->zone, detail) == ERR_OK ||
           output_refuse(f->out, "--tz", flags->zone,
                         "UTC, an offset such as +02:00, or a name in this machine's tzdata such as Europe/Berlin");
}

bool table_file_init(struct table_file *f, const struct option_flags *flags, const struct output *out)
{
    const char *mark = flags->decimal;
    int64_t skip = 0;
    *f = (struct table_file){ .out = out, .fd = -1 };
    if (flags->skip && (bytes_to_int64(bytes_of_text(flags->skip), &skip) != ERR_OK || skip < 0))
        return output_refuse(out, "--skip", flags->skip, "a number of lines");
    if (mark && strcmp(mark, "point") != 0 && strcmp(mark, "comma") != 0)
        return output_refuse(out, "--decimal", mark, "point, comma");
    f->options = (struct table_options){ .encoding = flags->encoding,
                                         .skip = (uint64_t)skip,
                                         .is_growing = flags->growing,
                                         .must_be_whole = flags->replace,
                                         .seed = entropy_u64(),
                                         .tell = tell,
                                         .listener = f };
    if (mark) f->options.decimal_mark = strcmp(mark, "point") == 0 ? '.' : ',';
    return table_file_read_format(flags, out, &f->options.format) && read_time_options(f, flags);
}

/* The file */

static bool fail_io(const struct table_file *f)
{
    return output_file_error(f->out, f->name, strerror(errno));
}

bool table_file_open(struct table_file *f, const char *path)
{
    const bool is_stdin = !path || strcmp(path, "-") == 0;
    struct stat about;
    f->name = is_stdin ? "standard input" : path;
    f->fd = is_stdin ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0) : open(path, O_RDONLY | O_CLOEXEC);
    if (f->fd < 0 || fstat(f->fd, &about) != 0) return fail_io(f);
    f->start = S_ISREG(about.st_mode) ? lseek(f->fd, 0, SEEK_CUR) : -1;
    f->is_regular = f->start >= 0;
    if (f->is_regular && about.st_size > f->start) f->size = (uint64_t)(about.st_size - f->start);
    return true;
}

void table_file_close(struct table_file *f)
{
    if (f->fd >= 0) (void)close(f->fd); /* it was only read */
    buffer_release(&f->zone_file);
}

bool table_file_check_gzip(const struct table_file *f)
{
    uint8_t chunk[CHUNK_BYTES];
    struct gunzip gzip = { 0 };
    off_t at = f->start;
    ssize_t len = f->is_regular ? pread(f->fd, chunk, sizeof chunk, at) : 0;
    if (len <= 0 || !bytes_starts_with(bytes_of(chunk, (size_t)len), GZIP_SIGNATURE)) return true;
    while (len >= 0 && gunzip_feed(&gzip, bytes_of(chunk, (size_t)len), NULL, NULL) && len > 0) {
        at += len;
        len = pread(f->fd, chunk, sizeof chunk, at);
    }
    if (len < 0) (void)fail_io(f);
    if (gzip.error) output_error(f->out, "%s: %s; nothing was written", f->name, gzip.error);
    gunzip_release(&gzip);
    return len == 0 && !gzip.error;
}

/* Linux refuses a read lease while a file is open for writing, but tells only the file's owner and root. A writer that
 * opens the file during the lease causes a signal, and SIGURG is ignored by default. */
static enum table_end find_end(const struct table_file *f, uint64_t read_bytes)
{
    struct stat about;
    if (f->options.is_growing) return END_OF_OPEN_FILE;
    if (!f->is_regular) return END_OF_PIPE;
    const bool has_lease = fcntl(f->fd, F_SETSIG, SIGURG) == 0 && fcntl(f->fd, F_SETLEASE, F_RDLCK) == 0;
    if (!has_lease && errno == EAGAIN) return END_OF_OPEN_FILE;
    if (has_lease) (void)fcntl(f->fd, F_SETLEASE, F_UNLCK); /* at worst it ends with the process */
    if (fstat(f->fd, &about) != 0 || about.st_size > f->start + (off_t)read_bytes) return END_OF_OPEN_FILE;
    return has_lease || time(NULL) - about.st_mtime >= QUIET_SECONDS ? END_OF_CLOSED_FILE : END_OF_OPEN_FILE;
}

static bool feed(struct table_file *f, struct table_parser *parser, const char *action)
{
    struct progress progress = { .action = action, .began_ms = clock_ms(), .total = f->size };
    uint8_t chunk[CHUNK_BYTES];
    for (uint64_t done = 0;;) {
        if (interruptions_pending() || (f->before_read && !f->before_read(f->context))) return false;
        const size_t wanted = f->has_ended ? lesser(f->size - done, sizeof chunk) : sizeof chunk;
        const ssize_t len = read(f->fd, chunk, wanted);
        if (interruptions_pending()) return false;
        if (len < 0) return fail_io(f);
        if (len == 0 && wanted > 0 && f->has_ended) return table_fail(parser->t, "the file shrank while it was read");
        if (len == 0 && !f->has_ended) {
            f->end = find_end(f, done);
            f->size = done;
            f->has_ended = true;
        }
        parser->t->end = f->end;
        if (!table_parser_feed(parser, bytes_of(chunk, (size_t)len))) return false;
        if (len == 0) return true;
        done += (uint64_t)len;
        if (action) progress_add(&progress, (uint64_t)len);
    }
}

bool table_file_read(struct table_file *f, struct table *t, const char *action)
{
    struct table_parser parser;
    REQUIRE(f->is_regular || !f->has_ended);
    if (f->is_regular && lseek(f->fd, f->start, SEEK_SET) < 0) return fail_io(f);
    table_parser_init(&parser, t);
    const bool ok = feed(f, &parser, action);
    table_parser_release(&parser);
    output_progress(NULL);
    return ok;
}
