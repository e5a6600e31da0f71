/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes. HSCAN is in scan.c, and HRANDFIELD in random_members.c. */
#include "base/alloc.h"
#include "command/fields.h"
#include "resp/commands/values.h"
#include "resp/members_reply.h"

/* The arguments after the key: names, or with has_values pairs of name and value. NULL after an error reply. */
static struct member_value *fields_read(struct resp_session *s, const struct request *q, bool has_values,
                                        uint32_t *ret_count)
{
    const uint32_t step = has_values ? 2 : 1, count = (q->argc - 2) / step;
    if (q->argc % step != 0) {
        reply_errorf(&s->reply, "ERR wrong number of arguments for '%.*s' command", q->command->name_len,
                     q->command->name);
        return NULL;
    }
    struct member_value *fields = mem_alloc_zero(count, sizeof *fields);
    if (!fields) reply_refused(s, ERR_NOMEM);
    for (uint32_t i = 0; fields && i < count; i++) {
        fields[i].name = request_arg(q, 2 + i * step);
        if (has_values) member_value_set(&fields[i], request_arg(q, 3 + i * step));
    }
    *ret_count = count;
    return fields;
}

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
    struct decimal_field field = { .name = request_arg(q, 2) };
    struct read_result hash;
    enum err err = decimal_parse(request_arg(q, 3), &field.number);
    if (err != ERR_OK && arg_is_infinite(request_arg(q, 3))) {
        reply_error(&s->reply, "ERR value is NaN or Infinity");
        return;
    }
    if (err != ERR_OK) {
        reply_decimal_refused(s, err);
        return;
    }
    err = command_field_add_decimal(&s->context, request_key(q), &(struct field_write){ .kind = CHANGE_ADD }, &field,
                                    &hash);
    if (err == ERR_OK)
        reply_bulk_decimal(&s->reply, field.number);
    else if (err == ERR_NOT_NUMBER)
        reply_error(&s->reply, "ERR hash value is not a float");
    else
        reply_decimal_refused(s, err);
}

/* Counts the fields that were created or deleted. False after an error reply. */
static bool write_fields(struct resp_session *s, const struct request *q, struct field_write write, int64_t *ret_count)
{
    const bool is_set = write.kind == CHANGE_SET;
    uint32_t count;
    struct read_result hash;
    struct member_value *fields = fields_read(s, q, is_set, &count);
    if (!fields) return false;
    const enum err err = command_fields_write(&s->context, request_key(q), &write, fields, count, &hash);
    *ret_count = 0;
    for (uint32_t i = 0; i < count; i++) *ret_count += fields[i].exists != is_set;
    mem_free(fields);
    return succeeded(s, err);
}

static void write_and_count(struct resp_session *s, const struct request *q, struct field_write write)
{
    int64_t count;
    if (write_fields(s, q, write, &count)) reply_integer(&s->reply, count);
}

void hash_hset(struct resp_session *s, const struct request *q)
{
    write_and_count(s, q, (struct field_write){ .kind = CHANGE_SET });
}

void hash_hsetnx(struct resp_session *s, const struct request *q)
{
    write_and_count(s, q, (struct field_write){ .kind = CHANGE_SET, .conditions = IF_ABSENT });
}

void hash_hdel(struct resp_session *s, const struct request *q)
{
    write_and_count(s, q, (struct field_write){ .kind = CHANGE_DELETE });
}

void hash_hmset(struct resp_session *s, const struct request *q)
{
    int64_t count;
    if (write_fields(s, q, (struct field_write){ .kind = CHANGE_SET }, &count)) reply_ok(&s->reply);
}

/* Reading some fields */

/* The caller releases *text, unless that is NULL. */
static bool read_fields(struct resp_session *s, const struct request *q, struct member_value *fields, uint32_t count,
                        struct buffer *text)
{
    struct read_result hash;
    return succeeded(s, command_fields_read(&s->context, request_key(q), fields, count, text, &hash));
}

void hash_hget(struct resp_session *s, const struct request *q)
{
    struct member_value field = { .name = request_arg(q, 2) };
    struct buffer text = { 0 };
    if (read_fields(s, q, &field, 1, &text)) reply_member_value(&s->reply, &field);
    buffer_release(&text);
}

void hash_hexists(struct resp_session *s, const struct request *q)
{
    struct member_value field = { .name = request_arg(q, 2) };
    if (read_fields(s, q, &field, 1, NULL)) reply_integer(&s->reply, field.exists);
}

void hash_hstrlen(struct resp_session *s, const struct request *q)
{
    struct member_value field = { .name = request_arg(q, 2) };
    struct buffer text = { 0 };
    struct decimal_text room;
    if (read_fields(s, q, &field, 1, &text)) {
        const struct read_result reading = { .value = field.value, .exists = field.exists, .form = field.form };
        reply_integer(&s->reply, (int64_t)reading_bytes(&reading, &text, &room).len);
    }
    buffer_release(&text);
}

void hash_hmget(struct resp_session *s, const struct request *q)
{
    uint32_t count;
    struct buffer text = { 0 };
    struct member_value *fields = fields_read(s, q, false, &count);
    if (fields && read_fields(s, q, fields, count, &text)) {
        reply_array(&s->reply, count);
        for (uint32_t i = 0; i < count; i++) reply_member_value(&s->reply, &fields[i]);
    }
    buffer_release(&text);
    mem_free(fields);
}

void hash_hlen(struct resp_session *s, const struct request *q)
{
    struct read_result hash;
    if (succeeded(s, command_fields_read(&s->context, request_key(q), NULL, 0, NULL, &hash)))
        reply_integer(&s->reply, hash.exists ? hash.value : 0);
}

/* Reading all fields */

static void write_name(struct reply *r, const struct member_value *field)
{
    reply_bulk(r, field->name);
}

static void write_pair(struct reply *r, const struct member_value *field)
{
    write_name(r, field);
    reply_member_value(r, field);
}

void hash_hgetall(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_HASH, reply_map, write_pair };
    reply_members(s, request_key(q), &format);
}

void hash_hkeys(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_HASH, reply_array, write_name };
    reply_members(s, request_key(q), &format);
}

void hash_hvals(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_HASH, reply_array, reply_member_value };
    reply_members(s, request_key(q), &format);
}
