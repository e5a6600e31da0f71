/* SPDX-License-Identifier: Apache-2.0 */
/* What connections.c (the set, and patience), connection.c (the way in), connection_output.c (the way out) and
 * connection_tls.c (what is between them and the client, for some) share. */
#ifndef QUIPU_SERVER_CONNECTION_PRIVATE_H
#define QUIPU_SERVER_CONNECTION_PRIVATE_H

#include "os/log.h"
#include "server/worker/connection.h"

enum connection_phase {
    PHASE_OPEN,
    PHASE_FLUSHING,  /* takes no more input; ends when all replies have left */
    PHASE_LINGERING, /* all was sent and the end said; waits for the other side, so that it sees the last reply */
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
    struct tls *tls;                /* NULL: it speaks without, or has said nothing yet */
    struct connection *next, *prev; /* in all, or spare (next alone) */
    struct connection *next_waiting, *prev_waiting;
    struct connection *next_silent, *prev_silent;
    bool is_silent; /* is in set->silent */
    enum connection_phase phase;
    enum protocol protocol;
    union {
        struct resp_session *resp;
        struct http_session *http;
    } session;
    bool is_waiting; /* for the gate: is in set->waiting */
    bool is_held;    /* the session waits for its wake */
    bool listens;    /* ... or may be woken at any time, to tell its client something */
    bool is_working; /* what it waits for is work of its own */
    bool streams;    /* an answer comes in parts: the session is fed whenever all has left */
    bool is_paused;  /* too many unread replies, or uncommitted requests */
    bool is_reading, is_writing;
    bool has_ended;    /* no more input will come */
    bool is_dismissed; /* no more input is taken: the node stops */
    bool is_shut;      /* its handle is closed */
    struct buffer in;  /* what the session left, from in_at on */
    size_t in_at;
    size_t uncommitted_bytes;            /* of requests, since no reply last waited for a commit */
    size_t session_bytes, charged_bytes; /* held by the session; and with the buffers, as last counted */
    struct outbox out;
    struct request_timer timer;
    struct buffer writing;                                   /* while is_writing: owned by libuv */
    size_t writing_bytes;                                    /* of that, at first */
    size_t stalled_bytes;                                    /* what was not taken at the last sweep */
    uint64_t since_ms;                                       /* accepted, or began to linger */
    uint64_t head_since_ms, body_since_ms, stalled_since_ms; /* 0: not so */
    uint64_t stranger_since_ms, stranger_bytes;              /* has not logged in since; what he has said; 0: not so */
    uint64_t gone_since_ms; /* nothing more comes from it, and its session waits; 0: not so */
    uint64_t heard;         /* for moderation_note */
    uint64_t reads;
    struct stall_client stall;
    void *backlog_wait;          /* while connection_stall.c holds it back */
    struct connection_move move; /* in PHASE_MOVING */
    struct peer_info peer;
};

/* A macro, so that each call site has its own rate limit. */
#define log_closed(level, c, reason)                                                                                   \
    log_event(level, "connection from {address} closed: {detail}", log_kind("connection_closed"),                      \
              log_text("address", (c)->peer.address), log_text("detail", reason))

void connection_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf);
void connection_on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf);
/* Whatever may have changed: writes, goes on feeding, closes. The connection may be gone afterwards. */
void connection_go_on(struct connection *c);
void connection_close(struct connection *c);
void connection_call_off(struct connection *c); /* one that is closed: whatever it has to finish is left undone */
bool connection_is_stranger(const struct connection *c); /* has to log in, and has not */
/* Feeds what the client has said. Input is all that is there, in the connection's own buffer or another one; got are
 * the bytes of it that are new. */
void connection_hear(struct connection *c, struct bytes input, size_t got);
struct bytes connection_rest_of_input(const struct connection *c);
/* Room for len more bytes behind what the session has left; NULL if there is no memory. */
MUST_USE uint8_t *connection_input_room(struct connection *c, size_t len);
void connection_end_session(struct connection *c); /* what it has under way is called off: only replies are left */
void connection_wake(void *connection);            /* feeds it again, if it is held */
/* connection_stall.c */
/* Updates c->stall. read_bytes is 0 for input that was read earlier; may_be_delayed is stall_begin_check's result.
 * False: the session must not be fed before connection_wake is called. */
MUST_USE bool connection_check_stall(struct connection *c, uint64_t now_ms, size_t read_bytes, bool may_be_delayed);
void connection_cancel_backlog_wait(struct connection *c);
void connections_log_discards(struct connections *set);
/* connection_tls.c */
/* Its first bytes were those of TLS; they are still to be taken. False: it was closed. */
MUST_USE bool connection_begin_tls(struct connection *c);
void connection_take_coded(struct connection *c, struct bytes coded);
/* Tells the client that all was said, if he speaks TLS. False: that has not left yet, or the connection was closed. */
MUST_USE bool connection_say_end(struct connection *c);
/* connection_output.c: writes what may leave. False: the connection was closed. */
MUST_USE bool connection_flush(struct connection *c);
size_t connection_unread_bytes(const struct connection *c);
/* connection_move.c: for one that has nothing left to send. True: it belongs to this worker no longer. */
MUST_USE bool connection_try_move(struct connection *c);
/* connections.c */
void connections_link(struct connections *set, struct connection *c); /* also counts it */
void connections_unlink(struct connection *c);
void connections_give_buffer(struct connections *set, struct buffer *buffer);
struct buffer connections_get_buffer(struct connections *set);
void connections_give_input(struct connections *set, struct buffer *buffer); /* one that clients wrote to */
void connections_forget(struct connection *c); /* its handle is closed and its session gone */
/* Records the connection's new size (client_memory.h). May close this connection, but no other. */
void connections_charge(struct connection *c, size_t bytes);
void connections_wait(struct connection *c);
void connections_unwait(struct connection *c);
void connections_unsilence(struct connection *c); /* it has said which protocol, or is closed */

#endif
