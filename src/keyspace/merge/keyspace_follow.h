/* SPDX-License-Identifier: Apache-2.0 */
/* How the own share reacts to a peer's entry with a deadline or an assignment. Both calls need the shard's lock, and
 * the same `by` as the merge between them: a deadline that passed in between would be missed by both. They may be
 * repeated after ERR_NOMEM. */
#ifndef QUIPU_KEYSPACE_FOLLOW_H
#define QUIPU_KEYSPACE_FOLLOW_H

#include "keyspace/store/counter.h"

/* Acts on what the merge is about to overwrite: an extension that was not adopted, or a value that has expired. */
MUST_USE enum err shard_before_merge(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                                     uint32_t replica, struct entry *entry);
/* Adopts the latest deadline, unless that can wait. */
MUST_USE enum err shard_follow(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by);

#endif
