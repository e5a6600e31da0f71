/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/consistency.h"

#define EVENT_WORDS_MAX 7u /* with AT and ID */

/* The options of INCREX. */
static bool has_condition(const struct request *q)
{
    return request_has_word(q, "lbound") || request_has_word(q, "ubound") || request_has_word(q, "enx");
}

bool increment_is_conditional(const struct request *q, const struct command *c)
{
    if (c->traits & TRAIT_RECORDS_EVENT) return q->argc == EVENT_WORDS_MAX;
    return c->traits & TRAIT_TTL_OPTION && has_condition(q);
}

/* A delayed pipeline waits as a whole. If its client gave up between an INCR that ran and an EXPIRE that waited, the
 * key would be left without a TTL. A delayed INCREX waits because it compares expiry times (commands/expiry.c). */
static bool needs_catch_up(const struct resp_session *s, const struct request *q, const struct command *c)
{
    if (!s->service->may_be_behind || s->consistency >= CONSISTENCY_EXACT) return false;
    if (s->service->input == INPUT_DELAYED && (q->end < s->input_bytes || c->traits & TRAIT_TTL_OPTION)) return true;
    return !(c->traits & TRAIT_INCREMENTS) || increment_is_conditional(q, c);
}

bool consistency_defers(struct resp_session *s, const struct request *q, bool is_in_multi)
{
    const struct command *c = request_resolve(q);
    if (!c || !s->context.user) return false;
    const bool uses_data = is_in_multi ? c->traits & TRAIT_RUNS_QUEUE : command_scope(c) != SCOPE_NONE;
    if (!uses_data) return false;
    const bool waits = needs_catch_up(s, q, c) && command_await_catch_up(&s->context);
    if (waits || command_await_level(&s->context, s->consistency)) {
        session_block(s, ERR_OK, session_retry);
        return true;
    }
    if (s->consistency == CONSISTENCY_STRICT && s->context.strict.is_holder) held_replies_open(s);
    s->needs_slow_path |= s->context.strict.refusal != STRICT_ADMITTED; /* which refuses it */
    return false;
}

void consistency_repeat_later(struct resp_session *s)
{
    session_block(s, ERR_OK, session_retry);
    s->pause.repeats = true;
    s->commands--; /* the second run is the one that counts */
    s->last_calls--;
    if (s->mode == REPLY_SKIP) s->mode = REPLY_SKIP_NEXT;
}

bool consistency_retries(struct resp_session *s)
{
    if (s->is_script_call || !command_await_barrier(&s->context)) return false;
    consistency_repeat_later(s);
    return true;
}

bool consistency_retries_fenced(struct resp_session *s)
{
    if (s->pause.waits || !command_await_unfenced(&s->context)) return false;
    consistency_repeat_later(s);
    return true;
}

void quipu_consistency(struct resp_session *s, const struct request *q)
{
    enum consistency level;
    if (q->argc == 1) {
        reply_bulk(&s->reply, bytes_of_text(consistency_name(s->consistency)));
    } else if (q->argc == 2 && consistency_parse(request_arg(q, 1), &level)) {
        consistency_set(s, level);
        reply_ok(&s->reply);
    } else {
        reply_error(&s->reply, "ERR QUIPU.CONSISTENCY takes one argument: strict, exact, fresh or local");
    }
}
