/* SPDX-License-Identifier: Apache-2.0 */
/* json_items: splits JSON whose rows are not lines: an array of objects, or objects that span lines. It only finds
 * where each object ends, so that a file of any size needs little memory; jsonl.h parses the object.
 *
 * The array may be in a wrapper, such as {"data":[...],"has_more":false}: an object that is no row itself, and is the
 * first of the file or follows another wrapper.
 *
 * One line may hold many rows, so t->line counts the objects instead. */
#ifndef QUIPU_CLI_TABLE_JSON_ITEMS_H
#define QUIPU_CLI_TABLE_JSON_ITEMS_H

#include "cli/table/table.h"

enum items_place { ITEMS_OUTSIDE, ITEMS_AFTER_BRACKET, ITEMS_AFTER_OBJECT, ITEMS_AFTER_COMMA };
enum items_token { ITEMS_IN_STRUCTURE, ITEMS_IN_STRING, ITEMS_IN_ESCAPE };

/* Zero-initialized, it is at the start of a file. */
struct json_items {
    enum items_place place; /* in the array */
    enum items_token token; /* in the object */
    size_t depth;           /* open braces */
    struct buffer object;
    struct buffer wrapper; /* its text before the array, until the wrapper ends */
    bool is_in_fence;      /* `object` has the start of a line that may be a code fence */
    bool has_bare_rows;    /* so no wrapper can follow */
    bool has_more;         /* the last wrapper says that a page follows */
};

/* Whether a file that starts with this line is such JSON. */
bool json_items_detect(struct table *t, struct bytes line);
MUST_USE bool json_items_feed(struct json_items *j, struct table *t, struct bytes text);
MUST_USE bool json_items_finish(struct json_items *j, struct table *t);
void json_items_release(struct json_items *j);

#endif
