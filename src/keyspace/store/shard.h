/* SPDX-License-Identifier: Apache-2.0 */
/* shard: a part of the keyspace under one lock. Private to the keyspace. What a counter costs, with a 14-byte name:
 *
 *   cell            48    free ones are used again
 *   slot            6.4   4 bytes each, 0.45 to 0.9 full, see table.c; shards grow at different times
 *
 * An increment of a counter that is there, and was changed since the last commit, touches the shard's first line, the
 * slot's line and the cell (16 of 48 bytes are the name; half of the cells lie on two lines). The first change
 * since a commit touches an open record as well. Both also read the shard's third line. Neither asks for memory once
 * the pool of open records has reached its peak. */
#ifndef QUIPU_COUNT_KEYSPACE_SHARD_H
#define QUIPU_COUNT_KEYSPACE_SHARD_H

#include "base/lock.h"
#include "keyspace/feed.h"
#include "keyspace/keyspace.h"
#include "keyspace/section.h"
#include "keyspace/store/before_image.h"
#include "keyspace/store/expiry_index.h"
#include "keyspace/store/gc_queue.h"
#include "keyspace/store/pending_pool.h"
#include "keyspace/store/slab.h"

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
    uint64_t existing;              /* counters that exist */
    uint64_t heap_bytes;            /* long names, serialized and expanded counters */
    struct spinlock key_lock;       /* section.h */
    _Atomic(uint64_t) frozen_clock; /* microseconds with CLOCK_FROZEN; 0: the clock runs */

    /* What they read, and change only when something grows or moves: each core keeps a copy. */
    _Alignas(2 * LINE_BYTES) struct table table;
    struct slab cells;
    struct pool opens;
    struct table before; /* while the table grows */
    uint32_t moved;      /* slots of `before` whose homes are no longer there */
    uint32_t zeroed;     /* slots of the table that were given their first zero */
    uint32_t cells_free;
    struct arena arena;
    const struct keyspace *keyspace;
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
    void *memory;               /* shards before alignment */
    struct older *olders;       /* by shard */
    struct ends *ends;          /* by shard */
    struct key_index *indexes;  /* by shard */
    struct gc_queue *gc_queues; /* by shard */
    uint32_t gc_shard;          /* where keyspace_collect goes on */
    atomic_bool has_garbage;    /* some list may not be empty */
    atomic_uint foreseen;       /* a shard will have so many sixteenths of its cells; 0: nobody knows */
    bool has_steps;             /* there may be some behind bases; the replica thread's (provenance.h) */
    bool has_doubts;            /* see keyspace_ignores_baselines; the replica thread's too */
    bool has_recovered;         /* the replica thread's too */
    struct held *held;          /* memory_usage.h */
    struct feed *feed;          /* feed.h */
    struct receipts *receipts;  /* receipts/receipts.h */
    struct replicas *replicas;
    uint64_t hash_seed;
    uint32_t count;
    uint32_t shift; /* a shard is the hash's top bits: hash >> 1 >> shift, as one shard would be a shift by 64 */
    atomic_uint own, works; /* works: under way (keyspace_begin_work) */
    atomic_int refused;
    _Atomic(uint64_t) clock_us;
    _Atomic(int64_t) clock_offset_us;
    _Atomic(uint64_t) clock_told_us;
    atomic_bool deadlines_refused;
    atomic_bool has_collections, is_catching_up;
    uint8_t apart[LINE_BYTES];
    /* These change with every commit, unlike what is above. */
    atomic_bool dirty;        /* some dirty list may not be empty */
    _Atomic(uint64_t) *marks; /* which: a bit for each shard */
    _Atomic(uint64_t) next;   /* the commit that will take a list that begins now; see shard_begin_list */
    _Atomic(uint64_t) given;  /* an own seq that no later commit gives */
    _Atomic(uint64_t) gone;   /* the highest of an own entry that was dropped; changes with a shard's lock held */
    struct drained drained;
    uint8_t apart_too[LINE_BYTES];
    struct merge_gate merge_gate; /* changes with every atomic section */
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

#define CLOCK_FROZEN (UINT64_C(1) << 63)

/* Of this moment: taken once under the lock, and handed on. */
static inline struct reader_view keyspace_view(const struct keyspace *k, const struct shard *s)
{
    const uint64_t frozen = atomic_load_explicit(&s->frozen_clock, memory_order_relaxed);
    return (struct reader_view){ k->replicas, frozen ? frozen & ~CLOCK_FROZEN
                                                     : atomic_load_explicit(&k->clock_us, memory_order_relaxed) };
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

/* Evaluates a counter again whose times are not fresh. False: there is no memory for that, and nothing has changed. */
bool shard_pass(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by);

/* After ERR_OK the next shard_open cannot fail. */
MUST_USE enum err shard_open_reserve(struct shard *s);
/* Gives a cell an open record, before its first pending change. */
void shard_open(struct shard *s, uint32_t number, struct cell *c);
/* Takes the open record back, if there is one and everything of the cell is durable. */
void shard_settle(struct shard *s, struct cell *c);
/* The cell, which has an open record, was changed: the next commit is to take it. */
void shard_mark_dirty(struct keyspace *k, struct shard *s, struct cell *c);
/* The next commit has to look at the shard. */
void shard_report_dirty(struct keyspace *k, const struct shard *s);

/* The number that the next new counter gets. */
static inline uint32_t shard_next_cell(const struct shard *s)
{
    return s->cells_free > 0 ? s->cells_free : s->cells.used + 1;
}

/* As shard_create, but a full cell, which needs no entry: a counter that does not exist so far. */
MUST_USE enum err shard_create_empty(const struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name,
                                     uint32_t *ret_number, void **ret_retired);
/* Makes the cell a full one whose own entry may be changed, by reset.h with shard_seq_open. Then comes
 * shard_mark_dirty, or shard_settle if nothing came of it. */
MUST_USE enum err shard_open_full(const struct keyspace *k, struct shard *s, uint32_t number, struct cell *c,
                                  uint32_t own);
/* The seq that an own entry begins at. Others may still speak of one that was dropped (gc/rules.h), and what is pending
 * is later than that. */
static inline uint64_t keyspace_seq_before(const struct keyspace *k, uint64_t seq)
{
    return seq > 0 ? seq : atomic_load_explicit(&k->given, memory_order_relaxed);
}

/* Of the own entries that were dropped, the highest seq; 0: none was. */
static inline uint64_t keyspace_gone(const struct keyspace *k)
{
    return atomic_load_explicit(&k->gone, memory_order_relaxed);
}

static inline uint64_t shard_seq_open(const struct keyspace *k, const struct cell *c, const struct entry *own)
{
    return keyspace_seq_before(k, own->seq) + !(c->kind & CELL_DIRTY);
}

/* Expires counters, and calls shard_arrange. Returns the work done, in counters; below cells_max, none is due. */
uint32_t shard_end_due(const struct keyspace *k, struct shard *s, uint32_t cells_max);

/* A cell_ref is the shard index and the cell number, 32 bits each. */
static inline cell_ref cell_ref_of(const struct keyspace *k, const struct shard *s, uint32_t number)
{
    return (uint64_t)(s - k->shards) << 32 | number;
}

static inline struct shard *cell_ref_shard(const struct keyspace *k, cell_ref ref)
{
    REQUIRE(ref >> 32 < k->count);
    return &k->shards[ref >> 32];
}

static inline struct cell *cell_ref_cell(const struct shard *s, cell_ref ref)
{
    REQUIRE((uint32_t)ref > 0 && (uint32_t)ref <= s->cells.used);
    return shard_cell(s, (uint32_t)ref);
}

/* Whether a client's write is taken. */
MUST_USE static inline enum err keyspace_may_write(const struct keyspace *k)
{
    const enum err refused = keyspace_writes_refused(k);
    return refused != ERR_OK && keyspace_in_section() ? ERR_OK : refused;
}

static inline struct gc_queue *shard_gc_queue(const struct keyspace *k, const struct shard *s)
{
    return &k->gc_queues[s - k->shards];
}

#endif
