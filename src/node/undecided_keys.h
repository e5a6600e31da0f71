/* SPDX-License-Identifier: Apache-2.0 */
/* undecided_keys: the keys of a strict turn whose outcome this node does not know, as workers see them. Any thread may
 * use it. The node keeps one set for its current proposal (strict_gate.h), and one for a vote that it has recovered
 * after a power loss (strict/recovered_vote.h).
 *
 * A set is filled only while no worker can ask it. So a key that is absent stays absent for the worker that asks. */
#ifndef QUIPU_NODE_UNDECIDED_KEYS_H
#define QUIPU_NODE_UNDECIDED_KEYS_H

#include "base/bytes.h"
#include "base/lock.h"

#include <stdlib.h>

struct undecided_keys {
    atomic_bool exist;
    struct spinlock lock;
    struct buffer hashes; /* sorted results of keyspace_hash_key, so a name counts in every database */
};

static inline int undecided_keys_compare(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static inline bool undecided_keys_include(struct undecided_keys *keys, uint64_t hash)
{
    spinlock_take(&keys->lock);
    const size_t count = keys->hashes.len / sizeof hash;
    const bool is_found = count > 0 && bsearch(&hash, keys->hashes.ptr, count, sizeof hash, undecided_keys_compare);
    spinlock_give(&keys->lock);
    return is_found;
}

static inline void undecided_keys_clear(struct undecided_keys *keys)
{
    atomic_store(&keys->exist, false);
    spinlock_take(&keys->lock);
    buffer_release(&keys->hashes);
    spinlock_give(&keys->lock);
}

#endif
