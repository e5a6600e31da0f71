/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage_row.h"

#include "cli/json_tree.h"
#include "cli/ledger/database.h"

#include <stdio.h>

#define WHOLE_DIGITS_MAX 21u
#define SEQ_MAX (INT64_MAX / 2)

/* In the order of LINEAGE_COLUMNS. */
enum {
    CHAIN,
    SEQ,
    AT,
    TYPE,
    CHANGE,
    BALANCE,
    PURCHASED,
    PARENT_CHAIN,
    PARENT_SEQ,
    AMOUNT,
    ID,
    USER,
    METERS,
    DETAIL,
    PROVISIONAL
};

static const char *const mark_names[] = { "provisional", "rolled_back", "resent", "duplicate",
                                          "merged",      "adjusted",    "late",   "break" };
#define MARKS (sizeof mark_names / sizeof *mark_names)

const char *entry_type_name(enum entry_type type)
{
    static const char *const names[ENTRY_TYPES] = { "charge",  "settle", "topup",  "refund",   "revoke",     "plan",
                                                    "renewal", "expiry", "delete", "unlisted", "correction", "break" };
    return names[type];
}

struct marks_text entry_marks_text(unsigned marks)
{
    struct marks_text result = { "" };
    for (size_t i = 0; i < MARKS; i++) {
        const size_t len = strlen(result.text);
        if (marks & 1U << i)
            snprintf(result.text + len, sizeof result.text - len, "%s%s", len ? " " : "", mark_names[i]);
    }
    return result;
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

json_t *ledger_amount_json(decimal amount)
{
    return json_string(ledger_amount_text(amount).text);
}

static struct bytes text_or_empty(const char *text)
{
    return bytes_of_text(text ? text : "");
}

static bool read_chain(struct bytes text, struct row_name *name)
{
    if (text.len == 0 || text.len >= sizeof name->chain) return false;
    for (size_t i = 0; i < text.len && !bytes_equal(text, bytes_of_text(LINEAGE_CORRECTIONS)); i++) {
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

static bool read_marks(struct bytes text, unsigned *marks)
{
    while (text.len > 0) {
        const struct bytes word = bytes_take_until(&text, ' ');
        size_t i = 0;
        while (i < MARKS && !bytes_equal(word, bytes_of_text(mark_names[i]))) i++;
        if (i == MARKS) return false;
        *marks |= 1U << i;
    }
    return true;
}

/* Moves it out of the detail. */
static bool take_booking(struct lineage_row *row)
{
    static const char *const names[] = { BOOKING_NAMES };
    struct booking *b = &row->booking;
    if (!json_object_get(row->detail, "book_change")) return true;
    b->is_off_line = json_object_get(row->detail, "book_off_line") != NULL;
    const bool is_valid = ledger_amount_parse(bytes_of_text(lineage_row_detail(row, "book_change")), &b->change) &&
                          ledger_amount_parse(bytes_of_text(lineage_row_detail(row, "book_balance")), &b->balance) &&
                          read_marks(bytes_of_text(lineage_row_detail(row, "book_mark")), &b->marks);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        (void)json_object_del(row->detail, names[i]); /* optional */
    if (json_object_size(row->detail) == 0) lineage_row_release(row);
    return is_valid;
}

static bool read_detail(struct lineage_row *row)
{
    struct row_summary *s = &row->summary;
    struct bytes merged = bytes_of_text(lineage_row_detail(row, "merged"));
    const char *expiring = lineage_row_detail(row, "expiring"), *occurred = lineage_row_detail(row, "occurred_at");
    for (struct row_name name; merged.len > 0;) {
        if (!row_name_take(&merged, &name)) return false;
    }
    s->has_expiring = *expiring != '\0';
    if (*occurred) row->booking.marks |= MARK_LATE;
    return json_is_object(row->detail) && (!*expiring || ledger_amount_parse(bytes_of_text(expiring), &s->expiring)) &&
           (!*occurred || database_time_read(occurred, &row->occurred_ms)) && take_booking(row);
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
    const bool is_provisional = columns[PROVISIONAL] && strcmp(columns[PROVISIONAL], "1") == 0;
    row.booking = (struct booking){ row.summary.change, row.summary.balance, is_provisional ? MARK_PROVISIONAL : 0,
                                    row_is_of_chain(&row.summary, LINEAGE_CORRECTIONS) };
    row.occurred_ms = row.summary.at_ms;
    if (columns[DETAIL]) row.detail = json_tree_read(bytes_of_text(columns[DETAIL]));
    if (columns[DETAIL] && !read_detail(&row)) {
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

/* The other marks follow from the row itself. */
static unsigned stored_marks(const struct lineage_row *row)
{
    return row->booking.marks & ~(unsigned)(MARK_PROVISIONAL | MARK_LATE);
}

bool lineage_row_is_plain(const struct lineage_row *row)
{
    const struct booking *b = &row->booking;
    return stored_marks(row) == 0 && b->change == row->summary.change && b->balance == row->summary.balance &&
           b->is_off_line == row_is_of_chain(&row->summary, LINEAGE_CORRECTIONS);
}

json_t *lineage_row_booked_detail(const struct lineage_row *row)
{
    const struct booking *b = &row->booking;
    const struct marks_text marks = entry_marks_text(stored_marks(row));
    json_t *detail =
        lineage_row_is_plain(row)
            ? json_object()
            : json_pack("{s:s,s:s,s:s*,s:s*}", "book_change", ledger_amount_text(b->change).text, "book_balance",
                        ledger_amount_text(b->balance).text, "book_mark", marks.text[0] ? marks.text : NULL,
                        "book_off_line", b->is_off_line ? "true" : NULL);
    if (!row->detail || json_object_update(detail, row->detail) == 0) return detail;
    json_decref(detail);
    return NULL;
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

bool lineage_row_is_request(const struct lineage_row *row)
{
    return row->id && row->summary.type <= ENTRY_REVOKE;
}

bool lineage_row_is_counted(const struct lineage_row *row)
{
    const unsigned marks = row->booking.marks;
    return !(marks & (MARK_ROLLED_BACK | MARK_RESENT | MARK_DUPLICATE)) &&
           !(marks & MARK_MERGED && lineage_row_is_difference(row)) &&
           !(marks & MARK_LATE && !lineage_row_is_request(row));
}

bool lineage_row_begins_chain(const struct lineage_row *row)
{
    return row->summary.name.seq == 1 || row->parent.seq > 0;
}

struct row_name lineage_row_previous(const struct lineage_row *row)
{
    struct row_name name = row->summary.name;
    name.seq--;
    return row->parent.seq > 0 ? row->parent : name;
}

bool row_is_of_chain(const struct row_summary *row, const char *chain)
{
    return strcmp(row->name.chain, chain) == 0;
}

bool row_name_equal(const struct row_name *a, const struct row_name *b)
{
    return a->seq == b->seq && strcmp(a->chain, b->chain) == 0;
}

bool row_is_same(const struct row_summary *a, const struct row_summary *b)
{
    return a->at_ms == b->at_ms && row_name_equal(&a->name, &b->name);
}
