/* SPDX-License-Identifier: Apache-2.0 */
/* ZADD and ZINCRBY. The other commands on single members are in members.c. */
#include "resp/commands/sorted_sets.h"

#include "resp/commands/members.h"
#include "resp/commands/zadd_options.h"

static const char *zadd_error(uint32_t options, uint32_t arguments)
{
    if (arguments == 0 || arguments % 2 != 0) return "ERR syntax error";
    if (options & ZADD_NX && options & ZADD_XX) return "ERR XX and NX options at the same time are not compatible";
    if (__builtin_popcount(options & (ZADD_NX | ZADD_GT | ZADD_LT)) > 1)
        return "ERR GT, LT, and/or NX options at the same time are not compatible";
    return options & ZADD_INCR && arguments > 2 ? "ERR INCR option supports a single increment-element pair" : NULL;
}

static void zadd(struct resp_session *s, const struct request *q, uint32_t options)
{
    const uint32_t first = zadd_read_options(q, &options);
    const char *error = zadd_error(options, q->argc - first);
    if (error) {
        reply_error(&s->reply, error);
        return;
    }
    struct member_write write = { .kind = options & ZADD_INCR ? CHANGE_ADD : CHANGE_SET };
    if (options & (ZADD_NX | ZADD_XX)) write.conditions = options & ZADD_NX ? IF_ABSENT : IF_PRESENT;
    if (options & (ZADD_GT | ZADD_LT)) write.direction = options & ZADD_GT ? SCORE_ONLY_UP : SCORE_ONLY_DOWN;
    struct members_written written;
    if (!members_write(s, q, &write, &written)) return;
    if (write.kind == CHANGE_SET)
        reply_integer(&s->reply, options & ZADD_CH ? written.new_scores : written.added);
    else if (written.first.is_written)
        reply_score(&s->reply, written.first.score);
    else
        reply_null(&s->reply);
}

void zset_zadd(struct resp_session *s, const struct request *q)
{
    zadd(s, q, 0);
}

void zset_zincrby(struct resp_session *s, const struct request *q)
{
    zadd(s, q, ZADD_INCR);
}
