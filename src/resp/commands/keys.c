/* SPDX-License-Identifier: Apache-2.0 */
/* Counters as keys: whether they are there, and doing away with them. */
#include "resp/commands/counter.h"

#define FLUSH_CELLS 1024u /* in a slice: about a millisecond */

void keys_del(struct resp_session *s, const struct request *q)
{
    if (!names_are_sound(s, q, 1, 1)) return;
    const struct change change = { .kind = CHANGE_DELETE };
    int64_t count = 0;
    for (uint32_t i = 1; i < q->argc; i++) {
        struct changed changed;
        if (!counter_change_at(s, q, i, &change, &changed)) return;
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
    if (!name_is_sound(name)) {
        reply_bad_name(s);
        return;
    }
    keyspace_get(s->keyspace, keyspace_hash(s->keyspace, name), name, &seen);
    gate_raise(s, seen.commit);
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
    enum err err = keyspace_flush(s->keyspace, flush, FLUSH_CELLS);
    if (err == ERR_OK && !flush->has_ended) return false;
    gate_raise(s, flush->commit);
    if (err == ERR_OK) {
        reply_ok(&s->reply);
    } else {
        reply_refused(s, err);
    }
    return true;
}

/* ASYNC and SYNC are one: the reply comes when all is done, and others are served meanwhile. */
void keys_flush(struct resp_session *s, const struct request *q)
{
    if (q->argc > 2 || (q->argc == 2 && !arg_is(request_arg(q, 1), "async") && !arg_is(request_arg(q, 1), "sync"))) {
        reply_syntax_error(s);
        return;
    }
    enum err err = keyspace_flush(s->keyspace, &s->chore.flush, 0);
    if (err == ERR_OK)
        chore_begin(s, flush_slice);
    else
        reply_refused(s, err);
}
