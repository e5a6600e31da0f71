/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on single members of a sorted set. */
#include "resp/commands/sorted_sets.h"

#include "base/alloc.h"
#include "command/score_text.h"
#include "resp/commands/zadd_options.h"

void reply_score(struct reply *r, double score)
{
    struct score_text room;
    reply_double(r, score_format(score, &room));
}

/* The members that a request names. A single one needs no allocation. */
struct member_list {
    struct scored_member *items, only;
    uint32_t count;
};

static void list_release(struct member_list *list)
{
    if (list->items != &list->only) mem_free(list->items);
}

/* From the argument `first` on: names, or with has_scores pairs of score and name. False after an error reply. */
static bool list_read(struct resp_session *s, const struct request *q, uint32_t first, bool has_scores,
                      struct member_list *list)
{
    const uint32_t step = has_scores ? 2 : 1;
    list->count = (q->argc - first) / step;
    list->items = list->count == 1 ? &list->only : mem_alloc_zero(list->count, sizeof *list->items);
    if (!list->items) return succeeded(s, ERR_NOMEM);
    for (uint32_t i = 0; i < list->count; i++) {
        list->items[i] = (struct scored_member){ .name = request_arg(q, first + (i + 1) * step - 1) };
        if (!has_scores || score_parse(request_arg(q, first + i * step), &list->items[i].score)) continue;
        reply_error(&s->reply, "ERR value is not a valid float");
        list_release(list);
        return false;
    }
    return true;
}

/* Writing */

static const char *zadd_error(uint32_t options, uint32_t arguments)
{
    if (arguments == 0 || arguments % 2 != 0) return "ERR syntax error";
    if (options & ZADD_NX && options & ZADD_XX) return "ERR XX and NX options at the same time are not compatible";
    if (__builtin_popcount(options & (ZADD_NX | ZADD_GT | ZADD_LT)) > 1)
        return "ERR GT, LT, and/or NX options at the same time are not compatible";
    return options & ZADD_INCR && arguments > 2 ? "ERR INCR option supports a single increment-element pair" : NULL;
}

/* False after an error reply. */
static bool write_list(struct resp_session *s, const struct request *q, const struct score_write *write,
                       const struct member_list *list)
{
    struct read_result set;
    const enum err err = command_scores_write(&s->context, request_key(q), write, list->items, list->count, &set);
    if (err == ERR_NOT_NUMBER)
        reply_error(&s->reply, "ERR resulting score is not a number (NaN)");
    else if (err == ERR_TOO_LONG)
        reply_errorf(&s->reply, "ERR member must be at most %u bytes long", NAME_BYTES_MAX);
    else
        return succeeded(s, err);
    return false;
}

static void reply_changed(struct resp_session *s, const struct member_list *list, bool counts_only_new)
{
    int64_t count = 0;
    for (uint32_t i = 0; i < list->count; i++)
        count += list->items[i].is_changed && !(counts_only_new && list->items[i].exists);
    reply_integer(&s->reply, count);
}

static void zadd(struct resp_session *s, const struct request *q, uint32_t options)
{
    struct member_list list;
    const uint32_t first = zadd_read_options(q, &options);
    const char *error = zadd_error(options, q->argc - first);
    if (error) reply_error(&s->reply, error);
    if (error || !list_read(s, q, first, true, &list)) return;
    struct score_write write = { .kind = options & ZADD_INCR ? CHANGE_ADD : CHANGE_SET };
    if (options & (ZADD_NX | ZADD_XX)) write.conditions = options & ZADD_NX ? IF_ABSENT : IF_PRESENT;
    if (options & (ZADD_GT | ZADD_LT)) write.direction = options & ZADD_GT ? SCORE_ONLY_UP : SCORE_ONLY_DOWN;
    if (write_list(s, q, &write, &list)) {
        if (write.kind == CHANGE_SET)
            reply_changed(s, &list, !(options & ZADD_CH));
        else if (list.only.is_written)
            reply_score(&s->reply, list.only.score);
        else
            reply_null(&s->reply);
    }
    list_release(&list);
}

void zset_zadd(struct resp_session *s, const struct request *q)
{
    zadd(s, q, 0);
}

void zset_zincrby(struct resp_session *s, const struct request *q)
{
    zadd(s, q, ZADD_INCR);
}

void zset_zrem(struct resp_session *s, const struct request *q)
{
    struct member_list list;
    if (!list_read(s, q, 2, false, &list)) return;
    if (write_list(s, q, &(struct score_write){ .kind = CHANGE_DELETE }, &list)) reply_changed(s, &list, false);
    list_release(&list);
}

bool zset_would_create(struct resp_session *s, const struct request *q)
{
    const struct key key = command_key(&s->context, request_arg(q, 1));
    uint32_t options = 0;
    for (uint32_t i = zadd_read_options(q, &options) + 1; i < q->argc && !(options & ZADD_XX); i += 2) {
        if (command_would_create_scored(&s->context, key, request_arg(q, i))) return true;
    }
    return false;
}

/* Reading */

static void reply_scores(struct resp_session *s, const struct request *q, bool is_array)
{
    struct member_list list;
    struct read_result set;
    if (!list_read(s, q, 2, false, &list)) return;
    if (succeeded(s, command_scores_get(&s->context, request_key(q), list.items, list.count, &set))) {
        if (is_array) reply_array(&s->reply, list.count);
        for (uint32_t i = 0; i < list.count; i++) {
            if (list.items[i].exists)
                reply_score(&s->reply, list.items[i].score);
            else
                reply_null(&s->reply);
        }
    }
    list_release(&list);
}

void zset_zscore(struct resp_session *s, const struct request *q)
{
    reply_scores(s, q, false);
}

void zset_zmscore(struct resp_session *s, const struct request *q)
{
    reply_scores(s, q, true);
}

void zset_zcard(struct resp_session *s, const struct request *q)
{
    struct read_result set;
    if (succeeded(s, command_scores_get(&s->context, request_key(q), NULL, 0, &set)))
        reply_integer(&s->reply, set.exists ? set.value : 0);
}
