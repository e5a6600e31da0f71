/* SPDX-License-Identifier: Apache-2.0 */
#include "server/step_down.h"

#include "os/log.h"

#define WAIT_MS 4000 /* covers the default peer timeout */
/* With the limits in serve.c, these fit into a grace period of 30 s. */
#define DRAIN_MS 1000
#define ANNOUNCE_MS 1000 /* only a stuck node thread takes that long */
#define SPREAD_MS 100    /* well below 250 ms, the default timeout of valkey-glide */
#define REDIRECT_MS 5000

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

static void enter(struct step_down *d, enum step_down_state state)
{
    atomic_store(&d->state, state);
    const bool drains = state >= STEP_DOWN_DRAINING && state <= STEP_DOWN_SPREADING;
    for (uint32_t i = 0; i < d->server->workers_count; i++) worker_drain(d->server->workers[i], drains);
}

static void on_redirect_timeout(uv_timer_t *timer)
{
    step_down_end(timer->data);
}

static void on_spread_timeout(uv_timer_t *timer)
{
    enter(timer->data, STEP_DOWN_REDIRECTING);
    REQUIRE(uv_timer_start(timer, on_redirect_timeout, REDIRECT_MS, 0) == 0);
}

/* Requires a view in which this node is not ready. The shard table follows a view before that is published. */
static void spread(struct step_down *d)
{
    enter(d, STEP_DOWN_SPREADING);
    REQUIRE(uv_timer_start(&d->timer, on_spread_timeout, SPREAD_MS, 0) == 0);
}

static void announce(struct step_down *d)
{
    REQUIRE(atomic_load(&d->state) == STEP_DOWN_WAITING || atomic_load(&d->state) == STEP_DOWN_DRAINING);
    enter(d, STEP_DOWN_ANNOUNCING);
    node_thread_step_down(d->server->node_thread);
    REQUIRE(uv_timer_start(&d->timer, on_spread_timeout, ANNOUNCE_MS, 0) == 0);
}

static void on_drain_timeout(uv_timer_t *timer)
{
    log_line(LOG_WARN, "stepping down although some commands are still unanswered after %u ms", DRAIN_MS);
    announce(timer->data);
}

static void drain(struct step_down *d)
{
    enter(d, STEP_DOWN_DRAINING);
    REQUIRE(uv_timer_start(&d->timer, on_drain_timeout, DRAIN_MS, 0) == 0);
}

static void on_wait_timeout(uv_timer_t *timer)
{
    drain(timer->data);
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
    const struct view *view = node_thread_view(d->server->node_thread);
    const bool has_successor = view->self->status.is_ready && has_ready_peer(view);
    const bool must_wait = has_suspect_peer(view, d->server->settings);
    view_drop(view);
    if (!has_successor) return false;
    log_line(LOG_INFO, "stepping down: redirecting cluster clients for %u s; send another signal to stop now",
             REDIRECT_MS / 1000u);
    if (!must_wait) {
        drain(d);
        return true;
    }
    log_line(LOG_INFO, "a member is silent: waiting up to %u s before choosing a successor", WAIT_MS / 1000u);
    enter(d, STEP_DOWN_WAITING);
    REQUIRE(uv_timer_start(&d->timer, on_wait_timeout, WAIT_MS, 0) == 0);
    return true;
}

void step_down_review(struct step_down *d)
{
    const enum step_down_state state = atomic_load(&d->state);
    if (state == STEP_DOWN_NONE) return;
    const struct view *view = node_thread_view(d->server->node_thread);
    if (!has_ready_peer(view))
        step_down_end(d);
    else if (state == STEP_DOWN_WAITING && !has_suspect_peer(view, d->server->settings))
        drain(d);
    else if (state == STEP_DOWN_DRAINING && atomic_load(&d->workers_drained) == d->server->workers_count)
        announce(d);
    else if (state == STEP_DOWN_ANNOUNCING && !view->self->status.is_ready)
        spread(d);
    view_drop(view);
}

void step_down_end(struct step_down *d)
{
    if (!step_down_is_active(d)) return;
    if (atomic_load(&d->state) < STEP_DOWN_ANNOUNCING) announce(d); /* the node may yet have to leave the cluster */
    (void)uv_timer_stop(&d->timer);                                 /* always 0 */
    enter(d, STEP_DOWN_NONE);
    d->ended(d->context);
}
