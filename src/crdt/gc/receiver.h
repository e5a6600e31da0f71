/* SPDX-License-Identifier: Apache-2.0 */
/* receiver: a node never forgets a reset while it holds something that the reset clears (docs/internals/GC.md).
 *
 * Entries travel per replica, so a node that was away can learn that a reset was collected before it learns what became
 * of the entries that the reset cleared. It then copies the reset into its own entry. The copy clears only what the
 * original did, so it changes no read, and GC removes it like any other reset.
 *
 * The same holds for a TTL that has passed, since the generations that it has ended would live again without it. */
#ifndef QUIPU_CRDT_GC_RECEIVER_H
#define QUIPU_CRDT_GC_RECEIVER_H

#include "crdt/contents.h"

/* A quick test. False: replacing `before` with `after` loses no reset and no TTL. */
bool gc_may_lose_reset(const struct entry *before, const struct entry *after);

/* In the next two, `changes` are the entries that are about to replace those of `view`; seq 0 removes one. */
bool gc_loses_needed_reset(const struct replicas *replicas, struct counter_view view, uint32_t own,
                           struct counter_view changes);
/* The own entry must be the last of the view, and renewed by entry_renew. After ERR_NOMEM the copy may be partial. */
MUST_USE enum err gc_copy_needed_resets(const struct replicas *replicas, struct counter_view view,
                                        struct counter_view changes);

/* The copy of a TTL. It covers only generations that have ended here and are older than every live one. It ends at its
 * own timestamp, so that a generation which began after the key was deleted does not follow it. */
struct ttl_copy {
    const struct lifetime *lifetime; /* of the key, before the TTL is lost */
    uint64_t timestamp;              /* 0: there is nothing to copy */
    generation_id oldest_ended;      /* 0: none has ended */
};

/* For the newest passed TTL that the changes take from the lifetime's holders. */
struct ttl_copy ttl_copy_begin(const struct lifetime *l, struct counter_view changes);
/* Call for each generation of the key. */
void ttl_copy_add(struct ttl_copy *copy, generation_id g);
/* The same for a counter, without the entries that the changes replace. */
void ttl_copy_add_counter(struct ttl_copy *copy, const struct replicas *replicas, struct counter_view view,
                          struct counter_view changes);
/* Timestamp 0: no copy is needed. */
struct ttl ttl_copy_end(const struct ttl_copy *copy);

#endif
