/* SPDX-License-Identifier: Apache-2.0 */
/* subscriber_counts: the process's number of subscribers per channel and pattern, for PUBSUB. Any thread. */
#ifndef QUIPU_RESP_PUBSUB_SUBSCRIBER_COUNTS_H
#define QUIPU_RESP_PUBSUB_SUBSCRIBER_COUNTS_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

struct subscriber_counts;
enum subscription_kind { SUBSCRIPTION_CHANNEL, SUBSCRIPTION_PATTERN };

MUST_USE enum err subscriber_counts_new(struct subscriber_counts **ret_counts);
void subscriber_counts_free(struct subscriber_counts *counts); /* accepts NULL */

/* hash is a seeded hash of the name, so that clients cannot force collisions. ERR_NOMEM. */
MUST_USE enum err subscriber_counts_add(struct subscriber_counts *counts, enum subscription_kind kind, uint64_t hash,
                                        struct bytes name);
void subscriber_counts_remove(struct subscriber_counts *counts, enum subscription_kind kind, uint64_t hash,
                              struct bytes name);
/* The number of subscribers to this name. */
uint64_t subscriber_counts_get(struct subscriber_counts *counts, enum subscription_kind kind, uint64_t hash,
                               struct bytes name);
/* The number of distinct channels or patterns. */
uint64_t subscriber_counts_size(const struct subscriber_counts *counts, enum subscription_kind kind);

/* Calls visitor for the subscribed channels in one hash bucket, under a lock that other workers need, so it must be
 * brief. Start with *bucket at 0. False after the last bucket. */
typedef void channel_visitor(void *context, struct bytes channel);
MUST_USE bool subscriber_counts_visit(struct subscriber_counts *counts, uint32_t *bucket, channel_visitor *visitor,
                                      void *context);

#endif
