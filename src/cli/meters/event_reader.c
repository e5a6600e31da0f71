/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/event_reader.h"

#include "cli/transfer/cell.h"

#include <inttypes.h>
#include <stdio.h>

#define ROUNDED "was rounded by a spreadsheet; open the original with this column as text"
#define NOT_A_NUMBER "is not a number such as 1250 or -0.25"
#define TIME_BYTES_MAX 128

struct event_room {
    uint8_t name[NAME_BYTES_MAX], id[NAME_BYTES_MAX];
    struct cell_number amount;
    struct decimal_text exact;
};

static struct event_reader *event_reader_of(struct input *in)
{
    _Static_assert(offsetof(struct event_reader, input) == 0, "the reader starts with its input");
    return (struct event_reader *)in;
}

static bool read_text(struct input *in, const char *what, uint8_t room[NAME_BYTES_MAX], struct bytes *text)
{
    if (cell_is_rounded(*text)) return input_reject(in, what, *text, ROUNDED);
    return input_decode_name(in, what, room, text);
}

/* A stray character would move the amount to a meter that no invoice reads. */
static bool read_name(struct input *in, uint8_t room[NAME_BYTES_MAX], struct bytes *name)
{
    if (name->len == 0) return input_fail(in, "the name is missing");
    bool is_clean = text_trim(*name).len == name->len;
    for (size_t i = 0; i < name->len; i++) is_clean &= name->ptr[i] >= ' ';
    if (is_clean) return read_text(in, "the name", room, name);
    return input_reject(in, "the name", *name,
                        "has outer spaces or control characters; remove them, or use TSV's \\xHH");
}

/* Spreadsheets in regions with a decimal comma write 1.234 for 1234, in files with semicolons or tabs. */
static const char *read_table_amount(struct event_reader *r, struct bytes cell, struct cell_number *room,
                                     struct bytes *ret_amount)
{
    if (r->decimal_mark) return cell_read_grouped(cell, r->decimal_mark, room, ret_amount);
    const bool points_may_group = r->input.has_semicolons || r->input.format == FILE_TSV || r->has_decimal_commas;
    const char *reason = cell_read_decimal(cell, points_may_group, room, ret_amount);
    r->has_decimal_commas |= !reason && memchr(cell.ptr, ',', cell.len);
    if (reason && (!cell_read_grouped(cell, '.', room, ret_amount) || !cell_read_grouped(cell, ',', room, ret_amount)))
        return "may have a thousands separator; pass --decimal point or --decimal comma";
    return reason && !cell_is_numeric(cell) ? NOT_A_NUMBER : reason;
}

/* JSON has one spelling in all regions, and its exponents are exact. */
static const char *read_json_amount(struct bytes cell, struct decimal_text *room, struct bytes *ret_amount)
{
    decimal amount;
    const enum err err = decimal_parse(text_trim(cell), &amount);
    if (err != ERR_OK) return err == ERR_RANGE ? "does not fit a signed 64-bit integer" : NOT_A_NUMBER;
    *ret_amount = decimal_format(amount, room);
    return NULL;
}

static bool read_amount(struct event_reader *r, struct bytes cell, struct event_room *room, struct event_row *row)
{
    struct input *in = &r->input;
    row->amount = r->default_amount;
    if (cell.len == 0)
        return row->amount.len > 0 ||
               input_fail(in, "the amount is missing; fill in a column titled amount, or pass --amount");
    const char *reason = in->format == FILE_JSONL ? read_json_amount(cell, &room->exact, &row->amount)
                                                  : read_table_amount(r, cell, &room->amount, &row->amount);
    return !reason || input_reject(in, "the amount", cell, reason);
}

static bool is_time_of_day(struct bytes text)
{
    return text.len >= strlen("9:30") && text.len < TIME_BYTES_MAX / 2 && (text.ptr[1] == ':' || text.ptr[2] == ':');
}

/* The date and the time of day may have a column each. */
static bool read_time(struct event_reader *r, const struct bytes *cells, struct event_row *row)
{
    struct input *in = &r->input;
    const struct bytes date = cells[COLUMN_DATE];
    struct bytes text = cells[COLUMN_TIME].ptr ? cells[COLUMN_TIME] : date;
    uint8_t joined[TIME_BYTES_MAX];
    if (date.len > 0 && date.len < TIME_BYTES_MAX / 2 && is_time_of_day(cells[COLUMN_TIME])) {
        memcpy(joined, date.ptr, date.len);
        joined[date.len] = ' ';
        memcpy(joined + date.len + 1, text.ptr, text.len);
        text = bytes_of(joined, date.len + 1 + text.len);
    }
    if (text.len == 0 && bytes_equal_folded(row->name, "total"))
        return input_reject(in, "the row", row->name, "has no time and looks like a sum of other rows; remove it");
    if (text.len == 0 && date.len == 0) text = r->default_time;
    if (text.len == 0) return input_fail(in, "the time is missing; fill in a column titled time, or pass --at");
    struct event_time time;
    const char *reason = event_time_read(text, &r->times, &time);
    if (reason) return input_reject(in, "the time", text, reason);
    if (time.lacks_seconds && text.ptr != r->default_time.ptr)
        input_warn(in, WARN_NO_SECONDS, "the time", text,
                   "has no seconds; if a spreadsheet dropped them, events that were recorded with them count again");
    row->at_ms = time.ms;
    return true;
}

/* Invariants (2) and (3). */
static bool identify(struct event_reader *r, struct event_room *room, struct event_row *row)
{
    struct input *in = &r->input;
    if (row->id.len > ID_BYTES_MAX) return input_reject(in, "the id", row->id, "is longer than 255 bytes");
    if (!row_table_reserve(&r->earlier, 1)) return input_fail(in, "%s", err_text(ERR_NOMEM));
    const uint64_t meter = row_table_hash(row->name, r->seed);
    const uint64_t content =
        row_table_hash(row->amount, row_table_hash(bytes_of(&row->at_ms, sizeof row->at_ms), meter));
    struct row_entry *entry = row_table_add(&r->earlier, row->id.len > 0 ? row_table_hash(row->id, meter) : content);
    if (row->id.len == 0) {
        row_entry_set(entry, row->line, entry->value + 1);
        const int len =
            snprintf((char *)room->id, sizeof room->id, "row:%" PRId64 ":%.*s:%" PRIu32 "%s%.*s", row->at_ms,
                     (int)row->amount.len, (const char *)row->amount.ptr, entry->value, r->source.len > 0 ? ":" : "",
                     (int)r->source.len, r->source.len > 0 ? (const char *)r->source.ptr : "");
        row->id = bytes_of(room->id, (size_t)len);
        REQUIRE(id_is_valid(row->id));
        return true;
    }
    row->is_repeat = entry->line > 0;
    if (!row->is_repeat) row_entry_set(entry, row->line, (uint32_t)content);
    if (entry->value == (uint32_t)content) return true;
    char reason[160];
    snprintf(reason, sizeof reason,
             "has another time or amount in %s %" PRIu32
             "; give each event its own id, or rename the column to ignore it",
             row_unit(in->has_items), entry->line);
    return input_reject(in, "the id", row->id, reason);
}

static bool read_event(struct input *in, const struct bytes cells[COLUMNS_COUNT])
{
    struct event_reader *r = event_reader_of(in);
    struct event_room room;
    struct event_row row = { .line = in->line, .name = cells[COLUMN_NAME], .id = cells[COLUMN_ID] };
    return read_name(in, room.name, &row.name) && read_text(in, "the id", room.id, &row.id) &&
           read_time(r, cells, &row) && read_amount(r, cells[COLUMN_VALUE], &room, &row) && identify(r, &room, &row) &&
           r->consume(in->context, &row);
}

static bool refuse_row(struct input *in)
{
    return event_reader_of(in)->consume(in->context, &(struct event_row){ .line = in->line, .refusal = in->error });
}

void event_reader_start(struct event_reader *r)
{
    static const struct event_handlers handlers = { read_event, refuse_row };
    REQUIRE(r->source.len <= EVENT_SOURCE_BYTES_MAX);
    r->input.events = &handlers;
    r->input.reads_all_types = true; /* keeps the decimals of JSON exact */
}

void event_reader_release(struct event_reader *r)
{
    row_table_release(&r->earlier);
}
