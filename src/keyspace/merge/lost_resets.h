/* SPDX-License-Identifier: Apache-2.0 */
/* lost_resets: applies the receiver's rule of crdt/gc/receiver.h to a stored counter, under the stripe's lock. */
#ifndef QUIPU_KEYSPACE_MERGE_LOST_RESETS_H
#define QUIPU_KEYSPACE_MERGE_LOST_RESETS_H

#include "keyspace/store/counter.h"

/* Call before the entries of other replicas are replaced by `changes`. Does nothing during recovery or while the node
 * refuses writes. ERR_NOMEM. */
MUST_USE enum err stripe_copy_lost_resets(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                          struct counter_view changes);

#endif
