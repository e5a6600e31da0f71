/* SPDX-License-Identifier: Apache-2.0 */
/* CONFIG: the settings that Redis tools read, and the few that can change at run time. */
#include "command/admin.h"
#include "command/glob.h"
#include "resp/call.h"
#include "resp/handler.h"
#include "resp/pubsub/notify.h"

#define SETTINGS_COUNT 17

/* The current values. */
struct setting_list {
    struct setting {
        const char *name;
        const char *text; /* NULL: the value is `number` */
        int64_t number;
    } items[SETTINGS_COUNT];
    char notify_classes[sizeof NOTIFY_LETTERS];
};

/* The settings that CONFIG SET accepts. */
#define LATENCY_SETTING "latency-monitor-threshold"
#define MAX_MEMORY_SETTING "maxmemory"
#define NOTIFY_SETTING "notify-keyspace-events"
#define SLOWER_SETTING "slowlog-log-slower-than"
#define SLOWLOG_LEN_SETTING "slowlog-max-len"

static void setting_list_init(struct setting_list *list, const struct service *service)
{
    struct service_info info = { 0 };
    service->ops->info(service->server, &info);
    notify_write(atomic_load(&keyspace_feed(service->keyspace)->classes), list->notify_classes);
    const struct setting items[] = {
        /* `async` syncs within 10 ms, which is nearest to Redis's everysec. */
        { "appendfsync", .text = info.durability_sync ? "always" : "everysec" },
        { "appendonly", .text = info.data_dir_none ? "no" : "yes" },
        { "cluster-enabled", .text = info.is_cluster_mode ? "yes" : "no" },
        { "databases", .number = DATABASES },
        { "io-threads", .number = (int64_t)info.workers },
        { LATENCY_SETTING, .number = atomic_load(&service->resp->latency.threshold_ms) },
        { "maxclients", .number = (int64_t)info.clients_max },
        { MAX_MEMORY_SETTING, .number = (int64_t)info.max_memory },
        { "maxmemory-clients", .number = (int64_t)info.client_bytes_max },
        { "maxmemory-policy", .text = "noeviction" },
        { NOTIFY_SETTING, .text = list->notify_classes },
        { "port", .number = (int64_t)info.port },
        { "proto-max-bulk-len", .number = (int64_t)ARGUMENT_BYTES_MAX },
        { "save", .text = "" },
        { SLOWER_SETTING, .number = atomic_load(&service->resp->slowlog.threshold_us) },
        { SLOWLOG_LEN_SETTING, .number = atomic_load(&service->resp->slowlog.len_max) },
        { "timeout", .number = 0 },
    };
    _Static_assert(sizeof items == sizeof list->items, "SETTINGS_COUNT is the number of rows");
    memcpy(list->items, items, sizeof items);
}

/* The length limit applies to all patterns together. False after an error reply. */
static bool check_total_pattern_length(struct resp_session *s, const struct request *q)
{
    size_t len = 0;
    for (uint32_t i = 2; i < q->argc; i++) len += request_arg(q, i).len;
    return check_pattern_length(s, len);
}

static bool any_matches(const struct request *q, const char *name)
{
    for (uint32_t i = 2; i < q->argc; i++) {
        if (glob_match(request_arg(q, i), bytes_of_text(name))) return true;
    }
    return false;
}

void config_get(struct resp_session *s, const struct request *q)
{
    bool shown[SETTINGS_COUNT];
    uint64_t count = 0;
    if (!check_total_pattern_length(s, q)) return;
    struct setting_list list;
    setting_list_init(&list, s->service);
    for (size_t i = 0; i < SETTINGS_COUNT; i++) count += shown[i] = any_matches(q, list.items[i].name);
    reply_map(&s->reply, count);
    for (size_t i = 0; i < SETTINGS_COUNT; i++) {
        if (!shown[i]) continue;
        reply_bulk_text(&s->reply, list.items[i].name);
        if (list.items[i].text)
            reply_bulk_text(&s->reply, list.items[i].text);
        else
            reply_bulk_integer(&s->reply, list.items[i].number);
    }
}

static const struct setting *setting_find(const struct setting_list *list, struct bytes name)
{
    for (size_t i = 0; i < SETTINGS_COUNT; i++) {
        if (arg_is(name, list->items[i].name)) return &list->items[i];
    }
    return NULL;
}

static void reply_set_failed(struct resp_session *s, struct bytes name, const char *why)
{
    reply_errorf(&s->reply, "ERR CONFIG SET failed (possibly related to argument '%.*s') - %s", reply_shown(name, 128),
                 (const char *)name.ptr, why);
}

/* The new values of a CONFIG SET, applied only if all are valid. */
struct config_update {
    uint32_t notify, slowlog_len;
    int64_t slower_us, latency_ms;
    int64_t max_memory; /* -1: unchanged */
};

static const char *read_number(struct bytes text, int64_t lower, int64_t upper, const char *range, int64_t *ret_value)
{
    int64_t value;
    if (bytes_to_int64(text, &value) != ERR_OK) return "argument couldn't be parsed into an integer";
    if (value < lower || value > upper) return range;
    *ret_value = value;
    return NULL;
}

/* A number of bytes with an optional unit, as in redis.conf. */
static const char *read_memory(struct bytes text, int64_t *ret_bytes)
{
    static const struct {
        const char *name;
        int64_t bytes;
    } units[] = { { "", 1 },        { "b", 1 },        { "k", 1000 },       { "kb", 1 << 10 },
                  { "m", 1000000 }, { "mb", 1 << 20 }, { "g", 1000000000 }, { "gb", 1 << 30 } };
    size_t digits = 0;
    int64_t count = 0;
    while (digits < text.len && text.ptr[digits] >= '0' && text.ptr[digits] <= '9') digits++;
    const bool has_count = bytes_to_int64(bytes_of(text.ptr, digits), &count) == ERR_OK;
    for (size_t i = 0; has_count && i < sizeof units / sizeof units[0]; i++) {
        if (!arg_is(bytes_of(text.ptr + digits, text.len - digits), units[i].name)) continue;
        if (count > INT64_MAX / units[i].bytes) break;
        *ret_bytes = count * units[i].bytes;
        return NULL;
    }
    return "argument must be a memory value";
}

/* Returns the error, or NULL. */
static const char *read_setting(struct bytes name, struct bytes value, struct config_update *update)
{
    if (arg_is(name, NOTIFY_SETTING)) {
        const bool is_valid = notify_read(value, &update->notify) == ERR_OK;
        return is_valid ? NULL : "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
    }
    if (arg_is(name, MAX_MEMORY_SETTING)) return read_memory(value, &update->max_memory);
    if (arg_is(name, LATENCY_SETTING))
        return read_number(value, 0, INT64_MAX, "argument must be between 0 and 9223372036854775807 inclusive",
                           &update->latency_ms);
    if (arg_is(name, SLOWER_SETTING))
        return read_number(value, -1, INT64_MAX, "argument must be between -1 and 9223372036854775807 inclusive",
                           &update->slower_us);
    if (arg_is(name, SLOWLOG_LEN_SETTING)) {
        int64_t len = 0;
        const char *error =
            read_number(value, 0, SLOWLOG_LEN_MAX, "argument must be between 0 and 1024 inclusive", &len);
        if (!error) update->slowlog_len = (uint32_t)len;
        return error;
    }
    return "can't set immutable config";
}

static bool is_repeated(const struct setting_list *list, const struct request *q, uint32_t index)
{
    for (uint32_t i = 2; i < index; i += 2) {
        if (setting_find(list, request_arg(q, i)) == setting_find(list, request_arg(q, index))) return true;
    }
    return false;
}

/* All or nothing. An immutable setting gets a different error from an unknown one. */
void config_set(struct resp_session *s, const struct request *q)
{
    struct slowlog *slowlog = &s->service->resp->slowlog;
    struct latency *latency = &s->service->resp->latency;
    atomic_uint *notify = &keyspace_feed(s->service->keyspace)->classes;
    if (q->argc % 2 != 0) {
        reply_syntax_error(s);
        return;
    }
    struct setting_list list;
    setting_list_init(&list, s->service);
    for (uint32_t i = 2; i < q->argc; i += 2) {
        struct bytes name = request_arg(q, i);
        if (setting_find(&list, name)) continue;
        reply_errorf(&s->reply, "ERR Unknown option or number of arguments for CONFIG SET - '%.*s'",
                     reply_shown(name, 128), (const char *)name.ptr);
        return;
    }
    struct config_update update = { atomic_load(notify), atomic_load(&slowlog->len_max),
                                    atomic_load(&slowlog->threshold_us), atomic_load(&latency->threshold_ms), -1 };
    for (uint32_t i = 2; i < q->argc; i += 2) {
        const char *error = is_repeated(&list, q, i) ? "duplicate parameter"
                                                     : read_setting(request_arg(q, i), request_arg(q, i + 1), &update);
        if (!error) continue;
        reply_set_failed(s, request_arg(q, i), error);
        return;
    }
    if (update.max_memory >= 0) command_set_max_memory(&s->context, (uint64_t)update.max_memory);
    atomic_store(&latency->threshold_ms, update.latency_ms);
    atomic_store(notify, update.notify);
    atomic_store(&slowlog->len_max, update.slowlog_len);
    atomic_store(&slowlog->threshold_us, update.slower_us);
    reply_ok(&s->reply);
}

/* Affects only INFO; the counters of /metrics never decrease. */
void config_resetstat(struct resp_session *s, const struct request *q)
{
    (void)q;
    session_flush_stats(s);
    for (uint32_t i = 0; i < STAT_COUNT; i++) {
        const uint64_t now = s->service->ops->stat(s->service->server, (enum stats_item)i);
        atomic_store(&s->service->resp->stats_since[i], now);
    }
    const uint64_t expired = keyspace_count_keys(s->service->keyspace, ALL_DATABASES).expired;
    atomic_store(&s->service->resp->expired_since, expired);
    resp_stats_reset(&s->service->resp->stats);
    reply_ok(&s->reply);
}

void config_rewrite(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_error(&s->reply, "ERR The server is running without a config file");
}
