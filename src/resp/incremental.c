/* SPDX-License-Identifier: Apache-2.0 */
#include "base/lock.h"
#include "command/admin.h"
#include "command/jobs.h"
#include "resp/call.h"
#include "resp/commands/counter.h"

static void on_scheduled(void *context)
{
    struct resp_session *s = context;
    blocked_wake(&s->context.blocked);
}

bool incremental_set_pattern(struct resp_session *s, struct bytes pattern)
{
    struct incremental *c = &s->incremental;
    if (!check_pattern_length(s, pattern.len)) return false;
    buffer_bytes(&c->pattern, pattern);
    if (c->pattern.failed) {
        incremental_release(s);
        reply_refused(s, ERR_NOMEM);
        return false;
    }
    c->filter.pattern = buffer_view(&c->pattern);
    return true;
}

bool incremental_set_key(struct resp_session *s, struct key key)
{
    struct listing *l = &s->incremental.listing;
    l->hash = key.hash;
    buffer_bytes(&l->name, key.name);
    if (succeeded(s, buffer_end(&l->name))) return true;
    listing_release(l);
    return false;
}

struct key incremental_key(const struct resp_session *s)
{
    return (struct key){ buffer_view(&s->incremental.listing.name), s->incremental.listing.hash };
}

bool incremental_end_slice(struct resp_session *s, enum err err)
{
    if (err == ERR_PARTIAL) return false;
    if (succeeded(s, err)) buffer_move(s->reply.out, &s->incremental.reply);
    return true;
}

void incremental_begin(struct resp_session *s, incremental_slice *slice)
{
    s->incremental.slice = slice;
    s->pause.is_silent = false;
    s->pause.waits = true;
}

void incremental_continue(struct resp_session *s, incremental_slice *slice)
{
    if (!s->context.is_atomic) {
        incremental_begin(s, slice);
        return;
    }
    while (!slice(s)) spinlock_pause(); /* the node loop needs the stripe's lock too */
    incremental_release(s);
}

void incremental_run(struct resp_session *s, incremental_slice *slice, void *state, void (*free_state)(void *state))
{
    s->incremental.state = state;
    s->incremental.free_state = free_state;
    if (slice(s))
        incremental_release(s);
    else
        incremental_continue(s, slice);
}

static bool jobs_slice(struct resp_session *s)
{
    return incremental_end_slice(s, command_step_jobs(&s->context));
}

/* The first slice runs in the same call of the session as the handler, so nothing of the reply has been sent. */
static bool hold_reply_slice(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    struct buffer *out = s->reply.out;
    if (out->len > c->reply_at) {
        buffer_bytes(&c->reply, bytes_of(out->ptr + c->reply_at, out->len - c->reply_at));
        out->len = c->reply_at;
    }
    c->slice = jobs_slice;
    return false;
}

void incremental_begin_jobs(struct resp_session *s)
{
    s->incremental.reply_at = s->reply.out->len;
    incremental_begin(s, hold_reply_slice);
}

bool incremental_step(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    const uint64_t start_us = c->slowlog_entry ? session_now_us(s) : 0;
    bool is_done = c->slice(s);
    if (c->slowlog_entry) c->us += session_us_since(s, start_us);
    c->has_yielded = true;
    if (!is_done && !c->task) {
        c->task = s->service->ops->schedule(s->service->worker, on_scheduled, s);
        is_done = !c->task;
        if (is_done) reply_errorf(&s->reply, "ERR %s", err_text(ERR_NOMEM));
        if (is_done && s->pause.repeats) s->close = true; /* the command would get a second reply */
    }
    if (is_done && slowlog_wants(&s->service->resp->slowlog, c->us)) {
        slowlog_add(&s->service->resp->slowlog, c->slowlog_entry, c->us);
        c->slowlog_entry = NULL;
    }
    if (is_done) command_record_latency(s, c->us);
    if (is_done) incremental_release(s);
    return is_done;
}

void incremental_suspend(struct resp_session *s)
{
    if (s->incremental.task) s->service->ops->unschedule(s->incremental.task);
    s->incremental.task = NULL;
}

void incremental_release(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    incremental_suspend(s);
    command_flush_end(&s->context, &c->flush.cells);
    command_release_jobs(&s->context);
    if (s->context.claim.state == CLAIM_HELD) command_release_keys(&s->context);
    if (c->state) c->free_state(c->state);
    buffer_release(&c->reply);
    listing_release(&c->listing);
    scored_page_release(&c->scored);
    buffer_release(&c->pattern);
    glob_filter_release(&c->filter);
    slowlog_entry_drop(c->slowlog_entry);
    *c = (struct incremental){ 0 };
}
