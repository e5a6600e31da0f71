/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/event_reader.h"

#include "cli/table/rows.h"
#include "cli/table/totals.h"
#include "cli/table/values.h"
#include "node/meters.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#define TOTAL_REMEDY ", or give it a time"
#define IDLE_HINT "if such rows mean no usage, pass --amount 0"
#define TIME_BYTES_MAX 128

struct event_room {
    uint8_t name[NAME_BYTES_MAX], id[NAME_BYTES_MAX];
    struct cell_amount amount;
    struct decimal_text digits;
};

/* Titles */

static bool refuse_absent_column(struct table *t, enum event_column column)
{
    const struct column *c = &t->columns.items[column];
    const bool may_be_idle = column == EVENT_AMOUNT && t->format == FILE_JSONL;
    return table_reject(table_with_titles(t), "the column", c->chosen,
                        "is missing; pass one of the columns found to %s%s", c->option,
                        may_be_idle ? "; " IDLE_HINT : "");
}

static bool is_header(const struct table *t, const struct layout *candidate, struct cells row)
{
    const struct event_columns *c = &((const struct event_reader *)t->context)->columns;
    const size_t *at = candidate->positions;
    (void)row;
    return candidate->absent_column == NO_COLUMN && (c->name_template.ptr || at[EVENT_NAME] != NO_COLUMN) &&
           (at[EVENT_AMOUNT] != NO_COLUMN || at[EVENT_TIME] != NO_COLUMN || at[EVENT_DATE] != NO_COLUMN ||
            c->parts > 0);
}

static bool refuse_header(struct table *t, struct cells row)
{
    const size_t absent = layout_find(t->columns, row).absent_column;
    table_note_titles(t, row);
    if (absent != NO_COLUMN && row.count > 0) return refuse_absent_column(t, (enum event_column)absent);
    return table_fail(table_with_titles(t),
                      "no header has a name, and an amount or time; choose the columns, as in --name 'usage:{COLUMN}' "
                      "--amount-column COLUMN --time-column COLUMN, or add a header such as name,amount,time,id");
}

/* Whether a column or an option gives the value. */
static bool has_source(const struct event_reader *r, const struct layout *layout, enum event_column column)
{
    return layout->positions[column] != NO_COLUMN || (column == EVENT_AMOUNT && r->default_amount.len > 0) ||
           (column == EVENT_TIME && r->default_time.len > 0 && layout->positions[EVENT_DATE] == NO_COLUMN);
}

/* An object is an event if it has a name or a chosen column, or if the options supply all that it lacks. */
static bool is_row(struct table *t, const struct layout *layout, struct bytes json)
{
    const struct event_reader *r = t->context;
    const struct event_columns *c = &r->columns;
    for (size_t column = 0; column < t->columns.count; column++)
        if (layout->positions[column] != NO_COLUMN && (column == EVENT_NAME || c->items[column].chosen.ptr))
            return true;
    const bool has_time = has_source(r, layout, EVENT_TIME) || has_source(r, layout, EVENT_DATE);
    if (!c->name_template.ptr || (c->parts > 0 && !c->fallbacks[0].ptr) || !has_time ||
        !has_source(r, layout, EVENT_AMOUNT))
        return false;
    table_warn(t, WARN_WRAPPER, "the object", json,
               "is read as one event; if its array holds the events, name one of their members in an option, such as "
               "--amount-column");
    return true;
}

/* JSON objects may differ in their members, so there can be several. */
static void report_layout(struct event_reader *r, struct table *t)
{
    if (!t->options.tell || r->reported_count == LAYOUTS_REPORTED_MAX || t->is_skipped) return;
    buffer_clear(&r->name);
    event_columns_describe(&r->columns, t, &r->name);
    const uint64_t hash = seen_hash(buffer_view(&r->name), 0);
    for (uint32_t i = 0; i < r->reported_count; i++)
        if (r->reported[i] == hash) return;
    r->reported[r->reported_count++] = hash;
    t->options.tell(t, "columns", buffer_view(&r->name));
}

static bool check_titles(struct table *t)
{
    struct event_reader *r = t->context;
    const struct event_columns *c = &r->columns;
    for (enum event_column column = 0; column < EVENT_PART; column++)
        if (c->items[column].chosen.len > 0 && !has_source(r, &t->layout, column))
            return refuse_absent_column(t, column);
    report_layout(r, t);
    r->currency = event_columns_find_currency(t);
    const size_t other = event_columns_find_other_amount(t);
    if (other != NO_COLUMN)
        table_warn(t, WARN_ELEMENT, table_title_noun(t), t->row.items[other].title,
                   "is not counted, because --amount-column reads one element of the array; to count all, write a row "
                   "for each element, and if this file has been loaded, correct it with --replace");
    buffer_clear(&r->title_hashes);
    for (size_t i = 0; i < t->row.count; i++) {
        const struct bytes title = text_trim(t->row.items[i].title);
        const bool is_hashed = columns_are_chosen(t->columns) && !layout_uses(&t->layout, i);
        const uint64_t hash = is_hashed ? values_hash_folded(title, 1) | 1 : 0;
        buffer_bytes(&r->title_hashes, bytes_of(&hash, sizeof hash));
        if (c->parts == 0 && title.len > 0 && bytes_equal(title, c->name_template))
            table_warn(t, WARN_COLUMN, table_title_noun(t), title, "is not used, since --name has no braces around it");
    }
    return !r->title_hashes.failed || table_lack_memory(t);
}

/* A default would hide a misspelled title. */
static void warn_of_empty_columns(struct table *t)
{
    const struct event_reader *r = t->context;
    _Static_assert(WARN_NO_VALUE + EVENT_PART + NAME_PARTS_MAX <= 64, "each warning has a bit");
    for (uint32_t column = 0; column < t->columns.count && r->filled_columns != 0; column++)
        if (t->columns.items[column].chosen.len > 0 && !(r->filled_columns & 1U << column))
            table_warn(table_with_titles(t), WARN_NO_VALUE + column, "the column", t->columns.items[column].chosen,
                       "has no value in any row, so all rows got the default; check its title");
}

/* Names */

static bool read_name(struct table *t, uint8_t room[NAME_BYTES_MAX], struct bytes *name)
{
    return values_read_name(t, "the name", CODING_PLAIN, room, name) &&
           (name->len > 0 ||
            table_fail(table_with_titles(t),
                       "the name is missing; fill in a column titled name, or pass --name 'usage:{COLUMN}'"));
}

static bool build_name(struct event_reader *r, struct event_room *room, struct bytes *ret_name)
{
    const struct event_columns *c = &r->columns;
    struct table *t = &r->table;
    *ret_name = t->cells[EVENT_NAME];
    if (!c->name_template.ptr) return read_name(t, room->name, ret_name);
    buffer_clear(&r->name);
    for (uint32_t i = 0; i < c->parts; i++) {
        struct bytes part = t->cells[EVENT_PART + i];
        if (!part.ptr && !c->fallbacks[i].ptr) return refuse_absent_column(t, EVENT_PART + i);
        if (part.len == 0 && !c->fallbacks[i].ptr)
            return table_reject(t, "the column", c->items[EVENT_PART + i].chosen,
                                "is empty; give it a default in --name, as in {COLUMN|none}");
        if (part.len > 0 && !read_name(t, room->name, &part)) return false;
        name_template_put_literal(c, i, &r->name);
        buffer_bytes(&r->name, part.len > 0 ? part : c->fallbacks[i]);
    }
    name_template_put_literal(c, c->parts, &r->name);
    *ret_name = buffer_view(&r->name);
    if (r->name.failed) return table_lack_memory(t);
    return (ret_name->len > 0 && ret_name->len <= NAME_BYTES_MAX) ||
           table_reject(t, "the name", *ret_name, "does not have 1 to 1024 bytes");
}

/* `meter` is the hash of the name. */
static void warn_of_other_case(struct event_reader *r, struct bytes name, uint64_t meter)
{
    struct table *t = &r->table;
    if (seen_add(&r->names, meter, t->line, 0).line == 0 &&
        seen_add(&r->names, seen_hash(bytes_of("", 0), values_hash_folded(name, t->options.seed)), t->line, 0).line > 0)
        table_warn(t, WARN_LOOKALIKE, "the name", name,
                   "differs from an earlier one only in letter case, but is another meter");
}

/* Amounts and times */

static bool read_amount(struct event_reader *r, struct event_room *room, struct event_row *row)
{
    struct table *t = &r->table;
    const struct bytes cell = t->cells[EVENT_AMOUNT];
    row->amount = r->default_amount;
    if (cell.len == 0)
        return row->amount.len > 0 ||
               table_fail(table_with_titles(t), "the amount is missing; %s",
                          cell.ptr ? IDLE_HINT : "fill in a column titled amount, or pass --amount-column or --amount");
    if (!values_read_amount(t, "the amount", cell, &room->amount)) return false;
    row->amount = decimal_format(room->amount.value, &room->digits);
    return true;
}

/* A column of currencies only gives a warning, since the amounts may be quantities and not money. */
static void warn_of_currency(struct event_reader *r, uint64_t meter)
{
    struct table *t = &r->table;
    if (r->currency >= t->row.count) return;
    const struct bytes code = rows_clean_cell(t, t->row.items[r->currency].text);
    const uint32_t line = values_other_currency(t, meter + 1, code);
    if (line > 0)
        table_warn(t, WARN_CURRENCY, "the currency", code,
                   "differs from this meter's in %s %" PRIu32
                   "; convert the amounts, or give each currency its own meter",
                   table_unit(t->has_items), line);
}

static bool is_time_of_day(struct bytes text)
{
    return text.len >= strlen("9:30") && text.len < TIME_BYTES_MAX / 2 && (text.ptr[1] == ':' || text.ptr[2] == ':');
}

/* Either as both are written, or as points in time. Text that is no date, such as a weekday, contradicts nothing. */
static bool date_contradicts(const struct time_rules *given, struct bytes text, struct cell_time time)
{
    static const struct time_zone utc;
    const int64_t day_ms = (int64_t)DAY_MS;
    bool is_date = false;
    for (enum date_order order = DATE_ORDER_DMY; order <= DATE_ORDER_MDY; order++) {
        const struct time_rules rules = { given->zone ? given->zone : &utc,
                                          .order = given->order ? given->order : order };
        struct cell_time date;
        if (cell_time_parse(text, &rules, &date)) continue;
        is_date = true;
        const bool is_whole_day = date.written_ms % day_ms == 0;
        if (is_whole_day ? date.written_ms / day_ms == time.written_ms / day_ms ||
                               (time.ms >= date.ms && time.ms < date.ms + day_ms)
                         : (uint64_t)date.ms / MINUTE_MS == (uint64_t)time.ms / MINUTE_MS)
            return false;
    }
    return is_date;
}

/* The date and the time of day may have a column each. */
static bool read_time(struct event_reader *r, struct event_row *row)
{
    struct table *t = &r->table;
    const struct bytes date = t->cells[EVENT_DATE], clock = t->cells[EVENT_TIME];
    const bool is_chosen = r->columns.items[EVENT_TIME].chosen.ptr != NULL;
    struct time_rules rules = values_time_rules(t, t->zones[EVENT_TIME].exists || is_chosen ? EVENT_TIME : EVENT_DATE);
    struct bytes text = clock.ptr ? clock : date;
    uint8_t joined[TIME_BYTES_MAX];
    if (date.len > 0 && date.len < TIME_BYTES_MAX / 2 && is_time_of_day(clock)) {
        memcpy(joined, date.ptr, date.len);
        joined[date.len] = ' ';
        memcpy(joined + date.len + 1, text.ptr, text.len);
        text = bytes_of(joined, date.len + 1 + text.len);
    }
    if (text.len == 0 && bytes_equal_folded(row->name, "total"))
        return table_reject(t, "the row", row->name, TOTALS_REFUSAL TOTAL_REMEDY);
    const bool is_default = text.len == 0 && date.len == 0;
    if (is_default) {
        text = r->default_time;
        rules = t->options.times;
    }
    if (text.len == 0)
        return table_fail(table_with_titles(t),
                          "the time is missing; fill in a column titled time, or pass --time-column or --at");
    struct cell_time time;
    const char *reason = cell_time_parse(text, &rules, &time);
    if (reason || (uint64_t)time.ms >= METER_TIME_MAX)
        return table_reject(t, "the time", text, "%s", reason ? reason : "is too far in the future");
    r->has_two_times = date.len > 0 && text.ptr == clock.ptr && !is_chosen;
    r->has_contradiction = r->has_two_times && date_contradicts(&t->options.times, date, time);
    if (r->has_contradiction)
        return table_reject(table_with_titles(t), "the date", date,
                            "disagrees with the row's time; choose a column with --time-column, which can make new "
                            "events of rows that are already recorded");
    if (time.lacks_seconds && !is_default && row->id.len == 0)
        table_warn(t, WARN_NO_SECONDS, "the time", text,
                   "has no seconds; if a spreadsheet dropped them, events that were recorded with them count again");
    row->at_ms = time.ms;
    return true;
}

/* A row with a time is data, and only the cells of its name can label it. */
static struct total_candidate total_of(const struct event_reader *r, decimal amount)
{
    const struct table *t = &r->table;
    const struct bytes time = t->cells[t->cells[EVENT_TIME].len > 0 ? EVENT_TIME : EVENT_DATE];
    const bool has_time = time.len > 0 && (isdigit(time.ptr[0]) || totals_label(time) == TOTAL_NONE);
    struct total_candidate total = { .amounts = { amount }, .is_data = has_time, .remedy = TOTAL_REMEDY };
    for (size_t i = 0; i < (has_time ? 1 + r->columns.parts : t->row.count); i++)
        totals_offer_label(t, &total,
                           has_time ? t->cells[i == 0 ? EVENT_NAME : EVENT_PART + i - 1] : t->row.items[i].text);
    return total;
}

/* Ids */

/* Of the cells that are not part of the event; 0 without any. Nodes remember it: keep the method. */
static uint64_t hash_other_cells(const struct event_reader *r)
{
    const struct table *t = &r->table;
    const uint64_t *titles = (const void *)r->title_hashes.ptr;
    uint64_t sum = 0;
    for (size_t i = 0; i < t->row.count; i++) {
        const struct bytes text = titles[i] != 0 ? rows_clean_cell(t, t->row.items[i].text) : bytes_of("", 0);
        if (text.len > 0) sum += seen_hash(text, titles[i]);
    }
    return sum;
}

/* Invariant (2). */
static void derive_id(struct event_reader *r, struct event_room *room, uint64_t meter, struct event_row *row)
{
    const uint64_t content[] = { (uint64_t)row->at_ms, hash_other_cells(r) };
    const uint64_t hash = seen_hash(row->amount, seen_hash(bytes_of(content, sizeof content), meter));
    const uint32_t count = seen_get(&r->earlier, hash).value + 1;
    char others[sizeof "/" + 16] = "";
    if (content[1] != 0) snprintf(others, sizeof others, "/%016" PRIx64, content[1]);
    seen_put(&r->earlier, hash, row->line, count);
    const int len =
        snprintf((char *)room->id, sizeof room->id, "row:%" PRId64 ":%.*s%s:%" PRIu32 "%s%.*s", row->at_ms,
                 (int)row->amount.len, (const char *)row->amount.ptr, others, count, r->source.len > 0 ? ":" : "",
                 (int)r->source.len, r->source.len > 0 ? (const char *)r->source.ptr : "");
    row->id = bytes_of(room->id, (size_t)len);
    row->has_derived_id = true;
    REQUIRE(id_is_valid(row->id));
}

/* After the warning, this needs no more memory. */
static void warn_of_reused_id(struct event_reader *r, uint64_t meter, struct bytes id, uint64_t minute)
{
    struct table *t = &r->table;
    if (t->warned & UINT64_C(1) << WARN_REPEATED) return;
    const struct seen_entry first = seen_add(&r->earlier, seen_hash(id, meter + 1), t->line, (uint32_t)minute);
    if (first.line == 0 || first.value == (uint32_t)minute) return;
    table_warn(t, WARN_REPEATED, "the id", id,
               "is also in %s %" PRIu32
               ", in another minute, so both rows count; if they are one event, give them the same time",
               table_unit(t->has_items), first.line);
}

/* Invariant (3). */
static bool check_id(struct event_reader *r, uint64_t meter, struct event_row *row)
{
    struct table *t = &r->table;
    if (row->id.len > ID_BYTES_MAX) return table_reject(t, "the id", row->id, "is longer than 255 bytes");
    const uint64_t minute = (uint64_t)row->at_ms / MINUTE_MS;
    const uint32_t amount = (uint32_t)seen_hash(row->amount, meter);
    const struct seen_entry first = seen_add(
        &r->earlier, seen_hash(row->id, seen_hash(bytes_of(&minute, sizeof minute), meter)), row->line, amount);
    row->is_repeat = first.line > 0;
    warn_of_reused_id(r, meter, row->id, minute);
    if (!row->is_repeat || first.value == amount) return true;
    return table_reject(t, "the id", row->id,
                        "has another amount in the same minute in %s %" PRIu32
                        "; give each event its own id, or ignore the column with --id-column ''",
                        table_unit(t->has_items), first.line);
}

/* Rows */

static bool read_row(struct table *t)
{
    struct event_reader *r = t->context;
    struct event_room room;
    struct event_row row = { .line = t->line, .id = t->cells[EVENT_ID] };
    room.amount = (struct cell_amount){ 0 };
    r->has_contradiction = false;
    const bool is_valid = build_name(r, &room, &row.name) &&
                          values_read_id(t, "the id", CODING_PLAIN, room.id, &row.id) && read_time(r, &row) &&
                          read_amount(r, &room, &row);
    struct total_candidate total = total_of(r, room.amount.value);
    if (!is_valid) return totals_explain(t, &total, &t->cells[EVENT_AMOUNT], 1);
    for (size_t column = 0; column < t->columns.count; column++)
        r->filled_columns |= (uint32_t)(t->cells[column].len > 0 || column == EVENT_NAME) << column;
    if (r->omit && (row.at_ms < r->from_ms || t->is_skipped)) r->omit(r->context, &row);
    if (row.at_ms < r->from_ms) return true;
    const uint64_t meter = seen_hash(row.name, t->options.seed);
    if (row.id.len == 0) derive_id(r, &room, meter, &row);
    if (!totals_check(t, &total)) return false;
    if (t->is_skipped) return true;
    if (!values_check_currency(t, row.name, room.amount.currency)) return false;
    warn_of_currency(r, meter);
    warn_of_other_case(r, row.name, meter);
    return (row.has_derived_id || check_id(r, meter, &row)) && r->consume(r->context, &row);
}

static bool refuse_row(struct table *t)
{
    const struct event_reader *r = t->context;
    return r->consume(r->context, &(struct event_row){ .line = t->line, .refusal = t->error });
}

void event_reader_init(struct event_reader *r)
{
    static const struct table_schema schema = {
        .noun = "meter",
        .usual_titles = "name, amount, time and id",
        .cut_off_advice = "if the file is still being written, pass --growing, or the row may count again when it is "
                          "complete",
        .is_header = is_header,
        .refuse_header = refuse_header,
        .is_row = is_row,
        .check_titles = check_titles,
        .read_row = read_row,
        .refuse_row = refuse_row,
        .finish = warn_of_empty_columns,
    };
    REQUIRE(r->source.len <= EVENT_SOURCE_BYTES_MAX);
    r->table.schema = &schema;
    r->table.columns = (struct columns){ r->columns.items, EVENT_PART + r->columns.parts };
    r->table.context = r;
}

void event_reader_release(struct event_reader *r)
{
    table_close(&r->table);
    seen_release(&r->earlier);
    seen_release(&r->names);
    buffer_release(&r->name);
    buffer_release(&r->title_hashes);
}
