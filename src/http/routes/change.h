/* SPDX-License-Identifier: Apache-2.0 */
/* change: parses the body of a counter write. One table defines all members, and each route names those it allows. */
#ifndef QUIPU_HTTP_ROUTES_CHANGE_H
#define QUIPU_HTTP_ROUTES_CHANGE_H

#include "http/exchange.h"

/* Keeps the expiry time below 2^53, where every JSON parser is exact. */
#define TTL_MS_MAX INT64_C(1000000000000000)

/* Members of a body, as bits. */
enum member {
    MEMBER_NAME = 1,
    MEMBER_NAME_BASE64 = 2,
    MEMBER_DELTA = 4,
    MEMBER_LOWER = 8,
    MEMBER_UPPER = 16,
    MEMBER_SATURATE = 32,
    MEMBER_TTL_MS = 64,
    MEMBER_ONLY_NEW = 128,
    MEMBER_VALUE = 256,
    MEMBER_ID = 512,
};
#define MEMBERS_NONE 0u
#define MEMBERS_INCREMENT                                                                                              \
    (MEMBER_DELTA | MEMBER_LOWER | MEMBER_UPPER | MEMBER_SATURATE | MEMBER_TTL_MS | MEMBER_ONLY_NEW)
#define MEMBERS_ITEM (MEMBERS_INCREMENT | MEMBER_NAME | MEMBER_NAME_BASE64 | MEMBER_ID)
#define MEMBERS_SET (MEMBER_VALUE | MEMBER_TTL_MS)

struct request_body {
    uint32_t given; /* the members that were present */
    struct name name;
    struct increment_id id;
    int64_t delta, value, lower, upper, ttl_ms;
    bool saturate, only_new;
    char error[256]; /* the problem and the allowed values, without a full stop */
};

/* `allowed` is the set of permitted members; a name or a value is required if it is permitted. On false,
 * ret_args->error gives the reason. */
bool request_body_parse(const struct json_object *object, uint32_t allowed, struct request_body *ret_args);
/* Gives an increment this id, unless it has its own. On false, args->error says why it cannot have one. */
bool request_body_default_id(struct request_body *args, struct increment_id id);
/* The change is a SET if there is a value, and otherwise an increment. A TTL starts now. */
struct change request_body_to_change(const struct request_body *args);

/* counters.c. Reads the body, which may be missing if no member is required. False: the exchange was answered. */
bool exchange_read_body(struct exchange *x, uint32_t allowed, struct request_body *ret_args);
/* Gives an increment the id in the Idempotency-Key, unless it has its own. False: as above. */
bool exchange_take_header_id(struct exchange *x, struct request_body *args);
/* Reads a key that must be an integer or missing. False: as above. */
bool exchange_read_counter(struct exchange *x, struct bytes name, struct read_result *ret_reading);
void exchange_answer_counter(struct exchange *x, struct bytes name, const struct read_result *reading);
/* Applies a CHANGE_DELETE to the key in the path, and answers. */
void delete_key(struct exchange *x, const struct change *change, const char *detail_missing);

/* Writes the members that tell whether a bound has rejected an increment, and when its key expires. */
void rejection_write(struct exchange *x, const struct changed *changed);

#endif
