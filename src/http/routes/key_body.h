/* SPDX-License-Identifier: Apache-2.0 */
/* key_body: the body of a write under /v1/keys. A number may be quoted or not, and keeps all its digits either way.
 * Functions that return false have answered the exchange. */
#ifndef QUIPU_HTTP_ROUTES_KEY_BODY_H
#define QUIPU_HTTP_ROUTES_KEY_BODY_H

#include "command/data_type.h"
#include "http/routes/change.h"

struct key_body {
    struct exchange *exchange;
    json_t *root;
    struct request_body options; /* ttl_ms, only_new, saturate and id */
    struct buffer copies;        /* of the bytes that were handed out; it never moves */
    const char *list;            /* unless NULL, errors name this array ... */
    uint32_t index;              /* ... and this item of it */
};

/* `fields` lists the allowed ones, separated by ", ". Call key_body_release also after false. */
bool key_body_read(struct exchange *x, const char *fields, struct key_body *ret_body);
void key_body_release(struct key_body *b);

/* Whether the object, which is the root or inside it, has only these fields. */
bool key_body_check_fields(struct key_body *b, json_t *object, const char *fields);
/* A string or a number. The result lasts as long as the body; read each at most once. */
bool key_body_scalar(struct key_body *b, const json_t *scalar, const char *what, struct bytes *ret_bytes);
/* The same for the object's `field`, or else its `field`_base64. If both are missing, the pointer is NULL. */
bool key_body_bytes(struct key_body *b, const json_t *object, const char *field, struct bytes *ret_bytes);
/* Leaves *number as it is if the field is missing. */
bool key_body_decimal(struct key_body *b, const char *field, decimal *number);
/* The field "type", which must be one of these. */
bool key_body_type(struct key_body *b, data_types allowed, enum data_type *ret_type);

/* Answers with 400. Returns false. */
bool key_body_fail(const struct key_body *b, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
