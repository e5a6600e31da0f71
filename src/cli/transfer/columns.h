/* SPDX-License-Identifier: Apache-2.0 */
/* columns: interprets the columns of a table or the members of a JSON line. Validates them and builds a row. */
#ifndef QUIPU_CLI_TRANSFER_COLUMNS_H
#define QUIPU_CLI_TRANSFER_COLUMNS_H

#include "cli/options.h"
#include "cli/output.h"
#include "cli/transfer/json_cells.h"
#include "cli/transfer/row.h"

enum column {
    COLUMN_IGNORED,
    COLUMN_NAME,
    COLUMN_NAME_BASE64,
    COLUMN_VALUE,
    COLUMN_VALUE_STRING,
    COLUMN_DB,
    COLUMN_TYPE,
    COLUMN_FIELD,
    COLUMN_FIELD_BASE64,
    COLUMN_ENCODING,
    COLUMN_TEXT,
    COLUMN_TEXT_BASE64,
    COLUMN_EXPIRES_AT, /* the expiry columns come last */
    COLUMN_EXPIRES_AT_MS,
    COLUMN_TTL_MS,
    COLUMN_TTL_SECONDS,
    COLUMN_TTL_NO_UNIT,
    COLUMNS_COUNT
};

enum input_warning {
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
    WARN_NO_VALUE /* comes last, since a column's role is added to it */
};

#define INPUT_ERROR_BYTES 512
#define INPUT_SHOWN_BYTES 72
#define INPUT_UNNAMED_SUM "the row has no name and is the sum of the rows above; remove it"
#define INPUT_TYPES_HINT "for other values than integers, pass --types all"

struct input;
/* For a file of events or budgets instead of keys. It needs a header, and an invalid row does not end it. */
struct event_handlers {
    bool (*is_header)(struct input *in, struct row_cells row);
    bool (*read_header)(struct input *in, struct row_cells row);
    bool (*refuse_header)(struct input *in, struct row_cells row); /* the likeliest row is none; always false */
    /* These two take the place of `consume`, and also get the rows that `skip` omits. */
    bool (*read_row)(struct input *in, struct row_cells row);
    bool (*read_object)(struct input *in, struct row_cells object);
    bool (*refuse)(struct input *in);                                               /* reports in->error; false stops */
    bool (*is_event)(struct input *in, struct bytes json, struct row_cells object); /* or else it may be a wrapper */
    void (*finish)(struct input *in); /* after the last row; may be NULL */
    const char *usual_titles;         /* for a message */
    const char *cut_off_advice;       /* for a last line without a line end; NULL: that for events */
};

/* The state that the parsers of all formats share. */
struct input {
    row_consumer *consume;
    const struct event_handlers *events;                          /* or NULL */
    void (*warn)(void *context, uint64_t line, const char *text); /* once per kind; may be NULL */
    void *context;
    enum file_format format; /* FILE_DETECT is replaced once the format is known */
    uint64_t skip;           /* the consumer omits the rows of this many lines; a header among them still applies */
    bool is_growing;         /* a last line of events without a line end is left out */
    bool must_be_whole;      /* missing rows would erase usage */
    bool reads_all_types;    /* otherwise only counters and hashes of integers are valid */

    bool is_list;           /* the format of `quipu list`: TSV without a header or quoting */
    bool has_semicolons;    /* so it is from a region where a point may group thousands */
    bool has_quotes;        /* the current row of a table */
    bool has_items;         /* see json_items.h */
    struct json_cells json; /* the current object; the row_reader releases it */
    uint64_t line;
    unsigned warned;
    uint64_t rows;
    decimal sum;
    char error[INPUT_ERROR_BYTES]; /* about `line`; empty if the consumer stopped the input */
};

/* Of a line or a JSON object. An escape in the longest text takes six bytes for each of its own. */
static inline unsigned input_row_mib_max(const struct input *in)
{
    return in->reads_all_types ? 4 : 1;
}

/* Both return false. The second writes: what "text", and then the formatted reason. */
bool input_fail(struct input *in, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool input_reject(struct input *in, const char *what, struct bytes text, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
void input_warn(struct input *in, enum input_warning kind, const char *what, struct bytes text, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
/* Call after an error that concerns only the current row. Returns whether reading goes on. */
MUST_USE bool input_skip_row(struct input *in);
/* Whether the line is a Markdown code fence, as around text that was copied from a chat or a page. Warns if so. */
bool input_skips_fence(struct input *in, struct bytes line);
/* Call these around the reading of a line that `skip` omits. Its row goes to the consumer if it is valid, because a
 * budget must not lose some of its rows unnoticed. Errors and warnings are dropped. The second returns true. */
struct input_checkpoint {
    unsigned warned;
    uint64_t rows;
    decimal sum;
};
struct input_checkpoint input_begin_skipped(struct input *in);
bool input_end_skipped(struct input *in, struct input_checkpoint before, bool is_read);
/* Checks the encoding of a name, and removes the escapes of the format. *text may then be a view of `room`. */
MUST_USE bool input_decode_name(struct input *in, const char *what, uint8_t room[NAME_BYTES_MAX], struct bytes *text);

/* The usual titles of a column, as lower-case letters and digits. An empty one ends the list. */
typedef char column_titles[14][16];
/* The index of the column with this title, or `count`. Ignores letter case, spaces and punctuation. */
size_t column_titles_find(const column_titles *columns, size_t count, struct bytes title);
enum column column_find(const struct input *in, struct bytes title);
/* Passes one row to the consumer. An absent cell has a NULL pointer. */
MUST_USE bool columns_emit(struct input *in, const struct bytes cells[COLUMNS_COUNT]);
/* Sets in->format and in->skip from their options. False after a message. */
MUST_USE bool input_read_layout(const struct option_flags *flags, const struct output *out, struct input *in);

#endif
