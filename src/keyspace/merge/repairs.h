/* SPDX-License-Identifier: Apache-2.0 */
/* repairs: what a node writes into its own entries because it merges or discards those of other replicas.
 *
 * None is made during recovery or while the node refuses writes. During a proposal (proposal.h) they are deferred, and
 * whether one is needed is decided afterwards, since an abort may change that. All fail only with ERR_NOMEM. */
#ifndef QUIPU_KEYSPACE_MERGE_REPAIRS_H
#define QUIPU_KEYSPACE_MERGE_REPAIRS_H

#include "keyspace/store/counter.h"

/* The receiver's rule of crdt/gc/receiver.h. Call it under the stripe's lock, before the entries of other replicas are
 * replaced by `changes`. */
MUST_USE enum err stripe_copy_lost_resets(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                          struct counter_view changes);
/* key_type_row.complete_deletion, for any cell. Call it under the lock of the merge, so that no client builds on a
 * half-deleted key. If this node cannot write, the other nodes do it, or its own next write to the key. */
MUST_USE enum err stripe_complete_deletion(struct keyspace *k, struct stripe *s, uint32_t number,
                                           struct reader_view by);

/* After a proposal. It takes the locks, and continues where a failed call stopped. */
MUST_USE enum err repairs_write_deferred(struct keyspace *k);
void repairs_release(struct keyspace *k);

#endif
