/* SPDX-License-Identifier: Apache-2.0 */
/* json: strict parsing of request bodies, and helpers for writing responses.
 *
 * A body is an object of integers, strings and booleans, or an array of such objects. Two parsers produce a
 * json_object: jansson, and json_read_plain, an allocation-free fast path for objects without escapes, nesting or
 * duplicate keys. json_batch_read is the fast path for an array. The fast paths leave everything else to jansson, which
 * also finds every error, so that all agree on every body. */
#ifndef QUIPU_HTTP_JSON_H
#define QUIPU_HTTP_JSON_H

#include "base/bytes.h"
#include "base/err.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define JSON_DEPTH_MAX 16u
#define JSON_ITEMS_MAX 10000u /* objects and arrays in one body, besides the outermost */
#define JSON_FIELDS_MAX 12u   /* more than any valid request has */

enum json_kind { JSON_KIND_INTEGER, JSON_KIND_TEXT, JSON_KIND_BOOLEAN, JSON_KIND_REAL, JSON_KIND_OTHER };

struct json_field {
    struct bytes key;
    enum json_kind kind;
    int64_t integer; /* for a boolean, 1 is true */
    struct bytes text;
    double real; /* a number with a fraction or an exponent */
};

struct json_object {
    struct json_field fields[JSON_FIELDS_MAX];
    uint32_t count;
};

/* The result has views into the body. False means only that the fast path does not apply. */
bool json_read_plain(struct bytes body, struct json_object *ret_object);
/* Parses the body into a tree, for json_decref. ERR_INVALID with the reason in *ret_detail; ERR_NOMEM. */
MUST_USE enum err json_read_tree(struct bytes body, json_t **ret_root, const char **ret_detail);
/* An empty object, for json_decref. NULL without memory. */
json_t *json_new_map(void);
/* Returns the detail from json_read_tree, with the position if it is a syntax error. */
#define JSON_DETAIL_BYTES 128
const char *json_locate_error(struct bytes body, const char *detail, char room[JSON_DETAIL_BYTES]);
/* The result has views into the tree. ERR_INVALID: not an object, or more than JSON_FIELDS_MAX fields. */
MUST_USE enum err json_read_object(json_t *value, struct json_object *ret_object);

/* The objects of an array, without a tree. Zero-initialize it. */
struct json_batch {
    size_t count;
    struct buffer fields;  /* of all objects, as struct json_field */
    struct buffer ends;    /* for each object, the number of fields up to its end, as uint32_t */
    struct buffer decoded; /* the strings that are not plain ASCII; the others are views into the body */
};

/* Reads what jansson would after json_quote_reals, or else after json_rewrite_integers, if all values are strings,
 * booleans or integers then. ERR_INVALID means only that the fast path does not apply. ERR_NOMEM. Release the batch
 * in any case. */
MUST_USE enum err json_batch_read(struct json_batch *batch, struct bytes body, bool quotes_reals);
void json_batch_get(const struct json_batch *batch, size_t at, struct json_object *ret_object);
void json_batch_release(struct json_batch *batch);

/* Copies JSON, with quotes around each number that is not a 64-bit integer. jansson would round those to doubles. */
void json_quote_reals(struct bytes json, struct buffer *out);

/* Copies JSON, with each 64-bit integer that has a point or an exponent, such as 8e2, in plain digits. It leaves `out`
 * empty if there is no such number. */
void json_rewrite_integers(struct bytes json, struct buffer *out);
/* Whether the text is a JSON number whose exact value is a 64-bit integer, such as 800, 800.0 or 8e2. */
bool json_parse_integer(struct bytes text, int64_t *ret_integer);
/* Returns such a number in plain digits, as a view of `room`, and any other text as it is. */
struct bytes json_integer_digits(struct bytes text, char room[INT128_TEXT_BYTES]);

/* For a parser that streams over arrays. These skip white space first, and consume no token if they fail. */
uint8_t json_peek(struct reader *r); /* the next byte; 0 at the end */
bool json_take(struct reader *r, uint8_t punctuation);
bool json_is_at_end(struct reader *r);
/* TEXT is a string, or a number or boolean as it is written. NOT_UTF8 includes half a surrogate pair. */
enum json_value { JSON_VALUE_TEXT, JSON_VALUE_NOT_UTF8, JSON_VALUE_NULL, JSON_VALUE_NESTED, JSON_VALUE_MALFORMED };
/* Takes any value, or stops where it is malformed. For TEXT, *ret_text is a view into the input or, until the next
 * call, into `store`, which the caller must check for failure. */
enum json_value json_take_value(struct reader *r, struct buffer *store, struct bytes *ret_text);
/* The same for a member's name and the colon after it. */
enum json_value json_take_key(struct reader *r, struct buffer *store, struct bytes *ret_text);

/* The length of the prefix that is printable ASCII and needs no escape in a string. */
size_t json_plain_len(struct bytes text);
void json_write_text(struct buffer *out, struct bytes utf8); /* quoted; invalid UTF-8 becomes U+FFFD */
/* The same without quotes, for the characters that start in the first `len` bytes. Returns their length. */
size_t json_escape(struct buffer *out, struct bytes utf8, size_t len);
/* Writes "name":"…" or, for invalid UTF-8, "name_base64":"…" */
void json_write_name(struct buffer *out, struct bytes name);
/* The same for another key. */
void json_write_member(struct buffer *out, const char *key, struct bytes bytes);

void base64_write(struct buffer *out, struct bytes bytes);
/* Accepts only canonical, padded RFC 4648. ERR_TOO_LONG: over cap bytes. */
MUST_USE enum err base64_read(struct bytes text, uint8_t *out, size_t cap, size_t *ret_len);
bool utf8_is_valid(struct bytes text);

#endif
