/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/values.h"

void reply_score(struct reply *r, double score)
{
    struct score_text room;
    reply_double(r, score_format(score, &room));
}

void reply_member_name(struct reply *r, const struct member_value *member)
{
    reply_bulk(r, member->name);
}

void reply_member_value(struct reply *r, const struct member_value *member)
{
    if (!member->exists)
        reply_null(r);
    else if (member->form == VALUE_INTEGER)
        reply_bulk_integer(r, member->value);
    else
        reply_bulk(r, member->text);
}

bool reply_is_within_limit(struct resp_session *s, size_t start)
{
    if (s->reply.out->len - start <= READ_BYTES_MAX) return true;
    s->reply.out->len = start;
    reply_refused(s, ERR_READ_TOO_LONG);
    return false;
}

bool arg_is_infinite(struct bytes arg)
{
    if (arg.len > 0 && (arg.ptr[0] == '+' || arg.ptr[0] == '-')) arg = bytes_of(arg.ptr + 1, arg.len - 1);
    return arg_is(arg, "inf") || arg_is(arg, "infinity");
}

void reply_decimal_refused(struct resp_session *s, enum err err)
{
    if (err == ERR_RANGE)
        reply_error(&s->reply, "ERR value is out of range: the whole part of a decimal must fit in 64 bits");
    else
        reply_refused(s, err);
}

void reply_bulk_decimal(struct reply *r, decimal number)
{
    struct decimal_text room;
    reply_bulk(r, decimal_format(number, &room));
}
