/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/delimited.h"

#include "cli/transfer/cell.h"
#include "cli/transfer/jsonl.h"
#include "os/text.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#define DELIMITERS "\t;,|"
#define TITLE_LINES_MAX 100
#define ROW_LINES_MAX 2100 /* a name and a field may consist of line feeds */
#define UNIT_WORDS                                                                                                     \
    "usd eur gbp $ € £ cents credits tokens requests calls count units ms s seconds minutes hours bytes kb mb gb "  \
    "kwh text integer number date datetime timestamp "
#define ADD_HEADER "add a header that names the columns, such as name, value and ttl_ms"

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
        d->in->has_quotes = has_quoted_cell(line, csv_get_delim(&d->csv));
        REQUIRE(csv_set_opts(&d->csv, d->in->has_quotes ? CSV_REPALL_NL | CSV_STRICT : CSV_REPALL_NL) == 0);
        buffer_clear(&d->text);
        buffer_clear(&d->ends);
        d->open_line = d->in->line;
    }
    if (csv_parse(&d->csv, line.ptr, line.len, on_cell, on_row_end, d) != line.len ||
        csv_parse(&d->csv, "\n", 1, on_cell, on_row_end, d) != 1)
        return csv_error(&d->csv) == CSV_EPARSE ? ERR_INVALID : ERR_NOMEM;
    if (d->text.failed || d->ends.failed) return ERR_NOMEM;
    return d->open_line > 0 ? ERR_PARTIAL : ERR_OK;
}

/* Headers */

static bool is_header(const struct delimited *d)
{
    bool has_name = false, has_value = false;
    for (size_t i = 0; i < cell_count(d); i++) {
        const enum column column = column_find(d->in, cell_at(d, i));
        has_name |= column == COLUMN_NAME || column == COLUMN_NAME_BASE64;
        has_value |= column == COLUMN_VALUE || column == COLUMN_VALUE_STRING;
        has_value |=
            d->in->reads_all_types && (column == COLUMN_TYPE || column == COLUMN_TEXT || column == COLUMN_TEXT_BASE64);
    }
    return has_name && has_value;
}

static bool read_header(struct delimited *d)
{
    d->has_header = d->follows_header = true;
    buffer_clear(&d->columns);
    for (size_t i = 0; i < cell_count(d); i++) {
        const struct bytes title = cell_at(d, i);
        const enum column column = column_find(d->in, title);
        if (column != COLUMN_IGNORED && d->columns.len > 0 && memchr(d->columns.ptr, (int)column, d->columns.len))
            return input_reject(d->in, "the column", title, "means the same as an earlier one; rename one");
        if (column == COLUMN_IGNORED && title.len > 0)
            input_warn(d->in, WARN_COLUMN, "the column", title, "is ignored, like all unknown columns");
        buffer_u8(&d->columns, (uint8_t)column);
    }
    if (d->columns.failed) return input_fail(d->in, "%s", err_text(ERR_NOMEM));
    while (cell_at(d, d->columns.len - 1).len == 0) d->columns.len--;
    return true;
}

/* Rows that are not data. They are recognized only after they have failed, so a wrong guess loses no row. */

static bool is_ruler(const struct delimited *d)
{
    for (size_t i = 0; i < d->text.len; i++)
        if (!memchr("-=+:| ", d->text.ptr[i], 6)) return false;
    return memmem(d->text.ptr, d->text.len, "--", 2) || memmem(d->text.ptr, d->text.len, "==", 2);
}

/* The first column usually has names, and a meter may be called "tokens". */
static bool is_unit(struct bytes cell, size_t column)
{
    return bytes_starts_with(cell, "(") || bytes_starts_with(cell, "[") || memmem(cell.ptr, cell.len, "yyyy", 4) ||
           memmem(cell.ptr, cell.len, "YYYY", 4) || text_is_listed(cell, "utc gmt ") ||
           (column > 0 && text_is_listed(cell, UNIT_WORDS));
}

static bool is_row_of_units(const struct delimited *d)
{
    bool has_unit = cell_at(d, 0).len == 0; /* a column of names has none */
    for (size_t i = 0; i < cell_count(d); i++) {
        struct cell_number room;
        struct bytes currency;
        const struct bytes cell = text_trim(cell_at(d, i));
        if (cell.len == 0) continue;
        if (isdigit(cell.ptr[0]) || cell_is_numeric(cell_strip_money(cell, &room, &currency))) return false;
        has_unit |= is_unit(cell, i);
    }
    return has_unit && d->follows_header;
}

/* Several words in the first cell and no other cell, such as "(2 rows)". */
static bool is_note(const struct delimited *d)
{
    const struct bytes first = cell_at(d, 0);
    return d->columns.len > 1 && first.len == d->text.len && memchr(first.ptr, ' ', first.len) &&
           !isdigit(first.ptr[0]);
}

/* The advice for an invalid cell would mislead for such a row, so only the cause is kept. */
static void explain_failed_row(struct delimited *d)
{
    struct input *in = d->in;
    if (!in->error[0] || d->text.len == 0) return;
    const char *kind = is_ruler(d) ? "a ruler" : is_row_of_units(d) ? "a row of units" : is_note(d) ? "a note" : NULL;
    if (!kind) return;
    char cause[INPUT_ERROR_BYTES / 2], skip[64] = "";
    const char *advice = strstr(in->error, "; ");
    snprintf(cause, sizeof cause, "%.*s", (int)(advice ? (size_t)(advice - in->error) : strlen(in->error)), in->error);
    if (!d->has_rows) snprintf(skip, sizeof skip, ", or omit it with --skip %" PRIu64, in->line);
    input_fail(in, "this looks like %s, not data (%s); remove it%s", kind, cause, skip);
}

/* Call after each row that is not a header. Returns `is_read`. */
static bool end_row(struct delimited *d, bool is_read)
{
    if (!is_read) explain_failed_row(d);
    d->follows_header = false;
    d->has_rows = true;
    return is_read;
}

/* Rows */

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

static bool read_list_line(struct input *in, struct bytes line)
{
    struct bytes cells[COLUMNS_COUNT] = { 0 };
    if (!split_list_line(line, &cells[COLUMN_NAME], &cells[COLUMN_VALUE]))
        return input_reject(in, "the row", line, "has no value; allowed: a name, a tab and an integer");
    const struct bytes name = cells[COLUMN_NAME];
    if (has_extra_column(name))
        return input_reject(in, "the row", line,
                            "has more than two columns; " ADD_HEADER ", or write a tab in a name as \\x09");
    if (memchr(name.ptr, '\t', name.len))
        input_warn(in, WARN_TAB, "the name", name, "includes a tab; if these are columns, add a header");
    if (name.len > 1 && name.ptr[0] == '"' && name.ptr[name.len - 1] == '"')
        input_warn(in, WARN_QUOTES, "the name", name, "includes its quotes; --format csv removes them");
    if (text_trim(name).len != name.len)
        input_warn(in, WARN_SPACES, "the name", name, "includes outer spaces; --format csv removes them");
    return columns_emit(in, cells);
}

/* libcsv drops only ASCII spaces, and does not tell which cells were quoted. Export writes other spaces unquoted in
 * TSV, so a name loses them only in a CSV row without quotes. */
static struct bytes trim_name(const struct delimited *d, const char *what, struct bytes cell)
{
    const struct bytes trimmed = text_trim(cell);
    if (trimmed.len == cell.len) return cell;
    if (!d->in->has_quotes && d->in->format == FILE_CSV) return trimmed;
    const size_t end = (size_t)(trimmed.ptr - cell.ptr) + trimmed.len;
    if ((trimmed.ptr > cell.ptr && !isascii(cell.ptr[0])) || (end < cell.len && !isascii(cell.ptr[cell.len - 1])))
        input_warn(d->in, WARN_SPACES, what, cell, "includes outer spaces, such as a no-break space");
    return cell;
}

/* Whether the cell names a type with members. */
static bool is_collection(struct bytes cell)
{
    enum data_type type;
    return data_type_parse(cell, &type) && data_type_has_members(type);
}

/* SQL dumps write an absent value as \N or NULL. A name may be either, and so may a field and text. */
static void clean_cells(const struct delimited *d, struct bytes cells[COLUMNS_COUNT])
{
    const struct bytes null_escape = bytes_of_text("\\N"), empty = bytes_of_text("");
    for (enum column column = COLUMN_NAME_BASE64; column < COLUMNS_COUNT; column++) {
        if (cells[column].len == 0 || column == COLUMN_FIELD || column == COLUMN_TEXT) continue;
        const bool is_base64 =
            column == COLUMN_NAME_BASE64 || column == COLUMN_FIELD_BASE64 || column == COLUMN_TEXT_BASE64;
        cells[column] = text_trim(cells[column]);
        if (bytes_equal(cells[column], null_escape) || (!is_base64 && bytes_equal_folded(cells[column], "null")))
            cells[column] = empty;
    }
    struct bytes *field = &cells[COLUMN_FIELD];
    const bool is_null = bytes_equal(*field, null_escape), may_be_null = bytes_equal(*field, bytes_of_text("NULL"));
    if (cells[COLUMN_TYPE].len == 0 && may_be_null)
        input_warn(d->in, WARN_NULL, "the field", *field, "is read as a hash field; for a counter, leave it empty");
    else if ((is_null || may_be_null) && !is_collection(cells[COLUMN_TYPE]))
        *field = empty;
    struct bytes *text = &cells[COLUMN_TEXT];
    const bool has_no_text = cells[COLUMN_VALUE].len > 0 || bytes_equal_folded(cells[COLUMN_TYPE], "set");
    if (has_no_text && (bytes_equal(*text, null_escape) || bytes_equal(*text, bytes_of_text("NULL")))) *text = empty;
    cells[COLUMN_NAME] = trim_name(d, "the name", cells[COLUMN_NAME]);
    *field = trim_name(d, "the field", *field);
}

static bool fits_columns(struct delimited *d)
{
    for (size_t i = d->columns.len; i < cell_count(d); i++) {
        if (cell_at(d, i).len == 0) continue;
        return input_reject(d->in, "the cell", cell_at(d, i),
                            d->has_header ? "is beyond the header's columns; quote cells that contain the delimiter"
                                          : "makes more than two columns; " ADD_HEADER);
    }
    return true;
}

/* Without the empty cells at its end. Empty without memory. */
static struct row_cells event_cells(struct delimited *d)
{
    size_t count = cell_count(d);
    while (count > 0 && cell_at(d, count - 1).len == 0) count--;
    struct row_cell *cells = (void *)buffer_reserve(&d->cells, (count + 1) * sizeof *cells);
    for (size_t i = 0; cells && i < count; i++)
        cells[i] = (struct row_cell){ .title = cell_at(d, i), .text = cell_at(d, i) };
    return (struct row_cells){ cells, cells ? count : 0 };
}

static bool read_event_cells(struct delimited *d)
{
    struct input *in = d->in;
    const struct row_cells row = event_cells(d);
    if (row.count == 0) return row.items || input_fail(in, "%s", err_text(ERR_NOMEM));
    if (d->has_header && !in->events->is_header(in, row)) /* concatenated files have several */
        return end_row(d, fits_columns(d) && in->events->read_row(in, row)) || input_skip_row(in);
    d->has_header = d->follows_header = true;
    buffer_clear(&d->columns);
    for (size_t i = 0; i < row.count; i++) buffer_u8(&d->columns, COLUMN_IGNORED);
    return d->columns.failed ? input_fail(in, "%s", err_text(ERR_NOMEM)) : in->events->read_header(in, row);
}

static bool emit_cells(struct delimited *d, struct bytes cells[COLUMNS_COUNT])
{
    clean_cells(d, cells);
    return fits_columns(d) && columns_emit(d->in, cells);
}

static bool read_cells(struct delimited *d)
{
    struct bytes cells[COLUMNS_COUNT] = { 0 };
    if (d->text.len == 0) return true;
    for (size_t i = 0; i < d->columns.len; i++) cells[d->columns.ptr[i]] = cell_at(d, i);
    if (!cell_is_numeric(cells[COLUMN_VALUE]) && cells[COLUMN_VALUE].len > 0 && !is_collection(cells[COLUMN_TYPE]) &&
        is_header(d)) {
        if (d->has_header) return read_header(d); /* concatenated files */
        return input_fail(d->in, "a header follows rows of data; if those are titles, pass --skip %" PRIu64,
                          d->in->line - 1);
    }
    if (d->in->line > d->in->skip) return end_row(d, emit_cells(d, cells));
    const struct input_checkpoint before = input_begin_skipped(d->in);
    return end_row(d, input_end_skipped(d->in, before, emit_cells(d, cells)));
}

static bool fail_open_quote(struct delimited *d)
{
    d->in->line = d->open_line;
    return input_fail(d->in, "a quote is not closed");
}

static bool read_row(struct delimited *d, struct bytes line)
{
    if (d->in->is_list) return read_list_line(d->in, line);
    const enum err err = split(d, line);
    if (err == ERR_OK) return d->in->events ? read_event_cells(d) : read_cells(d);
    if (err == ERR_NOMEM) return input_fail(d->in, "%s", err_text(err));
    if (err == ERR_PARTIAL && d->in->line - d->open_line < ROW_LINES_MAX) return true;
    if (d->open_line < d->in->line) return fail_open_quote(d);
    restart(d, d->delimiter);
    input_reject(d->in, "the row", line, "has a misplaced quote; quote the whole cell and double quotes in it");
    return input_skip_row(d->in);
}

/* Detection */

static void choose(struct delimited *d, uint8_t delimiter)
{
    d->delimiter = delimiter;
    d->in->has_semicolons = delimiter == ';';
    if (d->in->format == FILE_DETECT) d->in->format = delimiter == '\t' ? FILE_TSV : FILE_CSV;
}

static enum err try_split(struct delimited *d, uint8_t delimiter, struct bytes line)
{
    restart(d, delimiter);
    const enum err err = split(d, line);
    d->open_line = 0;
    return err;
}

static bool fail_event_header(struct delimited *d)
{
    const bool has_any =
        d->likeliest.cells > 0 && try_split(d, d->likeliest.delimiter, buffer_view(&d->likeliest.text)) == ERR_OK;
    if (has_any) d->in->line = d->likeliest.line;
    return d->in->events->refuse_header(d->in, has_any ? event_cells(d) : (struct row_cells){ 0 });
}

static bool fail_title(struct delimited *d)
{
    const char *quote = strrchr(d->title, '"');
    d->in->line = d->title_line;
    if (d->in->events) return fail_event_header(d);
    if (quote == d->title && !strstr(d->title, "..."))
        return input_fail(d->in, "a quote is not closed on the first line; if the name spans lines, " ADD_HEADER);
    return input_fail(d->in,
                      "\"%s\" is neither a header with the columns name and value, nor a name and an integer separated "
                      "by a tab, comma or semicolon; correct it, or omit it with --skip %" PRIu64,
                      d->title, d->title_line);
}

static bool start_without_header(struct delimited *d, uint8_t delimiter, struct bytes line)
{
    if (d->in->line <= d->in->skip) return true;
    if (d->title_line > 0) return fail_title(d);
    choose(d, delimiter);
    buffer_u8(&d->columns, COLUMN_NAME);
    buffer_u8(&d->columns, COLUMN_VALUE);
    return d->columns.failed ? input_fail(d->in, "%s", err_text(ERR_NOMEM)) : read_row(d, line);
}

/* A first row without quotes, such as a;1,5 or a|1,500, may split in two ways. */
static bool start_with_row(struct delimited *d, uint8_t delimiter, struct bytes line)
{
    int64_t number;
    const struct bytes name = cell_at(d, 0), value = cell_at(d, 1);
    const bool is_plain = !d->in->has_quotes && d->in->line > d->in->skip && d->title_line == 0 && cell_count(d) == 2;
    const uint8_t *bar = is_plain && delimiter == ',' ? memrchr(name.ptr, '|', name.len) : NULL;
    if (is_plain && delimiter == ';' && memchr(value.ptr, ',', value.len) && cell_read_integer(value, &number) &&
        !d->in->reads_all_types)
        return input_reject(
            d->in, "the value", value,
            "has a fraction or thousands separators; if the semicolon belongs to the name, quote the name");
    if (bar && (value.len == 3 || value.ptr[0] == '0') &&
        cell_is_numeric(bytes_of(bar + 1, (size_t)(name.ptr + name.len - bar - 1))))
        input_warn(d->in, WARN_DELIMITER, "the name", name,
                   "includes a bar; if bars separate the columns, add the header name|value");
    return start_without_header(d, delimiter, line);
}

/* Whether the cells are too many for a title, and include a number or a date. */
static bool looks_like_event(const struct delimited *d)
{
    size_t filled = 0, numbers = 0;
    for (size_t i = 0; i < cell_count(d); i++) {
        filled += cell_at(d, i).len > 0;
        numbers += cell_is_numeric(cell_at(d, i));
    }
    return filled >= 3 && numbers > 0;
}

static bool skip_title(struct delimited *d, struct bytes line)
{
    const bool is_excel_hint = bytes_starts_with(line, "sep=") && text_trim(line).len <= strlen("sep=;");
    if (d->in->line <= d->in->skip || is_excel_hint) return true;
    if (d->text_line == 0 && !jsonl_is_comment(line)) d->text_line = d->in->line;
    if (d->title_line == 0) {
        d->title_line = d->in->line;
        text_show(text_trim(line), d->title, sizeof d->title);
    }
    return d->in->line - d->title_line < TITLE_LINES_MAX || fail_title(d);
}

static bool detect_event_header(struct delimited *d, struct bytes line)
{
    struct input *in = d->in;
    bool may_be_event = false;
    for (const char *next = in->format == FILE_TSV ? "\t" : DELIMITERS; *next; next++) {
        const enum err err = try_split(d, (uint8_t)*next, line);
        if (err == ERR_NOMEM) return input_fail(in, "%s", err_text(err));
        if (err != ERR_OK) continue;
        if (d->text.len == 0) return true;
        const struct row_cells row = event_cells(d);
        if (in->events->is_header(in, row)) {
            choose(d, (uint8_t)*next);
            return read_event_cells(d);
        }
        const bool is_event = looks_like_event(d) && !bytes_starts_with(line, "# ") && !bytes_starts_with(line, "//");
        may_be_event |= is_event;
        if (is_event || row.count <= d->likeliest.cells || row.count < 2) continue;
        buffer_clear(&d->likeliest.text);
        buffer_bytes(&d->likeliest.text, line);
        d->likeliest.line = in->line;
        d->likeliest.cells = row.count;
        d->likeliest.delimiter = (uint8_t)*next;
    }
    if (!may_be_event || in->line <= in->skip) return skip_title(d, line);
    if (d->likeliest.cells > 0 && d->likeliest.line < in->line) return fail_event_header(d);
    return input_reject(
        in, "the row", line,
        "has no known header above it; add a header that names the columns, such as %s, or omit a title with --skip",
        in->events->usual_titles);
}

/* The semicolon is tried before the comma, so that a;1,5 is a fraction and not the name "a;1". The bar comes last,
 * because names such as auth0|123 are common. It is still chosen if the comma gives more than two cells. */
static bool detect(struct delimited *d, struct bytes line)
{
    struct input *in = d->in;
    struct bytes name, value;
    bool fits_comma = false;
    if (in->format != FILE_CSV && split_list_line(line, &name, &value) && cell_is_numeric(value)) {
        in->is_list = in->line > in->skip;
        return start_without_header(d, '\t', line);
    }
    for (const char *next = in->format == FILE_TSV ? "\t" : DELIMITERS; *next; next++) {
        const enum err err = try_split(d, (uint8_t)*next, line);
        if (err == ERR_NOMEM) return input_fail(in, "%s", err_text(err));
        if (err != ERR_OK) continue;
        if (d->text.len == 0) return true;
        if (cell_is_numeric(cell_at(d, 1))) {
            if (*next != ',' || d->text.len == cell_at(d, 0).len + cell_at(d, 1).len)
                return start_with_row(d, (uint8_t)*next, line);
            fits_comma = true;
        } else if (is_header(d)) {
            choose(d, (uint8_t)*next);
            return read_header(d);
        }
    }
    if (fits_comma) {
        restart(d, ',');
        return start_without_header(d, ',', line);
    }
    return skip_title(d, line);
}

/* A name may start with # too, so a comment has no delimiter. */
static bool is_comment(const struct delimited *d, struct bytes line)
{
    if (!bytes_starts_with(line, "# ")) return false;
    for (size_t i = 0; i < line.len; i++)
        if (d->delimiter ? line.ptr[i] == d->delimiter : strchr("\t;|,", line.ptr[i]) != NULL) return false;
    return true;
}

void delimited_init(struct delimited *d, struct input *in)
{
    *d = (struct delimited){ .in = in };
    REQUIRE(csv_init(&d->csv, 0) == 0);
}

void delimited_release(struct delimited *d)
{
    csv_free(&d->csv);
    buffer_release(&d->columns);
    buffer_release(&d->text);
    buffer_release(&d->ends);
    buffer_release(&d->cells);
    buffer_release(&d->likeliest.text);
}

bool delimited_read_line(struct delimited *d, struct bytes line)
{
    if (d->open_line == 0 && (text_trim(line).len == 0 || is_comment(d, line))) return true;
    if (d->delimiter) return read_row(d, line);
    return d->in->events ? detect_event_header(d, line) : detect(d, line);
}

bool delimited_finish(struct delimited *d)
{
    if (d->open_line > 0) return fail_open_quote(d);
    return d->delimiter || d->title_line == 0 || fail_title(d);
}
