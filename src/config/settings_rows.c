/* SPDX-License-Identifier: Apache-2.0 */
#include "config/settings_rows.h"

#include "base/alloc.h"
#include "config/spelling.h"
#include "http/site.h"
#include "os/text.h"

#include <stdio.h>
#include <string.h>

/* Parsers */

static enum err parse_address(const struct row *row, struct bytes value, uint16_t default_port, struct settings *s,
                              struct endpoint *ret_endpoint)
{
    struct typed_address address;
    if (spelling_address(value, default_port, &address) != ERR_OK || address.db != 0) return ERR_INVALID;
    if (address.uses_tls) s->tls_url = row;
    *ret_endpoint = address.endpoint;
    return ERR_OK;
}

static enum err parse_node(const struct row *row, struct bytes value, struct settings *s)
{
    const enum err err = parse_address(row, value, s->port ? s->port : PORT_DEFAULT, s, &s->node);
    return endpoint_is_wildcard(&s->node) ? ERR_INVALID : err;
}

static enum err parse_listen(const struct row *row, struct bytes value, struct settings *s)
{
    char any[sizeof "0.0.0.0:65535"];
    if (value.len > 0 && value.len < sizeof ":65535" && value.ptr[0] == ':') {
        snprintf(any, sizeof any, "0.0.0.0%.*s", (int)value.len, (const char *)value.ptr);
        value = bytes_of_text(any);
    }
    return parse_address(row, value, s->node.port, s, &s->listen);
}

enum err settings_add_peer(struct settings *s, const char *address)
{
    const struct bytes item = bytes_of_text(address);
    if (strcmp(address, s->node.text) == 0) return ERR_OK;
    for (uint32_t i = 0; i < s->peers_count; i++) {
        if (strcmp(address, s->peers[i]) == 0) return ERR_OK;
    }
    if (s->peers_count == PEERS_COUNT_MAX) return ERR_INVALID;
    char **grown = mem_resize(s->peers, (s->peers_count + 1) * sizeof *grown);
    if (!grown) return ERR_NOMEM;
    s->peers = grown;
    s->peers[s->peers_count] = mem_alloc_zero(item.len + 1, 1);
    if (!s->peers[s->peers_count]) return ERR_NOMEM;
    memcpy(s->peers[s->peers_count++], item.ptr, item.len);
    return ERR_OK;
}

static enum err peers_add(const struct row *row, struct settings *s, struct bytes item)
{
    struct endpoint peer;
    if (parse_address(row, item, s->node.port, s, &peer) != ERR_OK || endpoint_is_wildcard(&peer)) return ERR_INVALID;
    return settings_add_peer(s, peer.text);
}

static enum err parse_peers(const struct row *row, struct bytes value, struct settings *s)
{
    if (bytes_equal_folded(value, "none")) return ERR_OK;
    enum err err = ERR_OK;
    while (value.len > 0 && err == ERR_OK) {
        const struct bytes item = spelling_next_item(&value);
        if (item.len > 0) err = peers_add(row, s, item);
    }
    return err;
}

static enum err parse_allowed(struct bytes value, bool (*is_valid)(struct bytes item), char ret_list[ALLOWED_BYTES_MAX])
{
    size_t len = 0;
    while (value.len > 0) {
        const struct bytes item = spelling_next_item(&value);
        if (item.len == 0) continue;
        if (!is_valid(item) || len + item.len + 2 > ALLOWED_BYTES_MAX) return ERR_INVALID;
        if (len > 0) ret_list[len++] = ',';
        memcpy(ret_list + len, item.ptr, item.len);
        len += item.len;
    }
    ret_list[len] = '\0';
    return ERR_OK;
}

static enum err parse_allow_origin(const struct row *row, struct bytes value, struct settings *s)
{
    (void)row;
    return parse_allowed(value, site_origin_is_valid, s->allow_origin);
}

static enum err parse_allow_host(const struct row *row, struct bytes value, struct settings *s)
{
    (void)row;
    return parse_allowed(value, site_host_is_valid, s->allow_host);
}

static bool has_control(struct bytes value)
{
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] < ' ' || value.ptr[i] == 0x7f) return true;
    }
    return false;
}

/* For a field that is an array of characters. */
static enum err parse_text(const struct row *row, struct bytes value, struct settings *s)
{
    if (value.len == 0 || value.len >= row->field.size || has_control(value)) return ERR_INVALID;
    memcpy((char *)s + row->field.offset, value.ptr, value.len);
    return ERR_OK;
}

static enum err parse_data_dir(const struct row *row, struct bytes value, struct settings *s)
{
    s->data_dir_none = bytes_equal(value, bytes_of_text("none"));
    return s->data_dir_none ? ERR_OK : parse_text(row, value, s);
}

static enum err parse_cluster(const struct row *row, struct bytes value, struct settings *s)
{
    for (struct bytes rest = value; rest.len > 0;) {
        size_t len = text_shown_bytes(rest);
        if (len == 0) return ERR_INVALID;
        rest = bytes_of(rest.ptr + len, rest.len - len);
    }
    return parse_text(row, value, s);
}

/* The value's index in `allowed` ("sync, async"), or -1. All spellings of a boolean are equivalent. */
static int choice(const struct row *row, struct bytes value)
{
    bool wanted, offered;
    if (spelling_boolean(value, &wanted) != ERR_OK) return spelling_find(value, row->allowed);
    struct bytes rest = bytes_of_text(row->allowed);
    for (int index = 0; rest.len > 0; index++) {
        if (spelling_boolean(spelling_next_item(&rest), &offered) == ERR_OK && offered == wanted) return index;
    }
    return -1;
}

static enum err parse_durability(const struct row *row, struct bytes value, struct settings *s)
{
    const int index = choice(row, value);
    s->durability_sync = index == 0;
    return index >= 0 ? ERR_OK : ERR_INVALID;
}

static enum err parse_region(const struct row *row, struct bytes value, struct settings *s)
{
    return region_is_valid(value) ? parse_text(row, value, s) : ERR_INVALID;
}

static enum err parse_idempotency_key(const struct row *row, struct bytes value, struct settings *s)
{
    (void)s;
    return choice(row, value) >= 0 ? ERR_OK : ERR_INVALID;
}

/* Clients split the +switch-master message at spaces. */
static enum err parse_sentinel(const struct row *row, struct bytes value, struct settings *s)
{
    if (bytes_starts_with(value, "-")) return ERR_INVALID;
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] <= ' ' || value.ptr[i] > '~') return ERR_INVALID;
    }
    return parse_text(row, value, s);
}

/* Sets the row's field, an unsigned integer, enum or bool. */
static void store(const struct row *row, struct settings *s, uint64_t value)
{
    const size_t skipped = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? sizeof value - row->field.size : 0;
    memcpy((char *)s + row->field.offset, (const char *)&value + skipped, row->field.size);
}

/* The value is its index in `allowed`. */
static enum err parse_choice(const struct row *row, struct bytes value, struct settings *s)
{
    const int index = choice(row, value);
    if (index >= 0) store(row, s, (uint64_t)index);
    return index >= 0 ? ERR_OK : ERR_INVALID;
}

static enum err parse_log_level(const struct row *row, struct bytes value, struct settings *s)
{
    return parse_choice(row, bytes_equal_folded(value, "warning") ? bytes_of_text("warn") : value, s);
}

/* The row's bounds keep the value within the field's type. */
static enum err parse_number(const struct row *row, struct bytes value, struct settings *s)
{
    int64_t number = 0;
    const enum err err = strcmp(row->value_name, "BYTES") == 0 ? spelling_size(value, &number)
                         : strcmp(row->value_name, "MS") == 0  ? spelling_duration(value, &number)
                                                               : bytes_to_int64(value, &number);
    if (err != ERR_OK || number < row->min || number > row->max) return ERR_INVALID;
    store(row, s, (uint64_t)number);
    return ERR_OK;
}

/* The table */

#define PATH_ALLOWED "a path of at most 3071 bytes without control characters"
#define FIELD(name) .field = { offsetof(struct settings, name), sizeof((struct settings){ 0 }.name) }
#define NUMBER(name, low, high) .parse = parse_number, .min = (low), .max = (high), FIELD(name)
#define CHOICE(name) .parse = parse_choice, FIELD(name)
#define FILE_PATH(name) .parse = parse_text, FIELD(name)

const struct row settings_rows[ROW_COUNT] = {
    [ROW_CONFIG] = { "--config", "QUIPU_CONFIG", "PATH", NULL, "a path", "config file, with one `name value` per line",
                     .parse = NULL },
    /* Not QUIPU_PORT: Kubernetes sets that for a service named quipu. */
    [ROW_PORT] = { "--port", "QUIPU_LISTEN_PORT", "PORT", NULL, "1 to 65535",
                   "port of the node ID and the bind address (default: the node ID's, or 8000)",
                   NUMBER(port, 1, 65535) },
    [ROW_NODE_ID] = { "--node-id", "NODE_ID", "HOST:PORT", "localhost:8000", ENDPOINT_ALLOWED,
                      "node name and advertised address, which every peer must be able to reach", .parse = parse_node },
    [ROW_PEERS] = { "--peers", "PEERS", "HOST:PORT,...", "", "a comma-separated list of up to 1024 host:port, or none",
                    "nodes to join; one is enough, and a DNS name expands to all its addresses", .parse = parse_peers },
    [ROW_LISTEN] = { "--listen", "QUIPU_LISTEN", "HOST:PORT", NULL, ENDPOINT_ALLOWED,
                     "bind address; a host name binds all its addresses, and [::] both IPv6 and IPv4 (default: the "
                     "node ID)",
                     .parse = parse_listen },
    [ROW_DATA_DIR] = { "--data-dir", "QUIPU_DATA_DIR", "PATH", NULL, "none, or " PATH_ALLOWED,
                       "data directory; none keeps data in memory only and implies async (default: "
                       "./<host>_<port>.quipu)",
                       .parse = parse_data_dir, FIELD(data_dir) },
    [ROW_DURABILITY] = { "--durability", "QUIPU_DURABILITY", "WHEN", "sync", "sync, async",
                         "acknowledged writes survive power loss (sync), or only process crashes (async, faster)",
                         .parse = parse_durability },
    [ROW_CONSISTENCY] = { "--consistency", "QUIPU_CONSISTENCY", "LEVEL", "exact", "local, fresh, exact, strict",
                          "commands use this node's view (local), first wait for the peers' acknowledged writes "
                          "(fresh), run in one order across the region (exact), or also need its majority (strict); "
                          "unless it is set, /increment, /count and meters' events use local",
                          CHOICE(consistency) },
    [ROW_REGION] = { "--region", "QUIPU_REGION", "NAME", NULL, "1 to 63 printable ASCII characters without spaces",
                     "commands wait only for nodes of the same region; a node warns if one is over 20 ms away "
                     "(default: one region)",
                     .parse = parse_region, FIELD(region) },
    [ROW_BARRIER_TIMEOUT] = { "--barrier-timeout-ms", "QUIPU_BARRIER_TIMEOUT_MS", "MS", "250ms", "10 to 600000",
                              "how long commands wait for a silent peer; keep it above twice the sum of a round trip "
                              "and a slow fdatasync",
                              NUMBER(barrier_timeout_ms, 10, 600000) },
    [ROW_WORKERS] = { "--workers", "QUIPU_WORKERS", "N", NULL, "1 to 64",
                      "a fixed number of worker threads, which share the connections evenly (default: grows with load, "
                      "up to the cores or cgroup CPU quota)",
                      NUMBER(workers, 1, WORKERS_MAX) },
    [ROW_MAX_MEMORY] = { "--max-memory", "QUIPU_MAX_MEMORY", "BYTES", NULL,
                         "a number of bytes or a size such as 2gb, 0 for no limit",
                         "memory for keys, 0 for no limit; at the limit, new keys are refused. `CONFIG SET maxmemory` "
                         "overrides it until a restart (default: half of the machine's or container's memory, after "
                         "that for ids, clients and the process)",
                         NUMBER(max_memory, 0, INT64_MAX) },
    [ROW_MAX_CLIENT_MEMORY] = { "--max-client-memory", "QUIPU_MAX_CLIENT_MEMORY", "BYTES", NULL,
                                "a number of bytes, at least 67108864 (64 MiB)",
                                "memory for all client buffers; above it the largest clients are disconnected "
                                "(default: an eighth of the machine's or container's memory, from 64 MiB to 1 GiB)",
                                NUMBER(max_client_memory, 64 << 20, INT64_MAX) },
    [ROW_ID_WINDOW] = { "--id-window-ms", "QUIPU_ID_WINDOW_MS", "MS", "10m", "1000 to 2592000000 (30 days)",
                        "how long an increment with an id can be retried; use the same value on all nodes",
                        NUMBER(id_window_ms, 1000, 2592000000) },
    [ROW_ID_MEMORY] = { "--id-memory", "QUIPU_ID_MEMORY", "BYTES", NULL, "a number of bytes, at least 1048576 (1 MiB)",
                        "memory for the whole cluster's ids, apart from --max-memory; at the limit, new ids are "
                        "refused. An id takes 44 bytes, and its key 44 plus the name, so 256 MiB allow about "
                        "10,000 ids a second (default: an eighth of the machine's or container's memory, at most 256 "
                        "MiB)",
                        NUMBER(id_memory, 1 << 20, INT64_MAX) },
    [ROW_IDEMPOTENCY_KEY] = { "--idempotency-key", "QUIPU_IDEMPOTENCY_KEY", "HOW", "strict", "strict",
                              "a request whose Idempotency-Key header cannot be honoured is refused",
                              .parse = parse_idempotency_key },
    [ROW_METER_MINUTES] = { "--meter-minute-retention", "QUIPU_METER_MINUTE_RETENTION", "MS", "2h", "1h to 100d",
                            "how long meters keep their sums by minute, which periods that start within a UTC hour "
                            "need",
                            NUMBER(meter_minutes_ms, 3600000, 8640000000) },
    [ROW_METER_HOURS] = { "--meter-hour-retention", "QUIPU_METER_HOUR_RETENTION", "MS", "62d", "1h to 731d",
                          "how long meters keep their sums by hour, which time zones other than UTC need; the default "
                          "rises with --meter-minute-retention",
                          NUMBER(meter_hours_ms, 3600000, 63158400000) },
    [ROW_METER_DAYS] = { "--meter-day-retention", "QUIPU_METER_DAY_RETENTION", "MS", "731d", "1d to 36500d",
                         "how long meters keep their sums by day; older usage is deleted",
                         NUMBER(meter_days_ms, 86400000, 3153600000000) },
    [ROW_METER_IDS] = { "--meter-id-retention", "QUIPU_METER_ID_RETENTION", "MS", "35d", "0 to 731d",
                        "how long meters recognize a resent event that has an id; without a time, a day at most. "
                        "With 0, only --id-window-ms applies",
                        NUMBER(meter_ids_ms, 0, 63158400000) },
    [ROW_BUDGET_IDS] = { "--budget-id-retention", "QUIPU_BUDGET_ID_RETENTION", "MS", "1d", "1s to 731d",
                         "how long budgets recognize a resent step of a request that has ended",
                         NUMBER(budget_ids_ms, 1000, 63158400000) },
    [ROW_RECLAIM] = { "--reclaim", "QUIPU_RECLAIM", "HOW", "on", "off, on",
                      "garbage-collect deleted and expired counters once every member has seen the deletion",
                      CHOICE(reclaims) },
    [ROW_OUTAGE_GRACE] = { "--outage-grace-ms", "QUIPU_OUTAGE_GRACE_MS", "MS", "10s", "0 to 604800000",
                           "time until garbage collection skips an unreachable or stalled member; 0 always waits",
                           NUMBER(outage_grace_ms, 0, 604800000) },
    [ROW_FORGET_AFTER] = { "--forget-after-ms", "QUIPU_FORGET_AFTER_MS", "MS", "0", "0 to 365d",
                           "remove a member that has been down this long, unless this node may be in a minority; 0 "
                           "never does",
                           NUMBER(forget_after_ms, 0, 31536000000) },
    [ROW_KUBERNETES_ACCOUNT] = { "--kubernetes-account", "QUIPU_KUBERNETES_ACCOUNT", "PATH", NULL, PATH_ALLOWED,
                                 "directory of a service account that may read the scale of the node's StatefulSet; "
                                 "pods that scaling removes then leave the cluster",
                                 FILE_PATH(kubernetes_account) },
    [ROW_RETIRE_DELETED_AFTER] = { "--retire-deleted-after-ms", "QUIPU_RETIRE_DELETED_AFTER_MS", "MS", "7d",
                                   "1 to 36500d",
                                   "how long nodes remember that counts of a forgotten node or a replaced disk were "
                                   "deleted, in case it returns",
                                   NUMBER(retire_deleted_after_ms, 1, 3153600000000) },
    [ROW_INITIAL_SYNC] = { "--initial-sync", "QUIPU_INITIAL_SYNC", "HOW", "wait", "wait, serve",
                           "whether a new node waits for the cluster's data or serves incomplete values meanwhile",
                           CHOICE(serves_partial) },
    [ROW_SCRIPTS] = { "--scripts", "QUIPU_SCRIPTS", "HOW", "on", "off, on", "whether clients may run Lua scripts",
                      CHOICE(runs_scripts) },
    [ROW_SCRIPT_TIMEOUT] = { "--script-timeout-ms", "QUIPU_SCRIPT_TIMEOUT_MS", "MS", "5s", "20 to 600000",
                             "CPU time after which a Lua script is aborted", NUMBER(script_timeout_ms, 20, 600000) },
    [ROW_CLUSTER] = { "--cluster", "QUIPU_CLUSTER", "NAME", "quipu", "1 to 255 bytes of printable UTF-8",
                      "nodes with different cluster names never connect; a data directory's name cannot be changed",
                      .parse = parse_cluster, FIELD(cluster) },
    [ROW_CLUSTER_MODE] = { "--cluster-mode", "QUIPU_CLUSTER_MODE", NULL, "0", "0, 1",
                           "redirect each key to its preferred node; all Redis clients must then be cluster clients",
                           CHOICE(is_cluster_mode) },
    [ROW_SLOT_MAP] = { "--slot-map", "QUIPU_SLOT_MAP", NULL, "0", "0, 1",
                       "tell Redis Cluster clients each key's preferred node, without redirecting any client",
                       CHOICE(has_slot_map) },
    [ROW_SENTINEL] = { "--sentinel", "QUIPU_SENTINEL", "NAME", NULL,
                       "a name such as mymaster: up to 255 ASCII characters without spaces",
                       "master name for Sentinel clients; also enables SENTINEL MASTERS, and makes a former primary "
                       "disconnect its clients",
                       .parse = parse_sentinel, FIELD(sentinel) },
    [ROW_SHARDS_FILE] = { "--shards-file", "QUIPU_SHARDS_FILE", "PATH", NULL, PATH_ALLOWED,
                          "divide the keys among shards; one per line: a slot range (FIRST-LAST) and its node IDs. "
                          "All Redis clients must then be cluster clients",
                          FILE_PATH(shards_file) },
    [ROW_DISCOVER] = { "--discover", "QUIPU_DISCOVER", "HOW", NULL, "off, loopback, lan",
                       "automatic peer discovery: on this machine (loopback) or by multicast (lan) (default: loopback "
                       "if the bind address is loopback, otherwise off)",
                       CHOICE(discover) },
    [ROW_DISCOVER_PORT] = { "--discover-port", "QUIPU_DISCOVER_PORT", "PORT", "7745", "1 to 65535",
                            "UDP port for discovery", NUMBER(discover_port, 1, 65535) },
    [ROW_HEARTBEAT] = { "--heartbeat-ms", "QUIPU_HEARTBEAT_MS", "MS", "500ms", "10 to 60000", "heartbeat interval",
                        NUMBER(heartbeat_ms, 10, 60000) },
    [ROW_PEER_TIMEOUT] = { "--peer-timeout-ms", "QUIPU_PEER_TIMEOUT_MS", "MS", "3s", "11 to 600000",
                           "silence after which a peer is down; must exceed --heartbeat-ms",
                           NUMBER(peer_timeout_ms, 11, 600000) },
    [ROW_BACKOFF_MIN] = { "--backoff-min-ms", "QUIPU_BACKOFF_MIN_MS", "MS", "500ms", "10 to 600000",
                          "initial reconnect delay", NUMBER(backoff_ms_min, 10, 600000) },
    [ROW_BACKOFF_MAX] = { "--backoff-max-ms", "QUIPU_BACKOFF_MAX_MS", "MS", "30s", "10 to 600000",
                          "maximum reconnect delay; at least --backoff-min-ms. Members are redialled within 4 s",
                          NUMBER(backoff_ms_max, 10, 600000) },
    [ROW_INSECURE] = { "--insecure", "QUIPU_INSECURE", NULL, "0", "0, 1",
                       "allow a non-loopback bind address without authentication", CHOICE(insecure) },
    [ROW_USERS_FILE] = { "--users-file", "QUIPU_USERS_FILE", "PATH", NULL, PATH_ALLOWED,
                         "require clients to log in; one user per line: name, role (reader, spender, writer, admin), "
                         "key prefixes or *, hash from `quipu hash-password`. Reloaded on SIGHUP",
                         FILE_PATH(users_file) },
    [ROW_PEER_SECRET_FILE] = { "--peer-secret-file", "QUIPU_PEER_SECRET_FILE", "PATH", NULL, PATH_ALLOWED,
                               "shared secrets for peer authentication, one per line; outgoing connections use the "
                               "first, incoming ones may use any. Reloaded on SIGHUP",
                               FILE_PATH(peer_secret_file) },
    [ROW_TLS_CERT] = { "--tls-cert", "QUIPU_TLS_CERT", "PATH", NULL, PATH_ALLOWED,
                       "certificate chain (PEM); clients may then use TLS, and connections to peers always do. "
                       "Reloaded when it, the key or the CA file changes",
                       FILE_PATH(tls_cert) },
    [ROW_TLS_KEY] = { "--tls-key", "QUIPU_TLS_KEY", "PATH", NULL, PATH_ALLOWED, "private key for --tls-cert (PEM)",
                      FILE_PATH(tls_key) },
    [ROW_TLS_CA] = { "--tls-ca", "QUIPU_TLS_CA", "PATH", NULL, PATH_ALLOWED,
                     "CA certificates (PEM); peers must present a server certificate issued by one of them",
                     FILE_PATH(tls_ca) },
    [ROW_TLS_CLIENT_AUTH] = { "--tls-client-auth", "QUIPU_TLS_CLIENT_AUTH", "HOW", "no", "no, optional, required",
                              "client certificates: ignored (no), verified if presented (optional), or required, which "
                              "implies TLS",
                              CHOICE(tls_clients) },
    [ROW_TLS_ONLY] = { "--tls-only", "QUIPU_TLS_ONLY", NULL, "0", "0, 1",
                       "refuse clients, health probes and peers that do not use TLS", CHOICE(tls_only) },
    [ROW_ALLOW_ORIGIN] = { "--allow-origin", "QUIPU_ALLOW_ORIGIN", "ORIGIN,...", "",
                           "a comma-separated list of scheme://host[:port] (omit a default port), or none",
                           "origins allowed to make cross-origin browser requests (CORS)",
                           .parse = parse_allow_origin },
    [ROW_ALLOW_HOST] = { "--allow-host", "QUIPU_ALLOW_HOST", "HOST,...", "",
                         "a comma-separated list of host names without ports, or none",
                         "names accepted in the HTTP Host header, besides localhost, IP addresses, and the hosts of "
                         "--node-id and --listen",
                         .parse = parse_allow_host },
    [ROW_LOG_FORMAT] = { "--log-format", "QUIPU_LOG_FORMAT", "FORMAT", "text", "text, json", "log format",
                         CHOICE(log_format) },
    [ROW_LOG_LEVEL] = { "--log-level", "QUIPU_LOG_LEVEL", "LEVEL", "info", "error, warn, info, debug",
                        "minimum severity to log", .parse = parse_log_level, FIELD(log_level) },
};
