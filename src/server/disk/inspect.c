/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/inspect.h"

#include "node/cluster_label.h"
#include "node/node.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/loop.h"

#include <inttypes.h>
#include <stdio.h>
#include <uv.h>

static enum err read_journal(struct files *files, journal_sink *sink, void *context, struct journal_report *ret_report)
{
    const struct journal_options options = { .storage = files_storage_read_only(files), .id = entropy_id() };
    struct journal *journal = NULL;
    enum err err = journal_open(&options, sink, context, &journal, ret_report);
    journal_close(journal);
    return err;
}

/* A node accepts only its own cluster's records, so a first pass finds the cluster name. It stops at the identity
 * record by returning ERR_EXISTS. */
static enum err find_cluster(void *context, uint8_t kind, struct bytes record)
{
    struct contents *contents = context;
    if (kind != RECORD_IDENTITY) return ERR_OK;
    struct reader r = reader_of(record);
    (void)reader_u8(&r); /* version and replica ID, which the node validates later */
    (void)reader_id(&r);
    const struct bytes id = reader_string(&r, sizeof contents->cluster_label - 1);
    if (r.failed || id.len == 0) return ERR_OK;
    const struct bytes name = cluster_label_name(id), slots = cluster_label_slots(id);
    memcpy(contents->cluster_label, id.ptr, id.len);
    memcpy(contents->cluster, name.ptr, name.len);
    if (name.len < id.len) memcpy(contents->slots, slots.ptr, lesser(slots.len, sizeof contents->slots - 1));
    return ERR_EXISTS;
}

static enum err make_node(const struct contents *contents, struct stats *stats, struct node **ret_node)
{
    const struct node_options options = {
        .name = "localhost:1",
        .cluster = contents->cluster_label[0] ? contents->cluster_label : "quipu",
        .heartbeat_ms = 500,
        .peer_timeout_ms = 3000,
        .backoff_ms_min = 500,
        .backoff_ms_max = 30000,
        .keeps_id = true,
        .stripes = 64,
        .hash_seed = entropy_u64(),
        .random_seed = entropy_u64(),
        .incarnation_id = entropy_u64(),
        .replica = entropy_id(),
        .stats = stats,
    };
    return node_new(&options, ret_node);
}

enum err inspect_identity(struct files *files, struct contents *ret_contents)
{
    *ret_contents = (struct contents){ 0 };
    const enum err err = read_journal(files, find_cluster, ret_contents, &ret_contents->journal);
    if (err == ERR_OK && ret_contents->journal.is_new) return ERR_NOT_FOUND;
    return err == ERR_EXISTS ? ERR_OK : err;
}

enum err inspect_node(struct files *files, struct stats *stats, struct contents *ret_contents, struct node **ret_node)
{
    struct node *node = NULL;
    struct actions actions = { 0 };
    enum err err = inspect_identity(files, ret_contents);
    if (err != ERR_OK) return err;
    err = make_node(ret_contents, stats, &node);
    if (err == ERR_OK) err = read_journal(files, node_recover, node, &ret_contents->journal);
    if (err == ERR_OK) err = node_start(node, clock_ms(), clock_wall_us() / 1000, &actions);
    if (err == ERR_OK) node_trust_clock(node);
    const struct view *view = NULL;
    if (err == ERR_OK) err = node_view(node, clock_ms(), &view);
    if (err == ERR_OK) ret_contents->counters = keyspace_count(node_keyspace(node));
    if (err == ERR_OK) ret_contents->replica = view->replica;
    for (uint32_t i = 0; err == ERR_OK && i < view->replicas_count; i++) {
        if (id128_equal(&view->replicas[i].id, &view->replica)) ret_contents->own_seq = view->replicas[i].known;
    }
    view_drop(view);
    actions_release(&actions);
    if (err == ERR_OK)
        *ret_node = node;
    else
        node_free(node);
    return err;
}

enum err inspect(struct files *files, struct contents *ret_contents)
{
    struct stats stats = { 0 };
    struct node *node = NULL;
    const enum err err = inspect_node(files, &stats, ret_contents, &node);
    node_free(node);
    return err;
}

void inspect_corruption_text(const struct journal_corrupt_range *range, char ret_text[INSPECT_TEXT_BYTES])
{
    char what[64] = "the data after this point is missing";
    if (range->bytes > 0) (void)snprintf(what, sizeof what, "%" PRIu64 " bytes cannot be read", range->bytes);
    (void)snprintf(ret_text, INSPECT_TEXT_BYTES, "damaged: %s at byte %" PRIu64 ": %s", range->file, range->offset,
                   what);
}

void inspect_refusal_text(const struct files *files, const struct journal_report *report, enum err err,
                          char ret_text[INSPECT_TEXT_BYTES])
{
    char place[STORAGE_NAME_MAX + 40] = "";
    const int number = files ? files_last_error(files) : 0;
    if (report->file[0]) (void)snprintf(place, sizeof place, "%s at byte %" PRIu64 ": ", report->file, report->offset);
    const char *what = err == ERR_IO && number != 0 ? loop_strerror(-number) : err_text(err);
    if (err == ERR_CORRUPT) what = "corrupt, or not a Quipu file";
    if (err == ERR_NEWER) what = "written by a newer version of quipu";
    if (err == ERR_INVALID) what = "it belongs to another cluster; check --cluster";
    (void)snprintf(ret_text, INSPECT_TEXT_BYTES, "%s%s", place, what);
}
