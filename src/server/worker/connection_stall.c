/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the kernel's state of a connection whose input may have waited through a stall. node/stall.h decides. */
#include "server/worker/connection_private.h"

#include "server/ops/loading_wait.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#define BACKLOG_BYTES_MIN (8u << 10) /* less input cannot have filled the receive window */
#define BACKLOG_BYTES_MAX (8 << 20)  /* twice the largest send buffer under Linux's defaults */
#define BACKLOG_WAIT_MS 200u

/* For how long nothing has been sent in either direction. A client that has just had a reply, or is about to, was
 * waiting for its own requests, such as a long script. */
static uint64_t waited_ms_of(const struct connection *c)
{
    struct tcp_info info;
    socklen_t bytes = sizeof info;
    if (!outbox_is_empty(&c->out) || getsockopt(connection_fd(c), IPPROTO_TCP, TCP_INFO, &info, &bytes) != 0) return 0;
    return info.tcpi_last_data_recv < info.tcpi_last_data_sent ? info.tcpi_last_data_recv : info.tcpi_last_data_sent;
}

static void on_backlog_arrived(void *context)
{
    struct connection *c = context;
    c->backlog_wait = NULL;
    connection_wake(c);
}

/* If the client has filled the receive window, its close is still queued on its own machine, behind the rest of its
 * input. Linux enlarges the receive buffer to hold SO_RCVLOWAT, and advertises that at the next read, so all of it
 * arrives without being run or copied. If anything here fails, the close is seen later. */
static void await_backlog(struct connection *c, size_t read_bytes)
{
    static const atomic_bool until_timeout = true;
    const int large = BACKLOG_BYTES_MAX, usual = 1;
    int unread = 0;
    uint8_t byte;
    const int fd = connection_fd(c);
    if (ioctl(fd, FIONREAD, &unread) != 0) return;
    if (read_bytes + (size_t)unread < BACKLOG_BYTES_MIN) return;
    if (setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &large, sizeof large) != 0) return;
    REQUIRE(setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &usual, sizeof usual) == 0);
    (void)recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT); /* with nothing unread, the window is open already */
    c->backlog_wait = loading_wait_start(c->set->options.loop, &until_timeout, BACKLOG_WAIT_MS, on_backlog_arrived, c);
}

bool connection_check_stall(struct connection *c, uint64_t now_ms, size_t read_bytes, bool may_be_delayed)
{
    struct stall_watch *watch = &c->set->stall_watch;
    const struct stall_status *status = &c->set->options.catch_up->stall;
    if (may_be_delayed && read_bytes > 0)
        stall_check_read(watch, &c->stall, status, now_ms, stall_needs_wait(watch, now_ms) ? waited_ms_of(c) : 0);
    else if (may_be_delayed)
        stall_check_resumed(&c->stall, status, now_ms);
    /* A subscriber that is woken for a message has no input, and may never send any to end the checks. */
    if (c->listens && read_bytes == 0 && c->in.len == 0 && c->stall.state == INPUT_DELAYED)
        c->stall.state = INPUT_TIMELY;
    const bool is_delayed = c->stall.state == INPUT_DELAYED;
    const bool is_closed = is_delayed && (c->has_ended || connection_is_closed(c));
    if (is_closed) connection_cancel_backlog_wait(c);
    /* Work that has begun may hold the region lock. */
    if (may_be_delayed && is_delayed && !is_closed && !c->is_working) await_backlog(c, read_bytes);
    stall_check_closed(&c->stall, is_closed);
    c->stall.served_ms = now_ms;
    return !c->backlog_wait;
}

void connection_cancel_backlog_wait(struct connection *c)
{
    if (c->backlog_wait) loading_wait_cancel(c->backlog_wait);
    c->backlog_wait = NULL;
}

void connections_log_discards(struct connections *set)
{
    const uint64_t discarded = stats_get(set->options.service.stats, STAT_requests_discarded);
    if (discarded == set->discards_logged) return;
    log_event(LOG_WARN, "discarded {requests} writes from clients that closed their connections during a stall",
              log_kind("requests_discarded"), log_number("requests", (int64_t)(discarded - set->discards_logged)));
    set->discards_logged = discarded;
}
