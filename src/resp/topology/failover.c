/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/topology/failover.h"

#include "base/alloc.h"
#include "node/routing.h"
#include "resp/shared.h"
#include "resp/topology/address.h"

struct failover_watch {
    LIST_ENTRY(failover_watch) entry;
    const struct service *service;
    void *waker;
    failover_notify *notify;
    void *context;
    char primary[ADDRESS_BYTES_MAX]; /* as the subscriber knows it; empty: there was none yet */
    uint64_t announcements;          /* the count that the subscriber has seen */
};

/* A client that was given this node's address just before the demotion connects after it, so it counts twice. */
static void count_demotion(struct failover *f, bool is_primary, uint64_t now_ms)
{
    if (is_primary) {
        f->repeat_at_ms = 0;
    } else if (f->was_primary || (f->repeat_at_ms > 0 && now_ms >= f->repeat_at_ms)) {
        atomic_fetch_add(&f->demotions, 1);
        f->repeat_at_ms = f->was_primary ? now_ms + FAILOVER_REPEAT_MS : 0;
    }
    f->was_primary = is_primary;
}

bool failover_keeps_clients(const struct view *view)
{
    return view->primary == view->self && !routing_is_isolated(view);
}

static uint32_t count_down(const struct view *view)
{
    uint32_t down = 0;
    for (uint32_t i = 0; i < view->ring_count; i++) down += view->ring[i]->state == MEMBER_DOWN;
    return down;
}

/* A failing member may have announced another primary just before, and cannot retract that. Jedis subscribes to all
 * nodes and obeys the latest message, so the others repeat theirs. */
static void announce(struct failover *f, const char primary[ADDRESS_BYTES_MAX], uint32_t members_down)
{
    const bool is_due = strcmp(f->primary, primary) != 0 || members_down > f->members_down;
    f->members_down = members_down;
    if (!is_due) return;
    memcpy(f->primary, primary, sizeof f->primary);
    f->announcements++;
    for (const struct failover_watch *w = LIST_FIRST(&f->watches); w; w = LIST_NEXT(w, entry))
        w->service->ops->waker_wake(w->waker);
}

void failover_observe(struct failover *f, const struct view *view, uint64_t now_ms)
{
    const struct view_member *primary = routing_confirmed_primary(view);
    atomic_store(&f->is_undecided, !primary && !routing_is_isolated(view));
    atomic_store(&f->is_disk_stuck, view->self->status.disk.is_stuck);
    if (!view->primary) return;
    const bool keeps_clients = failover_keeps_clients(view);
    const uint32_t members_down = count_down(view);
    spinlock_take(&f->lock);
    count_demotion(f, keeps_clients, now_ms);
    if (primary) announce(f, primary->node, members_down);
    spinlock_give(&f->lock);
}

static void on_switch(void *context)
{
    struct failover_watch *w = context;
    struct failover *f = &w->service->resp->failover;
    char before[ADDRESS_BYTES_MAX];
    memcpy(before, w->primary, sizeof before);
    spinlock_take(&f->lock);
    memcpy(w->primary, f->primary, sizeof w->primary);
    const bool is_new = w->announcements != f->announcements;
    w->announcements = f->announcements;
    spinlock_give(&f->lock);
    if (!is_new) return;
    const struct redis_address to = redis_address_of(w->primary), from = before[0] ? redis_address_of(before) : to;
    struct buffer down = { 0 }, message = { 0 };
    if (before[0] && strcmp(before, w->primary) != 0)
        buffer_printf(&down, "master %s %s %u", failover_name(f), from.host, from.port);
    buffer_printf(&message, "%s %s %u %s %u", failover_name(f), from.host, from.port, to.host, to.port);
    w->notify(w->context, &down, &message);
    buffer_release(&down);
    buffer_release(&message);
}

enum err failover_watch_new(const struct service *service, failover_notify *notify, void *context,
                            struct failover_watch **ret_watch)
{
    struct failover *f = &service->resp->failover;
    struct failover_watch *w = mem_alloc(sizeof *w);
    if (!w) return ERR_NOMEM;
    *w = (struct failover_watch){ .service = service, .notify = notify, .context = context };
    w->waker = service->ops->waker_new(service->worker, on_switch, w);
    if (!w->waker) {
        mem_free(w);
        return ERR_NOMEM;
    }
    spinlock_take(&f->lock);
    memcpy(w->primary, f->primary, sizeof w->primary);
    w->announcements = f->announcements;
    LIST_INSERT_HEAD(&f->watches, w, entry);
    spinlock_give(&f->lock);
    *ret_watch = w;
    return ERR_OK;
}

void failover_watch_free(struct failover_watch *w)
{
    if (!w) return;
    struct failover *f = &w->service->resp->failover;
    spinlock_take(&f->lock);
    LIST_REMOVE(w, entry);
    spinlock_give(&f->lock);
    w->service->ops->waker_free(w->waker);
    mem_free(w);
}
