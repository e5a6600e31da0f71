/* SPDX-License-Identifier: Apache-2.0 */
/* stripe: a part of the keyspace under one lock. Private to the keyspace. The bytes per counter, with a 14-byte name:
 *
 *   cell            48    free ones are reused
 *   slot            6.4   4 bytes each, at a load factor of 0.45 to 0.9 (table.c); stripes grow at different times
 *
 * An increment of a dirty counter touches the stripe's first cache line, the slot's line and the cell (which includes
 * 16 bytes of name; half of the cells span two lines). The first change after a commit also touches a pending-write
 * record. Both read the stripe's third line. Neither allocates once the pool of records has reached its peak size. */
#ifndef QUIPU_KEYSPACE_STORE_STRIPE_H
#define QUIPU_KEYSPACE_STORE_STRIPE_H

#include "base/lock.h"
#include "keyspace/feed.h"
#include "keyspace/keyspace.h"
#include "keyspace/section.h"
#include "keyspace/store/before_image.h"
#include "keyspace/store/expiry_index.h"
#include "keyspace/store/gc_queue.h"
#include "keyspace/store/pending_pool.h"
#include "keyspace/store/proposal_state.h"
#include "keyspace/store/slab.h"
#include "keyspace/store/unsynced_keys.h"

#include <stdatomic.h>

#define LINE_BYTES 64
/* Cells, records or entries handled at a time, which takes a few microseconds. */
#define SLICE_ITEMS 32u

/* Open addressing. keyspace_prefetch reads slots and cap without the lock, but dereferences nothing. */
struct table {
    _Atomic(uint32_t *) slots;
    atomic_uint cap;
    uint8_t cell_bits; /* the low bits of a slot are the cell's number, and the rest a tag from the hash; 0 is empty */
    bool is_growing;   /* some hashes are still in `old_table` */
};

struct stripe {
    /* Written by increments and commits: the only cache line that moves between cores. CPUs fetch lines in pairs. */
    _Alignas(2 * LINE_BYTES) struct spinlock lock;
    uint32_t dirty;       /* the first pending-write record of the dirty list */
    uint64_t number;      /* of the commit that will take the dirty list, if there is one */
    size_t dirty_bytes;   /* estimated size of its entries in a block */
    uint32_t dirty_count; /* cells on the list that are dirty */
    uint32_t taken;       /* the rest of the list that a commit has taken, until it is encoded */
    struct pending_pool_stock pending_stock;
    uint64_t existing;              /* counters that exist */
    uint64_t heap_bytes;            /* long names, serialized and expanded counters, and saved versions */
    struct spinlock key_lock;       /* section.h */
    _Atomic(uint64_t) frozen_clock; /* microseconds with CLOCK_FROZEN; 0: the clock runs */

    /* Read by increments and commits, but written only when something grows or moves, so each core can cache it. */
    _Alignas(2 * LINE_BYTES) struct table table;
    struct slab cells;
    struct pending_pool pending_pool;
    struct table old_table;             /* while the table grows */
    uint32_t moved;                     /* the slots of `old_table` below this have been migrated */
    uint32_t zeroed;                    /* the slots of `table` below this are initialized */
    uint32_t cells_free, members_freed; /* the second wraps; while it is unchanged, no member gets another cell */
    struct arena arena;
    const struct keyspace *keyspace;
};
_Static_assert(offsetof(struct stripe, heap_bytes) < LINE_BYTES, "what an increment writes is on one line");
_Static_assert(sizeof(struct stripe) == 4 * LINE_BYTES, "two pairs of lines, which it shares with no neighbour");

/* The stripes that the current commit visits. */
struct drained {
    uint32_t *stripes;
    uint32_t count, done; /* stripes in all, and those that are encoded */
    uint32_t entries;     /* of the lists that it has taken */
};

struct keyspace {
    struct stripe *stripes;
    void *memory;                        /* stripes before alignment */
    struct before_images *before_images; /* by stripe */
    struct expiry_index *expiry_indexes; /* by stripe */
    struct key_index *indexes;           /* by stripe */
    struct gc_queue *gc_queues;          /* by stripe */
    uint32_t gc_stripe;                  /* where keyspace_collect continues */
    atomic_bool has_garbage;             /* some GC queue may not be empty */
    atomic_uint growth_hint;    /* a stripe's expected final size, in sixteenths of its current one; 0: unknown */
    bool has_provenance;        /* some baseline may have provenance; only for the node loop */
    bool keeps_provenance;      /* the same, since the latest provenance_pass began */
    bool has_ignored_baselines; /* see keyspace_ignores_baselines; only for the node loop */
    uint64_t finalizing;        /* see keyspace_expect_finalization; likewise */
    bool has_recovered;         /* only for the node loop */
    uint64_t recovered_ms;      /* see keyspace_recovered_ms; likewise */
    struct memory_usage *usage; /* memory_usage.h */
    struct feed *feed;          /* feed.h */
    struct receipts *receipts;  /* receipts/receipts.h */
    struct replicas *replicas;
    uint64_t hash_seed;
    uint32_t count;
    uint32_t shift; /* a stripe is the hash's top bits: hash >> 1 >> shift, as one stripe would be a shift by 64 */
    atomic_uint own, work_count; /* work_count: see keyspace_begin_work */
    atomic_int refused;
    _Atomic(uint64_t) clock_us, strict_region, strict_electorate;
    _Atomic(int64_t) clock_lead_us, wall_margin_us, wall_ahead_s;
    atomic_bool ttls_refused;
    atomic_bool has_collections, has_had_meters, is_catching_up, supports_format_8, uses_format_8;
    struct unsynced_keys unsynced; /* changes only under `exact` and `strict` */
    uint8_t padding[LINE_BYTES];
    /* These change with every commit, unlike the members above. */
    atomic_bool dirty;               /* some dirty list may not be empty */
    _Atomic(uint64_t) *marks;        /* a bit for each stripe that has one */
    _Atomic(uint64_t) next;          /* the commit that will take a list that begins now; see stripe_begin_list */
    _Atomic(uint64_t) published_seq; /* later commits assign only higher seqs */
    _Atomic(uint64_t) dropped_seq; /* the highest seq of an own entry that GC dropped; written under a stripe's lock */
    struct drained drained;
    struct proposal_state proposal;
    uint8_t more_padding[LINE_BYTES];
    struct gate merge_gate, commit_gate; /* change with every atomic section */
};

static inline uint32_t marks_words(uint32_t stripes)
{
    return (stripes + 63) / 64;
}

static inline struct cell *stripe_cell(const struct stripe *s, uint32_t number)
{
    return slab_at(&s->cells, number);
}

static inline struct pending_record *stripe_pending_record(const struct stripe *s, uint32_t number)
{
    return pending_pool_at(&s->pending_pool, number);
}

static inline struct stripe *keyspace_stripe(const struct keyspace *k, uint64_t hash)
{
    return &k->stripes[hash >> 1 >> k->shift];
}

static inline struct before_images *keyspace_before_images(const struct keyspace *k, const struct stripe *s)
{
    return &k->before_images[s - k->stripes];
}

static inline struct expiry_index *keyspace_expiry_index(const struct keyspace *k, const struct stripe *s)
{
    return &k->expiry_indexes[s - k->stripes];
}

#define CLOCK_FROZEN (UINT64_C(1) << 63)

/* The current time. An operation takes it once under the lock, and passes it on. */
static inline struct reader_view keyspace_view(const struct keyspace *k, const struct stripe *s)
{
    const uint64_t frozen = atomic_load_explicit(&s->frozen_clock, memory_order_relaxed);
    return (struct reader_view){ k->replicas, frozen ? frozen & ~CLOCK_FROZEN
                                                     : atomic_load_explicit(&k->clock_us, memory_order_relaxed) };
}

/* Reads the counter, with the commit that the reply has to wait for. A free cell does not exist. */
void stripe_read(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                 struct read_result *ret_reading);
/* Creates a cell without an entry; the caller adds one before unlocking. Free *ret_retired after unlocking, also after
 * an error. ERR_NOMEM creates no counter. */
MUST_USE enum err stripe_create(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                                uint32_t *ret_number, void **ret_retired);
/* After an expanded counter has changed: evaluates it, and updates the indexes and totals. If a TTL may now apply to
 * it, call expiry_index_reserve first. */
void stripe_changed(struct stripe *s, uint32_t number, struct reader_view by, struct counter_summary before);
/* The same for a change that readers cannot see. */
void stripe_resized(struct stripe *s, struct expanded *copy);

/* Evaluates a counter whose cached times no longer hold. Returns false, without a change, if there is no memory. */
bool stripe_reevaluate(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by);

/* After ERR_OK the next stripe_begin_pending cannot fail. */
MUST_USE enum err stripe_reserve_pending(struct stripe *s);
/* Gives a cell a pending-write record, before its first pending change. */
void stripe_begin_pending(struct stripe *s, uint32_t number, struct cell *c);
/* Releases the pending-write record, if there is one and all changes are durable. */
void stripe_end_pending(struct stripe *s, struct cell *c);
/* Lists a changed cell, which has a pending-write record, for the next commit. */
void stripe_mark_dirty(struct keyspace *k, struct stripe *s, struct cell *c);
/* Makes the next commit visit the stripe. */
void stripe_report_dirty(struct keyspace *k, const struct stripe *s);

/* The number that the next new counter gets. */
static inline uint32_t stripe_next_cell(const struct stripe *s)
{
    return s->cells_free > 0 ? s->cells_free : s->cells.used + 1;
}

/* As stripe_create, but the cell is expanded, and so may stay without an entry. The counter does not exist yet. */
MUST_USE enum err stripe_create_empty(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                                      uint32_t *ret_number, void **ret_retired);
/* `seq`, or for a new own entry the last published seq. Peers may still hold baselines for an earlier entry that GC
 * dropped (gc/rules.h), and pending changes must be newer than those. */
static inline uint64_t keyspace_seq_before(const struct keyspace *k, uint64_t seq)
{
    return seq > 0 ? seq : atomic_load_explicit(&k->published_seq, memory_order_relaxed);
}

/* Whether the commit is a proposal that may still be aborted. */
static inline bool commit_is_proposed(const struct keyspace *k, uint64_t commit)
{
    return commit > 0 && commit == atomic_load_explicit(&k->proposal.commit, memory_order_relaxed);
}

/* The highest seq of an own entry that GC has dropped, or 0. */
static inline uint64_t keyspace_dropped_seq(const struct keyspace *k)
{
    return atomic_load_explicit(&k->dropped_seq, memory_order_relaxed);
}

static inline uint64_t stripe_pending_seq(const struct keyspace *k, const struct cell *c, const struct entry *own)
{
    return keyspace_seq_before(k, own->seq) + !(c->kind & CELL_DIRTY);
}

/* Expires counters, and calls stripe_compact_arena. Returns how many it has visited; below cells_max, none is due. */
uint32_t stripe_expire(const struct keyspace *k, struct stripe *s, uint32_t cells_max);

/* A cell_ref is the stripe index and the cell number or the address (runs.h), 32 bits each. */
static inline cell_ref cell_ref_of(const struct keyspace *k, const struct stripe *s, uint32_t number)
{
    return (uint64_t)(s - k->stripes) << 32 | number;
}

static inline struct stripe *cell_ref_stripe(const struct keyspace *k, cell_ref ref)
{
    REQUIRE(ref >> 32 < k->count);
    return &k->stripes[ref >> 32];
}

static inline struct cell *cell_ref_cell(const struct stripe *s, cell_ref ref)
{
    REQUIRE((uint32_t)ref > 0 && (uint32_t)ref <= s->cells.used);
    return stripe_cell(s, (uint32_t)ref);
}

/* ERR_OK, or the reason why a client's write is refused. */
MUST_USE static inline enum err keyspace_may_write(const struct keyspace *k)
{
    const enum err refused = keyspace_writes_refused(k);
    return refused != ERR_OK && keyspace_in_section() ? ERR_OK : refused;
}

static inline struct gc_queue *stripe_gc_queue(const struct keyspace *k, const struct stripe *s)
{
    return &k->gc_queues[s - k->stripes];
}

#endif
