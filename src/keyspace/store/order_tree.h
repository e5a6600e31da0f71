/* SPDX-License-Identifier: Apache-2.0 */
/* order_tree: an order-statistic B+ tree of (score, id) items, at about 13 bytes each. It stores no names; it asks for
 * them to break ties.
 *
 *  (1) All insertions and removals of one tree use the same order: ORDER_BY_SCORE_AND_NAME or ORDER_BY_ID.
 *  (2) No node is empty. A branch records the first item and the number of items of each child.
 *  (3) It only asks for the names of items that it holds. */
#ifndef QUIPU_KEYSPACE_STORE_ORDER_TREE_H
#define QUIPU_KEYSPACE_STORE_ORDER_TREE_H

#include "base/bytes.h"

#define ORDER_NODE_ITEMS 128u

struct __attribute__((packed, aligned(4))) order_item {
    double score; /* never NaN */
    uint32_t id;
};

/* Zero-initialized is empty. */
struct order_tree {
    struct order_node *root;
    size_t bytes; /* allocated */
    uint32_t count;
    uint32_t height; /* levels of branches */
};

enum order_by { ORDER_BY_SCORE_AND_NAME, ORDER_BY_ID, ORDER_BY_SCORE, ORDER_BY_NAME };

typedef struct bytes order_name_of(const void *context, uint32_t id);

/* A search key. Only the fields that `by` names are compared. */
struct order_key {
    enum order_by by;
    struct order_item item;
    struct bytes name;
    order_name_of *name_of;
    const void *context;
};

void order_tree_release(struct order_tree *t);
/* Adds key->item, which the tree does not hold. After ERR_NOMEM it holds the same items as before. */
MUST_USE enum err order_tree_insert(struct order_tree *t, const struct order_key *key);
/* Removes key->item, which the tree holds. */
void order_tree_remove(struct order_tree *t, const struct order_key *key);

/* The pointers that these two return are valid until the next insertion or removal. */

/* The item that equals the key, or NULL. In a tree that is ordered by id, the caller may change its score. */
struct order_item *order_tree_find(const struct order_tree *t, const struct order_key *key);
/* The item with that rank, which is below t->count. It is the first of *ret_count consecutive ones. */
const struct order_item *order_tree_at(const struct order_tree *t, uint32_t rank, uint32_t *ret_count);

/* How many items are below the key; with or_equal, not above it. */
uint32_t order_tree_rank(const struct order_tree *t, const struct order_key *key, bool or_equal);
void order_tree_copy(const struct order_tree *t, uint32_t rank, uint32_t count, struct order_item *ret_items);

/* NULL, or the invariant that is violated. `order` gives the tree's order and the source of names. */
const char *order_tree_check(const struct order_tree *t, const struct order_key *order);

#endif
