/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/jsonl.h"

#include "cli/transfer/cell.h"
#include "http/json.h"

#define EXACT_DOUBLE_MAX 9007199254740991.0
#define NOT_EXACT "must be a string or an exact integer"
#define ONE_PER_LINE "write one object per line, or an array of objects"

bool jsonl_detect(struct bytes line)
{
    line = text_trim(line);
    if (line.len == 0 || (line.ptr[0] != '{' && line.ptr[0] != '[')) return false;
    const uint8_t *tab = memrchr(line.ptr, '\t', line.len);
    if (tab && cell_is_numeric(bytes_of(tab + 1, (size_t)(line.ptr + line.len - tab - 1)))) return false;
    const struct bytes rest = text_trim(bytes_of(line.ptr + 1, line.len - 1));
    return rest.len == 0 || rest.ptr[0] == (line.ptr[0] == '{' ? '"' : '{');
}

bool jsonl_is_comment(struct bytes line)
{
    return bytes_starts_with(line, "#") || bytes_starts_with(line, "//");
}

/* Rewrites a number such as 1.0 or 1e3 as an integer. False if it has a fraction, or may have been rounded. */
static bool rewrite_as_integer(struct bytes *number, char room[INT128_TEXT_BYTES])
{
    int64_t integer;
    if (bytes_to_int64(*number, &integer) != ERR_INVALID) return true;
    json_t *parsed = json_loadb((const char *)number->ptr, number->len, JSON_DECODE_ANY, NULL);
    const double real = json_number_value(parsed);
    const bool is_exact =
        parsed && real >= -EXACT_DOUBLE_MAX && real <= EXACT_DOUBLE_MAX && real == (double)(int64_t)real;
    json_decref(parsed);
    if (is_exact) *number = bytes_of_text(int128_text((int64_t)real, room));
    return is_exact;
}

static bool read_key(struct input *in, struct row_cells object)
{
    struct bytes cells[COLUMNS_COUNT] = { 0 }, titles[COLUMNS_COUNT] = { 0 };
    char digits[COLUMNS_COUNT][INT128_TEXT_BYTES];
    for (size_t i = 0; i < object.count; i++) {
        struct row_cell member = object.items[i];
        const enum column column = column_find(in, member.title);
        if (member.kind == CELL_NULL && !bytes_equal(titles[column], member.title)) continue;
        titles[column] = member.title;
        if (column == COLUMN_IGNORED)
            input_warn(in, WARN_COLUMN, "the member", member.title, "is ignored, like all unknown members");
        else if (cells[column].ptr)
            return input_reject(in, "the member", member.title, "means the same as an earlier one; remove one");
        else if (member.kind == CELL_OTHER)
            return input_reject(in, "the member", member.title, NOT_EXACT);
        else if (member.kind == CELL_NUMBER && !in->reads_all_types &&
                 !rewrite_as_integer(&member.text, digits[column]))
            return input_reject(in, "the member", member.title,
                                column == COLUMN_VALUE ? NOT_EXACT "; " INPUT_TYPES_HINT : NOT_EXACT);
        else
            cells[column] = member.text;
    }
    return columns_emit(in, cells);
}

/* Says why the line is not a JSON object. Returns false. */
static bool refuse_line(struct input *in, struct bytes line)
{
    json_error_t error;
    if (!utf8_is_valid(line))
        return input_fail(in, "the %s is not UTF-8; name the encoding with --encoding", row_unit(in->has_items));
    json_t *root = json_loadb((const char *)line.ptr, line.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    const bool is_json = root != NULL;
    json_decref(root);
    if (is_json) return input_fail(in, "the line is not a JSON object; " ONE_PER_LINE);
    if (in->has_items) return input_fail(in, "invalid JSON: %s", error.text);
    const bool is_truncated = json_error_code(&error) == json_error_premature_end_of_input;
    return input_fail(in, "invalid JSON at column %d: %s%s", error.column, error.text,
                      is_truncated ? "; " ONE_PER_LINE : "");
}

static bool read_object(struct input *in, struct bytes line)
{
    struct row_cells object;
    const enum err err = json_cells_read(&in->json, line, &object);
    if (err == ERR_OK) return in->events ? in->events->read_object(in, object) : read_key(in, object);
    if (err == ERR_INVALID) return refuse_line(in, line);
    return input_fail(in, "%s", err == ERR_TOO_LONG ? "the object is nested too deeply" : err_text(err));
}

bool jsonl_is_row(struct input *in, struct bytes json)
{
    struct row_cells object;
    if (json_cells_read(&in->json, json, &object) != ERR_OK) return false;
    if (in->events) return in->events->is_event(in, json, object);
    for (size_t i = 0; i < object.count; i++) {
        const enum column column = column_find(in, object.items[i].title);
        if (column == COLUMN_NAME || column == COLUMN_NAME_BASE64) return true;
    }
    return false;
}

bool jsonl_read_line(struct input *in, struct bytes line)
{
    if (text_trim(line).len == 0 || jsonl_is_comment(line)) return true;
    if (in->events) return read_object(in, line) || input_skip_row(in);
    if (in->line > in->skip) return read_object(in, line);
    const struct input_checkpoint before = input_begin_skipped(in);
    return input_end_skipped(in, before, read_object(in, line));
}
