/* SPDX-License-Identifier: Apache-2.0 */
/* member_table: distinct names with scores, outside any stripe. It finds names by linear hashing, which adds one bucket
 * with each member, and so never pauses to rehash them all. Private to this folder. */
#ifndef QUIPU_KEYSPACE_ALGEBRA_MEMBER_TABLE_H
#define QUIPU_KEYSPACE_ALGEBRA_MEMBER_TABLE_H

#include "keyspace/sorted_set/sorted_set.h"
#include "keyspace/store/order_tree.h"

/* It starts as zeroes, but for `k`. */
struct member_table {
    const struct keyspace *k; /* for its seeded hash function */
    struct buffer rows, names;
    uint32_t count;
    struct order_tree by_score; /* the rows that member_table_sort has reached */
};

void member_table_release(struct member_table *t);

static inline uint32_t member_table_count(const struct member_table *t)
{
    return t->count;
}

bool member_table_has(const struct member_table *t, struct bytes name);
/* Adds the member unless the table has its name. The score is not NaN. *ret_existing is NULL for a new member, or else
 * the score in the table, which the caller may change until the next addition. */
MUST_USE enum err member_table_add(struct member_table *t, struct bytes name, double score, double **ret_existing);
/* Sorts up to members_max more by score and name. ERR_PARTIAL: call again. */
MUST_USE enum err member_table_sort(struct member_table *t, uint32_t members_max);
/* In the sorted order, or else in that of addition. The name is valid until the next addition. */
struct member_value member_table_at(const struct member_table *t, uint32_t index);

#endif
