/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_columns.h"

#include "os/text.h"

#include <ctype.h>

#define TITLE_BYTES_MAX 64
#define WARNINGS_MAX 50

const char *const budget_column_names[BUDGET_VALUES] = { "name",  "allowance",    "period", "tz",
                                                         "start", "period_spent", "balance" };

static const column_titles titles[BUDGET_COLUMNS] = {
    [BUDGET_COLUMN_NAME] = { "name" },
    [BUDGET_COLUMN_ALLOWANCE] = { "allowance" },
    [BUDGET_COLUMN_PERIOD] = { "period" },
    [BUDGET_COLUMN_ZONE] = { "tz", "timezone" },
    [BUDGET_COLUMN_START] = { "start" },
    [BUDGET_COLUMN_PERIOD_SPENT] = { "periodspent" },
    [BUDGET_COLUMN_BALANCE] = { "balance", "purchased" },
    [BUDGET_COLUMN_NAME_BASE64] = { "namebase64" },
    [BUDGET_COLUMN_SPENT] = { "spent" },
    [BUDGET_COLUMN_HELD] = { "held" },
    [BUDGET_COLUMN_AVAILABLE] = { "available" },
    [BUDGET_COLUMN_PERIOD_END] = { "periodend" },
    [BUDGET_COLUMN_EXPIRING] = { "expiring" },
    [BUDGET_COLUMN_NEXT_ALLOWANCE] = { "nextallowance" },
    [BUDGET_COLUMN_UNUSED] = { "cap", "allowanceleft", "periodstart", "expiresat", "carried", "nextperiod", "nexttz",
                               "nextstart", "asof", "spentsincetopup" },
};

/* A title that contains one of these, or is close to one, is probably meant as that column. */
static const column_titles hints[BUDGET_VALUES] = {
    [BUDGET_COLUMN_ALLOWANCE] = { "allowance", "quota" },
    [BUDGET_COLUMN_PERIOD] = { "period", "interval" },
    [BUDGET_COLUMN_ZONE] = { "timezone", "zone" },
    [BUDGET_COLUMN_START] = { "start", "anchor" },
    [BUDGET_COLUMN_PERIOD_SPENT] = { "periodspent", "spent", "usage" },
    [BUDGET_COLUMN_BALANCE] = { "balance", "purchased", "credit" },
};

static enum budget_column column_of(const struct row_cell *cell)
{
    return (enum budget_column)column_titles_find(titles, BUDGET_COLUMNS, cell->title);
}

struct budget_layout budget_layout_find(struct row_cells row)
{
    struct budget_layout layout;
    for (size_t column = 0; column < BUDGET_COLUMNS; column++) layout.positions[column] = SIZE_MAX;
    for (size_t i = 0; i < row.count; i++) {
        const enum budget_column column = column_of(&row.items[i]);
        if (column == BUDGET_COLUMNS) continue;
        if (!budget_layout_has(&layout, column) || row.items[layout.positions[column]].kind == CELL_NULL)
            layout.positions[column] = i;
    }
    return layout;
}

/* The missing column that the title resembles, or BUDGET_VALUES. A short title is close to too many words. */
static enum budget_column meant_column(const struct budget_layout *layout, struct bytes title)
{
    char letters[TITLE_BYTES_MAX] = { 0 };
    size_t len = 0;
    for (size_t i = 0; i < title.len && len + 1 < sizeof letters; i++)
        if (isalnum(title.ptr[i])) letters[len++] = (char)tolower(title.ptr[i]);
    for (enum budget_column column = BUDGET_VALUES; column-- > 0;) {
        for (size_t i = 0; !budget_layout_has(layout, column) && hints[column][i][0]; i++) {
            const char *hint = hints[column][i];
            const bool may_be_typo = i == 0 || strlen(hint) > strlen("anchor");
            if (strstr(letters, hint) ||
                (may_be_typo && len > 3 && letters[0] == hint[0] && text_nearest(letters, &hint, 1)))
                return column;
        }
    }
    return BUDGET_VALUES;
}

static bool warn_of_unknown(struct input *in, const char *what, struct bytes title, struct row_table *warned)
{
    if (warned->count == WARNINGS_MAX) return true;
    if (!row_table_reserve(warned, 1)) return input_fail(in, "%s", err_text(ERR_NOMEM));
    struct row_entry *entry = row_table_add(warned, row_table_hash(title, 0));
    if (entry->line > 0) return true;
    row_entry_set(entry, in->line, 0);
    in->warned &= ~(1U << WARN_COLUMN);
    input_warn(in, WARN_COLUMN, what, title, "is unknown, and is ignored");
    return true;
}

bool budget_layout_check(const struct budget_layout *layout, struct row_cells row, struct input *in,
                         struct row_table *warned)
{
    const char *what = in->format == FILE_JSONL ? "the member" : "the column";
    for (size_t i = 0; i < row.count; i++) {
        const struct bytes title = text_trim(row.items[i].title);
        const enum budget_column column = column_of(&row.items[i]);
        if (row.items[i].kind == CELL_NULL || title.len == 0) continue;
        if (column < BUDGET_VALUES && layout->positions[column] != i)
            return input_reject(in, what, title, "means the same as an earlier one; remove one");
        if (column < BUDGET_COLUMNS) continue;
        const enum budget_column meant = meant_column(layout, title);
        if (meant < BUDGET_VALUES)
            return input_reject(in, what, title, "is unknown; did you mean %s? Rename or remove it",
                                budget_column_names[meant]);
        if (!row.items[i].is_nested && !warn_of_unknown(in, what, title, warned)) return false;
    }
    return true;
}
