/* SPDX-License-Identifier: Apache-2.0 */
#include "server/step_down.h"

#include "os/log.h"

/* With the limits in serve.c, these fit into a grace period of 30 s. */
static const struct {
    uint32_t ms;
    enum step_down_state next;
} timeouts[] = {
    [STEP_DOWN_WAITING] = { 4000, STEP_DOWN_DRAINING }, /* covers the default peer timeout */
    [STEP_DOWN_DRAINING] = { 1000, STEP_DOWN_ANNOUNCING },
    [STEP_DOWN_ANNOUNCING] = { 1000, STEP_DOWN_REDIRECTING }, /* only a stuck node loop takes that long */
    [STEP_DOWN_SPREADING] = { 100, STEP_DOWN_REDIRECTING },   /* well below valkey-glide's default timeout, 250 ms */
    [STEP_DOWN_REDIRECTING] = { 5000, STEP_DOWN_NONE },
};

/* Whether another member can take this node's clients. */
static bool has_ready_peer(const struct view *view)
{
    for (uint32_t i = 0; i < view->ring_count; i++) {
        if (!view->ring[i]->is_self && view->ring[i]->status.is_ready) return true;
    }
    return false;
}

/* A member that has missed a heartbeat may be frozen, yet the shard could choose it as the primary until every node's
 * peer timeout has passed. */
static bool has_suspect_peer(const struct view *view, const struct settings *settings)
{
    const uint64_t suspect_ms = (uint64_t)settings->heartbeat_ms * 3 / 2;
    const uint64_t down_ms = settings->peer_timeout_ms + (uint64_t)settings->heartbeat_ms * 2;
    for (uint32_t i = 0; i < view->ring_count; i++) {
        const struct view_member *m = view->ring[i];
        if (m->ever_heard && !m->is_stopped && m->last_heard_ms > suspect_ms && m->last_heard_ms < down_ms) return true;
    }
    return false;
}

static void on_timeout(uv_timer_t *timer);

static void enter(struct step_down *d, enum step_down_state state)
{
    atomic_store(&d->state, state);
    const bool drains = state >= STEP_DOWN_DRAINING && state <= STEP_DOWN_SPREADING;
    for (uint32_t i = 0; i < d->server->workers_count; i++) worker_drain(d->server->workers[i], drains);
    if (state == STEP_DOWN_ANNOUNCING) node_loop_shut_down(d->server->node_loop, SHUTDOWN_STEP_DOWN);
    if (state != STEP_DOWN_NONE) REQUIRE(uv_timer_start(&d->timer, on_timeout, timeouts[state].ms, 0) == 0);
}

static void on_timeout(uv_timer_t *timer)
{
    struct step_down *d = timer->data;
    const enum step_down_state state = atomic_load(&d->state);
    if (state == STEP_DOWN_DRAINING)
        log_line(LOG_WARN, "stepping down although some commands are still unanswered after %u ms", timeouts[state].ms);
    if (timeouts[state].next == STEP_DOWN_NONE)
        step_down_end(d);
    else
        enter(d, timeouts[state].next);
}

void step_down_init(struct step_down *d, uv_loop_t *loop, struct server *server, void (*ended)(void *context),
                    void *context)
{
    *d = (struct step_down){ .server = server, .ended = ended, .context = context };
    REQUIRE(uv_timer_init(loop, &d->timer) == 0);
    d->timer.data = d;
}

void step_down_close(struct step_down *d)
{
    uv_close((uv_handle_t *)&d->timer, NULL);
}

bool step_down_begin(struct step_down *d)
{
    REQUIRE(!step_down_is_active(d) && atomic_load(&d->workers_drained) == 0);
    if (!d->server->settings->shard_table) return false;
    const struct view *view = node_loop_view(d->server->node_loop);
    const bool has_successor = view->self->status.is_ready && has_ready_peer(view);
    const bool must_wait = has_suspect_peer(view, d->server->settings);
    view_drop(view);
    if (!has_successor) return false;
    log_line(LOG_INFO, "stepping down: redirecting cluster clients for %u s; send another signal to stop now",
             timeouts[STEP_DOWN_REDIRECTING].ms / 1000u);
    if (must_wait)
        log_line(LOG_INFO, "a member is silent: waiting up to %u s before choosing a successor",
                 timeouts[STEP_DOWN_WAITING].ms / 1000u);
    enter(d, must_wait ? STEP_DOWN_WAITING : STEP_DOWN_DRAINING);
    return true;
}

void step_down_review(struct step_down *d)
{
    const enum step_down_state state = atomic_load(&d->state);
    if (state == STEP_DOWN_NONE) return;
    const struct view *view = node_loop_view(d->server->node_loop);
    if (!has_ready_peer(view))
        step_down_end(d);
    else if (state == STEP_DOWN_WAITING && !has_suspect_peer(view, d->server->settings))
        enter(d, STEP_DOWN_DRAINING);
    else if (state == STEP_DOWN_DRAINING && atomic_load(&d->workers_drained) == d->server->workers_count)
        enter(d, STEP_DOWN_ANNOUNCING);
    else if (state == STEP_DOWN_ANNOUNCING && !view->self->status.is_ready)
        enter(d, STEP_DOWN_SPREADING); /* the shard table follows a view before that is published */
    view_drop(view);
}

void step_down_end(struct step_down *d)
{
    if (!step_down_is_active(d)) return;
    if (atomic_load(&d->state) < STEP_DOWN_ANNOUNCING)
        enter(d, STEP_DOWN_ANNOUNCING); /* the node may yet have to leave the cluster */
    (void)uv_timer_stop(&d->timer);     /* always 0 */
    enter(d, STEP_DOWN_NONE);
    d->ended(d->context);
}
