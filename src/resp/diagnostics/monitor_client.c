/* SPDX-License-Identifier: Apache-2.0 */
/* The receiving side of monitor.h: a session that has sent MONITOR. */
#include "resp/diagnostics/monitor.h"

#include "base/alloc.h"
#include "resp/handler.h"
#include "resp/shared.h"
#include "resp/transaction.h"

void monitor_deliver(struct resp_session *s)
{
    if (transaction_is_running(s)) return;              /* the reply to EXEC is incomplete */
    if (!command_authorize(&s->context, RIGHT_ADMIN)) { /* AUTH has changed the user */
        monitor_stop(s);
        return;
    }
    struct monitors *all = &s->service->resp->monitors;
    spinlock_take(&all->lock);
    struct buffer lines = s->monitor->queue;
    s->monitor->queue = (struct buffer){ 0 };
    spinlock_give(&all->lock);
    if (lines.failed) {
        reply_errorf(&s->reply, "ERR MONITOR fell more than %u MiB behind", MONITOR_QUEUE_BYTES_MAX >> 20);
        s->close = true;
    } else if (lines.len > 0) {
        buffer_bytes(s->reply.out, buffer_view(&lines));
    }
    buffer_release(&lines);
}

void monitor_stop(struct resp_session *s)
{
    struct monitors *all = &s->service->resp->monitors;
    struct monitor *m = s->monitor;
    if (!m) return;
    spinlock_take(&all->lock);
    LIST_REMOVE(m, entry);
    spinlock_give(&all->lock);
    atomic_fetch_sub(&all->count, 1);
    atomic_store(&s->client.is_monitor, false);
    s->service->ops->waker_free(m->waker);
    buffer_release(&m->queue);
    mem_free(m);
    s->monitor = NULL;
}

static void on_lines(void *context)
{
    struct resp_session *s = context;
    blocked_wake(&s->context.blocked);
}

void command_monitor(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (transaction_is_running(s)) {
        reply_error(&s->reply, "ERR MONITOR isn't allowed for DENY BLOCKING client");
        return;
    }
    if (s->monitor) return; /* Redis does not reply either */
    struct monitor *m = mem_alloc_zero(1, sizeof *m);
    if (m) m->waker = s->service->ops->waker_new(s->service->worker, on_lines, s);
    if (!m || !m->waker) {
        mem_free(m);
        reply_errorf(&s->reply, "ERR %s", err_text(ERR_NOMEM));
        return;
    }
    struct monitors *all = &s->service->resp->monitors;
    spinlock_take(&all->lock);
    LIST_INSERT_HEAD(&all->list, m, entry);
    spinlock_give(&all->lock);
    atomic_fetch_add(&all->count, 1);
    atomic_store(&s->client.is_monitor, true);
    s->monitor = m;
    s->is_monitored = s->needs_slow_path = true;
    reply_ok(&s->reply);
}
