/* SPDX-License-Identifier: Apache-2.0 */
/* What goes into the feed (feed.h) when a counter changes. Private to the keyspace; under the shard's lock. */
#ifndef QUIPU_COUNT_KEYSPACE_TELL_H
#define QUIPU_COUNT_KEYSPACE_TELL_H

#include "keyspace/feed.h"
#include "keyspace/store/keyspace_shard.h"

/* The commands that made the writer's entry what it is `after`. What an owner does by itself, such as following
 * another's deadline, is none. Both entries stay as they are. */
uint32_t entry_events(const struct entry *before, const struct entry *after, uint32_t writer);

/* The entry is on disk, and about to become the durable one. */
void shard_tell_own(const struct keyspace *k, const struct shard *s, uint32_t number, const struct entry *entry);
/* A peer's entry was joined. Told if it makes a difference here; before: what a read showed. */
void shard_tell_joined(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                       const struct seen *before, uint32_t events);
/* ... while nobody listens: keeps the books for later. */
void shard_tell_nobody(const struct shard *s, uint32_t number);
/* A deadline has passed. */
void shard_tell_passed(const struct keyspace *k, const struct shard *s, uint32_t number, bool existed);

#endif
