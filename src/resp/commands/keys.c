/* SPDX-License-Identifier: Apache-2.0 */
/* Counters as keys: whether they are there, and doing away with them. */
#include "command/admin.h"
#include "resp/commands/counter.h"

void keys_del(struct resp_session *s, const struct request *q)
{
    if (!names_are_sound(s, q, 1, 1)) return;
    const struct change change = { .kind = CHANGE_DELETE };
    int64_t count = 0;
    for (uint32_t i = 1; i < q->argc; i++) {
        struct changed changed;
        const struct key key = command_key(&s->context, request_arg(q, i));
        if (!succeeded(s, command_apply(&s->context, key, &change, &changed))) return;
        count += changed.done;
    }
    reply_integer(&s->reply, count);
}

void keys_type(struct resp_session *s, const struct request *q)
{
    struct seen seen;
    if (counter_see(s, q, &seen)) reply_status(&s->reply, seen.exists ? "string" : "none");
}

void keys_strlen(struct resp_session *s, const struct request *q)
{
    struct seen seen;
    if (!counter_see(s, q, &seen)) return;
    int64_t len = seen.exists + (seen.value < 0);
    for (int64_t rest = seen.value; rest / 10 != 0; rest /= 10) len++;
    reply_integer(&s->reply, len);
}

void keys_encoding(struct resp_session *s, const struct request *q)
{
    const struct bytes name = request_arg(q, 2);
    struct seen seen;
    if (!succeeded(s, command_get(&s->context, command_key(&s->context, name), &seen))) return;
    if (seen.exists) {
        reply_bulk_text(&s->reply, "int");
    } else {
        reply_null(&s->reply);
    }
}

/* FLUSHALL */

static bool flush_slice(struct resp_session *s)
{
    struct flush *flush = &s->chore.flush;
    enum err err = command_flush_step(&s->context, flush);
    if (err == ERR_OK && !flush->has_ended) return false;
    if (succeeded(s, err)) reply_ok(&s->reply);
    return true;
}

/* ASYNC and SYNC are one: the reply comes when all is done, and others are served meanwhile. */
void keys_flush(struct resp_session *s, const struct request *q)
{
    if (q->argc > 2 || (q->argc == 2 && !arg_is(request_arg(q, 1), "async") && !arg_is(request_arg(q, 1), "sync"))) {
        reply_syntax_error(s);
        return;
    }
    if (succeeded(s, command_flush_begin(&s->context, &s->chore.flush))) chore_begin(s, flush_slice);
}
