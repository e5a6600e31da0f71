/* SPDX-License-Identifier: Apache-2.0 */
#include "http/key_json.h"

#include "command/hyperloglog.h"
#include "http/query.h"

#include <inttypes.h>

static void write_length(struct buffer *out, int64_t length)
{
    buffer_text(out, ",\"length\":");
    buffer_decimal(out, length);
}

static void write_value(struct buffer *out, struct bytes value)
{
    buffer_u8(out, ',');
    json_write_member(out, "value", value);
}

void key_write(struct buffer *out, struct bytes name, const struct read_result *reading, struct bytes value,
               size_t value_bytes_max)
{
    const enum data_type type = data_type_of_key(reading);
    json_write_name(out, name);
    buffer_printf(out, ",\"type\":\"%s\"", data_type_name(type));
    if (data_type_is_scalar(type) && value.len <= value_bytes_max) write_value(out, value);
    if (type == DATA_STRING) write_length(out, (int64_t)value.len);
    if (type == DATA_HYPERLOGLOG) buffer_printf(out, ",\"value\":\"%" PRId64 "\"", reading->value);
    if (data_type_has_members(type) && type != DATA_METER) write_length(out, reading->value);
    expiry_write(out, reading);
}

enum err key_read_whole(struct command_context *c, struct key key, struct read_result *ret_reading, struct buffer *text,
                        struct decimal_text *room, struct bytes *ret_value)
{
    enum err err = command_read(c, key, ret_reading, text);
    if (err != ERR_OK) return err;
    *ret_value = ret_reading->type == KEY_COUNTER ? reading_bytes(ret_reading, text, room) : bytes_of(NULL, 0);
    if (!ret_reading->exists || ret_reading->type != KEY_HYPERLOGLOG) return ERR_OK;
    err = command_hll_count(c, key, ret_reading);
    if (err == ERR_OK) ret_reading->type = KEY_HYPERLOGLOG; /* also if it has just become a string in Redis's format */
    return err;
}

size_t key_write_summary(struct command_context *c, struct buffer *out, struct bytes name,
                         const struct read_result *reading)
{
    struct buffer text = { 0 };
    struct decimal_text room;
    struct read_result now = *reading;
    struct bytes value = { 0 };
    enum err err = ERR_OK;
    if (reading->type == KEY_HYPERLOGLOG || reading->form != VALUE_INTEGER)
        err = key_read_whole(c, command_lock_key(c, name), &now, &text, &room, &value);
    else if (reading->type == KEY_COUNTER)
        value = reading_bytes(reading, &text, &room);
    if (err == ERR_OK && now.exists) {
        key_write(out, name, &now, value, LISTED_VALUE_BYTES_MAX);
    } else {
        json_write_name(out, name);
        buffer_printf(out, ",\"type\":\"%s\"", data_type_name(data_type_of_key(reading)));
    }
    buffer_release(&text);
    return reading->type == KEY_HYPERLOGLOG ? HLL_REGISTERS : value.len;
}

struct bytes score_bytes(double score, struct score_room *room)
{
    const struct value value = value_of_score(score, &room->text);
    return value_bytes(&value, &room->digits);
}

void member_write(struct buffer *out, struct bytes name, const struct bytes *value, size_t value_bytes_max)
{
    json_write_name(out, name);
    if (value && value->len <= value_bytes_max) write_value(out, *value);
    if (value && value->len > value_bytes_max) write_length(out, (int64_t)value->len);
}

void skipped_write(struct buffer *out, uint64_t count)
{
    if (count == 0) return;
    buffer_printf(out, ",\"skipped\":{\"count\":%" PRIu64 ",\"detail\":\"not integers; /v1/keys shows every type\"}",
                  count);
}

bool exchange_read_types(struct exchange *x, data_types *ret_types)
{
    struct name list;
    const struct query_value types = exchange_parameter(x, "types");
    *ret_types = 0;
    if (types.text.len == 0 && types.times <= 1) return true;
    if (types.times == 1 && exchange_decode(x, types.text, true, &list) &&
        data_types_parse(name_view(&list), ret_types))
        return true;
    return exchange_refuse(x, "types must be given once, as all or a comma-separated list of " DATA_TYPE_NAMES);
}
