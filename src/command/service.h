/* SPDX-License-Identifier: Apache-2.0 */
/* service: the interface between a client session and the server process. resp and http are written against it; server
 * implements it, and so can a test without sockets. */
#ifndef QUIPU_COMMAND_SERVICE_H
#define QUIPU_COMMAND_SERVICE_H

#include "base/bytes.h"
#include "base/consistency.h"
#include "base/err.h"
#include "base/stats.h"
#include "node/ack.h"
#include "node/admin_request.h"
#include "node/counters.h"
#include "node/stall.h"
#include "node/view.h"

#include <stdbool.h>
#include <stdint.h>

#define ZONE_NAME_BYTES 65u
#define CLIENTS_MAX 10000 /* connections; fewer if the process's file descriptor limit requires it */

/* For INFO, CONFIG GET and metrics. The strings live as long as the service. */
struct service_info {
    const char *version; /* Quipu's version, such as "0.1.0" */
    uint64_t pid, port, uptime_ms, started_at_s, workers;
    uint64_t clients; /* currently connected */
    uint64_t clients_max;
    uint64_t memory_bytes; /* resident */
    uint64_t max_memory;   /* for counters, in bytes; 0: no limit */
    uint64_t client_bytes, client_bytes_max;
    uint64_t cpu_user_us, cpu_system_us;
    uint64_t journal_bytes, snapshot_bytes;
    bool durability_sync, data_dir_none, is_cluster_mode;
    uint64_t journal_sync_p99_us;
    const char *certificate;            /* tls_context_state */
    char missing_zone[ZONE_NAME_BYTES]; /* the latest that was reported, until it loads; or empty */
};

/* A digest of all names and visible values, equal on converged nodes. */
struct verify_result {
    uint64_t digest[2], counters;
};
typedef void verify_done(void *context, const struct verify_result *result);

/* One step of a backup. */
struct backup_progress {
    enum err err;      /* Any error ends the backup. ERR_NOT_FOUND: no data directory. ERR_LOCKED: too many backups */
    uint64_t bytes;    /* size of the whole archive */
    struct bytes part; /* valid until the next backup_next; empty before the first and after the end */
};
typedef void backup_callback(void *context, const struct backup_progress *progress);

typedef void admin_request_done(void *context, enum admin_result result);
typedef void query_done(void *context, struct bytes answers); /* as in node/action.h; valid for the call */
typedef void ack_done(void *context, const struct acked *acked);

struct audit_event;

struct service_ops {
    /* The current view, never NULL. Release it with view_drop. */
    const struct view *(*view)(void *server);
    /* Asks the node to contact host:port, and returns at once. ERR_INVALID: not an address. */
    enum err (*join)(void *server, struct bytes address);
    void (*info)(void *server, struct service_info *ret_info);
    /* Sum over all threads. */
    uint64_t (*stat)(void *server, enum stats_item stat);
    /* Appends the metrics that only the server can see, as Prometheus text. May be NULL. */
    void (*metrics)(void *server, struct buffer *out);
    /* Scans all keys off the event loops, then calls done on the caller's loop, unless the returned handle was
     * cancelled first. Returns NULL if out of memory. */
    void *(*verify)(void *worker, verify_done *done, void *context);
    void (*verify_cancel)(void *handle);
    /* The node's time (keyspace_time_us), in microseconds since 1970. */
    uint64_t (*wall_us)(void *server);
    /* Moves the keyspace's clock forward to that time. May be NULL. */
    void (*tick_clock)(void *server);
    /* Appends the TZif file of a time zone. ERR_NOT_FOUND, ERR_NOMEM. May be NULL. */
    enum err (*read_zone)(struct bytes name, struct buffer *out);
    /* A budget has this zone, which the node cannot load. May be NULL. */
    void (*report_missing_zone)(void *server, const char *name);
    /* Sends the node an admin request; completes like verify. A cancelled request is still executed. name is the member
     * to remove, or the time for ADMIN_CONFIRM; otherwise empty. */
    void *(*admin_request)(void *worker, enum admin_request_kind kind, struct bytes name, admin_request_done *done,
                           void *context);
    void (*admin_request_cancel)(void *handle);
    /* Sends ADMIN_QUERY or ADMIN_QUERY_ONE. Cancel it with admin_request_cancel. */
    void *(*query)(void *worker, enum admin_request_kind kind, struct bytes question, query_done *done, void *context);
    /* Waits until writes are durable on peers; completes like verify. Cancelling ends the wait. */
    void *(*ack)(void *worker, const struct ack_wanted *wanted, ack_done *done, void *context);
    void (*ack_cancel)(void *handle);
    /* Waits until the flag is false or the timeout has passed; completes like verify. */
    void *(*await_clear)(void *worker, const atomic_bool *flag, uint32_t timeout_ms, void (*done)(void *context),
                         void *context);
    void (*await_clear_cancel)(void *handle);
    /* For work in slices: calls run_slice repeatedly on the caller's loop, serving other clients in between, until the
     * returned handle is passed to unschedule. Returns NULL if out of memory. */
    void *(*schedule)(void *worker, void (*run_slice)(void *context), void *context);
    void (*unschedule)(void *handle);
    /* Streams a point-in-time tar archive of the data directory. The callback always runs from the caller's loop: first
     * when the length is known, and from then on once per backup_next. backup_end must be called, even after an error.
     * Returns NULL if out of memory. */
    void *(*backup)(void *worker, backup_callback *callback, void *context);
    void (*backup_next)(void *handle);
    void (*backup_end)(void *handle);
    /* After waker_wake from any thread, `call` runs on the caller's loop. Returns NULL if out of memory. */
    void *(*waker_new)(void *worker, void (*call)(void *context), void *context);
    void (*waker_wake)(void *handle);
    void (*waker_free)(void *handle);
    /* Makes another thread step the node, which commits the writes so far and merges data from peers. For a worker that
     * cannot return to its loop. NULL if there is no such thread. */
    void (*commit)(void *server);
    /* Shuts the process down gracefully, like SIGTERM. */
    void (*stop)(void *server);
    /* Makes each worker close the connections that were killed (resp_session_is_killed) or chosen for eviction. */
    void (*end_killed)(void *server);
    /* While exclusive, no other worker serves clients. It must be switched off within the same call of the session. */
    void (*set_exclusive)(void *worker, bool is_exclusive);
    /* Writes a rate-limited log line (audit.h). NULL: the service has no log. */
    void (*audit)(const struct audit_event *event);
    /* Whether replies that wait for this commit may leave. NULL: they always may. */
    bool (*is_durable)(void *server, uint64_t commit);
};

struct dispatcher;
struct key_claims;
struct key_locks;
struct region_table;
struct resp_shared;
struct response_counts;
struct sample;
struct shard_table;
struct command_stats;
struct site;
struct wait_queue;

/* How a node of a shard treats requests for that shard's keys (shard_table.h). */
enum own_slots {
    OWN_SLOTS_SERVED,
    OWN_SLOTS_STEPPING_DOWN, /* it can serve them, but is about to stop, so cluster clients are redirected */
    OWN_SLOTS_MOVED,         /* it is not ready, so all clients are redirected to a member that is */
    OWN_SLOTS_DOWN,          /* it lacks the shard's data and knows of no ready member: requests wait, then fail */
};

/* One per worker. */
struct service {
    const struct service_ops *ops;
    void *server, *worker;
    struct keyspace *keyspace;
    const atomic_bool *is_loading;       /* node_loading_flag; NULL: never */
    struct region_table *regions;        /* node_region_table; NULL: a single node without a region */
    struct dispatcher *values, *events;  /* notify of the latest value of each key, and of every change */
    struct resp_shared *resp;            /* state shared by RESP sessions; resp/shared.h */
    const struct site *site;             /* the hosts and origins that HTTP serves; http/site.h */
    struct command_stats *command_stats; /* of this worker; resp/diagnostics/command_stats.h */
    struct sample *sample;               /* of the keys in use; sample.h. NULL: there is none */
    struct key_locks *locks;             /* NULL: this is the only worker */
    struct key_claims *claims;           /* NULL: other clients may see a command between its slices */
    struct wait_queue *waits;            /* NULL: the node never has peers */
    struct shard_table *shard_table;     /* NULL: there is no --shards-file */
    enum own_slots own_slots;            /* as of this feed */
    enum consistency consistency;        /* --consistency */
    bool is_consistency_set;             /* it was given, and is not just the default */
    enum input_state input;              /* of the session that is being fed */
    uint64_t input_delay_ms;             /* upper bound on the delay, with INPUT_DELAYED */
    bool may_be_behind;                  /* as of this feed: the node is catching up, or the input is late */
    uint64_t meter_retention_ms[3];      /* by enum resolution */
    uint64_t meter_id_retention_ms;      /* 0: no event is remembered */
    uint64_t budget_id_retention_ms;     /* 0: the default */
    uint64_t machine_bytes;              /* the memory of the machine or container; 0: unknown */
    struct stats *stats;
    struct response_counts *responses; /* of this worker; NULL: HTTP responses are not counted by route */
    struct random *random;
};

/* The client's connection. */
struct peer_info {
    uint64_t id;           /* connection ID, increasing from 1 */
    char address[64];      /* ip:port */
    char local[64];        /* the server's ip:port */
    uint64_t connected_ms; /* wall clock */
    bool uses_tls;
};

/* The result of feeding a session. */
struct session_result {
    size_t consumed;      /* input bytes processed; the rest is passed again, with any new input appended */
    size_t memory_bytes;  /* memory that the session keeps until the next call */
    uint64_t wait_commit; /* the replies appended in this call must wait for this commit; 0: none */
    uint64_t wait_round;  /* ... and for this round (command/meter/peer_ack.h); 0: none */
    bool close;           /* send `out`, then close; further input is ignored */
    bool wait;            /* a reply is pending: pass no more input until the session calls its wake function */
    bool reads_ahead;     /* despite `wait`, it may be passed more input */
    bool is_subscribed;   /* the session may call its wake function at any time, to push notifications */
    bool is_working;      /* the wait is for the session's own work in slices, which is finite */
    /* The reply comes in parts: pass no more input, and call again when `out` has been sent. It is truncated when the
     * server stops serving clients. */
    bool is_streaming;
};

#endif
