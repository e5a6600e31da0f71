/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/columns.h"

#include "cli/transfer/cell.h"
#include "command/bucket_text.h"
#include "config/spelling.h"
#include "http/json.h"
#include "os/text.h"

#include <ctype.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>

#define FORMATS "jsonl, csv, tsv" /* in the order of enum file_format */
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

__attribute__((format(printf, 4, 0))) static void describe(char message[INPUT_ERROR_BYTES], const char *what,
                                                           struct bytes text, const char *format, va_list args)
{
    char shown[INPUT_SHOWN_BYTES];
    text_show(text, shown, sizeof shown);
    snprintf(message, INPUT_ERROR_BYTES, "%s \"%s\" ", what, shown);
    vsnprintf(message + strlen(message), INPUT_ERROR_BYTES - strlen(message), format, args);
}

bool input_reject(struct input *in, const char *what, struct bytes text, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    describe(in->error, what, text, format, args);
    va_end(args);
    return false;
}

void input_warn(struct input *in, enum input_warning kind, const char *what, struct bytes text, const char *format, ...)
{
    char message[INPUT_ERROR_BYTES];
    va_list args;
    if (!in->warn || in->warned & 1U << kind) return;
    in->warned |= 1U << kind;
    va_start(args, format);
    describe(message, what, text, format, args);
    va_end(args);
    in->warn(in->context, in->line, message);
}

bool input_skip_row(struct input *in)
{
    if (!in->events || !in->error[0]) return false;
    const bool continues = in->events->refuse(in);
    in->error[0] = '\0';
    return continues;
}

struct input_checkpoint input_begin_skipped(struct input *in)
{
    const struct input_checkpoint before = { in->warned, in->rows, in->sum };
    in->warned = UINT_MAX;
    return before;
}

bool input_end_skipped(struct input *in, struct input_checkpoint before, bool is_read)
{
    if (!is_read) in->error[0] = '\0';
    in->warned = before.warned;
    in->rows = before.rows;
    in->sum = before.sum;
    return true;
}

bool input_skips_fence(struct input *in, struct bytes line)
{
    if (line.len < 3 || (line.ptr[0] != '`' && line.ptr[0] != '~')) return false;
    line = text_trim(line);
    size_t at = 0;
    while (at < line.len && line.ptr[at] == line.ptr[0]) at++;
    if (at < 3) return false;
    while (at < line.len && isalpha(line.ptr[at])) at++; /* the language, as in ```csv */
    /* A spreadsheet adds empty cells. In a file of keys, an empty cell may be a string. */
    while (in->events && at < line.len && memchr(",;|\t", line.ptr[at], 4)) at++;
    if (at < line.len) return false;
    if (in->line > in->skip) input_warn(in, WARN_FENCE, "the line", line, "is a Markdown code fence, and is ignored");
    return true;
}

/* Titles */

static const column_titles key_titles[COLUMNS_COUNT] = {
    [COLUMN_NAME] = { "name", "key", "counter" },
    [COLUMN_NAME_BASE64] = { "namebase64" },
    [COLUMN_VALUE] = { "value", "count", "amount", "delta" },
    [COLUMN_VALUE_STRING] = { "valuestring" },
    [COLUMN_DB] = { "db", "database" },
    [COLUMN_TYPE] = { "type" },
    [COLUMN_FIELD] = { "field" },
    [COLUMN_FIELD_BASE64] = { "fieldbase64" },
    [COLUMN_ENCODING] = { "encoding" },
    [COLUMN_EXPIRES_AT] = { "expiresat", "expires", "expiry" },
    [COLUMN_EXPIRES_AT_MS] = { "expiresatms" },
    [COLUMN_TTL_MS] = { "ttlms", "pttl" },
    [COLUMN_TTL_SECONDS] = { "ttls", "ttlseconds" },
    [COLUMN_TTL_NO_UNIT] = { "ttl" },
};

/* Known only with --types. */
static const column_titles typed_titles[COLUMNS_COUNT] = {
    [COLUMN_VALUE] = { "score" },
    [COLUMN_FIELD] = { "member" },
    [COLUMN_TEXT] = { "text" },
    [COLUMN_TEXT_BASE64] = { "textbase64" },
};

size_t column_titles_find(const column_titles *columns, size_t count, struct bytes title)
{
    char letters[sizeof **columns] = { 0 };
    for (size_t i = 0, len = 0; i < title.len && len < sizeof letters; i++)
        if (isalnum(title.ptr[i])) letters[len++] = (char)tolower(title.ptr[i]);
    for (size_t column = 0; column < count; column++)
        for (size_t i = 0; columns[column][i][0]; i++)
            if (memcmp(letters, columns[column][i], sizeof letters) == 0) return column;
    return count;
}

enum column column_find(const struct input *in, struct bytes title)
{
    size_t column = column_titles_find(key_titles, COLUMNS_COUNT, title);
    if (column == COLUMNS_COUNT && in->reads_all_types) column = column_titles_find(typed_titles, COLUMNS_COUNT, title);
    return column < COLUMNS_COUNT ? (enum column)column : COLUMN_IGNORED;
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

/* Decodes *text, into `room` if necessary. That has space for `max` bytes, or for as many as *text. */
static bool decode(struct input *in, const char *what, bool is_base64, uint8_t *room, size_t max, struct bytes *text)
{
    const char *too_long = max == NAME_BYTES_MAX ? "is longer than 1024 bytes" : "is longer than 512 KiB";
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
        const enum err err = base64_read(*text, room, max, &len);
        if (err != ERR_OK) return input_reject(in, what, *text, "%s", err == ERR_TOO_LONG ? too_long : "is not base64");
        *text = bytes_of(room, len);
    } else if (in->format == FILE_TSV && memchr(text->ptr, '\\', text->len)) {
        if (!has_valid_escapes(*text))
            return input_reject(
                in, what, *text,
                "has a backslash that starts no escape (\\\\ or \\xHH); double it, or pass --format csv");
        if (!text_read_shown(*text, room, max, &len)) return input_reject(in, what, *text, "%s", too_long);
        *text = bytes_of(room, len);
    }
    return text->len <= max || input_reject(in, what, *text, "%s", too_long);
}

bool input_decode_name(struct input *in, const char *what, uint8_t room[NAME_BYTES_MAX], struct bytes *text)
{
    return decode(in, what, false, room, NAME_BYTES_MAX, text);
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
    return decode(in, "the name", codes_name || encoding.len > 0, room[0], NAME_BYTES_MAX, &row->name) &&
           decode(in, "the field", codes_field || encoding.len > 0, room[1], NAME_BYTES_MAX, &row->field);
}

/* A table needs the type hash only for a field whose name is empty. Release 0.3.0 took string to mean counter. */
static bool read_type(struct input *in, struct bytes type, struct row *row)
{
    const bool has_field = in->format == FILE_JSONL ? row->field.ptr != NULL : row->field.len > 0;
    row->type = has_field ? DATA_HASH : in->reads_all_types ? DATA_DECIMAL : DATA_COUNTER;
    if (type.len > 0 && !data_type_parse(type, &row->type))
        return input_reject(in, "the type", type,
                            in->reads_all_types ? "is not one of " DATA_TYPE_NAMES "; to ignore the column, rename it"
                                                : "is not counter or hash; to ignore the column, rename it");
    if (!in->reads_all_types && row->type == DATA_STRING) row->type = DATA_COUNTER;
    if (!in->reads_all_types && row->type != DATA_COUNTER && row->type != DATA_HASH)
        return input_reject(in, "the type", type, "is not counter or hash; pass --types all to import it");
    struct bucket bucket;
    if (row->type == DATA_METER && row->field.ptr && !bucket_text_parse(row->field, &bucket) && !row_has_ids(row))
        return input_reject(in, "the field", row->field,
                            "is not a bucket and its start, such as hour:2030-01-31T12:00:00Z");
    if (data_type_has_members(row->type))
        return row->field.ptr || input_fail(in, "the type is %s, but the field is missing", data_type_name(row->type));
    return row->field.len == 0 || input_reject(in, "the field", row->field, "needs the type hash");
}

/* Values */

struct value_room {
    struct cell_number number;
    struct buffer text;
};

static bool read_number(struct input *in, const char *what, struct bytes text, struct cell_number *room,
                        struct row *row)
{
    struct bytes number;
    const char *reason;
    if (!in->reads_all_types || row->type == DATA_COUNTER) {
        reason = cell_read_integer(text, &row->value);
        const bool needs_types = reason && !in->reads_all_types && !cell_read_decimal(text, false, room, &number);
        return !reason || input_reject(in, what, text, "%s%s", reason, needs_types ? ", or pass --types all" : "");
    }
    reason = (row->type == DATA_ZSET ? cell_read_score : cell_read_decimal)(text, in->has_semicolons, room, &number);
    if (!reason) row_set_value(row, number);
    if (reason && !cell_is_numeric(text) && (row->type == DATA_DECIMAL || row->type == DATA_HASH))
        reason = "is not a number; other values belong in the column text";
    return !reason || input_reject(in, what, text, "%s", reason);
}

static const char *missing_value_reason(const struct input *in, const struct row *row)
{
    if (!in->reads_all_types) return "has no value; " INPUT_TYPES_HINT;
    return row->type == DATA_STRING ? "has no value; a string, also an empty one, belongs in the column text"
                                    : "has no value";
}

static bool read_numbers(struct input *in, const struct bytes *cells, struct value_room *room, struct row *row)
{
    const struct bytes value = cells[COLUMN_VALUE], copy = cells[COLUMN_VALUE_STRING];
    struct row copied = *row;
    struct cell_number copy_room;
    if (value.len == 0 && copy.len == 0)
        return input_reject(in, "the name", row->name, "%s", missing_value_reason(in, row));
    if (!read_number(in, "the value", value.len > 0 ? value : copy, &room->number, row)) return false;
    if (copy.len == 0) return true;
    if (!read_number(in, "value_string", copy, &copy_room, &copied)) return false;
    return (copied.value == row->value && bytes_equal(copied.text, row->text)) ||
           input_reject(in, "value_string", copy, "differs from value; remove the wrong one");
}

/* The column that has the row's value as text; COLUMN_IGNORED if it is to be a number. */
static enum column text_column(const struct input *in, const struct bytes *cells, const struct row *row)
{
    if (cells[COLUMN_TEXT_BASE64].len > 0) return COLUMN_TEXT_BASE64;
    if (cells[COLUMN_TEXT].len > 0) return COLUMN_TEXT;
    if (cells[COLUMN_VALUE].len > 0) return row->type == DATA_STRING ? COLUMN_VALUE : COLUMN_IGNORED;
    const bool may_be_empty = row->type == DATA_STRING || row->type == DATA_HASH || in->format == FILE_JSONL;
    if (may_be_empty && cells[COLUMN_TEXT].ptr && cells[COLUMN_VALUE_STRING].len == 0) return COLUMN_TEXT;
    /* Only JSON distinguishes empty from missing. In a table, the text column may have been deleted. */
    const bool has_empty_value = in->format == FILE_JSONL && cells[COLUMN_VALUE].ptr;
    return row->type == DATA_STRING && has_empty_value ? COLUMN_VALUE : COLUMN_IGNORED;
}

static bool read_text(struct input *in, const struct bytes *cells, enum column column, struct buffer *room,
                      struct row *row)
{
    struct bytes text = cells[column];
    const bool is_base64 = column == COLUMN_TEXT_BASE64 || cells[COLUMN_ENCODING].len > 0;
    if ((cells[COLUMN_VALUE].len > 0) + (cells[COLUMN_TEXT].len > 0) + (cells[COLUMN_TEXT_BASE64].len > 0) > 1)
        return input_fail(in, "the row has more than one of value, text and text_base64; remove the others");
    if (cells[COLUMN_TYPE].len > 0 && row->type != DATA_STRING && row->type != DATA_HASH &&
        row->type != DATA_HYPERLOGLOG && !row_has_ids(row))
        return input_reject(in, "the type", cells[COLUMN_TYPE], "needs a number in the column value, not text");
    uint8_t *decoded = buffer_reserve(room, text.len + 1);
    if (!decoded) return input_fail(in, "%s", err_text(ERR_NOMEM));
    if (!decode(in, "the text", is_base64, decoded, TEXT_BYTES_MAX, &text)) return false;
    row_set_value(row, text);
    return true;
}

static bool read_value(struct input *in, const struct bytes *cells, struct value_room *room, struct row *row)
{
    const enum column column = text_column(in, cells, row);
    if (row->type == DATA_SET && column == COLUMN_IGNORED)
        return cells[COLUMN_VALUE].len == 0 ||
               input_reject(in, "the value", cells[COLUMN_VALUE],
                            "is not allowed; a set has only members, in the column field");
    if (!(column == COLUMN_IGNORED ? read_numbers(in, cells, room, row)
                                   : read_text(in, cells, column, &room->text, row)))
        return false;
    if (data_type_is_scalar(row->type))
        row->type = row->has_text ? data_type_of_form(value_of_bytes(row->text).form) : DATA_COUNTER;
    struct id_import ids;
    if (row_has_ids(row) && !ids_text_parse(row->text, &ids))
        return input_reject(in, "the field", row->field, "needs as its text " IDS_ALLOWED);
    if (row->type == DATA_HYPERLOGLOG && hll_parse(row->text, NULL) != ERR_OK)
        return input_reject(in, "the name", row->name,
                            "has no valid HyperLogLog; its text is the string that Redis stores");
    return true;
}

/* Other columns */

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
    if (reason) return input_reject(in, "the expiry", text, "%s", reason);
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

static bool is_unnamed_sum(const struct input *in, const struct bytes *cells)
{
    decimal amount;
    return cells[COLUMN_NAME].len == 0 && cells[COLUMN_NAME_BASE64].len == 0 && cells[COLUMN_VALUE].len > 0 &&
           in->rows > 1 && decimal_parse(cells[COLUMN_VALUE], &amount) == ERR_OK && amount == in->sum;
}

static bool emit(struct input *in, const struct bytes *cells, struct value_room *value)
{
    uint8_t names[2][NAME_BYTES_MAX];
    struct row row = { .line = in->line, .is_item = in->has_items };
    if (is_unnamed_sum(in, cells)) return input_fail(in, INPUT_UNNAMED_SUM);
    if (!read_names(in, cells, names, &row) || !read_type(in, cells[COLUMN_TYPE], &row)) return false;
    if (!read_value(in, cells, value, &row) || !read_db(in, cells[COLUMN_DB], &row)) return false;
    for (enum column column = COLUMN_EXPIRES_AT; column < COLUMNS_COUNT; column++)
        if (cells[column].len > 0 && !read_expiry(in, column, cells[column], &row)) return false;
    decimal amount = decimal_make(row.value, 0);
    const bool is_amount = row.has_text ? decimal_parse(row.text, &amount) == ERR_OK : row.type != DATA_SET;
    if (in->rows++ > 1 && is_amount && amount == in->sum && cell_total_label(row.name) != TOTAL_NONE)
        input_warn(in, WARN_TOTAL, "the row", row.name, "is the sum of the rows above, but is read as a counter");
    if (__builtin_add_overflow(in->sum, amount, &in->sum)) in->sum = DECIMAL_MAX;
    return in->consume(in->context, &row);
}

bool columns_emit(struct input *in, const struct bytes cells[COLUMNS_COUNT])
{
    struct value_room value = { 0 };
    const bool ok = emit(in, cells, &value);
    buffer_release(&value.text);
    return ok;
}

bool input_read_layout(const struct option_flags *flags, const struct output *out, struct input *in)
{
    const int index = flags->format ? spelling_find(bytes_of_text(flags->format), FORMATS) : 0;
    int64_t skip = 0;
    if (index < 0) return output_refuse(out, "--format", flags->format, FORMATS);
    if (flags->skip && (bytes_to_int64(bytes_of_text(flags->skip), &skip) != ERR_OK || skip < 0))
        return output_refuse(out, "--skip", flags->skip, "a number of lines");
    if (flags->format) in->format = (enum file_format)(FILE_JSONL + index);
    in->skip = (uint64_t)skip;
    return true;
}
