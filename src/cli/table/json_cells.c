/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/json_cells.h"

#include "http/json.h"

#define DEPTH_MAX 64u
#define COPIES_BYTES_MAX (16u << 20) /* a path is repeated in each cell below it */

/* Copies text that the next member would overwrite. `copies` may move, so the pointer is NULL until the object ends. */
static struct bytes keep(struct json_cells *j, struct bytes text)
{
    if (text.ptr != j->path.ptr && text.ptr != j->decoded.ptr) return text;
    buffer_bytes(&j->copies, text);
    return bytes_of(NULL, text.len);
}

/* Sets the kind and text of a cell whose value is no object or array. */
static bool take_value(struct json_cells *j, uint8_t first, struct cell *cell)
{
    struct bytes text;
    const enum json_value value = json_take_value(&j->rest, &j->decoded, &text);
    if (value == JSON_VALUE_NULL) cell->kind = CELL_NULL;
    if (value != JSON_VALUE_TEXT) return value == JSON_VALUE_NULL;
    cell->kind = first == '"' ? CELL_TEXT : first == 't' || first == 'f' ? CELL_OTHER : CELL_NUMBER;
    cell->text = keep(j, text);
    return true;
}

/* At the opening bracket of an object or array. */
static enum err take_members(struct json_cells *j, uint32_t depth)
{
    const size_t parent_len = j->path.len;
    const uint8_t closer = reader_u8(&j->rest) == '[' ? ']' : '}';
    if (json_take(&j->rest, closer)) return ERR_OK;
    for (int64_t index = 0; index == 0 || json_take(&j->rest, ','); index++) {
        struct bytes key = { 0 };
        if (depth == DEPTH_MAX || j->copies.len > COPIES_BYTES_MAX) return ERR_TOO_LONG;
        if (closer == '}' && json_take_key(&j->rest, &j->decoded, &key) != JSON_VALUE_TEXT) return ERR_INVALID;
        const uint8_t first = json_peek(&j->rest);
        const bool descends = first == '{' || first == '[';
        j->path.len = parent_len;
        if (depth > 0) buffer_u8(&j->path, '.');
        if (closer == ']') buffer_decimal(&j->path, index);
        if (depth > 0 || descends) buffer_bytes(&j->path, key);
        const struct bytes title = keep(j, depth > 0 ? buffer_view(&j->path) : key);
        struct cell cell = { title, bytes_of_text(""), CELL_OTHER, .is_nested = depth > 0 };
        if (!descends && !take_value(j, first, &cell)) return ERR_INVALID;
        buffer_bytes(&j->cells, bytes_of(&cell, sizeof cell));
        const enum err err = descends ? take_members(j, depth + 1) : ERR_OK;
        if (err != ERR_OK) return err;
    }
    return json_take(&j->rest, closer) ? ERR_OK : ERR_INVALID;
}

enum err json_cells_read(struct json_cells *j, struct bytes object, struct cells *ret_row)
{
    j->rest = reader_of(object);
    buffer_clear(&j->path);
    buffer_clear(&j->decoded);
    buffer_clear(&j->cells);
    buffer_clear(&j->copies);
    const enum err err = json_peek(&j->rest) == '{' ? take_members(j, 0) : ERR_INVALID;
    if (j->path.failed || j->decoded.failed || j->cells.failed || j->copies.failed) return ERR_NOMEM;
    if (err != ERR_OK) return err;
    if (!json_is_at_end(&j->rest)) return ERR_INVALID;
    struct reader copies = reader_of(buffer_view(&j->copies));
    struct cell *cells = (void *)j->cells.ptr;
    *ret_row = (struct cells){ cells, j->cells.len / sizeof *cells };
    for (size_t i = 0; i < ret_row->count; i++) {
        if (!cells[i].title.ptr) cells[i].title = reader_bytes(&copies, cells[i].title.len);
        if (!cells[i].text.ptr) cells[i].text = reader_bytes(&copies, cells[i].text.len);
    }
    return ERR_OK;
}

void json_cells_release(struct json_cells *j)
{
    buffer_release(&j->path);
    buffer_release(&j->decoded);
    buffer_release(&j->cells);
    buffer_release(&j->copies);
}
