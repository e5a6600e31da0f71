/* SPDX-License-Identifier: Apache-2.0 */
/* Moving an idle connection to the worker that balance.h chooses. It keeps its memory, session and TLS state. The
 * socket changes loops as a second descriptor, and new input meanwhile waits in the kernel. */
#include "server/worker/connection_private.h"

#include <fcntl.h>
#include <unistd.h>

/* Probes and other short connections stay where they were accepted, where no long script was running. */
#define MOVE_AFTER_READS 8u

static bool is_idle(const struct connection *c)
{
    if (c->phase != PHASE_OPEN || c->has_ended || c->ignores_input || c->is_paused || c->listens) return false;
    if (c->in.len > 0 || c->timer.weight > 0 || c->is_waiting) return false;
    if (c->protocol == PROTOCOL_RESP) return resp_session_can_move(c->session.resp);
    return c->protocol == PROTOCOL_HTTP && http_session_can_move(c->session.http);
}

static void on_left(uv_handle_t *handle)
{
    struct connection *c = handle->data;
    struct connections *set = c->set;
    set->count--;
    set->options.move(set->options.context, c->move.worker, c);
}

bool connection_try_move(struct connection *c)
{
    struct connections *set = c->set;
    if (!set->options.balance || c->reads < MOVE_AFTER_READS) return false;
    const uint32_t home = balance_home(set->options.balance, c->peer.id);
    if (home == set->options.worker || !is_idle(c) || !set->options.can_take(set->options.context, home)) return false;
    const int fd = fcntl(connection_fd(c), F_DUPFD_CLOEXEC, 0);
    if (fd < 0) return false;
    connections_charge(c, 0);
    connections_unlink(c);
    c->phase = PHASE_MOVING;
    c->move = (struct connection_move){ home, fd };
    uv_close((uv_handle_t *)&c->tcp, on_left);
    return true;
}

void connection_queue(struct connection **list, struct connection *c)
{
    REQUIRE(c->phase == PHASE_MOVING);
    c->next = *list;
    *list = c;
}

static void adopt(struct connections *set, struct connection *c, bool is_input_over)
{
    const bool is_resp = c->protocol == PROTOCOL_RESP;
    c->set = set;
    c->phase = PHASE_OPEN;
    c->is_reading = false;
    c->ignores_input = is_input_over;
    c->timer.sampler = is_resp ? &set->resp_times : &set->http_times;
    if (is_resp)
        resp_session_move(c->session.resp, &set->options.service);
    else
        http_session_move(c->session.http, &set->options.service);
    REQUIRE(uv_tcp_init(set->options.loop, &c->tcp) == 0); /* it fails only if it has to create a socket */
    connections_link(set, c);
    stats_add(set->options.service.stats, STAT_connections_moved, 1);
    const bool is_open = uv_tcp_open(&c->tcp, c->move.fd) == 0;
    if (!is_open) (void)close(c->move.fd);
    if (!is_open || (is_resp && resp_session_is_killed(c->session.resp)))
        connection_close(c);
    else
        connection_advance(c);
}

void connections_adopt(struct connections *set, struct connection *list, bool is_input_over)
{
    for (struct connection *next; list; list = next) {
        next = list->next;
        adopt(set, list, is_input_over);
    }
}
