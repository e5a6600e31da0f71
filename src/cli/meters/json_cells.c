/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/json_cells.h"

#include <jansson.h>

#define DEPTH_MAX 64u
#define TEXT_MAX (16u << 20) /* a path is repeated in each cell below it */

static bool take(struct json_cells *j, uint8_t byte)
{
    while (j->rest.len > 0 && j->rest.ptr[0] <= ' ' && j->rest.ptr[0] && strchr(" \t\r\n", j->rest.ptr[0]))
        j->rest = bytes_after(j->rest, 1);
    return bytes_take_byte(&j->rest, byte);
}

/* After its opening quote. */
static bool take_string(struct json_cells *j, struct buffer *out)
{
    const uint8_t *start = j->rest.ptr;
    bool is_plain = true;
    size_t len = 0;
    for (; len < j->rest.len && start[len] != '"'; len++) {
        is_plain &= start[len] >= ' ' && start[len] <= '~' && start[len] != '\\';
        len += start[len] == '\\';
    }
    if (len >= j->rest.len) return false;
    j->rest = bytes_after(j->rest, len + 1);
    json_t *string =
        is_plain ? NULL : json_loadb((const char *)start - 1, len + 2, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    const bool is_valid = is_plain || string;
    buffer_bytes(out, string ? bytes_of(json_string_value(string), json_string_length(string)) : bytes_of(start, len));
    json_decref(string);
    return is_valid;
}

static bool take_digits(struct bytes *text)
{
    const size_t len = text->len;
    while (text->len > 0 && text->ptr[0] >= '0' && text->ptr[0] <= '9') *text = bytes_after(*text, 1);
    return text->len < len;
}

static bool take_number(struct json_cells *j)
{
    struct bytes *rest = &j->rest;
    const uint8_t *start = rest->ptr;
    (void)bytes_take_byte(rest, '-');
    bool ok = (bytes_take_byte(rest, '0') || take_digits(rest)) && (!bytes_take_byte(rest, '.') || take_digits(rest));
    if (ok && (bytes_take_byte(rest, 'e') || bytes_take_byte(rest, 'E'))) {
        (void)(bytes_take_byte(rest, '+') || bytes_take_byte(rest, '-'));
        ok = take_digits(rest);
    }
    buffer_bytes(&j->text, bytes_of(start, (size_t)(rest->ptr - start)));
    return ok;
}

static bool take_word(struct json_cells *j, const char *word)
{
    if (!bytes_starts_with(j->rest, word)) return false;
    j->rest = bytes_after(j->rest, strlen(word));
    return true;
}

/* Adds a cell. Of an object or array, it takes only the opening bracket, and sets *ret_closer. */
static bool take_value(struct json_cells *j, bool is_nested, uint8_t *ret_closer)
{
    struct row_cell cell = { .title.len = j->path.len, .kind = CELL_OTHER, .is_nested = is_nested };
    buffer_bytes(&j->text, buffer_view(&j->path));
    const size_t start = j->text.len;
    const bool is_string = take(j, '"');
    bool ok = true;
    *ret_closer = is_string ? 0 : take(j, '{') ? '}' : take(j, '[') ? ']' : 0;
    if (is_string || (!*ret_closer && j->rest.len > 0 && j->rest.ptr[0] <= '9')) {
        cell.kind = CELL_TEXT;
        ok = is_string ? take_string(j, &j->text) : take_number(j);
    } else if (!*ret_closer && take_word(j, "null")) {
        cell.kind = CELL_NULL;
    } else if (!*ret_closer) {
        const char *word = bytes_starts_with(j->rest, "t") ? "true" : "false";
        ok = take_word(j, word);
        buffer_text(&j->text, word);
    }
    cell.text.len = j->text.len - start;
    buffer_bytes(&j->cells, bytes_of(&cell, sizeof cell));
    return ok;
}

/* After the opening bracket. */
static enum err take_members(struct json_cells *j, uint8_t closer, uint32_t depth)
{
    const size_t parent_len = j->path.len;
    if (take(j, closer)) return ERR_OK;
    for (int64_t index = 0; index == 0 || take(j, ','); index++) {
        uint8_t inner;
        if (depth == DEPTH_MAX || j->text.len > TEXT_MAX) return ERR_TOO_LONG;
        j->path.len = parent_len;
        if (depth > 0) buffer_u8(&j->path, '.');
        if (closer == ']') buffer_decimal(&j->path, index);
        if (closer == '}' && !(take(j, '"') && take_string(j, &j->path) && take(j, ':'))) return ERR_INVALID;
        if (!take_value(j, depth > 0, &inner)) return ERR_INVALID;
        const enum err err = inner ? take_members(j, inner, depth + 1) : ERR_OK;
        if (err != ERR_OK) return err;
    }
    return take(j, closer) ? ERR_OK : ERR_INVALID;
}

enum err json_cells_read(struct json_cells *j, struct bytes object, struct row_cells *ret_row)
{
    j->rest = object;
    buffer_clear(&j->path);
    buffer_clear(&j->cells);
    buffer_clear(&j->text);
    const enum err err = take(j, '{') ? take_members(j, '}', 0) : ERR_INVALID;
    if (err != ERR_OK) return err;
    if (take(j, 0) || j->rest.len > 0) return ERR_INVALID;
    const uint8_t *at = buffer_reserve(&j->text, 1) ? j->text.ptr : NULL;
    if (!at || j->path.failed || j->cells.failed) return ERR_NOMEM;
    struct row_cell *cells = (void *)j->cells.ptr;
    *ret_row = (struct row_cells){ cells, j->cells.len / sizeof *cells };
    for (size_t i = 0; i < ret_row->count; i++) {
        cells[i].title.ptr = at;
        cells[i].text.ptr = at + cells[i].title.len;
        at = cells[i].text.ptr + cells[i].text.len;
    }
    return ERR_OK;
}

void json_cells_release(struct json_cells *j)
{
    buffer_release(&j->path);
    buffer_release(&j->cells);
    buffer_release(&j->text);
}
