/* SPDX-License-Identifier: Apache-2.0 */
/* event_columns: the columns of `quipu record --file`, and the template of --name. */
#ifndef QUIPU_CLI_METERS_EVENT_COLUMNS_H
#define QUIPU_CLI_METERS_EVENT_COLUMNS_H

#include "cli/table/table.h"

#define NAME_PARTS_MAX 8

/* EVENT_PART and the following are the columns in the template. */
enum event_column { EVENT_NAME, EVENT_AMOUNT, EVENT_TIME, EVENT_DATE, EVENT_ID, EVENT_PART };

/* The members are views of the command line. */
struct event_columns {
    struct column items[EVENT_PART + NAME_PARTS_MAX];
    struct bytes name_template;
    uint32_t parts;
    struct bytes literals[NAME_PARTS_MAX + 1]; /* before each part, and after the last; their braces are doubled */
    struct bytes fallbacks[NAME_PARTS_MAX];    /* for an empty cell, unless the pointer is NULL */
};

/* The titles come from options, and may be NULL. */
void event_columns_init(struct event_columns *c, const char *amount, const char *time, const char *id);
/* For text such as usage:{customer}:{model|none}. Returns NULL, or what is allowed. */
const char *name_template_parse(struct bytes text, struct event_columns *c);
/* Appends the literal with this index. */
void name_template_put_literal(const struct event_columns *c, uint32_t index, struct buffer *name);
/* Appends a pattern for the names that the template can give. False unless it has both a literal and a column. */
bool name_template_put_glob(const struct event_columns *c, struct buffer *glob);

/* The rest is for the titles in t->row. They return a position in the row, or NO_COLUMN. */

/* It is not one of the event's columns, so it stays part of a derived id. */
size_t event_columns_find_currency(const struct table *t);
/* An unused cell that is the chosen amount in another element of an array, as results.1.cost is for results.0.cost. */
size_t event_columns_find_other_amount(const struct table *t);
/* Writes each column and its title to the empty buffer. */
void event_columns_describe(const struct event_columns *c, const struct table *t, struct buffer *out);

#endif
