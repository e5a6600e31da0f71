/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/consistency.h"

static void resume(struct resp_session *s)
{
    s->pause.repeats = false;
}

static bool await_barrier(struct resp_session *s)
{
    if (!command_await_barrier(&s->context)) return false;
    session_block(s, ERR_OK, resume);
    return true;
}

bool consistency_defers(struct resp_session *s, const struct request *q, bool is_queuing)
{
    const struct command *c = q->command;
    if (c && c->children && q->argc > 1) c = command_find_child(c, request_arg(q, 1));
    if (!c || !s->context.user) return false;
    const bool uses_data = is_queuing ? c->traits & TRAIT_RUNS_QUEUE : command_scope(c) != SCOPE_NONE;
    return uses_data && await_barrier(s);
}

bool consistency_retries(struct resp_session *s)
{
    if (s->is_script_call || !await_barrier(s)) return false;
    s->pause.repeats = true;
    s->commands--; /* the second run is the one that counts */
    s->last_calls--;
    if (s->mode == REPLY_SKIP) s->mode = REPLY_SKIP_NEXT;
    return true;
}

void quipu_consistency(struct resp_session *s, const struct request *q)
{
    bool is_fresh;
    if (q->argc == 1) {
        reply_bulk(&s->reply, bytes_of_text(consistency_name(s->is_fresh)));
    } else if (q->argc == 2 && consistency_parse(request_arg(q, 1), &is_fresh)) {
        consistency_set(s, is_fresh);
        reply_ok(&s->reply);
    } else {
        reply_error(&s->reply, "ERR QUIPU.CONSISTENCY takes one argument: fresh or local");
    }
}
