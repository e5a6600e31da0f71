/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/loading.h"

#include "resp/consistency.h"
#include "resp/transaction.h"

/* Clients send EXPIRE once, after the INCR that created the counter. That INCR was accepted, so rejecting the EXPIRE
 * would leave a rate limit that never resets. A transaction is rejected whole, which has no such effect. */
static bool may_set_ttl(struct resp_session *s, const struct request *q)
{
    struct read_result reading;
    int64_t ttl;
    if (transaction_length(s) >= 0 || bytes_to_int64(request_arg(q, 2), &ttl) != ERR_OK || ttl <= 0) return false;
    return command_peek(&s->context, command_key(&s->context, request_arg(q, 1)), &reading) == ERR_OK && reading.exists;
}

bool loading_forbids(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (c->traits & TRAIT_INCREMENTS) return increment_is_conditional(q, c);
    if (c->traits & TRAIT_SETS_TTL && !(c->flags & COMMAND_DENYOOM)) return !may_set_ttl(s, q); /* not SETEX */
    return command_scope(c) != SCOPE_NONE;
}

bool loading_defers(struct resp_session *s, const struct request *q)
{
    const struct command *c = request_resolve(q);
    if (!c || !s->context.user || !command_takes(c, q->argc) || !loading_forbids(s, q, c)) return false;
    if (!command_await_loaded(&s->context)) return false;
    session_block(s, ERR_OK, session_retry);
    return true;
}
