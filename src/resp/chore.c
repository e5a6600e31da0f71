/* SPDX-License-Identifier: Apache-2.0 */
#include "command/admin.h"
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
    buffer_release(&c->pattern);
    sieve_release(&c->sieve);
    slow_drop(c->slow);
    *c = (struct chore){ 0 };
}
