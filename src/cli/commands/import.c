/* SPDX-License-Identifier: Apache-2.0 */
/* import: loads a file or a Redis database. A regular file is read twice, so that nothing is written unless all of it
 * is valid. A pipe may never end, so it is applied in batches as it arrives. */
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "cli/transfer/import_redis.h"
#include "cli/transfer/loader.h"
#include "cli/transfer/row_history.h"
#include "cli/transfer/row_reader.h"
#include "command/glob.h"
#include "os/clock.h"
#include "os/entropy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHUNK_BYTES (64u << 10)

struct import {
    const struct options *options;
    struct transfer_arguments arguments;
    struct output *out;
    const char *name;
    int fd;
    uint64_t size;  /* for the progress display; 0: unknown */
    uint64_t limit; /* bytes to read: the second pass stops where the first did */
    bool is_validated, needs_resp;
    bool loads, writes; /* this pass gives its rows to the loader; ... which is not a dry run */
    uint32_t databases; /* a bit for each that the file names */
    uint64_t rows, expired, zeros, unselected;
    struct input input;
    struct row_history history;
    struct loader loader;
};

static void warn(void *context, uint64_t line, const char *text)
{
    const struct import *m = context;
    output_error(m->out, "warning: %s, %s %" PRIu64 ": %s", m->name, row_unit(m->input.has_items), line, text);
}

static bool take_row(void *context, const struct row *parsed)
{
    struct import *m = context;
    struct row row = *parsed;
    if (m->arguments.match && !glob_match_exactly(bytes_of_text(m->arguments.match), row.name)) return true;
    if (m->options->types && !data_types_have(m->options->types, row.type)) {
        m->unselected++;
        return true;
    }
    if (m->input.is_list && row.value == 0 && !m->arguments.sets) { /* as in release 0.2.0 */
        m->zeros++;
        return true;
    }
    if (row.has_db) m->databases |= 1U << row.db;
    if (m->options->has_db && (m->databases & (m->databases - 1)))
        return input_fail(&m->input,
                          "the file has several databases, which would be merged; omit --db and any /N in --node");
    if (m->options->has_db) row.db = m->options->db;
    if (row.expires_at_ms > 0 && (uint64_t)row.expires_at_ms <= clock_wall_us() / 1000) {
        m->expired++;
        return true;
    }
    const bool may_conflict = m->arguments.sets || m->arguments.is_dry_run; /* the node refuses a wrong increment */
    if (may_conflict && !m->is_validated && !row_history_add(&m->history, &m->input, &row)) return false;
    m->rows++;
    m->needs_resp |= !loader_is_plain(&m->loader, &row);
    return !m->loads || loader_add(&m->loader, &row);
}

static bool fail_io(const struct import *m)
{
    const bool may_be_address = errno == ENOENT && strchr(m->name, ':');
    output_error(m->out, "%s: %s%s", m->name, strerror(errno),
                 may_be_address ? "; to copy from Redis, write redis://HOST:PORT" : "");
    return false;
}

static bool feed(struct import *m, struct row_reader *reader)
{
    struct progress progress = { .action = m->writes ? "imported" : "checked",
                                 .began_ms = clock_ms(),
                                 .total = m->size };
    uint8_t chunk[CHUNK_BYTES];
    for (;;) {
        const uint64_t left = m->limit - progress.done;
        const ssize_t len = interruptions_pending() ? 0 : read(m->fd, chunk, left < sizeof chunk ? left : sizeof chunk);
        if (interruptions_pending()) return false;
        if (len < 0) return fail_io(m);
        if (len == 0 && left > 0 && m->is_validated) return input_fail(&m->input, "the file shrank during the import");
        if (!row_reader_feed(reader, bytes_of(chunk, (size_t)len))) return false;
        if (len == 0) break;
        progress_add(&progress, (uint64_t)len);
    }
    m->limit = progress.done;
    return true;
}

static bool read_pass(struct import *m)
{
    struct row_reader reader;
    m->input = (struct input){ .consume = take_row,
                               .warn = m->is_validated ? NULL : warn,
                               .context = m,
                               .format = m->arguments.format,
                               .skip = m->arguments.skip,
                               .reads_all_types = m->options->types != 0 };
    m->rows = m->expired = m->zeros = m->unselected = 0;
    row_reader_init(&reader, &m->input, m->arguments.encoding);
    const bool ok = feed(m, &reader);
    row_reader_release(&reader);
    row_history_release(&m->history);
    output_progress(NULL);
    if (m->input.error[0])
        output_error(m->out, "%s, %s %" PRIu64 ": %s%s", m->name, row_unit(m->input.has_items), m->input.line,
                     m->input.error, m->writes ? "" : " (nothing was imported)");
    return ok;
}

static struct loader loader_of(const struct import *m, enum loader_mode mode)
{
    return (struct loader){ .options = m->options, .out = m->out, .mode = mode, .sets = m->arguments.sets };
}

/* Checks the rows against each other and against the node. */
static bool check_pass(struct import *m, enum loader_mode mode)
{
    m->loader = loader_of(m, mode);
    m->loads = true;
    bool ok = loader_open(&m->loader);
    if (m->loader.is_offline && mode == LOADER_DRY_RUN)
        output_error(m->out, "warning: " LOADER_OFFLINE_WARNING ": %s", m->loader.node.failure.text);
    ok = loader_close(&m->loader, ok && read_pass(m));
    if (m->loader.refused > 0 && mode == LOADER_VALIDATE) output_error(m->out, "nothing was imported");
    return ok;
}

static bool import_file(struct import *m)
{
    struct stat about;
    if (m->fd < 0 || fstat(m->fd, &about) != 0) return fail_io(m);
    const off_t start = S_ISREG(about.st_mode) ? lseek(m->fd, 0, SEEK_CUR) : -1;
    if (start >= 0 && about.st_size > start) m->size = (uint64_t)(about.st_size - start);
    if (m->arguments.is_dry_run) return check_pass(m, LOADER_DRY_RUN);
    if (start >= 0) {
        if (!(m->arguments.sets ? check_pass(m, LOADER_VALIDATE) : read_pass(m))) return false;
        if (m->rows == 0) return true;
        if (lseek(m->fd, start, SEEK_SET) < 0) return fail_io(m);
        m->is_validated = true;
    }
    m->loader = loader_of(m, LOADER_WRITE);
    if (!m->is_validated) m->loader.batch_rows = LOADER_SMALL_BATCH_ROWS;
    m->loads = m->writes = loader_open(&m->loader) && (!m->needs_resp || loader_require_resp(&m->loader));
    interruptions_defer();
    return loader_close(&m->loader, m->writes && read_pass(m));
}

static void report(const struct import *m)
{
    struct buffer *text = &m->out->text;
    const char *action = m->arguments.sets ? "set" : "added";
    const uint64_t overwritten = m->history.overwritten;
    if (m->out->json) {
        buffer_printf(text, "{\"%s\":%" PRIu64, action, m->rows);
        if (m->expired > 0) buffer_printf(text, ",\"expired\":%" PRIu64, m->expired);
        if (m->zeros > 0) buffer_printf(text, ",\"zeros\":%" PRIu64, m->zeros);
        if (m->unselected > 0) buffer_printf(text, ",\"other_types\":%" PRIu64, m->unselected);
        if (overwritten > 0) buffer_printf(text, ",\"overwritten\":%" PRIu64, overwritten);
        buffer_text(text, m->arguments.is_dry_run ? ",\"dry_run\":true}\n" : "}\n");
    } else {
        const char *verb = m->arguments.is_dry_run ? "would be" : m->rows == 1 ? "was" : "were";
        buffer_printf(text, "%" PRIu64 " %s %s\n", m->rows, verb, action);
        if (m->zeros > 0)
            buffer_printf(text, "skipped %" PRIu64 ": adding 0 creates no counter; --set does\n", m->zeros);
        if (m->expired > 0) buffer_printf(text, "skipped %" PRIu64 ": already expired\n", m->expired);
        if (m->unselected > 0) buffer_printf(text, "skipped %" PRIu64 ": not among --types\n", m->unselected);
        if (overwritten > 0) buffer_printf(text, "overwritten by a later row: %" PRIu64 "\n", overwritten);
    }
}

int subcommand_import(const struct options *o, struct output *out)
{
    struct import m = { .options = o, .out = out, .limit = UINT64_MAX };
    if (!transfer_arguments_parse(o, out, &m.arguments)) return EXIT_USAGE;
    if (m.arguments.is_redis) return import_redis(o, &m.arguments, out);
    const bool is_stdin = !m.arguments.source || strcmp(m.arguments.source, "-") == 0;
    m.name = is_stdin ? "standard input" : m.arguments.source;
    m.fd = is_stdin ? STDIN_FILENO : open(m.name, O_RDONLY | O_CLOEXEC);
    if (m.fd < 0 && strstr(m.name, "://")) { /* not quoted, since it may contain a password */
        output_error(out, "the URL must start with redis:// or rediss://");
        return EXIT_FAILED;
    }
    m.loader = loader_of(&m, LOADER_WRITE);
    m.history = (struct row_history){ .seed = entropy_u64(), .sets = m.arguments.sets };
    const bool ok = import_file(&m);
    if (!is_stdin && m.fd >= 0) (void)close(m.fd); /* it was only read */
    if (ok)
        report(&m);
    else
        interruptions_raise();
    return ok ? EXIT_OK : EXIT_FAILED;
}
