/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/json_items.h"

#include "cli/transfer/cell.h"
#include "cli/transfer/jsonl.h"

#include <ctype.h>

bool json_items_detect(struct bytes line)
{
    const struct bytes text = text_trim(line);
    if (bytes_equal(text, bytes_of_text("[]"))) return true;
    return jsonl_detect(line) && (text.ptr[0] == '[' || text.len == 1);
}

static bool read_between_objects(struct json_items *j, struct input *in, uint8_t byte)
{
    if (isspace(byte)) return true;
    if (byte == '{' && j->place != ITEMS_AFTER_OBJECT) {
        if (j->place != ITEMS_OUTSIDE) j->place = ITEMS_AFTER_OBJECT;
        in->line++;
        j->depth = 1;
        buffer_clear(&j->object);
        buffer_u8(&j->object, byte);
    } else if (byte == '[' && j->place == ITEMS_OUTSIDE) {
        j->place = ITEMS_AFTER_BRACKET;
    } else if (byte == ',' && j->place == ITEMS_AFTER_OBJECT) {
        j->place = ITEMS_AFTER_COMMA;
    } else if (byte == ']' && j->place != ITEMS_OUTSIDE) {
        j->place = ITEMS_OUTSIDE;
    } else {
        in->line++;
        return input_reject(in, "the character", bytes_of(&byte, 1),
                            j->place == ITEMS_AFTER_OBJECT
                                ? "is where a comma or ] belongs"
                                : "starts no JSON object, such as {\"name\":\"a\",\"value\":1}");
    }
    return true;
}

static bool read_in_object(struct json_items *j, struct input *in, uint8_t byte)
{
    if (j->object.len == input_row_mib_max(in) << 20)
        return input_fail(in, "the object is longer than %u MiB; write one per row", input_row_mib_max(in));
    buffer_u8(&j->object, byte);
    if (j->object.failed) return input_fail(in, "%s", err_text(ERR_NOMEM));
    if (j->token == ITEMS_IN_STRING)
        j->token = byte == '\\' ? ITEMS_IN_ESCAPE : byte == '"' ? ITEMS_IN_STRUCTURE : ITEMS_IN_STRING;
    else if (j->token == ITEMS_IN_ESCAPE || byte == '"')
        j->token = ITEMS_IN_STRING;
    else if (byte == '{')
        j->depth++;
    else if (byte == '}')
        j->depth--;
    return j->depth > 0 || jsonl_read_line(in, buffer_view(&j->object));
}

bool json_items_feed(struct json_items *j, struct input *in, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++)
        if (!(j->depth > 0 ? read_in_object : read_between_objects)(j, in, text.ptr[i])) return false;
    return true;
}

bool json_items_finish(const struct json_items *j, struct input *in)
{
    if (j->depth == 0 && j->place == ITEMS_OUTSIDE) return true;
    if (j->depth == 0) in->line++;
    return input_fail(in, "the file ends before %s is closed; it may be incomplete",
                      j->depth > 0 ? "this object" : "the array");
}

void json_items_release(struct json_items *j)
{
    buffer_release(&j->object);
}
