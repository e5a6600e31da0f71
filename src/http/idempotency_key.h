/* SPDX-License-Identifier: Apache-2.0 */
/* idempotency_key: the Idempotency-Key header, which gives an increment an id. */
#ifndef QUIPU_HTTP_IDEMPOTENCY_KEY_H
#define QUIPU_HTTP_IDEMPOTENCY_KEY_H

#include "node/counters.h"

/* An invalid key is an error only on the routes that use it. */
struct idempotency_key {
    struct request_id id;
    enum { KEY_ABSENT, KEY_VALID, KEY_INVALID } state;
};

/* From the header, or from the body. */
struct increment_id {
    struct request_id value;
    bool is_given;
};

/* Takes one header value: bare, or in double quotes with \" and \\ as the only escapes. */
void idempotency_key_take(struct idempotency_key *key, struct bytes value);

#endif
