/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/monitor.h"

#include "base/alloc.h"
#include "resp/handler.h"
#include "resp/shared.h"
#include "resp/transaction.h"

#include <inttypes.h>

#define QUEUE_BYTES_MAX (8u << 20)
#define SHOWN_BYTES_MAX (1u << 20) /* further arguments are only counted, so that any line fits the queue */

struct monitor {
    struct monitor *next;
    void *waker;
    struct buffer queue; /* failed: a line was lost */
};

static void put_quoted(struct buffer *line, struct bytes text)
{
    static const char special[] = "\\\"\n\r\t\a\b", escapes[] = "\\\"nrtab";
    buffer_text(line, " \"");
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t byte = text.ptr[i];
        const char *found = memchr(special, byte, sizeof special - 1);
        if (found)
            buffer_printf(line, "\\%c", escapes[found - special]);
        else if (byte < ' ' || byte > '~')
            buffer_printf(line, "\\x%02x", byte);
        else
            buffer_u8(line, byte);
    }
    buffer_u8(line, '"');
}

static void put_line(struct buffer *line, const struct resp_session *s, const struct request *q)
{
    const uint64_t now_us = session_now_us(s);
    buffer_printf(line, "+%" PRIu64 ".%06" PRIu64 " [%u %s]", now_us / 1000000, now_us % 1000000,
                  (unsigned)s->context.db, s->is_script_call ? "lua" : s->context.peer->address);
    uint32_t shown = 0;
    for (; shown < q->argc && line->len < SHOWN_BYTES_MAX; shown++) {
        put_quoted(line, request_arg_is_secret(q, shown) ? bytes_of_text("(redacted)") : request_arg(q, shown));
    }
    if (shown < q->argc) buffer_printf(line, " \"... (%u more arguments)\"", q->argc - shown);
    buffer_text(line, "\r\n");
}

void monitor_publish(const struct resp_session *s, const struct request *q, const struct command *c)
{
    if (c->flags & COMMAND_ADMIN) return; /* as in Redis: CONFIG SET may carry a password */
    struct monitors *all = &s->service->resp->monitors;
    struct buffer line = { 0 };
    put_line(&line, s, q);
    spinlock_take(&all->lock);
    for (struct monitor *m = all->first; m; m = m->next) {
        const bool was_empty = m->queue.len == 0;
        m->queue.failed |= line.failed || m->queue.len + line.len > QUEUE_BYTES_MAX;
        if (!m->queue.failed) buffer_bytes(&m->queue, buffer_view(&line));
        if (was_empty) s->service->ops->waker_wake(m->waker);
    }
    spinlock_give(&all->lock);
    buffer_release(&line);
}

void monitor_publish_exec(const struct resp_session *s)
{
    const struct bytes name = bytes_of_text("EXEC");
    const struct span span = { 0, (uint32_t)name.len };
    const struct request q = { .base = name.ptr, .spans = &span, .argc = 1, .command = command_find(name) };
    monitor_publish(s, &q, q.command);
}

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
        reply_errorf(&s->reply, "ERR MONITOR fell more than %u MiB behind", QUEUE_BYTES_MAX >> 20);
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
    struct monitor **link = &all->first;
    while (*link != m) link = &(*link)->next;
    *link = m->next;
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
    m->next = all->first;
    all->first = m;
    spinlock_give(&all->lock);
    atomic_fetch_add(&all->count, 1);
    atomic_store(&s->client.is_monitor, true);
    s->monitor = m;
    s->is_monitored = s->looks_closer = true;
    reply_ok(&s->reply);
}
