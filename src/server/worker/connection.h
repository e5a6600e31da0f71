/* SPDX-License-Identifier: Apache-2.0 */
/* connection: the clients of one worker. Everything belongs to that worker's loop, except the commit watermark, the
 * counts in `struct traffic` and the keyspace.
 *
 * Input is read into a buffer that all the worker's connections share, and fed to the session from there; only an
 * incomplete command is copied to the connection. Replies collect in the outbox and are sent with one write per batch.
 * In steady state a request allocates nothing: connections and buffers come from free lists. (GnuTLS allocates for each
 * record.) */
#ifndef QUIPU_SERVER_WORKER_CONNECTION_H
#define QUIPU_SERVER_WORKER_CONNECTION_H

#include "base/bytes.h"
#include "base/err.h"
#include "command/service.h"
#include "command/wait_times.h"
#include "http/session.h"
#include "net/tls_context.h"
#include "node/admission.h"
#include "resp/session.h"
#include "server/disk/commit_watermark.h"
#include "server/worker/balance.h"
#include "server/worker/batching.h"
#include "server/worker/big_reader_lock.h"
#include "server/worker/client_memory.h"
#include "server/worker/request_timer.h"

#include <sys/queue.h>
#include <sys/socket.h>
#include <uv.h>

#define CONNECTIONS_EXTRA 256 /* so that peers can connect when CLIENTS_MAX is reached */
#define CONNECTIONS_LATE 512  /* beyond that, each new connection evicts a silent one */
#define CONNECTIONS_MIN 8     /* of all kinds; the least that a node needs */
#define READ_BYTES (64u << 10)
#define INPUT_BYTES_MAX (136u << 20)      /* above the parser's COMMAND_BYTES_MAX */
#define UNCOMMITTED_BYTES_MAX (32u << 10) /* under --max-memory: of requests whose replies wait for the disk */
#define UNREAD_BYTES_MAX (8u << 20)       /* of replies to an HTTP client, a subscriber or a monitor */
#define PIPELINE_MEMORY_DIVISOR 8u  /* other Redis clients may leave this fraction of --max-client-memory unread */
#define CONNECTION_TIMEOUT_MS 10000 /* for the first bytes, a request head, or reading a reply */
#define LINGER_MS 2000
#define EARLY_COMMIT_BYTES (32u << 10) /* about 1,000 commands, whose counters fit in a core's cache */

/* Process-wide. */
struct traffic {
    uint32_t clients_max; /* CLIENTS_MAX, or fewer */
    uint32_t quiet_max;   /* above this, silent connections are evicted */
    uint32_t open_max;    /* hard limit */
    atomic_uint open;     /* accepted and not closed, excluding peers */
    atomic_uint clients;  /* those that speak HTTP or RESP */
    atomic_uint_fast64_t id_last;
    struct client_memory memory;
};

/* Sets the limits for this many available descriptors. */
void traffic_limit(struct traffic *t, uint64_t descriptors);

/* Receives a connection that turns out to be a peer, with ownership of fd and tls (NULL: plaintext). first holds the
 * bytes after the greeting. */
typedef void connections_peer(void *context, int fd, struct tls *tls, struct bytes first, const char *address);

struct connection;

struct connections_options {
    uv_loop_t *loop;
    struct service service;
    const struct catch_up_status *catch_up;
    struct big_reader_lock *big_reader_lock;
    uint32_t worker;         /* this worker's index */
    struct tls_context *tls; /* NULL: no TLS */
    bool has_users;          /* input may then contain passwords, and is wiped */
    const struct commit_watermark *watermark;
    struct watermark_waiter *waiter;
    const struct peer_rounds *events;
    struct wait_times *wait_times;
    struct traffic *traffic;
    void (*commit_early)(void *context); /* after a read, at EARLY_COMMIT_BYTES; may release replies */
    connections_peer *peer;
    void *peer_context;
    const struct balance *balance; /* NULL: connections stay with the worker that got them */
    bool (*can_take)(void *context, uint32_t worker);
    void (*move)(void *context, uint32_t worker, struct connection *c); /* that worker has to adopt it */
    void *context;                                                      /* for commit_early, can_take and move */
};

#define SPARE_BUFFERS_MAX 256
#define SPARE_BUFFER_BYTES_MIN (16u << 10)
#define SPARE_BUFFER_BYTES_MAX (256u << 10)

struct connections {
    struct connections_options options;
    uint8_t *read_buffer; /* READ_BYTES */
    struct buffer plain;  /* decrypted input; empty between reads */
    struct connection *all, *spare;
    LIST_HEAD(, connection) waiting, awaiting_peer;
    atomic_uint_fast64_t awaited_round; /* that wakes the worker for awaiting_peer; 0: none */
    TAILQ_HEAD(, connection) silent;    /* protocol still unknown; oldest first */
    uint32_t count, spare_count;
    struct buffer spare_buffers[SPARE_BUFFERS_MAX];
    uint32_t spare_buffers_count;
    bool fed;                 /* a session was fed since the worker last checked */
    uint64_t fed_bytes;       /* input consumed since then */
    bool has_immediate_reply; /* some reply did not have to wait for a commit */
    bool is_draining;         /* no input is read from Redis clients */
    struct batching batching;
    uint64_t fed_at_us; /* when `fed` was set */
    struct request_sampler resp_times, http_times;
    struct stall_watch stall_watch;
    uint64_t discards_logged; /* of STAT_requests_discarded */
    uint64_t swept_ms;
    int64_t unpublished_bytes; /* not yet added to traffic->memory */
};

MUST_USE enum err connections_init(struct connections *set, const struct connections_options *options);
void connections_release(struct connections *set); /* all must have been closed */

/* Takes over fd. */
void connections_take(struct connections *set, int fd, const struct sockaddr_storage *from);
/* A list of connections that are moving to this set; NULL is empty. */
void connection_queue(struct connection **list, struct connection *c);
void connections_adopt(struct connections *set, struct connection *list, bool is_input_over);
/* The watermark advanced: sends the replies that it releases. */
void connections_release_replies(struct connections *set);
/* Any thread, after a step of the node. True: the caller has to wake the worker, for the next function. */
bool connections_claim_wakeup(struct connections *set);
/* Sends the replies that have waited for a peer, if their rounds have ended. */
void connections_release_events(struct connections *set);
/* Closes connections that have timed out; call once a second. Time during which the process stalled does not count. */
void connections_sweep(struct connections *set);
/* Stops or resumes reading from Redis clients. Input that has been read is still served. */
void connections_drain(struct connections *set, bool is_draining);
/* Whether no Redis client has a command that waits or runs, or a reply that waits for a commit or a peer. */
bool connections_are_drained(const struct connections *set);
/* Stops reading input. Each connection closes once its replies are sent. */
void connections_finish(struct connections *set);
void connections_close_all(struct connections *set);
/* Closes the connections that CLIENT KILL selected. */
void connections_end_killed(struct connections *set);
/* Whether the client has closed its side, even if input is still unread. */
bool connection_is_closed(void *connection);

#endif
