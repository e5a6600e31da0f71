/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/list.h"

#include "base/force.h"
#include "keyspace/feed.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/cell_prefetch.h"

static void listed_set(struct listed *l, cell_ref cell, const struct name_parts *parts,
                       const struct read_result *reading)
{
    l->at = (struct walk){ .stripe = (uint32_t)(cell >> 32), .cell = (uint32_t)cell - 1 };
    l->reading = *reading;
    l->type = KEY_COUNTER;
    l->db = parts->db;
    l->name_len = parts->key.len;
    memcpy(l->name, parts->key.ptr, parts->key.len);
}

static bool list_matches(const struct key_list *list, uint32_t db, struct bytes key)
{
    return db == list->db && key.len >= list->prefix.len &&
           bytes_equal(bytes_of(key.ptr, list->prefix.len), list->prefix);
}

/* These two return false if the number is unused. */
static bool read_collection(struct keyspace *k, struct stripe *s, uint32_t number, struct listed *ret_listed)
{
    const struct collection *coll = index_at(stripe_index(k, s), number & ~CELL_IS_COLLECTION);
    if (!coll) return false;
    const struct key_ref key = collection_key(coll);
    const struct open_key o = key_open(k, &key, keyspace_view(k, s));
    struct read_result reading;
    key_read(&o, &reading);
    if (reading.type == KEY_COUNTER) reading = (struct read_result){ .commit = reading.commit };
    listed_set(ret_listed, cell_ref_of(k, s, number), &(struct name_parts){ .db = key.db, .key = key.name }, &reading);
    ret_listed->type = (enum key_type)coll->type;
    return true;
}

static bool read_counter(const struct keyspace *k, struct stripe *s, uint32_t number, struct listed *ret_listed)
{
    if (number > s->cells.used || cell_is_free(stripe_cell(s, number))) return false;
    const struct name_parts parts = cell_name_parts(s, stripe_cell(s, number));
    if (parts.kind != NAME_COUNTER) return false;
    struct read_result reading;
    stripe_read(k, s, number, keyspace_view(k, s), &reading);
    listed_set(ret_listed, cell_ref_of(k, s, number), &parts, &reading);
    return true;
}

/* Returns the positions that it has used, as keyspace_walk counts them. Unlike that, it does not read the members of
 * collections, which can be nearly all cells. */
static uint32_t list_next_counters(struct keyspace *k, struct walk *walk, uint32_t cells_max, struct key_list *list)
{
    struct stripe *s = &k->stripes[walk->stripe];
    spinlock_take(&s->lock);
    const uint32_t left = s->cells.used > walk->cell ? s->cells.used - walk->cell : 0;
    const uint32_t count = left < cells_max ? left : cells_max, first = walk->cell + 1;
    for (uint32_t i = count; i < left && i < 2 * count; i++) cell_prefetch(stripe_cell(s, first + i));
    for (uint32_t i = 0; i < count && stripe_uses_much_heap(s); i++) {
        if (!cell_is_in_collection(stripe_cell(s, first + i))) cell_prefetch_heap(s, stripe_cell(s, first + i));
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct cell *c = stripe_cell(s, first + i);
        if (cell_is_free(c) || cell_is_in_collection(c)) continue;
        const struct name_parts parts = cell_name_parts(s, c);
        if (list_matches(list, parts.db, parts.key))
            list->count += read_counter(k, s, first + i, &list->keys[list->count]);
    }
    spinlock_give(&s->lock);
    WORK(VISIT, count);
    walk->cell += count;
    if (count == cells_max) return count;
    *walk = (struct walk){ .stripe = walk->stripe + 1 };
    return count + 1;
}

static void list_next_collection(struct keyspace *k, struct walk *walk, struct key_list *list)
{
    struct stripe *s = &k->stripes[walk->stripe];
    spinlock_take(&s->lock);
    const struct key_index *x = stripe_index(k, s);
    if ((walk->cell & ~CELL_IS_COLLECTION) >= x->used) {
        *walk = (struct walk){ walk->stripe + 1, CELL_IS_COLLECTION };
    } else {
        const struct collection *coll = index_at(x, ++walk->cell & ~CELL_IS_COLLECTION);
        if (coll && list_matches(list, coll->db, collection_key(coll).name))
            list->count += read_collection(k, s, walk->cell, &list->keys[list->count]);
    }
    spinlock_give(&s->lock);
}

bool keyspace_list(struct keyspace *k, struct walk *walk, uint32_t cells_max, struct key_list *list)
{
    REQUIRE(cells_max <= LIST_KEYS_MAX);
    list->count = 0;
    if (walk->cell & CELL_IS_COLLECTION) {
        for (; cells_max > 0 && walk->stripe < k->count; cells_max--) list_next_collection(k, walk, list);
    } else {
        while (cells_max > 0 && walk->stripe < k->count) cells_max -= list_next_counters(k, walk, cells_max, list);
        if (walk->stripe >= k->count && keyspace_has_collections(k)) *walk = WALK_FIRST_COLLECTION;
    }
    return walk->stripe < k->count;
}

uint64_t keyspace_walk_position(const struct keyspace *k, struct walk walk)
{
    const uint32_t cell = walk.cell << 1 | walk.cell / CELL_IS_COLLECTION;
    return (uint64_t)cell * k->count + walk.stripe + 1;
}

struct walk keyspace_walk_at(const struct keyspace *k, uint64_t position)
{
    const uint32_t cell = (uint32_t)((position - 1) / k->count);
    return (struct walk){ (uint32_t)((position - 1) % k->count), cell >> 1 | cell % 2 * CELL_IS_COLLECTION };
}

bool keyspace_read_feed_key(struct keyspace *k, const struct feed_record *record, struct listed *ret_listed)
{
    struct stripe *s = cell_ref_stripe(k, record->cell);
    struct listed *l = ret_listed;
    const uint32_t number = (uint32_t)record->cell;
    spinlock_take(&s->lock);
    const bool is_used = number & CELL_IS_COLLECTION ? read_collection(k, s, number, l) : read_counter(k, s, number, l);
    spinlock_give(&s->lock);
    return is_used &&
           (uint32_t)key_hash_in_db(keyspace_hash_key(k, bytes_of(l->name, l->name_len)), l->db) == record->hash;
}
