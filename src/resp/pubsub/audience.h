/* SPDX-License-Identifier: Apache-2.0 */
/* audience: how many connections of the process listen to which channels and patterns, for PUBSUB. Any thread. */
#ifndef QUIPU_RESP_AUDIENCE_H
#define QUIPU_RESP_AUDIENCE_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

struct audience;
enum audience_kind { AUDIENCE_CHANNEL, AUDIENCE_PATTERN };

MUST_USE enum err audience_new(struct audience **ret_audience);
void audience_free(struct audience *a); /* NULL is fine */

/* hash: of the name, by a function that clients do not know. ERR_NOMEM. */
MUST_USE enum err audience_join(struct audience *a, enum audience_kind kind, uint64_t hash, struct bytes name);
void audience_leave(struct audience *a, enum audience_kind kind, uint64_t hash, struct bytes name);
/* How many listen to this one. */
uint64_t audience_of(struct audience *a, enum audience_kind kind, uint64_t hash, struct bytes name);
/* How many different ones there are. */
uint64_t audience_size(const struct audience *a, enum audience_kind kind);

/* Calls visitor for the channels of one home that have somebody, under a lock that others wait for: it must be brief.
 * Begin with a home of 0. False: that was the last. */
typedef void audience_visitor(void *context, struct bytes channel);
MUST_USE bool audience_visit(struct audience *a, uint32_t *home, audience_visitor *visitor, void *context);

#endif
