/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/json_items.h"

#include "cli/table/jsonl.h"
#include "cli/table/rows.h"

#include <ctype.h>
#include <jansson.h>

#define FENCE_BYTES_MAX 64
#define ARRAY_NAMES "events data items records rows results value usage counters keys budgets "

static void follow_byte(struct json_items *j, uint8_t byte)
{
    if (j->token == ITEMS_IN_STRING)
        j->token = byte == '\\' ? ITEMS_IN_ESCAPE : byte == '"' ? ITEMS_IN_STRUCTURE : ITEMS_IN_STRING;
    else if (j->token == ITEMS_IN_ESCAPE || byte == '"')
        j->token = ITEMS_IN_STRING;
    else if (byte == '{')
        j->depth++;
    else if (byte == '}')
        j->depth--;
}

/* The offset of the object's first array that may hold rows, or 0. The text may be only the object's start. */
static size_t find_array(struct bytes object)
{
    struct json_items scan = { 0 };
    struct bytes name = { 0 };
    for (size_t at = 0; at < object.len; follow_byte(&scan, object.ptr[at++])) {
        if (scan.token == ITEMS_IN_STRING && object.ptr[at] != '"') name.len++;
        if (scan.token != ITEMS_IN_STRUCTURE) continue;
        if (object.ptr[at] == '"' || object.ptr[at] == ',') name = bytes_of(object.ptr + at + 1, 0);
        if (object.ptr[at] != '[' || scan.depth != 1 || !text_is_listed(name, ARRAY_NAMES)) continue;
        const struct bytes rest = text_trim(bytes_after(object, at + 1));
        if (rest.len == 0 || rest.ptr[0] == '{' || rest.ptr[0] == ']') return at;
    }
    return 0;
}

/* Like find_array, but 0 for a row. The members before the array also show that of a row that is cut off. */
static size_t find_wrapped_array(struct table *t, struct bytes object)
{
    const size_t at = find_array(object);
    if (at == 0) return 0;
    struct buffer head = { 0 };
    buffer_bytes(&head, bytes_of(object.ptr, at));
    buffer_text(&head, "null}");
    const bool is_row = head.failed || jsonl_is_row(t, object) || jsonl_is_row(t, buffer_view(&head));
    buffer_release(&head);
    return is_row ? 0 : at;
}

bool json_items_detect(struct table *t, struct bytes line)
{
    const struct bytes text = text_trim(line);
    if (bytes_equal(text, bytes_of_text("[]"))) return true;
    t->line++; /* for a warning */
    const bool has_items =
        jsonl_detect(line) && (text.ptr[0] == '[' || text.len == 1 || find_wrapped_array(t, text) > 0);
    t->line--;
    return has_items;
}

static bool refuse_character(const struct json_items *j, struct table *t, uint8_t byte)
{
    t->line++;
    return table_reject(t, "the character", bytes_of(&byte, 1),
                        j->place == ITEMS_AFTER_OBJECT ? "is where a comma or ] belongs"
                                                       : "starts no JSON object, such as {\"name\":\"a\",\"value\":1}");
}

static bool read_in_fence(struct json_items *j, struct table *t, uint8_t byte)
{
    j->is_in_fence = byte != '\n' && byte != '\r' && j->object.len < FENCE_BYTES_MAX;
    if (j->is_in_fence) buffer_u8(&j->object, byte);
    if (j->object.failed) return table_lack_memory(t);
    if (j->is_in_fence || (isspace(byte) && rows_skips_fence(t, buffer_view(&j->object)))) return true;
    return refuse_character(j, t, j->object.ptr[0]);
}

static bool read_between_objects(struct json_items *j, struct table *t, uint8_t byte)
{
    if (j->is_in_fence) return read_in_fence(j, t, byte);
    if (isspace(byte)) return true;
    if (byte == '{' && j->place != ITEMS_AFTER_OBJECT) {
        if (j->place != ITEMS_OUTSIDE) j->place = ITEMS_AFTER_OBJECT;
        t->line++;
        j->depth = 1;
        buffer_clear(&j->object);
        buffer_u8(&j->object, byte);
    } else if (byte == '[' && j->place == ITEMS_OUTSIDE) {
        j->place = ITEMS_AFTER_BRACKET;
    } else if (byte == ',' && j->place == ITEMS_AFTER_OBJECT) {
        j->place = ITEMS_AFTER_COMMA;
    } else if (byte == ']' && j->place != ITEMS_OUTSIDE) {
        j->depth = j->wrapper.len > 0;
        t->line += j->depth > 0 && j->place == ITEMS_AFTER_BRACKET; /* an empty wrapper is an item for --skip */
        j->place = ITEMS_OUTSIDE;
        buffer_clear(&j->object);
        buffer_bytes(&j->object, buffer_view(&j->wrapper));
        buffer_text(&j->object, "null");
    } else if ((byte == '`' || byte == '~') && j->place == ITEMS_OUTSIDE) {
        buffer_clear(&j->object);
        return read_in_fence(j, t, byte);
    } else {
        return refuse_character(j, t, byte);
    }
    return true;
}

/* Reads the buffered text again, from the array at this offset. */
static bool open_wrapper(struct json_items *j, struct table *t, size_t at)
{
    struct buffer text = j->object;
    *j = (struct json_items){ .wrapper = j->wrapper };
    buffer_bytes(&j->wrapper, bytes_of(text.ptr, at));
    t->line--;
    const bool ok =
        j->wrapper.failed ? table_lack_memory(t) : json_items_feed(j, t, bytes_after(buffer_view(&text), at));
    buffer_release(&text);
    return ok;
}

/* j->object is the wrapper without its array. */
static bool close_wrapper(struct json_items *j, struct table *t)
{
    json_error_t error;
    json_t *root = json_loadb((const char *)j->object.ptr, j->object.len, JSON_DECODE_INT_AS_REAL, &error);
    if (!root) return table_fail(t, "invalid JSON around the array: %s", error.text);
    j->has_more = json_is_true(json_object_get(root, "has_more"));
    json_decref(root);
    buffer_clear(&j->wrapper);
    return find_array(buffer_view(&j->object)) == 0 ||
           table_fail(t, "the object has a second array that may hold rows; put each array in a file of its own");
}

static bool read_in_object(struct json_items *j, struct table *t, uint8_t byte)
{
    buffer_u8(&j->object, byte);
    if (j->object.failed) return table_lack_memory(t);
    follow_byte(j, byte);
    const bool is_too_long = j->object.len > TABLE_ROW_MIB_MAX << 20, is_outside = j->place == ITEMS_OUTSIDE;
    if (j->depth > 0 && !is_too_long) return true;
    const bool may_wrap = is_outside && j->wrapper.len == 0 && !j->has_bare_rows;
    const size_t at = may_wrap ? find_wrapped_array(t, buffer_view(&j->object)) : 0;
    if (at > 0) return open_wrapper(j, t, at);
    if (is_too_long) return table_fail(t, "the object is longer than %u MiB; write one per row", TABLE_ROW_MIB_MAX);
    if (is_outside && j->wrapper.len > 0) return close_wrapper(j, t);
    j->has_bare_rows |= j->wrapper.len == 0;
    return jsonl_read_line(t, buffer_view(&j->object));
}

bool json_items_feed(struct json_items *j, struct table *t, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++)
        if (!(j->depth > 0 ? read_in_object : read_between_objects)(j, t, text.ptr[i])) return false;
    return true;
}

bool json_items_finish(struct json_items *j, struct table *t)
{
    if (j->is_in_fence && !read_in_fence(j, t, '\n')) return false;
    if (j->has_more && t->options.must_be_whole)
        return table_fail(t, "has_more is true, so the file lacks later pages");
    if (j->has_more)
        table_warn(t, WARN_WRAPPER, "the member", bytes_of_text("has_more"), "is true, so the file lacks later pages");
    if (j->depth == 0 && j->place == ITEMS_OUTSIDE) return true;
    if (j->depth == 0) t->line++;
    return table_fail(t, "the file ends before %s is closed; it may be incomplete",
                      j->depth > 0 ? "this object" : "the array");
}

void json_items_release(struct json_items *j)
{
    buffer_release(&j->object);
    buffer_release(&j->wrapper);
}
