/* SPDX-License-Identifier: Apache-2.0 */
/* event_columns: which cells of a row hold an event's name, amount, time and id. An option chooses a column by its
 * title; otherwise the usual titles are recognized, but not in nested JSON. */
#ifndef QUIPU_CLI_METERS_EVENT_COLUMNS_H
#define QUIPU_CLI_METERS_EVENT_COLUMNS_H

#include "cli/transfer/columns.h"

#define NAME_PARTS_MAX 8
#define NO_COLUMN SIZE_MAX

/* What a column is used for. ROLE_PART and the following are the columns in the template of --name. */
enum column_role {
    ROLE_NAME,
    ROLE_AMOUNT,
    ROLE_TIME,
    ROLE_DATE,
    ROLE_ID,
    ROLE_PART,
    ROLES = ROLE_PART + NAME_PARTS_MAX
};

/* Zero-initialized, it chooses nothing. The members are views of the command line. */
struct column_options {
    struct bytes titles[ROLES]; /* a NULL pointer: not chosen; empty: the file has no such column */
    struct bytes name_template;
    uint32_t parts;
    struct bytes literals[NAME_PARTS_MAX + 1]; /* before each part, and after the last; their braces are doubled */
    struct bytes fallbacks[NAME_PARTS_MAX];    /* for an empty cell, unless the pointer is NULL */
};

/* For text such as usage:{customer}:{model|none}. Returns NULL, or what is allowed. */
const char *name_template_parse(struct bytes text, struct column_options *o);
/* Appends the literal with this index. */
void name_template_put_literal(const struct column_options *o, uint32_t index, struct buffer *name);
/* Appends a pattern for the names that the template can give. False unless it has both a literal and a column. */
bool name_template_put_glob(const struct column_options *o, struct buffer *glob);
bool column_options_are_given(const struct column_options *o);

struct column_layout {
    size_t columns[ROLES];        /* indexes in the row, or NO_COLUMN */
    size_t currency;              /* it has no role, so it stays part of a derived id */
    size_t rival;                 /* a second column ... */
    enum column_role rival_role;  /* ... for this role */
    enum column_role absent_role; /* a chosen column that the row lacks; ROLES if there is none */
};

struct column_layout column_layout_find(const struct column_options *o, struct row_cells titles);
bool column_layout_uses(const struct column_layout *layout, size_t column);
/* An unused column that is the chosen amount in another element of an array, as results.1.cost is for results.0.cost.
 * NO_COLUMN if there is none. */
size_t column_layout_other_amount(const struct column_options *o, const struct column_layout *layout,
                                  struct row_cells titles);
/* Whether a row with this layout is a table's header. */
bool column_layout_is_header(const struct column_options *o, const struct column_layout *layout);
/* Writes each role and its column to the empty buffer. */
void column_layout_describe(const struct column_options *o, const struct column_layout *layout, struct row_cells titles,
                            struct buffer *out);
/* The option that chooses the column. */
const char *column_role_option(enum column_role role);

#endif
