/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hash/key_index.h"

#include "base/alloc.h"
#include "keyspace/store/keyspace_table.h"

#define CELL_SET_BYTES_MIN 20u
#define CELL_SET_BYTES_EACH 5u

struct bytes hash_any_name(const struct shard *s, const struct hash *h)
{
    return cell_name(shard_cell(s, h->ttl_cell > 0 ? h->ttl_cell : cell_set_next(&h->fields, 0)));
}

static struct key_ref key_of_parts(const struct keyspace *k, const struct name_parts *parts)
{
    return key_in_db(parts->key, keyspace_hash_key(k, parts->key), parts->db);
}

struct key_ref key_of_name(const struct keyspace *k, struct bytes stored)
{
    const struct name_parts parts = name_decode(stored);
    return key_of_parts(k, &parts);
}

uint32_t key_find_counter(const struct shard *s, const struct key_ref *key)
{
    struct name_buffer room;
    return table_find(s, key->hash, key_stored_name(key, &room));
}

/* The table of hashes */

static uint32_t hash_number(const struct key_index *x, const struct hash *h)
{
    return (uint32_t)(h - x->hashes) + 1;
}

static uint32_t *bucket_of(const struct key_index *x, uint32_t key_hash)
{
    return &x->buckets[table_home(x->cap, key_hash)];
}

static void list_push(const struct key_index *x, uint32_t *list, struct hash *h)
{
    h->next = *list;
    *list = hash_number(x, h);
}

struct hash *index_find(const struct keyspace *k, const struct shard *s, const struct key_ref *key)
{
    const struct key_index *x = shard_index(k, s);
    if (x->count == 0) return NULL;
    for (uint32_t number = *bucket_of(x, (uint32_t)key->hash); number > 0; number = x->hashes[number - 1].next) {
        struct hash *h = &x->hashes[number - 1];
        if (h->key_hash != (uint32_t)key->hash) continue;
        const struct name_parts parts = name_decode(hash_any_name(s, h));
        if (parts.db == key->db && bytes_equal(parts.key, key->name)) return h;
    }
    return NULL;
}

static struct hash *index_find_parts(const struct keyspace *k, const struct shard *s, const struct name_parts *parts)
{
    if (shard_index(k, s)->count == 0) return NULL;
    const struct key_ref key = key_of_parts(k, parts);
    return index_find(k, s, &key);
}

struct hash *index_at(const struct key_index *x, uint32_t number)
{
    return number > 0 && number <= x->used && !hash_is_free(&x->hashes[number - 1]) ? &x->hashes[number - 1] : NULL;
}

static enum err index_reserve(struct key_index *x)
{
    if (x->free > 0 || x->used < x->cap) return ERR_OK;
    const uint32_t cap = x->cap + x->cap / 4 + 2;
    uint32_t *buckets = mem_alloc_zero(cap, sizeof *buckets);
    struct hash *hashes = buckets ? mem_resize(x->hashes, cap * sizeof *hashes) : NULL;
    if (!hashes) {
        mem_free(buckets);
        return ERR_NOMEM;
    }
    mem_free(x->buckets);
    x->hashes = hashes;
    x->buckets = buckets;
    x->cap = cap;
    for (uint32_t i = 0; i < x->used; i++)
        if (!hash_is_free(&hashes[i])) list_push(x, bucket_of(x, hashes[i].key_hash), &hashes[i]);
    return ERR_OK;
}

static void index_insert(struct key_index *x, const struct hash *hash)
{
    struct hash *h = &x->hashes[x->free > 0 ? x->free - 1 : x->used++];
    if (x->free > 0) x->free = h->next;
    *h = *hash;
    list_push(x, bucket_of(x, h->key_hash), h);
    x->count++;
    x->shadowed += h->is_shadowed;
}

static void index_erase(struct key_index *x, struct hash *h)
{
    uint32_t *link = bucket_of(x, h->key_hash);
    while (*link != hash_number(x, h)) link = &x->hashes[*link - 1].next;
    *link = h->next;
    x->shadowed -= h->is_shadowed;
    if (!h->is_due) list_push(x, &x->free, h); /* otherwise index_pop_due does */
    if (--x->count == 0) index_release(x);
}

void index_release(struct key_index *x)
{
    for (uint32_t i = 0; i < x->used; i++) cell_set_release(&x->hashes[i].fields);
    mem_free(x->hashes);
    mem_free(x->buckets);
    memset(x, 0, offsetof(struct key_index, keys));
}

size_t index_bytes(const struct key_index *x)
{
    return x->count * (sizeof *x->hashes + sizeof *x->buckets + CELL_SET_BYTES_MIN) +
           (size_t)x->fields * CELL_SET_BYTES_EACH;
}

static void mark_due(struct key_index *x, struct hash *h)
{
    h->check_ms = 0;
    if (h->is_due) return;
    h->is_due = true;
    h->next_due = x->due;
    x->due = hash_number(x, h);
}

struct hash *index_pop_due(struct key_index *x)
{
    while (x->due > 0) {
        struct hash *h = &x->hashes[x->due - 1];
        x->due = h->next_due;
        h->is_due = false;
        if (!hash_is_free(h)) return h;
        list_push(x, &x->free, h);
    }
    return NULL;
}

/* Cells */

static enum err hash_add_cell(struct key_index *x, struct hash *h, enum name_kind kind, uint32_t number)
{
    if (kind == NAME_HASH_TTL) {
        h->ttl_cell = number;
        return ERR_OK;
    }
    const enum err err = cell_set_add(&h->fields, number);
    x->fields += err == ERR_OK;
    return err;
}

static bool counter_exists(const struct shard *s, const struct key_ref *key)
{
    const uint32_t number = key_find_counter(s, key);
    return number > 0 && cell_exists(shard_cell(s, number));
}

enum err index_add_cell(const struct keyspace *k, const struct shard *s, uint32_t number, struct bytes name)
{
    const struct name_parts parts = name_decode(name);
    if (parts.kind == NAME_COUNTER) return ERR_OK;
    struct key_index *x = shard_index(k, s);
    const struct key_ref key = key_of_parts(k, &parts);
    struct hash *known = index_find(k, s, &key);
    if (known) return hash_add_cell(x, known, parts.kind, number);
    struct hash h = { .key_hash = (uint32_t)key.hash,
                      .check_ms = DEADLINE_NEVER,
                      .is_shadowed = counter_exists(s, &key) };
    enum err err = index_reserve(x);
    if (err == ERR_OK) err = hash_add_cell(x, &h, parts.kind, number);
    if (err == ERR_OK) index_insert(x, &h);
    return err;
}

void index_remove_cell(const struct keyspace *k, const struct shard *s, uint32_t number)
{
    const struct name_parts parts = name_decode(cell_name(shard_cell(s, number)));
    if (parts.kind == NAME_COUNTER) return;
    struct key_index *x = shard_index(k, s);
    struct hash *h = index_find_parts(k, s, &parts);
    REQUIRE(h);
    if (parts.kind == NAME_FIELD) {
        cell_set_remove(&h->fields, number);
        x->fields--;
    } else {
        h->ttl_cell = 0;
    }
    if (hash_is_free(h)) index_erase(x, h);
}

/* Changes of counters */

static void field_changed(const struct keyspace *k, struct key_index *x, struct hash *h, struct counter_transition t)
{
    const uint64_t at_ms = t.expires_ms > 0 ? t.expires_ms : DEADLINE_NEVER;
    const bool was_latest = t.existed && h->latest_ms == (t.old_expires_ms > 0 ? t.old_expires_ms : DEADLINE_NEVER);
    /* Without a TTL counter, latest_ms is the TTL that clients see, so it has to be exact. */
    if (!h->has_ttl && was_latest && (t.exists ? at_ms : h->check_ms) < h->latest_ms) mark_due(x, h);
    if (t.exists) {
        if (h->length == 0 && !h->has_ttl) h->is_new = feed_is_on(k->feed);
        if (h->length == 0 || at_ms > h->latest_ms) h->latest_ms = at_ms;
        if (at_ms < h->check_ms) h->check_ms = at_ms;
        h->length += !t.existed;
    } else if (t.existed) {
        h->was_emptied = --h->length == 0;
        if (h->check_ms <= view_ms(keyspace_view(k, &k->shards[x - shard_index(k, k->shards)]))) mark_due(x, h);
    }
}

static void ttl_changed(struct key_index *x, struct hash *h, struct counter_transition t)
{
    h->has_ttl = t.exists;
    h->is_volatile = t.exists && t.expires_ms > 0;
    if (t.exists != t.existed || (h->is_volatile && t.expires_ms < h->latest_ms)) mark_due(x, h);
}

/* sign is 1 or -1. */
static void count_hash(struct key_index *x, const struct hash *h, uint32_t db, int sign)
{
    if (h->is_shadowed) x->shadowed += (uint32_t)sign;
    if (hash_is_visible(h)) x->keys[db] += (uint32_t)sign;
    if (hash_is_visible(h) && h->is_volatile) x->volatile_keys[db] += (uint32_t)sign;
}

void index_counter_changed(const struct keyspace *k, struct shard *s, uint32_t number, struct counter_transition t)
{
    struct key_index *x = shard_index(k, s);
    const bool was_volatile = t.existed && t.old_expires_ms > 0, is_volatile = t.exists && t.expires_ms > 0;
    if (x->count == 0 && t.exists == t.existed && is_volatile == was_volatile) return;
    const struct name_parts parts = name_decode(cell_name(shard_cell(s, number)));
    s->existing += (uint64_t)t.exists - t.existed;
    if (parts.kind == NAME_COUNTER) {
        x->keys[parts.db] += (uint32_t)t.exists - t.existed;
        x->volatile_keys[parts.db] += (uint32_t)is_volatile - was_volatile;
        if (t.exists == t.existed) return;
    }
    struct hash *h = index_find_parts(k, s, &parts);
    if (!h) return;
    count_hash(x, h, parts.db, -1);
    if (parts.kind == NAME_COUNTER) h->is_shadowed = t.exists;
    if (parts.kind == NAME_FIELD) field_changed(k, x, h, t);
    if (parts.kind == NAME_HASH_TTL) ttl_changed(x, h, t);
    count_hash(x, h, parts.db, 1);
}

/* The change feed. The TTL of a single field is internal and causes no event. */

static uint32_t field_events(struct hash *h, uint32_t events)
{
    uint32_t result = (events & FEED_SET ? FEED_HSET : 0u) | (events & FEED_INCRBY ? FEED_HINCRBY : 0u);
    if (result && h->is_new) result |= FEED_NEW;
    if (result) h->is_new = false;
    if (!(events & FEED_DEL)) return result;
    if (h->length > 0) return result | FEED_HDEL;
    if (h->was_emptied) result |= FEED_DEL;
    h->was_emptied = false;
    return result;
}

static uint32_t ttl_events(const struct hash *h, uint32_t events)
{
    if (events & FEED_SET && h->has_ttl) return h->is_volatile ? FEED_EXPIRE : FEED_PERSIST;
    return events & FEED_EXPIRED;
}

void index_notify(const struct keyspace *k, const struct shard *s, uint32_t number, uint32_t events)
{
    const struct name_parts parts = name_decode(cell_name(shard_cell(s, number)));
    const struct key_ref key = key_of_parts(k, &parts);
    if (parts.kind != NAME_COUNTER) {
        struct hash *h = index_find(k, s, &key);
        REQUIRE(h);
        events = parts.kind == NAME_FIELD ? field_events(h, events) : ttl_events(h, events);
        if (events == 0 || h->is_shadowed) return;
        number = CELL_IS_HASH | hash_number(shard_index(k, s), h);
    }
    feed_note(k->feed, &(struct feed_record){ cell_ref_of(k, s, number), (uint32_t)key.hash, events });
}

/* Invariants */

static const char *hash_check(const struct keyspace *k, const struct shard *s, const struct hash *h, uint32_t *keys)
{
    const struct key_ref key = key_of_name(k, hash_any_name(s, h));
    uint32_t length = 0;
    for (uint32_t number = 0; (number = cell_set_next(&h->fields, number)) > 0;) {
        const struct name_parts parts = name_decode(cell_name(shard_cell(s, number)));
        if (parts.kind != NAME_FIELD || index_find_parts(k, s, &parts) != h) return "a hash lists a foreign cell";
        length += cell_exists(shard_cell(s, number));
    }
    keys[key.db] += hash_is_visible(h);
    if (h->is_shadowed != counter_exists(s, &key)) return "a hash is wrong about the counter of its name";
    return length == h->length ? NULL : "the length of a hash is not the number of its fields";
}

const char *index_check(const struct keyspace *k, const struct shard *s)
{
    const struct key_index *x = shard_index(k, s);
    uint32_t keys[DATABASES] = { 0 }, fields = 0;
    for (uint32_t number = 1; number <= s->cells.used; number++) {
        const struct name_parts parts = name_decode(cell_name(shard_cell(s, number)));
        keys[parts.db] += parts.kind == NAME_COUNTER && cell_exists(shard_cell(s, number));
        fields += parts.kind == NAME_FIELD;
    }
    if (fields != x->fields) return "a field is in no hash";
    for (uint32_t i = 0; i < x->used; i++) {
        const char *violation = hash_is_free(&x->hashes[i]) ? NULL : hash_check(k, s, &x->hashes[i], keys);
        if (violation) return violation;
    }
    return memcmp(keys, x->keys, sizeof keys) == 0 ? NULL : "the size of a database is not the number of its keys";
}
