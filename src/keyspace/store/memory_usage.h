/* SPDX-License-Identifier: Apache-2.0 */
/* memory_usage: a running total of the counters' memory, and the limit for new ones. Private to the keyspace. A new
 * counter updates the total at once. Changes to existing ones (TTLs, peers' entries, pending-write records) are
 * included when their stripe next creates a counter, or in the next pass over all stripes. */
#ifndef QUIPU_KEYSPACE_STORE_MEMORY_USAGE_H
#define QUIPU_KEYSPACE_STORE_MEMORY_USAGE_H

#include "keyspace/store/counter.h"
#include "keyspace/write_cost.h"

struct memory_usage {
    _Atomic(uint64_t) bytes, bytes_max;   /* max 0: no limit */
    _Atomic(uint64_t) exempt_bytes;       /* these do not count against the limit (meter/void_buckets.h) */
    _Atomic(uint64_t) job_bytes;          /* the final stored size of the running jobs */
    _Atomic(memory_probe *) probe;        /* NULL: the process has no cap */
    _Atomic(uint64_t) grown_bytes;        /* by small writes of all threads, since the last probe that found room */
    _Atomic(uint64_t) deferred_ttl_bytes; /* written since GC last advanced with all members (keys/open_key.h) */
    uint64_t deferred_ttl_stable;         /* watermarks.stable at that time; only GC uses it */
    struct spinlock lock;                 /* for the next three; may be taken inside a stripe's */
    uint64_t writing_bytes;               /* working memory of the writes that are being applied */
    struct {
        uint64_t bytes, commit;
    } reserved[2];      /* the same for applied writes, until that commit is published; by its parity */
    uint64_t published; /* the latest commit */
    uint64_t stripes[]; /* each stripe's part of `bytes`; under its lock */
};

/* NULL without memory. */
struct memory_usage *memory_usage_new(const struct keyspace_options *options);
/* Updates the stripe's part of the total. Under the stripe's lock. */
void memory_usage_update(const struct keyspace *k, const struct stripe *s);
/* Whether that commit has taken the stripe's changes, which hold working copies until then. It takes the lock. */
bool stripe_changes_are_taken(const struct keyspace *k, struct stripe *s, uint64_t commit);
/* keyspace_reserve for a write whose size depends on the data. Inside a section, which has reserved already, it only
 * checks that the memory is there. */
bool memory_usage_reserve(struct keyspace *k, uint64_t working_bytes);
/* The working memory of that commit is allocated in full, and about to be freed. */
void memory_usage_note_published(struct keyspace *k, uint64_t commit);
/* Whether local writes may create counters of that size. Peers' entries are merged regardless. */
static inline bool memory_usage_is_below_limit(const struct keyspace *k, uint64_t bytes)
{
    const uint64_t max = atomic_load_explicit(&k->usage->bytes_max, memory_order_relaxed);
    const uint64_t exempt = atomic_load_explicit(&k->usage->exempt_bytes, memory_order_relaxed);
    if (max == 0 || atomic_load_explicit(&k->usage->bytes, memory_order_relaxed) + bytes < max + exempt)
        return keyspace_may_grow(k, bytes);
    thread_was_refused_by_cap = false;
    return false;
}
static inline bool memory_usage_has_room(const struct keyspace *k, uint64_t bytes)
{
    return memory_usage_is_below_limit(k, bytes) || keyspace_in_section();
}
static inline bool memory_usage_is_full(const struct keyspace *k)
{
    return !memory_usage_has_room(k, 0);
}

#endif
