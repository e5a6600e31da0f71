/* SPDX-License-Identifier: Apache-2.0 */
/* settings_rows: the table of settings, private to this folder. */
#ifndef QUIPU_CONFIG_SETTINGS_ROWS_H
#define QUIPU_CONFIG_SETTINGS_ROWS_H

#include "base/bytes.h"
#include "base/err.h"
#include "config/settings.h"

#include <stdint.h>

#define WORKERS_MAX 64

/* In the order of the help's groups, which is also the parsing order: --peers needs the node ID to omit it. */
enum row_id {
    ROW_CONFIG,
    ROW_PORT,
    ROW_NODE_ID,
    ROW_PEERS,
    ROW_LISTEN,
    ROW_DATA_DIR,
    ROW_DURABILITY,
    ROW_CONSISTENCY,
    ROW_REGION,
    ROW_BARRIER_TIMEOUT,
    ROW_WORKERS,
    ROW_MAX_MEMORY,
    ROW_MAX_CLIENT_MEMORY,
    ROW_ID_WINDOW,
    ROW_ID_MEMORY,
    ROW_IDEMPOTENCY_KEY,
    ROW_METER_MINUTES,
    ROW_METER_HOURS,
    ROW_METER_DAYS,
    ROW_METER_IDS,
    ROW_BUDGET_IDS,
    ROW_RECLAIM,
    ROW_OUTAGE_GRACE,
    ROW_RETIRE_DELETED_AFTER,
    ROW_SCRIPTS,
    ROW_SCRIPT_TIMEOUT,
    ROW_CLUSTER_MODE,
    ROW_SLOT_MAP,
    ROW_SENTINEL,
    ROW_SHARDS_FILE,
    ROW_CLUSTER,
    ROW_INITIAL_SYNC,
    ROW_FORGET_AFTER,
    ROW_KUBERNETES_ACCOUNT,
    ROW_DISCOVER,
    ROW_DISCOVER_PORT,
    ROW_HEARTBEAT,
    ROW_PEER_TIMEOUT,
    ROW_BACKOFF_MIN,
    ROW_BACKOFF_MAX,
    ROW_INSECURE,
    ROW_USERS_FILE,
    ROW_PEER_SECRET_FILE,
    ROW_TLS_CERT,
    ROW_TLS_KEY,
    ROW_TLS_CA,
    ROW_TLS_CLIENT_AUTH,
    ROW_TLS_ONLY,
    ROW_ALLOW_ORIGIN,
    ROW_ALLOW_HOST,
    ROW_LOG_FORMAT,
    ROW_LOG_LEVEL,
    ROW_COUNT
};

struct row;
/* ERR_INVALID: malformed value; ERR_NOMEM. */
typedef enum err row_parse(const struct row *row, struct bytes value, struct settings *s);

struct row {
    const char *flag, *variable;
    const char *value_name; /* for the help; "BYTES" and "MS" also allow units. NULL: a switch */
    const char *fallback;   /* the default; NULL: none, or derived from other settings */
    const char *allowed, *help;
    row_parse *parse; /* NULL: only settings_sources.c uses the value */
    int64_t min, max; /* of a number */
    struct {
        size_t offset, size;
    } field; /* in struct settings, for the parsers that several rows share */
};

extern const struct row settings_rows[ROW_COUNT];

#endif
