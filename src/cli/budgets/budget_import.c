/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_import.h"

#include "cli/budgets/budget_reader.h"
#include "cli/budgets/import_pass.h"
#include "cli/subcommand.h"
#include "cli/table/table_file.h"
#include "os/clock.h"
#include "os/text.h"

#include <inttypes.h>
#include <stdio.h>

#define NAME_SHOWN_BYTES 256

struct importing {
    const struct options *options;
    struct output *out;
    struct table_file file;
    struct budget_reader reader;
    struct budget_sender sender;
};

/* False after a message. */
static bool read_options(struct importing *im)
{
    const char *misplaced = options_find_given(im->options, NEEDS_NO_FILE | TAKES_ID | TAKES_TTL);
    if (im->options->words_count != 2)
        return output_error(im->out, "usage: quipu budget import FILE, or - for standard input");
    if (misplaced) return output_error(im->out, "%s does not apply to import", misplaced);
    return budget_sender_init(&im->sender, im->options, im->out) &&
           table_file_init(&im->file, &im->options->flags, im->out);
}

static bool read_file(struct importing *im)
{
    struct table *t = &im->reader.table;
    t->options = im->file.options;
    budget_reader_init(&im->reader);
    const bool ok = table_file_open(&im->file, im->options->words[1]) && table_file_read(&im->file, t, "read");
    if (t->error[0]) table_file_report(t, "", t->line, "%s", t->error);
    if (ok && im->reader.budgets.count == 0) output_error(im->out, "warning: %s has no budgets", im->file.name);
    return ok;
}

/* Reporting */

static void report_row(const struct importing *im, const struct import_row *row, const char *text)
{
    const struct bytes name = budget_table_values(&im->reader.budgets, row).items[BUDGET_COLUMN_NAME];
    char shown[NAME_SHOWN_BYTES];
    text_show(name, shown, sizeof shown);
    output_error(im->out, "%s, %s %" PRIu64 "%s%s%s: %s", im->file.name, table_unit(im->reader.table.has_items),
                 row->line, name.len > 0 ? ", budget \"" : "", shown, name.len > 0 ? "\"" : "", text);
}

/* Returns their number. */
static size_t report_refusals(const struct importing *im)
{
    const struct budget_table *t = &im->reader.budgets;
    size_t count = 0;
    for (size_t i = 0; i < t->count; i++) {
        if (t->rows[i].outcome != IMPORT_REFUSED) continue;
        report_row(im, &t->rows[i], budget_table_refusal(t, &t->rows[i]));
        count++;
    }
    return count;
}

/* Returns their number. */
static size_t report_losses(const struct importing *im)
{
    static const char *const texts[LOSSES] = {
        [LOSS_CAP] =
            "cap is not imported, because clients pass it with each step; stored credit belongs in a column balance",
        [LOSS_SCHEDULED] = "a scheduled change is not imported; repeat it with budget set --start",
        [LOSS_SPENT] =
            "spent and allowance_left are not imported; the current period's spending belongs in a column period_spent",
        [LOSS_AVAILABLE] = "available is not imported; purchased credit belongs in a column balance",
        [LOSS_BALANCE] = "available will differ, because of a debt, carried credit or a changed plan; use budget topup",
    };
    const struct budget_table *t = &im->reader.budgets;
    size_t count = 0;
    for (enum import_loss loss = 0; loss < LOSSES; loss++) {
        for (size_t i = 0; i < t->count; i++) {
            if (t->rows[i].outcome != IMPORT_CREATED || !(t->rows[i].losses >> loss & 1)) continue;
            report_row(im, &t->rows[i], texts[loss]);
            count++;
        }
    }
    return count;
}

static void report_omissions(const struct importing *im, const size_t *counts)
{
    const struct budget_table *t = &im->reader.budgets;
    for (size_t i = 0; i < t->count; i++) {
        const struct import_row *row = &t->rows[i];
        if (row->outcome == IMPORT_SKIPPED) report_row(im, row, "skipped: another change is already scheduled");
        if (row->outcome != IMPORT_UNCREDITED) continue;
        const struct import_values values = budget_table_values(t, row);
        const struct bytes balance = values.items[BUDGET_COLUMN_BALANCE],
                           expiring = values.items[BUDGET_COLUMN_EXPIRING],
                           end = values.items[BUDGET_COLUMN_EXPIRES_AT];
        char text[256];
        snprintf(text, sizeof text, "uncredited: it already exists, so it does not get the balance of %.*s%s%.*s%s%.*s",
                 (int)balance.len, (const char *)balance.ptr, balance.len > 0 && end.len > 0 ? ", nor " : "",
                 (int)expiring.len, (const char *)expiring.ptr, end.len > 0 ? " with --expires-at " : "", (int)end.len,
                 (const char *)end.ptr);
        report_row(im, row, text);
    }
    if (counts[IMPORT_UNCREDITED] > 0)
        output_error(im->out, "check an uncredited budget with: quipu budget history NAME; only if no top-up there is "
                              "that balance, run: quipu budget topup NAME BALANCE --id import");
    if (counts[IMPORT_SKIPPED] > 0)
        output_error(
            im->out,
            "to see the change of a skipped budget, run: quipu budget get NAME; to replace it, use quipu budget set");
}

static void print_summary(const struct importing *im, const size_t *counts)
{
    struct buffer *text = &im->out->text;
    const bool is_dry_run = im->options->flags.dry_run;
    buffer_text(text, im->out->json ? "{" : is_dry_run ? "dry run: " : "");
    for (enum import_outcome state = 0; state < IMPORT_STATES; state++) {
        if (im->out->json)
            buffer_printf(text, "%s\"%s\":%zu", state > 0 ? "," : "", import_state_names[state], counts[state]);
        else if (state <= IMPORT_UNCHANGED || counts[state] > 0)
            buffer_printf(text, "%s%zu %s", state > 0 ? ", " : "", counts[state], import_state_names[state]);
    }
    buffer_text(text, !im->out->json ? "\n" : is_dry_run ? ",\"dry_run\":true}\n" : "}\n");
}

/* Returns whether every row has been applied, or would be. */
static bool report(const struct importing *im)
{
    const struct budget_table *t = &im->reader.budgets;
    size_t counts[IMPORT_REFUSED + 1] = { 0 };
    for (size_t i = 0; i < t->count; i++) counts[t->rows[i].outcome]++;
    if (report_refusals(im) > 0)
        output_error(im->out, "%zu row%s became invalid during the import; the others were imported",
                     counts[IMPORT_REFUSED], output_plural(counts[IMPORT_REFUSED]));
    const size_t losses = report_losses(im);
    report_omissions(im, counts);
    print_summary(im, counts);
    return table_file_report_waiting(&im->reader.table, "the next run imports it") &&
           losses + counts[IMPORT_REFUSED] + counts[IMPORT_UNCREDITED] + counts[IMPORT_SKIPPED] == 0;
}

/* The two passes */

/* The first check shows which rows create their budget. An update whose start is another then needs a second. */
static bool check_rows(struct importing *im)
{
    struct budget_table *t = &im->reader.budgets;
    bool repeats = false;
    if (!import_pass_run(&(struct import_pass){ .table = t }, &im->sender)) return false;
    for (size_t i = 0; i < t->count; i++) {
        struct import_row *row = &t->rows[i];
        const struct import_values values = budget_table_values(t, row);
        char obstacle[TABLE_ERROR_BYTES];
        row->exists = row->outcome != IMPORT_CREATED;
        repeats |= row->exists && values.first_start.len > 0 && im->options->flags.update;
        if (row->exists || values.obstacle.len == 0) continue;
        snprintf(obstacle, sizeof obstacle, "%.*s", (int)values.obstacle.len, (const char *)values.obstacle.ptr);
        if (!budget_table_refuse(t, row, obstacle)) return output_error(im->out, "%s", err_text(ERR_NOMEM));
    }
    return !repeats || import_pass_run(&(struct import_pass){ .table = t }, &im->sender);
}

static bool check(struct importing *im)
{
    const bool is_checked = read_file(im) && budget_sender_open(&im->sender) && check_rows(im);
    const size_t refused = report_refusals(im);
    if (refused > 0)
        return output_error(im->out, "%zu invalid row%s; nothing was imported", refused, output_plural(refused));
    return is_checked || output_error(im->out, "nothing was imported");
}

static bool write_rows(struct importing *im)
{
    struct import_pass pass = { .table = &im->reader.budgets, .writes = true };
    if (import_pass_run(&pass, &im->sender)) return true;
    (void)report_refusals(im);
    return output_error(im->out,
                        "the rows from %s %" PRIu64 " on may not be imported; it is safe to run the same command again",
                        table_unit(im->reader.table.has_items), im->reader.budgets.rows[pass.rows_passed].line);
}

int budget_import(const struct options *o, struct output *out)
{
    struct importing im = {
        .options = o,
        .out = out,
        .file.fd = -1,
        .reader.times.now_ms = (int64_t)(clock_wall_us() / 1000),
    };
    const bool is_usable = read_options(&im);
    const bool ok = is_usable && check(&im) && (o->flags.dry_run || write_rows(&im)) && report(&im);
    budget_sender_close(&im.sender);
    budget_reader_release(&im.reader);
    table_file_close(&im.file);
    if (!is_usable) return EXIT_USAGE;
    return ok ? EXIT_OK : EXIT_FAILED;
}
