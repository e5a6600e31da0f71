/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/report.h"

#include "cli/ask.h"
#include "cli/table/csv_text.h"
#include "cli/transfer/row_writer.h"
#include "command/meter/calendar.h"
#include "command/meter/meters.h"
#include "config/spelling.h"

#include <stdlib.h>
#include <string.h>

#define FORMATS "table, csv, json" /* in the order of enum report_format */
#define FLUSH_BYTES (64u << 10)

struct listed_meter {
    size_t at;         /* in report.text */
    struct bytes name; /* its `ptr` is set once all have been added */
};

bool report_read_format(const struct output *out, const char *name, enum report_format *ret_format)
{
    const int format = name ? spelling_find(bytes_of_text(name), FORMATS) : out->json ? REPORT_JSON : REPORT_TABLE;
    if (out->json && format != REPORT_JSON) return output_refuse(out, "--format", name, "json, since --json is given");
    if (format < 0) return output_refuse(out, "--format", name, FORMATS);
    *ret_format = (enum report_format)format;
    return true;
}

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

static void write_csv_row(struct output *out, const struct report_row *row)
{
    csv_text_write(&out->text, row->name);
    buffer_printf(&out->text, ",%s%s%s\r\n", row->start ? row->start : "", row->start ? "," : "", row->amount);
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
void report_add_text_cell(struct sheet *sheet, const struct output *out, struct bytes text)
{
    uint8_t room[1 + NAME_BYTES_MAX];
    room[0] = '\'';
    memcpy(room + 1, text.ptr, text.len);
    sheet_cell(sheet, !out->table && csv_text_is_formula(text) ? bytes_of(room, 1 + text.len) : text, COLOUR_NONE);
}

static void add_table_row(struct sheet *sheet, const struct output *out, const struct report_row *row)
{
    report_add_text_cell(sheet, out, row->name);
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
        if (r->format == REPORT_TABLE) add_table_row(sheet, out, &row);
        if (r->format == REPORT_CSV) write_csv_row(out, &row);
        if (r->format == REPORT_JSON)
            write_json_row(&out->text, &row, i == 0 && (void *)meter == r->meters.ptr, is_complete);
        row.amount += strlen(row.amount) + 1;
    }
}

bool report_print(struct report *r, bool is_complete, struct output *out)
{
    struct listed_meter *meters = (void *)r->meters.ptr;
    const size_t count = r->meters.len / sizeof *meters;
    for (size_t i = 0; i < count; i++) meters[i].name.ptr = r->text.ptr + meters[i].at;
    if (count > 0) qsort(meters, count, sizeof *meters, by_name);
    struct sheet sheet = { .titles = { "NAME", r->has_periods ? "START" : "AMOUNT",
                                       r->has_periods ? "AMOUNT" : NULL } };
    bool is_written = true;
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
