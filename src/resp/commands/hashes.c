/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes. See also members.c, random_members.c and scan.c. */
#include "resp/commands/members.h"
#include "resp/members_reply.h"

/* Writing */

void hash_hincrby(struct resp_session *s, const struct request *q)
{
    int64_t delta, value = 0;
    if (!read_amount(s, q, request_arg(q, 3), &delta)) return;
    const enum err err = command_field_add(&s->context, request_key(q), request_arg(q, 2), delta, &value);
    if (err == ERR_NOT_INTEGER)
        reply_error(&s->reply, "ERR hash value is not an integer");
    else if (succeeded(s, err))
        reply_integer(&s->reply, value);
}

void hash_hincrbyfloat(struct resp_session *s, const struct request *q)
{
    decimal number;
    struct member_value field = { .name = request_arg(q, 2) };
    struct read_result hash;
    enum err err = decimal_parse(request_arg(q, 3), &number);
    if (err != ERR_OK && arg_is_infinite(request_arg(q, 3))) {
        reply_error(&s->reply, "ERR value is NaN or Infinity");
        return;
    }
    if (err != ERR_OK) {
        reply_decimal_refused(s, err);
        return;
    }
    const struct member_write write = { .kind = CHANGE_ADD, .number = &number };
    err = command_members_write(&s->context, request_key(q), KEY_HASH, &write, &field, 1, &hash);
    if (err == ERR_OK)
        reply_bulk_decimal(&s->reply, number);
    else if (err == ERR_NOT_NUMBER)
        reply_error(&s->reply, "ERR hash value is not a float");
    else
        reply_decimal_refused(s, err);
}

void hash_hsetnx(struct resp_session *s, const struct request *q)
{
    const struct member_write write = { .kind = CHANGE_SET, .conditions = IF_ABSENT };
    struct members_written written;
    if (members_write(s, q, &write, &written)) reply_integer(&s->reply, written.added);
}

void hash_hmset(struct resp_session *s, const struct request *q)
{
    const struct member_write write = { .kind = CHANGE_SET };
    struct members_written written;
    if (members_write(s, q, &write, &written)) reply_ok(&s->reply);
}

/* Reading */

void hash_hstrlen(struct resp_session *s, const struct request *q)
{
    struct member_value field = { .name = request_arg(q, 2) };
    struct buffer text = { 0 };
    struct decimal_text room;
    if (members_read(s, q, &field, 1, &text)) {
        const struct read_result reading = { .value = field.value, .exists = field.exists, .form = field.form };
        reply_integer(&s->reply, (int64_t)reading_bytes(&reading, &text, &room).len);
    }
    buffer_release(&text);
}

static void write_pair(struct reply *r, const struct member_value *field)
{
    reply_member_name(r, field);
    reply_member_value(r, field);
}

void hash_hgetall(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_HASH, reply_map, write_pair };
    reply_members(s, request_key(q), &format);
}

void hash_hkeys(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_HASH, reply_array, reply_member_name };
    reply_members(s, request_key(q), &format);
}

void hash_hvals(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_HASH, reply_array, reply_member_value };
    reply_members(s, request_key(q), &format);
}
