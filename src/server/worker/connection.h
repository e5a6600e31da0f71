/* SPDX-License-Identifier: Apache-2.0 */
/* connection: the clients of one worker. All of it belongs to that worker's thread; the only things shared with others
 * are the gate, the counts in `struct traffic`, and the keyspace behind the sessions.
 *
 * A connection's input is read into one buffer that all connections of the worker share, and is fed to the session from
 * there; only what the session leaves (an incomplete command) is copied to the connection. Replies collect in the
 * outbox and leave with one write per batch. At steady state nothing is allocated for a request: connections and their
 * buffers come from free lists. (GnuTLS allocates for each of its records.) */
#ifndef QUIPU_SERVER_CONNECTION_H
#define QUIPU_SERVER_CONNECTION_H

#include "base/bytes.h"
#include "base/err.h"
#include "command/service.h"
#include "http/session.h"
#include "net/tls_door.h"
#include "node/admission.h"
#include "resp/session.h"
#include "server/disk/gate.h"
#include "server/worker/balance.h"
#include "server/worker/client_memory.h"
#include "server/worker/moderation.h"
#include "server/worker/outbox.h"
#include "server/worker/request_timer.h"
#include "server/worker/serving.h"

#include <sys/socket.h>
#include <uv.h>

#define CONNECTIONS_EXTRA 256 /* so that peers get in when clients (CLIENTS_MAX) fill the house */
#define CONNECTIONS_LATE 512  /* past that: for each that comes one goes that has not said which protocol */
#define CONNECTIONS_MIN 8     /* of all kinds: without them a node is of no use */
#define READ_BYTES (64u << 10)
#define INPUT_BYTES_MAX (136u << 20)      /* above the parser's COMMAND_BYTES_MAX */
#define UNCOMMITTED_BYTES_MAX (32u << 10) /* under --max-memory: of requests whose replies wait for the disk */
#define UNREAD_BYTES_MAX (8u << 20)       /* of replies to an HTTP client, a subscriber or a monitor */
#define PIPELINE_MEMORY_DIVISOR 8u /* other Redis clients may leave this fraction of --max-client-memory unread */
#define PATIENCE_MS 10000          /* for the first bytes, a request head, a client that reads nothing */
#define LINGER_MS 2000
#define FED_BYTES_MUCH (32u << 10) /* a thousand commands, whose counters fit into the cache of a core */

/* Of the whole process. */
struct traffic {
    uint32_t clients_max; /* CLIENTS_MAX, or fewer */
    uint32_t quiet_max;   /* more than these may be open, but then those go that say nothing; and ... */
    uint32_t open_max;    /* ... this many at most */
    atomic_uint open;     /* accepted and not closed, peers not among them */
    atomic_uint clients;  /* those that speak HTTP or RESP */
    atomic_uint_fast64_t id_last;
    struct client_memory memory;
};

/* How many there may be in a process that has so many descriptors for them. */
void traffic_limit(struct traffic *t, uint64_t descriptors);

/* Where a connection goes that turns out to be a peer. Takes over fd and tls (NULL: it speaks without); first holds
 * what came behind the greeting. */
typedef void connections_peer(void *context, int fd, struct tls *tls, struct bytes first, const char *address);

struct connection;

struct connections_options {
    uv_loop_t *loop;
    struct service service;
    const struct catch_up_status *catch_up;
    struct serving *serving;
    uint32_t worker;      /* its number there */
    struct tls_door *tls; /* NULL: nobody can speak it */
    bool has_users;       /* who must log in; so what clients say may be secret, and is wiped */
    const struct gate *gate;
    struct gate_waiter *waiter;
    struct traffic *traffic;
    void (*fed_much)(void *context); /* after a read, when fed_bytes has reached FED_BYTES_MUCH; may let replies out */
    void *fed_context;
    connections_peer *peer;
    void *peer_context;
    const struct balance *balance; /* NULL: connections stay with the worker that got them */
    bool (*can_take)(void *context, uint32_t worker);
    void (*move)(void *context, uint32_t worker, struct connection *c); /* that worker has to adopt it */
    void *move_context;
};

#define SPARE_BUFFERS_MAX 256
#define SPARE_BUFFER_BYTES_MIN (16u << 10)
#define SPARE_BUFFER_BYTES_MAX (256u << 10)

struct connections {
    struct connections_options options;
    uint8_t *read_buffer; /* READ_BYTES */
    struct buffer plain;  /* what TLS has made of that; empty in between */
    struct connection *all, *waiting, *spare;
    struct connection *silent, *silent_last; /* that have not said which protocol; the oldest first */
    uint32_t count, spare_count;
    struct buffer spare_buffers[SPARE_BUFFERS_MAX];
    uint32_t spare_buffers_count;
    bool fed;           /* a session was fed since the worker last looked, */
    uint64_t fed_bytes; /* with so much */
    bool answered;      /* and got a reply that need not wait for the gate */
    struct moderation moderation;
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
/* The gate was raised: sends what may leave. */
void connections_pass_gate(struct connections *set);
/* Closes those that have been waited for long enough; once a second. Time in which this process stood still does not
 * count. */
void connections_sweep(struct connections *set);
/* No more input is taken; each closes as soon as its replies have left. */
void connections_finish(struct connections *set);
void connections_close_all(struct connections *set);
/* Closes those that CLIENT KILL was about. */
void connections_end_killed(struct connections *set);
/* Whether the client has closed its side, even if input is still unread. */
bool connection_is_closed(void *connection);

#endif
