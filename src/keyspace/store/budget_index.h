/* SPDX-License-Identifier: Apache-2.0 */
/* budget_index: a stripe's collections that are named NAME:sums or NAME:request:ID, in the order of their names. It is
 * kept only in memory. Private to the keyspace; call under the stripe's lock.
 *
 *  (1) It has a collection for exactly as long as key_index.h does, whatever its type or contents. So it does not
 *      matter how a key arrives or leaves, and a reader has to check that the key exists.
 *  (2) The names of one database that have a common prefix are adjacent. For requests, that holds if the prefix
 *      includes a budget's name and REQUEST_INFIX. */
#ifndef QUIPU_KEYSPACE_STORE_BUDGET_INDEX_H
#define QUIPU_KEYSPACE_STORE_BUDGET_INDEX_H

#include "keyspace/budget_range.h"
#include "keyspace/store/collection.h"

/* ERR_NOMEM changes nothing. */
MUST_USE enum err budget_index_add(struct stripe *s, const struct collection *coll);
void budget_index_remove(struct stripe *s, const struct collection *coll);

/* Valid until the lock is released. */
struct budget_index_scan {
    const struct key_index *index;
    const struct budget_range *range;
    double score;
    uint32_t rank;
};
struct budget_index_scan budget_index_seek(const struct stripe *s, const struct budget_range *range);
/* The next name of the range, as a view of the key; empty after the last. */
struct bytes budget_index_next(struct budget_index_scan *scan);

/* NULL, or the invariant that is violated. It compares the index with a scan of the stripe's collections. */
const char *budget_index_check(const struct stripe *s);

#endif
