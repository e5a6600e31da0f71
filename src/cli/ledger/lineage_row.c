/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage_row.h"

#include "cli/ledger/database.h"

#define WHOLE_DIGITS_MAX 21u
#define SEQ_MAX (INT64_MAX / 2)

/* In the order of LINEAGE_COLUMNS. */
enum { CHAIN, SEQ, AT, TYPE, CHANGE, BALANCE, PURCHASED, PARENT_CHAIN, PARENT_SEQ, AMOUNT, ID, USER, METERS, DETAIL };

const char *entry_type_name(enum entry_type type)
{
    static const char *const names[ENTRY_TYPES] = { "charge",  "settle", "topup",  "refund",   "revoke", "plan",
                                                    "renewal", "expiry", "delete", "unlisted", "break" };
    return names[type];
}

static bool append_digits(struct bytes digits, decimal *value)
{
    for (size_t i = 0; i < digits.len; i++) {
        if (digits.ptr[i] < '0' || digits.ptr[i] > '9') return false;
        *value = *value * 10 + (digits.ptr[i] - '0');
    }
    return true;
}

bool ledger_amount_parse(struct bytes text, decimal *ret_amount)
{
    const bool is_negative = bytes_take_byte(&text, '-');
    const struct bytes whole = bytes_take_until(&text, '.');
    decimal value = 0;
    if (whole.len == 0 || whole.len > WHOLE_DIGITS_MAX || text.len > DECIMAL_PLACES || !append_digits(whole, &value) ||
        !append_digits(text, &value))
        return false;
    int64_t scale = 1;
    for (size_t places = text.len; places < DECIMAL_PLACES; places++) scale *= 10;
    *ret_amount = value * (is_negative ? -scale : scale);
    return true;
}

struct amount_text ledger_amount_text(decimal amount)
{
    struct amount_text result;
    char room[INT128_TEXT_BYTES], *end = result.text;
    const decimal whole = amount == (int64_t)amount ? (int64_t)amount / DECIMAL_ONE : amount / DECIMAL_ONE;
    int64_t fraction = (int64_t)(amount - whole * DECIMAL_ONE);
    if (fraction < 0) fraction = -fraction;
    if (amount < 0 && whole == 0) *end++ = '-';
    for (const char *digit = int128_text(whole, room); *digit; digit++) *end++ = *digit;
    if (fraction > 0) *end++ = '.';
    for (int64_t unit = DECIMAL_ONE / 10; fraction > 0; fraction %= unit, unit /= 10)
        *end++ = (char)('0' + fraction / unit);
    *end = '\0';
    return result;
}

static struct bytes text_or_empty(const char *text)
{
    return bytes_of_text(text ? text : "");
}

static bool read_chain(struct bytes text, struct row_name *name)
{
    if (text.len == 0 || text.len >= sizeof name->chain) return false;
    for (size_t i = 0; i < text.len; i++) {
        if ((text.ptr[i] < '0' || text.ptr[i] > '9') && (text.ptr[i] < 'a' || text.ptr[i] > 'z')) return false;
    }
    memset(name->chain, 0, sizeof name->chain);
    memcpy(name->chain, text.ptr, text.len);
    return true;
}

static bool read_seq(struct bytes text, struct row_name *name)
{
    return bytes_to_int64(text, &name->seq) == ERR_OK && name->seq > 0 && name->seq <= SEQ_MAX;
}

bool row_name_take(struct bytes *list, struct row_name *ret_name)
{
    struct bytes rest = *list, word = bytes_take_until(&rest, ' ');
    struct row_name name;
    if (!read_chain(bytes_take_until(&word, ':'), &name) || !read_seq(word, &name)) return false;
    *list = rest;
    *ret_name = name;
    return true;
}

static const char *parse_summary(const char *const *columns, struct row_summary *s)
{
    if (!read_chain(text_or_empty(columns[CHAIN]), &s->name)) return "chain";
    if (!read_seq(text_or_empty(columns[SEQ]), &s->name)) return "seq";
    if (!database_time_read(columns[AT], &s->at_ms) || s->at_ms < 0) return "at";
    while (s->type < ENTRY_BREAK && !(columns[TYPE] && strcmp(columns[TYPE], entry_type_name(s->type)) == 0)) s->type++;
    if (s->type == ENTRY_BREAK) return "type";
    if (!ledger_amount_parse(text_or_empty(columns[CHANGE]), &s->change)) return "change";
    if (!ledger_amount_parse(text_or_empty(columns[BALANCE]), &s->balance)) return "balance";
    return ledger_amount_parse(text_or_empty(columns[PURCHASED]), &s->purchased) ? NULL : "purchased";
}

static bool has_valid_detail(const struct lineage_row *row)
{
    struct bytes merged = bytes_of_text(lineage_row_detail(row, "merged"));
    for (struct row_name name; merged.len > 0;) {
        if (!row_name_take(&merged, &name)) return false;
    }
    return json_is_object(row->detail);
}

const char *lineage_row_parse(const char *const *columns, struct lineage_row *ret_row)
{
    struct lineage_row row = {
        .has_amount = columns[AMOUNT] != NULL, .id = columns[ID], .user_name = columns[USER], .meters = columns[METERS]
    };
    const char *invalid = parse_summary(columns, &row.summary);
    if (invalid) return invalid;
    if (columns[PARENT_CHAIN] && !read_chain(bytes_of_text(columns[PARENT_CHAIN]), &row.parent)) return "parent_chain";
    if (columns[PARENT_CHAIN] && !read_seq(text_or_empty(columns[PARENT_SEQ]), &row.parent)) return "parent_seq";
    if (row.has_amount && !ledger_amount_parse(bytes_of_text(columns[AMOUNT]), &row.amount)) return "amount";
    if (columns[DETAIL]) row.detail = json_loads(columns[DETAIL], 0, NULL);
    if (columns[DETAIL] && !has_valid_detail(&row)) {
        lineage_row_release(&row);
        return "detail";
    }
    *ret_row = row;
    return NULL;
}

void lineage_row_release(struct lineage_row *row)
{
    json_decref(row->detail);
    row->detail = NULL;
}

const char *lineage_row_detail(const struct lineage_row *row, const char *name)
{
    const char *text = json_string_value(json_object_get(row->detail, name));
    return text ? text : "";
}

bool lineage_row_is_difference(const struct lineage_row *row)
{
    return row->summary.type == ENTRY_UNLISTED && !json_object_get(row->detail, "costs");
}

bool lineage_row_is_timed(const struct lineage_row *row)
{
    return row->summary.type == ENTRY_RENEWAL || row->summary.type == ENTRY_EXPIRY;
}
