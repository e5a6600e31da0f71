/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/report.h"

#include "base/alloc.h"
#include "cli/table/csv_text.h"
#include "cli/transfer/row_writer.h"
#include "command/meter/calendar.h"
#include "command/meter/meters.h"
#include "config/spelling.h"
#include "http/json.h"

#include <stdlib.h>
#include <string.h>

#define FORMATS "table, csv, json" /* in the order of enum report_format */
#define FLUSH_BYTES (64u << 10)

struct listed_meter {
    size_t name_at, amounts_at; /* in report.text */
    struct bytes name;          /* its `ptr` is set once all have been added */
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

/* Collecting. It reads the JSON in one pass, because a tree for each bucket costs more than the node's whole answer.
 * These functions return false for anything unexpected. */

struct collector {
    struct report *report;
    struct reader json;
    struct buffer store;
    struct listed_meter meter;
    size_t amounts_count, starts_count; /* of this meter */
};

typedef bool member_taker(struct collector *c, struct bytes key);

static bool take_object(struct collector *c, member_taker *take_member)
{
    if (!json_take(&c->json, '{')) return false;
    do {
        struct bytes key;
        if (json_take_key(&c->json, &c->store, &key) != JSON_VALUE_TEXT || !take_member(c, key)) return false;
    } while (json_take(&c->json, ','));
    return json_take(&c->json, '}');
}

static bool take_scalar(struct collector *c, bool is_string, struct bytes *ret_text)
{
    return (json_peek(&c->json) == '"') == is_string &&
           json_take_value(&c->json, &c->store, ret_text) == JSON_VALUE_TEXT;
}

static bool skip_value(struct collector *c)
{
    return json_take_value(&c->json, &c->store, &(struct bytes){ 0 }) != JSON_VALUE_MALFORMED;
}

static bool take_name(struct collector *c, bool is_base64)
{
    uint8_t decoded[NAME_BYTES_MAX];
    struct bytes name;
    if (c->meter.name.len > 0 || !take_scalar(c, true, &name)) return false;
    if (is_base64 && base64_read(name, decoded, sizeof decoded, &name.len) != ERR_OK) return false;
    if (is_base64) name.ptr = decoded;
    c->meter.name_at = c->report->text.len;
    c->meter.name.len = name.len;
    buffer_bytes(&c->report->text, name);
    return key_name_is_valid(name);
}

static bool take_amount(struct collector *c)
{
    struct bytes text;
    if (!take_scalar(c, true, &text)) return false;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '-' && text.ptr[i] != '.' && (text.ptr[i] < '0' || text.ptr[i] > '9')) return false;
    }
    buffer_bytes(&c->report->text, text);
    buffer_u8(&c->report->text, '\0');
    c->amounts_count++;
    return text.len > 0;
}

static bool take_bucket_member(struct collector *c, struct bytes key)
{
    if (bytes_equal(key, bytes_of_text("value_string"))) return take_amount(c);
    if (!bytes_equal(key, bytes_of_text("start"))) return skip_value(c);
    struct bytes digits;
    int64_t start_ms;
    if (!take_scalar(c, false, &digits) || bytes_to_int64(digits, &start_ms) != ERR_OK) return false;
    if (c->report->meters.len == 0) buffer_bytes(&c->report->starts, bytes_of(&start_ms, sizeof start_ms));
    c->starts_count++;
    return (uint64_t)start_ms <= METER_TIME_MAX;
}

static bool take_buckets(struct collector *c)
{
    size_t count = 0;
    if (!json_take(&c->json, '[')) return false;
    do {
        count++;
        if (!take_object(c, take_bucket_member) || c->amounts_count != count || c->starts_count != count) return false;
    } while (json_take(&c->json, ','));
    return json_take(&c->json, ']') && c->report->starts.len == count * sizeof(int64_t);
}

static bool take_meter_member(struct collector *c, struct bytes key)
{
    const bool has_periods = c->report->has_periods, is_base64 = bytes_equal(key, bytes_of_text("name_base64"));
    if (is_base64 || bytes_equal(key, bytes_of_text("name"))) return take_name(c, is_base64);
    if (!bytes_equal(key, bytes_of_text(has_periods ? "buckets" : "total_string"))) return skip_value(c);
    c->meter.amounts_at = c->report->text.len;
    return c->amounts_count == 0 && (has_periods ? take_buckets(c) : take_amount(c));
}

enum err report_add(struct report *r, struct bytes meters)
{
    struct collector c = { 0 };
    bool is_valid = true;
    for (struct reader rest = reader_of(meters); is_valid && reader_left(&rest) > 0;) {
        c = (struct collector){ r, reader_of(reader_string(&rest, SIZE_MAX)), .store = c.store };
        is_valid = take_object(&c, take_meter_member) && c.meter.name.len > 0 && c.amounts_count > 0;
        buffer_bytes(&r->meters, bytes_of(&c.meter, sizeof c.meter));
    }
    const bool lacks_memory = c.store.failed || r->starts.failed || r->text.failed || r->meters.failed;
    buffer_release(&c.store);
    return lacks_memory ? ERR_NOMEM : is_valid ? ERR_OK : ERR_INVALID;
}

/* Printing */

struct printer {
    const struct report *report;
    struct output *out;
    bool is_complete, has_rows;
    struct time_text *starts; /* of the periods */
    size_t starts_count;
    struct buffer name; /* the current meter's, as each of its rows begins in CSV or JSON */
    struct sheet sheet;
};

/* In these three, start is NULL without periods. */

static void write_csv_row(const struct printer *p, const char *start, const char *amount)
{
    struct buffer *text = &p->out->text;
    buffer_bytes(text, buffer_view(&p->name));
    buffer_u8(text, ',');
    if (start) {
        buffer_text(text, start);
        buffer_u8(text, ',');
    }
    buffer_text(text, amount);
    buffer_text(text, "\r\n");
}

static void write_json_row(const struct printer *p, const char *start, const char *amount)
{
    struct buffer *text = &p->out->text;
    buffer_text(text, p->has_rows ? ",\n" : "\n");
    buffer_bytes(text, buffer_view(&p->name));
    if (start) buffer_printf(text, ",\"start\":\"%s\"", start);
    buffer_printf(text, ",\"complete\":%s,\"amount_string\":\"%s\",\"amount\":%s}", p->is_complete ? "true" : "false",
                  amount, amount);
}

static void add_table_row(struct printer *p, struct bytes name, const char *start, const char *amount)
{
    report_add_text_cell(&p->sheet, p->out, name);
    if (start) sheet_cell(&p->sheet, bytes_of_text(start), COLOUR_NONE);
    sheet_cell(&p->sheet, bytes_of_text(amount), COLOUR_NONE);
}

/* Without a terminal, the table is tab-separated and may go into a spreadsheet too. */
void report_add_text_cell(struct sheet *sheet, const struct output *out, struct bytes text)
{
    uint8_t room[1 + NAME_BYTES_MAX];
    room[0] = '\'';
    memcpy(room + 1, text.ptr, text.len);
    sheet_cell(sheet, !out->table && csv_text_is_formula(text) ? bytes_of(room, 1 + text.len) : text, COLOUR_NONE);
}

static int by_name(const void *a, const void *b)
{
    return bytes_compare(((const struct listed_meter *)a)->name, ((const struct listed_meter *)b)->name);
}

/* False after a message. */
static bool print_meter(struct printer *p, const struct listed_meter *meter)
{
    const struct report *r = p->report;
    const char *amount = (const char *)r->text.ptr + meter->amounts_at;
    buffer_clear(&p->name);
    if (r->format == REPORT_CSV) csv_text_write(&p->name, meter->name);
    if (r->format == REPORT_JSON) row_write_json_member(&p->name, "{\"name", meter->name);
    p->out->text.failed |= p->name.failed;
    for (size_t i = 0; i < (r->has_periods ? p->starts_count : 1); i++, amount += strlen(amount) + 1) {
        const char *start = r->has_periods ? p->starts[i].text : NULL;
        if (r->format == REPORT_TABLE) add_table_row(p, meter->name, start, amount);
        if (r->format == REPORT_CSV) write_csv_row(p, start, amount);
        if (r->format == REPORT_JSON) write_json_row(p, start, amount);
        p->has_rows = true;
    }
    if (r->format == REPORT_TABLE && !p->out->table) sheet_flush(&p->sheet, p->out); /* a pipe has no widths to learn */
    return p->out->text.len < FLUSH_BYTES || output_flush(p->out);
}

bool report_print(struct report *r, bool is_complete, struct output *out)
{
    struct listed_meter *meters = (void *)r->meters.ptr;
    const int64_t *starts_ms = (void *)r->starts.ptr;
    const size_t count = r->meters.len / sizeof *meters;
    struct printer p = { r, out, is_complete, .starts_count = r->starts.len / sizeof *starts_ms,
                         .sheet.titles = { "NAME", r->has_periods ? "START" : "AMOUNT",
                                           r->has_periods ? "AMOUNT" : NULL } };
    p.starts = mem_alloc_zero(p.starts_count + 1, sizeof *p.starts);
    if (!p.starts) return output_error(out, "%s", err_text(ERR_NOMEM));
    for (size_t i = 0; i < p.starts_count; i++)
        p.starts[i] = calendar_format(starts_ms[i], time_zone_offset_s(r->zone, starts_ms[i]));
    for (size_t i = 0; i < count; i++) meters[i].name.ptr = r->text.ptr + meters[i].name_at;
    if (count > 0) qsort(meters, count, sizeof *meters, by_name);
    bool is_written = true;
    if (r->format == REPORT_CSV) buffer_text(&out->text, r->has_periods ? "name,start,amount\r\n" : "name,amount\r\n");
    if (r->format == REPORT_JSON) buffer_u8(&out->text, '[');
    for (size_t i = 0; i < count && is_written; i++) is_written = print_meter(&p, &meters[i]);
    if (r->format == REPORT_JSON) buffer_text(&out->text, "\n]\n");
    if (r->format == REPORT_TABLE && count > 0) sheet_flush(&p.sheet, out);
    sheet_release(&p.sheet);
    buffer_release(&p.name);
    mem_free(p.starts);
    return is_written;
}
