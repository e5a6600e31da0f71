/* SPDX-License-Identifier: Apache-2.0 */
/* QUIPU.LIMIT key limit window [COST cost] [LIMIT key limit window [COST cost] ...] [FORCE] [NOSYNC]
 *             [CONSISTENCY level] */
#include "resp/commands/limit.h"

#include "command/limit.h"
#include "resp/commands/counter.h"
#include "resp/locking.h"

#define SYNTAX_TEXT "syntax error: the options are COST n, LIMIT key limit window, FORCE, NOSYNC and CONSISTENCY level"

struct options {
    enum consistency level;
    bool is_forced, skips_sync;
    uint32_t count;
    uint32_t key_at[LIMITS_MAX], cost_at[LIMITS_MAX]; /* indexes of arguments; 0: there is none */
};

/* Returns NULL, or what is wrong. key_range_next has to find the same keys in a valid request. */
static const char *options_read(const struct resp_session *s, const struct request *q, struct options *o)
{
    struct bytes level = { 0 };
    *o = (struct options){ .level = limit_level(&s->context, s->consistency), .count = 1, .key_at = { 1 } };
    for (uint32_t i = 1 + LIMIT_WORDS; i < q->argc; i++) {
        const struct bytes word = request_arg(q, i);
        if (arg_is(word, "force")) {
            o->is_forced = true;
        } else if (arg_is(word, "nosync")) {
            o->skips_sync = true;
        } else if (arg_is(word, "cost") && i + 1 < q->argc && o->cost_at[o->count - 1] == 0) {
            o->cost_at[o->count - 1] = ++i;
        } else if (arg_is(word, "consistency") && i + 1 < q->argc && !level.ptr) {
            level = request_arg(q, ++i);
        } else if (arg_is(word, "limit") && i + LIMIT_WORDS < q->argc) {
            if (o->count == LIMITS_MAX) return LIMITS_COUNT_TEXT;
            o->key_at[o->count++] = i + 1;
            i += LIMIT_WORDS;
        } else {
            return SYNTAX_TEXT;
        }
    }
    if (!level.ptr || consistency_parse(level, &o->level)) return NULL;
    return "the consistency must be strict, exact, fresh or local";
}

enum consistency limit_request_level(const struct resp_session *s, const struct request *q)
{
    struct options options;
    return options_read(s, q, &options) ? CONSISTENCY_LOCAL : options.level; /* an error needs no lock */
}

/* False after an error reply. */
static bool batch_read(struct resp_session *s, const struct request *q, struct limit_batch *batch)
{
    struct options o;
    const char *error = options_read(s, q, &o);
    *batch = (struct limit_batch){ .is_forced = o.is_forced, .skips_sync = o.skips_sync };
    for (uint32_t i = 0; !error && i < o.count; i++) {
        const uint32_t at = o.key_at[i];
        struct limit_arguments arguments = { .limit = request_arg(q, at + 1), .window = request_arg(q, at + 2) };
        if (o.cost_at[i] > 0) arguments.cost = request_arg(q, o.cost_at[i]);
        error = limit_batch_add(batch, request_arg(q, at), arguments);
    }
    if (error && batch->count > 0)
        reply_errorf(&s->reply, "ERR limit number %u: %s", batch->count + 1, error);
    else if (error)
        reply_errorf(&s->reply, "ERR %s", error);
    else if ((error = limit_denial(&s->context, batch)))
        reply_errorf(&s->reply, "NOPERM %s", error);
    return !error;
}

/* Starts an array with the three numbers, after which `more` elements follow. */
static void put_result(struct reply *r, const struct limit_result *result, uint32_t more)
{
    reply_array(r, 3 + more);
    reply_integer(r, result->is_allowed);
    reply_integer(r, result->remaining);
    reply_integer(r, result->reset_ms);
}

void quipu_limit(struct resp_session *s, const struct request *q)
{
    struct limit_batch batch;
    if (!batch_read(s, q, &batch) || !succeeded(s, command_limit(&s->context, &batch))) return;
    put_result(&s->reply, &batch.items[batch.decisive].result, batch.count > 1 ? 2 : 0);
    if (batch.count == 1) return;
    reply_bulk(&s->reply, batch.items[batch.decisive].key.name);
    reply_array(&s->reply, batch.count);
    for (uint32_t i = 0; i < batch.count; i++) put_result(&s->reply, &batch.items[i].result, 0);
}
