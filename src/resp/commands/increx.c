/* SPDX-License-Identifier: Apache-2.0 */
/* INCREX: a bounded increment and a TTL update in one step. */
#include "resp/commands/expiry.h"
#include "resp/commands/values.h"

struct increx {
    bool has_amount, saturates, only_new, has_id;
    struct bytes id;
    struct bytes lower, upper; /* ptr NULL: none */
    struct expiry expiry;
    struct change change;
};

/* Parses an integer; `label` names it in the error reply. */
static bool read_named(struct resp_session *s, struct bytes text, const char *label, int64_t *ret_value)
{
    if (bytes_to_int64(text, ret_value) == ERR_OK) return true;
    reply_errorf(&s->reply, "ERR %s is not an integer or out of range", label);
    return false;
}

static bool read_decimal_amount(struct resp_session *s, struct bytes text, struct change *change)
{
    decimal amount;
    const enum err err = decimal_parse(text, &amount);
    if (err == ERR_OK)
        change_set_decimal(change, amount);
    else if (arg_is_infinite(text))
        reply_error(&s->reply, "ERR BYFLOAT increment cannot be Infinity");
    else if (err == ERR_NOT_NUMBER)
        reply_error(&s->reply, "ERR Increment is not a valid float");
    else
        reply_decimal_refused(s, err);
    return err == ERR_OK;
}

/* A decimal bound beyond the range of values, including an infinite one, is the end of that range. */
static bool read_bound(struct resp_session *s, const struct increx *increx, struct bytes text, const char *label,
                       struct value *bound)
{
    if (!text.ptr) return true;
    if (!increx->change.is_decimal) return read_named(s, text, label, &bound->integer);
    decimal number;
    const enum err err = arg_is_infinite(text) ? ERR_RANGE : decimal_parse(text, &number);
    if (err == ERR_NOT_NUMBER) {
        reply_errorf(&s->reply, "ERR %s is not a valid float", label);
        return false;
    }
    *bound = err == ERR_OK ? value_of_decimal(number) : value_of_integer(text.ptr[0] == '-' ? INT64_MIN : INT64_MAX);
    return true;
}

static bool read_bounds(struct resp_session *s, struct increx *increx)
{
    struct value lower = value_of_integer(INT64_MIN), upper = value_of_integer(INT64_MAX);
    if (!read_bound(s, increx, increx->lower, "LBOUND", &lower) ||
        !read_bound(s, increx, increx->upper, "UBOUND", &upper))
        return false;
    increx->change.lower = lower.integer;
    increx->change.lower_fraction = lower.fraction;
    increx->change.upper = upper.integer;
    increx->change.upper_fraction = upper.fraction;
    if (decimal_make(lower.integer, lower.fraction) <= decimal_make(upper.integer, upper.fraction)) return true;
    reply_error(&s->reply, "ERR LBOUND can't be greater than UBOUND");
    return false;
}

/* Each option may appear once. False after an error reply. */
static bool option_read(struct resp_session *s, const struct request *q, struct increx *increx, uint32_t *index)
{
    const struct bytes word = request_arg(q, *index);
    const bool has_next = *index + 1 < q->argc;
    const struct bytes next = has_next ? request_arg(q, *index + 1) : bytes_of(NULL, 0);
    if (arg_is(word, "byfloat") && has_next && !increx->has_amount) {
        increx->has_amount = true;
        ++*index;
        return read_decimal_amount(s, next, &increx->change);
    }
    if (arg_is(word, "byint") && has_next && !increx->has_amount) {
        increx->has_amount = true;
        ++*index;
        return read_named(s, next, "Increment", &increx->change.amount);
    }
    if (arg_is(word, "lbound") && has_next && !increx->lower.ptr) {
        increx->lower = next;
        ++*index;
    } else if (arg_is(word, "ubound") && has_next && !increx->upper.ptr) {
        increx->upper = next;
        ++*index;
    } else if (arg_is(word, "id") && has_next && !increx->has_id) {
        increx->has_id = true;
        increx->id = next;
        ++*index;
    } else if (arg_is(word, "saturate") && !increx->saturates) {
        increx->saturates = true;
    } else if (arg_is(word, "force") && !increx->change.forces_id) {
        increx->change.forces_id = true;
    } else if (arg_is(word, "enx") && !increx->only_new && increx->expiry.option != EXPIRY_PERSIST) {
        increx->only_new = true;
    } else if (increx->expiry.option != EXPIRY_NONE || arg_is(word, "keepttl") ||
               (arg_is(word, "persist") && increx->only_new) || !expiry_take(&increx->expiry, q, index)) {
        reply_syntax_error(s);
        return false;
    }
    return true;
}

static bool increx_read(struct resp_session *s, const struct request *q, struct increx *increx)
{
    for (uint32_t i = 2; i < q->argc; i++) {
        if (!option_read(s, q, increx, &i)) return false;
    }
    struct change *change = &increx->change;
    if (!read_bounds(s, increx)) return false;
    if (increx->only_new && increx->expiry.option == EXPIRY_NONE) {
        reply_error(&s->reply, "ERR ENX flag requires an expiration");
        return false;
    }
    if (increx->has_id && (increx->saturates || !id_is_valid(increx->id))) {
        reply_error(&s->reply,
                    increx->saturates ? "ERR ID cannot be combined with SATURATE" : "ERR an id has 1 to 255 bytes");
        return false;
    }
    if (change->forces_id && !increx->has_id) {
        reply_error(&s->reply, "ERR FORCE requires an ID");
        return false;
    }
    change->saturate = increx->saturates;
    if (increx->only_new) change->ttl_conditions = IF_NO_TTL;
    return expiry_apply(s, q, &increx->expiry, change);
}

static void reply_result(struct reply *r, const struct change *change, const struct changed *changed)
{
    if (change->is_decimal) {
        struct decimal_text room;
        reply_double(r, decimal_format(changed->number, &room));
        reply_double(r, decimal_format(decimal_make(changed->applied, changed->applied_fraction), &room));
        return;
    }
    /* An expiry time in the past deletes the key with this increment, but the reply still shows its result. */
    const bool has_expired = !changed->after.exists && !changed->is_replay;
    reply_integer(r, has_expired ? changed->before.value + changed->applied : changed->after.value);
    reply_integer(r, changed->applied);
}

void counter_increx(struct resp_session *s, const struct request *q)
{
    struct increx increx = { .change = { .kind = CHANGE_ADD, .amount = 1, .lower = INT64_MIN, .upper = INT64_MAX } };
    if (!increx_read(s, q, &increx)) return;
    struct changed changed;
    const struct request_id id = increx.has_id ? request_id_of(increx.id) : (struct request_id){ 0 };
    enum err err = await_jobs(
        s, command_apply_once(&s->context, request_key(q), &increx.change, increx.has_id ? &id : NULL, &changed));
    if (err == ERR_RANGE) {
        reply_error(&s->reply, "ERR applied increment would overflow");
        return;
    }
    if (!succeeded(s, err)) return;
    if (!increx.change.is_decimal && changed.after.form != VALUE_INTEGER) { /* a replay after the value has changed */
        reply_refused(s, ERR_NOT_INTEGER);
        return;
    }
    reply_array(&s->reply, increx.has_id ? 3 : 2);
    reply_result(&s->reply, &increx.change, &changed);
    if (increx.has_id) reply_integer(&s->reply, changed.is_replay);
}
