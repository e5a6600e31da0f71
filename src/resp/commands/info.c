/* SPDX-License-Identifier: Apache-2.0 */
/* INFO, with Redis's field names for clients and monitoring tools. Fields that Redis lacks start with quipu_. */
#include "command/shard_table.h"
#include "node/view.h"
#include "resp/call.h"
#include "resp/commands/saving.h"
#include "resp/handler.h"
#include "resp/pubsub/subscriber_counts.h"
#include "resp/topology/role.h"

#include <inttypes.h>

struct sources {
    const struct resp_session *session;
    struct service_info info;
};

static void put_text(struct buffer *out, const char *name, const char *value)
{
    buffer_printf(out, "%s:%s\r\n", name, value);
}

static void put_number(struct buffer *out, const char *name, uint64_t value)
{
    buffer_printf(out, "%s:%" PRIu64 "\r\n", name, value);
}

static void put_stat(struct buffer *out, const char *name, const struct sources *from, enum stats_item stat)
{
    const struct service *service = from->session->service;
    put_number(out, name, service->ops->stat(service->server, stat) - atomic_load(&service->resp->stats_since[stat]));
}

/* A human-readable size in powers of 1024. */
static void put_human(struct buffer *out, const char *name, uint64_t bytes)
{
    static const char units[] = "BKMGTPE";
    double size = (double)bytes;
    size_t unit = 0;
    for (; size >= 1024 && units[unit + 1] != 0; unit++) size /= 1024;
    if (unit == 0) {
        buffer_printf(out, "%s:%" PRIu64 "B\r\n", name, bytes);
    } else {
        buffer_printf(out, "%s:%.2f%c\r\n", name, size, units[unit]);
    }
}

static void put_server(struct buffer *out, const struct sources *from)
{
    const struct service *service = from->session->service;
    const struct service_info *info = &from->info;
    const struct view *view = service->ops->view(service->server);
    char replica[33];
    id128_hex(&view->replica, replica);
    put_text(out, "redis_version", REDIS_VERSION);
    put_text(out, "quipu_version", info->version);
    put_number(out, "quipu_meter_id_retention_ms", service->meter_id_retention_ms);
    put_text(out, "redis_git_sha1", "00000000");
    put_text(out, "redis_git_dirty", "0");
    put_text(out, "redis_mode", redirect_is_cluster(service) ? "cluster" : "standalone");
    put_number(out, "arch_bits", sizeof(void *) * 8);
    put_number(out, "process_id", info->pid);
    put_text(out, "run_id", replica);
    put_number(out, "tcp_port", info->port);
    put_number(out, "server_time_usec", service->ops->wall_us(service->server));
    put_number(out, "uptime_in_seconds", info->uptime_ms / 1000);
    put_number(out, "uptime_in_days", info->uptime_ms / 86400000);
    put_number(out, "quipu_workers", info->workers);
    put_text(out, "quipu_node", view->node);
    put_text(out, "quipu_cluster", view->cluster);
    view_drop(view);
}

static void put_clients(struct buffer *out, const struct sources *from)
{
    put_number(out, "connected_clients", from->info.clients);
    put_number(out, "maxclients", from->info.clients_max);
    put_number(out, "blocked_clients", atomic_load(&from->session->service->resp->clients.blocked));
}

static void put_memory(struct buffer *out, const struct sources *from)
{
    uint64_t resident = from->info.memory_bytes, counters = keyspace_bytes(from->session->service->keyspace);
    put_number(out, "used_memory", resident);
    put_human(out, "used_memory_human", resident);
    put_number(out, "used_memory_rss", resident);
    put_human(out, "used_memory_rss_human", resident);
    put_number(out, "used_memory_dataset", counters);
    put_number(out, "maxmemory", from->info.max_memory); /* the limit on used_memory_dataset */
    put_human(out, "maxmemory_human", from->info.max_memory);
    put_text(out, "maxmemory_policy", "noeviction");
    put_number(out, "mem_clients_normal", from->info.client_bytes);
    put_text(out, "mem_allocator", QUIPU_ALLOCATOR);
}

static void put_persistence(struct buffer *out, const struct sources *from)
{
    const struct service_info *info = &from->info;
    bool full = keyspace_writes_refused(from->session->service->keyspace) == ERR_FULL;
    const enum background_save save = background_save_state(from->session->service);
    put_number(out, "loading", status_is_loading(from->session->service));
    put_number(out, "async_loading", 0);
    put_number(out, "rdb_changes_since_last_save", 0);
    put_number(out, "rdb_bgsave_in_progress", save == BACKGROUND_SAVE_RUNNING);
    /* Monitoring alerts use these two fields. The journal is always up to date. */
    put_number(out, "rdb_last_save_time", info->data_dir_none ? 0 : session_now_us(from->session) / 1000000);
    put_text(out, "rdb_last_bgsave_status", full || save == BACKGROUND_SAVE_FAILED ? "err" : "ok");
    put_number(out, "aof_enabled", !info->data_dir_none);
    put_number(out, "aof_rewrite_in_progress", 0);
    put_text(out, "aof_last_write_status", full ? "err" : "ok");
    put_number(out, "aof_current_size", info->journal_bytes);
    put_text(out, "quipu_durability", info->data_dir_none ? "none" : info->durability_sync ? "sync" : "async");
    put_number(out, "quipu_snapshot_bytes", info->snapshot_bytes);
    put_number(out, "quipu_journal_sync_p99_usec", info->journal_sync_p99_us);
}

static void put_stats(struct buffer *out, const struct sources *from)
{
    put_stat(out, "total_connections_received", from, STAT_connections);
    put_stat(out, "total_commands_processed", from, STAT_resp_commands);
    put_stat(out, "total_net_input_bytes", from, STAT_bytes_in);
    put_stat(out, "total_net_output_bytes", from, STAT_bytes_out);
    put_stat(out, "rejected_connections", from, STAT_connections_refused);
    put_stat(out, "total_error_replies", from, STAT_resp_errors);
    const uint64_t expired_since = atomic_load(&from->session->service->resp->expired_since);
    const uint64_t expired = keyspace_count_keys(from->session->service->keyspace, ALL_DATABASES).expired;
    put_number(out, "expired_keys", expired - expired_since);
    put_number(out, "evicted_keys", 0);
    put_stat(out, "evicted_clients", from, STAT_clients_evicted);
    put_stat(out, "keyspace_hits", from, STAT_keyspace_hits);
    put_stat(out, "keyspace_misses", from, STAT_keyspace_misses);
    put_number(out, "pubsub_channels",
               subscriber_counts_size(from->session->service->resp->subscriber_counts, SUBSCRIPTION_CHANNEL));
    put_number(out, "pubsub_patterns",
               subscriber_counts_size(from->session->service->resp->subscriber_counts, SUBSCRIPTION_PATTERN));
    put_stat(out, "quipu_increments", from, STAT_increments);
    put_stat(out, "quipu_reads", from, STAT_reads);
    put_stat(out, "quipu_http_requests", from, STAT_http_requests);
    put_stat(out, "quipu_protocol_errors", from, STAT_protocol_errors);
    put_stat(out, "quipu_unsupported_commands", from, STAT_unsupported_commands);
    put_stat(out, "quipu_non_integer_values", from, STAT_non_integer_values);
    put_stat(out, "quipu_commits", from, STAT_commits);
    put_stat(out, "quipu_journal_syncs", from, STAT_journal_syncs);
}

static void put_replication(struct buffer *out, const struct sources *from)
{
    const struct service *service = from->session->service;
    const struct view *view = service->ops->view(service->server);
    uint64_t peers = 0;
    for (uint32_t i = 0; i < view->members_count; i++) peers += view_member_is_peer(&view->members[i]);
    view_drop(view);
    role_write_info(service, out);
    put_number(out, "quipu_peers", peers);
    put_number(out, "quipu_duplicates_waiting", keyspace_id_stats(service->keyspace).waiting);
}

static void put_seconds(struct buffer *out, const char *name, uint64_t us)
{
    buffer_printf(out, "%s:%" PRIu64 ".%06" PRIu64 "\r\n", name, us / 1000000, us % 1000000);
}

static void put_cpu(struct buffer *out, const struct sources *from)
{
    put_seconds(out, "used_cpu_sys", from->info.cpu_system_us);
    put_seconds(out, "used_cpu_user", from->info.cpu_user_us);
}

static void put_cluster(struct buffer *out, const struct sources *from)
{
    put_number(out, "cluster_enabled", redirect_is_cluster(from->session->service)); /* Redis Cluster mode */
    const struct shard_table *table = from->session->service->shard_table;
    if (table) put_number(out, "quipu_shards", table->count);
}

static void put_keyspace(struct buffer *out, const struct sources *from)
{
    for (uint32_t db = 0; db < DATABASES; db++) {
        const struct key_counts n = keyspace_count_keys(from->session->service->keyspace, db);
        if (n.keys > 0)
            buffer_printf(out, "db%u:keys=%" PRIu64 ",expires=%" PRIu64 ",avg_ttl=0\r\n", db, n.keys, n.with_ttl);
    }
}

static void put_command_stats(struct buffer *out, const struct sources *from, const struct command *c)
{
    const struct call_totals sum = resp_stats_sum(&from->session->service->resp->stats, command_number(c));
    if (sum.calls + sum.rejected == 0) return;
    buffer_printf(out,
                  "cmdstat_%s:calls=%" PRIu64 ",usec=%" PRIu64 ",usec_per_call=%.2f,rejected_calls=%" PRIu64
                  ",failed_calls=%" PRIu64 "\r\n",
                  command_full_name(c).text, sum.calls, sum.us, sum.calls > 0 ? (double)sum.us / (double)sum.calls : 0,
                  sum.rejected, sum.failed);
}

static void put_commands(struct buffer *out, const struct sources *from)
{
    for (const struct command *c = command_next(NULL); c; c = command_next(c)) put_command_stats(out, from, c);
}

static void put_errors(struct buffer *out, const struct sources *from)
{
    resp_stats_write_errors(&from->session->service->resp->stats, out);
}

struct section {
    const char *name, *title;
    void (*put)(struct buffer *out, const struct sources *from); /* NULL: the section is empty */
    bool is_extra;                                               /* shown only by name, or with "all" */
};

static const struct section sections[] = {
    { "server", "Server", put_server, false },
    { "clients", "Clients", put_clients, false },
    { "memory", "Memory", put_memory, false },
    { "persistence", "Persistence", put_persistence, false },
    { "stats", "Stats", put_stats, false },
    { "replication", "Replication", put_replication, false },
    { "cpu", "CPU", put_cpu, false },
    { "modules", "Modules", NULL, false },
    { "commandstats", "Commandstats", put_commands, true },
    { "errorstats", "Errorstats", put_errors, false },
    { "cluster", "Cluster", put_cluster, false },
    { "keyspace", "Keyspace", put_keyspace, false },
};
#define SECTIONS_COUNT (sizeof sections / sizeof sections[0])

static bool section_is_wanted(const struct section *section, const struct request *q)
{
    if (q->argc == 1) return !section->is_extra;
    for (uint32_t i = 1; i < q->argc; i++) {
        struct bytes arg = request_arg(q, i);
        if (arg_is(arg, section->name) || arg_is(arg, "all") || arg_is(arg, "everything")) return true;
        if (arg_is(arg, "default") && !section->is_extra) return true;
    }
    return false;
}

void server_info(struct resp_session *s, const struct request *q)
{
    struct sources from = { .session = s };
    session_flush_stats(s); /* include the earlier commands of this pipeline */
    s->service->ops->info(s->service->server, &from.info);
    struct buffer text = { 0 };
    for (size_t i = 0; i < SECTIONS_COUNT; i++) {
        if (!section_is_wanted(&sections[i], q)) continue;
        buffer_printf(&text, "%s# %s\r\n", text.len > 0 ? "\r\n" : "", sections[i].title);
        if (sections[i].put) sections[i].put(&text, &from);
    }
    reply_owned(&s->reply, &text);
}
