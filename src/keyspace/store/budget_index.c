/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/budget_index.h"

#include "keyspace/budget_keys.h"

static struct bytes request_name_of(const void *index, uint32_t number)
{
    return collection_key(index_slot(index, number)).name;
}

static struct bytes budget_name_of(const void *index, uint32_t number)
{
    const struct bytes key = request_name_of(index, number);
    return bytes_of(key.ptr, key.len - strlen(part_suffixes[PART_SUMS]));
}

static order_name_of *const name_readers[BUDGET_NAME_KINDS] = { budget_name_of, request_name_of };

/* The shortest name of a budget that could have this request, or requests with this prefix. Empty if there is none. */
static struct bytes first_budget_of(struct bytes request)
{
    const size_t len = request.len > 0 ? 1 + bytes_find(bytes_after(request, 1), REQUEST_INFIX) : 0;
    return bytes_of(request.ptr, len < request.len && len <= BUDGET_NAME_BYTES_MAX ? len : 0);
}

/* The score is the database. That of a request also has a hash of its budget's name, so that a reservation compares its
 * key only with those of the same budget, and avoids the cache misses for all others. */
static struct order_key order_key_of(const struct stripe *s, enum budget_names kind, uint32_t db, struct bytes name)
{
    const uint64_t hash = kind == NAMES_OF_REQUESTS ? keyspace_hash_key(s->keyspace, first_budget_of(name)) : 0;
    return (struct order_key){ ORDER_BY_SCORE_AND_NAME, .item.score = (double)((hash >> 16) * DATABASES + db),
                               .name = name, .name_of = name_readers[kind], .context = stripe_index(s->keyspace, s) };
}

/* False if the collection does not have a name of this kind. It can have both. */
static bool find_order_key(const struct stripe *s, enum budget_names kind, const struct collection *coll,
                           struct order_key *ret_key)
{
    const struct bytes key = collection_key(coll).name;
    const struct bytes budget = kind == NAMES_OF_BUDGETS ? budget_name_of_sums(key) : first_budget_of(key);
    if (budget.len == 0) return false;
    *ret_key = order_key_of(s, kind, coll->db, kind == NAMES_OF_BUDGETS ? budget : key);
    ret_key->item.id = coll->number;
    return true;
}

static void remove_before(struct stripe *s, const struct collection *coll, enum budget_names end)
{
    struct order_key key;
    for (enum budget_names kind = 0; kind < end; kind++) {
        if (find_order_key(s, kind, coll, &key)) order_tree_remove(&stripe_index(s->keyspace, s)->budgets[kind], &key);
    }
}

enum err budget_index_add(struct stripe *s, const struct collection *coll)
{
    struct order_key key;
    for (enum budget_names kind = 0; kind < BUDGET_NAME_KINDS; kind++) {
        if (!find_order_key(s, kind, coll, &key)) continue;
        if (order_tree_insert(&stripe_index(s->keyspace, s)->budgets[kind], &key) == ERR_OK) continue;
        remove_before(s, coll, kind);
        return ERR_NOMEM;
    }
    return ERR_OK;
}

void budget_index_remove(struct stripe *s, const struct collection *coll)
{
    remove_before(s, coll, BUDGET_NAME_KINDS);
}

struct budget_index_scan budget_index_seek(const struct stripe *s, const struct budget_range *range)
{
    REQUIRE(range->kind == NAMES_OF_BUDGETS || first_budget_of(range->prefix).len > 0);
    const struct key_index *x = stripe_index(s->keyspace, s);
    struct order_key key = order_key_of(s, range->kind, range->db, range->prefix);
    const bool has_begun = bytes_compare(range->after, range->prefix) >= 0;
    if (has_begun) key.name = range->after;
    return (struct budget_index_scan){ x, range, key.item.score,
                                       order_tree_rank(&x->budgets[range->kind], &key, has_begun) };
}

struct bytes budget_index_next(struct budget_index_scan *scan)
{
    const struct bytes none = { 0 }, prefix = scan->range->prefix;
    const struct order_tree *tree = &scan->index->budgets[scan->range->kind];
    if (scan->rank == tree->count) return none;
    const struct order_item *item = order_tree_at(tree, scan->rank, &(uint32_t){ 0 });
    if (item->score > scan->score) return none;
    const struct bytes name = name_readers[scan->range->kind](scan->index, item->id);
    if (name.len < prefix.len || !bytes_equal(bytes_of(name.ptr, prefix.len), prefix)) return none;
    scan->rank++;
    return name;
}

/* It reads a name only once the tree is known to hold no free slot. */
static const char *check_tree(const struct stripe *s, enum budget_names kind)
{
    const struct key_index *x = stripe_index(s->keyspace, s);
    const struct order_tree *tree = &x->budgets[kind];
    struct order_key key = order_key_of(s, kind, 0, bytes_of(NULL, 0));
    uint32_t count = 0;
    for (uint32_t number = 1; number <= x->used; number++)
        count += index_slot(x, number)->key && find_order_key(s, kind, index_slot(x, number), &key);
    if (count != tree->count) return "the index of budgets differs from a scan";
    for (uint32_t rank = 0; rank < count; rank++) {
        const struct order_item *item = order_tree_at(tree, rank, &(uint32_t){ 0 });
        const struct collection *coll = item->id > 0 && item->id <= x->used ? index_slot(x, item->id) : NULL;
        if (!coll || !coll->key || !find_order_key(s, kind, coll, &key) || item->score < key.item.score ||
            item->score > key.item.score)
            return "the index of budgets has a foreign key";
    }
    return order_tree_check(tree, &key);
}

const char *budget_index_check(const struct stripe *s)
{
    const char *violation = check_tree(s, NAMES_OF_BUDGETS);
    return violation ? violation : check_tree(s, NAMES_OF_REQUESTS);
}
