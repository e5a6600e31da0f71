/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/key_index.h"

#include "base/alloc.h"
#include "keyspace/store/budget_index.h"

static struct key_ref key_of_parts(const struct stripe *s, const struct name_parts *parts)
{
    return key_in_db(parts->key, keyspace_hash_key(s->keyspace, parts->key), parts->db);
}

uint32_t key_find_counter(const struct stripe *s, const struct key_ref *key)
{
    struct name_buffer room;
    return table_find(s, key->hash, key_stored_name(key, &room));
}

static bool counter_exists(const struct stripe *s, const struct key_ref *key)
{
    const uint32_t number = key_find_counter(s, key);
    return number > 0 && cell_exists(stripe_cell(s, number));
}

/* The table of collections */

static void list_push(uint32_t *list, struct collection *coll)
{
    coll->next = *list;
    *list = coll->number;
}

struct collection *index_find(const struct stripe *s, const struct key_ref *key)
{
    const struct key_index *x = stripe_index(s->keyspace, s);
    if (x->count == 0) return NULL;
    for (uint32_t number = *index_bucket(x, key->hash); number > 0; number = index_slot(x, number)->next) {
        struct collection *coll = index_slot(x, number);
        if (coll->hash == key->hash && coll->db == key->db && bytes_equal(collection_key(coll).name, key->name))
            return coll;
    }
    return NULL;
}

uint32_t stripe_find_packed(const struct stripe *s, struct bytes name)
{
    struct name_parts parts;
    struct bucket bucket;
    if (!name_is_scoped(name) || !name_parse(name, &parts)) return 0;
    if (parts.kind != NAME_BUCKET || !bucket_decode(parts.field, &bucket)) return 0;
    const struct key_ref key = key_of_parts(s, &parts);
    const struct collection *coll = index_find(s, &key);
    return coll ? collection_find_packed(s, coll, bucket) : 0;
}

struct collection *index_at(const struct key_index *x, uint32_t number)
{
    return number > 0 && number <= x->used && index_slot(x, number)->key ? index_slot(x, number) : NULL;
}

/* Every slot is in use. */
static enum err grow_buckets(struct key_index *x)
{
    const uint32_t cap = x->cap + x->cap / 4 + 2;
    x->timers.cells = cap;
    if (cap > CELL_COLLECTIONS_MAX || expiry_index_reserve(&x->timers) != ERR_OK) return ERR_NOMEM;
    uint32_t *buckets = mem_alloc_zero(cap, sizeof *buckets);
    const size_t chunks_bytes = (cap / COLLECTIONS_PER_CHUNK + 1) * sizeof(struct collection *);
    struct collection **chunks = buckets ? mem_resize(x->chunks, chunks_bytes) : NULL;
    if (!chunks) {
        mem_free(buckets);
        return ERR_NOMEM;
    }
    mem_free(x->buckets);
    x->chunks = chunks;
    x->buckets = buckets;
    x->cap = cap;
    for (uint32_t number = 1; number <= x->used; number++) {
        struct collection *coll = index_slot(x, number);
        list_push(index_bucket(x, coll->hash), coll);
    }
    return ERR_OK;
}

/* Returns the number of a slot to fill, or 0 without memory. */
static uint32_t take_slot(struct key_index *x)
{
    const uint32_t reused = x->free;
    if (reused > 0) {
        x->free = index_slot(x, reused)->next;
        return reused;
    }
    if (x->used == x->cap && grow_buckets(x) != ERR_OK) return 0;
    struct collection **chunk = &x->chunks[x->used / COLLECTIONS_PER_CHUNK];
    if (x->used % COLLECTIONS_PER_CHUNK == 0) *chunk = mem_alloc(COLLECTIONS_PER_CHUNK * sizeof **chunk);
    return *chunk ? ++x->used : 0;
}

static void collection_free(struct key_index *x, struct collection *coll)
{
    collection_release(x, coll);
    x->heap_bytes -= coll->key_len + cell_set_bytes(&coll->members);
    cell_set_release(&coll->members);
    mem_free(coll->key);
    *coll = (struct collection){ .number = coll->number };
}

static void index_erase(struct key_index *x, struct collection *coll)
{
    uint32_t *link = index_bucket(x, coll->hash);
    while (*link != coll->number) link = &index_slot(x, *link)->next;
    *link = coll->next;
    collection_free(x, coll);
    list_push(&x->free, coll);
    if (--x->count == 0) index_release(x);
}

/* NULL without memory. */
static struct collection *index_insert(struct stripe *s, const struct key_ref *key)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    uint8_t *name = mem_alloc(key->name.len);
    const uint32_t number = name ? take_slot(x) : 0;
    if (number == 0) {
        mem_free(name);
        return NULL;
    }
    struct collection *coll = index_slot(x, number);
    *coll = (struct collection){ .key = memcpy(name, key->name.ptr, key->name.len),
                                 .key_len = (uint16_t)key->name.len,
                                 .hash = key->hash,
                                 .number = number & CELL_COLLECTIONS_MAX,
                                 .db = (uint8_t)key->db,
                                 .type = KEY_HASH,
                                 .is_shadowed = counter_exists(s, key) };
    list_push(index_bucket(x, coll->hash), coll);
    x->count++;
    x->heap_bytes += coll->key_len;
    if (budget_index_add(s, coll) == ERR_OK) return coll;
    index_erase(x, coll);
    return NULL;
}

static void index_erase_if_unused(struct stripe *s, struct collection *coll)
{
    if (collection_count_stored(s, coll) > 0 || coll->head > 0) return;
    budget_index_remove(s, coll);
    index_erase(stripe_index(s->keyspace, s), coll);
}

void index_release(struct key_index *x)
{
    for (uint32_t number = 1; number <= x->used; number++) collection_free(x, index_slot(x, number));
    for (uint32_t first = 0; first < x->used; first += COLLECTIONS_PER_CHUNK)
        mem_free(x->chunks[first / COLLECTIONS_PER_CHUNK]);
    mem_free(x->chunks);
    mem_free(x->score_indexes);
    runs_free(x->runs);
    mem_free(x->buckets);
    expiry_index_release(&x->timers);
    for (enum budget_names kind = 0; kind < BUDGET_NAME_KINDS; kind++) order_tree_release(&x->budgets[kind]);
    memset(x, 0, offsetof(struct key_index, timers));
}

/* Cells */

enum err index_add_cell(struct stripe *s, uint32_t number, const struct name_parts *name, uint32_t *ret_collection,
                        uint32_t *ret_run)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    const struct key_ref key = key_of_parts(s, name);
    struct collection *coll = index_find(s, &key);
    if (!coll) coll = index_insert(s, &key);
    if (!coll) return ERR_NOMEM;
    const size_t old_bytes = cell_set_bytes(&coll->members);
    struct bucket bucket;
    enum err err = ERR_OK;
    if (name->kind == NAME_HEAD)
        coll->head = number;
    else if (name->kind == NAME_BUCKET && bucket_decode(name->field, &bucket))
        err = runs_add(x, coll->number, bucket, ret_run);
    else
        err = cell_set_add(&coll->members, number);
    if (err != ERR_OK) {
        index_erase_if_unused(s, coll);
        return err;
    }
    x->heap_bytes += cell_set_bytes(&coll->members) - old_bytes;
    *ret_collection = coll->number;
    return ERR_OK;
}

void index_remove_cell(struct stripe *s, uint32_t number)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    const struct cell *c = stripe_cell(s, number);
    struct collection *coll = collection_of(s, c);
    if (number == coll->head) {
        coll->head = 0;
        x->live_heads -= coll->has_live_head;
        coll->has_live_head = false;
    } else if (cell_run(c) > 0) {
        runs_remove(x, cell_address(c, number));
    } else {
        const struct derived_index *index = member_row(c)->index;
        if (index) index->forget(x, coll, number);
        x->heap_bytes -= cell_set_bytes(&coll->members);
        s->members_freed++;
        cell_set_remove(&coll->members, number);
        x->heap_bytes += cell_set_bytes(&coll->members);
    }
    if (coll->head > 0 && collection_count_stored(s, coll) == 0) gc_queue_add(s, coll->head);
    index_erase_if_unused(s, coll);
}

void index_counter_changed(struct stripe *s, const struct cell *c, struct counter_transition t)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    const bool was_volatile = t.existed && t.old_expires_ms > 0, is_volatile = t.exists && t.expires_ms > 0;
    if (t.exists == t.existed && is_volatile == was_volatile) return;
    const struct name_parts parts = name_decode(cell_stored_bytes(c));
    s->existing += (uint64_t)t.exists - t.existed;
    x->keys[parts.db] += (uint32_t)t.exists - t.existed;
    x->volatile_keys[parts.db] += (uint32_t)is_volatile - was_volatile;
    if (t.exists == t.existed || x->count == 0) return;
    const struct key_ref key = key_of_parts(s, &parts);
    struct collection *coll = index_find(s, &key);
    if (coll) collection_shadow(s, coll, t.exists);
}

/* The change feed */

static uint32_t member_events(struct collection *coll, const struct cell *member, uint32_t events)
{
    const struct key_type_row *type = member_row(member);
    uint32_t result = (events & FEED_SET ? type->set_event : 0u) |
                      (events & FEED_INCRBY ? type->add_event | (events & FEED_FRACTION) : 0u);
    if (result && coll->is_new) result |= FEED_NEW;
    if (result) coll->is_new = false;
    if (!(events & FEED_DEL)) return result;
    if (coll->length > 0) return result | type->delete_event;
    if (coll->was_emptied) result |= FEED_DEL;
    coll->was_emptied = false;
    return result;
}

void index_notify(const struct stripe *s, uint32_t number, uint32_t events)
{
    const struct keyspace *k = s->keyspace;
    const struct cell *c = stripe_cell(s, number);
    if (!cell_is_in_collection(c)) {
        const uint32_t hash = (uint32_t)stripe_cell_hash(s, c);
        feed_note(k->feed, &(struct feed_record){ cell_ref_of(k, s, number), hash, events });
        return;
    }
    struct collection *coll = collection_of(s, c);
    const uint32_t ttl_events = coll->length > 0 ? events & (FEED_EXPIRE | FEED_PERSIST) : 0;
    events = (events & FEED_TENTATIVE) | (cell_is_member(c) ? member_events(coll, c, events) : ttl_events);
    const cell_ref ref = cell_ref_of(k, s, CELL_IS_COLLECTION | cell_collection(c));
    if (events != 0 && !coll->is_shadowed)
        feed_note(k->feed, &(struct feed_record){ ref, (uint32_t)coll->hash, events });
}

/* Invariants */

const char *index_check(const struct stripe *s)
{
    const struct key_index *x = stripe_index(s->keyspace, s);
    uint32_t keys[DATABASES] = { 0 };
    uint64_t existing = 0, members = x->runs ? x->runs->packed_count : 0;
    const char *violation = runs_check(s);
    if (violation) return violation;
    for (uint32_t number = 1; number <= s->cells.used; number++) {
        const struct cell *c = stripe_cell(s, number);
        members += cell_is_member(c);
        if (cell_is_in_collection(c) || !cell_exists(c)) continue;
        keys[name_decode(cell_stored_bytes(c)).db]++;
        existing++;
    }
    for (uint32_t number = 1; number <= x->used; number++) {
        const struct collection *coll = index_at(x, number);
        if (!coll) continue;
        const struct key_ref key = collection_key(coll);
        violation = collection_check(s, coll);
        if (violation) return violation;
        if (coll->is_shadowed != counter_exists(s, &key)) return "a collection is wrong about the counter of its name";
        keys[coll->db] += collection_is_counted(coll);
        existing += coll->length;
        members -= collection_count_stored(s, coll);
    }
    if (members != 0) return "a member is in no collection";
    if (existing != s->existing) return "the number of counters is wrong";
    if (memcmp(keys, x->keys, sizeof keys) != 0) return "the size of a database is not the number of its keys";
    return budget_index_check(s);
}
