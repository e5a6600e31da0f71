/* SPDX-License-Identifier: Apache-2.0 */
/* Parses each setting's text by its row, derives the missing settings, and checks those that depend on each other. */
#include "config/settings.h"

#include "base/alloc.h"
#include "command/shard_table.h"
#include "config/memory_defaults.h"
#include "config/settings_sources.h"
#include "config/spelling.h"
#include "os/machine.h"

#include <inttypes.h>
#include <stdio.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

/* --port replaces the port of an address from a weaker source. */
static enum err apply_port(struct settings *s, const struct raw_settings *raw, enum row_id id)
{
    struct endpoint *e = id == ROW_NODE_ID ? &s->node : &s->listen;
    const enum source source = raw->items[ROW_PORT].source;
    if (s->port == 0 || s->port == e->port || source < raw->items[id].source) return ERR_OK;
    if (source == raw->items[id].source)
        return raw_settings_reject(raw, id, "conflicts with --port", "the same port, or none");
    struct typed_address address;
    const struct bytes host = bytes_of(e->text, (size_t)(strrchr(e->text, ':') - e->text));
    REQUIRE(spelling_address(host, s->port, &address) == ERR_OK);
    *e = address.endpoint;
    return ERR_OK;
}

static enum err settings_apply(struct settings *s, const struct raw_settings *raw)
{
    for (unsigned i = 0; i < ROW_COUNT; i++) {
        const struct row *row = &settings_rows[i];
        const char *value = raw->items[i].value;
        if (!value || !row->parse) continue;
        enum err err = row->parse(row, bytes_of_text(value), s);
        if (err == ERR_NOMEM) return err;
        if (err != ERR_OK) return raw_settings_reject(raw, (enum row_id)i, "is invalid", row->allowed);
        if (i == ROW_NODE_ID || i == ROW_LISTEN) err = apply_port(s, raw, (enum row_id)i);
        if (err != ERR_OK) return err;
    }
    return ERR_OK;
}

static void complete_memory(struct settings *s, const struct raw_settings *raw)
{
    s->machine_bytes = machine_memory_bytes();
    s->is_id_memory_default = !raw->items[ROW_ID_MEMORY].value;
    s->is_max_memory_default = !raw->items[ROW_MAX_MEMORY].value;
    if (s->is_id_memory_default) s->id_memory = memory_default_for_ids(s->machine_bytes);
    if (!raw->items[ROW_MAX_CLIENT_MEMORY].value) s->max_client_memory = memory_default_for_clients(s->machine_bytes);
    if (s->is_max_memory_default)
        s->max_memory = memory_default_for_keys(s->machine_bytes, s->id_memory, s->max_client_memory);
}

static void settings_complete(struct settings *s, const struct raw_settings *raw)
{
    if (!raw->items[ROW_LISTEN].value) s->listen = s->node;
    if (!raw->items[ROW_DATA_DIR].value) {
        snprintf(s->data_dir, sizeof s->data_dir, "./%s_%" PRIu16 ".quipu", s->node.host, s->node.port);
    }
    memcpy(s->cluster_label, s->cluster, sizeof s->cluster_label);
    if (s->data_dir_none) s->durability_sync = false;
    s->is_consistency_set = raw->items[ROW_CONSISTENCY].source != SOURCE_DEFAULT;
    if (!raw->items[ROW_WORKERS].value) {
        unsigned cores = machine_cpus();
        s->workers = cores < WORKERS_MAX ? cores : WORKERS_MAX;
        s->balances_workers = s->workers > 1;
    }
    complete_memory(s, raw);
    if (raw->items[ROW_METER_HOURS].source == SOURCE_DEFAULT && s->meter_hours_ms < s->meter_minutes_ms)
        s->meter_hours_ms = s->meter_minutes_ms;
    if (!raw->items[ROW_DISCOVER].value) {
        s->discover = endpoint_is_loopback(&s->listen) ? DISCOVER_LOOPBACK : DISCOVER_OFF;
    }
}

/* Whether both clients (login or certificate) and peers (certificate or secret) must authenticate. */
static bool has_authentication(const struct settings *s)
{
    const bool peers = s->tls_ca[0] || s->peer_secret_file[0];
    return peers && (s->users_file[0] || s->tls_clients == TLS_VERIFY_REQUIRED);
}

static enum err check_listen(const struct settings *s, const struct raw_settings *raw)
{
    if (endpoint_is_loopback(&s->listen)) return ERR_OK;
    if (endpoint_is_loopback(&s->node)) {
        return raw_settings_reject(raw, ROW_LISTEN, "is not a loopback address, but the node ID is",
                                   "a loopback address, or a node ID (--node-id) that other nodes can reach");
    }
    if (s->insecure || has_authentication(s)) return ERR_OK;
    return raw_settings_reject(
        raw, raw->items[ROW_LISTEN].source != SOURCE_DEFAULT ? ROW_LISTEN : ROW_NODE_ID,
        s->users_file[0] ? "would accept remote peers without authentication"
                         : "would accept remote connections without authentication",
        "a loopback address, --peer-secret-file or --tls-ca with users or client certificates, or --insecure");
}

static enum err check_routing(const struct settings *s, const struct raw_settings *raw)
{
    if (!s->sentinel[0] || !(s->is_cluster_mode || s->shards_file[0])) return ERR_OK;
    const char *conflict = s->is_cluster_mode ? "conflicts with --cluster-mode" : "conflicts with --shards-file";
    return raw_settings_reject(raw, ROW_SENTINEL, conflict, "only one of the two");
}

static enum err check_tls(const struct settings *s, const struct raw_settings *raw)
{
    if (s->tls_cert[0] && !s->tls_key[0])
        return raw_settings_reject(raw, ROW_TLS_CERT, "cannot be used alone", "only together with --tls-key");
    if (s->tls_key[0] && !s->tls_cert[0])
        return raw_settings_reject(raw, ROW_TLS_KEY, "cannot be used alone", "only together with --tls-cert");
    if (s->tls_ca[0] && !s->tls_cert[0])
        return raw_settings_reject(raw, ROW_TLS_CA, "needs a certificate", "only together with --tls-cert");
    if (s->tls_only && !s->tls_cert[0])
        return raw_settings_reject(raw, ROW_TLS_ONLY, "needs a certificate", "only together with --tls-cert");
    if (s->tls_url && !s->tls_cert[0])
        return raw_settings_reject(raw, (enum row_id)(s->tls_url - settings_rows), "asks for TLS",
                                   "only together with --tls-cert");
    if (s->tls_clients != TLS_VERIFY_NONE && !s->tls_ca[0])
        return raw_settings_reject(raw, ROW_TLS_CLIENT_AUTH, "needs CA certificates", "no, or together with --tls-ca");
    return ERR_OK;
}

static enum err check_discover(const struct settings *s, const struct raw_settings *raw)
{
    if (s->discover != DISCOVER_LAN || !endpoint_is_loopback(&s->listen)) return ERR_OK;
    return raw_settings_reject(raw, ROW_DISCOVER, "would announce a node that others cannot reach",
                               "loopback, off, or a non-loopback node ID and bind address");
}

/* Rejects two settings that are out of order, naming one that the user set. */
static enum err check_order(const struct settings *s, const struct raw_settings *raw)
{
    const struct {
        enum row_id low, high;
        bool is_in_order;
        const char *below, *above;
    } pairs[] = {
        { ROW_METER_MINUTES, ROW_METER_DAYS, s->meter_minutes_ms <= s->meter_days_ms, "at most", "at least" },
        { ROW_METER_MINUTES, ROW_METER_HOURS, s->meter_minutes_ms <= s->meter_hours_ms, "at most", "at least" },
        { ROW_METER_HOURS, ROW_METER_DAYS, s->meter_hours_ms <= s->meter_days_ms, "at most", "at least" },
        { ROW_HEARTBEAT, ROW_PEER_TIMEOUT, s->heartbeat_ms < s->peer_timeout_ms, "less than", "more than" },
        { ROW_BACKOFF_MIN, ROW_BACKOFF_MAX, s->backoff_ms_min <= s->backoff_ms_max, "at most", "at least" },
    };
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        if (pairs[i].is_in_order) continue;
        const enum row_id low = pairs[i].low, high = pairs[i].high;
        const bool blames_high = raw->items[high].source != SOURCE_DEFAULT;
        const struct raw_setting *other = &raw->items[blames_high ? low : high];
        char allowed[96];
        snprintf(allowed, sizeof allowed, "%s %s (%s)", blames_high ? pairs[i].above : pairs[i].below, other->value,
                 other->name);
        return raw_settings_reject(raw, blames_high ? high : low, "conflicts with another setting", allowed);
    }
    return ERR_OK;
}

static enum err settings_check(const struct settings *s, const struct raw_settings *raw)
{
    enum err err = check_tls(s, raw);
    if (err == ERR_OK) err = check_routing(s, raw);
    if (err == ERR_OK) err = check_listen(s, raw);
    if (err == ERR_OK) err = check_discover(s, raw);
    if (err == ERR_OK) err = check_order(s, raw);
    return err;
}

static struct settings_origin origin_of(const struct raw_settings *raw, int argc, char **argv)
{
    struct settings_origin origin = { .argc = argc, .argv = argv, .config_file = raw->items[ROW_CONFIG].value };
    for (size_t i = 0; i < ROW_COUNT; i++) {
        const char *value = raw->items[i].value;
        if (value) origin.value_hashes[i] = XXH3_64bits(value, strlen(value));
    }
    return origin;
}

enum err settings_parse(int argc, char **argv, char **environment, struct settings *ret_settings,
                        char ret_error[SETTINGS_ERROR_BYTES])
{
    struct raw_settings raw = { .action = SETTINGS_SERVE, .ret_error = ret_error };
    struct settings s = { 0 };
    ret_error[0] = '\0';
    enum err err = raw_settings_collect(&raw, argc, argv, environment);
    if (err == ERR_OK && raw.action == SETTINGS_SERVE) {
        err = settings_apply(&s, &raw);
        settings_complete(&s, &raw);
        if (err == ERR_OK) err = settings_check(&s, &raw);
        s.origin = origin_of(&raw, argc, argv);
    }
    buffer_release(&raw.file);
    if (err == ERR_OK) {
        s.action = raw.action;
        s.overridden = raw.overridden;
        *ret_settings = s;
        return ERR_OK;
    }
    if (err == ERR_NOMEM) snprintf(ret_error, SETTINGS_ERROR_BYTES, "%s", err_text(err));
    settings_release(&s);
    return err;
}

void settings_release(struct settings *s)
{
    for (uint32_t i = 0; i < s->peers_count; i++) mem_free(s->peers[i]);
    mem_free(s->peers);
    s->peers = NULL;
    s->peers_count = 0;
    shard_table_free(s->shard_table);
    s->shard_table = NULL;
}

enum err settings_list_changed(const struct settings *s, char **environment, struct buffer *names,
                               char ret_error[SETTINGS_ERROR_BYTES])
{
    struct settings reloaded;
    const enum err err = settings_parse(s->origin.argc, s->origin.argv, environment, &reloaded, ret_error);
    if (err != ERR_OK) return err;
    for (size_t i = 0; i < ROW_COUNT; i++) {
        if (reloaded.origin.value_hashes[i] == s->origin.value_hashes[i]) continue;
        buffer_printf(names, "%s%s", names->len > 0 ? ", " : "", settings_rows[i].flag + strlen("--"));
    }
    settings_release(&reloaded);
    if (names->failed) snprintf(ret_error, SETTINGS_ERROR_BYTES, "%s", err_text(ERR_NOMEM));
    return buffer_end(names);
}

enum err settings_read_for_client(const char *config_file, struct client_settings *ret_client,
                                  char ret_error[SETTINGS_ERROR_BYTES])
{
    char flag[] = "--config", *argv[] = { flag, (char *)(uintptr_t)config_file };
    struct raw_settings raw = { .action = SETTINGS_SERVE, .ret_error = ret_error };
    struct settings s = { 0 };
    snprintf(ret_error, SETTINGS_ERROR_BYTES, "%s", err_text(ERR_NOMEM)); /* other errors replace it */
    enum err err = raw_settings_collect(&raw, 2, argv, NULL);
    if (err == ERR_OK) err = settings_apply(&s, &raw);
    if (err == ERR_OK) {
        const bool has_only_listen = raw.items[ROW_NODE_ID].source == SOURCE_DEFAULT && endpoint_is_loopback(&s.listen);
        *ret_client = (struct client_settings){ .node = has_only_listen ? s.listen : s.node, .has_tls = s.tls_cert[0] };
        memcpy(ret_client->tls_ca, s.tls_ca, sizeof s.tls_ca);
    }
    buffer_release(&raw.file);
    settings_release(&s);
    return err;
}

void settings_warn_overridden(const struct settings *s)
{
    _Static_assert(ROW_COUNT <= 64, "one bit per row");
    for (unsigned i = 0; i < ROW_COUNT; i++) {
        const struct row *row = &settings_rows[i];
        const bool is_list = row->value_name && strchr(row->value_name, ',');
        if (!is_list || !(s->overridden >> i & 1)) continue; /* overriding a single value is usually intended */
        log_line(LOG_WARN, "%s was given more than once and only the last is used; separate values with commas",
                 row->flag);
    }
}
