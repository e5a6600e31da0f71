/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/stray_rows.h"

#include "cli/table/amount.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#define UNIT_WORDS                                                                                                     \
    "usd eur gbp $ € £ cents credits tokens requests calls count units ms s seconds minutes hours bytes kb mb gb "  \
    "kwh text integer number date datetime timestamp "

static bool contains(struct bytes text, const char *part)
{
    return bytes_find(text, part) < text.len;
}

static bool is_ruler(struct cells row)
{
    size_t strokes = 0;
    for (size_t i = 0; i < row.count; i++) {
        const struct bytes text = row.items[i].text;
        for (size_t at = 0; at < text.len; at++) {
            if (!byte_is_among(text.ptr[at], "-=+:| ")) return false;
            strokes += byte_is_among(text.ptr[at], "-=");
        }
    }
    return strokes > 1;
}

/* The first column usually has names, and a meter may be called "tokens". */
static bool is_unit(struct bytes cell, size_t position)
{
    return bytes_starts_with(cell, "(") || bytes_starts_with(cell, "[") || contains(cell, "yyyy") ||
           contains(cell, "YYYY") || text_is_listed(cell, "utc gmt ") ||
           (position > 0 && text_is_listed(cell, UNIT_WORDS));
}

static bool is_row_of_units(const struct table *t)
{
    bool has_unit = t->row.items[0].text.len == 0; /* a column of names has none */
    for (size_t i = 0; i < t->row.count; i++) {
        const struct bytes cell = text_trim(t->row.items[i].text);
        if (cell.len == 0) continue;
        if (isdigit(cell.ptr[0]) || amount_is_meant(cell)) return false;
        has_unit |= is_unit(cell, i);
    }
    return has_unit && t->follows_header;
}

/* Several words in the first cell and no other cell, such as "(2 rows)". */
static bool is_note(const struct table *t)
{
    const struct bytes first = t->row.items[0].text;
    return t->width > 1 && t->row.count == 1 && contains(first, " ") && !isdigit(first.ptr[0]);
}

void stray_rows_explain(struct table *t)
{
    const char *kind = is_ruler(t->row)     ? "a ruler"
                       : is_row_of_units(t) ? "a row of units"
                       : is_note(t)         ? "a note"
                                            : NULL;
    if (!kind) return;
    char cause[TABLE_ERROR_BYTES / 2], skip[64] = "";
    snprintf(cause, sizeof cause, "%.*s", (int)bytes_find(bytes_of_text(t->error), "; "), t->error);
    if (!t->has_rows) snprintf(skip, sizeof skip, ", or omit it with --skip %" PRIu64, t->line);
    table_fail(t, "this looks like %s, not data (%s); remove it%s", kind, cause, skip);
}
