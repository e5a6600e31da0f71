/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/algebra.h"

#include "base/alloc.h"
#include "command/algebra.h"
#include "command/score_text.h"
#include "resp/commands/sorted_sets.h"

enum output { OUTPUT_SET, OUTPUT_ORDERED, OUTPUT_SCORED, OUTPUT_SIZE, OUTPUT_STORED };

struct call {
    struct combination combination;
    struct weighted_key *sources;
    uint32_t first; /* index of the first source argument */
    enum output output;
};

/* Arguments */

/* Sets `first` and the number of sources. False after an error reply. */
static bool read_count(struct resp_session *s, const struct request *q, struct call *call)
{
    const bool is_counted = command_counts_keys(q->command), is_set = call->combination.type == KEY_SET;
    call->first = 1u + (call->output == OUTPUT_STORED) + is_counted;
    const uint32_t left = q->argc - call->first;
    const struct bytes text = request_arg(q, call->first - 1);
    int64_t count = left;
    if (is_counted && is_set && (bytes_to_int64(text, &count) != ERR_OK || count < 1)) {
        reply_error(&s->reply, "ERR numkeys should be greater than 0");
        return false;
    }
    if (is_counted && !read_integer(s, text, &count)) return false;
    call->combination.count = (uint32_t)count;
    if (count < 1)
        reply_errorf(&s->reply, "ERR at least 1 input key is needed for '%s' command", q->command->name);
    else if (count > left)
        reply_error(&s->reply, is_set ? "ERR Number of keys can't be greater than number of args" : "ERR syntax error");
    else
        return true;
    return false;
}

static bool read_aggregate(struct bytes word, enum score_aggregate *ret_aggregate)
{
    *ret_aggregate = arg_is(word, "min") ? AGGREGATE_MIN : arg_is(word, "max") ? AGGREGATE_MAX : AGGREGATE_SUM;
    return *ret_aggregate != AGGREGATE_SUM || arg_is(word, "sum");
}

/* Returns the error, or NULL. */
static const char *read_options(const struct request *q, struct call *call)
{
    struct combination *combination = &call->combination;
    const bool has_weights = combination->kind != COMBINE_DIFFERENCE && call->output != OUTPUT_SIZE;
    for (uint32_t at = call->first + combination->count; at < q->argc;) {
        const struct bytes word = request_arg(q, at++);
        const uint32_t left = q->argc - at;
        int64_t limit;
        if (has_weights && arg_is(word, "weights") && left >= combination->count) {
            for (struct weighted_key *source = call->sources; source < call->sources + combination->count; source++) {
                if (!score_parse(request_arg(q, at++), &source->weight)) return "ERR weight value is not a float";
            }
        } else if (has_weights && arg_is(word, "aggregate") && left > 0) {
            if (!read_aggregate(request_arg(q, at++), &combination->aggregate)) return "ERR syntax error";
        } else if ((call->output == OUTPUT_ORDERED || call->output == OUTPUT_SCORED) && arg_is(word, "withscores")) {
            call->output = OUTPUT_SCORED;
        } else if (call->output == OUTPUT_SIZE && arg_is(word, "limit") && left > 0) {
            if (bytes_to_int64(request_arg(q, at++), &limit) != ERR_OK || limit < 0)
                return "ERR LIMIT can't be negative";
            combination->members_max = (uint64_t)limit;
        } else {
            return "ERR syntax error";
        }
    }
    return NULL;
}

/* As in Redis, the commands on sorted sets report a source of the wrong type before an invalid option. */
static void reply_bad_option(struct resp_session *s, const struct call *call, const char *error)
{
    for (uint32_t i = 0; call->combination.type == KEY_SORTED_SET && i < call->combination.count; i++) {
        struct read_result reading;
        enum err err = command_stat(&s->context, command_key(&s->context, call->sources[i].key.name), &reading);
        if (err == ERR_OK && reading.exists && !combination_accepts(&call->combination, reading.type))
            err = ERR_WRONG_TYPE;
        if (!succeeded(s, err)) return;
    }
    reply_error(&s->reply, error);
}

/* Replying with the result */

struct result_writer {
    struct combiner *combiner;
    enum output output;
    uint32_t written; /* members */
};

static void result_writer_free(void *state)
{
    struct result_writer *writer = state;
    combiner_free(writer->combiner);
    mem_free(writer);
}

static void write_header(struct reply *r, enum output output, uint64_t count)
{
    if (output == OUTPUT_SIZE)
        reply_integer(r, (int64_t)count);
    else if (output == OUTPUT_SET)
        reply_set(r, count);
    else
        reply_array(r, output == OUTPUT_SCORED && r->version < 3 ? 2 * count : count);
}

static enum err write_members(struct reply *r, struct result_writer *writer)
{
    const uint32_t count = combiner_count(writer->combiner);
    if (writer->written == 0) write_header(r, writer->output, count);
    for (uint32_t i = 0; writer->output != OUTPUT_SIZE && writer->written < count && !r->out->failed; i++) {
        if (i == KEY_ATOMIC_MEMBERS_MAX) return ERR_PARTIAL;
        const struct member_value member = combiner_member(writer->combiner, writer->written++);
        if (writer->output == OUTPUT_SCORED && r->version >= 3) reply_array(r, 2);
        reply_bulk(r, member.name);
        if (writer->output == OUTPUT_SCORED) reply_score(r, member.score);
    }
    return buffer_end(r->out);
}

static bool result_slice(struct resp_session *s)
{
    struct result_writer *writer = s->incremental.state;
    enum err err = command_combine_step(&s->context, writer->combiner);
    if (err == ERR_OK)
        err = write_members(&(struct reply){ .out = &s->incremental.reply, .version = s->reply.version }, writer);
    return incremental_end_slice(s, err);
}

static void reply_result(struct resp_session *s, const struct call *call)
{
    struct result_writer *writer = mem_alloc_zero(1, sizeof *writer);
    if (!succeeded(s, writer ? ERR_OK : ERR_NOMEM)) return;
    writer->output = call->output;
    const bool is_ordered = call->output == OUTPUT_ORDERED || call->output == OUTPUT_SCORED;
    if (succeeded(s, command_combine(&s->context, &call->combination, is_ordered, &writer->combiner)))
        incremental_run(s, result_slice, writer, result_writer_free);
    else
        mem_free(writer);
}

static void combine(struct resp_session *s, const struct request *q, enum combination_kind kind, bool only_counts)
{
    struct command_context *context = &s->context;
    const bool is_set = q->command->categories & CATEGORY_SET;
    struct call call = { .combination = { .kind = kind, .type = is_set ? KEY_SET : KEY_SORTED_SET } };
    call.combination.only_counts = only_counts;
    call.output = only_counts ? OUTPUT_SIZE : is_set ? OUTPUT_SET : OUTPUT_ORDERED;
    if (q->command->traits & TRAIT_STORES_RESULT) call.output = OUTPUT_STORED;
    if (!read_count(s, q, &call)) return;
    call.combination.sources = call.sources = mem_alloc_zero(call.combination.count, sizeof *call.sources);
    if (!succeeded(s, call.sources ? ERR_OK : ERR_NOMEM)) return;
    for (uint32_t i = 0; i < call.combination.count; i++) {
        const struct key key = command_key(context, request_arg(q, call.first + i));
        call.sources[i] = (struct weighted_key){ command_key_ref(context, key), 1 };
    }
    const char *error = read_options(q, &call);
    if (error) {
        reply_bad_option(s, &call, error);
    } else if (call.output == OUTPUT_STORED) {
        const struct key target = command_key(context, request_arg(q, 1));
        reply_scored_count(s, command_combine_store(context, &call.combination, target, &s->incremental.scored));
    } else {
        reply_result(s, &call);
    }
    mem_free(call.sources);
}

void algebra_union(struct resp_session *s, const struct request *q)
{
    combine(s, q, COMBINE_UNION, false);
}

void algebra_intersection(struct resp_session *s, const struct request *q)
{
    combine(s, q, COMBINE_INTERSECTION, false);
}

void algebra_difference(struct resp_session *s, const struct request *q)
{
    combine(s, q, COMBINE_DIFFERENCE, false);
}

void algebra_intersection_size(struct resp_session *s, const struct request *q)
{
    combine(s, q, COMBINE_INTERSECTION, true);
}
