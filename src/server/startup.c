/* SPDX-License-Identifier: Apache-2.0 */
#include "server/startup.h"

#include "access/password.h"
#include "base/alloc.h"
#include "os/clock.h"
#include "os/log.h"
#include "server/startup_session.h"

#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define GRACE_MS 250
#define DRAIN_MS 100
#define RETRY_MS 10
#define STARTUP_CLIENTS_MAX 256u

struct startup_client {
    int fd;
    struct startup_session session;
};

struct startup {
    uv_thread_t thread;
    struct tls_context *tls;
    int stop_fd;
    int listen_fds[LISTENER_SOCKETS_MAX];
    uint32_t listen_count;
    struct startup_client clients[STARTUP_CLIENTS_MAX]; /* oldest first */
    uint32_t count, count_max;
};

static bool stops_within(const struct startup *s, int ms)
{
    return poll(&(struct pollfd){ .fd = s->stop_fd, .events = POLLIN }, 1, ms) > 0;
}

static void client_close(struct startup *s, uint32_t index)
{
    struct startup_client *c = &s->clients[index];
    (void)close(c->fd);
    startup_session_release(&c->session);
    s->count--;
    memmove(c, c + 1, (s->count - index) * sizeof *c);
}

static void client_accept(struct startup *s, int listen_fd)
{
    if (s->count == s->count_max) client_close(s, 0); /* idle clients must not lock probes out */
    const int fd = accept4(listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0)
        s->clients[s->count++] = (struct startup_client){ .fd = fd, .session.tls_context = s->tls };
    else
        (void)stops_within(s, RETRY_MS); /* do not spin when descriptors run out */
}

/* Returns false when the connection has to be closed. */
static bool client_serve(struct startup_client *c)
{
    uint8_t input[STARTUP_READ_BYTES];
    const ssize_t got = recv(c->fd, input, sizeof input, 0);
    if (got == 0 || (got < 0 && errno != EAGAIN)) return false;
    if (got > 0) {
        startup_session_feed(&c->session, bytes_of(input, (size_t)got));
        secret_wipe(input, (size_t)got);
    }
    struct buffer *out = startup_session_output(&c->session);
    if (out->failed) return false;
    if (out->len > 0) {
        const ssize_t sent = send(c->fd, out->ptr, out->len, MSG_NOSIGNAL);
        if (sent < 0) return errno == EAGAIN;
        buffer_drop(out, (size_t)sent);
    }
    /* Half-close: close() with unread input resets the connection, and the client could lose the reply. */
    return out->len > 0 || !c->session.is_done || shutdown(c->fd, SHUT_WR) == 0;
}

static void poll_once(struct startup *s, bool accepts)
{
    struct pollfd fds[STARTUP_CLIENTS_MAX + LISTENER_SOCKETS_MAX + 1] = { 0 };
    const uint32_t clients = s->count, stop = clients + s->listen_count;
    for (uint32_t i = 0; i < clients; i++) {
        const bool has_output = startup_session_output(&s->clients[i].session)->len > 0;
        fds[i] = (struct pollfd){ .fd = s->clients[i].fd, .events = has_output ? POLLIN | POLLOUT : POLLIN };
    }
    for (uint32_t i = clients; i < stop; i++)
        fds[i] = (struct pollfd){ .fd = s->listen_fds[i - clients], .events = POLLIN };
    fds[stop] = (struct pollfd){ .fd = s->stop_fd, .events = POLLIN };
    if (poll(fds, accepts ? stop + 1 : clients, accepts ? -1 : RETRY_MS) <= 0) return;
    for (uint32_t i = clients; i-- > 0;)
        if (fds[i].revents && !client_serve(&s->clients[i])) client_close(s, i);
    for (uint32_t i = clients; i < stop; i++)
        if (fds[i].revents && !fds[stop].revents) client_accept(s, fds[i].fd);
}

static bool has_unanswered_client(const struct startup *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (!s->clients[i].session.has_replied) return true;
    return false;
}

static void run(void *context)
{
    struct startup *s = context;
    if (stops_within(s, GRACE_MS)) return;
    log_line(LOG_INFO, "loading the data directory; clients get LOADING or 503 until it is loaded");
    while (!stops_within(s, 0)) poll_once(s, true);
    const uint64_t until_ms = clock_ms() + DRAIN_MS;
    while (has_unanswered_client(s) && clock_ms() < until_ms) poll_once(s, false);
    while (s->count > 0) client_close(s, s->count - 1);
}

struct startup *startup_begin(const struct listener *listener, struct tls_context *tls, uint32_t clients_max)
{
    struct startup *s = mem_alloc_zero(1, sizeof *s);
    if (s) {
        s->tls = tls;
        s->count_max = clients_max < STARTUP_CLIENTS_MAX ? clients_max : STARTUP_CLIENTS_MAX;
        s->listen_count = listener_descriptors(listener, s->listen_fds);
        s->stop_fd = eventfd(0, EFD_CLOEXEC);
        if (s->stop_fd >= 0 && uv_thread_create(&s->thread, run, s) == 0) return s;
        if (s->stop_fd >= 0) (void)close(s->stop_fd);
    }
    mem_free(s);
    log_line(LOG_WARN, "cannot answer health probes during recovery: out of memory, threads or file descriptors");
    return NULL;
}

void startup_end(struct startup *s)
{
    if (!s) return;
    REQUIRE(eventfd_write(s->stop_fd, 1) == 0);
    REQUIRE(uv_thread_join(&s->thread) == 0);
    (void)close(s->stop_fd);
    mem_free(s);
}
