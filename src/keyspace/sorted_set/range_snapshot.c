/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/sorted_set/range_snapshot.h"

#include "base/alloc.h"

struct range_snapshot *range_snapshot_new(const struct open_key *o, const struct order_tree *tree,
                                          struct rank_span span, bool is_reversed)
{
    struct key_index *x = stripe_index(o->k, o->s);
    struct range_snapshot *snapshot =
        mem_alloc(sizeof *snapshot + span.count * sizeof *snapshot->items + o->key.name.len);
    if (!snapshot) return NULL;
    *snapshot =
        (struct range_snapshot){ x->snapshots, o->k, o->key, o->collection, span.count, .is_reversed = is_reversed };
    snapshot->key.name.ptr = memcpy(snapshot->items + span.count, o->key.name.ptr, o->key.name.len);
    order_tree_copy(tree, span.first, span.count, snapshot->items);
    return x->snapshots = snapshot;
}

void range_snapshot_free(struct range_snapshot *snapshot)
{
    const struct keyspace *k = snapshot->k;
    struct range_snapshot **link = &stripe_index(k, keyspace_stripe(k, snapshot->key.hash))->snapshots;
    while (*link != snapshot) link = &(*link)->next;
    *link = snapshot->next;
    cell_set_release(&snapshot->freed);
    mem_free(snapshot);
}

void range_snapshot_discard(struct range_snapshot *snapshot)
{
    struct stripe *s = keyspace_stripe(snapshot->k, snapshot->key.hash);
    spinlock_take(&s->lock);
    range_snapshot_free(snapshot);
    spinlock_give(&s->lock);
}

static bool is_freed(const struct range_snapshot *snapshot, uint32_t number)
{
    return cell_set_next(&snapshot->freed, number - 1) == number;
}

bool range_snapshot_take(struct range_snapshot *snapshot, struct order_item *ret_item)
{
    REQUIRE(range_snapshot_has_more(snapshot) && !snapshot->has_failed);
    const uint32_t index = snapshot->taken++;
    *ret_item = snapshot->items[snapshot->is_reversed ? snapshot->count - 1 - index : index];
    return !is_freed(snapshot, ret_item->id);
}

void range_snapshots_forget(const struct key_index *x, const struct collection *coll, uint32_t number)
{
    for (struct range_snapshot *snapshot = x->snapshots; snapshot; snapshot = snapshot->next) {
        if (snapshot->collection != coll->number || is_freed(snapshot, number)) continue;
        if (cell_set_add(&snapshot->freed, number) == ERR_OK) continue;
        mem_tolerate_failure();
        snapshot->has_failed = true;
    }
}
