/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/jsonl.h"

#include "cli/transfer/cell.h"
#include "http/json.h"

#define EXACT_DOUBLE_MAX 9007199254740991.0
#define NOT_EXACT "must be a string or an exact integer"
#define ONE_PER_LINE "write one object per line, or an array of objects"

struct members {
    struct bytes cells[COLUMNS_COUNT];
    char digits[COLUMNS_COUNT][INT128_TEXT_BYTES];
};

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

static bool add_member(struct input *in, struct members *m, const struct json_field *member)
{
    const enum column column = column_find(in, member->key);
    if (column == COLUMN_IGNORED)
        input_warn(in, WARN_COLUMN, "the member", member->key, "is ignored, like all unknown members");
    else if (m->cells[column].ptr)
        return input_reject(in, "the member", member->key, "means the same as an earlier one; remove one");
    else if (member->kind == JSON_KIND_TEXT)
        m->cells[column] = member->text;
    else if (member->kind == JSON_KIND_INTEGER)
        m->cells[column] = bytes_of_text(int128_text(member->integer, m->digits[column]));
    else
        return input_reject(in, "the member", member->key,
                            column == COLUMN_VALUE && member->kind == JSON_KIND_REAL ? NOT_EXACT "; " INPUT_TYPES_HINT
                                                                                     : NOT_EXACT);
    return true;
}

static struct json_field member_of(const char *key, const json_t *value)
{
    struct json_field member = { .key = bytes_of_text(key), .kind = JSON_KIND_INTEGER };
    const double real = json_real_value(value);
    if (json_is_integer(value)) {
        member.integer = json_integer_value(value);
    } else if (json_is_real(value) && real >= -EXACT_DOUBLE_MAX && real <= EXACT_DOUBLE_MAX &&
               real == (double)(int64_t)real) {
        member.integer = (int64_t)real;
    } else {
        member.kind = json_is_string(value) ? JSON_KIND_TEXT : json_is_real(value) ? JSON_KIND_REAL : JSON_KIND_OTHER;
        member.text = bytes_of(json_string_value(value), json_string_length(value));
    }
    return member;
}

static bool read_tree(struct input *in, struct members *m, json_t *root)
{
    for (void *at = json_object_iter(root); at; at = json_object_iter_next(root, at)) {
        const json_t *value = json_object_iter_value(at);
        const struct json_field member = member_of(json_object_iter_key(at), value);
        if (!json_is_null(value) && !add_member(in, m, &member)) return false;
    }
    return columns_emit(in, m->cells);
}

static json_t *load(struct bytes line, json_error_t *ret_error)
{
    return json_loadb((const char *)line.ptr, line.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, ret_error);
}

/* NULL if the line is invalid, or without memory. */
static json_t *load_exactly(struct bytes line)
{
    struct buffer quoted = { 0 };
    json_quote_reals(line, &quoted);
    json_t *root = quoted.failed ? NULL : load(buffer_view(&quoted), NULL);
    buffer_release(&quoted);
    return root;
}

bool jsonl_refuse(struct input *in, struct bytes line)
{
    json_error_t error;
    if (!utf8_is_valid(line))
        return input_fail(in, "the %s is not UTF-8; name the encoding with --encoding", row_unit(in->has_items));
    json_t *root = load(line, &error);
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
    struct members m;
    struct json_object object;
    memset(m.cells, 0, sizeof m.cells);
    if (json_read_plain(line, &object)) {
        for (uint32_t i = 0; i < object.count; i++)
            if (!add_member(in, &m, &object.fields[i])) return false;
        return columns_emit(in, m.cells);
    }
    json_t *root = in->reads_all_types ? load_exactly(line) : NULL;
    if (!root) root = load(line, NULL); /* a fraction is then refused, not rounded */
    const bool ok = json_is_object(root) ? read_tree(in, &m, root) : jsonl_refuse(in, line);
    json_decref(root);
    return ok;
}

bool jsonl_is_row(struct input *in, struct bytes json)
{
    if (in->events) return in->events->is_event(in, json);
    json_t *root = load(json, NULL);
    bool has_name = false;
    for (void *at = json_object_iter(root); at; at = json_object_iter_next(root, at)) {
        const enum column column = column_find(in, bytes_of_text(json_object_iter_key(at)));
        has_name |= column == COLUMN_NAME || column == COLUMN_NAME_BASE64;
    }
    json_decref(root);
    return has_name;
}

bool jsonl_read_line(struct input *in, struct bytes line)
{
    if (text_trim(line).len == 0 || jsonl_is_comment(line)) return true;
    if (in->events) return in->events->read_object(in, line) || input_skip_row(in);
    return in->line <= in->skip || read_object(in, line);
}
