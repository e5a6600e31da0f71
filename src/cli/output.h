/* SPDX-License-Identifier: Apache-2.0 */
/* output: a subcommand's output. Data is buffered and written to standard output at the end. A terminal gets tables
 * with a header, in colour unless NO_COLOR is set or TERM is dumb; anything else gets tab-separated lines. Messages go
 * to standard error. Unprintable bytes are escaped on both. */
#ifndef QUIPU_CLI_OUTPUT_H
#define QUIPU_CLI_OUTPUT_H

#include "base/bytes.h"

#include <jansson.h>
#include <stdbool.h>

enum { EXIT_OK = 0, EXIT_FAILED = 1, EXIT_USAGE = 2 };

enum colour { COLOUR_NONE, COLOUR_STRONG, COLOUR_GOOD, COLOUR_WARN, COLOUR_BAD };

struct output {
    const char *subcommand; /* for messages; NULL until it is known */
    bool json;              /* as --json */
    bool table, colour;
    struct buffer text;
};

void output_init(struct output *out, const char *subcommand, bool json);
/* Writes the buffered data, for subcommands with long output. Fails like output_end. */
MUST_USE bool output_flush(struct output *out);
/* Writes and releases the buffered data. False if the write failed, after a message unless the pipe was closed. */
MUST_USE bool output_end(struct output *out);

/* Writes all of text. ERR_IO with errno. */
MUST_USE enum err output_write(int fd, struct bytes text);

/* One line on standard error: "quipu get: ...". Always false. */
bool output_error(const struct output *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same, and returns EXIT_USAGE. */
int output_usage_error(const struct output *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Reports "path: reason". Always false. */
bool output_file_error(const struct output *out, const char *path, const char *reason);
/* Reports an invalid value of an option or operand. Always false. */
bool output_refuse(const struct output *out, const char *what, const char *value, const char *allowed);
/* Shows a line on standard error, if that is a terminal, replacing the previous one. NULL erases it. */
void output_progress(const char *text);

/* The ending of a regular English noun after this number. */
static inline const char *output_plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

/* Appends untrusted bytes, escaped for display. */
void output_shown(struct output *out, struct bytes text);
/* Appends a formatted line, escaped in the same way, and a line feed. */
void output_line(struct output *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
void output_json(struct output *out, const json_t *value); /* and a line feed */
/* The same, and releases the value. NULL makes the output fail, as a lack of memory does. */
void output_json_new(struct output *out, json_t *value);

#define SHEET_COLUMNS_MAX 16

/* Rows of cells; each row has as many as there are titles. With --json, a sheet prints nothing. */
struct sheet {
    const char *titles[SHEET_COLUMNS_MAX + 1]; /* up to the first NULL; set these, and zero the rest */
    size_t widths[SHEET_COLUMNS_MAX];          /* the widest so far, including rows that are already printed */
    bool has_printed_titles;
    struct buffer text;  /* of all cells, escaped */
    struct buffer cells; /* an array of struct cell */
};

size_t sheet_columns(const struct sheet *s);
void sheet_cell(struct sheet *s, struct bytes text, enum colour colour);
void sheet_escaped(struct sheet *s, const char *text, enum colour colour); /* a result of text_show */
void sheet_printf(struct sheet *s, enum colour colour, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Moves the rows so far to out. On a terminal, the titles precede the first of them. */
void sheet_flush(struct sheet *s, struct output *out);
/* The same, and releases s. */
void sheet_end(struct sheet *s, struct output *out);
void sheet_release(struct sheet *s);

#endif
