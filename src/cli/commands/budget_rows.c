/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/commands/budget_rows.h"

#include "cli/json_rows.h"
#include "cli/options.h"
#include "cli/table/csv_text.h"
#include "http/json.h"

#include <ctype.h>
#include <stdlib.h>

#define COLUMNS_MAX 20u
/* Sets of budget_columns, as bits. */
#define BALANCE_COLUMNS 0x1eu /* spent to cap */
#define SCRIPT_COLUMNS 0x7ffu /* name to expires_at */
#define PURCHASED_COLUMN 0x800u
#define LIST_CSV_COLUMNS 0x7efffu     /* all but carried and home */
#define CSV_ONLY_COLUMNS 0x26000u     /* tz, start and next_tz */
#define HISTORY_SCRIPT_COLUMNS 0x1ffu /* of history_columns: type to spent */

static const char *const budget_columns[COLUMNS_MAX] = { "name",        "spent",     "held",       "available",
                                                         "cap",         "allowance", "period",     "period_spent",
                                                         "period_end",  "expiring",  "expires_at", "purchased",
                                                         "carried",     "tz",        "start",      "next_allowance",
                                                         "next_period", "next_tz",   "next_start", "home" };
static const char *const history_columns[COLUMNS_MAX] = { "type", "id",        "amount", "at",   "expires_at", "start",
                                                          "end",  "allowance", "spent",  "left", "revoke_id" };

struct listed_row {
    struct bytes name, text; /* the name only in a list */
};

struct listing {
    struct listed_row *rows;
    size_t count;
    uint32_t used; /* the columns that some row has */
    bool is_sorted;
    struct buffer storage, names;
    struct json_row row;
};

static int by_name(const void *a, const void *b)
{
    return bytes_compare(((const struct listed_row *)a)->name, ((const struct listed_row *)b)->name);
}

void budget_rows_add(struct buffer *rows, const json_t *row)
{
    char *text = json_dumps(row, JSON_COMPACT | JSON_ENCODE_ANY);
    if (text) buffer_string(rows, bytes_of_text(text));
    rows->failed |= !text;
    free(text);
}

/* A spreadsheet would evaluate an offset such as +02:00, and round Unix milliseconds. */
static bool needs_guard(const char *member, struct bytes text)
{
    if (strcmp(member, "tz") == 0 || strcmp(member, "next_tz") == 0) return csv_text_is_formula(text);
    return (strcmp(member, "start") == 0 || strcmp(member, "next_start") == 0) &&
           bytes_to_int64(text, &(int64_t){ 0 }) == ERR_OK;
}

/* Without a sheet, as CSV. */
static void put_cell(struct output *out, struct sheet *sheet, const struct json_row *row, const char *member)
{
    struct bytes text = { 0 };
    const bool exists = json_row_get(row, member, &text) && text.len <= NAME_BYTES_MAX;
    const bool is_name = strcmp(member, "name") == 0;
    const bool is_user_text = exists && (is_name || strcmp(member, "id") == 0 || strcmp(member, "revoke_id") == 0 ||
                                         needs_guard(member, text));
    if (sheet && is_user_text) report_add_text_cell(sheet, out, text);
    if (sheet && !is_user_text) sheet_cell(sheet, exists ? text : bytes_of_text("-"), COLOUR_NONE);
    if (!sheet && is_user_text) csv_text_write(&out->text, text);
    if (!sheet && exists && !is_user_text) output_shown(out, text);
}

static void put_rows(struct output *out, struct listing *l, const char **members, bool is_csv)
{
    char capitals[COLUMNS_MAX][16] = { 0 };
    struct sheet sheet = { 0 };
    for (size_t column = 0; members[column]; column++) {
        for (size_t i = 0; members[column][i]; i++) capitals[column][i] = (char)toupper(members[column][i]);
        if (!is_csv) sheet.titles[column] = capitals[column];
        if (is_csv) buffer_printf(&out->text, "%s%s", members[column], members[column + 1] ? "," : "\r\n");
    }
    for (size_t i = 0; i < l->count; i++) {
        out->text.failed |= !json_row_read(&l->row, l->rows[i].text);
        for (const char **member = members; *member; member++) {
            put_cell(out, is_csv ? NULL : &sheet, &l->row, *member);
            if (is_csv) buffer_text(&out->text, member[1] ? "," : "\r\n");
        }
    }
    if (!is_csv && l->count > 0) sheet_end(&sheet, out);
}

/* Most rows are already as output_json would print them. */
static void put_json_row(struct output *out, struct bytes text)
{
    bool is_plain = true;
    for (size_t i = 0; i < text.len; i++) is_plain &= text.ptr[i] > ' ' && text.ptr[i] <= '~' && text.ptr[i] != '\\';
    if (is_plain) {
        buffer_bytes(&out->text, text);
        buffer_u8(&out->text, '\n');
    } else {
        output_json_new(out, json_loadb((const char *)text.ptr, text.len, JSON_ALLOW_NUL, NULL));
    }
}

/* False if a row is malformed. The names never move, since they are shorter than their rows. */
static bool read_rows(struct listing *l, struct bytes rows, const char *const *columns, bool is_one)
{
    if (rows.len > 0 && !buffer_reserve(&l->names, rows.len)) return false;
    buffer_clear(&l->names);
    l->is_sorted = true;
    struct listed_row previous = { 0 };
    for (struct reader r = reader_of(rows); reader_left(&r) > 0; l->count++) {
        struct listed_row listed = { .text = reader_string(&r, SIZE_MAX) };
        struct bytes value;
        uint32_t has = 0;
        if (!json_row_read(&l->row, listed.text)) return false;
        for (uint32_t c = is_one; c < COLUMNS_MAX && columns[c]; c++)
            has |= (uint32_t)json_row_get(&l->row, columns[c], &value) << c;
        if (is_one ? ~has & BALANCE_COLUMNS : ~has & 1) return false;
        const bool has_none = json_row_get(&l->row, "purchased", &value) && bytes_equal(value, bytes_of_text("0"));
        l->used |= has_none ? has & ~PURCHASED_COLUMN : has;
        if (json_row_get(&l->row, "name", &value)) {
            listed.name = bytes_of(l->names.ptr + l->names.len, value.len);
            buffer_bytes(&l->names, value);
        }
        l->is_sorted &= by_name(&previous, &listed) <= 0;
        buffer_bytes(&l->storage, bytes_of(&listed, sizeof listed));
        previous = listed;
    }
    l->rows = (void *)l->storage.ptr;
    return !l->storage.failed;
}

/* A terminal shows the columns that are used. Scripts get exactly those of release 0.7.0, except that a single budget
 * with only a balance has the four columns of release 0.6.0, and that the CSV of a list goes on with what `budget
 * import` needs. */
bool budget_rows_print(const struct budget_step *step, struct bytes rows, enum report_format format, struct output *out)
{
    const bool is_one = step->result == RESULT_ROW, is_list = step->names == NAMES_NONE;
    const char *const *columns = is_one || is_list ? budget_columns : history_columns;
    const char *members[COLUMNS_MAX + 1] = { 0 };
    struct listing l = { 0 };
    const bool is_valid = read_rows(&l, rows, columns, is_one);
    uint32_t used = l.used;
    if (is_one || is_list) used &= out->table ? ~CSV_ONLY_COLUMNS : SCRIPT_COLUMNS;
    if (format == REPORT_CSV || !(out->table || used == BALANCE_COLUMNS)) used = SCRIPT_COLUMNS;
    if (format == REPORT_CSV && is_list) used = LIST_CSV_COLUMNS;
    if (format != REPORT_CSV && !out->table && !is_one && !is_list) used = HISTORY_SCRIPT_COLUMNS;
    for (uint32_t c = is_one, shown = 0; c < COLUMNS_MAX; c++) {
        if (used >> c & 1) members[shown++] = columns[c];
    }
    if (is_valid && is_list && !l.is_sorted) qsort(l.rows, l.count, sizeof *l.rows, by_name);
    for (size_t i = 0; is_valid && format == REPORT_JSON && i < l.count; i++) put_json_row(out, l.rows[i].text);
    if (is_valid && format != REPORT_JSON) put_rows(out, &l, members, format == REPORT_CSV);
    buffer_release(&l.storage);
    buffer_release(&l.names);
    json_row_release(&l.row);
    return is_valid;
}

bool budget_rows_report_errors(struct bytes rows, const struct output *out)
{
    static const char key[] = "\"error\"";
    struct json_row row = { 0 };
    bool has_errors = false;
    for (struct reader r = reader_of(rows); reader_left(&r) > 0;) {
        const struct bytes text = reader_string(&r, SIZE_MAX);
        struct bytes error, name;
        if (!memmem(text.ptr, text.len, key, strlen(key)) || !json_row_read(&row, text) ||
            !json_row_get(&row, "error", &error))
            continue;
        if (!json_row_get(&row, "name", &name) || !utf8_is_valid(name)) name = bytes_of_text("with a binary name");
        output_error(out, "cannot read the budget %.*s: %.*s", (int)name.len, (const char *)name.ptr, (int)error.len,
                     (const char *)error.ptr);
        has_errors = true;
    }
    json_row_release(&row);
    return has_errors;
}
