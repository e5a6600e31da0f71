/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/statement_report.h"

#include "base/alloc.h"
#include "cli/ledger/closing.h"
#include "cli/ledger/losses.h"
#include "cli/ledger/statement_rows.h"
#include "cli/ledger/stored_text.h"
#include "cli/table/cell.h"
#include "cli/table/csv_text.h"
#include "cli/transfer/row_writer.h"
#include "command/meter/usage_range.h"
#include "os/clock.h"
#include "os/zone_file.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#define FLUSH_ROWS 2000u

#define TIME_MS_MIN INT64_C(31536000000) /* 1971; a smaller number was meant as a year, or as seconds */

/* Options */

bool ledger_report_init(struct ledger_report *r, const struct options *o, struct output *out)
{
    char detail[METER_DETAIL_BYTES];
    const char *zone = o->flags.zone;
    *r = (struct ledger_report){ .o = o, .out = out };
    if (zone && time_zone_load(bytes_of_text(zone), zone_file_read, &r->zone_file, &r->zone, detail) != ERR_OK)
        return output_refuse(out, "--tz", zone, "UTC, an offset such as +02:00, or a zone such as Europe/Berlin");
    return report_read_format(out, o->flags.format, &r->format);
}

bool ledger_report_read_time(const struct ledger_report *r, const char *option, const char *text, int64_t *ret_ms)
{
    struct parsed_time time;
    if (!text) return true;
    if (!calendar_parse(bytes_of_text(text), &time)) return output_refuse(r->out, option, text, TIME_ALLOWED);
    if (time.ms > 0 && time.ms < TIME_MS_MIN)
        return output_refuse(r->out, option, text, "a time from 1971 on, such as 2027-01-01");
    *ret_ms = time.is_local ? time_zone_to_utc_ms(&r->zone, time.ms) : time.ms;
    return true;
}

struct time_text ledger_report_time(const struct ledger_report *r, int64_t ms)
{
    return calendar_format(ms, time_zone_offset_s(&r->zone, ms));
}

/* The database */

static void decide_finality(struct ledger_report *r, int64_t to_ms, int64_t start_ms, int64_t complete_ms)
{
    r->has_end = to_ms != LINEAGE_END_MS;
    if (!r->has_end)
        snprintf(r->not_final, sizeof r->not_final, "the period has no end");
    else if (to_ms <= start_ms)
        snprintf(r->not_final, sizeof r->not_final, "the ledger was enabled only at %s",
                 ledger_report_time(r, start_ms).text);
    else if (complete_ms > 0 && to_ms <= complete_ms)
        r->not_final[0] = '\0';
    else if (to_ms > (int64_t)(clock_wall_us() / 1000))
        snprintf(r->not_final, sizeof r->not_final, "the period has not ended");
    else if (complete_ms == 0)
        snprintf(r->not_final, sizeof r->not_final,
                 "no export has yet reached a majority of every shard and region; run quipu ledger export");
    else
        snprintf(r->not_final, sizeof r->not_final, "the rows are complete only until %s; run quipu ledger export",
                 ledger_report_time(r, complete_ms).text);
}

int ledger_report_open(struct ledger_report *r, const char *location, int64_t to_ms)
{
    char error[DATABASE_ERROR_BYTES];
    int64_t start_ms;
    struct ledger_times times;
    if (database_open(location, DATABASE_READ, &r->database, error) != ERR_OK) {
        (void)output_error(r->out, "%s", error);
        return EXIT_FAILED;
    }
    if (!database_begin(r->database) || !statement_rows_prefer_indexes(r->database) ||
        !state_read_times(r->database, &times) || !losses_read(r->database, &r->losses) ||
        !database_ledger_start(r->database, &start_ms)) {
        (void)output_error(r->out, "%s", database_error(r->database));
        return EXIT_FAILED;
    }
    r->closed_ms = times.closed_ms;
    decide_finality(r, to_ms, start_ms, closing_final_ms(&times));
    return EXIT_OK;
}

void ledger_report_release(struct ledger_report *r)
{
    database_close(r->database);
    sheet_release(&r->sheet);
    buffer_release(&r->zone_file);
    buffer_release(&r->scratch);
    buffer_release(&r->losses);
}

/* Output */

void ledger_report_json_time(const struct ledger_report *r, const char *prefix, int64_t ms)
{
    if (ms == 0 || ms == LINEAGE_END_MS)
        buffer_printf(&r->out->text, "%snull", prefix);
    else
        buffer_printf(&r->out->text, "%s\"%s\"", prefix, ledger_report_time(r, ms).text);
}

static void put_column_name(struct buffer *text, const char *title)
{
    for (; *title; title++) buffer_u8(text, (uint8_t)tolower((unsigned char)*title));
}

void ledger_report_begin_rows(struct ledger_report *r)
{
    if (r->format == REPORT_JSON) buffer_u8(&r->out->text, '[');
    for (size_t i = 0; r->format == REPORT_CSV && r->sheet.titles[i]; i++) {
        put_column_name(&r->out->text, r->sheet.titles[i]);
        buffer_text(&r->out->text, r->sheet.titles[i + 1] ? "," : "\r\n");
    }
}

/* In JSON, it leaves the key's closing quote to the caller. */
static void begin_cell(struct ledger_report *r)
{
    struct buffer *text = &r->out->text;
    if (r->format == REPORT_CSV && r->column > 0) buffer_u8(text, ',');
    if (r->format != REPORT_JSON) return;
    buffer_text(text, r->column > 0 ? ",\"" : r->rows_count > 0 ? ",\n{\"" : "\n{\"");
    put_column_name(text, r->sheet.titles[r->column]);
}

static void end_cell(struct ledger_report *r)
{
    if (r->sheet.titles[++r->column]) return;
    r->column = 0;
    if (r->format != REPORT_TABLE) buffer_text(&r->out->text, r->format == REPORT_CSV ? "\r\n" : "}");
    if (++r->rows_count % FLUSH_ROWS != 0) return;
    if (r->format == REPORT_TABLE) sheet_flush(&r->sheet, r->out);
    r->has_write_failed = r->has_write_failed || !output_flush(r->out);
    buffer_clear(&r->out->text);
}

static void put_plain(struct ledger_report *r, const char *word, const char *quote)
{
    struct buffer *text = &r->out->text;
    begin_cell(r);
    if (r->format == REPORT_TABLE) sheet_escaped(&r->sheet, word ? word : "", COLOUR_NONE);
    if (r->format == REPORT_CSV && word) buffer_text(text, word);
    if (r->format == REPORT_JSON) buffer_text(text, word ? "\":" : "\":null");
    if (r->format == REPORT_JSON && word) {
        buffer_text(text, quote);
        buffer_text(text, word);
        buffer_text(text, quote);
    }
    end_cell(r);
}

void ledger_report_word(struct ledger_report *r, const char *word)
{
    put_plain(r, word, "\"");
}

void ledger_report_integer(struct ledger_report *r, const char *digits)
{
    put_plain(r, digits, "");
}

/* The text is in r->scratch, after an apostrophe. Without a terminal, a table may go into a spreadsheet too. */
static void put_scratch(struct ledger_report *r)
{
    r->out->text.failed |= r->scratch.failed;
    const struct bytes guarded = r->scratch.failed ? bytes_of_text("'") : buffer_view(&r->scratch);
    const struct bytes text = bytes_after(guarded, 1);
    begin_cell(r);
    if (r->format == REPORT_TABLE)
        sheet_cell(&r->sheet, !r->out->table && csv_text_is_formula(text) ? guarded : text, COLOUR_NONE);
    if (r->format == REPORT_CSV) csv_text_write(&r->out->text, text);
    if (r->format == REPORT_JSON) row_write_json_member(&r->out->text, "", text);
    end_cell(r);
}

static struct buffer *begin_scratch(struct ledger_report *r)
{
    buffer_clear(&r->scratch);
    buffer_u8(&r->scratch, '\'');
    return &r->scratch;
}

void ledger_report_stored_text(struct ledger_report *r, const char *stored)
{
    if (!stored) {
        ledger_report_word(r, NULL);
        return;
    }
    stored_text_decode(bytes_of_text(stored), begin_scratch(r));
    put_scratch(r);
}

static void put_pair(struct buffer *text, const char *name, const json_t *value)
{
    if (text->len > 1) buffer_u8(text, ' ');
    stored_text_decode(bytes_of_text(name ? name : ""), text);
    buffer_u8(text, '=');
    if (json_is_string(value)) stored_text_decode(bytes_of_text(json_string_value(value)), text);
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

const char **ledger_report_sort_names(struct ledger_report *r, const json_t *object)
{
    const char **names = mem_alloc_zero(json_object_size(object) + 1, sizeof *names);
    size_t count = 0;
    r->out->text.failed |= !names;
    if (!names) return NULL;
    for (void *at = json_object_iter((json_t *)object); at; at = json_object_iter_next((json_t *)object, at))
        names[count++] = json_object_iter_key(at);
    qsort(names, count, sizeof *names, by_text);
    return names;
}

static int append_json(const char *part, size_t len, void *text)
{
    for (size_t i = 0; i < len; i++) {
        /* The only control character that jansson leaves as it is. */
        if (part[i] == '\x7f')
            buffer_text(text, "\\u007f");
        else
            buffer_u8(text, (uint8_t)part[i]);
    }
    return 0;
}

void ledger_report_pairs(struct ledger_report *r, const json_t *value)
{
    const size_t flags = JSON_COMPACT | JSON_SORT_KEYS;
    if (!value) {
        ledger_report_word(r, NULL);
    } else if (r->format == REPORT_JSON) {
        begin_cell(r);
        buffer_text(&r->out->text, "\":");
        r->out->text.failed |= json_dump_callback(value, append_json, &r->out->text, flags | JSON_ENSURE_ASCII) != 0;
        end_cell(r);
    } else if (r->format == REPORT_CSV) {
        r->out->text.failed |= json_dump_callback(value, append_json, begin_scratch(r), flags) != 0;
        if (cell_is_binary(buffer_view(&r->scratch))) /* the escapes of CSV would not be JSON's */
            r->out->text.failed |=
                json_dump_callback(value, append_json, begin_scratch(r), flags | JSON_ENSURE_ASCII) != 0;
        put_scratch(r);
    } else {
        (void)begin_scratch(r);
        const char **names = ledger_report_sort_names(r, value);
        for (const char **name = names; name && *name; name++)
            put_pair(&r->scratch, *name, json_object_get(value, *name));
        mem_free(names);
        for (size_t i = 0; i < json_array_size(value); i++) {
            const json_t *meter = json_array_get(value, i);
            put_pair(&r->scratch, json_string_value(json_object_get(meter, "name")), json_object_get(meter, "amount"));
        }
        put_scratch(r);
    }
}

void ledger_report_end_rows(struct ledger_report *r)
{
    if (r->format == REPORT_TABLE) sheet_flush(&r->sheet, r->out);
    if (r->format == REPORT_JSON) buffer_text(&r->out->text, "\n]");
}

int ledger_report_end(struct ledger_report *r)
{
    const bool is_final = r->not_final[0] == '\0';
    if (r->format == REPORT_JSON && is_final)
        buffer_text(&r->out->text, ",\"final\":true,\"not_final_reason\":null}\n");
    if (r->format == REPORT_JSON && !is_final)
        buffer_printf(&r->out->text, ",\"final\":false,\"not_final_reason\":\"%s\"}\n", r->not_final);
    if (r->has_write_failed) buffer_clear(&r->out->text);
    if (r->has_write_failed || !output_flush(r->out)) return EXIT_FAILED;
    if (!is_final && ((r->has_end && r->format != REPORT_JSON) || r->o->check))
        (void)output_error(r->out, "not final: %s", r->not_final);
    return !is_final && r->o->check ? EXIT_NOT_FINAL : EXIT_OK;
}
