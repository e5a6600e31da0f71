/* SPDX-License-Identifier: Apache-2.0 */
/* range_snapshot: the scores and cells of a range at one moment, so that it can be worked through in slices while its
 * members move. It copies no names. Instead the stripe reports the cells that it frees, and those are skipped.
 * Private to the keyspace; call under the stripe's lock. */
#ifndef QUIPU_KEYSPACE_SORTED_SET_RANGE_SNAPSHOT_H
#define QUIPU_KEYSPACE_SORTED_SET_RANGE_SNAPSHOT_H

#include "keyspace/keys/open_key.h"
#include "keyspace/sorted_set/sorted_set.h"
#include "keyspace/store/order_tree.h"

struct range_snapshot {
    struct range_snapshot *next; /* of its stripe */
    struct keyspace *k;
    struct key_ref key; /* its name follows the items */
    uint32_t collection;
    uint32_t count, taken;
    bool is_reversed;
    bool has_failed; /* `freed` is incomplete for lack of memory */
    struct cell_set freed;
    struct order_item items[];
};

/* The span is not empty. NULL without memory. */
struct range_snapshot *range_snapshot_new(const struct open_key *o, const struct order_tree *tree,
                                          struct rank_span span, bool is_reversed);
void range_snapshot_free(struct range_snapshot *snapshot);
/* The same without the lock, which it takes. */
void range_snapshot_discard(struct range_snapshot *snapshot);

static inline bool range_snapshot_has_more(const struct range_snapshot *snapshot)
{
    return snapshot->taken < snapshot->count;
}
/* Takes the next item. False if its cell has been freed. */
bool range_snapshot_take(struct range_snapshot *snapshot, struct order_item *ret_item);

/* For the key layer, before it frees a member's cell. */
void range_snapshots_forget(const struct key_index *x, const struct collection *coll, uint32_t number);

#endif
