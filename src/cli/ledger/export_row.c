/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/export_row.h"

#include "cli/ask.h"
#include "cli/json_tree.h"
#include "cli/ledger/database.h"
#include "cli/ledger/stored_text.h"
#include "http/json.h"

#include <stdlib.h>

#define BASE64_SUFFIX "_base64"
#define MEMBER_NAME_BYTES_MAX 24
#define AMOUNT_BYTES_MAX 64
#define WORD_BYTES_MAX 64

/* These return a new reference, or NULL. */

static json_t *string_of(struct bytes text)
{
    struct buffer stored = { 0 };
    stored_text_encode(text, &stored);
    json_t *string = stored.failed ? NULL : json_stringn(stored.len > 0 ? (const char *)stored.ptr : "", stored.len);
    buffer_release(&stored);
    return string;
}

static json_t *convert_text(json_t *value)
{
    if (!json_is_string(value)) return NULL;
    const struct bytes text = bytes_of(json_string_value(value), json_string_length(value));
    return stored_text_is_unchanged(text) ? json_incref(value) : string_of(text);
}

/* The limit keeps a budget's name within the size of PostgreSQL's index entries. */
static json_t *convert_name(json_t *value)
{
    return json_string_length(value) <= NAME_BYTES_MAX ? convert_text(value) : NULL;
}

static json_t *convert_word(json_t *value)
{
    return json_string_length(value) <= WORD_BYTES_MAX ? convert_text(value) : NULL;
}

static json_t *convert_count(json_t *value)
{
    return json_is_integer(value) && json_integer_value(value) >= 0 ? json_incref(value) : NULL;
}

static json_t *convert_db(json_t *value)
{
    return json_integer_value(value) < DATABASES ? convert_count(value) : NULL;
}

static json_t *convert_time(json_t *value)
{
    return json_is_integer(value) ? json_string(database_time(json_integer_value(value)).text) : NULL;
}

static json_t *convert_amount(json_t *value)
{
    static const char digits[] = "0123456789";
    const char *text = json_string_value(value);
    if (!text || json_string_length(value) > AMOUNT_BYTES_MAX) return NULL;
    const char *whole = text + (*text == '-'), *end = whole + strspn(whole, digits);
    if (end == whole) return NULL;
    if (*end == '.' && strspn(end + 1, digits) > 0) end += 1 + strspn(end + 1, digits);
    return end == text + json_string_length(value) ? json_incref(value) : NULL;
}

static json_t *decode_member(const json_t *object, const char *member)
{
    uint8_t room[NAME_BYTES_MAX];
    struct bytes text;
    return ask_bytes(object, member, room, &text) ? string_of(text) : NULL;
}

static bool is_encoded(const char *key)
{
    const size_t len = strlen(key), suffix_len = strlen(BASE64_SUFFIX);
    return len > suffix_len && len - suffix_len < MEMBER_NAME_BYTES_MAX &&
           strcmp(key + len - suffix_len, BASE64_SUFFIX) == 0;
}

static bool copy_member(json_t *copy, const json_t *object, const char *key, json_t *value)
{
    if (is_encoded(key)) {
        char name[MEMBER_NAME_BYTES_MAX] = { 0 };
        memcpy(name, key, strlen(key) - strlen(BASE64_SUFFIX));
        return json_object_set_new(copy, name, decode_member(object, name)) == 0;
    }
    const bool is_plain = json_is_integer(value) || json_is_boolean(value);
    return json_object_set_new(copy, key, is_plain ? json_incref(value) : convert_text(value)) == 0;
}

static bool needs_conversion(json_t *object)
{
    for (void *at = json_object_iter(object); at; at = json_object_iter_next(object, at)) {
        const json_t *value = json_object_iter_value(at);
        if (is_encoded(json_object_iter_key(at)) || !json_is_string(value) ||
            !stored_text_is_unchanged(bytes_of(json_string_value(value), json_string_length(value))))
            return true;
    }
    return false;
}

static json_t *convert_object(json_t *object)
{
    if (!json_is_object(object)) return NULL;
    if (!needs_conversion(object)) return json_incref(object);
    json_t *copy = json_object();
    for (void *at = json_object_iter(object); copy && at; at = json_object_iter_next(object, at)) {
        if (copy_member(copy, object, json_object_iter_key(at), json_object_iter_value(at))) continue;
        json_decref(copy);
        copy = NULL;
    }
    return copy;
}

static json_t *convert_objects(json_t *array)
{
    json_t *copy = json_is_array(array) ? json_array() : NULL;
    for (size_t i = 0; copy && i < json_array_size(array); i++) {
        if (json_array_append_new(copy, convert_object(json_array_get(array, i))) == 0) continue;
        json_decref(copy);
        copy = NULL;
    }
    return copy;
}

json_t *export_row_read_text(const json_t *object, const char *member)
{
    json_t *value = json_object_get(object, member);
    if (value) return convert_name(value);
    char encoded[MEMBER_NAME_BYTES_MAX + sizeof BASE64_SUFFIX];
    snprintf(encoded, sizeof encoded, "%s" BASE64_SUFFIX, member);
    return json_object_get(object, encoded) ? decode_member(object, member) : json_null();
}

static const struct {
    const char *member;
    json_t *(*convert)(json_t *value);
    bool is_optional;
} conversions[EXPORT_COLUMNS_COUNT] = {
    { "budget", convert_name, false },      { "db", convert_db, false },         { "chain", convert_word, false },
    { "seq", convert_count, false },        { "at_ms", convert_time, false },    { "type", convert_word, false },
    { "id", convert_name, true },           { "amount", convert_amount, true },  { "meters", convert_objects, true },
    { "user_name", convert_name, true },    { "change", convert_amount, false }, { "balance", convert_amount, false },
    { "purchased", convert_amount, false }, { "detail", convert_object, true },  { "parent_chain", convert_word, true },
    { "parent_seq", convert_count, true },
};

static json_t *column_from_node(const json_t *source, enum export_column column)
{
    const char *member = conversions[column].member;
    json_t *value = json_object_get(source, member);
    if (value) return conversions[column].convert(value);
    value = conversions[column].convert == convert_name ? export_row_read_text(source, member) : json_null();
    return json_is_null(value) && !conversions[column].is_optional ? NULL : value;
}

static json_t *column_from_database(const char *text, enum export_column column)
{
    int64_t number;
    if (!text) return json_null();
    if (column == EXPORT_METERS || column == EXPORT_DETAIL) return json_tree_read(bytes_of_text(text));
    if (column != EXPORT_DB && column != EXPORT_SEQ && column != EXPORT_PARENT_SEQ) return json_string(text);
    return bytes_to_int64(bytes_of_text(text), &number) == ERR_OK ? json_integer(number) : NULL;
}

static json_t *build_row(const json_t *source, const char *const *columns)
{
    json_t *row = json_array();
    for (enum export_column i = 0; row && i < EXPORT_COLUMNS_COUNT; i++) {
        json_t *value = columns ? column_from_database(columns[i], i) : column_from_node(source, i);
        if (json_array_append_new(row, value) == 0) continue;
        json_decref(row);
        row = NULL;
    }
    return row;
}

json_t *export_row_from_node(const json_t *source)
{
    return build_row(source, NULL);
}

json_t *export_row_from_database(const char *const *columns)
{
    return build_row(NULL, columns);
}

static void write_scalar(const json_t *value, struct buffer *out)
{
    if (json_is_string(value)) {
        json_write_text(out, bytes_of(json_string_value(value), json_string_length(value)));
    } else if (json_is_integer(value)) {
        buffer_decimal(out, json_integer_value(value));
    } else if (json_is_null(value)) {
        buffer_text(out, "null");
    } else {
        char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY); /* no node sends anything else */
        buffer_text(out, text ? text : "");
        out->failed |= !text;
        free(text);
    }
}

static void write_object(const json_t *value, struct buffer *out)
{
    if (json_object_size(value) == 0) {
        write_scalar(value, out);
        return;
    }
    uint8_t separator = '{';
    for (void *at = json_object_iter((json_t *)value); at; at = json_object_iter_next((json_t *)value, at)) {
        buffer_u8(out, separator);
        json_write_text(out, bytes_of_text(json_object_iter_key(at)));
        buffer_u8(out, ':');
        write_scalar(json_object_iter_value(at), out);
        separator = ',';
    }
    buffer_u8(out, '}');
}

static void write_list(const json_t *list, void (*write_item)(const json_t *, struct buffer *), struct buffer *out)
{
    buffer_u8(out, '[');
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (i > 0) buffer_u8(out, ',');
        write_item(json_array_get(list, i), out);
    }
    buffer_u8(out, ']');
}

void export_row_write_column(const json_t *value, struct buffer *out)
{
    if (json_is_array(value))
        write_list(value, write_object, out);
    else
        write_object(value, out);
}

void export_row_write(const json_t *row, struct buffer *out)
{
    write_list(row, export_row_write_column, out);
}

const char *export_row_text(const json_t *row, enum export_column column)
{
    const char *text = json_string_value(json_array_get(row, column));
    return text ? text : "";
}

int64_t export_row_integer(const json_t *row, enum export_column column)
{
    return json_integer_value(json_array_get(row, column));
}

int64_t export_row_ms(const json_t *row)
{
    int64_t ms;
    return database_time_read(export_row_text(row, EXPORT_AT), &ms) ? ms : 0;
}

const char *export_row_detail(const json_t *row, const char *name)
{
    return ask_text(json_array_get(row, EXPORT_DETAIL), name);
}

bool export_row_has_detail(const json_t *row, const char *name, const char *value)
{
    const char *own = export_row_detail(row, name);
    return own && value ? strcmp(own, value) == 0 : own == value;
}

bool export_row_set_detail(json_t *row, const char *name, const char *value)
{
    json_t *detail = json_array_get(row, EXPORT_DETAIL);
    if (!value) return !json_object_get(detail, name) || json_object_del(detail, name) == 0;
    if (json_is_object(detail)) return json_object_set_new(detail, name, json_string(value)) == 0;
    return json_array_set_new(row, EXPORT_DETAIL, json_pack("{s:s}", name, value)) == 0;
}

bool export_row_note_checked(json_t *row, int64_t complete_ms)
{
    return complete_ms == 0 || strcmp(export_row_text(row, EXPORT_TYPE), "unlisted") != 0 ||
           strcmp(export_row_text(row, EXPORT_CHANGE), "0") == 0 || export_row_integer(row, EXPORT_SEQ) == 1 ||
           export_row_set_detail(row, "checked_at", database_time(complete_ms).text);
}
