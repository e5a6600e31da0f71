/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/monitor.h"

#include "resp/handler.h"
#include "resp/shared.h"

#include <inttypes.h>

#define SHOWN_BYTES_MAX (1u << 20) /* further arguments are only counted, so that any line fits the queue */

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
    for (struct monitor *m = LIST_FIRST(&all->list); m; m = LIST_NEXT(m, entry)) {
        const bool was_empty = m->queue.len == 0;
        m->queue.failed |= line.failed || m->queue.len + line.len > MONITOR_QUEUE_BYTES_MAX;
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
