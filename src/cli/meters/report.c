/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/report.h"

#include "cli/ask.h"
#include "cli/transfer/cell.h"
#include "cli/transfer/row_writer.h"
#include "command/meter/calendar.h"
#include "command/meter/meters.h"
#include "os/text.h"

#include <stdlib.h>
#include <string.h>

#define FLUSH_BYTES (64u << 10)

struct listed_meter {
    size_t at;         /* in report.text */
    struct bytes name; /* its `ptr` is set once all have been added */
};

void report_release(struct report *r)
{
    buffer_release(&r->starts);
    buffer_release(&r->text);
    buffer_release(&r->meters);
}

/* Collecting. These three return false for anything unexpected. */

static bool add_name(struct report *r, const json_t *meter)
{
    uint8_t decoded[NAME_BYTES_MAX];
    struct bytes bytes;
    if (!ask_bytes(meter, "name", decoded, &bytes)) return false;
    const struct listed_meter listed = { r->text.len, { .len = bytes.len } };
    buffer_bytes(&r->meters, bytes_of(&listed, sizeof listed));
    buffer_bytes(&r->text, bytes);
    return key_name_is_valid(bytes);
}

static bool add_amount(struct report *r, const char *text)
{
    if (!text || text[0] == '\0' || text[strspn(text, "-.0123456789")] != '\0') return false;
    buffer_bytes(&r->text, bytes_of(text, strlen(text) + 1));
    return true;
}

static bool add_buckets(struct report *r, const json_t *buckets)
{
    const bool is_first = r->starts.len == 0;
    for (size_t i = 0; i < json_array_size(buckets); i++) {
        const json_t *bucket = json_array_get(buckets, i);
        int64_t start_ms;
        if (!ask_integer(bucket, "start", &start_ms) || (uint64_t)start_ms > METER_TIME_MAX ||
            !add_amount(r, ask_text(bucket, "value_string")))
            return false;
        if (is_first) buffer_bytes(&r->starts, bytes_of(&start_ms, sizeof start_ms));
    }
    return r->starts.failed || (r->starts.len > 0 && r->starts.len == json_array_size(buckets) * sizeof(int64_t));
}

enum err report_add(struct report *r, const json_t *meters)
{
    for (size_t i = 0; i < json_array_size(meters); i++) {
        const json_t *meter = json_array_get(meters, i);
        if (!add_name(r, meter)) return ERR_INVALID;
        if (!(r->has_periods ? add_buckets(r, json_object_get(meter, "buckets"))
                             : add_amount(r, ask_text(meter, "total_string"))))
            return ERR_INVALID;
    }
    if (r->starts.failed || r->text.failed || r->meters.failed) return ERR_NOMEM;
    return json_is_array(meters) ? ERR_OK : ERR_INVALID;
}

/* Printing */

struct report_row {
    struct bytes name;
    const char *start; /* or NULL */
    const char *amount;
};

/* A spreadsheet would turn it into a number or a date, even in quotes: 007 becomes 7. */
static bool looks_like_number(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] == '\0' || !strchr("0123456789.,:/ eE%+-", name.ptr[i])) return false;
    }
    return name.len > 0 && name.ptr[0] != 'e' && name.ptr[0] != 'E';
}

/* An apostrophe keeps a spreadsheet from evaluating the name. */
static struct bytes guard_name(struct bytes name, bool guards_numbers, uint8_t room[NAME_BYTES_MAX + 1])
{
    if (!cell_is_formula(name) && !(guards_numbers && looks_like_number(name))) return name;
    room[0] = '\'';
    memcpy(room + 1, name.ptr, name.len);
    return bytes_of(room, name.len + 1);
}

static void write_csv_row(struct buffer *out, const struct report_row *row, bool is_terminal)
{
    uint8_t room[NAME_BYTES_MAX + 1];
    const bool is_text = !is_terminal && !cell_is_binary(row->name);
    buffer_u8(out, '"');
    for (struct bytes rest = guard_name(row->name, true, room); rest.len > 0;) {
        char shown[TEXT_CHARACTER_BYTES_MAX];
        const uint8_t *first = rest.ptr;
        const size_t len = text_show_next(&rest, shown);
        if (*first == '"') buffer_u8(out, '"');
        buffer_bytes(out, is_text ? bytes_of(first, (size_t)(rest.ptr - first)) : bytes_of(shown, len));
    }
    buffer_printf(out, "\",%s%s%s\r\n", row->start ? row->start : "", row->start ? "," : "", row->amount);
}

static void write_json_row(struct buffer *out, const struct report_row *row, bool is_first, bool is_complete)
{
    buffer_text(out, is_first ? "\n" : ",\n");
    row_write_json_member(out, "{\"name", row->name);
    if (row->start) buffer_printf(out, ",\"start\":\"%s\"", row->start);
    buffer_printf(out, ",\"complete\":%s,\"amount_string\":\"%s\",\"amount\":%s}", is_complete ? "true" : "false",
                  row->amount, row->amount);
}

/* Without a terminal, the table is tab-separated and may go into a spreadsheet too. */
static void add_table_row(struct sheet *sheet, const struct report_row *row, bool is_terminal)
{
    uint8_t room[NAME_BYTES_MAX + 1];
    sheet_cell(sheet, is_terminal ? row->name : guard_name(row->name, false, room), COLOUR_NONE);
    if (row->start) sheet_cell(sheet, bytes_of_text(row->start), COLOUR_NONE);
    sheet_cell(sheet, bytes_of_text(row->amount), COLOUR_NONE);
}

static int by_name(const void *a, const void *b)
{
    return bytes_compare(((const struct listed_meter *)a)->name, ((const struct listed_meter *)b)->name);
}

static void print_meter(const struct report *r, const struct listed_meter *meter, bool is_complete, struct sheet *sheet,
                        struct output *out)
{
    const int64_t *starts = (void *)r->starts.ptr;
    struct report_row row = { meter->name, NULL, (const char *)meter->name.ptr + meter->name.len };
    for (size_t i = 0; i < (r->has_periods ? r->starts.len / sizeof *starts : 1); i++) {
        const struct time_text start = r->has_periods
                                           ? calendar_format(starts[i], time_zone_offset_s(r->zone, starts[i]))
                                           : (struct time_text){ "" };
        row.start = r->has_periods ? start.text : NULL;
        if (r->format == REPORT_TABLE) add_table_row(sheet, &row, out->table);
        if (r->format == REPORT_CSV) write_csv_row(&out->text, &row, out->table);
        if (r->format == REPORT_JSON)
            write_json_row(&out->text, &row, i == 0 && (void *)meter == r->meters.ptr, is_complete);
        row.amount += strlen(row.amount) + 1;
    }
}

bool report_print(struct report *r, bool is_complete, struct output *out)
{
    const char *const titles[] = { "NAME", r->has_periods ? "START" : "AMOUNT", "AMOUNT" };
    struct listed_meter *meters = (void *)r->meters.ptr;
    const size_t count = r->meters.len / sizeof *meters;
    for (size_t i = 0; i < count; i++) meters[i].name.ptr = r->text.ptr + meters[i].at;
    if (count > 0) qsort(meters, count, sizeof *meters, by_name);
    struct sheet sheet;
    bool is_written = true;
    sheet_init(&sheet, titles, r->has_periods ? 3 : 2);
    if (r->format == REPORT_CSV) buffer_text(&out->text, r->has_periods ? "name,start,amount\r\n" : "name,amount\r\n");
    if (r->format == REPORT_JSON) buffer_u8(&out->text, '[');
    for (size_t i = 0; i < count && is_written; i++) {
        print_meter(r, &meters[i], is_complete, &sheet, out);
        is_written = out->text.len < FLUSH_BYTES || output_flush(out);
    }
    if (r->format == REPORT_JSON) buffer_text(&out->text, "\n]\n");
    if (r->format == REPORT_TABLE && count > 0)
        sheet_end(&sheet, out);
    else
        sheet_release(&sheet);
    return is_written;
}
