/* SPDX-License-Identifier: Apache-2.0 */
#include "server/boot.h"

#include "node/cluster_label.h"
#include "os/entropy.h"
#include "os/log.h"
#include "os/loop.h"
#include "server/disk/boot_id.h"
#include "server/disk/inspect.h"
#include "server/disk/origin.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define STRIPES_PER_WORKER 8 /* fewer stripes let a commit collect more per lock */
#define STRIPES_MIN 16
#define STRIPES_MAX 4096

static enum err open_directory(const struct settings *s, struct boot *b, char ret_error[BOOT_ERROR_BYTES])
{
    if (s->data_dir_none) {
        b->storage = null_storage();
        return ERR_OK;
    }
    errno = 0;
    enum err err = files_open(s->data_dir, &b->files);
    if (err == ERR_OK) {
        b->storage = files_storage(b->files);
        return ERR_OK;
    }
    const char *cause = errno != 0 ? loop_strerror(-errno) : err_text(err);
    if (err == ERR_LOCKED) cause = err_text(err);
    if (err == ERR_INVALID) cause = "not a directory";
    (void)snprintf(ret_error, BOOT_ERROR_BYTES, "data directory %s: %s", s->data_dir, cause);
    return err;
}

static void find_unfinished(void *context, const char *name, uint64_t bytes)
{
    const size_t len = strlen(name), end = sizeof FILES_UNFINISHED - 1;
    (void)bytes;
    if (len > end && strcmp(name + len - end, FILES_UNFINISHED) == 0)
        (void)snprintf(context, STORAGE_NAME_MAX, "%s", name);
}

/* An interrupted restore could otherwise look like a complete journal, or an empty one. */
static enum err refuse_unfinished(const struct settings *s, const struct boot *b, char ret_error[BOOT_ERROR_BYTES])
{
    char name[STORAGE_NAME_MAX] = "";
    if (s->data_dir_none) return ERR_OK;
    const enum err err = b->storage.ops->list(b->storage.disk, find_unfinished, name);
    if (err != ERR_OK || !name[0]) return ERR_OK; /* opening the journal reports any error */
    (void)snprintf(ret_error, BOOT_ERROR_BYTES,
                   "data directory %s: %s: incomplete restore; empty the directory and restore again", s->data_dir,
                   name);
    return ERR_CORRUPT;
}

/* Enough stripes that workers rarely contend. */
static uint32_t stripes_for(uint32_t workers)
{
    uint32_t stripes = STRIPES_MIN;
    while (stripes < STRIPES_MAX && stripes < workers * STRIPES_PER_WORKER) stripes *= 2;
    return stripes;
}

static enum err make_node(const struct settings *s, struct stats *stats, struct boot *b,
                          char ret_error[BOOT_ERROR_BYTES])
{
    b->incarnation_id = entropy_u64();
    struct node_options options = {
        .name = s->node.text,
        .cluster = s->cluster_label,
        .seeds = (const char *const *)s->peers,
        .seeds_count = s->peers_count,
        .heartbeat_ms = s->heartbeat_ms,
        .region = s->region,
        .consistency = s->consistency,
        .barrier_timeout_ms = s->barrier_timeout_ms,
        .peer_timeout_ms = s->peer_timeout_ms,
        .backoff_ms_min = s->backoff_ms_min,
        .backoff_ms_max = s->backoff_ms_max,
        .durability_sync = s->durability_sync,
        .is_diskless = s->data_dir_none,
        .gc_enabled = s->reclaims,
        .grace_ms = s->outage_grace_ms,
        .forget_after_ms = s->forget_after_ms,
        .retention_ms = s->retire_deleted_after_ms,
        .has_discovery = s->discover != DISCOVER_OFF,
        .serves_partial = s->serves_partial,
        .stripes = stripes_for(s->workers),
        .hash_seed = entropy_u64(),
        .random_seed = entropy_u64(),
        .incarnation_id = b->incarnation_id,
        .replica = entropy_id(),
        .stats = stats,
    };
    enum err err = node_new(&options, &b->node);
    if (err == ERR_OK && s->kubernetes_account[0] != '\0') node_runs_in_pod(b->node);
    if (err == ERR_OK) keyspace_limit_bytes(node_keyspace(b->node), s->max_memory);
    if (err == ERR_OK) keyspace_limit_ids(node_keyspace(b->node), s->id_window_ms, s->id_memory);
    if (err != ERR_OK) (void)snprintf(ret_error, BOOT_ERROR_BYTES, "cannot start: %s", err_text(err));
    return err;
}

static void log_corrupt_ranges(const struct settings *s, const struct journal_report *report)
{
    char text[INSPECT_TEXT_BYTES];
    for (uint64_t i = 0; i < report->corrupt_count && i < JOURNAL_CORRUPT_RANGES_MAX; i++) {
        inspect_corruption_text(&report->corrupt_ranges[i], text);
        log_event(LOG_ERROR, "{path}: {detail}; the file is kept", log_kind("journal_corrupt"),
                  log_text("path", s->data_dir), log_text("detail", text));
    }
    if (report->corrupt_count > JOURNAL_CORRUPT_RANGES_MAX)
        log_event(LOG_ERROR, "{path}: damaged: {ranges} more corrupt ranges", log_kind("journal_corrupt"),
                  log_text("path", s->data_dir),
                  log_number("ranges", (int64_t)(report->corrupt_count - JOURNAL_CORRUPT_RANGES_MAX)));
}

/* For a journal with another cluster label. False: the name differs, and not only the range. */
static bool describe_other_slots(const struct settings *s, struct files *files, char ret_text[INSPECT_TEXT_BYTES])
{
    struct contents found;
    if (inspect_identity(files, &found) != ERR_OK || strcmp(found.cluster, s->cluster) != 0) return false;
    const struct bytes own = cluster_label_slots(bytes_of_text(s->cluster_label));
    (void)snprintf(ret_text, INSPECT_TEXT_BYTES,
                   "it holds slots %s, but this node has slots %.*s; %s --shards-file, or change the shards with quipu "
                   "import into a new cluster",
                   found.slots[0] ? found.slots : CLUSTER_LABEL_ALL_SLOTS, (int)own.len, (const char *)own.ptr,
                   s->shard_table ? "check" : "add");
    return true;
}

static enum err recover(const struct settings *s, struct boot *b, char ret_error[BOOT_ERROR_BYTES])
{
    uint64_t began_ns = uv_hrtime();
    struct journal_options options = { .storage = b->storage,
                                       .id = entropy_id(),
                                       .is_continued = node_record_is_continued };
    struct journal_report report = { 0 };
    enum err err = journal_open(&options, node_recover, b->node, &b->journal, &report);
    if (err != ERR_OK) {
        char text[INSPECT_TEXT_BYTES];
        if (err != ERR_INVALID || !describe_other_slots(s, b->files, text))
            inspect_refusal_text(b->files, &report, err, text);
        (void)snprintf(ret_error, BOOT_ERROR_BYTES, "data directory %s: %s; nothing was changed", s->data_dir, text);
        return err;
    }
    if (s->data_dir_none) return ERR_OK;
    log_corrupt_ranges(s, &report);
    if (report.torn_bytes > 0)
        log_event(LOG_WARN, "{path}: truncated an incomplete write of {bytes} bytes", log_kind("journal_truncated"),
                  log_text("path", s->data_dir), log_number("bytes", (int64_t)report.torn_bytes));
    log_event(LOG_INFO, "{path}: {state}, {records} records of {bytes} bytes in {duration_ms} ms",
              log_kind("journal_opened"), log_text("path", s->data_dir),
              log_text("state", report.is_new ? "new" : "recovered"), log_number("records", (int64_t)report.records),
              log_number("bytes", (int64_t)report.bytes),
              log_number("duration_ms", (int64_t)((uv_hrtime() - began_ns) / 1000000)));
    return ERR_OK;
}

/* `quipu restore` leaves a marker file, named after the backup's replica id and last sequence number. */
static void find_restore_marker(void *context, const char *name, uint64_t bytes)
{
    struct boot *b = context;
    struct id128 replica;
    (void)bytes;
    if (strncmp(name, FILES_RESTORED, strlen(FILES_RESTORED)) != 0) return;
    const char *at = name + strlen(FILES_RESTORED);
    if (strspn(at, "0123456789abcdef") != 2 * sizeof replica || at[2 * sizeof replica] != '-') return;
    for (size_t i = 0; i < sizeof replica; i++, at += 2) replica.bytes[i] = (uint8_t)hex_value((const uint8_t *)at, 2);
    b->was_restored = true;
    node_was_restored(b->node, &replica, strtoull(at + 1, NULL, 10));
}

static enum err detect_copy(const struct settings *s, const struct boot *b, char ret_error[BOOT_ERROR_BYTES])
{
    const struct view *view;
    const enum err err = node_view(b->node, 0, &view);
    if (err != ERR_OK) {
        (void)snprintf(ret_error, BOOT_ERROR_BYTES, "cannot start: %s", err_text(err));
        return err;
    }
    struct origin_position position = { .replica = view->replica };
    for (uint32_t i = 0; i < view->replicas_count; i++) {
        if (id128_equal(&view->replicas[i].id, &view->replica)) position.seq = view->replicas[i].known;
    }
    view_drop(view);
    const bool is_copy = origin_is_copy(files_directory(b->files), &position);
    if (is_copy) {
        node_was_copied(b->node);
        log_line(LOG_INFO, "%s: this data directory is a copy; the node may take a new replica ID", s->data_dir);
    }
    const int error = origin_record(files_directory(b->files), is_copy ? &position : NULL);
    if (error != 0)
        log_line(LOG_WARN, "%s: cannot write the file `origin`: %s; a copy of this directory may go undetected",
                 s->data_dir, loop_strerror(-error));
    return ERR_OK;
}

enum err boot_open(const struct settings *settings, struct stats *stats, struct boot *ret_boot,
                   char ret_error[BOOT_ERROR_BYTES])
{
    struct boot b = { 0 };
    enum err err = open_directory(settings, &b, ret_error);
    if (err == ERR_OK) err = refuse_unfinished(settings, &b, ret_error);
    if (err == ERR_OK) err = make_node(settings, stats, &b, ret_error);
    if (err == ERR_OK) err = recover(settings, &b, ret_error);
    if (err == ERR_OK && b.files) err = b.storage.ops->list(b.storage.disk, find_restore_marker, &b);
    if (err == ERR_OK && b.files) err = detect_copy(settings, &b, ret_error);
    if (err == ERR_OK && b.files) node_set_boot_id(b.node, boot_id_read(files_directory(b.files)));
    if (err != ERR_OK) {
        boot_release(&b);
        return err;
    }
    *ret_boot = b;
    return ERR_OK;
}

void boot_release(struct boot *b)
{
    journal_close(b->journal);
    node_free(b->node);
    files_close(b->files);
    *b = (struct boot){ 0 };
}
