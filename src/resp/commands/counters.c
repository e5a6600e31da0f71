/* SPDX-License-Identifier: Apache-2.0 */
/* Increments and reads, and the helpers of counter.h. */
#include "resp/commands/values.h"

#define PREFETCH_KEYS 32u /* keys prefetched at a time */

bool check_key_names(struct resp_session *s, const struct request *q, uint32_t first, uint32_t step)
{
    for (uint32_t i = first; i < q->argc; i += step) {
        if (!succeeded(s, command_check_key(&s->context, RIGHT_READ, request_arg(q, i)))) return false;
    }
    return true;
}

bool read_integer(struct resp_session *s, struct bytes text, int64_t *ret_value)
{
    if (bytes_to_int64(text, ret_value) == ERR_OK) return true;
    reply_error(&s->reply, "ERR value is not an integer or out of range");
    return false;
}

bool read_database(struct resp_session *s, struct bytes text, uint32_t *ret_db)
{
    int64_t index;
    if (!read_integer(s, text, &index)) return false;
    const bool is_valid = index >= 0 && index < DATABASES;
    if (is_valid)
        *ret_db = (uint32_t)index;
    else if (index < INT32_MIN || index > INT32_MAX)
        reply_errorf(&s->reply, "ERR value is out of range, value must between %d and %d", INT32_MIN, INT32_MAX);
    else
        reply_error(&s->reply, "ERR DB index is out of range");
    return is_valid;
}

bool key_lookup(struct resp_session *s, const struct request *q, struct read_result *ret_reading)
{
    return succeeded(s, command_stat(&s->context, request_key(q), ret_reading));
}

bool counter_lookup(struct resp_session *s, const struct request *q, struct read_result *ret_reading)
{
    const enum err err = command_get(&s->context, request_key(q), ret_reading);
    return succeeded(s, err == ERR_WRONG_TYPE && key_types[ret_reading->type].format_string ? ERR_OK : err);
}

bool counter_change(struct resp_session *s, const struct request *q, const struct change *change,
                    struct changed *ret_changed)
{
    return succeeded(s, await_jobs(s, command_apply(&s->context, request_key(q), change, ret_changed)));
}

static inline void counter_add(struct resp_session *s, const struct request *q, int64_t delta)
{
    struct read_result reading;
    if (succeeded(s, command_add(&s->context, request_key(q), delta, &reading)))
        reply_integer(&s->reply, reading.value);
}

void counter_incr(struct resp_session *s, const struct request *q)
{
    counter_add(s, q, 1);
}

void counter_decr(struct resp_session *s, const struct request *q)
{
    counter_add(s, q, -1);
}

void counter_incrby(struct resp_session *s, const struct request *q)
{
    int64_t delta;
    if (read_amount(s, q, request_arg(q, 2), &delta)) counter_add(s, q, delta);
}

void counter_decrby(struct resp_session *s, const struct request *q)
{
    int64_t delta;
    if (!read_amount(s, q, request_arg(q, 2), &delta)) return;
    if (delta == INT64_MIN) {
        reply_error(&s->reply, "ERR decrement would overflow");
        return;
    }
    counter_add(s, q, -delta);
}

void counter_incrbyfloat(struct resp_session *s, const struct request *q)
{
    decimal amount;
    enum err err = decimal_parse(request_arg(q, 2), &amount);
    if (err != ERR_OK) {
        struct read_result reading;
        if (!counter_lookup(s, q, &reading)) return; /* as in Redis, the type is checked first */
        if (arg_is_infinite(request_arg(q, 2)))
            reply_error(&s->reply, "ERR increment would produce NaN or Infinity");
        else
            reply_decimal_refused(s, err);
        return;
    }
    struct change change = { .kind = CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX };
    struct changed changed;
    change_set_decimal(&change, amount);
    err = command_apply(&s->context, request_key(q), &change, &changed);
    if (err == ERR_OK && changed.done)
        reply_bulk_decimal(&s->reply, changed.number);
    else
        reply_decimal_refused(s, err == ERR_OK ? ERR_RANGE : err);
}

void counter_get(struct resp_session *s, const struct request *q)
{
    struct read_result reading;
    struct buffer text = { 0 };
    if (value_read(s, q, &reading, &text)) reply_value(s, &reading, &text);
    if (text.ptr) buffer_release(&text);
}

/* Passes the arguments, which check_key_names has checked, to a visitor until it returns false. */
typedef bool key_visitor(struct resp_session *s, struct key key, void *context);

static void visit_all(struct resp_session *s, const struct request *q, key_visitor *visitor, void *context)
{
    uint64_t hashes[PREFETCH_KEYS];
    for (uint32_t i = 1; i < q->argc; i += PREFETCH_KEYS) {
        uint32_t count = q->argc - i < PREFETCH_KEYS ? q->argc - i : PREFETCH_KEYS;
        for (uint32_t j = 0; j < count; j++) hashes[j] = command_hash(&s->context, request_arg(q, i + j));
        command_prefetch(&s->context, hashes, count);
        for (uint32_t j = 0; j < count; j++) {
            if (!visitor(s, (struct key){ request_arg(q, i + j), hashes[j] }, context)) return;
        }
    }
}

struct values_reply {
    size_t start; /* in the output */
    struct buffer text;
};

static bool visit_value(struct resp_session *s, struct key key, void *context)
{
    struct values_reply *values = context;
    struct read_result reading;
    const enum err err = string_read(s, key, &reading, &values->text);
    if (err != ERR_OK) s->reply.out->len = values->start;
    if (!succeeded(s, err)) return false;
    reply_value(s, &reading, &values->text);
    return reading.form == VALUE_INTEGER || reply_is_within_limit(s, values->start);
}

static bool visit_existence(struct resp_session *s, struct key key, void *context)
{
    struct read_result reading;
    REQUIRE(command_stat(&s->context, key, &reading) == ERR_OK);
    *(uint64_t *)context += reading.exists;
    return true;
}

void counter_mget(struct resp_session *s, const struct request *q)
{
    if (!check_key_names(s, q, 1, 1)) return;
    struct values_reply values = { .start = s->reply.out->len };
    reply_array(&s->reply, q->argc - 1);
    visit_all(s, q, visit_value, &values);
    buffer_release(&values.text);
}

void counter_exists(struct resp_session *s, const struct request *q)
{
    if (!check_key_names(s, q, 1, 1)) return;
    uint64_t count = 0;
    visit_all(s, q, visit_existence, &count);
    reply_integer(&s->reply, (int64_t)count);
}
