/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by connections.c (the set, and timeouts), connection.c (input) and the connection_*.c files. */
#ifndef QUIPU_SERVER_WORKER_CONNECTION_PRIVATE_H
#define QUIPU_SERVER_WORKER_CONNECTION_PRIVATE_H

#include "os/log.h"
#include "server/worker/connection.h"

enum connection_phase {
    PHASE_OPEN,
    PHASE_FLUSHING,  /* reads no more input; ends once all replies are sent */
    PHASE_LINGERING, /* FIN was sent; waits for the client's, so that it gets the last reply */
    PHASE_CLOSED,    /* uv_close was called; its session may still have something to finish */
    PHASE_MOVING,    /* on its way to another worker, and in no set's list */
};
enum protocol { PROTOCOL_UNKNOWN, PROTOCOL_RESP, PROTOCOL_HTTP };

struct connection_move {
    uint32_t worker;
    int fd;
};

struct connection {
    uv_tcp_t tcp;
    uv_write_t write;
    struct connections *set;
    struct tls *tls;                /* NULL: plaintext, or no input yet */
    struct connection *next, *prev; /* in all, or spare (next alone) */
    LIST_ENTRY(connection) waiting_entry, peer_entry;
    TAILQ_ENTRY(connection) silent_entry;
    bool is_silent; /* is in set->silent */
    enum connection_phase phase;
    enum protocol protocol;
    union {
        struct resp_session *resp;
        struct http_session *http;
    } session;
    bool is_waiting;  /* for a commit: is in set->waiting */
    bool awaits_peer; /* is in set->awaiting_peer */
    bool is_held;     /* the session waits for connection_wake */
    bool reads_ahead; /* it takes input meanwhile */
    bool listens;     /* it may be woken at any time to deliver a notification */
    bool is_working;  /* it waits for its own incremental work */
    bool streams;     /* a streamed response: fed whenever the output drains */
    bool is_paused;   /* too many unread replies or uncommitted requests, or it began during a drain */
    bool is_reading, is_writing;
    bool has_ended;        /* no more input will come */
    bool ignores_input;    /* input is ignored because the node is stopping */
    bool is_handle_closed; /* its handle is closed */
    struct buffer in;      /* unconsumed input, from in_at on */
    size_t in_at;
    size_t uncommitted_bytes;            /* of requests, since no reply last waited for a commit */
    size_t session_bytes, charged_bytes; /* session memory; total memory as last charged */
    struct outbox out;
    struct request_timer timer;
    struct buffer writing;                                   /* while is_writing: owned by libuv */
    size_t writing_bytes;                                    /* the size of that write */
    size_t stalled_bytes;                                    /* unread output at the last sweep */
    uint64_t since_ms;                                       /* accepted, or began to linger */
    uint64_t head_since_ms, body_since_ms, stalled_since_ms; /* 0: not waiting */
    uint64_t unauth_since_ms, unauth_bytes;                  /* while not logged in; otherwise 0 */
    uint64_t gone_since_ms;   /* the client hung up while its session waits; otherwise 0 */
    uint64_t spared_until_ms; /* rule (5) of client_memory.h; otherwise 0 */
    uint64_t batching_window; /* for batching_note_read */
    uint64_t reads;
    struct stall_client stall;
    void *backlog_wait;          /* while connection_stall.c holds it back */
    struct connection_move move; /* in PHASE_MOVING */
    struct peer_info peer;
};

/* -1 once the handle is closing, for which any system call fails. */
static inline int connection_fd(const struct connection *c)
{
    uv_os_fd_t fd = -1;
    return uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0 ? fd : -1;
}

static inline struct reply_point connections_released(const struct connections *set)
{
    return (struct reply_point){ watermark_released(set->options.watermark), peer_rounds_ended(set->options.events) };
}

/* A macro, so that each call site has its own rate limit. */
#define log_closed(level, c, reason)                                                                                   \
    log_event(level, "connection from {address} closed: {detail}", log_kind("connection_closed"),                      \
              log_text("address", (c)->peer.address), log_text("detail", reason))

/* Makes progress after any change: writes, resumes feeding or closes. The connection may be gone afterwards. */
void connection_advance(struct connection *c);
void connection_close(struct connection *c);
void connection_abandon(struct connection *c);           /* for a closed one: abandons its unfinished command */
bool connection_needs_login(const struct connection *c); /* must still log in */
/* Feeds the client's input. input is all unconsumed data, in the connection's buffer or a shared one; its last `got`
 * bytes are new. */
void connection_receive(struct connection *c, struct bytes input, size_t got);
struct bytes connection_rest_of_input(const struct connection *c);
/* Reserves len more bytes after the unconsumed input. NULL: out of memory. */
MUST_USE uint8_t *connection_input_room(struct connection *c, size_t len);
void connection_end_session(struct connection *c); /* cancels its work; only replies remain */
void connection_wake(void *connection);            /* feeds it again, if it is held */
/* connection_stall.c */
/* Updates c->stall. read_bytes is 0 for input that was read earlier; may_be_delayed is stall_begin_check's result.
 * False: the session must not be fed before connection_wake is called. */
MUST_USE bool connection_check_stall(struct connection *c, uint64_t now_ms, size_t read_bytes, bool may_be_delayed);
void connection_cancel_backlog_wait(struct connection *c);
void connections_log_discards(struct connections *set);
/* connection_tls.c */
/* Starts a TLS session; the first bytes must still be passed to it. False: the connection was closed. */
MUST_USE bool connection_begin_tls(struct connection *c);
void connection_receive_tls(struct connection *c, struct bytes ciphertext);
/* Sends close_notify on a TLS connection. False: it is not written yet, or the connection was closed. */
MUST_USE bool connection_end_tls(struct connection *c);
/* connection_output.c: writes the released replies. False: the connection was closed. */
MUST_USE bool connection_flush(struct connection *c);
size_t connection_unread_bytes(const struct connection *c);
/* connection_peer_wait.c. True: a wake-up is registered. False: the round has ended meanwhile. */
MUST_USE bool connection_await_peer(struct connection *c, uint64_t round);
void connection_end_peer_wait(struct connection *c);
/* connection_move.c: call when no output is pending. True: the connection has left this worker. */
MUST_USE bool connection_try_move(struct connection *c);
/* connections.c */
void connections_link(struct connections *set, struct connection *c); /* also counts it */
void connections_unlink(struct connection *c);
void connections_give_buffer(struct connections *set, struct buffer *buffer);
struct buffer connections_get_buffer(struct connections *set);
void connections_give_input(struct connections *set, struct buffer *buffer); /* wipes it if there are users */
void connections_forget(struct connection *c); /* its handle is closed and its session gone */
/* Records the connection's new size (client_memory.h). May close this connection, but no other. */
void connections_charge(struct connection *c, size_t bytes);
void connections_add_waiting(struct connection *c);
void connections_remove_waiting(struct connection *c);
void connections_remove_silent(struct connection *c); /* its protocol is known, or it is closed */

#endif
