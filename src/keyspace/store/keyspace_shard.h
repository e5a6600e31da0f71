/* SPDX-License-Identifier: Apache-2.0 */
/* shard: a part of the keyspace under one lock. Private to the keyspace. What a counter costs, with a 14-byte name:
 *
 *   cell            40    64 once a quarter of the shard's are packed (keyspace_slab.h); free ones are used again
 *   slot            6.4   4 bytes each, 0.45 to 0.9 full, see keyspace_table.c; shards grow at different times
 *   chunks          0.1   their list, and what aligns them
 *
 * An increment of a counter that is there, and was changed since the last commit, touches the shard's first line, the
 * slot's line and the cell (16 of 40 bytes are the name; half of the narrow ones lie on two lines). The first change
 * since a commit touches an open record as well. Both also read the shard's third line. Neither asks for memory once
 * the pool of open records has reached its peak. */
#ifndef QUIPU_COUNT_KEYSPACE_SHARD_H
#define QUIPU_COUNT_KEYSPACE_SHARD_H

#include "base/lock.h"
#include "keyspace/keyspace.h"
#include "keyspace/store/keyspace_ends.h"
#include "keyspace/store/keyspace_older.h"
#include "keyspace/store/keyspace_pool.h"
#include "keyspace/store/keyspace_slab.h"

#include <stdatomic.h>

#define LINE_BYTES 64
/* Cells, records or entries handled under one taking of the lock: some microseconds. */
#define SLICE_ITEMS 32u

/* Open addressing. slots and cap are read without the lock by keyspace_prefetch, which follows neither. */
struct table {
    _Atomic(uint32_t *) slots;
    atomic_uint cap;
    uint8_t cell_bits; /* low bits of a slot: the cell's number; the others: a tag out of the hash. 0 is empty */
    bool is_growing;   /* some hashes are still at home in `before` */
};

struct shard {
    /* What increments and commits write: the one line that goes from core to core. Neighbours are fetched in pairs. */
    _Alignas(2 * LINE_BYTES) struct spinlock lock;
    uint32_t dirty;       /* head of the dirty list, an open record */
    uint64_t number;      /* of the commit that will take the dirty list, if there is one */
    size_t dirty_bytes;   /* about so many bytes in a block */
    uint32_t dirty_count; /* cells on the list that are dirty */
    uint32_t taken;       /* the rest of the list that a commit has taken, until it is encoded */
    struct pool_stock opens_free;
    uint64_t existing;   /* counters that exist */
    uint64_t heap_bytes; /* long names and full counters */

    /* What they read, and change only when something grows or moves: each core keeps a copy. */
    _Alignas(2 * LINE_BYTES) struct table table;
    struct slab cells;
    struct pool opens;
    struct table before; /* while the table grows */
    uint32_t moved;      /* slots of `before` whose homes are no longer there */
    uint32_t zeroed;     /* slots of the table that were given their first zero */
    uint32_t cells_free;
};
_Static_assert(offsetof(struct shard, heap_bytes) < LINE_BYTES, "what an increment writes is on one line");
_Static_assert(sizeof(struct shard) == 4 * LINE_BYTES, "two pairs of lines, which it shares with no neighbour");

/* The dirty lists that the current commit has taken. */
struct drained {
    uint32_t *shards;
    uint32_t count, done; /* shards in all, and those that are encoded */
    uint32_t entries;
    size_t bytes; /* estimated size of the entries in a block */
};

struct keyspace {
    struct shard *shards;
    void *memory;                /* shards before alignment */
    struct older *olders;        /* by shard */
    struct ends *ends;           /* by shard */
    struct untidy_cells *untidy; /* by shard */
    uint32_t untidy_shard;       /* where keyspace_tidy goes on */
    atomic_bool has_untidy;      /* some list may not be empty */
    atomic_uint foreseen;        /* a shard will have so many sixteenths of its cells; 0: nobody knows */
    bool has_steps;              /* there may be some behind bases; the replica thread's (keyspace_steps.h) */
    struct held *held;           /* keyspace_held.h */
    struct feed *feed;           /* feed.h */
    struct replicas *replicas;
    uint64_t hash_seed;
    uint32_t count;
    uint32_t shift; /* a shard is the hash's top bits: hash >> 1 >> shift, as one shard would be a shift by 64 */
    atomic_uint own, works; /* works: under way (keyspace_begin_work) */
    atomic_int refused;
    _Atomic(uint64_t) clock_us; /* and CLOCK_HELD */
    _Atomic(int64_t) clock_offset_us;
    _Atomic(uint64_t) clock_later_ms, clock_told_us;
    atomic_bool deadlines_refused;
    uint8_t apart[LINE_BYTES];
    /* These change with every commit, unlike what is above. */
    atomic_bool dirty;        /* some dirty list may not be empty */
    _Atomic(uint64_t) *marks; /* which: a bit for each shard */
    _Atomic(uint64_t) next;   /* the commit that will take a list that begins now; see shard_begin_list */
    _Atomic(uint64_t) given;  /* an own seq that no later commit gives */
    _Atomic(uint64_t) gone;   /* the highest of an own entry that was dropped; changes with a shard's lock held */
    struct drained drained;
};

static inline uint32_t marks_words(uint32_t shards)
{
    return (shards + 63) / 64;
}

static inline struct cell *shard_cell(const struct shard *s, uint32_t number)
{
    return slab_at(&s->cells, number);
}

static inline struct open_record *shard_open_record(const struct shard *s, uint32_t number)
{
    return pool_at(&s->opens, number);
}

static inline struct shard *keyspace_shard(const struct keyspace *k, uint64_t hash)
{
    return &k->shards[hash >> 1 >> k->shift];
}

static inline struct older *keyspace_older(const struct keyspace *k, const struct shard *s)
{
    return &k->olders[s - k->shards];
}

static inline struct ends *keyspace_ends(const struct keyspace *k, const struct shard *s)
{
    return &k->ends[s - k->shards];
}

#define CLOCK_HELD (UINT64_C(1) << 63)

/* Of this moment: taken once under the lock, and handed on. */
static inline struct reader_view keyspace_view(const struct keyspace *k)
{
    return (struct reader_view){ k->replicas, atomic_load_explicit(&k->clock_us, memory_order_relaxed) & ~CLOCK_HELD,
                                 atomic_load_explicit(&k->clock_later_ms, memory_order_relaxed) };
}

/* What a read of the counter shows, and the commit that the reply has to wait for. A free cell does not exist. */
void shard_see(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
               struct seen *ret_seen);
/* Makes a cell without any entry, which is to get one under the same lock. *ret_retired is memory to be freed when the
 * lock was given back, also after an error. ERR_NOMEM: there is no new counter. */
MUST_USE enum err shard_create(const struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name,
                               uint32_t *ret_number, void **ret_retired);
/* After a full counter changed: works out what readers see, and counts it by that. If it may have come under a
 * deadline, ends_reserve was called before. */
void shard_changed(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                   struct weight before);
/* The same for a change that no reader sees. */
void shard_resized(struct shard *s, const struct full *f, struct weight before);

#endif
