/* SPDX-License-Identifier: Apache-2.0 */
/* import: loads a file or a Redis database. A regular file is read twice, so that nothing is written unless all of it
 * is valid. A pipe may never end, so it is applied in batches as it arrives.
 * With --merge, the whole input is checked first, and its meters are then written from memory. */
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "cli/subcommand.h"
#include "cli/transfer/import_redis.h"
#include "cli/transfer/loader.h"
#include "cli/transfer/redis_url.h"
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
    const struct option_flags *flags;
    bool sets;         /* also with --types, since most types cannot be added to */
    int64_t tag_parts; /* --tag-budgets; 0: not given */
    struct output *out;
    const char *name;
    int fd;
    uint64_t size;  /* for the progress display; 0: unknown */
    uint64_t limit; /* bytes to read: the second pass stops where the first did */
    bool is_validated, needs_resp;
    bool loads, writes; /* this pass feeds the loader; the loader is not in a dry run */
    uint32_t databases; /* a bit for each that the file names */
    uint64_t rows, expired, zeros, unselected;
    struct input initial, input; /* at the start of each pass, and during it */
    struct row_history history;
    struct file_meters meters;
    struct budget_set budgets;
    struct budget_set untagged; /* for --tag-budgets, from a pass of its own */
    struct buffer tagged[2];
    struct loader loader;
};

static void warn(void *context, uint64_t line, const char *text)
{
    const struct import *import = context;
    output_error(import->out, "warning: %s, %s %" PRIu64 ": %s", import->name, row_unit(import->input.has_items), line,
                 text);
}

static bool finds_budgets(const struct import *import)
{
    return import->tag_parts > 0 && !import->untagged.is_complete;
}

static bool take_row(void *context, const struct row *parsed)
{
    struct import *import = context;
    struct row row = *parsed;
    const bool matches = !import->flags->match || glob_match_exactly(bytes_of_text(import->flags->match), row.name);
    const bool is_selected = matches && (!import->options->types || data_types_have(import->options->types, row.type));
    if (finds_budgets(import)) {
        if (matches) budget_set_add(&import->untagged, &row, true);
        return true;
    }
    if (!budget_set_tag(&import->untagged, (uint64_t)import->tag_parts, &import->input, &row, import->tagged))
        return false;
    if (!is_selected) {
        if (import->options->has_db) row.db = import->options->db;
        budget_set_add(&import->budgets, &row, false);
        import->unselected += matches;
        return true;
    }
    if (import->input.is_list && row.value == 0 && !import->sets) { /* as in release 0.2.0 */
        import->zeros++;
        return true;
    }
    if (row.has_db) import->databases |= 1U << row.db;
    if (import->options->has_db && (import->databases & (import->databases - 1)))
        return input_fail(&import->input,
                          "the file has several databases, which would be merged; omit --db and any /N in --node");
    if (import->options->has_db) row.db = import->options->db;
    if (row.expires_at_ms > 0 && (uint64_t)row.expires_at_ms <= clock_wall_us() / 1000) {
        import->expired++;
        return true;
    }
    const bool may_conflict = import->sets || import->flags->dry_run; /* the node refuses a wrong increment */
    if (may_conflict && !import->is_validated && !row_history_add(&import->history, &import->input, &row)) return false;
    import->rows += !(import->flags->merge && row_has_ids(&row)); /* a merge counts only buckets */
    import->needs_resp |= !loader_is_plain(&import->loader, &row);
    return !import->loads || loader_add(&import->loader, &row);
}

static bool fail_io(const struct import *import)
{
    const bool may_be_address = errno == ENOENT && strchr(import->name, ':');
    return output_error(import->out, "%s: %s%s", import->name, strerror(errno),
                        may_be_address ? "; to copy from Redis, write redis://HOST:PORT" : "");
}

static bool feed(struct import *import, struct row_reader *reader)
{
    struct progress progress = { .action = import->writes ? "imported" : "checked",
                                 .began_ms = clock_ms(),
                                 .total = import->size };
    uint8_t chunk[CHUNK_BYTES];
    for (;;) {
        const uint64_t left = import->limit - progress.done;
        const ssize_t len =
            interruptions_pending() ? 0 : read(import->fd, chunk, left < sizeof chunk ? left : sizeof chunk);
        if (interruptions_pending()) return false;
        if (len < 0) return fail_io(import);
        if (len == 0 && left > 0 && import->is_validated)
            return input_fail(&import->input, "the file shrank during the import");
        if (!row_reader_feed(reader, bytes_of(chunk, (size_t)len))) return false;
        if (len == 0) break;
        progress_add(&progress, (uint64_t)len);
    }
    import->limit = progress.done;
    return true;
}

static bool read_pass(struct import *import)
{
    struct row_reader reader;
    import->input = import->initial;
    import->input.warn = import->is_validated || finds_budgets(import) ? NULL : warn;
    import->rows = import->expired = import->zeros = import->unselected = 0;
    row_reader_init(&reader, &import->input, import->flags->encoding);
    const bool ok = feed(import, &reader);
    row_reader_release(&reader);
    row_history_release(&import->history);
    output_progress(NULL);
    if (import->input.error[0])
        output_error(import->out, "%s, %s %" PRIu64 ": %s%s", import->name, row_unit(import->input.has_items),
                     import->input.line, import->input.error, import->writes ? "" : " (nothing was imported)");
    return ok;
}

static struct loader loader_of(struct import *import, enum loader_mode mode)
{
    return (struct loader){ .options = import->options,
                            .out = import->out,
                            .mode = mode,
                            .sets = import->sets,
                            .budgets = &import->budgets,
                            .file_meters = import->is_validated ? NULL : &import->meters };
}

/* Checks the rows against each other and against the node. */
static bool check_pass(struct import *import, enum loader_mode mode)
{
    import->loader = loader_of(import, mode);
    import->loads = true;
    bool ok = loader_open(&import->loader);
    if (import->loader.is_offline && mode == LOADER_DRY_RUN)
        output_error(import->out, "warning: " LOADER_OFFLINE_WARNING ": %s", import->loader.node.failure.text);
    ok = loader_close(&import->loader, ok && read_pass(import));
    if (import->loader.refused > 0 && mode == LOADER_VALIDATE) output_error(import->out, "nothing was imported");
    return ok;
}

static bool merge_row(void *loader, const struct row *row)
{
    return !interruptions_pending() && loader_add(loader, row);
}

static bool merge_meters(struct import *import)
{
    if (!check_pass(import, LOADER_VALIDATE)) return false;
    if (import->loader.is_offline)
        return output_error(import->out, "cannot connect to %s; nothing was imported", import->options->node.text);
    import->is_validated = true;
    import->loader = loader_of(import, LOADER_WRITE);
    bool ok = loader_open(&import->loader);
    interruptions_defer();
    uint64_t buckets = 0;
    for (uint32_t i = 0; ok && i < import->meters.count; i++) {
        buckets += import->meters.items[i].buckets.len / sizeof(struct bucket_amount);
        ok = file_meter_merge(&import->meters.items[i], merge_row, &import->loader);
    }
    ok = loader_close(&import->loader, ok);
    import->rows = buckets - import->loader.replays;
    if (!ok) output_error(import->out, "the merge is incomplete; it is safe to run it again");
    return ok;
}

/* NAME:spent may precede the rows that show NAME to be a budget. */
static bool find_budgets(struct import *import, off_t start)
{
    if (start < 0 || import->budgets.is_partial)
        return output_error(import->out,
                            "--tag-budgets needs whole budgets: a regular file, --types all and no --skip");
    import->untagged.is_complete = read_pass(import);
    return import->untagged.is_complete && (lseek(import->fd, start, SEEK_SET) >= 0 || fail_io(import));
}

static bool import_file(struct import *import)
{
    struct stat about;
    if (import->fd < 0 || fstat(import->fd, &about) != 0) return fail_io(import);
    const off_t start = S_ISREG(about.st_mode) ? lseek(import->fd, 0, SEEK_CUR) : -1;
    if (start >= 0 && about.st_size > start) import->size = (uint64_t)(about.st_size - start);
    if (finds_budgets(import) && !find_budgets(import, start)) return false;
    if (import->flags->dry_run) return check_pass(import, LOADER_DRY_RUN);
    if (import->flags->merge) return merge_meters(import);
    if (start >= 0) {
        if (!(import->sets ? check_pass(import, LOADER_VALIDATE) : read_pass(import))) return false;
        if (import->rows == 0) return true;
        if (lseek(import->fd, start, SEEK_SET) < 0) return fail_io(import);
        import->is_validated = true;
    }
    import->loader = loader_of(import, LOADER_WRITE);
    if (!import->is_validated) import->loader.batch_rows = LOADER_SMALL_BATCH_ROWS;
    import->loads = import->writes =
        loader_open(&import->loader) && (!import->needs_resp || loader_require_resp(&import->loader));
    interruptions_defer();
    return loader_close(&import->loader, import->writes && read_pass(import));
}

static void report(const struct import *import)
{
    struct buffer *text = &import->out->text;
    const char *action = import->sets && !import->flags->merge ? "set" : "added";
    const uint64_t overwritten = import->history.overwritten, replays = import->loader.replays;
    if (import->out->json) {
        buffer_printf(text, "{\"%s\":%" PRIu64, action, import->rows);
        if (import->expired > 0) buffer_printf(text, ",\"expired\":%" PRIu64, import->expired);
        if (import->zeros > 0) buffer_printf(text, ",\"zeros\":%" PRIu64, import->zeros);
        if (import->unselected > 0) buffer_printf(text, ",\"other_types\":%" PRIu64, import->unselected);
        if (overwritten > 0) buffer_printf(text, ",\"overwritten\":%" PRIu64, overwritten);
        if (replays > 0) buffer_printf(text, ",\"already_added\":%" PRIu64, replays);
        buffer_text(text, import->flags->dry_run ? ",\"dry_run\":true}\n" : "}\n");
    } else {
        const char *verb = import->flags->dry_run ? "would be" : import->rows == 1 ? "was" : "were";
        const char *unit = !import->flags->merge ? "" : import->rows == 1 ? "bucket " : "buckets ";
        buffer_printf(text, "%" PRIu64 " %s%s %s\n", import->rows, unit, verb, action);
        if (replays > 0) buffer_printf(text, "buckets that an earlier run had already added: %" PRIu64 "\n", replays);
        if (import->zeros > 0)
            buffer_printf(text, "skipped %" PRIu64 ": adding 0 creates no counter; --set does\n", import->zeros);
        if (import->expired > 0) buffer_printf(text, "skipped %" PRIu64 ": already expired\n", import->expired);
        if (import->unselected > 0)
            buffer_printf(text, "skipped %" PRIu64 ": %s\n", import->unselected,
                          import->flags->merge ? "--merge imports only meters" : "not among --types");
        if (overwritten > 0) buffer_printf(text, "overwritten by a later row: %" PRIu64 "\n", overwritten);
    }
}

/* False after a message. */
static bool check_merge_options(const struct options *o, const struct output *out)
{
    if (o->flags.allow_overlap && !o->flags.merge) return output_error(out, "--allow-overlap needs --merge");
    if (o->flags.merge && (o->flags.set || o->flags.skip))
        return output_error(out, "%s does not apply with --merge; to resume, repeat the merge",
                            o->flags.set ? "--set" : "--skip");
    if (o->flags.merge && o->types && !data_types_have(o->types, DATA_METER))
        return output_error(out, "--merge imports only meters, but --types excludes them");
    return true;
}

/* False after a message. */
static bool read_options(struct import *import, bool is_redis)
{
    const char *misplaced = options_find_given(import->options, is_redis ? NEEDS_FILE : NEEDS_URL);
    const char *parts = import->flags->tag_budgets;
    if (misplaced) output_error(import->out, "%s does not apply to %s", misplaced, is_redis ? "a Redis URL" : "a file");
    if (parts && (bytes_to_int64(bytes_of_text(parts), &import->tag_parts) != ERR_OK || import->tag_parts < 1))
        return output_refuse(import->out, "--tag-budgets", parts, "a number of parts, at least 1");
    return !misplaced && input_read_layout(import->flags, import->out, &import->initial);
}

int subcommand_import(const struct options *o, struct output *out)
{
    struct options implied = *o;
    if (o->flags.merge) implied.types = 1U << DATA_METER;
    if (!check_merge_options(o, out)) return EXIT_USAGE;
    o = &implied;
    struct import import = { o, &o->flags, .sets = o->flags.set || o->types, .out = out, .limit = UINT64_MAX };
    import.initial = (struct input){ .consume = take_row, .context = &import, .reads_all_types = o->types != 0 };
    const bool is_redis = o->words[0] && redis_url_detect(o->words[0]);
    if (!read_options(&import, is_redis)) return EXIT_USAGE;
    if (is_redis) return import_redis(o, out);
    const bool is_stdin = !o->words[0] || strcmp(o->words[0], "-") == 0;
    import.name = is_stdin ? "standard input" : o->words[0];
    import.fd = is_stdin ? STDIN_FILENO : open(import.name, O_RDONLY | O_CLOEXEC);
    if (import.fd < 0 && strstr(import.name, "://")) { /* not quoted, since it may contain a password */
        output_error(out, "the URL must start with redis:// or rediss://");
        return EXIT_FAILED;
    }
    import.loader = loader_of(&import, LOADER_WRITE);
    import.history = (struct row_history){ .seed = entropy_u64(), .sets = import.sets };
    import.budgets.is_partial = import.initial.skip > 0 || (o->types & BUDGET_TYPES) != BUDGET_TYPES;
    const bool ok = import_file(&import);
    budget_set_release(&import.budgets);
    budget_set_release(&import.untagged);
    buffer_release(&import.tagged[0]);
    buffer_release(&import.tagged[1]);
    file_meters_release(&import.meters);
    if (!is_stdin && import.fd >= 0) (void)close(import.fd); /* it was only read */
    if (ok)
        report(&import);
    else
        interruptions_raise();
    return ok ? EXIT_OK : EXIT_FAILED;
}
