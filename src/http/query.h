/* SPDX-License-Identifier: Apache-2.0 */
/* query: the parameters after a target's '?'. Names and values are returned still percent-encoded. */
#ifndef QUIPU_HTTP_QUERY_H
#define QUIPU_HTTP_QUERY_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct parameter {
    struct bytes name, value; /* no '=': an empty value */
};

/* Takes the next parameter off the front. False when there is none. */
bool query_next(struct bytes *query, struct parameter *ret_parameter);
/* The value of the last parameter with this name; *ret_times is the number of occurrences. */
struct bytes query_find(struct bytes query, struct bytes name, uint32_t *ret_times);
/* `names` are separated by ", ", and may be NULL. */
bool name_is_listed(struct bytes name, const char *names);

#endif
