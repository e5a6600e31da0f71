/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of a cell's own entry that are more than an increment, under the shard's lock. Private to the keyspace. */
#ifndef QUIPU_COUNT_KEYSPACE_OWN_H
#define QUIPU_COUNT_KEYSPACE_OWN_H

#include "keyspace/store/keyspace_shard.h"

/* After ERR_OK the next shard_open cannot fail. */
MUST_USE enum err shard_open_reserve(struct shard *s);
/* Gives a compact cell an open record, before its first pending change. */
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
/* Another replica is this node's own from now on, and nothing of the cell, a full one, is pending. */
void shard_disown(struct shard *s, const struct cell *c);
/* The seq that an own entry begins at. Others may still speak of one that was dropped (tidy.h), and what is pending is
 * later than that. */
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

/* A change of a cell's own entry that is more than an increment: everything between these two. */
struct own_change {
    struct reader_view by;
    struct full *full; /* its own entry, the last one, may be changed by reset.h and window.h */
    uint64_t seq_open;
    bool has_changed; /* the caller's to set: the entry is another */
    struct weight before;
};
/* ERR_NOMEM: there is nothing to end. */
MUST_USE enum err shard_begin_own(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                                  struct own_change *ret_change);
/* Readers see it, and the next commit is to take it; or nothing came of it. */
void shard_end_own(struct keyspace *k, struct shard *s, uint32_t number, const struct own_change *change);

/* What a reset leaves behind. */
struct reset_to {
    bool has_value;
    int64_t value;
    uint64_t at_ms; /* when that ends; 0: never */
};
/* An observed reset of the cell. ERR_NOMEM: nothing has changed. */
MUST_USE enum err shard_reset(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                              const struct reset_to *to);
/* For a new assignment or deadline of the counter. */
struct stamp shard_stamp(const struct keyspace *k, const struct full *f, struct reader_view by, bool is_of_deadline);
/* Lets at most cells_max counters end whose time has come, and returns how many did. */
uint32_t shard_end_due(const struct keyspace *k, struct shard *s, uint32_t cells_max);
/* keyspace_add under the lock, see there; *ret_retired as above. */
MUST_USE enum err shard_add_any(struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name, int64_t delta,
                                struct reader_view by, struct seen *ret_seen, void **ret_retired);
#endif
