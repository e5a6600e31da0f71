/* SPDX-License-Identifier: Apache-2.0 */
/* held: how much memory the counters take, as a running figure, and the limit for new ones. Private to the keyspace.
 * The sum follows each new counter at once. What others do to the ones there are (deadlines, peers' shares, records of
 * a commit) it takes in when the shard gets its next counter, or when somebody goes through all shards anyway. */
#ifndef QUIPU_COUNT_KEYSPACE_HELD_H
#define QUIPU_COUNT_KEYSPACE_HELD_H

#include "keyspace/store/counter.h"
#include "keyspace/write_cost.h"

struct held {
    _Atomic(uint64_t) bytes, bytes_max; /* max 0: no limit */
    _Atomic(uint64_t) job_bytes;        /* that the running jobs will have stored in the end */
    _Atomic(memory_probe *) probe;      /* NULL: the process has no cap */
    struct spinlock lock;               /* for the next three; may be taken inside a shard's */
    uint64_t writing_bytes;             /* working memory of the writes that are being applied */
    struct {
        uint64_t bytes, commit;
    } reserved[2];      /* that of applied ones, until that commit is published; by the parity of the commit */
    uint64_t published; /* the latest commit */
    uint64_t shards[];  /* what each has in the sum; under its lock */
};

/* NULL without memory. */
struct held *held_new(const struct keyspace_options *options);
/* Under the shard's lock. */
void held_weigh(const struct keyspace *k, const struct shard *s);
/* Whether that commit has taken the shard's changes, which hold working copies until then. It takes the lock. */
bool held_is_taken(const struct keyspace *k, struct shard *s, uint64_t commit);
/* keyspace_reserve for a write whose size depends on the data. Inside a section, which has reserved already, it only
 * checks that the memory is there. */
bool held_reserve(struct keyspace *k, uint64_t working_bytes);
/* The working memory of that commit is allocated in full, and about to be freed. */
void held_note_published(struct keyspace *k, uint64_t commit);
/* Whether counters that take so many bytes may begin to exist here. Peers' entries are taken all the same. */
static inline bool held_is_below_limit(const struct keyspace *k, uint64_t bytes)
{
    const uint64_t max = atomic_load_explicit(&k->held->bytes_max, memory_order_relaxed);
    if (max == 0 || atomic_load_explicit(&k->held->bytes, memory_order_relaxed) + bytes < max)
        return keyspace_may_grow(k, bytes);
    thread_was_refused_by_cap = false;
    return false;
}
static inline bool held_has_room(const struct keyspace *k, uint64_t bytes)
{
    return held_is_below_limit(k, bytes) || keyspace_in_section();
}
/* Text may always be replaced by text that is no longer. Call held_weigh after storing it. */
static inline bool held_admits_text(const struct keyspace *k, size_t len, size_t len_before)
{
    return len <= len_before || held_has_room(k, len - len_before);
}
/* Not one more. */
static inline bool held_is_full(const struct keyspace *k)
{
    return !held_has_room(k, 0);
}

#endif
