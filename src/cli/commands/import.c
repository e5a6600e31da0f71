/* SPDX-License-Identifier: Apache-2.0 */
/* import: loads a file or a Redis database. A regular file is read twice, so that nothing is written unless all of it
 * is valid. A pipe may never end, so it is applied in batches as it arrives.
 * Budgets are collected in memory, and written after all other rows.
 * With --merge, the whole input is checked first, and its meters are then written from memory. */
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "cli/subcommand.h"
#include "cli/table/table_file.h"
#include "cli/transfer/budget_tags.h"
#include "cli/transfer/import_redis.h"
#include "cli/transfer/key_reader.h"
#include "cli/transfer/loader.h"
#include "cli/transfer/redis_url.h"
#include "cli/transfer/row_history.h"
#include "command/glob.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/text.h"

#include <inttypes.h>
#include <unistd.h>

/* The last digit of a run's id. The order of the rows differs between the two. */
#define RUN_OF_FILE '0'
#define RUN_OF_PIPE '1'

struct import {
    const struct options *options;
    const struct option_flags *flags;
    bool sets; /* also with --types */
    struct output *out;
    struct table_file file;
    char run[CHECKPOINT_RUN_DIGITS + 1];
    bool is_pipe, is_validated, needs_resp;
    bool writes;                                            /* this pass does */
    uint32_t databases;                                     /* a bit for each that the file names */
    uint64_t rows, loaded_rows, expired, zeros, unselected; /* the second are among the first, but are no increments */
    struct key_reader reader;
    struct row_history history;
    struct file_meters meters;
    struct budget_set budgets;
    struct budget_tagger tagger; /* its `parts` is 0 without --tag-budgets */
    uint64_t whole_budgets, left_out_budgets;
    char left_out[TABLE_ERROR_BYTES]; /* the first of those, and why */
    struct loader loader;
};

/* Applies --db. */
static bool choose_database(struct import *import, bool is_named, uint32_t *db)
{
    if (is_named) import->databases |= 1U << *db;
    if (!import->options->has_db) return true;
    *db = import->options->db;
    return !(import->databases & (import->databases - 1)) ||
           table_fail(&import->reader.table,
                      "the file has several databases, which would be merged; omit --db and any /N in --node");
}

/* The node checks increments itself, as it applies them. A resumed import would find its own keys. */
static bool is_checked_first(const struct import *import, const struct row *row)
{
    return !import->flags->resume && (import->sets || import->flags->dry_run || !row || !row_is_number(row));
}

/* For a selected row of an ordinary key. */
static bool load_row(struct import *import, struct row row)
{
    struct table *t = &import->reader.table;
    if (t->is_list && row.value == 0 && !row.has_text && !import->sets) {
        import->zeros++;
        return true;
    }
    if (!choose_database(import, row.has_db, &row.db)) return false;
    if (row.expires_at_ms > 0 && (uint64_t)row.expires_at_ms <= clock_wall_us() / 1000) {
        import->expired++;
        return true;
    }
    const bool is_checked = is_checked_first(import, &row);
    if (is_checked && !import->is_validated && !row_history_add(&import->history, t, &row)) return false;
    import->rows += !(import->flags->merge && row_has_ids(&row)); /* a merge counts only buckets */
    import->loaded_rows += !import->sets && !row_is_number(&row);
    import->needs_resp = import->needs_resp || (!import->writes && !loader_is_plain(&import->loader, &row));
    return !(is_checked || import->writes) || loader_add(&import->loader, &row);
}

/* An export names the database of each row. Other pipes without --types are streams of increments, which cannot wait
 * for their end. An HTTP proxy takes no budgets. */
static bool may_be_of_budget(const struct import *import, const struct row *row)
{
    const bool can_wait = !import->is_pipe || ((row->has_db || import->options->types) && !import->loader.uses_http);
    return can_wait && budget_set_wants(row);
}

static bool take_row(void *context, const struct row *row)
{
    struct import *import = context;
    const bool matches = !import->flags->match || glob_match_exactly(bytes_of_text(import->flags->match), row->name);
    const bool has_type = !import->options->types || data_types_have(import->options->types, row->type);
    const enum row_choice choice = import->reader.table.is_skipped ? ROW_SKIPPED
                                   : matches && has_type           ? ROW_SELECTED
                                                                   : ROW_UNSELECTED;
    if (may_be_of_budget(import, row)) {
        if (!import->is_validated) {
            if (import->tagger.parts > 0) budget_tags_find_unmarked(&import->budgets, row);
            budget_set_add(&import->budgets, row, choice);
            return true;
        }
        if (budget_set_owner(&import->budgets, row).len > 0) return true;
    }
    if (choice == ROW_SKIPPED) {
        struct row skipped = *row;
        if (import->options->has_db) skipped.db = import->options->db;
        loader_note_skipped(&import->loader, &skipped);
    }
    import->unselected += choice == ROW_UNSELECTED && matches;
    return choice != ROW_SELECTED || load_row(import, *row);
}

/* --- At the end of the input --- */

static bool take_held_row(void *context, const struct row *row)
{
    struct import *import = context;
    struct row held = *row;
    held.is_held = true;
    import->reader.table.line = row->line;
    return !interruptions_pending() && load_row(import, held);
}

static bool take_defective_budget(void *context, struct bytes name, enum budget_defect defect, const char *reason)
{
    struct import *import = context;
    char shown[TABLE_SHOWN_BYTES];
    text_show(name, shown, sizeof shown);
    if (defect == BUDGET_INCOMPLETE && !import->writes)
        return output_error(import->out, "%s: the budget \"%s\" cannot be imported: %s (nothing was imported)",
                            import->file.name, shown, reason);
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
            table_warn(&import->reader.table, WARN_SHARED_REQUEST, "the budget", read->name,
                       "shares requests with others; after the rename, their steps fail with IDREUSED, so settle "
                       "open ones before the export");
        budget = import->tagger.budget;
    }
    import->whole_budgets++;
    import->needs_resp = true;
    return !interruptions_pending() && choose_database(import, true, &budget.db) &&
           (!(import->writes || is_checked_first(import, NULL)) || loader_add_budget(&import->loader, &budget));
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

static bool read_pass(struct import *import)
{
    struct table *t = &import->reader.table;
    import->reader = (struct key_reader){ .table.options = import->file.options,
                                          .consume = take_row,
                                          .context = import,
                                          .has_types = import->options->types != 0 };
    if (import->is_validated) t->options.tell = NULL;
    import->rows = import->loaded_rows = import->expired = import->zeros = import->unselected = 0;
    key_reader_init(&import->reader);
    const bool ok = table_file_read(&import->file, t, import->writes ? "imported" : "checked") &&
                    take_held_rows(import, !import->is_validated);
    key_reader_release(&import->reader);
    row_history_release(&import->history);
    if (t->error[0])
        table_file_report(t, "", t->line, "%s%s", t->error, import->writes ? "" : " (nothing was imported)");
    return ok;
}

static struct loader loader_of(struct import *import, enum loader_mode mode)
{
    struct loader loader = { .options = import->options,
                             .out = import->out,
                             .mode = mode,
                             .sets = import->sets,
                             .held_line = &import->budgets.first_line,
                             .skipped_lines = import->file.options.skip,
                             .checkpoint.is_resumed = import->flags->resume && mode == LOADER_WRITE,
                             .file_meters = import->is_validated ? NULL : &import->meters };
    memcpy(loader.checkpoint.run, import->run, sizeof import->run);
    return loader;
}

/* Checks the rows of a pass against each other and against the node. */
static bool check_pass(struct import *import, enum loader_mode mode)
{
    import->loader = loader_of(import, mode);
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

static bool import_file(struct import *import)
{
    const char *resumed = import->flags->resume;
    import->is_pipe = !import->file.is_regular || (resumed && resumed[CHECKPOINT_RUN_DIGITS - 1] == RUN_OF_PIPE);
    snprintf(import->run, sizeof import->run, "%015" PRIx64 "%c", entropy_u64() >> 4,
             import->is_pipe ? RUN_OF_PIPE : RUN_OF_FILE);
    if (resumed && resumed[CHECKPOINT_RUN_DIGITS - 1] != import->run[CHECKPOINT_RUN_DIGITS - 1])
        return output_error(import->out,
                            "the interrupted import has read a file; resume it with that file, not a pipe");
    if (resumed) memcpy(import->run, resumed, sizeof import->run);
    if (import->flags->dry_run) return check_pass(import, LOADER_DRY_RUN);
    if (import->flags->merge) return merge_meters(import);
    if (!import->is_pipe) {
        if (!check_pass(import, LOADER_VALIDATE)) return false;
        if (import->rows == 0 && import->whole_budgets == 0) return true;
        import->is_validated = true;
    }
    import->loader = loader_of(import, LOADER_WRITE);
    if (import->is_pipe) import->loader.batch_rows = LOADER_SMALL_BATCH_ROWS;
    import->writes = loader_open(&import->loader) && (!import->needs_resp || loader_require_resp(&import->loader));
    interruptions_defer();
    return loader_close(&import->loader, import->writes && read_pass(import));
}

/* A second run would add all rows again. */
static bool report_waiting_line(const struct import *import)
{
    const struct table *t = &import->reader.table;
    char advice[96] = "the next run imports it";
    if (!import->sets && !import->flags->dry_run)
        snprintf(advice, sizeof advice, "import it and later lines with --skip %" PRIu64, t->waiting_line - 1);
    return table_file_report_waiting(t, advice);
}

static void report(const struct import *import)
{
    struct buffer *text = &import->out->text;
    const char *action = import->sets && !import->flags->merge ? "set" : "added";
    const uint64_t overwritten = import->history.overwritten, replays = import->loader.replays;
    const uint64_t budgets = import->whole_budgets, replaced = import->loader.budgets.replaced;
    const uint64_t resumed = import->loader.resumed_rows, loaded = import->loaded_rows, rows = import->rows - loaded;
    if (import->out->json) {
        buffer_printf(text, "{\"%s\":%" PRIu64, action, rows);
        if (loaded > 0) buffer_printf(text, ",\"loaded\":%" PRIu64, loaded);
        if (resumed > 0) buffer_printf(text, ",\"before_resuming\":%" PRIu64, resumed);
        if (budgets > 0)
            buffer_printf(text, ",\"budgets\":%" PRIu64 ",\"replaced_budgets\":%" PRIu64, budgets, replaced);
        if (import->expired > 0) buffer_printf(text, ",\"expired\":%" PRIu64, import->expired);
        if (import->zeros > 0) buffer_printf(text, ",\"zeros\":%" PRIu64, import->zeros);
        if (import->unselected > 0) buffer_printf(text, ",\"other_types\":%" PRIu64, import->unselected);
        if (overwritten > 0) buffer_printf(text, ",\"overwritten\":%" PRIu64, overwritten);
        if (replays > 0) buffer_printf(text, ",\"already_added\":%" PRIu64, replays);
        buffer_text(text, import->flags->dry_run ? ",\"dry_run\":true}\n" : "}\n");
    } else {
        const char *verb = import->flags->dry_run ? "would be" : rows == 1 ? "was" : "were";
        const char *unit = !import->flags->merge ? "" : rows == 1 ? "bucket " : "buckets ";
        buffer_printf(text, "%" PRIu64 " %s%s %s\n", rows, unit, verb, action);
        if (loaded > 0)
            buffer_printf(text, "%s %" PRIu64 " row%s of other types\n",
                          import->flags->dry_run ? "would load" : "loaded", loaded, output_plural(loaded));
        if (resumed > 0) buffer_printf(text, "of these, imported before the interruption: %" PRIu64 "\n", resumed);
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
    const char *parts = import->flags->tag_budgets, *run = import->flags->resume;
    if (misplaced) output_error(import->out, "%s does not apply to %s", misplaced, is_redis ? "a Redis URL" : "a file");
    int64_t count = 0;
    if (parts && (bytes_to_int64(bytes_of_text(parts), &count) != ERR_OK || count < 1))
        return output_refuse(import->out, "--tag-budgets", parts, "a number of parts, at least 1");
    import->tagger.parts = (uint64_t)count;
    if (run && (strlen(run) != CHECKPOINT_RUN_DIGITS || run[strspn(run, "0123456789abcdef")] != '\0'))
        return output_refuse(import->out, "--resume", run, "the 16 digits that an interrupted import has printed");
    if (run && (import->sets || import->flags->dry_run))
        return output_error(import->out,
                            "--resume continues an import that adds, so it takes no --set, --types, --merge "
                            "or --dry-run");
    return !misplaced;
}

/* False after a message. */
static bool open_file(struct import *import, const char *path)
{
    const bool is_missing = path && access(path, F_OK) != 0;
    if (is_missing && strstr(path, "://")) /* not quoted, since it may contain a password */
        return output_error(import->out, "the URL must start with redis:// or rediss://");
    if (is_missing && strchr(path, ':'))
        return output_file_error(import->out, path, "no such file; to copy from Redis, write redis://HOST:PORT");
    return table_file_open(&import->file, path);
}

static int run_import(struct import *import)
{
    const struct options *o = import->options;
    import->history = (struct row_history){ .seed = entropy_u64(), .sets = import->sets };
    import->budgets = (struct budget_set){ .match = o->flags.match, .types = o->types };
    const bool ok = open_file(import, o->words[0]) && import_file(import);
    budget_set_release(&import->budgets);
    budget_tagger_release(&import->tagger);
    file_meters_release(&import->meters);
    if (ok) report(import);
    if (ok && import->left_out_budgets > 0)
        output_error(import->out, "the rest %s imported, but not %" PRIu64 " budget%s, such as %s",
                     o->flags.dry_run ? "would be" : "was", import->left_out_budgets,
                     output_plural(import->left_out_budgets), import->left_out);
    if (!ok) interruptions_raise();
    return ok && report_waiting_line(import) && import->left_out_budgets == 0 ? EXIT_OK : EXIT_FAILED;
}

int subcommand_import(const struct options *o, struct output *out)
{
    struct options implied = *o;
    if (o->flags.merge) implied.types = 1U << DATA_METER;
    if (!check_merge_options(o, out)) return EXIT_USAGE;
    o = &implied;
    struct import import = { o, &o->flags, .sets = o->flags.set || o->types, .out = out };
    const bool is_redis = o->words[0] && redis_url_detect(o->words[0]);
    if (!read_options(&import, is_redis)) return EXIT_USAGE;
    if (is_redis) return import_redis(o, out);
    const int status = table_file_init(&import.file, &o->flags, out) ? run_import(&import) : EXIT_USAGE;
    table_file_close(&import.file);
    return status;
}
