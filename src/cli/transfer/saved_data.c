/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/saved_data.h"

#include "cli/commands/contents.h"
#include "node/node.h"
#include "os/clock.h"
#include "resp/shared.h"

struct source {
    const struct output *out;
    const char *path;
    saved_data_reader *reader;
    void *context;
};

static uint64_t wall_us(void *server)
{
    (void)server;
    return clock_wall_us();
}

/* The pipeline feeds its session until all slices have run, so nothing has to be scheduled. */
static void *schedule(void *worker, void (*run_slice)(void *context), void *context)
{
    (void)worker, (void)run_slice;
    return context;
}

static void unschedule(void *handle)
{
    (void)handle;
}

/* The node's retention is not recorded, so meters show every bucket that they have. */
static bool serve(const struct source *s, struct node *node, struct stats *stats)
{
    static const struct service_ops ops = { .wall_us = wall_us, .schedule = schedule, .unschedule = unschedule };
    struct service service = { .ops = &ops,
                               .keyspace = node_keyspace(node),
                               .meter_retention_ms = { UINT64_MAX, UINT64_MAX, UINT64_MAX },
                               .stats = stats };
    if (resp_shared_new(&service.resp) == ERR_OK) service.command_stats = command_stats_new(&service.resp->stats);
    const bool ok = service.command_stats ? s->reader(s->context, &service)
                                          : output_file_error(s->out, s->path, err_text(ERR_NOMEM));
    resp_shared_free(service.resp);
    return ok;
}

/* A crash can leave a torn write in a directory, but a backup never ends in one. */
static bool read_files(void *context, const char *name, struct files *files, enum contents_source source)
{
    const struct source *s = context;
    const bool is_backup = source != CONTENTS_DIRECTORY;
    struct stats stats = { 0 };
    struct contents contents;
    struct node *node = NULL;
    char damage[INSPECT_TEXT_BYTES] = "damaged: its last records cannot be read";
    bool ok = false;
    const enum err err = inspect_node(files, &stats, &contents, &node);
    if (contents.journal.corrupt_count > 0) inspect_corruption_text(&contents.journal.corrupt_ranges[0], damage);
    if (err != ERR_OK)
        (void)contents_report_error(s->out, name, files, &contents, err);
    else if (contents.journal.corrupt_count > 0 || (is_backup && contents.journal.torn_bytes > 0))
        output_error(s->out, "%s: %s; values could be wrong, so use another backup or node", name, damage);
    else
        ok = serve(s, node, &stats);
    node_free(node);
    return ok;
}

bool saved_data_read(const struct output *out, const char *path, saved_data_reader *reader, void *context)
{
    struct source s = { out, path, reader, context };
    return contents_visit(out, path, read_files, &s);
}
