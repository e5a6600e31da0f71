/* SPDX-License-Identifier: Apache-2.0 */
/* change: what a body asks of a counter. One table says which members there are, and each route which it takes. */
#ifndef QUIPU_HTTP_CHANGE_H
#define QUIPU_HTTP_CHANGE_H

#include "http/exchange.h"

/* An instant that far away is a number that every reader of JSON keeps exactly. */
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

struct wish {
    uint32_t given; /* which members there were */
    struct name name;
    struct increment_id id;
    int64_t delta, value, lower, upper, ttl_ms;
    bool saturate, only_new;
    char wrong[256]; /* what is, and what is allowed; without a full stop */
};

/* allowed: which members may be there. A name and a value have to be, where they may. False: ret_wish->wrong says why.
 */
bool wish_read(const struct json_object *object, uint32_t allowed, struct wish *ret_wish);
/* Gives an increment this id, unless it has its own. False: wish->wrong says why it cannot have one. */
bool wish_default_id(struct wish *wish, struct increment_id id);
/* As an increment, or with a value as a SET; a time to live begins now. */
struct change wish_change(const struct wish *wish);

/* counters.c. Reads the body, which may be missing if no member is required. False: the exchange was answered. */
bool read_wish(struct exchange *x, uint32_t allowed, struct wish *ret_wish);
/* Applies a CHANGE_DELETE to the key in the path, and answers. */
void delete_key(struct exchange *x, const struct change *change, const char *detail_missing);

#endif
