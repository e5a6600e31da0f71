/* SPDX-License-Identifier: Apache-2.0 */
/* packing: moves a meter's buckets between their cells and their runs (runs.h). Readers cannot observe it, and it
 * writes nothing to the journal. Private to the keyspace; call under the stripe's lock.
 *
 *  (1) A bucket is packed soon after its period has ended, if it exists and nothing else refers to its cell: no
 *      pending write, before-image, GC queue or deferred repair.
 *  (2) Any change of a packed bucket first unpacks it, and only it.
 *  (3) Only the node loop packs, and never while it has a key open.
 *  (4) Packing keeps up with the creation of cells, so a start, an initial sync or a backfill leaves at most about two
 *      loose buckets for each run. keyspace_pack (replica.h) packs those later.
 *  (5) A deleted bucket keeps its cell until GC frees it, and takes several times the memory of a packed one. So
 *      deletions pause while memory is far above its limit, until GC has caught up. */
#ifndef QUIPU_KEYSPACE_STORE_PACKING_H
#define QUIPU_KEYSPACE_STORE_PACKING_H

#include "keyspace/store/runs.h"

MUST_USE enum err stripe_unpack_bucket(struct stripe *s, uint32_t *number);

/* Call it before a change: makes *number a cell if it is a packed bucket. ERR_NOMEM changes nothing. */
MUST_USE static inline enum err stripe_unpack(struct stripe *s, uint32_t *number)
{
    return number_is_packed(*number) ? stripe_unpack_bucket(s, number) : ERR_OK;
}

/* Rule (5): whether packed buckets of this stripe may be deleted now. */
bool stripe_has_room_to_delete(const struct stripe *s);
/* The same for a client: ERR_PARTIAL while it should wait, and ERR_NOMEM once it has waited for too long, as it may
 * while a member is down. *since_ms starts as 0. */
MUST_USE enum err stripe_await_room_to_delete(const struct stripe *s, uint64_t *since_ms);

/* Merges the leading entries, which belong in these slots of the run, as far as they can be packed at once. Returns
 * their number. It updates the fingerprints, but not the change feed, and the caller keeps the extras. */
uint32_t stripe_merge_packed(struct stripe *s, uint32_t run, uint32_t replica, const uint8_t *slots,
                             const struct entry *entries, uint32_t count);

void stripe_pack_runs(struct stripe *s, uint32_t runs_max);

/* Rule (4), after that many entries were merged or published. It invalidates the numbers of the stripe's buckets. */
static inline void stripe_pack_due(struct stripe *s, uint32_t entries)
{
    if (stripe_runs(s)) stripe_pack_runs(s, entries);
}

#endif
