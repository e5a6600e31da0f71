/* SPDX-License-Identifier: Apache-2.0 */
/* export: writes keys to standard output, in a form that import restores. */
#include "cli/ask.h"
#include "cli/dispatch.h"
#include "cli/shard_set.h"
#include "cli/table/table_file.h"
#include "cli/transfer/redis_status.h"
#include "cli/transfer/row_writer.h"
#include "cli/transfer/saved_data.h"
#include "cli/transfer/scanner.h"
#include "os/clock.h"

#include <inttypes.h>

#define FLUSH_BYTES (64u << 10)

struct exporter {
    struct output *out;
    enum file_format format;
    struct options shard; /* that the scanner is connected to */
    const struct options *options;
    struct scanner *scanner;
    bool has_header;
};

static bool write_row(void *context, const struct row *row)
{
    struct exporter *e = context;
    row_write(&e->out->text, e->format, row);
    if (e->out->text.len < FLUSH_BYTES) return true;
    if (e->out->table) output_progress(NULL);
    return output_flush(e->out);
}

static bool write_budget(void *context, const struct whole_budget *budget)
{
    return whole_budget_emit(budget, write_row, context);
}

/* Finds the databases that have keys. */
static bool find_databases(struct scanner *s, bool selected[DATABASES])
{
    pipeline_command(&s->pages, "INFO", 1);
    pipeline_bytes(&s->pages, bytes_of_text("keyspace"));
    const redisReply *info = pipeline_expect(&s->pages, "INFO", REDIS_REPLY_STRING);
    if (!info) return false;
    for (unsigned db = 0; db < DATABASES; db++) {
        char label[16];
        snprintf(label, sizeof label, "\ndb%u:", db);
        if (strstr(info->str, label)) selected[db] = true;
    }
    return true;
}

/* The node is asked over RESP whether there are any, so that an unsharded cluster needs no HTTP. */
static bool find_shards(const struct options *o, const struct output *out, struct scanner *s)
{
    struct redis_status status = { 0 };
    const bool ok = scanner_open(s, &(struct pipeline_target){ .server = &o->node, .caller = &o->caller }) &&
                    redis_status_read(&status, &s->pages);
    return ok && (!status.is_sharded || ask_shards(o, out, 0));
}

static bool open_shard(const struct options *o, struct exporter *e, struct scanner *s, size_t index)
{
    if (!spans_shards(o)) return true;
    scanner_close(s, e->out);
    return ask_select_shard(o, e->out, index, &e->shard) &&
           scanner_open(s, &(struct pipeline_target){ .server = &e->shard.node, .caller = &o->caller });
}

static void write_header(struct exporter *e)
{
    if (!e->has_header) row_write_header(&e->out->text, e->format);
    e->has_header = true;
}

static bool export_cluster(struct exporter *e)
{
    const struct options *o = e->options;
    struct scanner *s = e->scanner;
    bool selected[DATABASES] = { 0 };
    selected[o->db] = true;
    bool ok = find_shards(o, e->out, s);
    s->has_shards = spans_shards(o);
    for (size_t i = 0; ok && i < shard_count(o); i++) {
        ok = open_shard(o, e, s, i) && (o->has_db || find_databases(s, selected));
        for (uint32_t db = 0; ok && db < DATABASES; db++) ok = !selected[db] || scanner_count(s, db);
    }
    if (ok) write_header(e);
    for (size_t i = 0; ok && i < shard_count(o); i++) {
        ok = open_shard(o, e, s, i);
        for (uint32_t db = 0; ok && db < DATABASES; db++) ok = !selected[db] || scanner_run(s, db);
    }
    scanner_close(s, e->out);
    return ok;
}

static bool export_saved(void *context, const struct service *service)
{
    struct exporter *e = context;
    bool ok = scanner_open(e->scanner, &(struct pipeline_target){ .local = service });
    if (ok) write_header(e);
    for (uint32_t db = 0; ok && db < DATABASES; db++) {
        if (e->options->has_db && db != e->options->db) continue;
        if (keyspace_count_keys(service->keyspace, db).keys == 0) continue;
        ok = scanner_count(e->scanner, db) && scanner_run(e->scanner, db);
    }
    scanner_close(e->scanner, e->out);
    return ok;
}

int subcommand_export(const struct options *o, struct output *out)
{
    struct exporter e = { out, FILE_JSONL, .options = o };
    if (!table_file_read_format(&o->flags, out, &e.format)) return EXIT_USAGE;
    struct scanner s = { .consume = write_row,
                         .consume_budget = write_budget,
                         .context = &e,
                         .match = o->flags.match,
                         .types = o->types ? o->types : DATA_TYPES_ALL,
                         .reads_absolute = true,
                         .is_quipu = true,
                         .progress = { .action = "scanned", .unit = "keys", .began_ms = clock_ms() } };
    e.scanner = &s;
    bool ok = o->flags.saved_data ? saved_data_read(out, o->flags.saved_data, export_saved, &e) : export_cluster(&e);
    if (s.has_read_budgets_by_key) output_error(out, "warning: " BUDGETS_BY_KEY_WARNING);
    for (size_t i = 0; i < s.skipped_count; i++) {
        const struct skipped *skipped = &s.skipped[i];
        if (strcmp(skipped->reason, SKIP_GONE) == 0) continue;
        output_error(out, "omitted %" PRIu64 ": %s, such as \"%s\"%s%s", skipped->keys, skipped->reason,
                     skipped->example, skipped->advice ? "; " : "", skipped->advice ? skipped->advice : "");
    }
    return ok && !scanner_has_left_out(&s) ? EXIT_OK : EXIT_FAILED;
}
