/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/order_tree.h"

#include "base/alloc.h"

#include <string.h>

#define HEIGHT_MAX 8u /* only a full root splits, and each level fills 32 times slower than the one below */
#define GROWTH 8u
#define SPARSE_ITEMS (ORDER_NODE_ITEMS / 4)
#define MERGED_ITEMS_MAX (ORDER_NODE_ITEMS - SPARSE_ITEMS)

struct branch {
    struct order_item first;
    uint32_t count;
    struct order_node *child;
};

/* A leaf's entries are items, and those of other nodes are branches. Both begin with an item. */
struct order_node {
    uint16_t count, cap;
    uint16_t entry_bytes;
    _Alignas(struct branch) uint8_t entries[];
};

/* The branches from the root to a leaf. */
struct path {
    struct order_node **links[HEIGHT_MAX + 1]; /* the pointer to each node; the last is the leaf's */
    uint32_t at[HEIGHT_MAX];
};

/* Nodes */

static inline struct order_item *item_at(const struct order_node *n, uint32_t at)
{
    return (struct order_item *)(n->entries + (size_t)at * n->entry_bytes);
}

static inline struct branch *branch_at(const struct order_node *n, uint32_t at)
{
    return (struct branch *)n->entries + at;
}

static bool is_leaf(const struct order_node *n)
{
    return n->entry_bytes == sizeof(struct order_item);
}

static size_t node_bytes(uint32_t cap, size_t entry_bytes)
{
    return sizeof(struct order_node) + cap * entry_bytes;
}

static uint32_t cap_for(uint32_t count)
{
    const uint32_t cap = count + (count < GROWTH ? count / 2 + 1 : GROWTH);
    return cap < ORDER_NODE_ITEMS ? cap : ORDER_NODE_ITEMS;
}

/* Empty, with room for more than `count` entries. NULL without memory. */
static struct order_node *node_new(struct order_tree *t, uint32_t count, size_t entry_bytes)
{
    struct order_node *n = mem_alloc(node_bytes(cap_for(count), entry_bytes));
    if (!n) return NULL;
    *n = (struct order_node){ .cap = (uint16_t)cap_for(count), .entry_bytes = (uint16_t)entry_bytes };
    t->bytes += node_bytes(n->cap, entry_bytes);
    return n;
}

static void node_free(struct order_tree *t, struct order_node *n)
{
    t->bytes -= node_bytes(n->cap, n->entry_bytes);
    mem_free(n);
}

/* Makes the capacity that of node_new. False without memory. */
static bool node_fit(struct order_tree *t, struct order_node **link, uint32_t count)
{
    struct order_node *n = mem_resize(*link, node_bytes(cap_for(count), (*link)->entry_bytes));
    if (!n) return false;
    t->bytes += node_bytes(cap_for(count), n->entry_bytes) - node_bytes(n->cap, n->entry_bytes);
    n->cap = (uint16_t)cap_for(count);
    *link = n;
    return true;
}

static void node_insert(struct order_node *n, uint32_t at, const void *entries, uint32_t count)
{
    REQUIRE(n->count + count <= n->cap);
    memmove(item_at(n, at + count), item_at(n, at), (size_t)(n->count - at) * n->entry_bytes);
    memcpy(item_at(n, at), entries, (size_t)count * n->entry_bytes);
    n->count = (uint16_t)(n->count + count);
}

static void node_erase(struct order_node *n, uint32_t at)
{
    n->count--;
    memmove(item_at(n, at), item_at(n, at + 1), (size_t)(n->count - at) * n->entry_bytes);
}

static uint32_t items_before(const struct order_node *n, uint32_t at)
{
    if (is_leaf(n)) return at;
    uint32_t items = 0;
    for (uint32_t i = 0; i < at; i++) items += branch_at(n, i)->count;
    return items;
}

static struct branch branch_to(struct order_node *n)
{
    return (struct branch){ *item_at(n, 0), items_before(n, n->count), n };
}

/* Searching */

static inline int compare(const struct order_item *item, const struct order_key *key)
{
    if (key->by == ORDER_BY_ID) return (item->id > key->item.id) - (item->id < key->item.id);
    if (key->by != ORDER_BY_NAME && item->score < key->item.score) return -1;
    if (key->by != ORDER_BY_NAME && item->score > key->item.score) return 1;
    return key->by == ORDER_BY_SCORE ? 0 : bytes_compare(key->name_of(key->context, item->id), key->name);
}

/* As order_tree_rank, for the entries of one node. */
static uint32_t node_rank(const struct order_node *n, const struct order_key *key, bool or_equal)
{
    uint32_t low = 0;
    for (uint32_t high = n->count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (compare(item_at(n, middle), key) < (int)or_equal)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static uint32_t child_for(const struct order_node *n, const struct order_key *key, bool or_equal)
{
    const uint32_t rank = node_rank(n, key, or_equal);
    return rank > 0 ? rank - 1 : 0;
}

uint32_t order_tree_rank(const struct order_tree *t, const struct order_key *key, bool or_equal)
{
    uint32_t rank = 0;
    const struct order_node *n = t->root;
    if (!n) return 0;
    while (!is_leaf(n)) {
        const uint32_t at = child_for(n, key, or_equal);
        rank += items_before(n, at);
        n = branch_at(n, at)->child;
    }
    return rank + node_rank(n, key, or_equal);
}

struct order_item *order_tree_find(const struct order_tree *t, const struct order_key *key)
{
    const struct order_node *n = t->root;
    if (!n) return NULL;
    while (!is_leaf(n)) n = branch_at(n, child_for(n, key, true))->child;
    const uint32_t at = node_rank(n, key, false);
    return at < n->count && compare(item_at(n, at), key) == 0 ? item_at(n, at) : NULL;
}

/* The branch that holds *rank, of `items` in all. Makes the rank relative to it. */
static const struct branch *branch_with(const struct order_node *n, uint32_t items, uint32_t *rank)
{
    const struct branch *b = branch_at(n, 0);
    if (*rank < items / 2) {
        for (; *rank >= b->count; b++) *rank -= b->count;
        return b;
    }
    for (b += n->count - 1; (items -= b->count) > *rank;) b--;
    *rank -= items;
    return b;
}

const struct order_item *order_tree_at(const struct order_tree *t, uint32_t rank, uint32_t *ret_count)
{
    REQUIRE(rank < t->count);
    const struct branch root = { .count = t->count, .child = t->root }, *b = &root;
    while (!is_leaf(b->child)) b = branch_with(b->child, b->count, &rank);
    *ret_count = b->count - rank;
    return item_at(b->child, rank);
}

void order_tree_copy(const struct order_tree *t, uint32_t rank, uint32_t count, struct order_item *ret_items)
{
    for (uint32_t done = 0, run; done < count; done += run) {
        const struct order_item *items = order_tree_at(t, rank + done, &run);
        if (run > count - done) run = count - done;
        memcpy(ret_items + done, items, run * sizeof *items);
    }
}

/* Inserting. Full nodes are split on the way down, so that a failed allocation leaves a valid tree. */

static bool grow_root(struct order_tree *t)
{
    REQUIRE(t->height < HEIGHT_MAX);
    struct order_node *root = node_new(t, 1, sizeof(struct branch));
    if (!root) return false;
    const struct branch only = branch_to(t->root);
    node_insert(root, 0, &only, 1);
    t->root = root;
    t->height++;
    return true;
}

static bool make_room(struct order_tree *t, struct order_node **link)
{
    return (*link)->count < (*link)->cap || node_fit(t, link, (*link)->count);
}

static bool split_child(struct order_tree *t, struct order_node **parent, uint32_t at)
{
    if (!make_room(t, parent)) return false;
    struct branch *b = branch_at(*parent, at);
    const uint32_t half = ORDER_NODE_ITEMS / 2;
    struct order_node *high = node_new(t, half, b->child->entry_bytes);
    if (!high) return false;
    node_insert(high, 0, item_at(b->child, half), half);
    b->child->count = (uint16_t)half;
    if (!node_fit(t, &b->child, half)) mem_tolerate_failure();
    const struct branch added = branch_to(high);
    b->count -= added.count;
    node_insert(*parent, at + 1, &added, 1);
    return true;
}

static bool prepare_path(struct order_tree *t, const struct order_key *key, struct path *p)
{
    if (t->root->count == ORDER_NODE_ITEMS && !grow_root(t)) return false;
    p->links[0] = &t->root;
    for (uint32_t level = 0; level < t->height; level++) {
        struct order_node **link = p->links[level];
        uint32_t at = child_for(*link, key, true);
        if (branch_at(*link, at)->child->count == ORDER_NODE_ITEMS) {
            if (!split_child(t, link, at)) return false;
            at += compare(item_at(*link, at + 1), key) < 0;
        }
        p->at[level] = at;
        p->links[level + 1] = &branch_at(*link, at)->child;
    }
    return make_room(t, p->links[t->height]);
}

enum err order_tree_insert(struct order_tree *t, const struct order_key *key)
{
    struct path p;
    if (!t->root) t->root = node_new(t, 1, sizeof(struct order_item));
    if (!t->root || !prepare_path(t, key, &p)) return ERR_NOMEM;
    struct order_node *leaf = *p.links[t->height];
    const uint32_t at = node_rank(leaf, key, false);
    node_insert(leaf, at, &key->item, 1);
    for (uint32_t level = t->height; level-- > 0;) {
        struct branch *b = branch_at(*p.links[level], p.at[level]);
        b->first = *item_at(b->child, 0);
        b->count++;
    }
    t->count++;
    return ERR_OK;
}

/* Removing. Merging and shrinking only save memory, so they are skipped if an allocation fails. */

static bool merge_children(struct order_tree *t, struct order_node *parent, uint32_t at)
{
    struct branch *low = branch_at(parent, at), *high = low + 1;
    const uint32_t count = low->child->count + high->child->count;
    if (count > MERGED_ITEMS_MAX) return false;
    if (!node_fit(t, &low->child, count)) {
        mem_tolerate_failure();
        return false;
    }
    node_insert(low->child, low->child->count, high->child->entries, high->child->count);
    low->count += high->count;
    node_free(t, high->child);
    node_erase(parent, at + 1);
    return true;
}

static void shrink(struct order_tree *t, struct order_node **link)
{
    if ((*link)->cap > (*link)->count + 3 * GROWTH && !node_fit(t, link, (*link)->count)) mem_tolerate_failure();
}

static void child_lost_item(struct order_tree *t, struct order_node *parent, uint32_t at)
{
    struct branch *b = branch_at(parent, at);
    if (--b->count == 0) {
        node_free(t, b->child);
        node_erase(parent, at);
        return;
    }
    b->first = *item_at(b->child, 0);
    shrink(t, &b->child);
    if (b->child->count >= SPARSE_ITEMS || (at > 0 && merge_children(t, parent, at - 1))) return;
    if (at + 1 < parent->count) (void)merge_children(t, parent, at);
}

void order_tree_remove(struct order_tree *t, const struct order_key *key)
{
    struct path p;
    p.links[0] = &t->root;
    for (uint32_t level = 0; level < t->height; level++) {
        p.at[level] = child_for(*p.links[level], key, true);
        p.links[level + 1] = &branch_at(*p.links[level], p.at[level])->child;
    }
    struct order_node *leaf = *p.links[t->height];
    const struct order_item *items = item_at(leaf, 0);
    uint32_t at = 0; /* a scan is cheaper than the cache misses for the names of equal scores */
    while (at < leaf->count && items[at].id != key->item.id) at++;
    REQUIRE(at < leaf->count);
    node_erase(leaf, at);
    for (uint32_t level = t->height; level-- > 0;) child_lost_item(t, *p.links[level], p.at[level]);
    if (--t->count == 0) {
        order_tree_release(t);
        return;
    }
    for (; t->height > 0 && t->root->count == 1; t->height--) {
        struct order_node *old = t->root;
        t->root = branch_at(old, 0)->child;
        node_free(t, old);
    }
    shrink(t, &t->root);
}

/* Visiting all nodes */

typedef void node_visitor(void *context, struct order_node *n);

/* Children come before their parent, so the visitor may free them. */
static void visit_nodes(const struct order_tree *t, node_visitor *visit, void *context)
{
    struct order_node *nodes[HEIGHT_MAX + 1] = { t->root };
    uint32_t next[HEIGHT_MAX + 1] = { 0 };
    for (uint32_t depth = t->root ? 1 : 0; depth > 0;) {
        struct order_node *n = nodes[depth - 1];
        if (is_leaf(n) || next[depth - 1] == n->count) {
            visit(context, n);
            depth--;
        } else {
            nodes[depth] = branch_at(n, next[depth - 1]++)->child;
            next[depth++] = 0;
        }
    }
}

static void free_visited(void *tree, struct order_node *n)
{
    node_free(tree, n);
}

void order_tree_release(struct order_tree *t)
{
    visit_nodes(t, free_visited, t);
    REQUIRE(t->bytes == 0);
    *t = (struct order_tree){ 0 };
}

struct census {
    size_t bytes, items;
    bool is_malformed;
};

static void count_visited(void *context, struct order_node *n)
{
    struct census *c = context;
    c->bytes += node_bytes(n->cap, n->entry_bytes);
    c->items += is_leaf(n) ? n->count : 0;
    c->is_malformed |= n->count == 0 || n->count > n->cap;
    for (uint32_t i = 0; !is_leaf(n) && !c->is_malformed && i < n->count; i++) {
        const struct branch *b = branch_at(n, i), expected = branch_to(b->child);
        c->is_malformed |= b->count != expected.count || b->first.id != expected.first.id;
    }
}

const char *order_tree_check(const struct order_tree *t, const struct order_key *order)
{
    struct census c = { 0 };
    visit_nodes(t, count_visited, &c);
    if (c.is_malformed || c.items != t->count || c.bytes != t->bytes) return "an order tree is malformed";
    struct order_key key = *order;
    for (uint32_t rank = 0, run; rank < t->count; rank++) {
        key.item = *order_tree_at(t, rank, &run);
        if (key.by != ORDER_BY_ID) key.name = key.name_of(key.context, key.item.id);
        if (rank + 1 < t->count && compare(order_tree_at(t, rank + 1, &run), &key) <= 0)
            return "an order tree is out of order";
    }
    return NULL;
}
