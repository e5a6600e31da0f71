/* SPDX-License-Identifier: Apache-2.0 */
/* Prometheus text, format 0.0.4. Base units; one label per peer, never one per counter. */
#include "command/ledger/ledger.h"
#include "command/memory_report.h"
#include "command/meter/meters.h"
#include "command/meter/unverified.h"
#include "command/metric.h"
#include "http/exchange.h"

#include <inttypes.h>

/* Shown as a decimal fraction with all its digits. */
struct fraction {
    uint64_t value, per_one; /* per_one: 1, 1,000 or 1,000,000 */
};

static void write_fraction(struct buffer *out, struct fraction f)
{
    int digits = f.per_one == 1000 ? 3 : 6;
    buffer_printf(out, " %" PRIu64, f.value / f.per_one);
    if (f.per_one > 1) buffer_printf(out, ".%0*" PRIu64, digits, f.value % f.per_one);
    buffer_u8(out, '\n');
}

static void write_label(struct buffer *out, const char *value)
{
    buffer_u8(out, '"');
    for (const char *at = value; *at; at++) {
        if (*at == '\n') {
            buffer_text(out, "\\n");
            continue;
        }
        if (*at == '\\' || *at == '"') buffer_u8(out, '\\');
        buffer_u8(out, (uint8_t)*at);
    }
    buffer_u8(out, '"');
}

static void write_ids(struct buffer *out, const struct service *service)
{
    const struct id_stats ids = keyspace_id_stats(service->keyspace);
    metric_gauge(out, "quipu_ids", ids.count, "Recent ids that the node keeps to recognize retries.");
    metric_gauge(out, "quipu_ids_memory_bytes", ids.bytes, "Memory used by recent ids.");
    metric_gauge(out, "quipu_ids_memory_exempt_bytes", ids.exempt_bytes,
                 "Part of the ids' memory that does not count toward refusing new ids.");
    metric_gauge(out, "quipu_ids_memory_limit_bytes", ids.bytes_max,
                 "Memory at which the node drops old ids or refuses new ones.");
    metric_gauge(out, "quipu_duplicates_waiting", ids.waiting,
                 "Increments that count twice until all members are reachable.");
    metric_gauge(out, "quipu_usage_unverified", unverified_usage_range(command_unverified_usage(service)).to_ms > 0,
                 "Whether usage may be missing or may have counted twice, until an admin runs quipu accept-usage.");
    metric_total(out, "quipu_duplicates_corrected_total", ids.corrected,
                 "Duplicate increments that this node has corrected.");
    metric_total(out, "quipu_ids_abandoned_total", ids.abandoned,
                 "Ids dropped early; their increments may have counted twice.");
    metric_total(out, "quipu_meter_ids_stored_total", ids.stored, "Recent ids that this node has stored in meters.");
    metric_total(out, "quipu_meter_ids_evicted_total", ids.evicted,
                 "Ids of events without a time that were dropped early to stay within --max-memory.");
    metric_total(out, "quipu_meter_late_replays_total", ids.late_replays,
                 "Resent events that their meter recognized after the id window.");
}

static void write_expiry(struct buffer *out, const struct service *service)
{
    const struct key_counts counts = keyspace_count_keys(service->keyspace, ALL_DATABASES);
    metric_gauge(out, "quipu_counters_with_ttl", counts.with_ttl, "Counters with a TTL.");
    metric_total(out, "quipu_counters_expired_total", counts.expired, "Counters that have expired.");
    const struct tombstones tombstones = keyspace_tombstones(service->keyspace);
    metric_gauge(out, "quipu_tombstones", tombstones.count, "Deleted or expired counters awaiting garbage collection.");
    metric_gauge(out, "quipu_tombstones_memory_bytes", tombstones.bytes,
                 "Estimated part of the counters' memory that awaits garbage collection.");
}

static void write_memory_contents(struct buffer *out, const struct service *service)
{
    const struct memory_contents contents = memory_report_contents(service);
    metric_header(out, "quipu_memory_contents_bytes", "gauge",
                  "Estimated parts of the counters' memory, by kind of data.");
    for (enum memory_kind kind = 0; kind < MEMORY_KINDS; kind++)
        buffer_printf(out, "quipu_memory_contents_bytes{kind=\"%s\"} %" PRIu64 "\n", memory_kind_name(kind),
                      contents.bytes[kind]);
}

static void write_ledger(struct buffer *out, const struct service *service)
{
    struct ledger_status status;
    ledger_read_status(service, &status);
    metric_gauge(out, "quipu_ledger_enabled", status.settings.is_enabled, "Whether budget steps write ledger rows.");
    metric_gauge(out, "quipu_ledger_waiting_rows", status.waiting, "Ledger rows that have not been exported yet.");
    metric_gauge(out, "quipu_ledger_waiting_rows_limit", status.waiting_max,
                 "Waiting rows at which new charges and holds are refused, or costs are summarized.");
    metric_gauge(out, "quipu_ledger_oldest_row_age_seconds", ledger_oldest_age_ms(&status) / 1000,
                 "How long the oldest ledger row has waited for its export, 0 if none waits.");
}

static void write_stats(struct buffer *out, const struct service *service)
{
    static const struct {
        const char *name, *help;
    } texts[] = {
#define X(name, help) { "quipu_" #name "_total", help },
        STATS_LIST(X)
#undef X
    };
    for (int stat = 0; stat < STAT_COUNT; stat++) {
        uint64_t value = service->ops->stat(service->server, (enum stats_item)stat);
        metric_total(out, texts[stat].name, value, texts[stat].help);
    }
}

static void write_service(struct buffer *out, const struct service *service)
{
    struct service_info info = { 0 };
    service->ops->info(service->server, &info);
    metric_header(out, "quipu_build_info", "gauge", "Always 1; the label gives this node's version.");
    buffer_text(out, "quipu_build_info{version=");
    write_label(out, info.version);
    buffer_text(out, "} 1\n");
    metric_gauge(out, "quipu_connected_clients", info.clients, "Open client connections.");
    metric_gauge(out, "quipu_clients_limit", info.clients_max, "Client connections at which new ones are refused.");
    metric_gauge(out, "quipu_clients_memory_bytes", info.client_bytes, "Memory used by client buffers.");
    metric_gauge(out, "quipu_clients_memory_limit_bytes", info.client_bytes_max,
                 "Memory at which the largest clients are disconnected.");
    metric_gauge(out, "quipu_workers", info.workers, "Worker threads.");
    metric_gauge(out, "quipu_counters", keyspace_count(service->keyspace), "Number of counters.");
    metric_gauge(out, "quipu_counters_memory_bytes", keyspace_bytes(service->keyspace), "Memory used by counters.");
    metric_gauge(out, "quipu_counters_memory_limit_bytes", info.max_memory,
                 "Memory at which new counters are refused, 0 for no limit.");
    metric_gauge(out, "quipu_meters_reserve_bytes", command_meter_reserve_bytes(service),
                 "Memory above the counters' limit in which existing meters keep recording.");
    metric_gauge(out, "quipu_journal_disk_bytes", info.journal_bytes, "Size of the journal on disk.");
    metric_gauge(out, "quipu_snapshot_disk_bytes", info.snapshot_bytes, "Size of the newest snapshot on disk.");
    metric_header(out, "quipu_journal_sync_p99_seconds", "gauge", "Journal sync latency, 99th percentile.");
    buffer_text(out, "quipu_journal_sync_p99_seconds");
    write_fraction(out, (struct fraction){ info.journal_sync_p99_us, 1000000 });
    metric_header(out, "process_cpu_seconds_total", "counter", "User and system CPU time.");
    buffer_text(out, "process_cpu_seconds_total");
    write_fraction(out, (struct fraction){ info.cpu_user_us + info.cpu_system_us, 1000000 });
    metric_gauge(out, "process_resident_memory_bytes", info.memory_bytes, "Resident memory.");
    metric_gauge(out, "process_start_time_seconds", info.started_at_s, "Process start time as a Unix timestamp.");
}

/* One metric with a line for each other member. */
struct peer_metric {
    const char *name, *help;
    struct fraction value;
};

enum { PEER_UP, PEER_RELAYED, PEER_METRICS = 8 };

static struct peer_metric peer_metric_of(const struct view_member *m, size_t index)
{
    const struct peer_metric metrics[] = {
        [PEER_UP] = { "quipu_peer_up", "Whether the peer is connected, directly or through a relay.", { m->heard, 1 } },
        [PEER_RELAYED] = { "quipu_peer_relayed",
                           "Whether another member relays the link to the peer; if none does, the label is empty.",
                           { m->relay[0] != '\0', 1 } },
        { "quipu_peer_excused",
          "Whether garbage collection has stopped waiting for the absent peer.",
          { m->is_excused, 1 } },
        { "quipu_peer_differing_settings",
          "Settings that must match but differ on the peer.",
          { (uint64_t)__builtin_popcount(m->differing_settings), 1 } },
        { "quipu_replication_lag_entries",
          "Local entries that the peer has not acknowledged as durable.",
          { m->lag_entries, 1 } },
        { "quipu_replication_lag_seconds",
          "Age of the oldest entry that the peer has not acknowledged.",
          { m->lag_ms, 1000 } },
        { "quipu_peer_round_trip_seconds",
          "Last measured round-trip time to the peer, 0 if unknown.",
          { m->rtt_us, 1000000 } },
        { "quipu_peer_silence_seconds", "Time since the last message from the peer.", { m->last_heard_ms, 1000 } },
    };
    _Static_assert(sizeof metrics / sizeof *metrics == PEER_METRICS, "update PEER_METRICS");
    return metrics[index];
}

static void write_peer_metric(struct buffer *out, const struct view *view, size_t index)
{
    const struct peer_metric metric = peer_metric_of(&(struct view_member){ 0 }, index);
    bool begun = false;
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (member->is_self || member->state == MEMBER_LEFT) continue;
        if (!begun) metric_header(out, metric.name, "gauge", metric.help);
        begun = true;
        buffer_text(out, metric.name);
        buffer_text(out, "{peer=");
        write_label(out, member->node);
        if (index == PEER_RELAYED) {
            buffer_text(out, ",relay=");
            write_label(out, member->relay);
        }
        buffer_u8(out, '}');
        write_fraction(out, peer_metric_of(member, index).value);
    }
    for (uint32_t i = 0; index == PEER_UP && i < view->contacts_count; i++) {
        if (!view->contacts[i].is_unreached) continue;
        if (!begun) metric_header(out, metric.name, "gauge", metric.help);
        begun = true;
        buffer_printf(out, "%s{peer=", metric.name);
        write_label(out, view->contacts[i].address);
        buffer_text(out, "} 0\n");
    }
}

static void write_wait_labels(struct buffer *out, const char *name, const struct view_wait *wait)
{
    buffer_printf(out, "%s{cause=\"%s\",member=", name, wait_cause_name(wait->cause));
    write_label(out, wait->member);
    buffer_u8(out, '}');
}

static void write_waits(struct buffer *out, const struct view *view)
{
    const char *total = "quipu_wait_seconds_total", *slow = "quipu_wait_slow";
    if (view->waits_count == 0) return;
    metric_header(out, total, "counter",
                  "Time that connections have waited, by the responsible member and the cause: disk, script, lock, "
                  "votes, barrier or catch_up.");
    for (const struct view_wait *wait = view->waits; wait < view->waits + view->waits_count; wait++) {
        write_wait_labels(out, total, wait);
        write_fraction(out, (struct fraction){ wait->waited_us, 1000000 });
    }
    metric_header(out, slow, "gauge", "Whether the node warns of long waits for that member and cause.");
    for (const struct view_wait *wait = view->waits; wait < view->waits + view->waits_count; wait++) {
        write_wait_labels(out, slow, wait);
        buffer_text(out, wait->warning[0] ? " 1\n" : " 0\n");
    }
}

static void write_strict(struct buffer *out, const struct view_strict *strict, bool is_ready)
{
    metric_gauge(out, "quipu_strict_ready", is_ready, "Whether /readyz/strict returns 200.");
    metric_gauge(out, "quipu_strict_used", strict->is_used, "Whether the region has ever had a strict command.");
    metric_gauge(out, "quipu_strict_voters_chosen", strict->is_chosen, "Whether the region has chosen its voters.");
    metric_gauge(out, "quipu_strict_voters", strict->voters, "The region's voters, or its members until it has any.");
    metric_gauge(out, "quipu_strict_voters_reachable", strict->reachable,
                 "Voters that answer this node, including itself.");
    metric_gauge(out, "quipu_strict_failures_tolerated", strict->spare,
                 "How many more voters may fail before strict commands are refused.");
}

static void write_cluster(struct buffer *out, const struct service *service)
{
    const struct view *view = service->ops->view(service->server);
    uint64_t up = 0;
    for (uint32_t i = 0; i < view->members_count; i++) up += view_member_is_peer(&view->members[i]);
    bool accepts = keyspace_writes_refused(service->keyspace) == ERR_OK;
    const bool is_ready = view->ready && !view->stopping && accepts;
    metric_gauge(out, "quipu_ready", is_ready, "Whether /readyz returns 200.");
    write_strict(out, &view->strict, cluster_is_ready_for_strict(service, view));
    metric_gauge(out, "quipu_writes_refused", !accepts, "Whether writes are refused: disk full or shutting down.");
    metric_gauge(out, "quipu_disk_stuck", view->self->status.disk.is_stuck,
                 "Whether this node is not ready because its disk is stuck.");
    metric_gauge(out, "quipu_loading", status_is_loading(service), "Whether reads wait for the initial sync.");
    metric_header(out, "quipu_initial_sync_ratio", "gauge", "Progress of the initial sync, 1 if none is pending.");
    buffer_text(out, "quipu_initial_sync_ratio");
    write_fraction(out, (struct fraction){ (uint64_t)view->sync_percent * 10, 1000 });
    metric_gauge(out, "quipu_clock_off", view->clock.is_off, "Whether this node's clock is wrong by over a minute.");
    metric_header(out, "quipu_clock_ahead_seconds", "gauge",
                  "How far this node's clock is ahead of the majority of its peers.");
    buffer_printf(out, "quipu_clock_ahead_seconds %" PRId64 "\n", view->clock.ahead_ms / 1000);
    metric_gauge(out, "quipu_clock_skewed", view->clock.source != TIME_WALL,
                 "Whether this node's clock differs from most peers', or has just jumped, by 2 s or more.");
    if (view->self && view->self->status.usage.disk_bytes > 0)
        metric_gauge(out, "quipu_disk_free_bytes", view->self->status.usage.disk_free_bytes,
                     "Free space on the data directory's file system.");
    metric_gauge(out, "quipu_forget_after_seconds", (view->forget_after_ms + 999) / 1000,
                 "How long a member is down before it is removed automatically, 0 for never.");
    metric_gauge(out, "quipu_peers_up", up, "Peers that are connected, directly or through a relay.");
    metric_gauge(out, "quipu_replicas", view->replicas_count, "Replica IDs known to this node.");
    for (size_t i = 0; i < PEER_METRICS; i++) write_peer_metric(out, view, i);
    write_waits(out, view);
    view_drop(view);
}

void metrics_get(struct exchange *x)
{
    struct buffer *body = &x->answer->body;
    x->answer->media = "text/plain; version=0.0.4; charset=utf-8";
    write_service(body, x->service);
    write_stats(body, x->service);
    write_ids(body, x->service);
    write_expiry(body, x->service);
    write_memory_contents(body, x->service);
    write_ledger(body, x->service);
    write_cluster(body, x->service);
    if (x->service->ops->metrics) x->service->ops->metrics(x->service->server, body);
}
