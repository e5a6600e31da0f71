/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/commands/budget_rows.h"

#include "cli/ask.h"
#include "cli/transfer/cell.h"

#include <ctype.h>
#include <stdlib.h>

#define COLUMNS_MAX 19u
/* Sets of budget_columns, as bits. */
#define BALANCE_COLUMNS 0x1eu /* spent to cap */
#define SCRIPT_COLUMNS 0x7ffu /* name to expires_at */
#define PURCHASED_COLUMN 0x800u
#define LIST_CSV_COLUMNS 0x7efffu /* all but carried */
#define CSV_ONLY_COLUMNS 0x26000u /* tz, start and next_tz */

static const char *const budget_columns[COLUMNS_MAX] = { "name",        "spent",     "held",       "available",
                                                         "cap",         "allowance", "period",     "period_spent",
                                                         "period_end",  "expiring",  "expires_at", "purchased",
                                                         "carried",     "tz",        "start",      "next_allowance",
                                                         "next_period", "next_tz",   "next_start" };
static const char *const history_columns[COLUMNS_MAX] = { "type",  "id",  "amount",    "at",   "expires_at",
                                                          "start", "end", "allowance", "spent" };

static int by_name(const void *a, const void *b)
{
    uint8_t rooms[2][NAME_BYTES_MAX];
    struct bytes names[2];
    REQUIRE(ask_bytes(*(const json_t *const *)a, "name", rooms[0], &names[0]) &&
            ask_bytes(*(const json_t *const *)b, "name", rooms[1], &names[1]));
    return bytes_compare(names[0], names[1]);
}

/* A spreadsheet would evaluate an offset such as +02:00, and round Unix milliseconds. */
static bool needs_guard(const char *member, struct bytes text)
{
    if (strcmp(member, "tz") == 0 || strcmp(member, "next_tz") == 0) return cell_is_formula(text);
    return (strcmp(member, "start") == 0 || strcmp(member, "next_start") == 0) &&
           bytes_to_int64(text, &(int64_t){ 0 }) == ERR_OK;
}

/* A name such as '007 gets a guard too, because `budget import` removes one. */
static void put_csv_name(struct output *out, struct bytes name)
{
    uint8_t room[1 + NAME_BYTES_MAX] = { '\'' };
    const bool lacks_guard = cell_is_guarded(name) && !cell_is_formula(name);
    if (lacks_guard) memcpy(room + 1, name.ptr, name.len);
    report_put_csv_text(out, lacks_guard ? bytes_of(room, 1 + name.len) : name);
}

/* Without a sheet, as CSV. */
static void put_cell(struct output *out, struct sheet *sheet, const json_t *row, const char *member)
{
    uint8_t room[NAME_BYTES_MAX];
    struct bytes text;
    const bool exists = ask_bytes(row, member, room, &text) && text.len <= NAME_BYTES_MAX;
    const bool is_name = strcmp(member, "name") == 0;
    const bool is_user_text = exists && (is_name || strcmp(member, "id") == 0 || needs_guard(member, text));
    if (sheet && is_user_text) report_add_text_cell(sheet, out, text);
    if (sheet && !is_user_text) sheet_cell(sheet, exists ? text : bytes_of_text("-"), COLOUR_NONE);
    if (!sheet && exists) (is_name ? put_csv_name : is_user_text ? report_put_csv_text : output_shown)(out, text);
}

static void put_rows(struct output *out, const json_t **rows, size_t count, const char **members, bool is_csv)
{
    char capitals[COLUMNS_MAX][16] = { 0 };
    struct sheet sheet = { 0 };
    for (size_t column = 0; members[column]; column++) {
        for (size_t i = 0; members[column][i]; i++) capitals[column][i] = (char)toupper(members[column][i]);
        if (!is_csv) sheet.titles[column] = capitals[column];
        if (is_csv) buffer_printf(&out->text, "%s%s", members[column], members[column + 1] ? "," : "\r\n");
    }
    for (size_t i = 0; i < count; i++) {
        for (const char **member = members; *member; member++) {
            put_cell(out, is_csv ? NULL : &sheet, rows[i], *member);
            if (is_csv) buffer_text(&out->text, member[1] ? "," : "\r\n");
        }
    }
    if (!is_csv && count > 0) sheet_end(&sheet, out);
}

/* A terminal shows the columns that are used. Scripts get exactly those of release 0.7.0, except that a single budget
 * with only a balance has the four columns of release 0.6.0, and that the CSV of a list goes on with what `budget
 * import` needs. */
bool budget_rows_print(const struct budget_step *step, const json_t **rows, size_t count, enum report_format format,
                       struct output *out)
{
    const bool is_one = step->result == RESULT_ROW, is_list = step->names == NAMES_NONE;
    const char *const *columns = is_one || is_list ? budget_columns : history_columns;
    const char *members[COLUMNS_MAX + 1] = { 0 };
    uint8_t room[NAME_BYTES_MAX];
    uint32_t used = 0;
    for (size_t i = 0; i < count; i++) {
        uint32_t has = 0;
        for (uint32_t c = is_one; c < COLUMNS_MAX && columns[c]; c++)
            has |= (uint32_t)ask_bytes(rows[i], columns[c], room, &(struct bytes){ 0 }) << c;
        if (is_one ? ~has & BALANCE_COLUMNS : ~has & 1) return false;
        used |= ask_text_is(rows[i], "purchased", "0") ? has & ~PURCHASED_COLUMN : has;
    }
    if (is_one || is_list) used &= out->table ? ~CSV_ONLY_COLUMNS : SCRIPT_COLUMNS;
    if (format == REPORT_CSV || !(out->table || used == BALANCE_COLUMNS)) used = SCRIPT_COLUMNS;
    if (format == REPORT_CSV && is_list) used = LIST_CSV_COLUMNS;
    for (uint32_t c = is_one, shown = 0; c < COLUMNS_MAX; c++) {
        if (used >> c & 1) members[shown++] = columns[c];
    }
    if (is_list && count > 0) qsort((void *)rows, count, sizeof(json_t *), by_name);
    for (size_t i = 0; format == REPORT_JSON && i < count; i++) output_json(out, rows[i]);
    if (format != REPORT_JSON) put_rows(out, rows, count, members, format == REPORT_CSV);
    return true;
}
