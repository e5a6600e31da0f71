/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/output.h"

#include "os/text.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COLUMN_GAP 2

static const char *const colour_codes[] = {
    [COLOUR_NONE] = "",         [COLOUR_STRONG] = "\x1b[1m", [COLOUR_GOOD] = "\x1b[32m",
    [COLOUR_WARN] = "\x1b[33m", [COLOUR_BAD] = "\x1b[31m",
};
static const char colour_end[] = "\x1b[0m";

static bool colour_is_allowed(void)
{
    const char *no_color = getenv("NO_COLOR"), *term = getenv("TERM");
    return !(no_color && no_color[0] != '\0') && !(term && strcmp(term, "dumb") == 0);
}

void output_init(struct output *out, const char *subcommand, bool json)
{
    bool terminal = isatty(STDOUT_FILENO) == 1;
    *out = (struct output){
        .subcommand = subcommand, .json = json, .table = terminal, .colour = terminal && colour_is_allowed()
    };
}

enum err output_write(int fd, struct bytes text)
{
    while (text.len > 0) {
        ssize_t written = write(fd, text.ptr, text.len);
        if (written < 0 && errno == EINTR) continue;
        if (written < 0) return ERR_IO;
        text = bytes_of(text.ptr + written, text.len - (size_t)written);
    }
    return ERR_OK;
}

bool output_flush(struct output *out)
{
    bool good = false;
    if (buffer_end(&out->text) != ERR_OK)
        output_error(out, "%s", err_text(ERR_NOMEM));
    else if (output_write(STDOUT_FILENO, buffer_view(&out->text)) == ERR_OK)
        good = true;
    else if (errno != EPIPE)
        output_error(out, "cannot write the output: %s", strerror(errno));
    buffer_clear(&out->text);
    return good;
}

bool output_end(struct output *out)
{
    const bool good = output_flush(out);
    buffer_release(&out->text);
    return good;
}

/* Messages contain text that is already escaped, so backslashes are not escaped again. */
static void put_message_text(struct buffer *line, struct bytes text)
{
    while (text.len > 0) {
        char shown[TEXT_CHARACTER_BYTES_MAX];
        bool is_backslash = *text.ptr == '\\';
        size_t len = text_show_next(&text, shown);
        buffer_bytes(line, bytes_of(shown, is_backslash ? 1 : len));
    }
}

void output_progress(const char *text)
{
    static bool shown;
    if (isatty(STDERR_FILENO) != 1 || (!text && !shown)) return;
    fprintf(stderr, "\r\x1b[K%s", text ? text : "");
    fflush(stderr);
    shown = text != NULL;
}

__attribute__((format(printf, 2, 0))) static void write_message(const struct output *out, const char *format,
                                                                va_list args)
{
    char message[1024];
    struct buffer line = { 0 };
    vsnprintf(message, sizeof message, format, args);
    output_progress(NULL);
    buffer_text(&line, "quipu");
    if (out->subcommand) {
        buffer_text(&line, " ");
        put_message_text(&line, bytes_of_text(out->subcommand));
    }
    buffer_text(&line, ": ");
    put_message_text(&line, bytes_of_text(message));
    buffer_text(&line, "\n");
    /* A failure to write to standard error cannot be reported. */
    if (buffer_end(&line) == ERR_OK) (void)!output_write(STDERR_FILENO, buffer_view(&line));
    buffer_release(&line);
}

bool output_error(const struct output *out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    write_message(out, format, args);
    va_end(args);
    return false;
}

int output_usage_error(const struct output *out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    write_message(out, format, args);
    va_end(args);
    return EXIT_USAGE;
}

bool output_file_error(const struct output *out, const char *path, const char *reason)
{
    return output_error(out, "%s: %s", path, reason);
}

bool output_refuse(const struct output *out, const char *what, const char *value, const char *allowed)
{
    return output_error(out, "%s: \"%s\" is invalid; allowed: %s", what, text_brief(value).text, allowed);
}

static void buffer_shown(struct buffer *b, struct bytes text)
{
    size_t plain = 0;
    while (plain < text.len && text.ptr[plain] >= ' ' && text.ptr[plain] <= '~' && text.ptr[plain] != '\\') plain++;
    buffer_bytes(b, bytes_of(text.ptr, plain));
    if (plain > 0) text = bytes_after(text, plain);
    while (text.len > 0) {
        char shown[TEXT_CHARACTER_BYTES_MAX];
        size_t len = text_show_next(&text, shown);
        buffer_bytes(b, bytes_of(shown, len));
    }
}

void output_shown(struct output *out, struct bytes text)
{
    buffer_shown(&out->text, text);
}

void output_line(struct output *out, const char *format, ...)
{
    char *line = NULL;
    va_list args;
    va_start(args, format);
    const int len = vasprintf(&line, format, args);
    va_end(args);
    out->text.failed |= len < 0;
    if (len < 0) return;
    output_shown(out, bytes_of_text(line));
    buffer_u8(&out->text, '\n');
    free(line);
}

void output_json(struct output *out, const json_t *value)
{
    char *text = value ? json_dumps(value, JSON_COMPACT | JSON_ENSURE_ASCII | JSON_ENCODE_ANY) : NULL;
    if (text)
        buffer_printf(&out->text, "%s\n", text);
    else
        out->text.failed = true;
    free(text);
}

void output_json_new(struct output *out, json_t *value)
{
    output_json(out, value);
    json_decref(value);
}

/* Tables */

struct cell {
    size_t at, len, width;
    enum colour colour;
};

size_t sheet_columns(const struct sheet *s)
{
    REQUIRE(s->titles[0]);
    size_t count = 1;
    while (s->titles[count]) count++;
    return count;
}

static void add_cell(struct sheet *s, void (*put)(struct buffer *, struct bytes), struct bytes text, enum colour colour)
{
    struct cell cell = { .at = s->text.len, .colour = colour };
    put(&s->text, text);
    cell.len = s->text.len - cell.at;
    for (size_t i = cell.at; i < s->text.len; i++) cell.width += (s->text.ptr[i] & 0xc0) != 0x80;
    const size_t column = s->cells.len / sizeof cell % sheet_columns(s);
    s->widths[column] = greater(s->widths[column], cell.width);
    buffer_bytes(&s->cells, bytes_of(&cell, sizeof cell));
}

void sheet_cell(struct sheet *s, struct bytes text, enum colour colour)
{
    add_cell(s, buffer_shown, text, colour);
}

void sheet_escaped(struct sheet *s, const char *text, enum colour colour)
{
    add_cell(s, buffer_bytes, bytes_of_text(text), colour);
}

void sheet_printf(struct sheet *s, enum colour colour, const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sheet_cell(s, bytes_of_text(text), colour);
}

static void put_cell(const struct sheet *s, struct output *out, size_t column, struct bytes text, size_t width,
                     enum colour colour)
{
    bool coloured = out->colour && colour != COLOUR_NONE;
    if (coloured) buffer_text(&out->text, colour_codes[colour]);
    buffer_bytes(&out->text, text);
    if (coloured) buffer_text(&out->text, colour_end);
    if (!s->titles[column + 1])
        buffer_u8(&out->text, '\n');
    else if (out->table)
        buffer_printf(&out->text, "%*s", (int)(s->widths[column] - width + COLUMN_GAP), "");
    else
        buffer_u8(&out->text, '\t');
}

static void put_rows(struct sheet *s, struct output *out)
{
    const struct cell *cells = (const void *)s->cells.ptr;
    const size_t count = s->cells.len / sizeof *cells, columns = sheet_columns(s);
    REQUIRE(count % columns == 0);
    for (size_t i = 0; i < columns; i++) s->widths[i] = greater(s->widths[i], strlen(s->titles[i]));
    for (size_t i = 0; out->table && !s->has_printed_titles && i < columns; i++)
        put_cell(s, out, i, bytes_of_text(s->titles[i]), strlen(s->titles[i]), COLOUR_STRONG);
    s->has_printed_titles = true;
    for (size_t i = 0; i < count; i++) {
        const struct cell cell = cells[i];
        put_cell(s, out, i % columns, bytes_of(s->text.ptr + cell.at, cell.len), cell.width, cell.colour);
    }
}

void sheet_flush(struct sheet *s, struct output *out)
{
    if (s->text.failed || s->cells.failed)
        out->text.failed = true;
    else if (!out->json)
        put_rows(s, out);
    buffer_clear(&s->text);
    buffer_clear(&s->cells);
}

void sheet_end(struct sheet *s, struct output *out)
{
    sheet_flush(s, out);
    sheet_release(s);
}

void sheet_release(struct sheet *s)
{
    buffer_release(&s->text);
    buffer_release(&s->cells);
}
