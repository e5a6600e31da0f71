/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/topology/failover.h"

#include "base/alloc.h"
#include "node/routing.h"
#include "resp/shared.h"
#include "resp/topology/address.h"

struct failover_watch {
    struct failover_watch *next, **link;
    const struct service *service;
    void *waker;
    failover_notify *notify;
    void *context;
    char primary[ADDRESS_BYTES_MAX]; /* as the subscriber knows it; empty: there was none yet */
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

void failover_observe(struct failover *f, const struct view *view, uint64_t now_ms)
{
    if (!view->primary) return;
    const struct view_member *primary = routing_confirmed_primary(view);
    spinlock_take(&f->lock);
    count_demotion(f, view->primary == view->self, now_ms);
    if (primary && strcmp(f->primary, primary->node) != 0) {
        memcpy(f->primary, primary->node, sizeof f->primary);
        for (const struct failover_watch *w = f->watches; w; w = w->next) w->service->ops->waker_wake(w->waker);
    }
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
    spinlock_give(&f->lock);
    if (strcmp(before, w->primary) == 0) return;
    const struct redis_address to = redis_address_of(w->primary), from = before[0] ? redis_address_of(before) : to;
    struct buffer down = { 0 }, message = { 0 };
    if (before[0]) buffer_printf(&down, "master %s %s %u", failover_name(f), from.host, from.port);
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
    *w = (struct failover_watch){ .link = &f->watches, .service = service, .notify = notify, .context = context };
    w->waker = service->ops->waker_new(service->worker, on_switch, w);
    if (!w->waker) {
        mem_free(w);
        return ERR_NOMEM;
    }
    spinlock_take(&f->lock);
    memcpy(w->primary, f->primary, sizeof w->primary);
    w->next = f->watches;
    if (w->next) w->next->link = &w->next;
    f->watches = w;
    spinlock_give(&f->lock);
    *ret_watch = w;
    return ERR_OK;
}

void failover_watch_free(struct failover_watch *w)
{
    if (!w) return;
    struct failover *f = &w->service->resp->failover;
    spinlock_take(&f->lock);
    *w->link = w->next;
    if (w->next) w->next->link = w->link;
    spinlock_give(&f->lock);
    w->service->ops->waker_free(w->waker);
    mem_free(w);
}
