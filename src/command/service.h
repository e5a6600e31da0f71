/* SPDX-License-Identifier: Apache-2.0 */
/* service: what a client's session can ask of the process it lives in, and what it hands back. resp and http are
 * written against this; server implements it, and so can a test without sockets. */
#ifndef QUIPU_NODE_SERVICE_H
#define QUIPU_NODE_SERVICE_H

#include "base/bytes.h"
#include "base/consistency.h"
#include "base/err.h"
#include "base/stats.h"
#include "node/ack.h"
#include "node/counters.h"
#include "node/order.h"
#include "node/stall.h"
#include "node/view.h"

#include <stdbool.h>
#include <stdint.h>

#define CLIENTS_MAX 10000 /* INTERFACE: connections. Fewer where a process may not have as many files open */

/* For INFO, CONFIG GET and metrics. Texts live as long as the service. */
struct service_info {
    const char *version; /* of Quipu: "0.1.0" */
    uint64_t pid, port, uptime_ms, started_at_s, workers;
    uint64_t clients;      /* connected now, ... */
    uint64_t clients_max;  /* ... and at most */
    uint64_t memory_bytes; /* resident */
    uint64_t max_memory;   /* for counters, in bytes; 0: no limit */
    uint64_t client_bytes, client_bytes_max;
    uint64_t cpu_user_us, cpu_system_us;
    uint64_t journal_bytes, snapshot_bytes;
    bool durability_sync, data_dir_none, is_cluster_mode;
    uint64_t journal_sync_p99_us;
};

/* The answer to verify: a digest over names and values as shown, equal on converged nodes. */
struct verify_result {
    uint64_t digest[2], counters;
};
typedef void verify_done(void *context, const struct verify_result *result);

/* A backup, as far as it is. */
struct backup_news {
    enum err err;   /* if not ERR_OK nothing more comes. ERR_NOT_FOUND: the node has no data directory. ERR_LOCKED: as
                     * many are under way as may be */
    uint64_t bytes; /* of the whole */
    struct bytes part; /* the next one, until more is asked for. None comes before that, nor behind the whole */
};
typedef void backup_told(void *context, const struct backup_news *news);

typedef void order_done(void *context, enum order_result result);
typedef void query_done(void *context, struct bytes answers); /* as in node/action.h; valid for the call */
typedef void ack_done(void *context, const struct acked *acked);

struct audit_event;

struct service_ops {
    /* The view of this moment; give it back with view_drop. Never NULL. */
    const struct view *(*view)(void *server);
    /* Asks the node to contact host:port; answers at once. ERR_INVALID: not an address. */
    enum err (*join)(void *server, struct bytes address);
    void (*info)(void *server, struct service_info *ret_info);
    /* Sum over all threads. */
    uint64_t (*stat)(void *server, enum stats_item stat);
    /* Appends the metrics that only the server can see, as Prometheus text. NULL: there are none. */
    void (*metrics)(void *server, struct buffer *out);
    /* Walks all counters away from the loops and calls done on the caller's own loop, unless the returned handle was
     * cancelled before. NULL: no memory. */
    void *(*verify)(void *worker, verify_done *done, void *context);
    void (*verify_cancel)(void *handle);
    /* Wall clock, microseconds since 1970. */
    uint64_t (*wall_us)(void *server);
    /* Appends the TZif file of a time zone. ERR_NOT_FOUND, ERR_NOMEM. NULL: there are none. */
    enum err (*read_zone)(struct bytes name, struct buffer *out);
    /* Gives the node an order and calls done as verify does; a cancelled order is carried out all the same. name: of
     * the member to forget, empty for others. NULL: no memory. */
    void *(*order)(void *worker, enum order_kind kind, struct bytes name, order_done *done, void *context);
    void (*order_cancel)(void *handle);
    /* ORDER_QUERY, which order_cancel also cancels. */
    void *(*query)(void *worker, struct bytes question, query_done *done, void *context);
    /* Waits until peers have writes on their disks, as order does; a cancelled one ends. */
    void *(*ack)(void *worker, const struct ack_wanted *wanted, ack_done *done, void *context);
    void (*ack_cancel)(void *handle);
    /* Calls done as verify does, when the flag is false or the timeout has passed. */
    void *(*await_clear)(void *worker, const atomic_bool *flag, uint32_t timeout_ms, void (*done)(void *context),
                         void *context);
    void (*await_clear_cancel)(void *handle);
    /* For long work in slices: calls turn on the caller's own loop again and again, and serves others in between, until
     * turns_end is called with the returned handle. NULL: no memory. */
    void *(*turns)(void *worker, void (*turn)(void *context), void *context);
    void (*turns_end)(void *handle);
    /* The data directory as it is at one moment, as a tar archive in parts. Calls told on the caller's own loop, from
     * the loop: once when it knows the length, and once after each backup_next, which is called after that. It goes on
     * until backup_end, which must come, whatever was told. NULL: no memory. */
    void *(*backup)(void *worker, backup_told *told, void *context);
    void (*backup_next)(void *handle);
    void (*backup_end)(void *handle);
    /* After waker_wake from any thread, `call` runs on the caller's own loop. NULL: no memory. */
    void *(*waker_new)(void *worker, void (*call)(void *context), void *context);
    void (*waker_wake)(void *handle);
    void (*waker_free)(void *handle);
    /* Has another thread step the node, which commits what was written so far and merges what peers have sent. For a
     * worker that cannot return to its loop. NULL: none can. */
    void (*commit)(void *server);
    /* Ends the process in good order, as SIGTERM does. */
    void (*stop)(void *server);
    /* Each worker ends the connections whose sessions were killed (resp_session_is_killed) or are to be evicted. */
    void (*end_killed)(void *server);
    /* From true to false, which is in the same call of the session, no other worker serves clients. */
    void (*alone)(void *worker, bool is_alone);
    /* Writes a rate-limited log line (audit.h). NULL: the service has no log. */
    void (*audit)(const struct audit_event *event);
};

struct barrier_queue;
struct herald;
struct key_claims;
struct key_locks;
struct resp_shared;
struct response_counts;
struct sample;
struct tally;
struct site;

/* One per worker. */
struct service {
    const struct service_ops *ops;
    void *server, *worker;
    struct keyspace *keyspace;
    const atomic_bool *is_loading;  /* node_loading_flag; NULL: never */
    struct herald *values, *events; /* who tells what has changed: the latest value of each counter; each change */
    struct resp_shared *resp;       /* what sessions of the Redis protocol have in common; resp/shared.h */
    const struct site *site;        /* whom HTTP sessions answer; http/site.h */
    struct tally *tally;            /* of this worker's commands; resp/diagnostics/tally.h */
    struct sample *sample;          /* of the keys in use; sample.h. NULL: there is none */
    struct key_locks *locks;        /* NULL: this is the only worker */
    struct key_claims *claims;      /* NULL: other clients may see a command between its slices */
    struct barrier_queue *barriers; /* NULL: the node never has peers */
    enum consistency consistency;   /* --consistency */
    enum input_state input;         /* of the session that is being fed */
    uint64_t input_delay_ms;        /* at most, if that is INPUT_DELAYED */
    bool may_be_behind;             /* as of this feed: the node catches up, or the input is not timely */
    uint64_t meter_retention_ms[3]; /* by enum resolution */
    bool remembers_ids;             /* of a meter's events that have a time */
    /* --idempotency-key */
    bool ignores_id_header, is_id_header_strict;
    struct stats *stats;
    struct response_counts *responses; /* of this worker; NULL: HTTP responses are not counted by route */
    struct random *random;
};

/* Who is at the other end. */
struct peer_info {
    uint64_t id;           /* of the connection, rising from 1 */
    char address[64];      /* ip:port */
    char local[64];        /* the end on this side */
    uint64_t connected_ms; /* wall clock */
};

/* What a session did with its input. */
struct session_result {
    size_t consumed;   /* bytes of input that are done with; the rest is shown again with more behind it */
    size_t held_bytes; /* memory that the session keeps until the next call */
    uint64_t gate;     /* highest commit that the replies appended to `out` in this call must wait for; 0: none */
    bool close;        /* send what is in `out`, then close; input is not looked at any more */
    bool wait;         /* an answer is under way elsewhere: no more input until the session calls its wake function */
    bool listens;      /* it may call that at any time, to tell what has changed */
    bool works;        /* what it waits for is work of its own, done in slices, which ends */
    bool streams;      /* an answer comes in parts: no more input; call again when all that is in `out` has left. Once
                        * nobody is served any more it is cut off */
};

#endif
