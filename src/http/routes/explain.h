/* SPDX-License-Identifier: Apache-2.0 */
/* explain: the contributions that make up a counter's value. */
#ifndef QUIPU_HTTP_ROUTES_EXPLAIN_H
#define QUIPU_HTTP_ROUTES_EXPLAIN_H

#include "command/remainder.h"

/* A JSON string if it has a fraction or is beyond 64 bits, which readers would round or refuse. */
void amount_write(struct buffer *out, struct amount amount);
/* Appends the member "remainder" to an object, unless it is 0. */
void remainder_write(struct buffer *out, struct amount remainder);

#endif
