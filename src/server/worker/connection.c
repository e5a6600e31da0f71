/* SPDX-License-Identifier: Apache-2.0 */
/* The input path: reading, protocol detection and feeding the session. Also closing a connection. */
#include "server/worker/connection_private.h"

#include "access/password.h"
#include "base/alloc_guard.h"
#include "cluster/link.h"
#include "command/key_locks.h"
#include "command/sample.h"
#include "command/shard_table.h"
#include "net/sniff.h"
#include "os/clock.h"
#include "os/log.h"
#include "os/loop.h"

#include <errno.h>
#include <fcntl.h>

#define READ_ROOM_MIN (16u << 10)
#define UNAUTHENTICATED_BYTES_MAX (1u << 20) /* before login: of commands, or of unread replies */

/* The only reply to a client that gets no session. */
struct refusal {
    const char *resp, *http_status, *http_fields, *problem;
};

static const struct refusal too_many_clients = {
    .resp = "ERR max number of clients reached",
    .http_status = "503 Service Unavailable",
    .http_fields = "Retry-After: 1\r\n",
    .problem = "{\"type\":\"urn:quipu:problem:too-many-clients\",\"title\":\"The node has reached its client "
               "limit\",\"status\":503,\"indeterminate\":false}",
};

static const struct refusal tls_required = {
    .resp = "ERR this node accepts only TLS connections (--tls-only)",
    .http_status = "400 Bad Request",
    .http_fields = "",
    .problem = "{\"type\":\"urn:quipu:problem:tls-required\","
               "\"title\":\"This node accepts only TLS connections (--tls-only)\","
               "\"status\":400,\"indeterminate\":false}",
};

/* Closing */

static void session_free(struct connection *c)
{
    (void)task_hand_off(); /* the session may hold much memory, or have work to finish */
    connection_cancel_backlog_wait(c);
    if (c->protocol == PROTOCOL_RESP) resp_session_free(c->session.resp);
    if (c->protocol == PROTOCOL_HTTP) http_session_free(c->session.http);
    if (c->protocol != PROTOCOL_UNKNOWN) atomic_fetch_sub(&c->set->options.traffic->clients, 1);
    c->protocol = PROTOCOL_UNKNOWN;
    c->session_bytes = 0;
}

static void on_closed(uv_handle_t *handle)
{
    struct connection *c = handle->data;
    c->is_handle_closed = true;
    if (c->protocol == PROTOCOL_UNKNOWN) connections_forget(c);
}

/* A command that has started runs to completion, even if its client is gone. */
static bool must_finish(const struct connection *c)
{
    if (c->protocol == PROTOCOL_HTTP) return http_session_must_finish(c->session.http);
    return c->protocol == PROTOCOL_RESP && resp_session_must_finish(c->session.resp);
}

void connection_close(struct connection *c)
{
    if (c->phase == PHASE_CLOSED) return;
    REQUIRE(c->phase != PHASE_MOVING);
    c->phase = PHASE_CLOSED;
    if (c->timer.weight > 0) request_timer_stop(&c->timer, clock_us()); /* the client may have timed out */
    connections_charge(c, 0);
    connections_remove_waiting(c);
    connection_end_peer_wait(c);
    connections_remove_silent(c);
    if (!must_finish(c))
        session_free(c);
    else if (c->protocol == PROTOCOL_RESP)
        resp_session_abandon(c->session.resp);
    else
        http_session_abandon(c->session.http);
    uv_close((uv_handle_t *)&c->tcp, on_closed);
}

void connection_abandon(struct connection *c)
{
    if (c->protocol == PROTOCOL_UNKNOWN) return;
    session_free(c);
    if (c->is_handle_closed) connections_forget(c);
}

/* Closing with unread input would make the kernel discard replies that are still in flight. */
static void connection_linger(struct connection *c)
{
    bool can_wait = !c->has_ended && shutdown(connection_fd(c), SHUT_WR) == 0;
    if (!can_wait) {
        connection_close(c);
        return;
    }
    connection_end_session(c);
    c->phase = PHASE_LINGERING;
    c->since_ms = uv_now(c->set->options.loop);
    c->in_at = c->in.len;
}

/* Protocol detection */

static void refuse_client(struct connection *c, enum sniff kind, const struct refusal *refusal)
{
    if (kind == SNIFF_HTTP) {
        buffer_printf(&c->out.bytes,
                      "HTTP/1.1 %s\r\nContent-Type: application/problem+json\r\nContent-Length: %zu\r\n"
                      "%sConnection: close\r\n\r\n%s",
                      refusal->http_status, strlen(refusal->problem), refusal->http_fields, refusal->problem);
    } else {
        buffer_printf(&c->out.bytes, "-%s\r\n", refusal->resp);
    }
    outbox_close(&c->out, (struct reply_point){ 0 }, connections_released(c->set));
    stats_add(c->set->options.service.stats, STAT_connections_refused, 1);
    c->phase = PHASE_FLUSHING;
}

static void begin_session(struct connection *c, enum sniff kind)
{
    struct connections *set = c->set;
    if (atomic_fetch_add(&set->options.traffic->clients, 1) >= set->options.traffic->clients_max) {
        atomic_fetch_sub(&set->options.traffic->clients, 1);
        refuse_client(c, kind, &too_many_clients);
        return;
    }
    bool is_made;
    c->peer.uses_tls = c->tls != NULL;
    if (kind == SNIFF_HTTP) {
        c->session.http = http_session_new(&set->options.service, &c->peer, connection_wake, c);
        is_made = c->session.http != NULL;
    } else {
        c->session.resp = resp_session_new(&set->options.service, &c->peer);
        is_made = c->session.resp != NULL;
        if (is_made) resp_session_set_wake(c->session.resp, connection_wake, c);
    }
    if (is_made) {
        connections_remove_silent(c);
        c->protocol = kind == SNIFF_HTTP ? PROTOCOL_HTTP : PROTOCOL_RESP;
        c->timer.sampler = kind == SNIFF_HTTP ? &set->http_times : &set->resp_times;
        c->unauth_since_ms = c->since_ms;
        return;
    }
    atomic_fetch_sub(&set->options.traffic->clients, 1);
    log_closed(LOG_WARN, c, "out of memory");
    connection_close(c);
}

/* The socket moves to the node loop as a duplicate descriptor; this loop closes the original. */
static void hand_over_peer(struct connection *c, struct bytes first)
{
    int moved = fcntl(connection_fd(c), F_DUPFD_CLOEXEC, 0);
    if (moved < 0) {
        log_event(LOG_WARN, "connection of the peer at {peer} closed: {detail}", log_kind("link_refused"),
                  log_text("peer", c->peer.address), log_text("detail", loop_strerror(-errno)));
    } else {
        c->set->options.peer(c->set->options.peer_context, moved, c->tls, first, c->peer.address);
        c->tls = NULL;
    }
    connection_close(c);
}

/* Why a connection of this protocol is refused, or NULL. */
static const char *refusal_reason(const struct connection *c, enum sniff kind)
{
    const struct tls_context *context = c->set->options.tls;
    if (kind == SNIFF_TLS)
        return c->tls ? "TLS within TLS" : "it uses TLS, but this node has no certificate (--tls-cert)";
    if (!c->tls && tls_context_is_tls_only(context)) return "it does not use TLS (--tls-only)";
    if (kind == SNIFF_PEER && c->is_writing) return "it sent data before the handshake finished";
    if (kind == SNIFF_PEER && !tls_context_admits_peer(context, c->tls))
        return "a peer must present a trusted server certificate: issue it from --tls-ca, with serverAuth";
    if (kind != SNIFF_PEER && !tls_context_admits_client(context, c->tls))
        return "a client must use TLS and present a certificate";
    return NULL;
}

/* True once there is a session to feed. */
static bool choose_protocol(struct connection *c, struct bytes first)
{
    enum sniff kind = sniff_protocol(first);
    const char *reason = kind == SNIFF_MORE ? NULL : refusal_reason(c, kind);
    if (reason) {
        log_closed(LOG_INFO, c, reason);
        if (!c->tls && kind != SNIFF_PEER && tls_context_is_tls_only(c->set->options.tls))
            refuse_client(c, kind, &tls_required);
        else
            connection_close(c);
        return false;
    }
    /* Wait for the first frame, so that a peer that goes silent stays here and times out. */
    if (kind == SNIFF_PEER && first.len > LINK_GREETING_BYTES) hand_over_peer(c, first);
    if (kind == SNIFF_HTTP || kind == SNIFF_RESP) begin_session(c, kind);
    return c->protocol != PROTOCOL_UNKNOWN;
}

/* Feeding */

/* False: the connection was evicted. */
static inline bool charge_memory(struct connection *c)
{
    const size_t bytes = c->in.cap + c->out.bytes.cap + c->writing.cap + c->session_bytes;
    if (bytes != c->charged_bytes) connections_charge(c, bytes);
    return c->phase != PHASE_CLOSED;
}

/* Above this, no more input is read. Many Redis libraries send a whole pipeline before they read any reply, so for
 * them backpressure is a deadlock. */
static size_t unread_bytes_max(const struct connection *c)
{
    if (c->protocol != PROTOCOL_RESP || c->listens) return UNREAD_BYTES_MAX;
    return c->set->options.traffic->memory.bytes_max / PIPELINE_MEMORY_DIVISOR;
}

/* An uncommitted write can take twenty times the memory of its request. Pausing here cannot deadlock, since the commit
 * does not depend on the client. */
static bool is_ahead_of_disk(const struct connection *c)
{
    return c->uncommitted_bytes > UNCOMMITTED_BYTES_MAX && keyspace_is_near_limit(c->set->options.service.keyspace);
}

/* Tracks when the current part of a request began to arrive. */
static void note_since(const struct connection *c, bool is_pending, bool is_another, uint64_t *since_ms)
{
    if (!is_pending)
        *since_ms = 0;
    else if (*since_ms == 0 || is_another)
        *since_ms = uv_now(c->set->options.loop);
}

/* Sets the keyspace's clock once per loop iteration, and again if the iteration stalled. */
static uint64_t begin_feed(struct connections *set)
{
    const uint64_t now_us = clock_us(), now_ms = now_us / 1000;
    if (!set->fed) set->fed_at_us = now_us;
    if (!set->fed || now_ms - set->stall_watch.served_ms >= STALL_MS) {
        keyspace_tick_clock(set->options.service.keyspace, clock_wall_us(), now_us);
        if (set->options.service.sample) sample_set_time(set->options.service.sample, now_ms);
    }
    set->fed = true;
    return now_ms;
}

/* As admit_input. */
static bool check_stall(struct connection *c, uint64_t now_ms, size_t read_bytes)
{
    const bool may_be_delayed = stall_begin_check(&c->set->stall_watch, &c->stall, now_ms, read_bytes > 0);
    if (may_be_delayed || c->stall.state == INPUT_DELAYED)
        return connection_check_stall(c, now_ms, read_bytes, may_be_delayed);
    c->stall.served_ms = now_ms;
    return true;
}

/* False: the session must not be fed yet. Reading ahead does not count as serving the connection, or it would hide how
 * long the earlier requests have waited. */
static bool admit_input(struct connection *c, size_t read_bytes)
{
    struct connections *set = c->set;
    const uint64_t now_ms = begin_feed(set);
    const bool is_ahead = c->is_held && read_bytes > 0;
    if (!(is_ahead ? stall_is_excluded(&c->stall, now_ms) : check_stall(c, now_ms, read_bytes))) return false;
    set->options.service.own_slots = shard_table_own_state(set->options.service.shard_table);
    set->options.service.input = c->stall.state;
    set->options.service.input_delay_ms = now_ms - c->stall.delayed_since_ms;
    set->options.service.may_be_behind =
        c->stall.state != INPUT_TIMELY || catch_up_is_needed(set->options.catch_up, now_ms);
    return true;
}

static void feed_once(struct connection *c, struct bytes input, struct session_result *ret_result)
{
    *ret_result = (struct session_result){ 0 };
    struct buffer *out = &c->out.bytes;
    if (!out->ptr) *out = connections_get_buffer(c->set);
    size_t before = out->len;
    (void)task_hand_off(); /* a command can run for long, or wait for a lock */
    big_reader_lock_shared(c->set->options.big_reader_lock, c->set->options.worker);
    alloc_guard_enter();
    if (c->protocol == PROTOCOL_RESP) {
        resp_session_feed(c->session.resp, input, out, ret_result);
    } else {
        http_session_set_room(c->session.http, client_memory_room(c->set));
        http_session_feed(c->session.http, input, out, ret_result);
        if (http_session_has_run_commands(c->session.http))
            c->spared_until_ms = uv_now(c->set->options.loop) + CONNECTION_TIMEOUT_MS;
        const bool is_another = out->len > before; /* the previous request was answered */
        note_since(c, http_session_in_head(c->session.http), is_another, &c->head_since_ms);
        note_since(c, http_session_in_body(c->session.http), is_another, &c->body_since_ms);
    }
    alloc_guard_leave();
    key_locks_release(&c->set->options.service);
    keyspace_end_write(c->set->options.service.keyspace);
    big_reader_unlock_shared(c->set->options.big_reader_lock, c->set->options.worker);
    REQUIRE(ret_result->consumed <= input.len);
    c->set->fed_bytes += ret_result->consumed;
    const struct reply_point released = connections_released(c->set);
    outbox_close(&c->out, (struct reply_point){ ret_result->wait_commit, ret_result->wait_round }, released);
    request_timer_note_feed(&c->timer, ret_result->consumed, out->len > before);
    c->set->has_immediate_reply |= ret_result->wait_commit <= released.commit && out->len > before;
}

void connection_end_session(struct connection *c)
{
    c->phase = PHASE_FLUSHING;
    c->is_held = c->listens = c->streams = false;
    session_free(c);
}

bool connection_needs_login(const struct connection *c)
{
    if (!c->set->options.has_users || c->protocol == PROTOCOL_UNKNOWN) return false;
    return c->protocol == PROTOCOL_RESP ? resp_session_needs_login(c->session.resp)
                                        : http_session_needs_login(c->session.http);
}

static bool is_draining(const struct connection *c)
{
    return c->set->is_draining && c->protocol == PROTOCOL_RESP;
}

/* Feeds the session while it makes progress, and returns the bytes consumed. read_bytes of the input are new. */
static size_t feed(struct connection *c, struct bytes input, size_t read_bytes)
{
    size_t at = 0;
    if (c->protocol == PROTOCOL_UNKNOWN) {
        if (!choose_protocol(c, input)) return 0;
        c->is_paused = is_draining(c); /* this input was read only to learn the protocol */
        if (c->is_paused) return 0;
    }
    if (!admit_input(c, read_bytes)) {
        c->is_held = true;
        c->reads_ahead = false;
        return 0;
    }
    for (;;) {
        struct session_result result;
        feed_once(c, bytes_of(input.len > at ? input.ptr + at : NULL, input.len - at), &result);
        at += result.consumed;
        if (c->out.bytes.failed) {
            log_closed(LOG_WARN, c, "out of memory");
            connection_close(c);
            return at;
        }
        c->is_held = result.wait;
        c->reads_ahead = result.reads_ahead;
        c->is_working = result.is_working;
        c->listens = result.is_subscribed;
        c->streams = result.is_streaming;
        c->session_bytes = result.memory_bytes;
        if (outbox_waits_for(&c->out).commit > 0) c->uncommitted_bytes += result.consumed;
        c->is_paused = connection_unread_bytes(c) > unread_bytes_max(c) || is_ahead_of_disk(c);
        if (result.close) connection_end_session(c);
        const bool waits = result.wait || result.is_streaming || c->is_paused;
        if (result.consumed == 0 || at == input.len || result.close || waits || !charge_memory(c)) return at;
    }
}

/* Keeps the unconsumed input, which is in the shared read buffer or in the connection's own. */
static void keep_rest(struct connection *c, struct bytes input, size_t consumed)
{
    bool is_own = c->in.len > 0;
    if (c->phase != PHASE_OPEN) consumed = input.len;
    if (is_own) {
        c->in_at += consumed;
    } else if (consumed < input.len) {
        if (!c->in.ptr) c->in = connections_get_buffer(c->set);
        buffer_bytes(&c->in, bytes_of(input.ptr + consumed, input.len - consumed));
    }
    if (c->in.failed || c->in.len - c->in_at > INPUT_BYTES_MAX) {
        log_closed(LOG_WARN, c, c->in.failed ? "out of memory" : "a command is too large");
        connection_close(c);
    }
    if (c->in_at == c->in.len && c->in.ptr) {
        connections_give_input(c->set, &c->in);
        c->in = (struct buffer){ 0 };
        c->in_at = 0;
    }
}

static void take_input(struct connection *c, struct bytes input, size_t read_bytes)
{
    size_t consumed = feed(c, input, read_bytes);
    if (c->phase == PHASE_CLOSED) return;
    keep_rest(c, input, consumed);
}

struct bytes connection_rest_of_input(const struct connection *c)
{
    return bytes_of(c->in.len > c->in_at ? c->in.ptr + c->in_at : NULL, c->in.len - c->in_at);
}

static void resume_after_close(struct connection *c)
{
    struct session_result result;
    connections_give_buffer(c->set, &c->out.bytes);
    c->out = (struct outbox){ 0 };
    (void)begin_feed(c->set);
    feed_once(c, bytes_of(NULL, 0), &result);
    if (!must_finish(c)) connection_abandon(c);
}

/* The result that the session waited for is ready, or it has a notification to deliver. */
void connection_wake(void *connection)
{
    struct connection *c = connection;
    if (c->phase == PHASE_OPEN && c->listens && connection_unread_bytes(c) > UNREAD_BYTES_MAX) {
        log_closed(LOG_INFO, c, "subscriber output buffer limit exceeded");
        connection_close(c);
    }
    if (c->phase == PHASE_CLOSED) { /* a started command may have been waiting for this call */
        if (c->protocol != PROTOCOL_UNKNOWN) resume_after_close(c);
        return;
    }
    if (c->phase != PHASE_OPEN || !(c->is_held || c->listens)) return;
    c->is_held = false;
    if (c->is_paused && !c->listens) {
        /* Only the current request may finish. The next ones wait until connection_advance ends the pause. */
        (void)feed(c, bytes_of(NULL, 0), 0);
        c->is_paused |= c->phase == PHASE_OPEN;
    } else {
        take_input(c, connection_rest_of_input(c), 0);
    }
    if (c->phase != PHASE_CLOSED) connection_advance(c);
}

/* Reading */

static bool refuses_input(const struct connection *c)
{
    return c->is_held && !c->reads_ahead;
}

uint8_t *connection_input_room(struct connection *c, size_t len)
{
    if (c->in_at >= c->in.len - c->in_at) { /* amortized: moves at most one byte per consumed byte */
        buffer_drop(&c->in, c->in_at);
        c->in_at = 0;
    }
    alloc_guard_enter();
    uint8_t *room = buffer_reserve(&c->in, len);
    alloc_guard_leave();
    return room;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    (void)suggested;
    struct connection *c = handle->data;
    if (refuses_input(c)) { /* libuv reads nothing, and reports ENOBUFS */
        *ret_buf = uv_buf_init(NULL, 0);
        return;
    }
    if (c->in.len == c->in_at || c->tls) {
        *ret_buf = uv_buf_init((char *)c->set->read_buffer, READ_BYTES);
        return;
    }
    uint8_t *room = connection_input_room(c, READ_ROOM_MIN);
    size_t room_bytes = room ? c->in.cap - c->in.len : 0; /* no room: libuv reports ENOBUFS */
    *ret_buf = uv_buf_init((char *)room, room_bytes < READ_BYTES ? (unsigned)room_bytes : READ_BYTES);
}

/* Limits the data of a client that has not logged in. Called after each read if there are users. */
static void limit_unauthenticated(struct connection *c, size_t got)
{
    if (c->phase != PHASE_OPEN) return;
    if (!connection_needs_login(c)) {
        c->unauth_bytes = 0;
        return;
    }
    if (c->protocol == PROTOCOL_RESP) c->unauth_bytes += got;
    if (c->unauth_bytes <= UNAUTHENTICATED_BYTES_MAX && connection_unread_bytes(c) <= UNAUTHENTICATED_BYTES_MAX) return;
    log_closed(LOG_INFO, c, "too much data before authentication");
    connection_close(c);
}

__attribute__((cold, noinline)) static void time_request(struct connection *c)
{
    if (!c->is_held && outbox_is_empty(&c->out)) return; /* incomplete, or without a reply */
    request_timer_start(&c->timer, c->set->fed_at_us, c->in.len - c->in_at, c->set->options.service.random);
}

inline void connection_receive(struct connection *c, struct bytes input, size_t got)
{
    take_input(c, input, got);
    if (request_timer_is_due(&c->timer)) time_request(c);
    if (c->set->options.has_users) limit_unauthenticated(c, got);
}

/* Only a connection's first byte can start TLS. */
static bool starts_tls(const struct connection *c, struct bytes received)
{
    return c->set->options.tls && !c->tls && c->in.len == 0 && sniff_protocol(received) == SNIFF_TLS;
}

static void stop_reading(struct connection *c)
{
    c->is_reading = false;
    (void)uv_read_stop((uv_stream_t *)&c->tcp); /* always 0 */
}

static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
    struct connection *c = stream->data;
    if (got == 0) return;
    if (got == UV_EOF) { /* it may still want its replies */
        c->has_ended = true;
        connection_advance(c);
        return;
    }
    if (got == UV_ENOBUFS && refuses_input(c)) {
        stop_reading(c);
        return;
    }
    if (got == UV_ENOBUFS) log_closed(LOG_WARN, c, "out of memory");
    if (got < 0) {
        connection_close(c);
        return;
    }
    stats_add(c->set->options.service.stats, STAT_bytes_in, (uint64_t)got);
    if (c->phase != PHASE_OPEN) return; /* lingering */
    c->reads++;
    batching_note_read(&c->set->batching, &c->batching_window);
    const struct bytes received = bytes_of(buf->base, (size_t)got);
    if (c->protocol == PROTOCOL_UNKNOWN && starts_tls(c, received) && !connection_begin_tls(c)) return;
    if (c->tls) {
        connection_receive_tls(c, received);
    } else {
        const bool is_own = c->in.len > 0;
        if (is_own) c->in.len += (size_t)got;
        connection_receive(c, is_own ? connection_rest_of_input(c) : received, (size_t)got);
    }
    struct connections *set = c->set;
    if (set->options.has_users) secret_wipe(set->read_buffer, (size_t)got); /* there may be a password in it */
    if (c->phase != PHASE_CLOSED) connection_advance(c);
    if (set->fed_bytes >= EARLY_COMMIT_BYTES && set->options.commit_early)
        set->options.commit_early(set->options.context);
}

/* A held client rarely sends more, so its socket is watched until it does. That saves two system calls per wait. */
static void set_reading(struct connection *c)
{
    const bool waits =
        c->has_ended || c->ignores_input || (refuses_input(c) && !c->is_reading) || c->streams || c->is_paused;
    const bool wants = c->phase == PHASE_LINGERING || (c->phase == PHASE_OPEN && !waits && !is_draining(c));
    if (wants == c->is_reading) return;
    if (!wants) {
        stop_reading(c);
        return;
    }
    c->is_reading = true;
    if (uv_read_start((uv_stream_t *)&c->tcp, on_alloc, on_read) != 0) connection_close(c);
}

/* Whether enough output has drained to feed the session again. */
static bool resumes(const struct connection *c)
{
    const size_t unread = connection_unread_bytes(c);
    if (c->phase != PHASE_OPEN || is_ahead_of_disk(c) || is_draining(c)) return false;
    return c->streams ? !c->is_held && unread == 0 : c->is_paused && unread < unread_bytes_max(c) / 2;
}

void connection_advance(struct connection *c)
{
    if (c->phase == PHASE_MOVING) return;
    while (connection_flush(c) && resumes(c)) {
        c->is_paused = false;
        c->head_since_ms = c->body_since_ms = 0;
        if (c->streams || connection_rest_of_input(c).len > 0) take_input(c, connection_rest_of_input(c), 0);
    }
    if (c->phase == PHASE_CLOSED) return;
    bool is_drained = outbox_is_empty(&c->out) && !c->is_writing && !c->is_held && !c->streams;
    if (is_drained) c->spared_until_ms = 0;
    const bool was_last = (c->has_ended || c->ignores_input) && c->phase != PHASE_LINGERING && !c->is_paused;
    bool ends = is_drained && (c->phase == PHASE_FLUSHING || was_last);
    if (ends && !connection_end_tls(c)) return;
    if (ends) connection_linger(c);
    if (is_drained && c->has_ended && !c->is_paused) connection_close(c);
    if (is_drained && connection_try_move(c)) return;
    if (c->phase != PHASE_CLOSED && charge_memory(c)) set_reading(c);
}
