/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/parser.h"

#include "cli/table/jsonl.h"
#include "cli/table/rows.h"

#include <errno.h>
#include <inttypes.h>

#define SIGNATURE_BYTES 4
#define RDB_HEADER_BYTES 9
#define RDB_METADATA 0xfa
#define TAR_MAGIC_OFFSET 257
#define UTF8_BOM "\xef\xbb\xbf"
#define LINE_BYTES_MAX ((size_t)TABLE_ROW_MIB_MAX << 20)

/* For an error in a line that has not been counted yet. */
static struct table *next_line(struct table_parser *r)
{
    r->t->line++;
    return r->t;
}

static const char *encoding_of(struct bytes head, const char *given)
{
    if (bytes_starts_with(head, UTF8_BOM)) return NULL;
    if (head.len >= 4 && (memcmp(head.ptr, "\xff\xfe\0\0", 4) == 0 || memcmp(head.ptr, "\0\0\xfe\xff", 4) == 0))
        return "UTF-32";
    if (bytes_starts_with(head, "\xff\xfe") || bytes_starts_with(head, "\xfe\xff")) return "UTF-16";
    return given;
}

static bool start(struct table_parser *r)
{
    const struct bytes head = buffer_view(&r->raw);
    r->has_started = true;
    if (bytes_starts_with(head, GZIP_SIGNATURE))
        return table_fail(next_line(r), "the file is compressed twice; run gunzip first");
    if (bytes_starts_with(head, "PK\x03\x04") || bytes_starts_with(head, "\xd0\xcf\x11\xe0"))
        return table_fail(next_line(r), "the file is a workbook or a zip archive; save the sheet as CSV");
    r->encoding = encoding_of(head, r->t->options.encoding);
    if (!r->encoding) return true;
    r->converter = iconv_open("UTF-8", r->encoding);
    r->converts = (intptr_t)r->converter != -1;
    return r->converts || table_fail(next_line(r), "the encoding \"%s\" is unknown; see iconv --list", r->encoding);
}

/* Moves complete characters from raw to text. False at an invalid one. */
static bool convert(struct table_parser *r)
{
    if (!r->converts || r->raw.len == 0) {
        buffer_bytes(&r->text, buffer_view(&r->raw));
        buffer_clear(&r->raw);
        return true;
    }
    char *from = (char *)r->raw.ptr;
    size_t left = r->raw.len;
    int cause = E2BIG;
    while (cause == E2BIG) {
        char converted[1 << 14], *to = converted;
        size_t room = sizeof converted;
        cause = iconv(r->converter, &from, &left, &to, &room) == (size_t)-1 ? errno : 0;
        buffer_bytes(&r->text, bytes_of(converted, sizeof converted - room));
    }
    buffer_drop(&r->raw, r->raw.len - left);
    return cause != EILSEQ;
}

/* Advice for a file whose first line is not text, or NULL. Text may begin with the same letters. */
static const char *explain_binary(struct bytes line)
{
    if ((bytes_starts_with(line, "REDIS0") || bytes_starts_with(line, "VALKEY")) && line.len > RDB_HEADER_BYTES &&
        line.ptr[RDB_HEADER_BYTES] == RDB_METADATA)
        return "the file is a Redis dump; load it into Redis and import from redis://HOST:PORT";
    if (line.len > TAR_MAGIC_OFFSET + 5 && memcmp(line.ptr + TAR_MAGIC_OFFSET - 1, "\0ustar", 6) == 0)
        return "the file is a tar archive; for a backup, use quipu restore";
    if (line.len >= 4 && line.ptr[0] * line.ptr[1] == 0 && line.ptr[2] * line.ptr[3] == 0)
        return "the file has NUL bytes; if it is text, name its encoding, as in --encoding UTF-16LE";
    return NULL;
}

/* Concatenated files have byte order marks on later lines too. */
static struct bytes without_bom(struct bytes line)
{
    return bytes_starts_with(line, UTF8_BOM) ? bytes_of(line.ptr + 3, line.len - 3) : line;
}

/* Counts the line if it is a code fence, and not the text of a quoted cell. */
static bool skips_fence(struct table_parser *r, struct bytes line)
{
    if (r->delimited.open_line > 0 || line.len > LINE_BYTES_MAX) return false;
    if (rows_skips_fence(next_line(r), without_bom(line))) return true;
    r->t->line--;
    return false;
}

/* Only the first line that is not blank, a fence or a comment decides. It may be longer than a row, and then has
 * arrived only in part. */
static bool starts_items(struct table_parser *r, struct bytes line)
{
    if (r->has_content) return false;
    line = without_bom(bytes_of(line.ptr, line.len < LINE_BYTES_MAX ? line.len : LINE_BYTES_MAX));
    r->has_content = text_trim(line).len > 0 && !jsonl_is_comment(line);
    return (r->t->format == FILE_DETECT || r->t->format == FILE_JSONL) && json_items_detect(r->t, line);
}

static bool read_items(struct table_parser *r, struct bytes text)
{
    const bool ok = json_items_feed(&r->items, r->t, text);
    buffer_clear(&r->text);
    return ok;
}

static bool read_line(struct table_parser *r, struct bytes line)
{
    struct table *t = next_line(r);
    const char *advice = t->line == 1 ? explain_binary(line) : NULL;
    if (advice) return table_fail(t, "%s", advice);
    if (line.len > LINE_BYTES_MAX)
        return table_fail(t, "the line is longer than %u MiB; write one row per line", TABLE_ROW_MIB_MAX);
    line = without_bom(line);
    if (t->format == FILE_DETECT && jsonl_detect(line)) {
        if (r->delimited.text_line > 0) {
            t->line = r->delimited.text_line;
            return table_fail(
                t, "the line is not JSON, unlike a later one; correct it, or omit it with --skip %" PRIu64, t->line);
        }
        t->format = FILE_JSONL;
    }
    return t->format == FILE_JSONL ? jsonl_read_line(t, line) : delimited_read_line(&r->delimited, line);
}

/* A writer may not have finished it. Half a row can look whole, but half a JSON object cannot. */
static bool read_unended_line(struct table_parser *r, struct bytes line)
{
    struct table *t = r->t;
    const bool is_object = json_cells_read(&t->json, without_bom(line), &(struct cells){ 0 }) == ERR_OK;
    if (text_trim(line).len == 0 || is_object || t->end == END_OF_CLOSED_FILE) return read_line(r, line);
    if (t->end == END_OF_OPEN_FILE) {
        t->waiting_line = r->delimited.open_line > 0 ? r->delimited.open_line : t->line + 1;
        r->delimited.open_line = 0;
        return true;
    }
    if (t->delimiter && t->schema->cut_off_advice) {
        table_warn(next_line(r), WARN_LINE_END, "the last line", line, "has no line end; %s",
                   t->options.must_be_whole ? "if the file was cut off, repeat the command with the whole file"
                                            : t->schema->cut_off_advice);
        t->line--;
    }
    return read_line(r, line);
}

static bool read_lines(struct table_parser *r, bool is_end)
{
    size_t at = 0;
    if (r->text.len == 0) return true;
    if (r->t->has_items) return read_items(r, buffer_view(&r->text));
    if (!r->line_end) {
        const bool is_full = r->text.len > LINE_BYTES_MAX;
        const bool has_line_feed = memchr(r->text.ptr, '\n', is_full ? LINE_BYTES_MAX + 1 : r->text.len);
        if (!has_line_feed && !is_full && !is_end) return true;
        r->line_end = has_line_feed ? '\n' : '\r';
    }
    while (at < r->text.len) {
        const uint8_t *line = r->text.ptr + at, *end = memchr(line, r->line_end, r->text.len - at);
        const size_t len = end ? (size_t)(end - line) : r->text.len - at;
        if (!end && !is_end && len <= LINE_BYTES_MAX) break;
        const size_t next = at + len + (end != NULL);
        if (skips_fence(r, bytes_of(line, len))) {
            at = next;
            continue;
        }
        if (starts_items(r, bytes_of(line, len))) {
            r->t->format = FILE_JSONL;
            r->t->has_items = true;
            r->t->line = 0;
            return read_items(r, without_bom(bytes_of(line, r->text.len - at)));
        }
        if (!(end || len > LINE_BYTES_MAX ? read_line : read_unended_line)(r, bytes_of(line, len))) return false;
        at = next;
    }
    buffer_drop(&r->text, at);
    return true;
}

void table_parser_init(struct table_parser *r, struct table *t)
{
    *r = (struct table_parser){ .t = t };
    t->format = t->options.format;
    t->layout = layout_find(t->columns, (struct cells){ 0 });
    delimited_init(&r->delimited, t);
}

void table_parser_release(struct table_parser *r)
{
    if (r->converts) REQUIRE(iconv_close(r->converter) == 0);
    gunzip_release(&r->gzip);
    buffer_release(&r->raw);
    buffer_release(&r->text);
    delimited_release(&r->delimited);
    json_items_release(&r->items);
}

static bool feed_text(void *reader, struct bytes chunk)
{
    struct table_parser *r = reader;
    const bool is_end = chunk.len == 0;
    buffer_bytes(&r->raw, chunk);
    if (r->raw.failed) return table_lack_memory(r->t);
    if (!r->has_started && r->raw.len < SIGNATURE_BYTES && !is_end) return true;
    if (!r->has_started && !start(r)) return false;
    const bool is_valid = convert(r) && !(is_end && r->raw.len > 0);
    if (r->text.failed) return table_lack_memory(r->t);
    if (!read_lines(r, is_end && is_valid)) return false;
    if (!is_valid) return table_fail(next_line(r), "the text is not valid %s; save the file as UTF-8", r->encoding);
    if (!is_end) return true;
    if (r->t->has_items && !json_items_finish(&r->items, r->t)) return false;
    if (r->t->format != FILE_JSONL && !delimited_finish(&r->delimited)) return false;
    if (r->t->schema->finish) r->t->schema->finish(r->t);
    return true;
}

static bool feed_gzip(struct table_parser *r, struct bytes chunk)
{
    if (gunzip_feed(&r->gzip, chunk, feed_text, r)) return chunk.len > 0 || feed_text(r, chunk);
    return r->gzip.error && table_fail(next_line(r), "%s", r->gzip.error);
}

bool table_parser_feed(struct table_parser *r, struct bytes chunk)
{
    if (r->is_gzip) return feed_gzip(r, chunk);
    /* The first byte of the signature may have arrived alone. */
    const struct bytes first = bytes_of(GZIP_SIGNATURE, r->raw.len == 1);
    r->is_gzip = !r->has_started && bytes_equal(buffer_view(&r->raw), first) &&
                 bytes_starts_with(chunk, &GZIP_SIGNATURE[first.len]);
    if (!r->is_gzip) return feed_text(r, chunk);
    buffer_clear(&r->raw);
    return (first.len == 0 || feed_gzip(r, first)) && feed_gzip(r, chunk);
}
