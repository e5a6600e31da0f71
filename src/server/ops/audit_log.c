/* SPDX-License-Identifier: Apache-2.0 */
#include "server/ops/audit_log.h"

#include "os/log.h"

static struct audit_channel {
    enum log_level level;
    const char *name, *message;
    struct log_site limit;
} channels[AUDIT_KIND_COUNT] = {
    [AUDIT_LOGIN_FAILED] = { LOG_WARN, "login_failed", "login failed", { .place = "failed logins" } },
    [AUDIT_ADMIN_COMMAND] = { LOG_INFO, "admin_command", "admin command", { .place = "admin commands" } },
    [AUDIT_UNSUPPORTED_COMMAND] = { LOG_WARN,
                                    "unsupported_command",
                                    "unsupported command refused; the client's library may hide this error",
                                    { .place = "unsupported commands" } },
    [AUDIT_NON_INTEGER] = { LOG_WARN,
                            "non_integer",
                            "write refused: the amount is not an integer; use INCRBYFLOAT or HINCRBYFLOAT",
                            { .place = "non-integer values" } },
    [AUDIT_CLUSTER_CLIENT] = { LOG_WARN,
                               "cluster_client_refused",
                               "a client was refused the Redis Cluster slot map; if it cannot work without one, start "
                               "every node with --slot-map or --cluster-mode",
                               { .place = "cluster clients" } },
    [AUDIT_SENTINEL_CLIENT] = { LOG_WARN,
                                "sentinel_client_refused",
                                "a Sentinel client was refused; start every node with --sentinel NAME, where NAME is "
                                "the client's master name",
                                { .place = "Sentinel clients" } },
    [AUDIT_IDS_FULL] = { LOG_WARN,
                         "ids_full",
                         "id refused: no room for more ids; raise --id-memory or shorten --id-window-ms, or if a "
                         "member is down, restore it or raise --max-memory",
                         { .place = "refused ids" } },
    [AUDIT_OUT_OF_MEMORY] = { LOG_WARN,
                              "out_of_memory",
                              "write refused: out of memory; raise --max-memory or ulimit -v, or delete keys",
                              { .place = "refused writes" } },
    [AUDIT_METER_RESERVE] = { LOG_WARN,
                              "meter_reserve",
                              "--max-memory is reached, and meters are recording in their reserve; raise the limit or "
                              "delete keys before events are refused",
                              { .place = "the meters' reserve" } },
    [AUDIT_SCRIPT_ABORTED] = { LOG_WARN,
                               "script_aborted",
                               "script aborted by a limit or SCRIPT KILL",
                               { .place = "aborted scripts" } },
    [AUDIT_SCRIPT_DEBUG] = { LOG_DEBUG, "script_debug", "redis.log", { .place = "script debug messages" } },
    [AUDIT_SCRIPT_NOTICE] = { LOG_INFO, "script_notice", "redis.log", { .place = "script notices" } },
    [AUDIT_SCRIPT_WARNING] = { LOG_WARN, "script_warning", "redis.log", { .place = "script warnings" } },
    [AUDIT_METER_DELETED] = { LOG_INFO, "meter_deleted", "meter deleted", { .place = "deleted meters" } },
    [AUDIT_METER_REPLACED] = { LOG_INFO, "meter_replaced", "meter replaced", { .place = "replaced meters" } },
    [AUDIT_METER_RENAMED] = { LOG_INFO, "meter_renamed", "meter renamed", { .place = "renamed meters" } },
    [AUDIT_METER_TTL] = { LOG_INFO, "meter_ttl", "meter set to expire", { .place = "meters' TTLs" } },
    [AUDIT_METERS_FLUSHED] = { LOG_INFO, "meters_flushed", "meters deleted by a flush", { .place = "flushed meters" } },
    [AUDIT_BUDGET_ALLOWANCE] = { LOG_INFO, "budget_allowance", "allowance changed", { .place = "allowances" } },
    [AUDIT_BUDGET_DELETED] = { LOG_INFO, "budget_deleted", "budget deleted", { .place = "deleted budgets" } },
    [AUDIT_BUDGET_REPLACED] = { LOG_INFO, "budget_replaced", "budget replaced", { .place = "replaced budgets" } },
    [AUDIT_BUDGETS_HANDED_OVER] = { LOG_INFO, "budgets_handed_over", "budgets handed over", { .place = "handovers" } },
    [AUDIT_BUDGETS_TAKEN] = { LOG_WARN, "budgets_taken", "budgets taken over by force", { .place = "take-overs" } },
};

void audit_log(const struct audit_event *event)
{
    struct audit_channel *channel = &channels[event->kind];
    struct log_field fields[7] = { log_kind(channel->name), log_text("user", event->user),
                                   log_text("address", event->address) };
    size_t count = 3;
    if (event->command.len > 0) fields[count++] = log_bytes("command", event->command);
    if (event->key.len > 0) fields[count++] = log_number("db", event->db);
    if (event->key.len > 0) fields[count++] = log_bytes("key", event->key);
    if (event->to.len > 0) fields[count++] = log_bytes("to", event->to);
    log_event_at(&channel->limit, channel->level, channel->message, fields, count);
}
