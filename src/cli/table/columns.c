/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/columns.h"

#include <ctype.h>
#include <strings.h>

void title_simplify(struct bytes title, char ret_letters[TITLE_BYTES_MAX])
{
    size_t len = 0;
    ret_letters[len++] = ' ';
    for (size_t i = 0; i < title.len && len + sizeof " " < TITLE_BYTES_MAX; i++)
        if (isalnum(title.ptr[i])) ret_letters[len++] = (char)tolower(title.ptr[i]);
    memcpy(ret_letters + len, " ", sizeof " ");
}

static size_t find_usual(struct columns columns, struct bytes title)
{
    char letters[TITLE_BYTES_MAX];
    title_simplify(title, letters);
    for (size_t column = 0; column < columns.count; column++)
        if (columns.items[column].titles && strstr(columns.items[column].titles, letters)) return column;
    return NO_COLUMN;
}

/* A unit may select a more specific column, as in TTL (ms). */
size_t columns_find(struct columns columns, struct bytes title)
{
    const struct bytes name = bytes_of(title.ptr, bytes_find(title, "("));
    const size_t column = find_usual(columns, name);
    const size_t specific = column != NO_COLUMN && name.len < title.len ? find_usual(columns, title) : NO_COLUMN;
    return specific != NO_COLUMN ? specific : column;
}

bool columns_are_chosen(struct columns columns)
{
    for (size_t column = 0; column < columns.count; column++)
        if (columns.items[column].chosen.ptr) return true;
    return false;
}

bool layout_uses(const struct layout *layout, size_t position)
{
    for (size_t column = 0; column < COLUMNS_MAX; column++)
        if (layout->positions[column] == position) return true;
    return false;
}

static void assign(struct layout *layout, size_t column, size_t position)
{
    if (layout->positions[column] == NO_COLUMN) {
        layout->positions[column] = position;
    } else if (layout->rival == NO_COLUMN) {
        layout->rival = position;
        layout->rival_column = column;
    }
}

/* Letter case matters only if that tells two titles apart. */
static void assign_chosen(struct layout *layout, size_t column, struct bytes chosen, struct cells titles)
{
    for (int folds = 0; folds < 2 && layout->positions[column] == NO_COLUMN; folds++) {
        for (size_t i = 0; i < titles.count; i++) {
            const struct bytes title = text_trim(titles.items[i].title);
            if (title.len == chosen.len &&
                (folds ? strncasecmp((const char *)title.ptr, (const char *)chosen.ptr, title.len) == 0
                       : bytes_equal(title, chosen)))
                assign(layout, column, i);
        }
    }
}

/* JSON's null leaves the column to another title, but must not undo a member of its own name. */
static void assign_usual(struct layout *layout, struct columns columns, struct cells titles, size_t position)
{
    const struct cell *cell = &titles.items[position];
    const size_t column = cell->is_nested ? NO_COLUMN : columns_find(columns, cell->title);
    if (column == NO_COLUMN || columns.items[column].chosen.ptr || layout_uses(layout, position)) return;
    const size_t first = layout->positions[column];
    if (first != NO_COLUMN && columns.items[column].may_repeat) return;
    if (cell->kind != CELL_NULL || (first != NO_COLUMN && bytes_equal(titles.items[first].title, cell->title)))
        assign(layout, column, position);
}

struct layout layout_find(struct columns columns, struct cells titles)
{
    struct layout layout = { .rival = NO_COLUMN, .rival_column = NO_COLUMN, .absent_column = NO_COLUMN };
    REQUIRE(columns.count <= COLUMNS_MAX);
    for (size_t column = 0; column < COLUMNS_MAX; column++) layout.positions[column] = NO_COLUMN;
    for (size_t column = 0; column < columns.count; column++) {
        if (columns.items[column].chosen.len == 0) continue;
        assign_chosen(&layout, column, columns.items[column].chosen, titles);
        if (layout.positions[column] == NO_COLUMN && layout.absent_column == NO_COLUMN) layout.absent_column = column;
    }
    for (size_t i = 0; i < titles.count; i++) assign_usual(&layout, columns, titles, i);
    return layout;
}
