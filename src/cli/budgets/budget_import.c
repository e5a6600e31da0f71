/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_import.h"

#include "cli/budgets/budget_reader.h"
#include "cli/budgets/import_pass.h"
#include "cli/commands/saving.h"
#include "cli/subcommand.h"
#include "cli/transfer/row_reader.h"
#include "config/spelling.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/text.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHUNK_BYTES (64u << 10)
#define NAME_SHOWN_BYTES 256

struct importing {
    const struct options *options;
    struct output *out;
    const char *file; /* in messages */
    struct budget_reader reader;
    struct budget_sender sender;
};

/* False after a message. */
static bool read_options(struct importing *im)
{
    const struct option_flags *flags = &im->options->flags;
    const char *misplaced = options_find_given(im->options, NEEDS_NO_FILE | TAKES_ID | TAKES_TTL);
    const int order = flags->date_order ? spelling_find(bytes_of_text(flags->date_order), DATE_ORDERS) : 0;
    if (im->options->words_count != 2)
        return output_error(im->out, "usage: quipu budget import FILE, or - for standard input");
    if (misplaced) return output_error(im->out, "%s does not apply to import", misplaced);
    if (order < 0) return output_refuse(im->out, "--date-order", flags->date_order, DATE_ORDERS);
    if (flags->date_order) im->reader.date_order = (enum date_order)(DATE_ORDER_DMY + order);
    return budget_sender_init(&im->sender, im->options, im->out) &&
           input_read_layout(flags, im->out, &im->reader.input) &&
           amount_rules_read(flags, im->out, &im->reader.amounts);
}

/* Reading */

static void warn(void *context, uint64_t line, const char *text)
{
    const struct importing *im = context;
    output_error(im->out, "warning: %s, %s %" PRIu64 ": %s", im->file, row_unit(im->reader.input.has_items), line,
                 text);
}

static bool feed(struct importing *im, int fd, struct row_reader *rows)
{
    const struct input *in = &im->reader.input;
    struct progress progress = { .action = "read", .began_ms = clock_ms() };
    uint8_t chunk[CHUNK_BYTES];
    struct stat about;
    if (fstat(fd, &about) == 0 && S_ISREG(about.st_mode)) progress.total = (uint64_t)about.st_size;
    for (ssize_t len = 1; len > 0; progress_add(&progress, (uint64_t)len)) {
        len = read(fd, chunk, sizeof chunk);
        if (len < 0) return output_file_error(im->out, im->file, strerror(errno));
        if (!row_reader_feed(rows, bytes_of(chunk, (size_t)len)))
            return output_error(im->out, "%s, %s %" PRIu64 ": %s", im->file, row_unit(in->has_items), in->line,
                                in->error[0] ? in->error : im->reader.failure);
    }
    return true;
}

static bool read_file(struct importing *im)
{
    const char *path = im->options->words[1];
    const bool is_stdin = strcmp(path, "-") == 0;
    const int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    struct row_reader rows;
    im->file = is_stdin ? "standard input" : path;
    if (fd < 0) return output_file_error(im->out, path, strerror(errno));
    budget_reader_start(&im->reader);
    row_reader_init(&rows, &im->reader.input, im->options->flags.encoding);
    const bool ok = feed(im, fd, &rows);
    row_reader_release(&rows);
    output_progress(NULL);
    if (!is_stdin) (void)close(fd); /* it was only read */
    if (ok && im->reader.table.count == 0) output_error(im->out, "warning: %s has no budgets", im->file);
    return ok;
}

/* Reporting */

static void report_row(const struct importing *im, const struct import_row *row, const char *prefix, const char *text)
{
    const struct bytes name = budget_table_values(&im->reader.table, row).items[BUDGET_COLUMN_NAME];
    char shown[NAME_SHOWN_BYTES];
    text_show(name, shown, sizeof shown);
    output_error(im->out, "%s%s, %s %" PRIu64 "%s%s%s: %s", prefix, im->file, row_unit(im->reader.input.has_items),
                 row->line, name.len > 0 ? ", budget \"" : "", shown, name.len > 0 ? "\"" : "", text);
}

/* Returns their number. */
static size_t report_refusals(const struct importing *im)
{
    const struct budget_table *t = &im->reader.table;
    size_t count = 0;
    for (size_t i = 0; i < t->count; i++) {
        if (t->rows[i].outcome != IMPORT_REFUSED) continue;
        report_row(im, &t->rows[i], "", budget_table_refusal(t, &t->rows[i]));
        count++;
    }
    return count;
}

static void warn_of_losses(const struct importing *im)
{
    static const char *const texts[LOSSES] = {
        [LOSS_EXPIRING] = "expiring credit is not imported; add it with budget topup --ttl",
        [LOSS_SCHEDULED] = "a scheduled change is not imported; repeat it with budget set --start",
        [LOSS_SPENT] = "spent is not imported; the current period's spending belongs in a column period_spent",
        [LOSS_AVAILABLE] = "available is not imported; purchased credit belongs in a column balance",
        [LOSS_BALANCE] = "available will differ, because of a debt, a cap or a changed plan; use budget topup",
    };
    const struct budget_table *t = &im->reader.table;
    for (enum import_loss loss = 0; loss < LOSSES; loss++) {
        for (size_t i = 0; i < t->count; i++)
            if (t->rows[i].outcome == IMPORT_CREATED && t->rows[i].losses >> loss & 1)
                report_row(im, &t->rows[i], "warning: ", texts[loss]);
    }
}

static void report_omissions(const struct importing *im, const size_t *counts)
{
    const struct budget_table *t = &im->reader.table;
    for (size_t i = 0; i < t->count; i++) {
        const struct import_row *row = &t->rows[i];
        if (row->outcome == IMPORT_SKIPPED) report_row(im, row, "", "skipped: another change is already scheduled");
        if (row->outcome != IMPORT_UNCREDITED) continue;
        const struct bytes balance = budget_table_values(t, row).items[BUDGET_COLUMN_BALANCE];
        char text[160];
        snprintf(text, sizeof text, "uncredited: it already exists, so it does not get the balance of %.*s",
                 (int)balance.len, (const char *)balance.ptr);
        report_row(im, row, "", text);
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
    const struct budget_table *t = &im->reader.table;
    size_t counts[IMPORT_REFUSED + 1] = { 0 };
    for (size_t i = 0; i < t->count; i++) counts[t->rows[i].outcome]++;
    if (report_refusals(im) > 0)
        output_error(im->out, "%zu row%s became invalid during the import; the others were imported",
                     counts[IMPORT_REFUSED], output_plural(counts[IMPORT_REFUSED]));
    report_omissions(im, counts);
    print_summary(im, counts);
    return counts[IMPORT_REFUSED] + counts[IMPORT_UNCREDITED] + counts[IMPORT_SKIPPED] == 0;
}

/* The two passes */

static bool check(struct importing *im)
{
    struct import_pass pass = { .table = &im->reader.table };
    const bool is_checked = read_file(im) && budget_sender_open(&im->sender) && import_pass_run(&pass, &im->sender);
    const size_t refused = report_refusals(im);
    if (refused > 0)
        return output_error(im->out, "%zu invalid row%s; nothing was imported", refused, output_plural(refused));
    if (!is_checked) return output_error(im->out, "nothing was imported");
    warn_of_losses(im);
    return true;
}

static bool write_rows(struct importing *im)
{
    struct import_pass pass = { .table = &im->reader.table, .writes = true };
    if (import_pass_run(&pass, &im->sender)) return true;
    (void)report_refusals(im);
    return output_error(im->out,
                        "the rows from %s %" PRIu64 " on may not be imported; it is safe to run the same command again",
                        row_unit(im->reader.input.has_items), im->reader.table.rows[pass.rows_passed].line);
}

int budget_import(const struct options *o, struct output *out)
{
    struct importing im = {
        .options = o,
        .out = out,
        .reader = { .input = { .warn = warn, .context = &im },
                    .now_ms = (int64_t)(clock_wall_us() / 1000),
                    .seed = entropy_u64() },
    };
    if (!read_options(&im)) return EXIT_USAGE;
    const bool ok = check(&im) && (o->flags.dry_run || write_rows(&im)) && report(&im);
    budget_sender_close(&im.sender);
    budget_reader_release(&im.reader);
    return ok ? EXIT_OK : EXIT_FAILED;
}
