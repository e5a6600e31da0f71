/* SPDX-License-Identifier: Apache-2.0 */
/* member_table: distinct names with scores, outside any stripe. It is indexed by trees, which unlike a hash table never
 * pause to grow. Private to this folder. */
#ifndef QUIPU_KEYSPACE_ALGEBRA_MEMBER_TABLE_H
#define QUIPU_KEYSPACE_ALGEBRA_MEMBER_TABLE_H

#include "keyspace/sorted_set/sorted_set.h"
#include "keyspace/store/order_tree.h"

/* It starts as zeroes, but for `k`. */
struct member_table {
    const struct keyspace *k; /* for its seeded hash function */
    struct buffer rows, names;
    struct order_tree by_name;  /* with a hash code in place of the score */
    struct order_tree by_score; /* the rows that member_table_sort has reached */
};

void member_table_release(struct member_table *t);

static inline uint32_t member_table_count(const struct member_table *t)
{
    return t->by_name.count;
}

/* The member's score, or NULL. The caller may change it until the next addition, unless sorting has begun. */
double *member_table_find(const struct member_table *t, struct bytes name);
/* The name is not in the table, and the score is not NaN. */
MUST_USE enum err member_table_add(struct member_table *t, struct bytes name, double score);
/* Sorts up to members_max more by score and name. ERR_PARTIAL: call again. */
MUST_USE enum err member_table_sort(struct member_table *t, uint32_t members_max);
/* In the sorted order, or else in that of addition. The name is valid until the next addition. */
struct member_value member_table_at(const struct member_table *t, uint32_t index);

#endif
