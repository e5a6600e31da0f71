/* SPDX-License-Identifier: Apache-2.0 */
#include "access/password.h"
#include "base/alloc.h"
#include "os/clock.h"
#include "os/log.h"
#include "server/worker/connection_private.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define SPARE_CONNECTIONS_MAX 1024
#define KEEPALIVE_S 60
#define LOGIN_TIMEOUT_MS 30000 /* to log in */
#define BODY_MS 30000          /* for a request body */
#define PROCESS_STALL_MS 3000  /* a longer gap between sweeps means that the process stalled */

void traffic_limit(struct traffic *t, uint64_t descriptors)
{
    const uint64_t most = CLIENTS_MAX + CONNECTIONS_EXTRA + CONNECTIONS_LATE;
    const uint64_t open_max = descriptors < most ? descriptors : most;
    /* Keep the proportions, rounding up so that each part gets some. */
    const uint64_t late = (open_max * CONNECTIONS_LATE + most - 1) / most;
    const uint64_t extra = (open_max * CONNECTIONS_EXTRA + most - 1) / most;
    REQUIRE(open_max > late + extra);
    t->open_max = (uint32_t)open_max;
    t->quiet_max = (uint32_t)(open_max - late);
    t->clients_max = (uint32_t)(open_max - late - extra);
}

enum err connections_init(struct connections *set, const struct connections_options *options)
{
    *set = (struct connections){ .options = *options, .read_buffer = mem_alloc(READ_BYTES) };
    TAILQ_INIT(&set->silent);
    return set->read_buffer ? ERR_OK : ERR_NOMEM;
}

void connections_release(struct connections *set)
{
    REQUIRE(!set->all);
    while (set->spare) {
        struct connection *c = set->spare;
        set->spare = c->next;
        mem_free(c);
    }
    while (set->spare_buffers_count > 0) buffer_release(&set->spare_buffers[--set->spare_buffers_count]);
    buffer_release(&set->plain);
    mem_free(set->read_buffer);
    set->read_buffer = NULL;
}

/* Buffers are reused last in, first out, since the latest is still in the CPU cache. */

struct buffer connections_get_buffer(struct connections *set)
{
    if (set->spare_buffers_count > 0) return set->spare_buffers[--set->spare_buffers_count];
    struct buffer allocated = { .ptr = mem_alloc(SPARE_BUFFER_BYTES_MIN) };
    if (allocated.ptr) allocated.cap = SPARE_BUFFER_BYTES_MIN;
    return allocated; /* if empty, it allocates on first write and reports any failure then */
}

void connections_give_buffer(struct connections *set, struct buffer *buffer)
{
    bool is_kept = buffer->cap >= SPARE_BUFFER_BYTES_MIN && buffer->cap <= SPARE_BUFFER_BYTES_MAX &&
                   set->spare_buffers_count < SPARE_BUFFERS_MAX;
    if (is_kept) {
        buffer_clear(buffer);
        set->spare_buffers[set->spare_buffers_count++] = *buffer;
        *buffer = (struct buffer){ 0 };
    } else {
        buffer_release(buffer);
    }
}

void connections_give_input(struct connections *set, struct buffer *buffer)
{
    if (set->options.has_users) secret_wipe(buffer->ptr, buffer->cap);
    connections_give_buffer(set, buffer);
}

/* Opening and closing */

static void address_text(const struct sockaddr_storage *address, char *ret_text, size_t cap)
{
    char host[INET6_ADDRSTRLEN] = "?";
    const bool is_v6 = address->ss_family == AF_INET6;
    const unsigned port = ntohs(is_v6 ? ((const struct sockaddr_in6 *)address)->sin6_port
                                      : ((const struct sockaddr_in *)address)->sin_port);
    (void)uv_ip_name((const struct sockaddr *)address, host, sizeof host); /* leaves "?" for an unknown family */
    (void)snprintf(ret_text, cap, is_v6 ? "[%s]:%u" : "%s:%u", host, port);
}

static void fill_peer_info(struct connection *c, int fd, const struct sockaddr_storage *from)
{
    const struct service *service = &c->set->options.service;
    struct sockaddr_storage local = { 0 };
    socklen_t local_bytes = sizeof local;
    if (getsockname(fd, (struct sockaddr *)&local, &local_bytes) != 0) local.ss_family = AF_UNSPEC;
    c->peer.id = atomic_fetch_add(&c->set->options.traffic->id_last, 1) + 1;
    c->peer.connected_ms = service->ops->wall_us(service->server) / 1000;
    address_text(from, c->peer.address, sizeof c->peer.address);
    address_text(&local, c->peer.local, sizeof c->peer.local);
}

static struct connection *connection_new(struct connections *set)
{
    struct connection *c = set->spare;
    if (c) {
        set->spare = c->next;
        set->spare_count--;
    } else {
        c = mem_alloc(sizeof *c);
    }
    if (!c) return NULL;
    memset(c, 0, sizeof *c);
    c->set = set;
    return c;
}

static void connection_recycle(struct connection *c)
{
    struct connections *set = c->set;
    if (set->spare_count >= SPARE_CONNECTIONS_MAX) {
        mem_free(c);
        return;
    }
    c->next = set->spare;
    set->spare = c;
    set->spare_count++;
}

void connections_remove_silent(struct connection *c)
{
    if (!c->is_silent) return;
    c->is_silent = false;
    TAILQ_REMOVE(&c->set->silent, c, silent_entry);
}

/* Evicts the oldest silent connection, so that idle sockets cannot lock out real clients. */
static void make_room(struct connections *set)
{
    struct connection *oldest = TAILQ_FIRST(&set->silent);
    if (!oldest || atomic_load(&set->options.traffic->open) <= set->options.traffic->quiet_max) return;
    log_closed(LOG_INFO, oldest, "it sent no request and its slot was needed");
    connection_close(oldest);
}

void connections_link(struct connections *set, struct connection *c)
{
    if (!set->all) set->swept_ms = uv_now(set->options.loop); /* an empty set is not swept */
    c->prev = NULL;
    c->next = set->all;
    if (set->all) set->all->prev = c;
    set->all = c;
    set->count++;
}

void connections_unlink(struct connection *c)
{
    if (c->prev) c->prev->next = c->next;
    if (c->next) c->next->prev = c->prev;
    if (c->set->all == c) c->set->all = c->next;
}

void connections_take(struct connections *set, int fd, const struct sockaddr_storage *from)
{
    struct connection *c = client_memory_admits_connection(set) ? connection_new(set) : NULL;
    if (!c || uv_tcp_init(set->options.loop, &c->tcp) != 0) {
        log_line(LOG_WARN, "connection rejected: out of memory");
        if (c) connection_recycle(c);
        (void)close(fd);
        atomic_fetch_sub(&set->options.traffic->open, 1);
        return;
    }
    c->tcp.data = c;
    c->since_ms = uv_now(set->options.loop);
    fill_peer_info(c, fd, from);
    connections_link(set, c);
    make_room(set);
    c->is_silent = true;
    TAILQ_INSERT_TAIL(&set->silent, c, silent_entry);
    stats_add(set->options.service.stats, STAT_connections, 1);
    if (uv_tcp_open(&c->tcp, fd) != 0) {
        (void)close(fd);
        connection_close(c);
        return;
    }
    (void)uv_tcp_nodelay(&c->tcp, 1); /* fails only on a broken socket, which the next read reports */
    (void)uv_tcp_keepalive(&c->tcp, 1, KEEPALIVE_S);
    connection_advance(c);
}

void connections_forget(struct connection *c)
{
    struct connections *set = c->set;
    connections_unlink(c);
    set->count--;
    if (c->out.bytes.ptr) connections_give_buffer(set, &c->out.bytes);
    if (c->in.ptr) connections_give_input(set, &c->in);
    if (c->writing.ptr) connections_give_buffer(set, &c->writing);
    tls_free(c->tls);
    atomic_fetch_sub(&set->options.traffic->open, 1);
    connection_recycle(c);
}

/* Waiting for commits */

void connections_add_waiting(struct connection *c)
{
    struct connections *set = c->set;
    if (c->is_waiting) return;
    c->is_waiting = true;
    wait_changes_add(&set->options.wait_times->begun, TARGET_COMMIT);
    LIST_INSERT_HEAD(&set->waiting, c, waiting_entry);
}

void connections_remove_waiting(struct connection *c)
{
    if (!c->is_waiting) return;
    c->is_waiting = false;
    wait_changes_add(&c->set->options.wait_times->ended, TARGET_COMMIT);
    LIST_REMOVE(c, waiting_entry);
}

/* Sends the released replies. Returns the lowest commit that is still awaited. */
static uint64_t release_once(struct connections *set)
{
    uint64_t lowest = WATERMARK_NONE;
    struct connection *next;
    for (struct connection *c = LIST_FIRST(&set->waiting); c; c = next) {
        next = LIST_NEXT(c, waiting_entry); /* advancing unlinks at most c, and inserts only at the front */
        if (outbox_waits_for(&c->out).commit > watermark_released(set->options.watermark)) continue;
        task_hand_off_if_late(clock_us());
        connection_advance(c);
    }
    for (struct connection *c = LIST_FIRST(&set->waiting); c; c = LIST_NEXT(c, waiting_entry)) {
        uint64_t commit = outbox_waits_for(&c->out).commit;
        if (commit < lowest) lowest = commit;
    }
    return lowest;
}

void connections_release_replies(struct connections *set)
{
    uint64_t lowest;
    do lowest = release_once(set);
    while (!watermark_rearm(set->options.watermark, set->options.waiter, lowest));
}

/* Timeouts */

/* The bytes in the kernel's send buffer that the client has not acknowledged. A socket becomes writable only once a
 * third of that buffer has drained, which may be megabytes and take minutes on a slow link. */
static size_t unacknowledged(const struct connection *c)
{
    int bytes = 0;
    if (ioctl(connection_fd(c), SIOCOUTQ, &bytes) != 0 || bytes < 0) return 0;
    return (size_t)bytes;
}

/* Whether the client has stopped reading replies that block its connection. */
static bool is_stalled(struct connection *c, uint64_t now_ms)
{
    const bool is_last = c->has_ended || c->ignores_input || c->phase == PHASE_FLUSHING;
    bool matters = c->is_writing && (c->is_paused || c->streams || is_last);
    /* With TLS the queue holds only one fixed-size step, so its length shows no progress. */
    size_t left = c->tls ? connection_unread_bytes(c) : uv_stream_get_write_queue_size((uv_stream_t *)&c->tcp);
    if (matters) left += unacknowledged(c);
    if (!matters || left != c->stalled_bytes || c->stalled_since_ms == 0) {
        c->stalled_bytes = left;
        c->stalled_since_ms = matters ? now_ms : 0;
        return false;
    }
    return now_ms - c->stalled_since_ms >= CONNECTION_TIMEOUT_MS;
}

static int hangup_events(const struct connection *c)
{
    struct pollfd polled = { .fd = connection_fd(c), .events = POLLRDHUP };
    (void)poll(&polled, 1, 0); /* a failure reports no events */
    return polled.revents;
}

bool connection_is_closed(void *connection)
{
    return hangup_events(connection) != 0;
}

/* Nothing is read while the session waits, perhaps forever (WAIT with a timeout of 0), or while replies wait for a hung
 * disk, so a hangup must be polled for. A half-closed client may still read, and gets its reply if that is certain to
 * come. */
static bool is_gone(struct connection *c, uint64_t now_ms)
{
    const int events = c->is_held || c->is_waiting ? hangup_events(c) : 0;
    if (events == 0 || c->is_working)
        c->gone_since_ms = 0;
    else if (c->gone_since_ms == 0)
        c->gone_since_ms = now_ms;
    return events & (POLLERR | POLLHUP) || (c->gone_since_ms > 0 && now_ms - c->gone_since_ms >= CONNECTION_TIMEOUT_MS);
}

static bool is_late_to_log_in(struct connection *c, uint64_t now_ms)
{
    if (!connection_needs_login(c)) {
        c->unauth_since_ms = 0;
        return false;
    }
    if (c->unauth_since_ms == 0) c->unauth_since_ms = now_ms;
    return now_ms - c->unauth_since_ms >= LOGIN_TIMEOUT_MS;
}

/* At shutdown a client may have sent input that is never read. Closing would then discard replies to applied writes, so
 * this waits until TCP has acknowledged them. The FIN counts as one byte and is not awaited. */
static bool has_lingered(const struct connection *c, uint64_t now_ms)
{
    return c->ignores_input ? unacknowledged(c) <= 1 : now_ms - c->since_ms >= LINGER_MS;
}

static bool is_revoked(const struct connection *c)
{
    if (c->phase != PHASE_OPEN || c->protocol == PROTOCOL_UNKNOWN) return false;
    return c->protocol == PROTOCOL_RESP ? resp_session_is_revoked(c->session.resp)
                                        : http_session_is_revoked(c->session.http);
}

/* A redirect would queue behind the reply that waits for the disk. */
static bool must_move(const struct connection *c)
{
    return c->is_waiting && c->protocol == PROTOCOL_RESP && resp_session_must_move(c->session.resp);
}

/* Pools open connections long before they use them. That is allowed if no login or handshake is pending;
 * make_room still closes these first when descriptors run short. */
static bool may_stay_silent(const struct connection *c)
{
    if (c->set->options.has_users || c->in.len > 0) return false;
    return c->tls ? tls_is_ready(c->tls) : tls_context_admits_client(c->set->options.tls, NULL);
}

static const char *timeout_reason(struct connection *c, uint64_t now_ms)
{
    if (c->phase == PHASE_LINGERING) return has_lingered(c, now_ms) ? "lingering" : NULL;
    if (is_revoked(c)) return "logged in while its user was being removed or changed";
    if (is_stalled(c, now_ms)) return "did not read its replies";
    if (is_late_to_log_in(c, now_ms)) return "did not log in";
    if (must_move(c)) return "waited for this node's disk, which is stuck";
    if (is_gone(c, now_ms)) return "disconnected while waiting for a reply";
    if (c->phase != PHASE_OPEN || c->is_paused) return NULL;
    if (c->protocol == PROTOCOL_UNKNOWN && may_stay_silent(c)) c->since_ms = now_ms;
    if (c->protocol == PROTOCOL_UNKNOWN && now_ms - c->since_ms >= CONNECTION_TIMEOUT_MS) return "sent no request";
    if (c->head_since_ms > 0 && now_ms - c->head_since_ms >= CONNECTION_TIMEOUT_MS)
        return "did not complete its request headers";
    if (c->body_since_ms > 0 && now_ms - c->body_since_ms >= BODY_MS) return "did not complete its request body";
    return NULL;
}

/* Restarts the timeouts after a process stall, during which the client's activity went unseen. */
static void restart_timeouts(struct connection *c, uint64_t now_ms)
{
    c->since_ms = now_ms;
    if (c->head_since_ms > 0) c->head_since_ms = now_ms;
    if (c->body_since_ms > 0) c->body_since_ms = now_ms;
    if (c->stalled_since_ms > 0) c->stalled_since_ms = now_ms;
    if (c->gone_since_ms > 0) c->gone_since_ms = now_ms;
    if (c->unauth_since_ms > 0) c->unauth_since_ms = now_ms;
}

static void evict(struct connection *c)
{
    log_event(LOG_WARN,
              "connection from {address} closed: all clients together exceed --max-client-memory ({limit_bytes} bytes) "
              "or the free address space, and this one holds {bytes}; send shorter pipelines or raise the limit",
              log_kind("client_evicted"), log_text("address", c->peer.address),
              log_number("limit_bytes", (int64_t)c->set->options.traffic->memory.bytes_max),
              log_number("bytes", (int64_t)c->charged_bytes));
    stats_add(c->set->options.service.stats, STAT_clients_evicted, 1);
    connection_close(c);
}

void connections_charge(struct connection *c, size_t bytes)
{
    const struct connections *set = c->set;
    const enum charge_result result = client_memory_charge(c, bytes);
    if (result == CHARGE_EVICT_THIS) evict(c);
    if (result != CHARGE_OK) client_memory_wake_workers(set);
}

/* Must not run inside a session, because it may close any connection. */
static void evict_largest(struct connections *set)
{
    struct connection *victim = client_memory_victim(set);
    if (!victim) return;
    for (; victim; victim = client_memory_victim(set)) evict(victim);
    client_memory_wake_workers(set);
}

void connections_sweep(struct connections *set)
{
    uint64_t now_ms = uv_now(set->options.loop);
    const bool process_stalled = now_ms - set->swept_ms >= PROCESS_STALL_MS;
    set->swept_ms = now_ms;
    request_sampler_begin_period(&set->resp_times);
    request_sampler_begin_period(&set->http_times);
    connections_log_discards(set);
    evict_largest(set);
    for (struct connection *c = set->all; c; c = c->next) {
        if (c->phase == PHASE_CLOSED) continue;
        if (process_stalled) restart_timeouts(c, now_ms);
        const char *reason = timeout_reason(c, now_ms);
        if (!reason) continue;
        if (c->phase != PHASE_LINGERING)
            log_event(LOG_INFO, "connection from {address} closed: it {detail}", log_kind("connection_closed"),
                      log_text("address", c->peer.address), log_text("detail", reason));
        connection_close(c);
    }
}

void connections_drain(struct connections *set, bool is_draining)
{
    if (set->is_draining == is_draining) return;
    set->is_draining = is_draining;
    struct connection *next;
    for (struct connection *c = set->all; c; c = next) {
        next = c->next;
        if (c->phase == PHASE_OPEN && c->protocol == PROTOCOL_RESP) connection_advance(c);
    }
}

bool connections_are_drained(const struct connections *set)
{
    for (const struct connection *c = set->all; c; c = c->next) {
        const bool waits = c->is_held || c->is_waiting || c->awaits_peer;
        if (c->phase == PHASE_OPEN && c->protocol == PROTOCOL_RESP && waits) return false;
    }
    return true;
}

void connections_finish(struct connections *set)
{
    for (struct connection *c = set->all; c; c = c->next) {
        if (c->phase == PHASE_CLOSED) continue;
        c->ignores_input = true;
        if (c->streams) { /* it could outlast the shutdown timeout */
            connection_close(c);
        } else if (c->phase != PHASE_LINGERING) {
            connection_advance(c);
        }
    }
}

void connections_close_all(struct connections *set)
{
    struct connection *next;
    for (struct connection *c = set->all; c; c = next) {
        next = c->next;
        connection_close(c);
        connection_abandon(c);
    }
}

void connections_end_killed(struct connections *set)
{
    evict_largest(set);
    for (struct connection *c = set->all; c; c = c->next) {
        const bool is_killed =
            c->phase != PHASE_CLOSED && c->protocol == PROTOCOL_RESP && resp_session_is_killed(c->session.resp);
        if ((is_killed && c->phase == PHASE_OPEN) || is_revoked(c)) connection_close(c);
    }
}
