/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/replica.h"
#include "keyspace/store/stripe.h"

uint64_t keyspace_unsynced_commit(const struct keyspace *k)
{
    return atomic_load(&k->unsynced.commit);
}

uint64_t keyspace_unsynced_commit_of(const struct keyspace *k, uint64_t hash)
{
    if (keyspace_unsynced_commit(k) == 0) return 0;
    return atomic_load_explicit(&k->unsynced.slots[unsynced_slot(hash)], memory_order_relaxed);
}

void keyspace_expect_unsynced(struct keyspace *k, uint64_t commit)
{
    if (commit != k->unsynced.expected) k->unsynced.expected = commit; /* workers read this cache line */
    if (commit > keyspace_unsynced_commit(k)) atomic_store(&k->unsynced.commit, commit);
}

void keyspace_note_synced(struct keyspace *k, uint64_t commit)
{
    const uint64_t unsynced = keyspace_unsynced_commit(k);
    if (unsynced > 0 && unsynced <= commit) atomic_store(&k->unsynced.commit, 0);
}
