/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/json_rows.h"

#include "http/json.h"

#define BASE64_SUFFIX "_base64"

/* After the opening bracket. It consumes the closing one. */
static bool take_items(struct reader *r, struct buffer *store, struct buffer *rows)
{
    if (json_take(r, ']')) return true;
    do {
        const uint8_t *start = json_peek(r) ? r->ptr : NULL;
        if (!start || json_take_value(r, store, &(struct bytes){ 0 }) == JSON_VALUE_MALFORMED) return false;
        buffer_string(rows, bytes_of(start, (size_t)(r->ptr - start)));
    } while (json_take(r, ','));
    return json_take(r, ']');
}

/* Stops after the array's opening bracket. */
static bool find_array(struct reader *r, struct buffer *store, const char *member)
{
    struct bytes key;
    for (bool has_more = json_take(r, '{'); has_more; has_more = json_take(r, ',')) {
        if (json_take_key(r, store, &key) != JSON_VALUE_TEXT) return false;
        if (bytes_equal(key, bytes_of_text(member))) return json_take(r, '[');
        if (json_take_value(r, store, &key) == JSON_VALUE_MALFORMED) return false;
    }
    return false;
}

bool json_rows_split(struct bytes body, const char *member, struct buffer *rows, struct buffer *rest)
{
    struct reader r = reader_of(body);
    struct buffer store = { 0 };
    const bool has_array = find_array(&r, &store, member);
    buffer_bytes(rest, has_array ? bytes_of(body.ptr, body.len - reader_left(&r)) : body);
    const bool is_valid = !has_array || take_items(&r, &store, rows);
    if (has_array && is_valid) buffer_bytes(rest, bytes_of(r.ptr - 1, reader_left(&r) + 1));
    buffer_release(&store);
    return is_valid;
}

/* Nothing is longer after it is decoded. So with the room that json_row_read reserves, `decoded` never moves. */
static struct bytes keep(struct json_row *row, struct bytes text)
{
    if (text.len == 0 || text.ptr != row->store.ptr) return text;
    buffer_bytes(&row->decoded, text);
    return bytes_after(buffer_view(&row->decoded), row->decoded.len - text.len);
}

static bool add_field(struct json_row *row, struct bytes key, struct bytes value)
{
    const size_t stem = key.len - lesser(key.len, strlen(BASE64_SUFFIX));
    if (row->count == JSON_ROW_FIELDS_MAX) return false;
    if (stem > 0 && bytes_starts_with(bytes_after(key, stem), BASE64_SUFFIX)) {
        uint8_t *room = row->decoded.ptr + row->decoded.len;
        if (base64_read(value, room, value.len, &value.len) != ERR_OK) return false;
        value.ptr = room;
        key.len = stem;
        row->decoded.len += value.len;
    }
    row->fields[row->count].key = key;
    row->fields[row->count++].value = keep(row, value);
    return true;
}

bool json_row_read(struct json_row *row, struct bytes text)
{
    struct reader r = reader_of(text);
    row->count = 0;
    buffer_clear(&row->decoded);
    if (!json_take(&r, '{') || !buffer_reserve(&row->decoded, text.len)) return false;
    buffer_clear(&row->decoded);
    if (json_take(&r, '}')) return true;
    do {
        struct bytes key, value;
        if (json_take_key(&r, &row->store, &key) != JSON_VALUE_TEXT) return false;
        key = keep(row, key);
        const bool is_string = json_peek(&r) == '"';
        const enum json_value kind = json_take_value(&r, &row->store, &value);
        if (is_string ? kind != JSON_VALUE_TEXT || !add_field(row, key, value) : kind == JSON_VALUE_MALFORMED)
            return false;
    } while (json_take(&r, ','));
    return json_take(&r, '}') && !row->store.failed;
}

bool json_row_get(const struct json_row *row, const char *key, struct bytes *ret_value)
{
    const struct bytes wanted = bytes_of_text(key);
    for (uint32_t i = 0; i < row->count; i++) {
        if (!bytes_equal(row->fields[i].key, wanted)) continue;
        *ret_value = row->fields[i].value;
        return true;
    }
    return false;
}

void json_row_release(struct json_row *row)
{
    buffer_release(&row->store);
    buffer_release(&row->decoded);
}
