/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on ranges of a sorted set. */
#include "command/algebra.h"
#include "command/jobs.h"
#include "command/score_text.h"
#include "resp/commands/sets.h"
#include "resp/commands/sorted_sets.h"
#include "resp/consistency.h"

/* Arguments */

/* The argument that names the set to read. */
static uint32_t source_index(const struct request *q)
{
    return q->command->traits & TRAIT_STORES_RESULT ? 2 : 1;
}

static bool read_score_bound(struct bytes text, struct range_bound *bound)
{
    const bool is_exclusive = text.len > 0 && text.ptr[0] == '(';
    bound->kind = is_exclusive ? BOUND_EXCLUSIVE : BOUND_INCLUSIVE;
    return score_parse_bound(bytes_of(text.ptr + is_exclusive, text.len - is_exclusive), &bound->score);
}

static bool read_name_bound(struct bytes text, struct range_bound *bound)
{
    const uint8_t mark = text.len > 0 ? text.ptr[0] : 0;
    if (mark == '(' || mark == '[') {
        bound->kind = mark == '(' ? BOUND_EXCLUSIVE : BOUND_INCLUSIVE;
        bound->name = bytes_of(text.ptr + 1, text.len - 1);
        return true;
    }
    bound->kind = mark == '-' ? BOUND_BELOW_ALL : BOUND_ABOVE_ALL;
    return text.len == 1 && (mark == '-' || mark == '+');
}

/* The two arguments after the key, for a range that has its kind and direction. False after an error reply. */
static bool read_bounds(struct resp_session *s, const struct request *q, struct sorted_range *range)
{
    const bool is_swapped = range->is_reversed && range->kind != RANGE_BY_RANK;
    const uint32_t first = source_index(q) + 1;
    const struct bytes low = request_arg(q, first + is_swapped), high = request_arg(q, first + !is_swapped);
    if (range->kind == RANGE_BY_RANK)
        return read_integer(s, low, &range->low.rank) && read_integer(s, high, &range->high.rank);
    const bool is_by_score = range->kind == RANGE_BY_SCORE;
    if (is_by_score ? read_score_bound(low, &range->low) && read_score_bound(high, &range->high)
                    : read_name_bound(low, &range->low) && read_name_bound(high, &range->high))
        return true;
    reply_error(&s->reply,
                is_by_score ? "ERR min or max is not a float" : "ERR min or max not valid string range item");
    return false;
}

/* Waiting for a large set to be sorted */

static struct sorted_range range_of(const struct resp_session *s, enum range_kind kind, bool is_reversed)
{
    return (struct sorted_range){ .kind = kind, .is_reversed = is_reversed, .defers = !s->context.is_atomic };
}

static bool sort_slice(struct resp_session *s)
{
    if (!command_sort_step(&s->context, incremental_key(s))) return false;
    s->pause.repeats = false;
    return true;
}

/* If the set is not sorted yet, sorts it incrementally, and runs the command again afterwards. */
static bool is_deferred(struct resp_session *s, const struct request *q, enum err err)
{
    if (err != ERR_PARTIAL) return false;
    if (incremental_set_key(s, command_key(&s->context, request_arg(q, source_index(q))))) {
        consistency_repeat_later(s);
        incremental_begin(s, sort_slice);
    }
    return true;
}

/* Replies from s->incremental.scored */

static void write_page(struct reply *r, enum scored_layout layout, struct scored_page *page)
{
    for (struct member_value member; scored_page_next(page, &member);) {
        if (layout == LAYOUT_PAIRS) reply_array(r, 2);
        reply_bulk(r, member.name);
        if (layout != LAYOUT_NAMES) reply_score(r, member.score);
    }
}

static void write_header(struct reply *r, enum scored_layout layout, uint64_t count)
{
    if (layout == LAYOUT_COUNT)
        reply_integer(r, (int64_t)count);
    else
        reply_array(r, layout == LAYOUT_FLAT ? 2 * count : count);
}

/* The header has the number of members, so they are collected first. */
static bool scored_slice(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    write_page(&(struct reply){ .out = &c->reply, .version = s->reply.version }, c->layout, &c->scored);
    if (c->scored.rest && !succeeded(s, buffer_end(&c->reply))) return true; /* an error would hide a removal */
    if (s->context.jobs || c->scored.rest) {
        const enum err err = s->context.jobs ? command_step_jobs(&s->context) : scored_page_advance(&c->scored);
        return err != ERR_PARTIAL && !succeeded(s, err);
    }
    write_header(&s->reply, c->layout, c->scored.count);
    buffer_move(s->reply.out, &c->reply);
    return true;
}

static void reply_scored(struct resp_session *s, enum err err, enum scored_layout layout)
{
    struct incremental *c = &s->incremental;
    if (err != ERR_OK || (!s->context.jobs && !c->scored.rest)) {
        if (succeeded(s, err)) write_header(&s->reply, layout, c->scored.count);
        if (err == ERR_OK) write_page(&s->reply, layout, &c->scored);
        scored_page_release(&c->scored);
        return;
    }
    c->layout = layout;
    incremental_continue(s, scored_slice);
}

void reply_scored_count(struct resp_session *s, enum err err)
{
    reply_scored(s, err, LAYOUT_COUNT);
}

static enum scored_layout layout_with_scores(const struct resp_session *s)
{
    return s->reply.version >= 3 ? LAYOUT_PAIRS : LAYOUT_FLAT;
}

/* ZRANGE and its older forms */

struct range_options {
    bool may_choose; /* BYSCORE, BYLEX and REV are allowed */
    bool has_scores;
    int64_t offset, limit;
};

/* False after an error reply. */
static bool read_options(struct resp_session *s, const struct request *q, struct range_options *o,
                         struct sorted_range *range)
{
    for (uint32_t i = source_index(q) + 3; i < q->argc; i++) {
        const struct bytes word = request_arg(q, i);
        const bool is_kind_open = o->may_choose && range->kind == RANGE_BY_RANK;
        if (!(q->command->traits & TRAIT_STORES_RESULT) && arg_is(word, "withscores")) {
            o->has_scores = true;
        } else if (arg_is(word, "limit") && i + 2 < q->argc) {
            if (!read_integer(s, request_arg(q, i + 1), &o->offset)) return false;
            if (!read_integer(s, request_arg(q, i + 2), &o->limit)) return false;
            i += 2;
        } else if (o->may_choose && !range->is_reversed && arg_is(word, "rev")) {
            range->is_reversed = true;
        } else if (is_kind_open && (arg_is(word, "byscore") || arg_is(word, "bylex"))) {
            range->kind = arg_is(word, "bylex") ? RANGE_BY_NAME : RANGE_BY_SCORE;
        } else {
            reply_syntax_error(s);
            return false;
        }
    }
    if (o->limit != -1 && range->kind == RANGE_BY_RANK)
        reply_error(&s->reply, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
    else if (o->has_scores && range->kind == RANGE_BY_NAME)
        reply_error(&s->reply, "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
    else
        return true;
    return false;
}

/* False after an error reply. */
static bool read_range(struct resp_session *s, const struct request *q, struct range_options *o,
                       struct sorted_range *range)
{
    o->limit = -1;
    if (!read_options(s, q, o, range) || !read_bounds(s, q, range)) return false;
    range->is_limited = range->kind != RANGE_BY_RANK;
    range->offset = (uint64_t)o->offset; /* a negative offset skips all, and a negative limit is none */
    range->limit = (uint64_t)o->limit;
    return true;
}

static void zrange(struct resp_session *s, const struct request *q, struct sorted_range range, bool may_choose)
{
    struct range_options options = { .may_choose = may_choose };
    if (!read_range(s, q, &options, &range)) return;
    struct read_result set;
    const enum err err = command_range_read(&s->context, request_key(q), &range, &s->incremental.scored, &set);
    if (!is_deferred(s, q, err)) reply_scored(s, err, options.has_scores ? layout_with_scores(s) : LAYOUT_NAMES);
}

void zset_zrange(struct resp_session *s, const struct request *q)
{
    zrange(s, q, range_of(s, RANGE_BY_RANK, false), true);
}

void zset_zrevrange(struct resp_session *s, const struct request *q)
{
    zrange(s, q, range_of(s, RANGE_BY_RANK, true), false);
}

void zset_zrangebyscore(struct resp_session *s, const struct request *q)
{
    zrange(s, q, range_of(s, RANGE_BY_SCORE, false), false);
}

void zset_zrevrangebyscore(struct resp_session *s, const struct request *q)
{
    zrange(s, q, range_of(s, RANGE_BY_SCORE, true), false);
}

void zset_zrangebylex(struct resp_session *s, const struct request *q)
{
    zrange(s, q, range_of(s, RANGE_BY_NAME, false), false);
}

void zset_zrevrangebylex(struct resp_session *s, const struct request *q)
{
    zrange(s, q, range_of(s, RANGE_BY_NAME, true), false);
}

void zset_zrangestore(struct resp_session *s, const struct request *q)
{
    struct command_context *c = &s->context;
    struct sorted_range range = range_of(s, RANGE_BY_RANK, false);
    if (!read_range(s, q, &(struct range_options){ .may_choose = true }, &range)) return;
    const struct weighted_key source = { command_key_ref(c, command_key(c, request_arg(q, 2))), 1 };
    const struct combination combination = { .type = KEY_SORTED_SET, .sources = &source, .count = 1, .range = &range };
    const enum err err =
        command_combine_store(c, &combination, command_key(c, request_arg(q, 1)), &s->incremental.scored);
    if (!is_deferred(s, q, err)) reply_scored_count(s, err);
}

/* Counts and ranks */

/* False if the reply is an error, or comes later. */
static bool locate(struct resp_session *s, const struct request *q, const struct sorted_range *range,
                   struct rank_span *ret_span, struct read_result *ret_set)
{
    const enum err err = command_range_locate(&s->context, request_key(q), range, ret_span, ret_set);
    return !is_deferred(s, q, err) && succeeded(s, err);
}

static void reply_count(struct resp_session *s, const struct request *q, enum range_kind kind)
{
    struct sorted_range range = range_of(s, kind, false);
    struct rank_span span;
    struct read_result set;
    if (read_bounds(s, q, &range) && locate(s, q, &range, &span, &set)) reply_integer(&s->reply, span.count);
}

void zset_zcount(struct resp_session *s, const struct request *q)
{
    reply_count(s, q, RANGE_BY_SCORE);
}

void zset_zlexcount(struct resp_session *s, const struct request *q)
{
    reply_count(s, q, RANGE_BY_NAME);
}

static void reply_rank(struct resp_session *s, const struct request *q, bool is_reversed)
{
    struct sorted_range range = range_of(s, RANGE_OF_MEMBER, false);
    struct rank_span span;
    struct read_result set;
    const bool has_score = q->argc > 3;
    if (q->argc > 4) {
        reply_arity_error(s, q);
        return;
    }
    if (has_score && !arg_is(request_arg(q, 3), "withscore")) {
        reply_syntax_error(s);
        return;
    }
    range.low.name = request_arg(q, 2);
    if (!locate(s, q, &range, &span, &set)) return;
    if (span.count == 0) {
        (has_score ? reply_null_array : reply_null)(&s->reply);
        return;
    }
    if (has_score) reply_array(&s->reply, 2);
    reply_integer(&s->reply, is_reversed ? set.value - 1 - span.first : span.first);
    if (has_score) reply_score(&s->reply, span.score);
}

void zset_zrank(struct resp_session *s, const struct request *q)
{
    reply_rank(s, q, false);
}

void zset_zrevrank(struct resp_session *s, const struct request *q)
{
    reply_rank(s, q, true);
}

/* Removing */

static void remove_range(struct resp_session *s, const struct request *q, const struct sorted_range *range,
                         enum scored_layout layout)
{
    const enum err err =
        command_range_remove(&s->context, request_key(q), range, layout != LAYOUT_COUNT, &s->incremental.scored);
    if (!is_deferred(s, q, err)) reply_scored(s, err, layout);
}

static void zremrange(struct resp_session *s, const struct request *q, enum range_kind kind)
{
    struct sorted_range range = range_of(s, kind, false);
    if (read_bounds(s, q, &range)) remove_range(s, q, &range, LAYOUT_COUNT);
}

void zset_zremrangebyrank(struct resp_session *s, const struct request *q)
{
    zremrange(s, q, RANGE_BY_RANK);
}

void zset_zremrangebyscore(struct resp_session *s, const struct request *q)
{
    zremrange(s, q, RANGE_BY_SCORE);
}

void zset_zremrangebylex(struct resp_session *s, const struct request *q)
{
    zremrange(s, q, RANGE_BY_NAME);
}

static void zpop(struct resp_session *s, const struct request *q, bool is_reversed)
{
    int64_t count;
    if (!read_pop_count(s, q, &count)) return;
    struct sorted_range range = range_of(s, RANGE_BY_RANK, is_reversed);
    range.high.rank = -1;
    range.is_limited = true;
    range.limit = (uint64_t)count;
    remove_range(s, q, &range, q->argc == 3 ? layout_with_scores(s) : LAYOUT_FLAT);
}

void zset_zpopmin(struct resp_session *s, const struct request *q)
{
    zpop(s, q, false);
}

void zset_zpopmax(struct resp_session *s, const struct request *q)
{
    zpop(s, q, true);
}
