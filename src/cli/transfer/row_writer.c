/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/row_writer.h"

#include "cli/table/csv_text.h"
#include "http/json.h"
#include "os/text.h"

/* Valid UTF-8, with \u escapes for the characters that `quipu list` does not print either. */
static void write_json_text(struct buffer *out, struct bytes text)
{
    buffer_u8(out, '"');
    for (size_t len; text.len > 0; text = bytes_of(text.ptr + len, text.len - len)) {
        if ((len = json_plain_len(text)) > 0) {
            buffer_bytes(out, bytes_of(text.ptr, len));
            continue;
        }
        uint32_t point = text.ptr[0];
        if (point == '"' || point == '\\') buffer_u8(out, '\\');
        if ((len = text_shown_bytes(text)) > 0) {
            buffer_bytes(out, bytes_of(text.ptr, len));
            continue;
        }
        len = point < 0x80 ? 1 : point < 0xe0 ? 2 : point < 0xf0 ? 3 : 4;
        if (len > 1) point &= 0x7fU >> len;
        for (size_t i = 1; i < len; i++) point = point << 6 | (text.ptr[i] & 0x3fU);
        if (point > 0xffff) /* a surrogate pair */
            buffer_printf(out, "\\u%04x\\u%04x", 0xd800 + ((point - 0x10000) >> 10), 0xdc00 + (point & 0x3ff));
        else
            buffer_printf(out, "\\u%04x", point);
    }
    buffer_u8(out, '"');
}

void row_write_json_member(struct buffer *out, const char *key, struct bytes text)
{
    buffer_text(out, key);
    if (utf8_is_valid(text)) {
        buffer_text(out, "\":");
        write_json_text(out, text);
    } else {
        buffer_text(out, "_base64\":\"");
        base64_write(out, text);
        buffer_u8(out, '"');
    }
}

/* Only numbers go into the value column, where import accepts the changes that spreadsheets make to them. */
static bool uses_text_column(const struct row *row)
{
    if (!row->has_text || row->type == DATA_ZSET || (row->type == DATA_METER && !row_has_ids(row))) return false;
    return value_of_bytes(row->text).form == VALUE_TEXT;
}

static void write_json(struct buffer *out, const struct row *row)
{
    row_write_json_member(out, "{\"name", row->name);
    if (row->type != DATA_COUNTER && row->type != DATA_HASH)
        buffer_printf(out, ",\"type\":\"%s\"", data_type_name(row->type));
    if (data_type_has_members(row->type)) row_write_json_member(out, ",\"field", row->field);
    if (row->has_text) {
        row_write_json_member(out, uses_text_column(row) ? ",\"text" : ",\"value", row->text);
    } else if (row->type != DATA_SET) {
        buffer_text(out, ",\"value\":");
        buffer_decimal(out, row->value);
    }
    buffer_text(out, ",\"db\":");
    buffer_decimal(out, row->db);
    if (row->expires_at_ms > 0) {
        buffer_text(out, ",\"expires_at_ms\":");
        buffer_decimal(out, row->expires_at_ms);
    }
    buffer_u8(out, '}');
}

/* As `quipu list`, but also escapes what a spreadsheet would evaluate, convert, unquote or trim. */
static void write_tsv_text(struct buffer *out, struct bytes text)
{
    for (struct bytes rest = text; rest.len > 0;) {
        char shown[TEXT_CHARACTER_BYTES_MAX];
        const uint8_t *at = rest.ptr, byte = *at;
        const bool is_first = rest.len == text.len;
        const size_t len = text_show_next(&rest, shown);
        if (byte == '"' || (byte == ' ' && (is_first || rest.len == 0)) || (is_first && csv_text_needs_guard(text)))
            for (; at < rest.ptr; at++) buffer_printf(out, "\\x%02x", *at);
        else
            buffer_bytes(out, bytes_of(shown, len));
    }
}

static void write_csv_text(struct buffer *out, struct bytes text)
{
    if (text.len > 0) csv_text_write(out, text);
}

static void write_csv_base64(struct buffer *out, struct bytes bytes)
{
    struct buffer encoded = { 0 };
    base64_write(&encoded, bytes);
    out->failed |= encoded.failed;
    write_csv_text(out, buffer_view(&encoded));
    buffer_release(&encoded);
}

static void write_cells(struct buffer *out, const struct row *row, uint8_t delimiter,
                        void (*write_text)(struct buffer *, struct bytes))
{
    write_text(out, row->name);
    buffer_u8(out, delimiter);
    if (!row->has_text && row->type != DATA_SET) buffer_decimal(out, row->value);
    if (row->has_text && !uses_text_column(row)) buffer_bytes(out, row->text);
    buffer_u8(out, delimiter);
    buffer_decimal(out, row->db);
    buffer_u8(out, delimiter);
    buffer_text(out, data_type_name(row->type));
    buffer_u8(out, delimiter);
    write_text(out, row->field);
    buffer_u8(out, delimiter);
    if (row->expires_at_ms > 0) cell_time_write(out, row->expires_at_ms);
}

void row_write_header(struct buffer *out, enum file_format format)
{
    if (format == FILE_CSV) buffer_text(out, "name,value,db,type,field,expires_at,encoding,text\n");
    if (format == FILE_TSV) buffer_text(out, "name\tvalue\tdb\ttype\tfield\texpires_at\ttext\n");
}

static bool needs_encoding(struct bytes text)
{
    return csv_text_needs_guard(text) && !csv_text_is_formula(text);
}

void row_write(struct buffer *out, enum file_format format, const struct row *row)
{
    const struct bytes text = uses_text_column(row) ? row->text : bytes_of(NULL, 0);
    if (format == FILE_CSV) {
        const bool encodes = cell_is_binary(row->name) || cell_is_binary(row->field) || cell_is_binary(text);
        const bool guards = needs_encoding(row->name) || needs_encoding(row->field) || needs_encoding(text);
        write_cells(out, row, ',', encodes ? write_csv_base64 : write_csv_text);
        buffer_text(out, encodes ? ",base64," : guards ? "," ROW_GUARDED "," : ",,");
        (encodes ? write_csv_base64 : write_csv_text)(out, text);
    } else if (format == FILE_TSV) {
        write_cells(out, row, '\t', write_tsv_text);
        buffer_u8(out, '\t');
        write_tsv_text(out, text);
    } else {
        write_json(out, row);
    }
    buffer_u8(out, '\n');
}
