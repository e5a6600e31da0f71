/* SPDX-License-Identifier: Apache-2.0 */
/* unsynced_keys: which keys have visible entries that may be on no disk (keyspace_unsynced_commit), so that a read of
 * another key need not wait for a sync. Private to the keyspace.
 *
 * Keys share the slots of a fixed table, and a slot is never cleared. So a read may wait needlessly, but never too
 * little. */
#ifndef QUIPU_KEYSPACE_STORE_UNSYNCED_KEYS_H
#define QUIPU_KEYSPACE_STORE_UNSYNCED_KEYS_H

#include "keyspace/key.h"

#include <stdatomic.h>

#define UNSYNCED_SLOT_BITS 12u

struct unsynced_keys {
    _Atomic(uint64_t) commit; /* the highest of all slots, or 0 once that is synced */
    uint64_t expected;        /* see keyspace_expect_unsynced; only for the node loop */
    _Atomic(uint64_t) slots[1u << UNSYNCED_SLOT_BITS];
};

/* The same for a key in every database, and for all its members. */
static inline uint32_t unsynced_slot(uint64_t hash)
{
    _Static_assert(UINT64_MAX >> UNSYNCED_SLOT_BITS >= HASH_BITS_IN_STRIPE, "only the key decides these bits");
    return (uint32_t)(hash >> (64 - UNSYNCED_SLOT_BITS));
}

/* For the node loop, before it unlocks the stripe in which it has published or merged an entry with this hash. */
static inline void unsynced_keys_add(struct unsynced_keys *keys, uint64_t hash)
{
    _Atomic(uint64_t) *slot = &keys->slots[unsynced_slot(hash)];
    if (keys->expected > 0 && keys->expected > atomic_load_explicit(slot, memory_order_relaxed))
        atomic_store_explicit(slot, keys->expected, memory_order_relaxed);
}

#endif
