/* SPDX-License-Identifier: Apache-2.0 */
#include "server/views.h"

#define WAIT_NS 1000000000u

void views_init(struct views *v, const struct view *first)
{
    *v = (struct views){ .current = first };
    REQUIRE(uv_mutex_init(&v->lock) == 0 && uv_cond_init(&v->is_replaced) == 0);
}

void views_release(struct views *v)
{
    view_drop(v->current);
    uv_cond_destroy(&v->is_replaced);
    uv_mutex_destroy(&v->lock);
}

void views_replace(struct views *v, const struct view *latest, uint64_t ticket)
{
    uv_mutex_lock(&v->lock);
    const struct view *old = v->current;
    v->current = latest;
    if (ticket > 0) v->served = ticket;
    uv_cond_broadcast(&v->is_replaced);
    uv_mutex_unlock(&v->lock);
    view_drop(old);
}

const struct view *views_hold(struct views *v)
{
    uv_mutex_lock(&v->lock);
    const struct view *view = view_hold(v->current);
    uv_mutex_unlock(&v->lock);
    return view;
}

void views_refresh(struct views *v, struct loop_task *node_loop)
{
    uint64_t end_ns = uv_hrtime() + WAIT_NS;
    uv_mutex_lock(&v->lock);
    const uint64_t ticket = ++v->requested;
    loop_task_wake(node_loop);
    for (uint64_t now_ns = uv_hrtime(); v->served < ticket && now_ns < end_ns; now_ns = uv_hrtime())
        (void)uv_cond_timedwait(&v->is_replaced, &v->lock, end_ns - now_ns);
    uv_mutex_unlock(&v->lock);
}

uint64_t views_pending_ticket(struct views *v)
{
    uv_mutex_lock(&v->lock);
    uint64_t ticket = v->served < v->requested ? v->requested : 0;
    uv_mutex_unlock(&v->lock);
    return ticket;
}
