/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/event_columns.h"

#include "node/counters.h"
#include "os/text.h"

#include <ctype.h>

#define INDEX_DIGITS_MAX 3 /* a longer number may be a year */
#define TEMPLATE_ALLOWED                                                                                               \
    "up to 1024 bytes with up to 8 columns, as in usage:{customer}:{model|none}; write {{ and }} for braces"

static const struct column usual_columns[EVENT_PART] = {
    [EVENT_NAME] = { "name", " name meter metername key counter ", COLUMN_TEXT, .option = "--name" },
    [EVENT_AMOUNT] = { "amount", " amount quantity qty value count usage delta ", COLUMN_NUMBER,
                       .option = "--amount-column" },
    [EVENT_TIME] = { "time",
                     " time at timestamp ts datetime eventtime occurredat createdat timeutc timestamputc timems "
                     "timestampms atms ",
                     COLUMN_TIME, .option = "--time-column" },
    [EVENT_DATE] = { "date", " date day ", COLUMN_TIME, .option = "--time-column" },
    [EVENT_ID] = { "id", " id eventid identifier idempotencykey requestid transactionid uuid ", COLUMN_WORD,
                   .option = "--id-column" },
};

void event_columns_init(struct event_columns *c, const char *amount, const char *time, const char *id)
{
    const char *const titles[EVENT_PART] = { [EVENT_AMOUNT] = amount, [EVENT_TIME] = time, [EVENT_ID] = id };
    *c = (struct event_columns){ 0 };
    for (enum event_column column = 0; column < EVENT_PART; column++) {
        c->items[column] = usual_columns[column];
        if (titles[column]) c->items[column].chosen = text_trim(bytes_of_text(titles[column]));
    }
    /* A chosen time column needs a date only if it has times of day. */
    c->items[EVENT_DATE].may_repeat = time != NULL;
    if (time && c->items[EVENT_TIME].chosen.len == 0) c->items[EVENT_DATE].titles = NULL;
}

/* The template */

const char *name_template_parse(struct bytes text, struct event_columns *c)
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
        if (!close || memchr(title, '{', (size_t)(close - title)) || c->parts == NAME_PARTS_MAX)
            return TEMPLATE_ALLOWED;
        const uint8_t *bar = memchr(title, '|', (size_t)(close - title));
        const struct bytes chosen = text_trim(bytes_of(title, (size_t)((bar ? bar : close) - title)));
        if (chosen.len == 0) return TEMPLATE_ALLOWED;
        c->items[EVENT_PART + c->parts] = (struct column){ .kind = COLUMN_WORD, .option = "--name", .chosen = chosen };
        if (bar) c->fallbacks[c->parts] = bytes_of(bar + 1, (size_t)(close - bar - 1));
        c->literals[c->parts++] = bytes_of(literal, (size_t)(at - literal));
        at = close;
        literal = close + 1;
    }
    c->literals[c->parts] = bytes_of(literal, (size_t)(end - literal));
    c->items[EVENT_NAME].chosen = bytes_of_text("");
    c->name_template = text;
    return NULL;
}

void name_template_put_literal(const struct event_columns *c, uint32_t index, struct buffer *name)
{
    const struct bytes literal = c->literals[index];
    for (size_t i = 0; i < literal.len; i++) {
        buffer_u8(name, literal.ptr[i]);
        i += literal.ptr[i] == '{' || literal.ptr[i] == '}';
    }
}

bool name_template_put_glob(const struct event_columns *c, struct buffer *glob)
{
    for (uint32_t part = 0; part <= c->parts; part++) {
        const struct bytes literal = c->literals[part];
        for (size_t i = 0; i < literal.len; i++) {
            if (strchr("*?[]\\", literal.ptr[i])) buffer_u8(glob, '\\');
            buffer_u8(glob, literal.ptr[i]);
            i += literal.ptr[i] == '{' || literal.ptr[i] == '}';
        }
        if (part < c->parts) buffer_u8(glob, '*');
    }
    return c->parts > 0 && (glob->len > c->parts || glob->failed);
}

/* Titles */

/* Also as the end of a path, such as amount.currency or lineItem/CurrencyCode. */
static bool names_currency(struct bytes title)
{
    size_t start = title.len;
    while (start > 0 && title.ptr[start - 1] != '.' && title.ptr[start - 1] != '/') start--;
    return start < title.len && text_is_listed(text_trim(bytes_after(title, start)),
                                               "currency currencycode currency_code amount_currency billingcurrency "
                                               "billing_currency billingcurrencycode line_item_currency_code ");
}

size_t event_columns_find_currency(const struct table *t)
{
    for (size_t i = 0; i < t->row.count; i++)
        if (names_currency(t->row.items[i].title)) return i;
    return NO_COLUMN;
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

size_t event_columns_find_other_amount(const struct table *t)
{
    for (size_t i = 0; i < t->row.count; i++) {
        const struct cell *cell = &t->row.items[i];
        if (cell->kind != CELL_NULL && !layout_uses(&t->layout, i) &&
            differ_only_in_indexes(t->columns.items[EVENT_AMOUNT].chosen, text_trim(cell->title)))
            return i;
    }
    return NO_COLUMN;
}

void event_columns_describe(const struct event_columns *c, const struct table *t, struct buffer *out)
{
    for (enum event_column column = 0; column < EVENT_PART; column++) {
        const bool is_template = column == EVENT_NAME && c->name_template.ptr;
        char shown[2 * TABLE_SHOWN_BYTES];
        if (!table_has(t, column) && !is_template) continue;
        text_show(is_template ? c->name_template : t->row.items[t->layout.positions[column]].title, shown,
                  sizeof shown);
        buffer_printf(out, "%s%s = \"%s\"", out->len > 0 ? ", " : "", c->items[column].name, shown);
    }
    if (!table_has(t, EVENT_ID))
        buffer_text(out,
                    columns_are_chosen(t->columns) ? "; ids from whole rows" : "; ids from the name, amount and time");
}
