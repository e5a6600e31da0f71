/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/rows.h"

#include "cli/table/amount.h"
#include "cli/table/stray_rows.h"

#include <ctype.h>
#include <inttypes.h>

#define UNKNOWN_TITLES_MAX 50 /* that get a warning */

/* Headers */

/* Such as Time (PST) or Time (Europe/Berlin), but not Date (DD/MM/YYYY). */
static bool names_zone(struct bytes title)
{
    const struct bytes unit = bytes_after(title, bytes_find(title, "("));
    if (unit.len >= strlen("(PT)") && unit.len <= strlen("(CEST)")) return unit.ptr[unit.len - 2] == 'T';
    return bytes_find(unit, "/") < unit.len && bytes_find(unit, "YY") == unit.len && bytes_find(unit, "yy") == unit.len;
}

static void read_zones(struct table *t)
{
    for (size_t column = 0; column < t->columns.count; column++) {
        t->zones[column].exists = false;
        if (t->columns.items[column].kind != COLUMN_TIME || !table_has(t, column)) continue;
        const struct bytes title = t->row.items[t->layout.positions[column]].title;
        t->zones[column] = cell_time_title_zone(title);
        if (!t->zones[column].exists && t->options.times.zone && names_zone(title))
            table_warn(t, WARN_ZONE, "the column", title, "names a time zone; check that --tz is the same");
    }
}

/* Whoever chooses columns knows that the file has others. */
static void warn_of_unknown_titles(struct table *t)
{
    if (columns_are_chosen(t->columns) || t->is_skipped) return;
    for (size_t i = 0; i < t->row.count && t->unknown_titles < UNKNOWN_TITLES_MAX; i++) {
        const struct cell *cell = &t->row.items[i];
        const struct bytes title = text_trim(cell->title);
        if (title.len == 0 || cell->kind == CELL_NULL || cell->is_nested || layout_uses(&t->layout, i)) continue;
        const size_t column = columns_find(t->columns, title);
        if (column != NO_COLUMN && t->columns.items[column].may_repeat) continue;
        if (seen_add(&t->seen, seen_hash(title, t->options.seed), t->line, 0).line > 0) continue;
        t->unknown_titles++;
        t->warned &= ~(UINT64_C(1) << WARN_COLUMN);
        table_warn(t, WARN_COLUMN, table_title_noun(t), title, "is unknown, and is ignored");
    }
}

static bool refuse_cell(struct table *t, size_t column, size_t position, const char *problem, const char *remedy)
{
    const char *option = t->columns.items[column].option;
    return table_reject(option ? table_with_titles(t) : t, table_title_noun(t), t->row.items[position].title, "%s%s%s",
                        problem, option ? remedy : "", option ? option : "");
}

bool rows_is_header(const struct table *t, struct cells row)
{
    const struct layout candidate = layout_find(t->columns, row);
    return t->schema->is_header(t, &candidate, row);
}

bool rows_take_header(struct table *t, struct cells row)
{
    t->header = HEADER_PRESENT;
    t->follows_header = true;
    t->row = row;
    t->width = row.count;
    t->layout = layout_find(t->columns, row);
    if (!t->has_listed_titles && t->columns.items[0].option) table_note_titles(t, row);
    if (t->layout.rival != NO_COLUMN)
        return refuse_cell(t, t->layout.rival_column, t->layout.rival, "means the same as an earlier one; rename one",
                           ", or choose one with ");
    if (!t->schema->check_titles(t)) return false;
    read_zones(t);
    warn_of_unknown_titles(t);
    return true;
}

void rows_start_pairs(struct table *t)
{
    t->header = HEADER_ABSENT;
    t->layout = layout_find(t->columns, (struct cells){ 0 });
    for (t->width = 0; t->width < 2; t->width++) t->layout.positions[t->width] = t->width;
}

/* Rows */

struct bytes rows_clean_cell(const struct table *t, struct bytes text)
{
    if (t->format == FILE_JSONL) return text;
    text = text_trim(text);
    const bool is_null =
        text.len <= strlen("null") && (bytes_equal(text, bytes_of_text("\\N")) || bytes_equal_folded(text, "null"));
    return is_null ? bytes_of_text("") : text;
}

static bool select_cells(struct table *t, struct cells row)
{
    t->row = row;
    t->is_exported = false;
    for (size_t column = 0; column < t->columns.count; column++) {
        const size_t position = t->layout.positions[column];
        const enum column_kind kind = t->columns.items[column].kind;
        t->cells[column] = position == NO_COLUMN ? (struct bytes){ 0 } : bytes_of("", 0);
        if (position >= row.count || kind == COLUMN_UNUSED) continue;
        const struct cell *cell = &row.items[position];
        if (cell->kind == CELL_OTHER)
            return refuse_cell(t, column, position, "must be a string or a number", "; choose another with ");
        const bool is_verbatim =
            kind == COLUMN_TEXT || (kind == COLUMN_BASE64 && bytes_equal_folded(cell->text, "null"));
        t->cells[column] = is_verbatim ? cell->text : rows_clean_cell(t, cell->text);
    }
    return true;
}

static bool has_number(const struct table *t)
{
    for (size_t column = 0; column < t->columns.count; column++) {
        const struct bytes cell = t->cells[column];
        if (t->columns.items[column].kind == COLUMN_NUMBER && cell.len > 0 &&
            (isdigit(cell.ptr[0]) || amount_is_meant(cell)))
            return true;
    }
    return false;
}

static bool fits_header(struct table *t)
{
    if (t->row.count <= t->width) return true;
    const struct cell *extra = &t->row.items[t->width];
    while (extra->text.len == 0) extra++;
    if (t->header == HEADER_PRESENT)
        return table_reject(t, "the cell", extra->text,
                            "is beyond the header's columns; quote cells that contain the delimiter");
    return table_reject(t, "the cell", extra->text, "makes more than two columns; add a header, such as %s",
                        t->schema->usual_titles);
}

bool rows_refuse(struct table *t)
{
    if (!t->error[0] || t->must_stop) return false;
    if (t->line > t->options.skip && !t->schema->refuse_row) return false;
    const bool continues = t->line <= t->options.skip || t->schema->refuse_row(t);
    if (!t->must_stop) t->error[0] = '\0';
    return continues;
}

static bool end_row(struct table *t, bool is_read)
{
    t->is_skipped = t->follows_header = false;
    t->has_rows = true;
    return is_read || rows_refuse(t);
}

/* Concatenated files have several headers. */
bool rows_take_cells(struct table *t, struct cells row)
{
    REQUIRE(row.count > 0 && select_cells(t, row));
    if (!has_number(t) && rows_is_header(t, row)) {
        if (t->header == HEADER_PRESENT) return rows_take_header(t, row);
        return table_fail(t, "a header follows rows of data; if those are titles, pass --skip %" PRIu64, t->line - 1);
    }
    t->is_skipped = t->line <= t->options.skip;
    const bool is_read = fits_header(t) && t->schema->read_row(t);
    if (!is_read && t->error[0]) stray_rows_explain(t);
    return end_row(t, is_read);
}

/* Most objects have the same members as the one before. */
bool rows_take_object(struct table *t, struct cells object)
{
    t->is_skipped = t->line <= t->options.skip;
    uint64_t hash = (t->options.seed | 2) ^ t->is_skipped;
    for (size_t i = 0; i < object.count; i++) {
        const struct cell *cell = &object.items[i];
        const uint64_t kind = cell->kind >= CELL_NULL ? cell->kind : 0;
        hash = seen_hash(cell->title, hash + 4 * kind + cell->is_nested);
    }
    if (hash != t->titles_hash) t->titles_hash = rows_take_header(t, object) ? hash : 0;
    return end_row(t, t->titles_hash != 0 && select_cells(t, object) && t->schema->read_row(t));
}

bool rows_skips_fence(struct table *t, struct bytes line)
{
    if (line.len < 3 || (line.ptr[0] != '`' && line.ptr[0] != '~')) return false;
    line = text_trim(line);
    size_t at = 0;
    while (at < line.len && line.ptr[at] == line.ptr[0]) at++;
    if (at < 3) return false;
    while (at < line.len && isalpha(line.ptr[at])) at++; /* the language, as in ```csv */
    /* A spreadsheet adds empty cells. But a key may have that name and an empty string. */
    while (!t->schema->takes_any_name && at < line.len && byte_is_among(line.ptr[at], ",;|\t")) at++;
    if (at < line.len) return false;
    if (t->line > t->options.skip)
        table_warn(t, WARN_FENCE, "the line", line, "is a Markdown code fence, and is ignored");
    return true;
}
