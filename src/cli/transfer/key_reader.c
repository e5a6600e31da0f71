/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/key_reader.h"

#include "cli/table/totals.h"
#include "cli/table/values.h"

#include <ctype.h>

#define IMPORT_TTL_MS_MAX INT64_C(1000000000000000)
#define YEAR_1973_MS INT64_C(100000000000) /* as seconds, this is in the year 5138 */

enum key_column {
    KEY_NAME,
    KEY_VALUE,
    KEY_NAME_BASE64,
    KEY_VALUE_STRING,
    KEY_DB,
    KEY_TYPE,
    KEY_FIELD,
    KEY_FIELD_BASE64,
    KEY_ENCODING,
    KEY_TEXT_BASE64,
    KEY_TEXT, /* these three titles are common in other tables too */
    KEY_MEMBER,
    KEY_SCORE,
    KEY_EXPIRES_AT, /* the expiry columns come last */
    KEY_EXPIRES_AT_MS,
    KEY_TTL_MS,
    KEY_TTL_SECONDS,
    KEY_TTL_NO_UNIT,
    KEY_COLUMNS
};

static const struct column columns[KEY_COLUMNS] = {
    [KEY_NAME] = { "name", " name key counter ", .kind = COLUMN_TEXT },
    [KEY_VALUE] = { "value", " value count amount delta ", .kind = COLUMN_NUMBER },
    [KEY_NAME_BASE64] = { "name_base64", " namebase64 ", .kind = COLUMN_BASE64 },
    [KEY_VALUE_STRING] = { "value_string", " valuestring ", .kind = COLUMN_NUMBER },
    [KEY_DB] = { "db", " db database ", .kind = COLUMN_NUMBER },
    [KEY_TYPE] = { "type", " type ", .kind = COLUMN_WORD },
    [KEY_FIELD] = { "field", " field ", .kind = COLUMN_TEXT },
    [KEY_FIELD_BASE64] = { "field_base64", " fieldbase64 ", .kind = COLUMN_BASE64 },
    [KEY_ENCODING] = { "encoding", " encoding ", .kind = COLUMN_WORD },
    [KEY_TEXT_BASE64] = { "text_base64", " textbase64 ", .kind = COLUMN_BASE64 },
    [KEY_TEXT] = { "text", " text ", .kind = COLUMN_TEXT },
    [KEY_MEMBER] = { "member", " member ", .kind = COLUMN_TEXT },
    [KEY_SCORE] = { "score", " score ", .kind = COLUMN_NUMBER },
    [KEY_EXPIRES_AT] = { "expires_at", " expiresat expires expiry ", .kind = COLUMN_TIME },
    [KEY_EXPIRES_AT_MS] = { "expires_at_ms", " expiresatms ", .kind = COLUMN_NUMBER },
    [KEY_TTL_MS] = { "ttl_ms", " ttlms pttl ", .kind = COLUMN_NUMBER },
    [KEY_TTL_SECONDS] = { "ttl_seconds", " ttls ttlseconds ", .kind = COLUMN_NUMBER },
    [KEY_TTL_NO_UNIT] = { "ttl", " ttl ", .kind = COLUMN_NUMBER },
};

struct key_room {
    uint8_t name[NAME_BYTES_MAX], field[NAME_BYTES_MAX];
    struct number_text score;
    struct decimal_text digits;
    struct cell_amount amount;
    enum text_coding coding;
};

/* Titles */

static bool has(const struct layout *layout, enum key_column column)
{
    return layout->positions[column] != NO_COLUMN;
}

static bool is_row(struct table *t, const struct layout *layout, struct bytes json)
{
    (void)t, (void)json;
    return has(layout, KEY_NAME) || has(layout, KEY_NAME_BASE64);
}

static bool names_collection(struct bytes type_name)
{
    enum data_type type;
    return data_type_parse(type_name, &type) && data_type_has_members(type);
}

/* A key may be called "name", and have the text or the member "value". */
static bool is_header(const struct table *t, const struct layout *candidate, struct cells row)
{
    (void)row;
    bool has_value = false;
    for (enum key_column column = 0; column < KEY_COLUMNS; column++) {
        has_value |=
            has(candidate, column) && (column == KEY_VALUE || column == KEY_VALUE_STRING || column == KEY_TYPE ||
                                       column == KEY_TEXT || column == KEY_TEXT_BASE64 || column == KEY_SCORE);
    }
    if (!has_value || !is_row(NULL, candidate, bytes_of(NULL, 0))) return false;
    return t->header == HEADER_UNKNOWN || memcmp(candidate, &t->layout, sizeof *candidate) == 0 ||
           (t->cells[KEY_VALUE].len > 0 && !names_collection(t->cells[KEY_TYPE]));
}

/* `member` and `score` are other titles of `field` and `value`. In a table of values without types, they and `text` are
 * more likely something else, and are ignored. */
static bool check_titles(struct table *t)
{
    const struct key_reader *r = t->context;
    size_t *positions = t->layout.positions;
    if (!r->has_types && !table_has(t, KEY_TYPE) && !table_has(t, KEY_DB) && table_has(t, KEY_VALUE))
        positions[KEY_TEXT] = positions[KEY_MEMBER] = positions[KEY_SCORE] = NO_COLUMN;
    for (enum key_column column = KEY_MEMBER; column <= KEY_SCORE; column++) {
        const enum key_column usual = column == KEY_MEMBER ? KEY_FIELD : KEY_VALUE;
        if (!table_has(t, column)) continue;
        if (table_has(t, usual))
            return table_reject(t, table_title_noun(t), t->row.items[positions[column]].title,
                                "means the same as %s; remove one", columns[usual].name);
        positions[usual] = positions[column];
        positions[column] = NO_COLUMN;
    }
    return true;
}

/* Names */

static bool is_sql_null(struct bytes cell)
{
    return bytes_equal(cell, bytes_of_text("\\N")) || bytes_equal(cell, bytes_of_text("NULL"));
}

/* A field and a text may be \N or NULL, so those mean an absent value only where the row needs none. */
static void drop_sql_nulls(struct table *t)
{
    struct bytes *cells = t->cells, *field = &cells[KEY_FIELD];
    if (cells[KEY_TYPE].len == 0 && bytes_equal(*field, bytes_of_text("NULL")))
        table_warn(t, WARN_NULL, "the field", *field, "is read as a hash field; for a counter, leave it empty");
    else if (is_sql_null(*field) && !names_collection(cells[KEY_TYPE]))
        field->len = 0;
    if (is_sql_null(cells[KEY_TEXT]) && (cells[KEY_VALUE].len > 0 || bytes_equal_folded(cells[KEY_TYPE], "set")))
        cells[KEY_TEXT].len = 0;
}

static bool read_names(struct table *t, struct key_room *room, struct row *row)
{
    const struct bytes *cells = t->cells, encoding = cells[KEY_ENCODING];
    const bool codes_name = cells[KEY_NAME_BASE64].len > 0, codes_field = cells[KEY_FIELD_BASE64].len > 0;
    room->coding = encoding.len == 0                        ? CODING_PLAIN
                   : bytes_equal_folded(encoding, "base64") ? CODING_BASE64
                                                            : CODING_GUARDED;
    if (room->coding == CODING_GUARDED && !bytes_equal_folded(encoding, ROW_GUARDED))
        return table_reject(t, "the encoding", encoding, "is unknown; allowed: base64, " ROW_GUARDED ", or empty");
    if ((codes_name && cells[KEY_NAME].len > 0) || (codes_field && cells[KEY_FIELD].len > 0))
        return table_fail(t, "a name or field is given both as text and as base64; remove one");
    row->name = cells[codes_name ? KEY_NAME_BASE64 : KEY_NAME];
    row->field = cells[codes_field ? KEY_FIELD_BASE64 : KEY_FIELD];
    return values_read_name(t, "the name", codes_name ? CODING_BASE64 : room->coding, room->name, &row->name) &&
           (row->name.len > 0 || table_fail(t, "the name is missing")) &&
           values_read_name(t, "the field", codes_field ? CODING_BASE64 : room->coding, room->field, &row->field);
}

/* A table needs the type hash only for a field whose name is empty. */
static bool read_type(struct table *t, struct row *row)
{
    const struct bytes type = t->cells[KEY_TYPE];
    struct bucket bucket;
    row->type = (t->format == FILE_JSONL ? row->field.ptr != NULL : row->field.len > 0) ? DATA_HASH : DATA_DECIMAL;
    if (type.len > 0 && !data_type_parse(type, &row->type))
        return table_reject(t, "the type", type, "is not one of " DATA_TYPE_NAMES "; to ignore the column, rename it");
    if (row->type == DATA_METER && row->field.ptr && !bucket_text_parse(row->field, &bucket) && !row_has_ids(row))
        return table_reject(t, "the field", row->field,
                            "is not a bucket and its start, such as hour:2030-01-31T12:00:00Z");
    if (data_type_has_members(row->type))
        return row->field.ptr || table_fail(t, "the type is %s, but the field is missing", data_type_name(row->type));
    return row->field.len == 0 || table_reject(t, "the field", row->field, "needs the type hash");
}

/* Values */

static bool read_number(struct table *t, const char *what, struct bytes cell, struct key_room *room, struct row *row)
{
    const struct number_style style = values_number_style(t);
    const char *reason = row->type == DATA_ZSET ? amount_parse_score(cell, style, &room->score)
                                                : amount_parse(cell, style, &room->amount);
    if (reason && strstr(reason, "not a number such") && !amount_is_meant(cell) &&
        (row->type == DATA_DECIMAL || row->type == DATA_HASH))
        reason = "is not a number; other values belong in the column text";
    if (reason) return table_reject(t, what, cell, "%s", reason);
    const decimal value = room->amount.value;
    row->value = (int64_t)(value / DECIMAL_ONE);
    if (row->type == DATA_ZSET) row_set_value(row, bytes_of_text(room->score.text));
    if (value == decimal_make(row->value, 0) || row->type == DATA_ZSET) return true;
    row_set_value(row, decimal_format(value, &room->digits));
    return row->type != DATA_COUNTER ||
           table_reject(t, what, cell, "is not a plain integer, as the type counter needs");
}

static bool read_numbers(struct table *t, struct key_room *room, struct row *row)
{
    const struct bytes value = t->cells[KEY_VALUE], copy = t->cells[KEY_VALUE_STRING];
    if (value.len == 0 && copy.len == 0)
        return table_reject(t, "the name", row->name, "has no value%s",
                            row->type == DATA_STRING ? "; a string, also an empty one, belongs in the column text"
                                                     : "");
    struct row copied = *row;
    if (!read_number(t, "the value", value.len > 0 ? value : copy, room, row)) return false;
    if (copy.len == 0) return true;
    struct key_room copy_room = { 0 };
    if (!read_number(t, "value_string", copy, &copy_room, &copied)) return false;
    return (copied.value == row->value && bytes_equal(copied.text, row->text)) ||
           table_reject(t, "value_string", copy, "differs from value; remove the wrong one");
}

/* The column that has the row's value as text; KEY_COLUMNS if it is to be a number. */
static enum key_column text_column(const struct table *t, const struct row *row)
{
    const struct bytes *cells = t->cells;
    if (cells[KEY_TEXT_BASE64].len > 0) return KEY_TEXT_BASE64;
    if (cells[KEY_TEXT].len > 0) return KEY_TEXT;
    if (cells[KEY_VALUE].len > 0) return row->type == DATA_STRING ? KEY_VALUE : KEY_COLUMNS;
    const bool may_be_empty = row->type == DATA_STRING || row->type == DATA_HASH || t->format == FILE_JSONL;
    if (may_be_empty && cells[KEY_TEXT].ptr && cells[KEY_VALUE_STRING].len == 0) return KEY_TEXT;
    /* Only JSON distinguishes empty from missing. In a table, the text column may have been deleted. */
    return row->type == DATA_STRING && t->format == FILE_JSONL && cells[KEY_VALUE].ptr ? KEY_VALUE : KEY_COLUMNS;
}

static bool read_text(struct table *t, enum key_column column, enum text_coding coding, struct row *row)
{
    struct key_reader *r = t->context;
    const struct bytes *cells = t->cells;
    struct bytes text = cells[column];
    if ((cells[KEY_VALUE].len > 0) + (cells[KEY_TEXT].len > 0) + (cells[KEY_TEXT_BASE64].len > 0) > 1)
        return table_fail(t, "the row has more than one of value, text and text_base64; remove the others");
    if (cells[KEY_TYPE].len > 0 && row->type != DATA_STRING && row->type != DATA_HASH &&
        row->type != DATA_HYPERLOGLOG && !row_has_ids(row))
        return table_reject(t, "the type", cells[KEY_TYPE], "needs a number in the column value, not text");
    uint8_t *room = buffer_reserve(&r->text, text.len + 1);
    if (!room) return table_lack_memory(t);
    if (!values_read_text(t, "the text", column == KEY_TEXT_BASE64 ? CODING_BASE64 : coding, room, TEXT_BYTES_MAX,
                          &text))
        return false;
    row_set_value(row, text);
    return true;
}

static bool read_value(struct table *t, struct key_room *room, struct row *row)
{
    const enum key_column column = text_column(t, row);
    struct id_import ids;
    if (row->type == DATA_SET && column == KEY_COLUMNS)
        return t->cells[KEY_VALUE].len == 0 ||
               table_reject(t, "the value", t->cells[KEY_VALUE],
                            "is not allowed; a set has only members, in the column field");
    if (!(column == KEY_COLUMNS ? read_numbers(t, room, row) : read_text(t, column, room->coding, row))) return false;
    if (data_type_is_scalar(row->type))
        row->type = row->has_text ? data_type_of_form(value_of_bytes(row->text).form) : DATA_COUNTER;
    if (row_has_ids(row) && !ids_text_parse(row->text, &ids))
        return table_reject(t, "the field", row->field, "needs as its text " IDS_ALLOWED);
    if (row->type == DATA_HYPERLOGLOG && hll_parse(row->text, NULL) != ERR_OK)
        return table_reject(t, "the name", row->name,
                            "has no valid HyperLogLog; its text is the string that Redis stores");
    return data_type_has_members(row->type) || values_check_currency(t, row->name, room->amount.currency);
}

/* Other columns */

static bool read_db(struct table *t, struct row *row)
{
    const struct bytes cell = t->cells[KEY_DB];
    int64_t db = 0;
    if (row->has_db && (!values_read_integer(t, "the database", cell, &db) || db < 0 || db >= DATABASES))
        return table_reject(t, "the database", cell, "is invalid; allowed: 0 to 15");
    row->db = (uint32_t)db;
    return true;
}

/* An export writes a time beyond the year 9999 in milliseconds, which can have as many digits as microseconds. */
static bool read_time(struct table *t, struct bytes cell, int64_t *ret_ms)
{
    const struct time_rules rules = values_time_rules(t, KEY_EXPIRES_AT);
    struct cell_time time;
    if (t->is_exported && bytes_to_int64(cell, ret_ms) == ERR_OK && *ret_ms >= YEAR_10000_MS) return true;
    const char *reason = cell_time_parse(cell, &rules, &time);
    if (!reason) *ret_ms = time.ms;
    return !reason || table_reject(t, "the expiry", cell, "%s", reason);
}

static bool read_expiry(struct table *t, enum key_column column, struct row *row)
{
    const struct bytes cell = t->cells[column];
    int64_t number = 0;
    if (!(column == KEY_EXPIRES_AT ? read_time(t, cell, &number) : values_read_integer(t, "the expiry", cell, &number)))
        return false;
    if (number == -1) return true; /* Redis's reply for a key without a TTL */
    if (row->expires_at_ms > 0 || row->ttl_ms > 0) return table_fail(t, "the row has two expiry columns; remove one");
    if (column == KEY_TTL_NO_UNIT)
        return table_reject(t, "the TTL", cell, "has no unit; rename ttl to ttl_seconds or ttl_ms");
    if (column == KEY_EXPIRES_AT || column == KEY_EXPIRES_AT_MS) {
        row->expires_at_ms = number;
        return number >= YEAR_1973_MS ||
               table_reject(t, "the expiry", cell, "is decades ago; check its unit, or leave it empty for no TTL");
    }
    const int64_t unit_ms = column == KEY_TTL_SECONDS ? 1000 : 1;
    if (number < 1 || number > IMPORT_TTL_MS_MAX / unit_ms)
        return table_reject(t, "the TTL", cell, "is out of range; allowed: 1 to 10^15 ms, or empty for no TTL");
    row->ttl_ms = number * unit_ms;
    return true;
}

/* Rows */

static bool read_row(struct table *t)
{
    const struct key_reader *r = t->context;
    struct key_room room;
    struct row row = { .line = t->line, .is_item = t->has_items, .has_db = t->cells[KEY_DB].len > 0 };
    struct total_candidate total = { .remedy = ", or if it is a key, give it a column db" };
    room.amount = (struct cell_amount){ 0 };
    t->is_exported = row.has_db;
    if (t->format != FILE_JSONL) drop_sql_nulls(t);
    if (t->cells[KEY_NAME].len == 0 && t->cells[KEY_NAME_BASE64].len == 0) {
        total.remedy = "";
        return table_fail(t, "the name is missing") || totals_explain(t, &total, &t->cells[KEY_VALUE], 1);
    }
    if (!read_names(t, &room, &row) || !read_type(t, &row) || !read_value(t, &room, &row) || !read_db(t, &row))
        return false;
    for (enum key_column column = KEY_EXPIRES_AT; column < KEY_COLUMNS; column++)
        if (t->cells[column].len > 0 && !read_expiry(t, column, &row)) return false;
    if (!t->is_exported) totals_offer_label(t, &total, row.name);
    total.is_data = t->is_list && islower(row.name.ptr[0]); /* spreadsheets write a capital */
    total.amounts[0] = room.amount.value;
    return totals_check(t, &total) && r->consume(r->context, &row);
}

void key_reader_init(struct key_reader *r)
{
    static const struct table_schema schema = { .noun = "key",
                                                .usual_titles = "name, value and ttl_ms",
                                                .takes_pairs = true,
                                                .takes_any_name = true,
                                                .is_header = is_header,
                                                .is_row = is_row,
                                                .check_titles = check_titles,
                                                .read_row = read_row };
    r->table.schema = &schema;
    r->table.columns = (struct columns){ columns, KEY_COLUMNS };
    r->table.context = r;
}

void key_reader_release(struct key_reader *r)
{
    table_close(&r->table);
    buffer_release(&r->text);
}
