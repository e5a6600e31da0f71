/* SPDX-License-Identifier: Apache-2.0 */
/* columns: finds a command's columns among the titles of a header or a JSON object.
 *
 * An option chooses a column by its whole title. Otherwise the usual titles are recognized in any letter case, with any
 * spaces and punctuation and a unit in parentheses, but not in nested JSON. */
#ifndef QUIPU_CLI_TABLE_COLUMNS_H
#define QUIPU_CLI_TABLE_COLUMNS_H

#include "cli/table/cell.h"

#define COLUMNS_MAX 24u
#define NO_COLUMN SIZE_MAX
#define TITLE_BYTES_MAX 64

/* In CSV and TSV, the first three lose their outer spaces, and are empty if they are SQL's \N or NULL. */
enum column_kind {
    COLUMN_WORD,
    COLUMN_NUMBER, /* a row that has one is no header */
    COLUMN_TIME,
    COLUMN_BASE64, /* like a word, except that NULL is valid base64 */
    COLUMN_TEXT,   /* stays as it is */
    COLUMN_UNUSED, /* is known, but never read */
};

struct column {
    const char *name;   /* in messages */
    const char *titles; /* the usual ones in lower-case letters and digits, each between spaces; or NULL */
    enum column_kind kind;
    const char *option;  /* that chooses it; or NULL */
    struct bytes chosen; /* a NULL pointer: not chosen; empty: the file has no such column */
    bool may_repeat;     /* the first of several counts */
};

struct columns {
    const struct column *items;
    size_t count;
};

struct layout {
    size_t positions[COLUMNS_MAX]; /* for each column, its index in the row, or NO_COLUMN */
    size_t rival, rival_column;    /* a second title for one column; or NO_COLUMN */
    size_t absent_column;          /* the first that is chosen, but not in the row; or NO_COLUMN */
};

struct layout layout_find(struct columns columns, struct cells titles);
bool layout_uses(const struct layout *layout, size_t position);
/* The column that has this among its usual titles, or NO_COLUMN. */
size_t columns_find(struct columns columns, struct bytes title);
bool columns_are_chosen(struct columns columns);
/* The title's letters and digits in lower case, between two spaces. A long one is truncated. */
void title_simplify(struct bytes title, char ret_letters[TITLE_BYTES_MAX]);

#endif
