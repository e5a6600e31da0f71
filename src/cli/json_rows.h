/* SPDX-License-Identifier: Apache-2.0 */
/* json_rows: the rows of long lists, kept as JSON text. A tree of jansson takes ten times the memory, and longer to
 * build than the node takes to answer. */
#ifndef QUIPU_CLI_JSON_ROWS_H
#define QUIPU_CLI_JSON_ROWS_H

#include "base/bytes.h"

/* Appends each item of the array in this member of the object to *rows, for reader_string. Copies the body to *rest,
 * without those items. False if the body is malformed before the end of the array; the rest is not checked. */
MUST_USE bool json_rows_split(struct bytes body, const char *member, struct buffer *rows, struct buffer *rest);

#define JSON_ROW_FIELDS_MAX 64u

/* The members of an object that are strings. Starts as zeroes. */
struct json_row {
    uint32_t count;
    struct {
        struct bytes key, value;
    } fields[JSON_ROW_FIELDS_MAX];
    struct buffer store, decoded; /* private */
};

/* The fields are valid as long as the text, and until the next call. A member KEY_base64 is decoded, and named KEY.
 * False if the text is no object or has too many members, or without memory. */
MUST_USE bool json_row_read(struct json_row *row, struct bytes text);
/* False if there is no such field. */
bool json_row_get(const struct json_row *row, const char *key, struct bytes *ret_value);
void json_row_release(struct json_row *row);

#endif
