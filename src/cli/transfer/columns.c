/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/columns.h"

#include "cli/transfer/cell.h"
#include "http/json.h"
#include "os/text.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

#define IMPORT_TTL_MS_MAX INT64_C(1000000000000000)
#define YEAR_1973_MS INT64_C(100000000000) /* as seconds, this is in the year 5138 */

bool input_fail(struct input *in, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(in->error, sizeof in->error, format, args);
    va_end(args);
    return false;
}

bool input_reject(struct input *in, const char *what, struct bytes text, const char *reason)
{
    char shown[INPUT_SHOWN_BYTES];
    text_show(text, shown, sizeof shown);
    return input_fail(in, "%s \"%s\" %s", what, shown, reason);
}

void input_warn(struct input *in, enum input_warning kind, const char *what, struct bytes text, const char *reason)
{
    char shown[INPUT_SHOWN_BYTES], message[INPUT_ERROR_BYTES];
    if (!in->warn || in->warned & 1U << kind) return;
    in->warned |= 1U << kind;
    text_show(text, shown, sizeof shown);
    snprintf(message, sizeof message, "%s \"%s\" %s", what, shown, reason);
    in->warn(in->context, in->line, message);
}

enum column column_find(struct bytes title)
{
    static const struct {
        char title[16];
        enum column column;
    } known[] = {
        { "name", COLUMN_NAME },
        { "value", COLUMN_VALUE },
        { "db", COLUMN_DB },
        { "field", COLUMN_FIELD },
        { "expiresatms", COLUMN_EXPIRES_AT_MS },
        { "valuestring", COLUMN_VALUE_STRING },
        { "namebase64", COLUMN_NAME_BASE64 },
        { "fieldbase64", COLUMN_FIELD_BASE64 },
        { "key", COLUMN_NAME },
        { "counter", COLUMN_NAME },
        { "count", COLUMN_VALUE },
        { "amount", COLUMN_VALUE },
        { "delta", COLUMN_VALUE },
        { "database", COLUMN_DB },
        { "type", COLUMN_TYPE },
        { "encoding", COLUMN_ENCODING },
        { "expiresat", COLUMN_EXPIRES_AT },
        { "expires", COLUMN_EXPIRES_AT },
        { "expiry", COLUMN_EXPIRES_AT },
        { "ttlms", COLUMN_TTL_MS },
        { "pttl", COLUMN_TTL_MS },
        { "ttls", COLUMN_TTL_SECONDS },
        { "ttlseconds", COLUMN_TTL_SECONDS },
        { "ttl", COLUMN_TTL_NO_UNIT },
    };
    char letters[sizeof known[0].title] = { 0 };
    for (size_t i = 0, len = 0; i < title.len && len < sizeof letters; i++)
        if (isalnum(title.ptr[i])) letters[len++] = (char)tolower(title.ptr[i]);
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        if (memcmp(letters, known[i].title, sizeof letters) == 0) return known[i].column;
    return COLUMN_IGNORED;
}

/* Names */

static bool has_valid_escapes(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '\\') continue;
        const uint8_t *next = text.ptr + ++i;
        const bool is_hex = i + 2 < text.len && next[0] == 'x' && isxdigit(next[1]) && isxdigit(next[2]);
        if (!is_hex && (i == text.len || next[0] != '\\')) return false;
    }
    return true;
}

/* Decodes *text, into `room` if necessary. */
static bool decode_name(struct input *in, const char *what, bool is_base64, uint8_t *room, struct bytes *text)
{
    static const char too_long[] = "is longer than 1024 bytes";
    size_t len = 0;
    if (text->len == 0) return true;
    if (!utf8_is_valid(*text)) {
        if (!in->is_list)
            return input_reject(in, what, *text, "is not UTF-8; name the encoding, as in --encoding windows-1252");
        input_warn(in, WARN_NOT_UTF8, what, *text, "is not UTF-8; its bytes are kept unless you pass --encoding");
    }
    if (in->format == FILE_CSV && text->ptr[0] == '\'' && cell_is_formula(*text))
        *text = bytes_of(text->ptr + 1, text->len - 1);
    if (is_base64) {
        const enum err err = base64_read(*text, room, NAME_BYTES_MAX, &len);
        if (err != ERR_OK) return input_reject(in, what, *text, err == ERR_TOO_LONG ? too_long : "is not base64");
        *text = bytes_of(room, len);
    } else if (in->format == FILE_TSV && memchr(text->ptr, '\\', text->len)) {
        if (!has_valid_escapes(*text))
            return input_reject(
                in, what, *text,
                "has a backslash that starts no escape (\\\\ or \\xHH); double it, or pass --format csv");
        if (!text_read_shown(*text, room, NAME_BYTES_MAX, &len)) return input_reject(in, what, *text, too_long);
        *text = bytes_of(room, len);
    }
    return text->len <= NAME_BYTES_MAX || input_reject(in, what, *text, too_long);
}

static bool read_names(struct input *in, const struct bytes *cells, uint8_t room[2][NAME_BYTES_MAX], struct row *row)
{
    const struct bytes encoding = cells[COLUMN_ENCODING];
    const bool codes_name = cells[COLUMN_NAME_BASE64].len > 0, codes_field = cells[COLUMN_FIELD_BASE64].len > 0;
    if (encoding.len > 0 && !bytes_equal_folded(encoding, "base64"))
        return input_reject(in, "the encoding", encoding, "is unknown; allowed: base64, or empty");
    if ((codes_name && cells[COLUMN_NAME].len > 0) || (codes_field && cells[COLUMN_FIELD].len > 0))
        return input_fail(in, "a name or field is given both as text and as base64; remove one");
    row->name = cells[codes_name ? COLUMN_NAME_BASE64 : COLUMN_NAME];
    row->field = cells[codes_field ? COLUMN_FIELD_BASE64 : COLUMN_FIELD];
    if (row->name.len == 0) return input_fail(in, "the name is missing");
    return decode_name(in, "the name", codes_name || encoding.len > 0, room[0], &row->name) &&
           decode_name(in, "the field", codes_field || encoding.len > 0, room[1], &row->field);
}

/* A table needs the type only for a hash field whose name is empty. */
static bool read_type(struct input *in, struct bytes type, struct row *row)
{
    const bool has_field = in->format == FILE_JSONL ? row->field.ptr != NULL : row->field.len > 0;
    row->is_field = type.len > 0 ? bytes_equal_folded(type, "hash") : has_field;
    if (row->is_field) return row->field.ptr || input_fail(in, "the type is hash, but the field is missing");
    if (type.len > 0 && !bytes_equal_folded(type, "counter") && !bytes_equal_folded(type, "string"))
        return input_reject(in, "the type", type, "is not counter or hash; to ignore the column, rename it");
    return row->field.len == 0 || input_reject(in, "the field", row->field, "needs the type hash");
}

/* Numbers */

static bool read_integer(struct input *in, const char *what, struct bytes text, int64_t *ret_value)
{
    const char *reason = cell_read_integer(text, ret_value);
    return !reason || input_reject(in, what, text, reason);
}

static bool read_value(struct input *in, const struct bytes *cells, struct row *row)
{
    const struct bytes value = cells[COLUMN_VALUE], copy = cells[COLUMN_VALUE_STRING];
    int64_t copied = 0;
    if (value.len == 0 && copy.len == 0) return input_reject(in, "the name", row->name, "has no value");
    if (!read_integer(in, "the value", value.len > 0 ? value : copy, &row->value)) return false;
    if (copy.len == 0) return true;
    if (!read_integer(in, "value_string", copy, &copied)) return false;
    return copied == row->value || input_reject(in, "value_string", copy, "differs from value; remove the wrong one");
}

static bool read_db(struct input *in, struct bytes text, struct row *row)
{
    int64_t db = 0;
    row->has_db = text.len > 0;
    if (row->has_db && (cell_read_integer(text, &db) || db < 0 || db >= DATABASES))
        return input_reject(in, "the database", text, "is invalid; allowed: 0 to 15");
    row->db = (uint32_t)db;
    return true;
}

static bool read_expiry(struct input *in, enum column column, struct bytes text, struct row *row)
{
    int64_t number = 0;
    const char *reason = (column == COLUMN_EXPIRES_AT ? cell_read_time : cell_read_integer)(text, &number);
    if (reason) return input_reject(in, "the expiry", text, reason);
    if (number == -1) return true; /* Redis's reply for a key without a TTL */
    if (row->expires_at_ms > 0 || row->ttl_ms > 0) return input_fail(in, "the row has two expiry columns; remove one");
    if (column == COLUMN_TTL_NO_UNIT)
        return input_reject(in, "the TTL", text, "has no unit; rename ttl to ttl_seconds or ttl_ms");
    if (column == COLUMN_EXPIRES_AT || column == COLUMN_EXPIRES_AT_MS) {
        row->expires_at_ms = number;
        return number >= YEAR_1973_MS ||
               input_reject(in, "the expiry", text, "is decades ago; check its unit, or leave it empty for no TTL");
    }
    const int64_t unit_ms = column == COLUMN_TTL_SECONDS ? 1000 : 1;
    if (number < 1 || number > IMPORT_TTL_MS_MAX / unit_ms)
        return input_reject(in, "the TTL", text, "is out of range; allowed: 1 to 10^15 ms, or empty for no TTL");
    row->ttl_ms = number * unit_ms;
    return true;
}

bool columns_emit(struct input *in, const struct bytes cells[COLUMNS_COUNT])
{
    uint8_t room[2][NAME_BYTES_MAX];
    struct row row = { .line = in->line, .is_item = in->has_items };
    if (!read_names(in, cells, room, &row) || !read_value(in, cells, &row)) return false;
    if (!read_type(in, cells[COLUMN_TYPE], &row) || !read_db(in, cells[COLUMN_DB], &row)) return false;
    for (enum column column = COLUMN_EXPIRES_AT; column < COLUMNS_COUNT; column++)
        if (cells[column].len > 0 && !read_expiry(in, column, cells[column], &row)) return false;
    if (in->rows++ > 1 && row.value == in->sum && bytes_equal_folded(row.name, "total"))
        input_warn(in, WARN_TOTAL, "the row", row.name, "is the sum of the rows above, but is read as a counter");
    in->sum += row.value;
    return in->consume(in->context, &row);
}
