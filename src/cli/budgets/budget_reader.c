/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_reader.h"

#include "cli/table/totals.h"
#include "cli/table/values.h"
#include "http/json.h"
#include "os/text.h"

#include <inttypes.h>

#define USUAL_TITLES "name, allowance, period and balance"
#define WORD_BYTES_MAX 128

struct budget_room {
    struct import_values values;
    decimal amounts[BUDGET_COLUMNS];
    struct decimal_text digits[BUDGET_VALUES];
};

/* Titles */

static bool is_row(struct table *t, const struct layout *layout, struct bytes json)
{
    (void)t, (void)json;
    return layout->positions[BUDGET_COLUMN_NAME] != NO_COLUMN ||
           layout->positions[BUDGET_COLUMN_NAME_BASE64] != NO_COLUMN;
}

/* A later header needs a second title, because a budget may be called "name". */
static bool is_header(const struct table *t, const struct layout *candidate, struct cells row)
{
    size_t known = 0;
    if (!is_row(NULL, candidate, bytes_of(NULL, 0))) return false;
    for (enum budget_column column = 0; column < BUDGET_COLUMNS; column++)
        known += candidate->positions[column] != NO_COLUMN;
    if (known > 1 || t->header != HEADER_UNKNOWN) return known > 1;
    for (size_t i = 0; row.count == 1 && i < row.items[0].title.len; i++) /* as in "name,," */
        if (byte_is_among(row.items[0].title.ptr[i], ",;|")) return false;
    return true;
}

static bool refuse_header(struct table *t, struct cells row)
{
    if (row.count == 0)
        return table_fail(t, "the file has no header; add one that names the columns, such as " USUAL_TITLES);
    return table_reject(t, "the row that starts with", row.items[0].title,
                        "has no column titled name; the header must name the columns, such as " USUAL_TITLES);
}

/* Names */

/* In CSV, `budget list` escapes a name only if that has unprintable bytes. */
static void unescape_listed_name(struct budget_reader *r)
{
    size_t len = 0;
    if (r->table.format != FILE_CSV || !memchr(r->name.ptr, '\\', r->name.len)) return;
    if (!text_read_shown(r->name, r->name_room, sizeof r->name_room, &len) ||
        !cell_is_binary(bytes_of(r->name_room, len)))
        return;
    table_warn(&r->table, WARN_NOT_UTF8, "the name", r->name,
               "is read as budget list writes unprintable bytes: \\xHH is one byte");
    r->name = bytes_of(r->name_room, len);
}

static bool read_name(struct budget_reader *r)
{
    struct table *t = &r->table;
    const struct bytes text = t->cells[BUDGET_COLUMN_NAME], coded = t->cells[BUDGET_COLUMN_NAME_BASE64];
    if (text.len > 0 && coded.len > 0) return table_fail(t, "the name is given both as text and as base64; remove one");
    struct bytes name = coded.len > 0 ? coded : text;
    if (!values_read_name(t, "the name", coded.len > 0 ? CODING_BASE64 : CODING_GUARDED, r->name_room, &name))
        return false;
    r->name = name;
    if (name.len == 0) return table_fail(t, "the name is missing");
    if (!t->is_exported && cell_is_binary(text_trim(text)))
        return table_fail(t, "the name has unprintable characters; remove them, or use TSV's \\xHH");
    if (t->is_exported && coded.len == 0) unescape_listed_name(r);
    const uint32_t line = seen_add(&r->names, seen_hash(r->name, t->options.seed), t->line, 0).line;
    return line == 0 || table_fail(t, "the name is also in %s %" PRIu32 "; give each budget one row",
                                   table_unit(t->has_items), line);
}

/* Values */

/* The columns that cannot be imported only explain what a budget will lack, so they refuse no row. */
static bool read_amounts(struct budget_reader *r, struct budget_room *room)
{
    struct table *t = &r->table;
    for (enum budget_column column = 0; column < BUDGET_COLUMNS; column++) {
        const struct bytes cell = text_trim(t->cells[column]);
        struct cell_amount amount;
        if (budget_columns[column].kind != COLUMN_NUMBER || cell.len == 0) continue;
        if (column >= BUDGET_VALUES) {
            room->amounts[column] = amount_parse(cell, values_number_style(t), &amount) ? DECIMAL_ONE : amount.value;
            continue;
        }
        if (!values_read_amount(t, budget_columns[column].name, cell, &amount) ||
            !values_check_currency(t, r->name, amount.currency))
            return false;
        room->amounts[column] = amount.value;
        room->values.items[column] = decimal_format(amount.value, &room->digits[column]);
    }
    return true;
}

static struct bytes period_of(struct bytes cell)
{
    static const char *const words[][2] = { { "hourly ", "hour" },       { "daily ", "day" },
                                            { "weekly ", "week" },       { "monthly ", "month" },
                                            { "quarterly ", "quarter" }, { "yearly annual annually ", "year" } };
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (text_is_listed(cell, words[i][0])) return bytes_of_text(words[i][1]);
    return cell;
}

static bool read_words(struct table *t, struct bytes *values)
{
    for (enum budget_column column = BUDGET_COLUMN_PERIOD; column <= BUDGET_COLUMN_ZONE; column++) {
        values[column] = values_without_guard(t, text_trim(t->cells[column]));
        if (values[column].len > WORD_BYTES_MAX)
            return table_reject(t, budget_columns[column].name, values[column], "is too long");
    }
    values[BUDGET_COLUMN_PERIOD] = period_of(values[BUDGET_COLUMN_PERIOD]);
    return true;
}

/* The expiry belongs to the column `expiring`, or without that, to the balance. An existing budget ignores all three,
 * so an edited list may lack any of them. */
static void assign_expiry(const struct table *t, struct budget_room *room)
{
    struct bytes *values = room->values.items, *expiring = &values[BUDGET_COLUMN_EXPIRING];
    const bool has_time = values[BUDGET_COLUMN_EXPIRES_AT].len > 0;
    const bool has_balance = table_has(t, BUDGET_COLUMN_BALANCE) || t->format == FILE_JSONL;
    if (table_has(t, BUDGET_COLUMN_EXPIRING) || !has_time) {
        if (room->amounts[BUDGET_COLUMN_EXPIRING] != 0 && !has_time)
            room->values.obstacle = bytes_of_text("expiring needs the time at which it ends, in the column expires_at");
        if (room->amounts[BUDGET_COLUMN_EXPIRING] == 0 || !has_time) expiring->len = 0;
    } else if (has_balance && room->amounts[BUDGET_COLUMN_BALANCE] >= 0) {
        *expiring = values[BUDGET_COLUMN_BALANCE];
        values[BUDGET_COLUMN_BALANCE].len = 0;
    } else {
        room->values.obstacle =
            bytes_of_text("expires_at needs credit that can expire, in the column balance or expiring");
    }
    if (expiring->len == 0) values[BUDGET_COLUMN_EXPIRES_AT].len = 0;
}

/* Such as a note below the table. */
static void warn_of_bare_name(struct budget_reader *r, const struct import_values *values)
{
    bool has_columns = false;
    for (enum budget_column column = BUDGET_COLUMN_NAME + 1; column < BUDGET_VALUES; column++) {
        if (values->items[column].len > 0) return;
        has_columns |= table_has(&r->table, column);
    }
    if (has_columns)
        table_warn(&r->table, WARN_NO_VALUE, "the row", r->name, "has only a name, but is read as a budget");
}

/* Whether a list shows other credit than the row gives, apart from the holds and the expiring credit. A plan that has
 * not started has no allowance yet. */
static bool has_other_balance(const struct budget_reader *r, const struct budget_room *room)
{
    const decimal *amounts = room->amounts;
    struct parsed_time start;
    const struct bytes text = room->values.items[BUDGET_COLUMN_START];
    const bool is_pending = text.len > 0 && calendar_parse(text, &start) && start.ms > r->times.now_ms;
    const decimal left = amounts[BUDGET_COLUMN_ALLOWANCE] - amounts[BUDGET_COLUMN_PERIOD_SPENT];
    const decimal listed =
        amounts[BUDGET_COLUMN_AVAILABLE] + amounts[BUDGET_COLUMN_HELD] - amounts[BUDGET_COLUMN_EXPIRING];
    return !is_pending && listed != (left > 0 ? left : 0) + amounts[BUDGET_COLUMN_BALANCE];
}

static uint8_t losses_of(const struct budget_reader *r, const struct budget_room *room)
{
    const struct table *t = &r->table;
    const decimal *amounts = room->amounts;
    const bool lacks_spending = t->cells[BUDGET_COLUMN_ALLOWANCE].len > 0 && !table_has(t, BUDGET_COLUMN_PERIOD_SPENT);
    const bool lacks_balance = !table_has(t, BUDGET_COLUMN_BALANCE), has_cap = amounts[BUDGET_COLUMN_CAP] != 0;
    const bool has_spent = amounts[BUDGET_COLUMN_SPENT] != 0 ||
                           (t->cells[BUDGET_COLUMN_ALLOWANCE_LEFT].len > 0 &&
                            amounts[BUDGET_COLUMN_ALLOWANCE_LEFT] != amounts[BUDGET_COLUMN_ALLOWANCE]);
    const bool shows_available = t->cells[BUDGET_COLUMN_AVAILABLE].len > 0;
    const bool is_comparable = shows_available && !lacks_balance && !lacks_spending && !has_cap;
    const bool differs = (is_comparable && has_other_balance(r, room)) || amounts[BUDGET_COLUMN_CARRIED] != 0;
    return (uint8_t)(has_cap << LOSS_CAP | (t->cells[BUDGET_COLUMN_NEXT_ALLOWANCE].len > 0) << LOSS_SCHEDULED |
                     (lacks_spending && has_spent) << LOSS_SPENT |
                     (lacks_balance && amounts[BUDGET_COLUMN_AVAILABLE] != 0) << LOSS_AVAILABLE |
                     differs << LOSS_BALANCE);
}

/* Rows */

/* Customers often have the same allowance, so a second row that equals the first is no total. */
static bool check_total(struct budget_reader *r, const struct budget_room *room, bool is_valid)
{
    static const enum budget_column summed[TABLE_SUMS_MAX] = { BUDGET_COLUMN_ALLOWANCE, BUDGET_COLUMN_PERIOD_SPENT,
                                                               BUDGET_COLUMN_BALANCE };
    struct table *t = &r->table;
    struct total_candidate total = { .is_data = t->is_exported, .rows_min = 2, .remedy = "" };
    struct bytes cells[TABLE_SUMS_MAX];
    for (size_t i = 0; i < TABLE_SUMS_MAX; i++) {
        total.amounts[i] = room->amounts[summed[i]];
        cells[i] = t->cells[summed[i]];
    }
    if (!t->is_exported) totals_offer_label(t, &total, r->name);
    return is_valid ? totals_check(t, &total) : totals_explain(t, &total, cells, TABLE_SUMS_MAX);
}

static bool read_row(struct table *t)
{
    struct budget_reader *r = t->context;
    struct budget_room room = { 0 };
    if (t->is_skipped) return true;
    t->is_exported = table_has(t, BUDGET_COLUMN_HELD) && table_has(t, BUDGET_COLUMN_AVAILABLE);
    if (!read_name(r)) return t->cells[BUDGET_COLUMN_NAME].len == 0 && check_total(r, &room, false);
    if (!read_amounts(r, &room) || !check_total(r, &room, true) || !read_words(t, room.values.items) ||
        !budget_times_read(&r->times, t, &room.values))
        return false;
    assign_expiry(t, &room);
    warn_of_bare_name(r, &room.values);
    room.values.items[BUDGET_COLUMN_NAME] = r->name;
    r->name = (struct bytes){ 0 };
    struct import_row *row = budget_table_add(&r->budgets, t->line, &room.values);
    if (row) row->losses = losses_of(r, &room);
    return row || table_lack_memory(t);
}

static bool refuse_row(struct table *t)
{
    struct budget_reader *r = t->context;
    struct import_row *row =
        budget_table_add(&r->budgets, t->line, &(struct import_values){ .items[BUDGET_COLUMN_NAME] = r->name });
    r->name = (struct bytes){ 0 };
    return (row && budget_table_refuse(&r->budgets, row, t->error)) || table_lack_memory(t);
}

void budget_reader_init(struct budget_reader *r)
{
    static const struct table_schema schema = { .noun = "budget",
                                                .usual_titles = USUAL_TITLES,
                                                .cut_off_advice = "check that the file was not cut off",
                                                .is_header = is_header,
                                                .refuse_header = refuse_header,
                                                .is_row = is_row,
                                                .check_titles = budget_columns_check,
                                                .read_row = read_row,
                                                .refuse_row = refuse_row };
    r->table.schema = &schema;
    r->table.columns = (struct columns){ budget_columns, BUDGET_COLUMNS };
    r->table.context = r;
}

void budget_reader_release(struct budget_reader *r)
{
    table_close(&r->table);
    budget_times_release(&r->times);
    budget_table_release(&r->budgets);
    seen_release(&r->names);
}
