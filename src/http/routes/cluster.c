/* SPDX-License-Identifier: Apache-2.0 */
/* This node's view of the cluster, membership changes, the digest for verify, and health checks. */
#include "command/admin.h"
#include "command/admission.h"
#include "command/ledger/ledger.h"
#include "command/memory_report.h"
#include "command/meter/calendar.h"
#include "command/meter/unverified.h"
#include "http/exchange.h"

#include <inttypes.h>
#include <stdio.h>

/* Adds a member to an object that already has one. */
static void write_text(struct buffer *out, const char *key, const char *text)
{
    buffer_printf(out, ",\"%s\":", key);
    json_write_text(out, bytes_of_text(text));
}

static void write_id(struct buffer *out, const struct id128 *id)
{
    char hex[33];
    id128_hex(id, hex);
    buffer_printf(out, "\"%s\"", hex);
}

static void write_status(struct buffer *out, const struct member_status *status, bool is_primary)
{
    const struct member_usage *usage = &status->usage;
    if (!usage->version[0]) return; /* not reached yet */
    buffer_printf(out, ",\"ready\":%s,\"synced\":%s,\"primary\":%s,\"version\":", status->is_ready ? "true" : "false",
                  status->rank > 0 ? "true" : "false", is_primary ? "true" : "false");
    json_write_text(out, bytes_of_text(usage->version));
    buffer_printf(out, ",\"memory_bytes\":%" PRIu64 ",\"disk_bytes\":%" PRIu64 ",\"disk_free_bytes\":%" PRIu64,
                  usage->memory_bytes, usage->disk_bytes, usage->disk_free_bytes);
    if (disk_state_of(status->disk) != DISK_OK) write_text(out, "disk", status->disk.is_stuck ? "stuck" : "slow");
    if (status->has_consistency) buffer_printf(out, ",\"consistency\":\"%s\"", consistency_name(status->consistency));
    if (status->region[0]) write_text(out, "region", status->region);
}

static void write_differing_settings(struct buffer *out, uint32_t differing)
{
    const char *separator = ",\"differing_settings\":[";
    for (uint32_t i = 0; i < SHARED_SETTING_COUNT; i++) {
        if (!(differing >> i & 1)) continue;
        buffer_printf(out, "%s\"%s\"", separator, shared_setting_name(i));
        separator = ",";
    }
    if (differing != 0) buffer_u8(out, ']');
}

static void write_member(struct buffer *out, const struct view *view, const struct view_member *member)
{
    buffer_text(out, "{\"node\":");
    json_write_text(out, bytes_of_text(member->node));
    write_text(out, "state", member_state_text(member->state));
    write_text(out, "address", member->address);
    buffer_printf(out, ",\"rtt_ms\":%" PRIu64 ".%03" PRIu64, member->rtt_us / 1000, member->rtt_us % 1000);
    buffer_printf(out, ",\"last_heard_ms\":%" PRIu64, member->last_heard_ms);
    buffer_printf(out, ",\"ever_heard\":%s", member->ever_heard ? "true" : "false");
    if (member->relay[0]) write_text(out, "relay", member->relay);
    if (member->is_excused) buffer_text(out, ",\"excused\":true");
    if (member->is_replaced) buffer_text(out, ",\"replaced\":true");
    if (member->is_foreign) buffer_text(out, ",\"other_region\":true");
    if (member->is_voter) buffer_text(out, ",\"voter\":true");
    if (member->lacks_quorum) buffer_text(out, ",\"forget_overrides_vote\":true");
    write_differing_settings(out, member->differing_settings);
    write_status(out, &member->status, member == view->primary);
    buffer_printf(out, ",\"lag_entries\":%" PRIu64 ",\"lag_ms\":%" PRIu64 "}", member->lag_entries, member->lag_ms);
}

static void write_contacts(struct buffer *out, const struct view *view)
{
    buffer_text(out, ",\"contacts\":[");
    for (uint32_t i = 0; i < view->contacts_count; i++) {
        const struct view_contact *contact = &view->contacts[i];
        buffer_text(out, i > 0 ? ",{\"address\":" : "{\"address\":");
        json_write_text(out, bytes_of_text(contact->address));
        buffer_printf(out, ",\"state\":\"%s\",\"unreached\":%s,\"error\":", contact->state,
                      contact->is_unreached ? "true" : "false");
        json_write_text(out, bytes_of_text(contact->error));
        buffer_u8(out, '}');
    }
    buffer_u8(out, ']');
}

static void write_cluster_ids(struct buffer *out, const struct view *view)
{
    if (view->cluster_id != 0) buffer_printf(out, ",\"cluster_id\":\"" CLUSTER_ID_FORMAT "\"", view->cluster_id);
    buffer_text(out, ",\"foreign_nodes\":[");
    for (uint32_t i = 0; i < view->foreign_nodes_count; i++) {
        const struct view_foreign_node *foreign = &view->foreign_nodes[i];
        buffer_printf(out, "%s{\"cluster_id\":\"" CLUSTER_ID_FORMAT "\"", i > 0 ? "," : "", foreign->cluster_id);
        write_text(out, "node", foreign->node);
        write_text(out, "error", foreign->error);
        buffer_u8(out, '}');
    }
    buffer_u8(out, ']');
}

static void write_waits(struct buffer *out, const struct view *view)
{
    buffer_text(out, ",\"waits\":[");
    for (uint32_t i = 0, shown = 0; i < view->waits_count; i++) {
        const struct view_wait *wait = &view->waits[i];
        if (wait->waited_us < 1000 && !wait->warning[0]) continue;
        buffer_printf(out, "%s{\"cause\":\"%s\",\"member\":", shown++ > 0 ? "," : "", wait_cause_name(wait->cause));
        json_write_text(out, bytes_of_text(wait->member));
        buffer_printf(out, ",\"total_ms\":%" PRIu64 ",\"recent_ms\":%" PRIu64, wait->waited_us / 1000,
                      wait->recent_us / 1000);
        if (wait->warning[0]) write_text(out, "warning", wait->warning);
        buffer_u8(out, '}');
    }
    buffer_u8(out, ']');
}

static void write_bootstrap(struct buffer *out, const struct view_bootstrap *bootstrap)
{
    buffer_printf(out, ",\"knows_cluster\":%s", bootstrap->state == BOOTSTRAP_DONE ? "true" : "false");
    if (!bootstrap_is_waiting(bootstrap->state)) return;
    char text[ADDRESS_BYTES_MAX + 256];
    (void)snprintf(text, sizeof text, "%s%s", bootstrap->peer, bootstrap_wait_text(bootstrap->state));
    write_text(out, "waiting_for", text);
}

static void write_figures(struct buffer *out, const struct service *service, const struct view *view)
{
    struct service_info info = { 0 };
    service->ops->info(service->server, &info);
    write_text(out, "version", info.version);
    buffer_printf(out, ",\"counters\":%" PRIu64 ",\"memory_bytes\":%" PRIu64, keyspace_count(service->keyspace),
                  info.memory_bytes);
    buffer_printf(out, ",\"keys\":%" PRIu64, keyspace_count_keys(service->keyspace, ALL_DATABASES).keys);
    const bool is_memory_high = info.max_memory > 0 && keyspace_bytes(service->keyspace) > info.max_memory / 10 * 9;
    buffer_printf(out, ",\"disk_full\":%s,\"memory_high\":%s",
                  keyspace_writes_refused(service->keyspace) == ERR_FULL ? "true" : "false",
                  is_memory_high ? "true" : "false");
    const struct id_stats ids = keyspace_id_stats(service->keyspace);
    buffer_printf(out, ",\"id_memory_high\":%s,\"connections_high\":%s",
                  ids.bytes - ids.exempt_bytes > ids.bytes_max / 10 * 9 ? "true" : "false",
                  info.clients_max > 0 && info.clients * 10 > info.clients_max * 9 ? "true" : "false");
    if (info.missing_zone[0]) write_text(out, "missing_zone", info.missing_zone);
    if (info.certificate) buffer_printf(out, ",\"certificate\":\"%s\"", info.certificate);
    buffer_printf(out, ",\"initial_sync\":{\"state\":\"%s\",\"percent\":%" PRIu32 "}",
                  sync_state_text(view->sync_state), view->sync_percent);
    write_bootstrap(out, &view->bootstrap);
}

static void write_memory(struct buffer *out, const struct service *service)
{
    struct service_info info = { 0 };
    service->ops->info(service->server, &info);
    const struct memory_contents contents = memory_report_contents(service);
    const struct id_stats ids = keyspace_id_stats(service->keyspace);
    buffer_printf(out, ",\"memory\":{\"limit_bytes\":%" PRIu64, info.max_memory);
    for (enum memory_kind kind = 0; kind < MEMORY_KINDS; kind++)
        buffer_printf(out, ",\"%s_bytes\":%" PRIu64, memory_kind_name(kind), contents.bytes[kind]);
    buffer_printf(out, ",\"ids_bytes\":%" PRIu64 ",\"ids_limit_bytes\":%" PRIu64, ids.bytes, ids.bytes_max);
    const char *advice = memory_report_advice(&contents);
    if (advice) write_text(out, "advice", advice);
    buffer_u8(out, '}');
}

static void write_ledger(struct buffer *out, const struct service *service)
{
    struct ledger_status status;
    ledger_read_status(service, &status);
    if (!status.settings.is_enabled && status.waiting == 0) return;
    buffer_printf(out, ",\"ledger\":{\"enabled\":%s", status.settings.is_enabled ? "true" : "false");
    write_text(out, "when_full", ledger_when_full_names[status.settings.when_full]);
    buffer_printf(out, ",\"waiting\":%" PRIu64 ",\"waiting_max\":%" PRIu64, status.waiting, status.waiting_max);
    buffer_printf(out, ",\"oldest_age_ms\":%" PRIu64 ",\"unlisted_costs\":%" PRIu64 "}", ledger_oldest_age_ms(&status),
                  service->ops->stat(service->server, STAT_ledger_unlisted_costs));
}

static void write_strict(struct buffer *out, const struct view_strict *strict, const char *obstacle)
{
    buffer_printf(out, ",\"strict\":{\"available\":%s,\"voters_chosen\":%s,\"used\":%s", obstacle ? "false" : "true",
                  strict->is_chosen ? "true" : "false", strict->is_used ? "true" : "false");
    buffer_printf(out, ",\"voters\":%" PRIu32 ",\"reachable\":%" PRIu32 ",\"failures_tolerated\":%" PRIu32,
                  strict->voters, strict->reachable, strict->spare);
    if (strict->needs_node) buffer_text(out, ",\"leave_ends_majority\":true");
    if (strict->warning) buffer_printf(out, ",\"warning\":\"%s\"", strict->warning);
    if (obstacle) write_text(out, "reason", obstacle);
    buffer_u8(out, '}');
}

/* Writes nothing for an empty range. */
static void write_unverified(struct buffer *out, const char *prefix, struct unverified_usage usage)
{
    const struct time_range range = unverified_usage_range(usage);
    if (range.to_ms == 0) return;
    buffer_printf(out, "%s{\"from\":\"%s\",\"to\":\"%s\",\"may_count_twice\":%s,\"may_be_missing\":%s}", prefix,
                  calendar_format((int64_t)range.from_ms, 0).text, calendar_format((int64_t)range.to_ms, 0).text,
                  usage.duplicated.to_ms > 0 ? "true" : "false", usage.lost.to_ms > 0 ? "true" : "false");
}

void cluster_get(struct exchange *x)
{
    struct buffer *body = &x->answer->body;
    const struct view *view = x->service->ops->view(x->service->server);
    buffer_text(body, "{\"node\":");
    json_write_text(body, bytes_of_text(view->node));
    buffer_text(body, ",\"replica\":");
    write_id(body, &view->replica);
    write_text(body, "cluster", view->cluster);
    buffer_printf(body, ",\"clock_ahead_ms\":%" PRId64 ",\"clock\":\"%s\",\"members\":[", view->clock.ahead_ms,
                  view->clock.is_off ? "off" : "ok");
    for (uint32_t i = 0; i < view->members_count; i++) {
        if (i > 0) buffer_u8(body, ',');
        write_member(body, view, &view->members[i]);
    }
    buffer_u8(body, ']');
    write_contacts(body, view);
    write_figures(body, x->service, view);
    const bool is_skewed = view->clock.source != TIME_WALL;
    buffer_printf(body, ",\"clock_skew_ms\":%" PRId64, is_skewed ? view->clock.ahead_ms : 0);
    if (is_skewed) buffer_printf(body, ",\"clock_effect\":\"%s\"", view_clock_effect(view->clock));
    write_cluster_ids(body, view);
    write_waits(body, view);
    write_strict(body, &view->strict, command_strict_obstacle(x->service, view));
    write_memory(body, x->service);
    write_ledger(body, x->service);
    write_unverified(body, ",\"unverified_usage\":", command_unverified_usage(x->service));
    buffer_u8(body, '}');
    view_drop(view);
}

/* Administration */

static enum fault fault_of_admin_result(enum admin_result result)
{
    switch (result) {
    case ADMIN_RESULT_UNKNOWN:
        return FAULT_NOT_FOUND;
    case ADMIN_RESULT_STOPPING:
        return FAULT_CLOSING;
    case ADMIN_RESULT_FULL:
        return FAULT_DISK_FULL;
    default:
        return FAULT_CONFLICT;
    }
}

static void admin_request_finish(struct exchange *x)
{
    enum admin_result result = x->context->blocked.result.admin_request;
    if (result == ADMIN_RESULT_DONE)
        x->answer->status = 204;
    else
        answer_fail(x->answer, fault_of_admin_result(result), admin_result_text(result));
}

static void admin_request_submit(struct exchange *x, enum admin_request_kind kind, struct bytes name)
{
    exchange_block(x, command_admin_request(x->context, kind, name), admin_request_finish);
}

void cluster_forget(struct exchange *x)
{
    struct name node;
    const struct query_value option = exchange_parameter(x, "override_vote");
    const bool overrides = bytes_equal_folded(option.text, "true");
    if (option.times > 0 && !overrides && !bytes_equal_folded(option.text, "false"))
        (void)exchange_fail(x, FAULT_INVALID, "override_vote must be true or false");
    else if (exchange_decode(x, x->segment, false, &node))
        admin_request_submit(x, overrides ? ADMIN_FORGET_OVERRIDING : ADMIN_FORGET, name_view(&node));
}

/* False: the exchange was answered. */
static bool check_empty_body(struct exchange *x)
{
    return x->request->body.len == 0 ||
           exchange_fail(x, FAULT_INVALID, "this route takes no parameters; send an empty body");
}

void cluster_leave(struct exchange *x)
{
    if (check_empty_body(x)) admin_request_submit(x, ADMIN_LEAVE, bytes_of(NULL, 0));
}

void cluster_accept_usage(struct exchange *x)
{
    if (!check_empty_body(x)) return;
    buffer_u8(&x->answer->body, '{');
    write_unverified(&x->answer->body, "\"accepted\":", command_accept_usage(x->context));
    buffer_u8(&x->answer->body, '}');
}

/* Verify */

static void verify_finish(struct exchange *x)
{
    const struct verify_result *result = &x->context->blocked.result.verify;
    struct buffer *body = &x->answer->body;
    const struct view *view = x->service->ops->view(x->service->server);
    buffer_printf(body, "{\"digest\":\"%016" PRIx64 "%016" PRIx64 "\",\"counters\":%" PRIu64 ",\"vector\":{",
                  result->digest[0], result->digest[1], result->counters);
    for (uint32_t i = 0; i < view->replicas_count; i++) {
        if (i > 0) buffer_u8(body, ',');
        write_id(body, &view->replicas[i].id);
        buffer_printf(body, ":%" PRIu64, view->replicas[i].known);
    }
    buffer_u8(body, '}');
    exchange_write_shard(x);
    buffer_u8(body, '}');
    view_drop(view);
}

void verify_get(struct exchange *x)
{
    exchange_block(x, command_verify(x->context), verify_finish);
}

/* Health */

/* NULL: the node is ready. is_ready is view->ready, or more lenient. */
static const char *unready_reason(const struct service *service, const struct view *view, bool is_ready)
{
    const char *forced = service->shard_table ? atomic_load(&service->shard_table->unready) : NULL;
    if (view->stopping) return "not ready: shutting down";
    if (keyspace_writes_refused(service->keyspace) != ERR_OK) return "not ready: writes are refused";
    if (view->self->status.disk.is_stuck) return "not ready: the disk is stuck; other members serve until it recovers";
    if (view->is_refused) return "not ready: its peers refuse this node; see the log";
    if (!view->ready && forced) return forced;
    if (is_ready) return NULL;
    if (view->sync_state == SYNC_LOADING) return "not ready: initial sync in progress";
    if (view->bootstrap.state == BOOTSTRAP_AWAITS_REGION) return "not ready: its region is ambiguous";
    if (bootstrap_is_waiting(view->bootstrap.state))
        return view->ring_count > 1 ? "not ready: its cluster is not known yet" : "not ready: no peer reached yet";
    return "not ready: recovering, or no peer reached yet";
}

/* A second line says which peer the node waits for. */
static void answer_health(struct exchange *x, const struct view *view, const char *prefix, const char *reason)
{
    x->answer->status = reason ? 503 : 200;
    x->answer->media = "text/plain; charset=utf-8";
    buffer_printf(&x->answer->body, "%s%s\n", prefix, reason ? reason : "ok");
    if (reason && bootstrap_is_waiting(view->bootstrap.state))
        buffer_printf(&x->answer->body, "waiting for %s%s\n", view->bootstrap.peer,
                      bootstrap_wait_text(view->bootstrap.state));
}

void live_get(struct exchange *x)
{
    answer_health(x, NULL, "", NULL); /* liveness only needs a responsive event loop */
}

void ready_get(struct exchange *x)
{
    const struct view *view = x->service->ops->view(x->service->server);
    answer_health(x, view, "", unready_reason(x->service, view, view->ready));
    view_drop(view);
}

static void ready_to_route(struct exchange *x, bool must_be_primary)
{
    const struct view *view = x->service->ops->view(x->service->server);
    const char *reason = NULL;
    if (must_be_primary && view->primary != view->self) reason = "not the primary";
    if (view->self->status.rank == 0) reason = "not synced: catching up, no majority reachable, or clock skewed";
    if (bootstrap_is_waiting(view->bootstrap.state)) reason = "not synced: its cluster is not known yet";
    const char *unready = unready_reason(x->service, view, view->ready);
    answer_health(x, view, "", unready ? unready : reason);
    view_drop(view);
}

void synced_get(struct exchange *x)
{
    ready_to_route(x, false);
}

void primary_get(struct exchange *x)
{
    ready_to_route(x, true);
}

/* The only voter has every strict write, so it need not have met a peer. */
static const char *unready_for_strict(const struct service *service, const struct view *view)
{
    const bool is_only_voter = view->strict.is_chosen && view->strict.voters == 1 && view->self->is_voter;
    return unready_reason(service, view, view->ready || is_only_voter);
}

bool cluster_is_ready_for_strict(const struct service *service, const struct view *view)
{
    return !unready_for_strict(service, view) && !command_strict_obstacle(service, view);
}

void strict_get(struct exchange *x)
{
    const struct view *view = x->service->ops->view(x->service->server);
    const char *reason = unready_for_strict(x->service, view), *obstacle = command_strict_obstacle(x->service, view);
    if (reason || !obstacle)
        answer_health(x, view, "", reason);
    else
        answer_health(x, view, "not ready for strict: ", obstacle);
    view_drop(view);
}
