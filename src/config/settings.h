/* SPDX-License-Identifier: Apache-2.0 */
/* settings: the configuration of `quipu serve`, from flags, variables and a config file, validated as a whole before
 * anything is opened. One table (settings_rows.c) drives both the parser and the help text. */
#ifndef QUIPU_CONFIG_SETTINGS_H
#define QUIPU_CONFIG_SETTINGS_H

#include "base/bytes.h"
#include "base/consistency.h"
#include "base/err.h"
#include "config/tls_demand.h"
#include "os/endpoint.h"
#include "os/log.h"

#include <stdbool.h>
#include <stdint.h>

#define CLUSTER_BYTES_MAX 256 /* with its NUL, as in struct view */
#define DATA_DIR_BYTES_MAX 3072
#define SETTINGS_ERROR_BYTES 512
#define PEERS_COUNT_MAX 1024
#define ALLOWED_BYTES_MAX 2048

enum discover { DISCOVER_OFF, DISCOVER_LOOPBACK, DISCOVER_LAN };

/* The action that the command line requests. */
enum settings_action { SETTINGS_SERVE, SETTINGS_HELP, SETTINGS_VERSION };

/* What settings_list_changed needs to parse the settings again and compare them. */
struct settings_origin {
    int argc;
    char **argv;
    const char *config_file; /* NULL: none; points into argv or the environment */
    uint64_t value_hashes[64];
};

struct settings {
    enum settings_action action; /* unless SERVE, the other fields are not set */
    struct endpoint node;        /* node.text is the node id */
    struct endpoint listen;
    uint16_t port;             /* --port, or 0; already applied to node and listen */
    const struct row *tls_url; /* a setting that was given an https:// or rediss:// URL, or NULL */
    char **peers;              /* each a host:port; no duplicates, without the node itself */
    uint32_t peers_count;
    char data_dir[DATA_DIR_BYTES_MAX]; /* empty with data_dir_none */
    bool data_dir_none;                /* forces durability_sync to false */
    bool durability_sync;
    enum consistency consistency;
    bool is_consistency_set;   /* --consistency was given */
    char region[REGION_BYTES]; /* empty: none was named */
    uint32_t barrier_timeout_ms;
    uint32_t workers;
    bool balances_workers;  /* --workers was not given */
    uint64_t max_memory;    /* 0: no limit */
    uint64_t machine_bytes; /* the memory of the machine or container; 0: unknown */
    bool is_max_memory_default, is_id_memory_default;
    uint32_t id_window_ms;
    uint64_t id_memory;
    uint64_t meter_minutes_ms, meter_hours_ms, meter_days_ms, meter_ids_ms, budget_ids_ms; /* retention */
    uint64_t max_client_memory; /* for the buffers of all clients together */
    bool reclaims;              /* garbage-collect tombstones */
    uint64_t retire_deleted_after_ms;
    uint32_t outage_grace_ms;              /* 0: absent members are always waited for */
    uint64_t forget_after_ms;              /* 0: members are never removed automatically */
    bool serves_partial;                   /* clients do not wait for the initial sync */
    char cluster[CLUSTER_BYTES_MAX];       /* UTF-8 */
    char cluster_label[CLUSTER_BYTES_MAX]; /* node/cluster_label.h; shards_file_read adds the slots */
    char shards_file[DATA_DIR_BYTES_MAX];  /* empty: the cluster owns all slots */
    struct shard_table *shard_table;       /* set by shards_file_read; NULL without a file */
    enum discover discover;
    uint16_t discover_port;
    uint32_t heartbeat_ms, peer_timeout_ms, backoff_ms_min, backoff_ms_max;
    uint32_t script_timeout_ms;
    bool runs_scripts;
    bool is_cluster_mode, has_slot_map;
    char sentinel[CLUSTER_BYTES_MAX];            /* the master name; empty: off */
    char kubernetes_account[DATA_DIR_BYTES_MAX]; /* empty: the node does not follow a StatefulSet */
    bool insecure;
    char users_file[DATA_DIR_BYTES_MAX];                                 /* empty: there are no users */
    char peer_secret_file[DATA_DIR_BYTES_MAX];                           /* empty: peers need no secret */
    char tls_cert[DATA_DIR_BYTES_MAX], tls_key[DATA_DIR_BYTES_MAX];      /* both empty: no TLS */
    char tls_ca[DATA_DIR_BYTES_MAX];                                     /* empty: no verification */
    bool tls_only;                                                       /* plaintext connections are refused */
    enum tls_demand tls_clients;                                         /* client certificate policy */
    char allow_origin[ALLOWED_BYTES_MAX], allow_host[ALLOWED_BYTES_MAX]; /* as in struct site */
    enum log_format log_format;
    enum log_level log_level;
    uint64_t overridden; /* a bit for each flag that was repeated with another value */
    struct settings_origin origin;
};

/* argv holds what follows the word `serve`; environment ends with NULL, as environ does. ERR_INVALID with one line in
 * ret_error that names the setting as the user gave it, the value, and what is allowed (exit status 2); ERR_NOMEM.
 * After ERR_OK the caller ends with settings_release. */
MUST_USE enum err settings_parse(int argc, char **argv, char **environment, struct settings *ret_settings,
                                 char ret_error[SETTINGS_ERROR_BYTES]);
void settings_release(struct settings *s);
/* Skips duplicates and the node itself. ERR_INVALID: there are too many peers. ERR_NOMEM. */
MUST_USE enum err settings_add_peer(struct settings *s, const char *address);

/* Parses the same flags and the current config file, and appends the names of the settings that a restart would change,
 * separated by commas. The argv of settings_parse must still exist. Errors as for settings_parse. */
MUST_USE enum err settings_list_changed(const struct settings *s, char **environment, struct buffer *names,
                                        char ret_error[SETTINGS_ERROR_BYTES]);

/* How a client reaches the node that a config file describes. */
struct client_settings {
    struct endpoint node;
    bool has_tls;
    char tls_ca[DATA_DIR_BYTES_MAX]; /* empty: none */
};
/* Does not check that the settings fit together, since the node may get others from flags and variables. Errors as for
 * settings_parse. */
MUST_USE enum err settings_read_for_client(const char *config_file, struct client_settings *ret_client,
                                           char ret_error[SETTINGS_ERROR_BYTES]);

/* For a variable (NAME=value) that looks like a misspelled setting, returns the probable setting. Otherwise NULL. */
const char *settings_suggest_variable(const char *variable);

/* Logs a warning for each repeated list flag, such as --peers, whose earlier value was dropped. */
void settings_warn_overridden(const struct settings *s);

/* The table as text, for --help. */
void settings_help(struct buffer *out);

#endif
