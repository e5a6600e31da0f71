/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/event_columns.h"

#include "cli/transfer/cell.h"
#include "os/text.h"

#include <ctype.h>
#include <strings.h>

#define INDEX_DIGITS_MAX 3 /* a longer number may be a year */
#define TEMPLATE_ALLOWED                                                                                               \
    "up to 1024 bytes with up to 8 columns, as in usage:{customer}:{model|none}; write {{ and }} for braces"

static const struct {
    const char *word, *option;
} roles[ROLE_PART] = {
    [ROLE_NAME] = { "name", "--name" },        [ROLE_AMOUNT] = { "amount", "--amount-column" },
    [ROLE_TIME] = { "time", "--time-column" }, [ROLE_DATE] = { "date", "--time-column" },
    [ROLE_ID] = { "id", "--id-column" },
};

static const column_titles usual_titles[ROLES] = {
    [ROLE_NAME] = { "name", "meter", "metername", "key", "counter" },
    [ROLE_AMOUNT] = { "amount", "quantity", "qty", "value", "count", "usage", "delta" },
    [ROLE_TIME] = { "time", "at", "timestamp", "ts", "datetime", "eventtime", "occurredat", "createdat", "timeutc",
                    "timestamputc", "timems", "timestampms", "atms" },
    [ROLE_DATE] = { "date", "day" },
    [ROLE_ID] = { "id", "eventid", "identifier", "idempotencykey", "requestid", "transactionid", "uuid" },
};

const char *column_role_option(enum column_role role)
{
    return roles[role < ROLE_PART ? role : ROLE_NAME].option;
}

/* The template */

const char *name_template_parse(struct bytes text, struct column_options *o)
{
    const uint8_t *literal = text.ptr, *end = text.ptr + text.len;
    if (text.len == 0 || text.len > NAME_BYTES_MAX) return TEMPLATE_ALLOWED;
    for (const uint8_t *at = text.ptr; at < end; at++) {
        if (*at != '{' && *at != '}') continue;
        if (at + 1 < end && at[1] == *at) {
            at++;
            continue;
        }
        const uint8_t *title = at + 1, *close = *at == '{' ? memchr(title, '}', (size_t)(end - title)) : NULL;
        if (!close || memchr(title, '{', (size_t)(close - title)) || o->parts == NAME_PARTS_MAX)
            return TEMPLATE_ALLOWED;
        const uint8_t *bar = memchr(title, '|', (size_t)(close - title));
        o->titles[ROLE_PART + o->parts] = text_trim(bytes_of(title, (size_t)((bar ? bar : close) - title)));
        if (o->titles[ROLE_PART + o->parts].len == 0) return TEMPLATE_ALLOWED;
        if (bar) o->fallbacks[o->parts] = bytes_of(bar + 1, (size_t)(close - bar - 1));
        o->literals[o->parts++] = bytes_of(literal, (size_t)(at - literal));
        at = close;
        literal = close + 1;
    }
    o->literals[o->parts] = bytes_of(literal, (size_t)(end - literal));
    o->titles[ROLE_NAME] = bytes_of_text("");
    o->name_template = text;
    return NULL;
}

void name_template_put_literal(const struct column_options *o, uint32_t index, struct buffer *name)
{
    const struct bytes literal = o->literals[index];
    for (size_t i = 0; i < literal.len; i++) {
        buffer_u8(name, literal.ptr[i]);
        i += literal.ptr[i] == '{' || literal.ptr[i] == '}';
    }
}

bool name_template_put_glob(const struct column_options *o, struct buffer *glob)
{
    for (uint32_t part = 0; part <= o->parts; part++) {
        const struct bytes literal = o->literals[part];
        for (size_t i = 0; i < literal.len; i++) {
            if (strchr("*?[]\\", literal.ptr[i])) buffer_u8(glob, '\\');
            buffer_u8(glob, literal.ptr[i]);
            i += literal.ptr[i] == '{' || literal.ptr[i] == '}';
        }
        if (part < o->parts) buffer_u8(glob, '*');
    }
    return o->parts > 0 && (glob->len > o->parts || glob->failed);
}

bool column_options_are_given(const struct column_options *o)
{
    return o->titles[ROLE_NAME].ptr || o->titles[ROLE_AMOUNT].ptr || o->titles[ROLE_TIME].ptr || o->titles[ROLE_ID].ptr;
}

/* Titles */

/* Ignores letter case, spaces, punctuation and a unit, as in Amount (GB). ROLES if the title is unknown. */
static enum column_role usual_role(struct bytes title)
{
    size_t len = 0;
    while (len < title.len && title.ptr[len] != '(') len++;
    return (enum column_role)column_titles_find(usual_titles, ROLES, bytes_of(title.ptr, len));
}

/* Also as the end of a path, such as amount.currency or lineItem/CurrencyCode. */
static bool names_currency(struct bytes title)
{
    size_t start = title.len;
    while (start > 0 && title.ptr[start - 1] != '.' && title.ptr[start - 1] != '/') start--;
    return start < title.len && text_is_listed(text_trim(bytes_after(title, start)),
                                               "currency currencycode currency_code amount_currency billingcurrency "
                                               "billing_currency billingcurrencycode line_item_currency_code ");
}

static void assign(struct column_layout *layout, enum column_role role, size_t column)
{
    if (layout->columns[role] == NO_COLUMN) {
        layout->columns[role] = column;
    } else if (layout->rival == NO_COLUMN) {
        layout->rival = column;
        layout->rival_role = role;
    }
}

/* Letter case matters only if that tells two columns apart. */
static void assign_chosen(struct column_layout *layout, enum column_role role, struct bytes chosen,
                          struct row_cells row)
{
    for (int folds = 0; folds < 2 && layout->columns[role] == NO_COLUMN; folds++) {
        for (size_t i = 0; i < row.count; i++) {
            const struct bytes title = text_trim(row.items[i].title);
            if (title.len == chosen.len &&
                (folds ? strncasecmp((const char *)title.ptr, (const char *)chosen.ptr, title.len) == 0
                       : bytes_equal(title, chosen)))
                assign(layout, role, i);
        }
    }
}

struct column_layout column_layout_find(const struct column_options *o, struct row_cells titles)
{
    struct column_layout layout = { .currency = NO_COLUMN, .rival = NO_COLUMN, .absent_role = ROLES };
    for (enum column_role role = 0; role < ROLES; role++) {
        layout.columns[role] = NO_COLUMN;
        if (o->titles[role].len == 0) continue;
        assign_chosen(&layout, role, o->titles[role], titles);
        if (layout.columns[role] == NO_COLUMN && layout.absent_role == ROLES) layout.absent_role = role;
    }
    for (size_t i = 0; i < titles.count; i++) {
        const struct row_cell *cell = &titles.items[i];
        if (layout.currency == NO_COLUMN && names_currency(cell->title)) layout.currency = i;
        const enum column_role role = cell->is_nested || cell->kind == CELL_NULL ? ROLES : usual_role(cell->title);
        if (role == ROLES || o->titles[role].ptr || column_layout_uses(&layout, i)) continue;
        /* A chosen time column needs a date only if it has times of day. */
        const bool is_settled =
            o->titles[ROLE_TIME].ptr && (o->titles[ROLE_TIME].len == 0 || layout.columns[ROLE_DATE] != NO_COLUMN);
        if (role != ROLE_DATE || !is_settled) assign(&layout, role, i);
    }
    return layout;
}

bool column_layout_uses(const struct column_layout *layout, size_t column)
{
    enum column_role role = 0;
    while (role < ROLES && layout->columns[role] != column) role++;
    return role < ROLES;
}

/* Takes an array's index from the start of a path. Tools that turn JSON into a table write .0, /0, _0 or [0]. */
static bool take_index(struct bytes *path)
{
    size_t end = 1;
    while (end < path->len && end <= INDEX_DIGITS_MAX && isdigit(path->ptr[end])) end++;
    if (end == 1 || !strchr("./_[", path->ptr[0]) || (end < path->len && isalnum(path->ptr[end]))) return false;
    *path = bytes_after(*path, end);
    return true;
}

static bool differ_only_in_indexes(struct bytes a, struct bytes b)
{
    bool has_index = false;
    while (a.len > 0 && b.len > 0 && tolower(a.ptr[0]) == tolower(b.ptr[0])) {
        const bool is_index = take_index(&a);
        if (is_index != take_index(&b)) return false;
        has_index |= is_index;
        if (is_index) continue;
        a = bytes_after(a, 1);
        b = bytes_after(b, 1);
    }
    return has_index && a.len == 0 && b.len == 0;
}

size_t column_layout_other_amount(const struct column_options *o, const struct column_layout *layout,
                                  struct row_cells titles)
{
    for (size_t i = 0; i < titles.count; i++) {
        const struct row_cell *cell = &titles.items[i];
        if (cell->kind != CELL_NULL && differ_only_in_indexes(o->titles[ROLE_AMOUNT], text_trim(cell->title)) &&
            !column_layout_uses(layout, i))
            return i;
    }
    return NO_COLUMN;
}

bool column_layout_is_header(const struct column_options *o, const struct column_layout *layout)
{
    const size_t *columns = layout->columns;
    return layout->absent_role == ROLES && (o->name_template.ptr || columns[ROLE_NAME] != NO_COLUMN) &&
           (columns[ROLE_AMOUNT] != NO_COLUMN || columns[ROLE_TIME] != NO_COLUMN || columns[ROLE_DATE] != NO_COLUMN ||
            o->parts > 0);
}

void column_layout_describe(const struct column_options *o, const struct column_layout *layout, struct row_cells titles,
                            struct buffer *out)
{
    for (enum column_role role = 0; role < ROLE_PART; role++) {
        const size_t column = layout->columns[role];
        const bool is_template = role == ROLE_NAME && o->name_template.ptr;
        char shown[2 * INPUT_SHOWN_BYTES];
        if (column == NO_COLUMN && !is_template) continue;
        text_show(is_template ? o->name_template : titles.items[column].title, shown, sizeof shown);
        buffer_printf(out, "%s%s = \"%s\"", out->len > 0 ? ", " : "", roles[role].word, shown);
    }
    if (layout->columns[ROLE_ID] == NO_COLUMN)
        buffer_text(out,
                    column_options_are_given(o) ? "; ids from whole rows" : "; ids from the name, amount and time");
}
