/* SPDX-License-Identifier: Apache-2.0 */
/* import: loads a file or a Redis database. A regular file is read twice, so that nothing is written unless all of it
 * is valid. A pipe may never end, so it is applied in batches as it arrives.
 * Budgets are collected in memory, and written after all other rows.
 * With --merge, the whole input is checked first, and its meters are then written from memory. */
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "cli/subcommand.h"
#include "cli/transfer/budget_tags.h"
#include "cli/transfer/import_redis.h"
#include "cli/transfer/loader.h"
#include "cli/transfer/redis_url.h"
#include "cli/transfer/row_history.h"
#include "cli/transfer/row_reader.h"
#include "command/glob.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/text.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHUNK_BYTES (64u << 10)

struct import {
    const struct options *options;
    const struct option_flags *flags;
    bool sets; /* also with --types, since most types cannot be added to */
    struct output *out;
    const char *name;
    int fd;
    uint64_t size;  /* for the progress display; 0: unknown */
    uint64_t limit; /* bytes to read: the second pass stops where the first did */
    bool is_pipe, is_validated, needs_resp;
    bool loads, writes; /* this pass feeds the loader; the loader is not in a dry run */
    uint32_t databases; /* a bit for each that the file names */
    uint64_t rows, expired, zeros, unselected;
    struct input initial, input; /* at the start of each pass, and during it */
    struct row_history history;
    struct file_meters meters;
    struct budget_set budgets;
    struct budget_tagger tagger; /* its `parts` is 0 without --tag-budgets */
    uint64_t budget_rows_left;   /* of the budget that an export has announced */
    uint64_t whole_budgets, left_out_budgets;
    char left_out[INPUT_ERROR_BYTES]; /* the first of those, and why */
    struct loader loader;
};

static void warn(void *context, uint64_t line, const char *text)
{
    const struct import *import = context;
    output_error(import->out, "warning: %s, %s %" PRIu64 ": %s", import->name, row_unit(import->input.has_items), line,
                 text);
}

/* Applies --db. */
static bool choose_database(struct import *import, bool is_named, uint32_t *db)
{
    if (is_named) import->databases |= 1U << *db;
    if (!import->options->has_db) return true;
    *db = import->options->db;
    return !(import->databases & (import->databases - 1)) ||
           input_fail(&import->input,
                      "the file has several databases, which would be merged; omit --db and any /N in --node");
}

/* For a selected row of an ordinary key. */
static bool load_row(struct import *import, struct row row)
{
    if (import->input.is_list && row.value == 0 && !import->sets) { /* as in release 0.2.0 */
        import->zeros++;
        return true;
    }
    if (!import->options->types && (row.has_text || (row.type != DATA_COUNTER && row.type != DATA_HASH)))
        return input_reject(&import->input, "the key", row.name, "belongs to no budget; " INPUT_TYPES_HINT);
    if (!choose_database(import, row.has_db, &row.db)) return false;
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

/* A budget has rows of several types, which need no --types. */
static void follow_budget_rows(struct import *import, const struct row *row)
{
    if (row_counts_budget(row) && row->value > 0)
        import->budget_rows_left = (uint64_t)row->value;
    else if (import->budget_rows_left > 0)
        import->budget_rows_left--;
    import->input.reads_all_types = import->options->types || import->budget_rows_left > 0;
}

/* An export names the database of each row. Other pipes without --types are streams of increments, which cannot wait
 * for their end. */
static bool may_be_of_budget(const struct import *import, const struct row *row)
{
    return (!import->is_pipe || row->has_db || import->options->types) && budget_set_wants(row);
}

static bool take_row(void *context, const struct row *row)
{
    struct import *import = context;
    const bool matches = !import->flags->match || glob_match_exactly(bytes_of_text(import->flags->match), row->name);
    const bool has_type = !import->options->types || data_types_have(import->options->types, row->type);
    const enum row_choice choice = row->line <= import->input.skip ? ROW_SKIPPED
                                   : matches && has_type           ? ROW_SELECTED
                                                                   : ROW_UNSELECTED;
    follow_budget_rows(import, row);
    if (may_be_of_budget(import, row)) {
        if (!import->is_validated) {
            if (import->tagger.parts > 0) budget_tags_find_unmarked(&import->budgets, row);
            budget_set_add(&import->budgets, row, choice);
            return true;
        }
        if (budget_set_owner(&import->budgets, row).len > 0) return true;
    }
    import->unselected += choice == ROW_UNSELECTED && matches;
    return choice != ROW_SELECTED || load_row(import, *row);
}

/* --- At the end of the input --- */

static bool take_held_row(void *context, const struct row *row)
{
    struct import *import = context;
    import->input.line = row->line;
    return !interruptions_pending() && load_row(import, *row);
}

static bool take_defective_budget(void *context, struct bytes name, enum budget_defect defect, const char *reason)
{
    struct import *import = context;
    char shown[INPUT_SHOWN_BYTES];
    text_show(name, shown, sizeof shown);
    if (defect == BUDGET_INCOMPLETE && !import->writes)
        return output_error(import->out, "%s: the budget \"%s\" cannot be imported: %s (nothing was imported)",
                            import->name, shown, reason);
    if (import->left_out_budgets++ == 0)
        snprintf(import->left_out, sizeof import->left_out, "\"%s\": %s", shown, reason);
    return true;
}

static bool take_budget(void *context, const struct whole_budget *read)
{
    struct import *import = context;
    struct whole_budget budget = *read;
    if (import->tagger.parts > 0 && !budget_has_tag(read->name)) {
        const enum err err = budget_tagger_rename(&import->tagger, &import->budgets, read);
        if (err != ERR_OK)
            return take_defective_budget(import, read->name, BUDGET_INCOMPLETE,
                                         err == ERR_EXISTS     ? "it is also in the file with a tag"
                                         : err == ERR_TOO_LONG ? "its name is too long for a tag"
                                                               : err_text(err));
        if (import->tagger.shares_requests)
            input_warn(&import->input, WARN_SHARED_REQUEST, "the budget", read->name,
                       "shares requests with others; after the rename, their steps fail with IDREUSED, so settle "
                       "open ones before the export");
        budget = import->tagger.budget;
    }
    import->whole_budgets++;
    import->needs_resp = true;
    return !interruptions_pending() && choose_database(import, true, &budget.db) &&
           (!import->loads || loader_add_budget(&import->loader, &budget));
}

/* The second pass over a file has known the budgets, and has taken the ordinary rows in their place. */
static bool take_held_rows(struct import *import, bool with_ordinary)
{
    const struct budget_visitor visitor = { with_ordinary ? take_held_row : NULL, take_budget, take_defective_budget,
                                            import };
    import->whole_budgets = import->left_out_budgets = 0;
    const enum err err = budget_set_visit(&import->budgets, &visitor);
    return err == ERR_NOMEM ? output_error(import->out, "%s", err_text(err)) : err == ERR_OK;
}

/* --- Passes --- */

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
    import->input.warn = import->is_validated ? NULL : warn;
    import->rows = import->expired = import->zeros = import->unselected = import->budget_rows_left = 0;
    row_reader_init(&reader, &import->input, import->flags->encoding);
    const bool ok = feed(import, &reader) && take_held_rows(import, !import->is_validated);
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
                            .held_line = &import->budgets.first_line,
                            .file_meters = import->is_validated ? NULL : &import->meters };
}

static bool take_budgets(struct import *import)
{
    return take_held_rows(import, false);
}

/* Checks the rows of a pass against each other and against the node. */
static bool check_pass(struct import *import, enum loader_mode mode, bool (*pass)(struct import *import))
{
    import->loader = loader_of(import, mode);
    import->loads = true;
    bool ok = loader_open(&import->loader);
    if (import->loader.is_offline && mode == LOADER_DRY_RUN)
        output_error(import->out, "warning: " LOADER_OFFLINE_WARNING ": %s", import->loader.node.failure.text);
    ok = loader_close(&import->loader, ok && pass(import));
    if (import->loader.refused > 0 && mode == LOADER_VALIDATE) output_error(import->out, "nothing was imported");
    return ok;
}

static bool merge_row(void *loader, const struct row *row)
{
    return !interruptions_pending() && loader_add(loader, row);
}

static bool merge_meters(struct import *import)
{
    if (!check_pass(import, LOADER_VALIDATE, read_pass)) return false;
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

/* The node checks increments itself, as it applies them. */
static bool validate_file(struct import *import)
{
    if (import->sets) return check_pass(import, LOADER_VALIDATE, read_pass);
    return read_pass(import) && (import->whole_budgets == 0 || check_pass(import, LOADER_VALIDATE, take_budgets));
}

static bool import_file(struct import *import)
{
    struct stat about;
    if (import->fd < 0 || fstat(import->fd, &about) != 0) return fail_io(import);
    const off_t start = S_ISREG(about.st_mode) ? lseek(import->fd, 0, SEEK_CUR) : -1;
    if (start >= 0 && about.st_size > start) import->size = (uint64_t)(about.st_size - start);
    import->is_pipe = start < 0;
    if (import->flags->dry_run) return check_pass(import, LOADER_DRY_RUN, read_pass);
    if (import->flags->merge) return merge_meters(import);
    if (start >= 0) {
        if (!validate_file(import)) return false;
        if (import->rows == 0 && import->whole_budgets == 0) return true;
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
    const uint64_t budgets = import->whole_budgets, replaced = import->loader.budgets.replaced;
    if (import->out->json) {
        buffer_printf(text, "{\"%s\":%" PRIu64, action, import->rows);
        if (budgets > 0)
            buffer_printf(text, ",\"budgets\":%" PRIu64 ",\"replaced_budgets\":%" PRIu64, budgets, replaced);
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
        if (budgets > 0)
            buffer_printf(text, "%s %" PRIu64 " budget%s, replacing %" PRIu64 "\n",
                          import->flags->dry_run ? "would import" : "imported", budgets, output_plural(budgets),
                          replaced);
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
    int64_t count = 0;
    if (parts && (bytes_to_int64(bytes_of_text(parts), &count) != ERR_OK || count < 1))
        return output_refuse(import->out, "--tag-budgets", parts, "a number of parts, at least 1");
    import->tagger.parts = (uint64_t)count;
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
    import.budgets = (struct budget_set){ .match = o->flags.match, .types = o->types };
    const bool ok = import_file(&import);
    budget_set_release(&import.budgets);
    budget_tagger_release(&import.tagger);
    file_meters_release(&import.meters);
    if (!is_stdin && import.fd >= 0) (void)close(import.fd); /* it was only read */
    if (ok) report(&import);
    if (ok && import.left_out_budgets > 0)
        output_error(out, "the rest %s imported, but not %" PRIu64 " budget%s, such as %s",
                     o->flags.dry_run ? "would be" : "was", import.left_out_budgets,
                     output_plural(import.left_out_budgets), import.left_out);
    if (!ok) interruptions_raise();
    return ok && import.left_out_budgets == 0 ? EXIT_OK : EXIT_FAILED;
}
