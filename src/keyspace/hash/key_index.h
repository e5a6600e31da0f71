/* SPDX-License-Identifier: Apache-2.0 */
/* key_index: the keys of one shard as clients see them: how many each database has, and which cells make up each hash.
 * It is derived from stored names and from what the store reports, and knows nothing of counter encodings. Private to
 * the keyspace; call under the shard's lock.
 *
 *  (1) All counters of one key are in one shard (keyspace_hash).
 *  (2) A hash is in the index, under one number, for as long as it has a cell.
 *  (3) It exists for clients if a field exists and no counter of the same name does. */
#ifndef QUIPU_KEYSPACE_KEY_INDEX_H
#define QUIPU_KEYSPACE_KEY_INDEX_H

#include "keyspace/hash/cell_set.h"
#include "keyspace/store/keyspace_shard.h"

struct hash {
    struct cell_set fields; /* including deleted ones, until they are collected */
    uint32_t ttl_cell;      /* the counter that holds the TTL (hash.h), or 0 */
    uint32_t length;        /* fields that exist */
    uint64_t check_ms;      /* no field needs attention before this time */
    uint64_t latest_ms;     /* no field expires after this time */
    uint64_t commit;        /* covers the local changes of length and TTL */
    uint64_t created_us;    /* when a local write last made it exist; 0 after a restart */
    uint32_t key_hash;      /* its low half */
    uint32_t next;          /* in its bucket, or among the free ones */
    uint32_t next_due;
    bool is_due : 1;                   /* on the due list */
    bool is_shadowed : 1;              /* a counter of the same name exists */
    bool has_ttl : 1, is_volatile : 1; /* the TTL counter exists; and it expires */
    bool has_fallen_back : 1;          /* hash_fall_back has seen all local fields */
    bool is_new : 1, was_emptied : 1;  /* not yet reported to the change feed */
};

struct key_index {
    struct hash *hashes; /* numbered from 1; they move when one is added */
    uint32_t *buckets;
    uint32_t cap, used, count, free;
    uint32_t due;      /* list of hashes whose check_ms has come */
    uint32_t shadowed; /* hashes */
    uint32_t fields;   /* cells */
    uint32_t keys[DATABASES], volatile_keys[DATABASES];
};

static inline struct key_index *shard_index(const struct keyspace *k, const struct shard *s)
{
    return &k->indexes[s - k->shards];
}

static inline bool hash_is_free(const struct hash *h)
{
    return h->fields.count == 0 && h->ttl_cell == 0;
}

static inline bool hash_is_visible(const struct hash *h)
{
    return h->length > 0 && !h->is_shadowed;
}

/* The stored name of one of its cells. */
struct bytes hash_any_name(const struct shard *s, const struct hash *h);
/* The key that a stored name belongs to. */
struct key_ref key_of_name(const struct keyspace *k, struct bytes stored);
/* The cell of the plain counter with this key, or 0. */
uint32_t key_find_counter(const struct shard *s, const struct key_ref *key);

/* These three return NULL if there is none. */
struct hash *index_find(const struct keyspace *k, const struct shard *s, const struct key_ref *key);
struct hash *index_at(const struct key_index *x, uint32_t number);
struct hash *index_pop_due(struct key_index *x);

/* --- For the store --- */

void index_release(struct key_index *x);
size_t index_bytes(const struct key_index *x);
/* Before a cell with a scoped name is created under this number. ERR_NOMEM changes nothing. */
MUST_USE enum err index_add_cell(const struct keyspace *k, const struct shard *s, uint32_t number, struct bytes name);
/* Before a cell is freed. Its counter does not exist. */
void index_remove_cell(const struct keyspace *k, const struct shard *s, uint32_t number);

struct counter_transition {
    bool existed, exists;
    uint64_t old_expires_ms, expires_ms; /* as in struct seen */
};
/* After the existence or the expiry of a counter may have changed. Also maintains shard.existing. */
void index_counter_changed(const struct keyspace *k, struct shard *s, uint32_t number, struct counter_transition t);
/* Records the events of a counter in the change feed, as events of its key. */
void index_notify(const struct keyspace *k, const struct shard *s, uint32_t number, uint32_t events);

/* NULL, or the invariant that is violated. */
const char *index_check(const struct keyspace *k, const struct shard *s);

#endif
