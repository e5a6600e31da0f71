/* SPDX-License-Identifier: Apache-2.0 */
/* quipu check, and the report on a data directory. */
#include "cli/commands/contents.h"
#include "cli/dispatch.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

int contents_report_error(const struct output *out, const char *directory, const struct files *files,
                          const struct contents *contents, enum err err)
{
    char text[INSPECT_TEXT_BYTES];
    inspect_refusal_text(files, &contents->journal, err, text);
    if (err == ERR_NOT_FOUND && !contents->journal.file[0])
        (void)snprintf(text, sizeof text, "no journal found; check that this is a data directory");
    output_error(out, "%s: %s", directory, text);
    return EXIT_FAILED;
}

static void put_contents(struct output *out, const char *directory, const struct contents *contents)
{
    const struct journal_report *report = &contents->journal;
    output_shown(out, bytes_of_text(directory));
    buffer_printf(&out->text, ": %" PRIu64 " counter%s in %" PRIu64 " record%s of %" PRIu64 " bytes; cluster ",
                  contents->counters, output_plural(contents->counters), report->records,
                  output_plural(report->records), report->bytes);
    output_shown(out, bytes_of_text(contents->cluster[0] ? contents->cluster : "unknown"));
    if (contents->slots[0]) buffer_text(&out->text, ", shard ");
    output_shown(out, bytes_of_text(contents->slots));
    buffer_text(&out->text, "\n");
    if (report->torn_bytes > 0)
        buffer_printf(&out->text,
                      "the journal ends with an incomplete write of %" PRIu64 " byte%s; this is normal after a crash\n",
                      report->torn_bytes, output_plural(report->torn_bytes));
}

void contents_put_corrupt_ranges(struct output *out, const struct journal_report *report)
{
    char text[INSPECT_TEXT_BYTES];
    for (uint64_t i = 0; i < report->corrupt_count && i < JOURNAL_CORRUPT_RANGES_MAX; i++) {
        inspect_corruption_text(&report->corrupt_ranges[i], text);
        buffer_printf(&out->text, "%s\n", text);
    }
    if (report->corrupt_count > JOURNAL_CORRUPT_RANGES_MAX)
        buffer_printf(&out->text, "damaged: %" PRIu64 " more corrupt range%s\n",
                      report->corrupt_count - JOURNAL_CORRUPT_RANGES_MAX,
                      output_plural(report->corrupt_count - JOURNAL_CORRUPT_RANGES_MAX));
}

void contents_put_json(struct output *out, const struct contents *contents, const char *warning)
{
    const struct journal_report *report = &contents->journal;
    json_t *ranges = json_array();
    for (uint64_t i = 0; i < report->corrupt_count && i < JOURNAL_CORRUPT_RANGES_MAX; i++) {
        const struct journal_corrupt_range *range = &report->corrupt_ranges[i];
        json_t *item = json_pack("{s:s,s:I,s:I}", "file", range->file, "offset", (json_int_t)range->offset, "bytes",
                                 (json_int_t)range->bytes);
        if (json_array_append_new(ranges, item) != 0) out->text.failed = true;
    }
    json_t *all = json_pack("{s:s,s:I,s:I,s:I,s:I,s:I,s:O,s:s*,s:s*}", "cluster", contents->cluster, "counters",
                            (json_int_t)contents->counters, "records", (json_int_t)report->records, "bytes",
                            (json_int_t)report->bytes, "torn_bytes", (json_int_t)report->torn_bytes, "damaged_places",
                            (json_int_t)report->corrupt_count, "holes", ranges, "warning", warning, "shard",
                            contents->slots[0] ? contents->slots : NULL);
    output_json_new(out, all);
    json_decref(ranges);
}

struct files *contents_open_directory(const struct output *out, const char *directory)
{
    struct files *files = NULL;
    errno = 0;
    const enum err err = files_open_read_only(directory, &files);
    if (err != ERR_OK) {
        const char *reason = err == ERR_LOCKED ? "in use by a running node; stop the node first" : NULL;
        output_error(out, "%s: %s", directory, reason ? reason : errno != 0 ? strerror(errno) : err_text(err));
    }
    return files;
}

int subcommand_check(const struct options *o, struct output *out)
{
    const char *directory = o->words[0];
    struct files *files = contents_open_directory(out, directory);
    struct contents contents;
    if (!files) return EXIT_FAILED;
    const enum err err = inspect(files, &contents);
    int status = contents.journal.corrupt_count > 0 ? EXIT_FAILED : EXIT_OK;
    if (err != ERR_OK) {
        status = contents_report_error(out, directory, files, &contents, err);
    } else if (o->json) {
        contents_put_json(out, &contents, NULL);
    } else {
        put_contents(out, directory, &contents);
        contents_put_corrupt_ranges(out, &contents.journal);
    }
    files_close(files);
    return status;
}
