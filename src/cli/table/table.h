/* SPDX-License-Identifier: Apache-2.0 */
/* table: the one reader of `import`, `record --file` and `budget import`. It turns bytes into rows of titled cells.
 * Each command supplies a table of columns and a function for one row.
 *
 *   table_file --> parser --+--> delimited ------------+--> rows --> schema.read_row --> values, totals
 *                           +--> json_items --> jsonl -+
 *
 *  (1) Only table_file does I/O. The rows do not depend on how the bytes are divided among the calls.
 *  (2) A cell's meaning depends on the options, the format, the header and its own row, but never on other rows. An
 *      earlier row can only cause a refusal or a warning.
 *  (3) The rows that --skip omits still reach the schema, but their errors and warnings are dropped.
 *
 * This header has the state that those modules share, and their messages. */
#ifndef QUIPU_CLI_TABLE_TABLE_H
#define QUIPU_CLI_TABLE_TABLE_H

#include "cli/table/cell_time.h"
#include "cli/table/columns.h"
#include "cli/table/json_cells.h"
#include "cli/table/seen.h"

#define TABLE_ERROR_BYTES 512
#define TABLE_SHOWN_BYTES 72
#define TABLE_ROW_MIB_MAX                                                                                              \
    4u /* of a line or object. An escape in the longest text takes six bytes for each of its own */
#define TABLE_SUMS_MAX 3u

/* Each is given once. */
enum table_warning {
    WARN_COLUMN,
    WARN_QUOTES,
    WARN_SPACES,
    WARN_TAB,
    WARN_NOT_UTF8,
    WARN_TOTAL,
    WARN_SHARED_REQUEST,
    WARN_DELIMITER,
    WARN_NULL,
    WARN_REPEATED,
    WARN_NO_SECONDS,
    WARN_LINE_END,
    WARN_LOOKALIKE,
    WARN_ZONE,
    WARN_WRAPPER,
    WARN_CURRENCY,
    WARN_ELEMENT,
    WARN_FENCE,
    WARN_EXPIRED,
    WARN_LONG_TRIAL,
    WARN_NO_VALUE /* comes last, since a column's index may be added to it */
};

struct table;

/* What a command reads. A function that returns false has called table_fail, or else has reported its own failure. */
struct table_schema {
    const char *noun;           /* what a name stands for */
    const char *usual_titles;   /* for messages */
    const char *cut_off_advice; /* for a pipe whose last line has no line end; NULL gives no warning */
    bool takes_pairs;           /* without a header, a row has the first two columns */
    bool takes_any_name;        /* also with control characters or outer ASCII spaces, and also "total" */

    /* Whether a row of CSV or TSV is a header. If the table has a layout already, t->cells is this row in it. */
    bool (*is_header)(const struct table *t, const struct layout *candidate, struct cells row);
    /* Explains why the likeliest row, which may be empty, is no header. Unless `takes_pairs`. */
    bool (*refuse_header)(struct table *t, struct cells row);
    /* Whether a JSON object that has an array is a row, and not a wrapper around the rows. */
    bool (*is_row)(struct table *t, const struct layout *candidate, struct bytes json);
    /* After t->layout has changed. t->row has the titles. */
    bool (*check_titles)(struct table *t);
    bool (*read_row)(struct table *t);
    /* Takes t->error, and returns whether to go on. NULL: an invalid row ends the file. */
    bool (*refuse_row)(struct table *t);
    void (*finish)(struct table *t); /* after the last row; may be NULL */
};

/* Whether more text may follow a last line that has no line end. */
enum table_end { END_OF_PIPE, END_OF_CLOSED_FILE, END_OF_OPEN_FILE };

struct table_options {
    enum file_format format;
    const char *encoding; /* a name that iconv knows, or NULL for UTF-8. A byte order mark overrides it */
    uint64_t skip;        /* lines; a header among them still applies */
    uint8_t decimal_mark; /* 0: not given */
    struct time_rules times;
    bool is_growing;    /* the user expects END_OF_OPEN_FILE */
    bool must_be_whole; /* missing rows would erase usage */
    uint64_t seed;      /* random, so that a hash collision does not recur */
    /* Receives a warning about t->line, or with a label, information about the columns. May be NULL. */
    void (*tell)(const struct table *t, const char *label, struct bytes text);
    void *listener;
};

/* The command sets the first group, and zeroes the rest. */
struct table {
    struct table_options options;
    const struct table_schema *schema;
    struct columns columns;
    void *context;

    /* The file */
    enum file_format format; /* FILE_DETECT until it is known */
    uint8_t delimiter;
    bool is_list;   /* as `quipu list` prints it: TSV without a header or quoting */
    bool has_items; /* `line` counts JSON objects (json_items.h) */
    enum table_end end;
    uint64_t line;
    uint64_t waiting_line; /* the last one, if it is left out because it is still being written; or 0 */

    /* The header, or the members of the last JSON object */
    enum { HEADER_UNKNOWN, HEADER_ABSENT, HEADER_PRESENT } header;
    struct layout layout;
    struct title_zone zones[COLUMNS_MAX];
    size_t width;
    uint64_t titles_hash;
    struct buffer titles; /* as a message lists them */

    /* The current row */
    struct cells row;
    struct bytes cells[COLUMNS_MAX]; /* by column; one that the layout lacks has a NULL pointer */
    bool has_quotes;
    bool is_exported; /* the schema has seen that Quipu wrote the row, so its names and numbers are exact */
    bool is_skipped;  /* rule (3) */
    struct json_cells json;

    /* Earlier rows */
    bool follows_header, has_rows;
    double sums[TABLE_SUMS_MAX], subtotals[TABLE_SUMS_MAX]; /* totals.h */
    uint64_t summed_rows;
    struct seen seen; /* unknown titles, currencies, and names that look like totals */
    uint32_t unknown_titles;
    uint64_t warned;
    bool has_listed_titles;

    char error[TABLE_ERROR_BYTES]; /* about `line` */
    bool must_stop;                /* the error concerns more than one row */
};

void table_close(struct table *t);

/* "line" or "item" */
static inline const char *table_unit(bool has_items)
{
    return has_items ? "item" : "line";
}

static inline bool table_has(const struct table *t, size_t column)
{
    return t->layout.positions[column] != NO_COLUMN;
}

/* These three set t->error, and return false. The second writes: what "text", and then the formatted reason. */
bool table_fail(struct table *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool table_reject(struct table *t, const char *what, struct bytes text, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
bool table_lack_memory(struct table *t);
void table_warn(struct table *t, enum table_warning kind, const char *what, struct bytes text, const char *format, ...)
    __attribute__((format(printf, 5, 6)));

/* "the member" or "the column" */
const char *table_title_noun(const struct table *t);
/* Remembers the titles for the next function. */
void table_note_titles(struct table *t, struct cells row);
/* Call it for an error that a column option may resolve. The first call lists the titles. Returns t. */
struct table *table_with_titles(struct table *t);

#endif
