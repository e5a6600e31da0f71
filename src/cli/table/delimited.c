/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/delimited.h"

#include "cli/table/jsonl.h"
#include "cli/table/rows.h"
#include "os/text.h"

#include <inttypes.h>

#define DELIMITERS "\t;,|"
#define TITLE_LINES_MAX 100
#define ROW_LINES_MAX 2100 /* a name and a field may consist of line feeds */

/* Splitting */

static int is_padding(unsigned char byte)
{
    return byte == ' ' || byte == '\r';
}

static int is_line_feed(unsigned char byte)
{
    return byte == '\n';
}

static void on_cell(void *text, size_t len, void *context)
{
    struct delimited *d = context;
    buffer_bytes(&d->text, bytes_of(text, len));
    buffer_bytes(&d->ends, bytes_of(&d->text.len, sizeof d->text.len));
}

static void on_row_end(int terminator, void *context)
{
    (void)terminator;
    ((struct delimited *)context)->open_line = 0;
}

static size_t cell_count(const struct delimited *d)
{
    return d->ends.len / sizeof(size_t);
}

static struct bytes cell_at(const struct delimited *d, size_t index)
{
    const size_t *ends = (const void *)d->ends.ptr;
    if (index >= cell_count(d) || d->text.len == 0) return bytes_of_text("");
    const size_t start = index > 0 ? ends[index - 1] : 0;
    return bytes_of(d->text.ptr + start, ends[index] - start);
}

static void restart(struct delimited *d, uint8_t delimiter)
{
    csv_free(&d->csv);
    REQUIRE(csv_init(&d->csv, 0) == 0);
    csv_set_delim(&d->csv, delimiter);
    csv_set_space_func(&d->csv, is_padding);
    csv_set_term_func(&d->csv, is_line_feed);
    d->open_line = 0;
}

static bool has_quoted_cell(struct bytes line, uint8_t delimiter)
{
    bool at_start = true;
    if (line.len == 0 || !memchr(line.ptr, '"', line.len)) return false;
    for (size_t i = 0; i < line.len; i++) {
        if (at_start && line.ptr[i] == '"') return true;
        at_start = line.ptr[i] == delimiter || (at_start && is_padding(line.ptr[i]));
    }
    return false;
}

/* A stray quote, as in 5" disk, is text unless the row also uses quoting. */
static enum err split(struct delimited *d, struct bytes line)
{
    if (d->open_line == 0) {
        d->t->has_quotes = has_quoted_cell(line, csv_get_delim(&d->csv));
        REQUIRE(csv_set_opts(&d->csv, d->t->has_quotes ? CSV_REPALL_NL | CSV_STRICT : CSV_REPALL_NL) == 0);
        buffer_clear(&d->text);
        buffer_clear(&d->ends);
        d->open_line = d->t->line;
    }
    if (csv_parse(&d->csv, line.ptr, line.len, on_cell, on_row_end, d) != line.len ||
        csv_parse(&d->csv, "\n", 1, on_cell, on_row_end, d) != 1)
        return csv_error(&d->csv) == CSV_EPARSE ? ERR_INVALID : ERR_NOMEM;
    if (d->text.failed || d->ends.failed || !buffer_reserve(&d->cells, (cell_count(d) + 1) * sizeof(struct cell)))
        return ERR_NOMEM;
    return d->open_line > 0 ? ERR_PARTIAL : ERR_OK;
}

/* After a split. It leaves out the empty cells at the row's end. */
static struct cells cells_of(const struct delimited *d)
{
    struct cell *cells = (void *)d->cells.ptr;
    size_t count = cell_count(d);
    while (count > 0 && cell_at(d, count - 1).len == 0) count--;
    for (size_t i = 0; i < count; i++) cells[i] = (struct cell){ .title = cell_at(d, i), .text = cell_at(d, i) };
    return (struct cells){ cells, count };
}

/* The format of `quipu list` */

/* Splits at the last tab. False if there is none. */
static bool split_list_line(struct bytes line, struct bytes *ret_name, struct bytes *ret_value)
{
    const struct bytes trimmed = text_trim(line);
    const uint8_t *end = trimmed.ptr + trimmed.len, *tab = memrchr(line.ptr, '\t', (size_t)(end - line.ptr));
    if (!tab) return false;
    *ret_name = bytes_of(line.ptr, (size_t)(tab - line.ptr));
    *ret_value = bytes_of(tab + 1, (size_t)(end - tab - 1));
    return true;
}

/* A name may contain a tab, unless what it separates looks like an empty or numeric column. */
static bool has_extra_column(struct bytes name)
{
    for (const uint8_t *tab; (tab = memrchr(name.ptr, '\t', name.len)); name.len = (size_t)(tab - name.ptr)) {
        const struct bytes part = text_trim(bytes_of(tab + 1, (size_t)(name.ptr + name.len - tab - 1)));
        if (tab == name.ptr || part.len == 0 || cell_is_numeric(part)) return true;
    }
    return false;
}

static bool read_list_line(struct table *t, struct bytes line)
{
    struct bytes name, value;
    if (!split_list_line(line, &name, &value))
        return table_reject(t, "the row", line, "has no value; allowed: a name, a tab and a number") || rows_refuse(t);
    if (has_extra_column(name))
        return table_reject(t, "the row", line,
                            "has more than two columns; add a header, such as %s, or write a tab in a name as \\x09",
                            t->schema->usual_titles) ||
               rows_refuse(t);
    if (memchr(name.ptr, '\t', name.len))
        table_warn(t, WARN_TAB, "the name", name, "includes a tab; if these are columns, add a header");
    if (name.len > 1 && name.ptr[0] == '"' && name.ptr[name.len - 1] == '"')
        table_warn(t, WARN_QUOTES, "the name", name, "includes its quotes; --format csv removes them");
    if (bytes_trim(name).len != name.len)
        table_warn(t, WARN_SPACES, "the name", name, "includes outer spaces; --format csv removes them");
    const struct cell cells[] = { { .title = name, .text = name }, { .title = value, .text = value } };
    return rows_take_cells(t, (struct cells){ cells, 2 });
}

/* Rows */

static bool fail_open_quote(struct delimited *d)
{
    d->t->line = d->open_line;
    return table_fail(d->t, "a quote is not closed");
}

static bool read_row(struct delimited *d, struct bytes line)
{
    struct table *t = d->t;
    if (t->is_list) return read_list_line(t, line);
    const enum err err = split(d, line);
    if (err == ERR_OK) return d->text.len == 0 || rows_take_cells(t, cells_of(d));
    if (err == ERR_NOMEM) return table_lack_memory(t);
    if (err == ERR_PARTIAL && t->line - d->open_line < ROW_LINES_MAX) return true;
    if (d->open_line < t->line) return fail_open_quote(d);
    restart(d, t->delimiter);
    return table_reject(t, "the row", line, "has a misplaced quote; quote the whole cell and double quotes in it") ||
           rows_refuse(t);
}

/* Detection */

static void choose(struct table *t, uint8_t delimiter)
{
    t->delimiter = delimiter;
    if (t->format == FILE_DETECT) t->format = delimiter == '\t' ? FILE_TSV : FILE_CSV;
}

static enum err try_split(struct delimited *d, uint8_t delimiter, struct bytes line)
{
    restart(d, delimiter);
    const enum err err = split(d, line);
    d->open_line = 0;
    return err;
}

static bool fail_without_header(struct delimited *d)
{
    struct table *t = d->t;
    const char *quote = strrchr(d->title, '"');
    t->line = d->title_line;
    if (!t->schema->takes_pairs) {
        const bool has_any =
            d->likeliest.cells > 0 && try_split(d, d->likeliest.delimiter, buffer_view(&d->likeliest.text)) == ERR_OK;
        if (has_any) t->line = d->likeliest.line;
        return t->schema->refuse_header(t, has_any ? cells_of(d) : (struct cells){ 0 });
    }
    if (quote == d->title && !strstr(d->title, "..."))
        return table_fail(t,
                          "a quote is not closed on the first line; if the name spans lines, add a header, such as %s",
                          t->schema->usual_titles);
    return table_fail(
        t,
        "\"%s\" is neither a header with the columns name and value, nor a name and a plain number "
        "separated by a tab, comma or semicolon; correct it, add a header, or omit it with --skip %" PRIu64,
        d->title, d->title_line);
}

static bool start_pairs(struct delimited *d, uint8_t delimiter, struct bytes line)
{
    if (d->t->line <= d->t->options.skip) return true;
    if (d->title_line > 0) return fail_without_header(d);
    choose(d->t, delimiter);
    rows_start_pairs(d->t);
    return read_row(d, line);
}

/* A first row without quotes, such as a|1,500, may split in two ways. */
static void warn_of_bar(const struct delimited *d)
{
    const struct bytes name = cell_at(d, 0), value = cell_at(d, 1);
    const bool is_plain =
        !d->t->has_quotes && d->t->line > d->t->options.skip && d->title_line == 0 && cell_count(d) == 2;
    const uint8_t *bar = is_plain ? memrchr(name.ptr, '|', name.len) : NULL;
    if (bar && (value.len == 3 || value.ptr[0] == '0') &&
        cell_is_numeric(bytes_after(name, (size_t)(bar + 1 - name.ptr))))
        table_warn(d->t, WARN_DELIMITER, "the name", name,
                   "includes a bar; if bars separate the columns, add the header name|value");
}

static bool skip_title(struct delimited *d, struct bytes line)
{
    const bool is_excel_hint = bytes_starts_with(line, "sep=") && text_trim(line).len <= strlen("sep=;");
    if (d->t->line <= d->t->options.skip || is_excel_hint) return true;
    if (d->text_line == 0 && !jsonl_is_comment(line)) d->text_line = d->t->line;
    if (d->title_line == 0) {
        d->title_line = d->t->line;
        text_show(text_trim(line), d->title, sizeof d->title);
    }
    return d->t->line - d->title_line < TITLE_LINES_MAX || fail_without_header(d);
}

/* Returns whether the cells are too many for a title, and include a number or a date. */
static bool note_unknown_row(struct delimited *d, uint8_t delimiter, struct bytes line)
{
    const struct cells row = cells_of(d);
    size_t filled = 0, numbers = 0;
    for (size_t i = 0; i < row.count; i++) {
        filled += row.items[i].text.len > 0;
        numbers += cell_is_numeric(row.items[i].text);
    }
    if (filled >= 3 && numbers > 0 && !bytes_starts_with(line, "# ") && !bytes_starts_with(line, "//")) return true;
    if (row.count <= d->likeliest.cells || row.count < 2) return false;
    buffer_clear(&d->likeliest.text);
    buffer_bytes(&d->likeliest.text, line);
    d->likeliest.line = d->t->line;
    d->likeliest.cells = row.count;
    d->likeliest.delimiter = delimiter;
    return false;
}

static bool refuse_early_row(struct delimited *d, struct bytes line)
{
    if (d->likeliest.cells > 0 && d->likeliest.line < d->t->line) return fail_without_header(d);
    return table_reject(
        d->t, "the row", line,
        "has no known header above it; add a header that names the columns, such as %s, or omit a title with --skip",
        d->t->schema->usual_titles);
}

/* The semicolon is tried before the comma, so that a;1,5 is a fraction and not the name "a;1". The bar comes last,
 * because names such as auth0|123 are common. It is still chosen if the comma gives more than a pair. */
static bool detect(struct delimited *d, struct bytes line)
{
    struct table *t = d->t;
    struct bytes name, value;
    const bool takes_pairs = t->schema->takes_pairs;
    bool fits_comma = false, may_be_data = false;
    if (takes_pairs && t->format != FILE_CSV && split_list_line(line, &name, &value) && cell_is_numeric(value)) {
        t->is_list = t->line > t->options.skip;
        t->has_quotes = false;
        return start_pairs(d, '\t', line);
    }
    for (const char *next = t->format == FILE_TSV ? "\t" : DELIMITERS; *next; next++) {
        const uint8_t delimiter = (uint8_t)*next;
        const enum err err = try_split(d, delimiter, line);
        if (err == ERR_NOMEM) return table_lack_memory(t);
        if (err != ERR_OK) continue;
        if (d->text.len == 0) return true;
        if (takes_pairs && cell_is_numeric(cell_at(d, 1))) {
            fits_comma = delimiter == ',';
            if (fits_comma && cells_of(d).count > 2) continue;
            if (fits_comma) warn_of_bar(d);
            return start_pairs(d, delimiter, line);
        }
        if (rows_is_header(t, cells_of(d))) {
            choose(t, delimiter);
            return rows_take_header(t, cells_of(d));
        }
        may_be_data |= !takes_pairs && note_unknown_row(d, delimiter, line);
    }
    if (!fits_comma) return may_be_data && t->line > t->options.skip ? refuse_early_row(d, line) : skip_title(d, line);
    restart(d, ',');
    return start_pairs(d, ',', line);
}

/* A name may start with # too, so a comment has no delimiter. */
static bool is_comment(const struct table *t, struct bytes line)
{
    if (!bytes_starts_with(line, "# ")) return false;
    for (size_t i = 0; i < line.len; i++)
        if (t->delimiter ? line.ptr[i] == t->delimiter : byte_is_among(line.ptr[i], DELIMITERS)) return false;
    return true;
}

void delimited_init(struct delimited *d, struct table *t)
{
    *d = (struct delimited){ .t = t };
    REQUIRE(csv_init(&d->csv, 0) == 0);
}

void delimited_release(struct delimited *d)
{
    csv_free(&d->csv);
    buffer_release(&d->text);
    buffer_release(&d->ends);
    buffer_release(&d->cells);
    buffer_release(&d->likeliest.text);
}

bool delimited_read_line(struct delimited *d, struct bytes line)
{
    if (d->open_line == 0 && (text_trim(line).len == 0 || is_comment(d->t, line))) return true;
    return (d->t->delimiter ? read_row : detect)(d, line);
}

bool delimited_finish(struct delimited *d)
{
    if (d->open_line > 0) return fail_open_quote(d);
    return d->t->delimiter || d->title_line == 0 || fail_without_header(d);
}
