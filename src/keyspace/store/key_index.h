/* SPDX-License-Identifier: Apache-2.0 */
/* key_index: the keys of one stripe as clients see them: how many each database has, and which cells make up each
 * collection. The store reports its changes here. Private to the keyspace; call under the stripe's lock.
 *
 *  (1) All stored counters of one key are in one stripe (keyspace_hash).
 *  (2) A collection is in the index, under one number, for as long as it has a stored counter. */
#ifndef QUIPU_KEYSPACE_STORE_KEY_INDEX_H
#define QUIPU_KEYSPACE_STORE_KEY_INDEX_H

#include "keyspace/store/runs.h"
#include "keyspace/store/table.h"

/* The cell of the plain counter with this key, or 0. */
uint32_t key_find_counter(const struct stripe *s, const struct key_ref *key);

uint32_t stripe_find_packed(const struct stripe *s, struct bytes name);

/* As table_find, but it also finds a packed bucket. */
static inline uint32_t stripe_find(const struct stripe *s, uint64_t hash, struct bytes name)
{
    const uint32_t number = table_find(s, hash, name);
    return number > 0 || !stripe_runs(s) ? number : stripe_find_packed(s, name);
}

/* These two return NULL if there is none. */
struct collection *index_find(const struct stripe *s, const struct key_ref *key);
struct collection *index_at(const struct key_index *x, uint32_t number);

/* --- For the store --- */

/* Holds the number of the first collection in the chain of that hash. The index must have a capacity. */
static inline uint32_t *index_bucket(const struct key_index *x, uint64_t hash)
{
    return &x->buckets[table_home(x->cap, hash)];
}

void index_release(struct key_index *x);

static inline size_t index_bytes(const struct key_index *x)
{
    return x->count * (sizeof(struct collection) + sizeof *x->buckets) + x->heap_bytes +
           x->score_indexes_cap * sizeof(struct score_index *) + expiry_index_bytes(&x->timers) +
           x->budgets[NAMES_OF_BUDGETS].bytes + x->budgets[NAMES_OF_REQUESTS].bytes +
           (x->runs ? runs_bytes(x->runs) : 0);
}

/* Before a member or head is created under this cell number. Sets *ret_run only for a bucket. ERR_NOMEM changes
 * nothing. */
MUST_USE enum err index_add_cell(struct stripe *s, uint32_t number, const struct name_parts *name,
                                 uint32_t *ret_collection, uint32_t *ret_run);
/* Before such a cell is freed. It holds nothing, or is a bucket that has been packed. */
void index_remove_cell(struct stripe *s, uint32_t number);

struct counter_transition {
    bool existed, exists;
    uint64_t old_expires_ms, expires_ms; /* as in struct read_result */
};
/* After the existence or the expiry of a plain counter may have changed. Also maintains stripe.existing. */
void index_counter_changed(struct stripe *s, const struct cell *c, struct counter_transition t);
/* Records the events of any cell in the change feed, as events of its key. */
void index_notify(const struct stripe *s, uint32_t number, uint32_t events);

/* NULL, or the invariant that is violated. */
const char *index_check(const struct stripe *s);

#endif
