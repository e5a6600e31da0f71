/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/key_shown.h"

#include "http/json.h"

#include <inttypes.h>

/* Like ask_bytes, but a value can be longer than a name. */
static bool read_value(const json_t *text, const char *base64, struct key_shown *key)
{
    if (json_is_string(text)) {
        key->value = bytes_of(json_string_value(text), json_string_length(text));
        return true;
    }
    uint8_t *decoded = base64 ? buffer_reserve(&key->value_room, strlen(base64) + 1) : NULL;
    key->value.ptr = decoded;
    return decoded && base64_read(bytes_of_text(base64), decoded, strlen(base64), &key->value.len) == ERR_OK;
}

bool key_shown_read(const json_t *object, struct key_shown *key)
{
    const json_t *value = json_object_get(object, "value");
    const char *base64 = ask_text(object, "value_base64");
    int64_t length;
    key->type = ask_text(object, "type");
    if (!ask_bytes(object, "name", key->name_room, &key->name)) return false;
    if (value || base64) return read_value(value, base64, key);
    if (ask_integer(object, "length", &length))
        buffer_printf(&key->value_room, "(%" PRId64 " %s%s)", length,
                      key->type && strcmp(key->type, "string") != 0 ? "member" : "byte",
                      output_plural((uint64_t)length));
    else if (key->type || json_is_false(json_object_get(object, "exists")))
        buffer_text(&key->value_room, ask_text_is(object, "type", "meter") ? "(see quipu usage)" : "-");
    key->value = buffer_view(&key->value_room);
    return !key->value_room.failed;
}

bool key_shown_read_integer(const json_t *object, const char *member, struct key_shown *key)
{
    int64_t value;
    if (!ask_integer(object, member, &value)) return false;
    buffer_decimal(&key->value_room, value);
    key->value = buffer_view(&key->value_room);
    return !key->value_room.failed && ask_bytes(object, "name", key->name_room, &key->name);
}

void key_shown_release(struct key_shown *key)
{
    buffer_release(&key->value_room);
}

void key_shown_add(const struct key_shown *key, struct sheet *sheet)
{
    const struct bytes cells[] = { key->name, key->value, bytes_of_text(key->type ? key->type : "") };
    REQUIRE(sheet_columns(sheet) <= sizeof cells / sizeof *cells);
    for (size_t i = 0; sheet->titles[i]; i++) sheet_cell(sheet, cells[i], COLOUR_NONE);
}
