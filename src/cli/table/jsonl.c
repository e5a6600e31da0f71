/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/jsonl.h"

#include "cli/table/rows.h"
#include "http/json.h"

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

/* Says why the line is not a JSON object. Returns false. */
static bool refuse_line(struct table *t, struct bytes line)
{
    json_error_t error;
    if (!utf8_is_valid(line))
        return table_fail(t, "the %s is not UTF-8; name the encoding with --encoding", table_unit(t->has_items));
    json_t *root = json_loadb((const char *)line.ptr, line.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    const bool is_json = root != NULL;
    json_decref(root);
    if (is_json) return table_fail(t, "the line is not a JSON object; " ONE_PER_LINE);
    if (t->has_items) return table_fail(t, "invalid JSON: %s", error.text);
    const bool is_truncated = json_error_code(&error) == json_error_premature_end_of_input;
    return table_fail(t, "invalid JSON at column %d: %s%s", error.column, error.text,
                      is_truncated ? "; " ONE_PER_LINE : "");
}

bool jsonl_is_row(struct table *t, struct bytes json)
{
    struct cells object;
    if (json_cells_read(&t->json, json, &object) != ERR_OK) return false;
    const struct layout candidate = layout_find(t->columns, object);
    return t->schema->is_row(t, &candidate, json);
}

bool jsonl_read_line(struct table *t, struct bytes line)
{
    struct cells object;
    if (text_trim(line).len == 0 || jsonl_is_comment(line)) return true;
    const enum err err = json_cells_read(&t->json, line, &object);
    if (err == ERR_OK) return rows_take_object(t, object);
    if (err == ERR_NOMEM) return table_lack_memory(t);
    return (err == ERR_INVALID ? refuse_line(t, line) : table_fail(t, "the object is nested too deeply")) ||
           rows_refuse(t);
}
