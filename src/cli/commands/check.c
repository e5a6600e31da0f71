/* SPDX-License-Identifier: Apache-2.0 */
/* quipu check, and the report on a data directory or backup. */
#include "cli/commands/contents.h"
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "node/routing.h"
#include "os/tar.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

void contents_report_error(const struct output *out, const char *directory, const struct files *files,
                           const struct contents *contents, enum err err)
{
    char text[INSPECT_TEXT_BYTES];
    inspect_refusal_text(files, &contents->journal, err, text);
    if (err == ERR_NOT_FOUND && !contents->journal.file[0])
        (void)snprintf(text, sizeof text, "no journal found; check that this is a data directory or a backup");
    output_error(out, "%s: %s", directory, text);
}

static void put_contents(struct output *out, const char *directory, const struct contents *contents, bool is_backup)
{
    const struct journal_report *report = &contents->journal;
    output_line(out, "%s: %" PRIu64 " counter%s in %" PRIu64 " record%s of %" PRIu64 " bytes; cluster %s%s%s",
                directory, contents->counters, output_plural(contents->counters), report->records,
                output_plural(report->records), report->bytes, contents->cluster[0] ? contents->cluster : "unknown",
                contents->slots[0] ? ", shard " : "", contents->slots);
    if (report->torn_bytes > 0 && is_backup)
        buffer_text(&out->text, "damaged: the last records cannot be read\n");
    else if (report->torn_bytes > 0)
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

json_t *contents_json(struct output *out, const struct contents *contents, const char *warning)
{
    const struct journal_report *report = &contents->journal;
    json_t *ranges = json_array();
    for (uint64_t i = 0; i < report->corrupt_count && i < JOURNAL_CORRUPT_RANGES_MAX; i++) {
        const struct journal_corrupt_range *range = &report->corrupt_ranges[i];
        json_t *item = json_pack("{s:s,s:I,s:I}", "file", range->file, "offset", (json_int_t)range->offset, "bytes",
                                 (json_int_t)range->bytes);
        if (json_array_append_new(ranges, item) != 0) out->text.failed = true;
    }
    return json_pack("{s:s,s:I,s:I,s:I,s:I,s:I,s:o,s:s*,s:s*}", "cluster", contents->cluster, "counters",
                     (json_int_t)contents->counters, "records", (json_int_t)report->records, "bytes",
                     (json_int_t)report->bytes, "torn_bytes", (json_int_t)report->torn_bytes, "damaged_places",
                     (json_int_t)report->corrupt_count, "holes", ranges, "warning", warning, "shard",
                     contents->slots[0] ? contents->slots : NULL);
}

static bool fail_archive(const struct output *out, const char *name, enum err err)
{
    if (err == ERR_IO || err == ERR_NOMEM)
        return output_file_error(out, name, err == ERR_IO ? strerror(errno) : err_text(err));
    return output_file_error(out, name,
                             err == ERR_PARTIAL ? "the backup is truncated, or this is not a backup"
                                                : "not a backup, or corrupt; if it is compressed, decompress it first");
}

static bool visit_backup(const struct output *out, const char *path, int fd, contents_visitor *visitor, void *context)
{
    for (uint64_t offset = 0;;) {
        struct tar_file first;
        struct files *files = NULL;
        char name[PATH_MAX + sizeof first.name + 2];
        enum err err = tar_read_header(fd, offset, &first);
        if (err == ERR_STALE && offset > 0) return true;
        const bool is_shard = err == ERR_OK && bytes_starts_with(bytes_of_text(first.name), SHARD_BACKUP_PREFIX);
        (void)snprintf(name, sizeof name, "%s%s%s", path, is_shard ? ": " : "", is_shard ? first.name : "");
        if (err == ERR_OK) err = files_open_backup(fd, is_shard ? offset + TAR_BLOCK_BYTES : offset, &files);
        if (err != ERR_OK) return fail_archive(out, name, err);
        const bool ok = visitor(context, name, files, is_shard ? CONTENTS_SHARD : CONTENTS_BACKUP);
        files_close(files);
        if (!ok || !is_shard) return ok;
        offset += TAR_BLOCK_BYTES + tar_padded(first.bytes);
    }
}

static bool visit_directory(const struct output *out, const char *path, contents_visitor *visitor, void *context)
{
    struct files *files = NULL;
    errno = 0;
    const enum err err = files_open_read_only(path, &files);
    if (err == ERR_LOCKED) return output_file_error(out, path, "in use by a running node; stop the node first");
    if (err != ERR_OK) return output_file_error(out, path, errno != 0 ? strerror(errno) : err_text(err));
    const bool ok = visitor(context, path, files, CONTENTS_DIRECTORY);
    files_close(files);
    return ok;
}

bool contents_visit(const struct output *out, const char *path, contents_visitor *visitor, void *context)
{
    struct stat about;
    if (stat(path, &about) != 0) return output_file_error(out, path, strerror(errno));
    if (S_ISDIR(about.st_mode)) return visit_directory(out, path, visitor, context);
    if (!S_ISREG(about.st_mode))
        return output_file_error(out, path, "not a file or directory; save the backup to a file first");
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return output_file_error(out, path, strerror(errno));
    const bool ok = visit_backup(out, path, fd, visitor, context);
    (void)close(fd); /* it was only read */
    return ok;
}

struct check {
    struct output *out;
    json_t *shards; /* their reports, for --json */
    uint32_t slots; /* of the shards so far */
    bool has_failed;
};

static void note_unexpected(void *has_unexpected, const char *name, uint64_t bytes)
{
    (void)bytes;
    *(bool *)has_unexpected |= !journal_reads(name);
}

/* A backup must also meet the demands of restore. One damaged shard does not stop the check of the others. */
static bool check_files(void *context, const char *name, struct files *files, enum contents_source source)
{
    struct check *c = context;
    struct contents contents;
    const struct storage storage = files_storage_read_only(files);
    const bool is_backup = source != CONTENTS_DIRECTORY;
    bool has_unexpected = false;
    unsigned first = 0, last = 0;
    enum err err = inspect(files, &contents);
    if (source == CONTENTS_SHARD && sscanf(contents.slots, "%u-%u", &first, &last) == 2) c->slots += last - first + 1;
    if (err == ERR_OK && is_backup)
        err = contents.cluster[0] ? storage.ops->list(storage.disk, note_unexpected, &has_unexpected) : ERR_NOT_FOUND;
    c->has_failed |= err != ERR_OK || has_unexpected || contents.journal.corrupt_count > 0 ||
                     (is_backup && contents.journal.torn_bytes > 0);
    if (err != ERR_OK) {
        contents_report_error(c->out, name, files, &contents, err);
    } else if (has_unexpected) {
        (void)output_file_error(c->out, name, "not a backup: the archive contains an unexpected file");
    } else if (c->out->json && source == CONTENTS_SHARD) {
        if (json_array_append_new(c->shards, contents_json(c->out, &contents, NULL)) != 0) c->out->text.failed = true;
    } else if (c->out->json) {
        output_json_new(c->out, contents_json(c->out, &contents, NULL));
    } else {
        put_contents(c->out, name, &contents, is_backup);
        contents_put_corrupt_ranges(c->out, &contents.journal);
    }
    return true;
}

int subcommand_check(const struct options *o, struct output *out)
{
    struct check c = { .out = out, .shards = json_array() };
    bool ok = contents_visit(out, o->words[0], check_files, &c) && !c.has_failed;
    if (ok && c.slots > 0 && c.slots != ROUTING_SLOTS)
        ok = output_file_error(out, o->words[0], "the backup lacks a shard");
    if (json_array_size(c.shards) > 0) output_json_new(out, json_pack("{s:O}", "shards", c.shards));
    json_decref(c.shards);
    return ok ? EXIT_OK : EXIT_FAILED;
}
