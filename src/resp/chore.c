/* SPDX-License-Identifier: Apache-2.0 */
#include "base/buffer_move.h"
#include "base/lock.h"
#include "command/admin.h"
#include "command/jobs.h"
#include "resp/call.h"
#include "resp/commands/counter.h"
#include "resp/shared.h"

static void on_turn(void *context)
{
    struct resp_session *s = context;
    blocked_wake(&s->context.blocked);
}

bool chore_look_for(struct resp_session *s, struct bytes pattern)
{
    struct chore *c = &s->chore;
    if (!pattern_is_sound(s, pattern.len)) return false;
    buffer_bytes(&c->pattern, pattern);
    if (c->pattern.failed) {
        chore_release(s);
        reply_refused(s, ERR_NOMEM);
        return false;
    }
    c->sieve.pattern = buffer_view(&c->pattern);
    return true;
}

void chore_begin(struct resp_session *s, chore_slice *slice)
{
    s->chore.slice = slice;
    s->pause.is_silent = false;
    s->pause.waits = true;
}

void chore_continue(struct resp_session *s, chore_slice *slice)
{
    if (!s->context.is_atomic) {
        chore_begin(s, slice);
        return;
    }
    while (!slice(s)) spinlock_pause(); /* the node thread needs the shard's lock too */
    chore_release(s);
}

void chore_run(struct resp_session *s, chore_slice *slice, void *state, void (*free_state)(void *state))
{
    s->chore.state = state;
    s->chore.free_state = free_state;
    if (slice(s))
        chore_release(s);
    else
        chore_continue(s, slice);
}

static bool jobs_slice(struct resp_session *s)
{
    const enum err err = command_step_jobs(&s->context);
    if (err == ERR_PARTIAL) return false;
    if (succeeded(s, err)) buffer_move(s->reply.out, &s->chore.reply);
    return true;
}

/* The first slice runs in the same call of the session as the handler, so nothing of the reply has been sent. */
static bool hold_reply_slice(struct resp_session *s)
{
    struct chore *c = &s->chore;
    struct buffer *out = s->reply.out;
    if (out->len > c->reply_at) {
        buffer_bytes(&c->reply, bytes_of(out->ptr + c->reply_at, out->len - c->reply_at));
        out->len = c->reply_at;
    }
    c->slice = jobs_slice;
    return false;
}

void chore_begin_jobs(struct resp_session *s)
{
    s->chore.reply_at = s->reply.out->len;
    chore_begin(s, hold_reply_slice);
}

bool chore_go_on(struct resp_session *s)
{
    struct chore *c = &s->chore;
    const uint64_t start_us = c->slow ? session_now_us(s) : 0;
    bool is_over = c->slice(s);
    if (c->slow) c->us += session_us_since(s, start_us);
    if (!is_over && !c->turns) {
        c->turns = s->service->ops->turns(s->service->worker, on_turn, s);
        is_over = !c->turns;
        if (is_over) reply_errorf(&s->reply, "ERR %s", err_text(ERR_NOMEM));
        if (is_over && s->pause.repeats) s->close = true; /* the command would get a second reply */
    }
    if (is_over && slowlog_wants(&s->service->resp->slowlog, c->us)) {
        slowlog_add(&s->service->resp->slowlog, c->slow, c->us);
        c->slow = NULL;
    }
    if (is_over) command_record_latency(s, c->us);
    if (is_over) chore_release(s);
    return is_over;
}

void chore_release(struct resp_session *s)
{
    struct chore *c = &s->chore;
    if (c->turns) s->service->ops->turns_end(c->turns);
    command_flush_end(&s->context, &c->flush);
    command_release_jobs(&s->context);
    if (s->context.claim.state == CLAIM_HELD) command_release_keys(&s->context);
    if (c->state) c->free_state(c->state);
    buffer_release(&c->reply);
    listing_release(&c->listing);
    scored_page_release(&c->scored);
    buffer_release(&c->pattern);
    sieve_release(&c->sieve);
    slow_drop(c->slow);
    *c = (struct chore){ 0 };
}
