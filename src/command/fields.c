/* SPDX-License-Identifier: Apache-2.0 */
#include "command/fields.h"

static enum err check(const struct command_context *c, enum right right, struct key key,
                      const struct member_value *fields, uint32_t count)
{
    enum err err = command_check_key(c, right, key.name);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++)
        if (fields[i].name.len > NAME_BYTES_MAX) err = ERR_TOO_LONG;
    return err;
}

enum err command_fields_read(struct command_context *c, struct key key, struct member_value *fields, uint32_t count,
                             struct buffer *text, struct read_result *ret_hash)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = check(c, RIGHT_READ, key, fields, count);
    if (err != ERR_OK) return err;
    err = keyspace_fields_read(c->service->keyspace, &ref, fields, count, text, ret_hash);
    command_record_key_read(c, ret_hash);
    return err;
}

static enum err record_write(struct command_context *c, enum err err, const struct read_result *reading,
                             uint32_t increments)
{
    if (err != ERR_OK) command_audit_refusal(c, err);
    if (err == ERR_OK) stats_add(c->service->stats, STAT_increments, increments);
    if (result_reveals_key(err)) command_depend_on(c, reading->commit);
    return err;
}

enum err command_fields_write(struct command_context *c, struct key key, const struct field_write *write,
                              struct member_value *fields, uint32_t count, struct read_result *ret_hash)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = check(c, RIGHT_WRITE, key, fields, count);
    if (err != ERR_OK) return err;
    err = keyspace_fields_write(c->service->keyspace, &ref, write, fields, count, ret_hash);
    return record_write(c, err, ret_hash, write->kind == CHANGE_ADD ? count : 0);
}

enum err command_field_add(struct command_context *c, struct key key, struct bytes field, int64_t delta,
                           int64_t *ret_value)
{
    const struct key_ref ref = command_key_ref(c, key);
    struct read_result reading;
    enum err err = check(c, RIGHT_WRITE, key, &(struct member_value){ .name = field }, 1);
    if (err != ERR_OK) return err;
    err = keyspace_field_add(c->service->keyspace, &ref, field, delta, &reading);
    if (err == ERR_OK) *ret_value = reading.value;
    return record_write(c, err, &reading, 1);
}

enum err command_field_add_decimal(struct command_context *c, struct key key, const struct field_write *write,
                                   struct decimal_field *field, struct read_result *ret_hash)
{
    const struct key_ref ref = command_key_ref(c, key);
    const enum err err = check(c, RIGHT_WRITE, key, &(struct member_value){ .name = field->name }, 1);
    if (err != ERR_OK) return err;
    return record_write(c, keyspace_field_add_decimal(c->service->keyspace, &ref, write, field, ret_hash), ret_hash, 1);
}

bool command_would_grow_field(const struct command_context *c, struct key key, struct bytes field, size_t text_len)
{
    const struct key_ref ref = command_key_ref(c, key);
    struct member_value one = { .name = field };
    struct buffer text = { 0 };
    struct read_result hash;
    const bool is_read =
        check(c, RIGHT_READ, key, &one, 1) == ERR_OK &&
        keyspace_fields_read(c->service->keyspace, &ref, &one, 1, text_len > 0 ? &text : NULL, &hash) == ERR_OK;
    buffer_release(&text);
    return is_read && (!one.exists || text_len > (one.form == VALUE_TEXT ? one.text.len : 0));
}
