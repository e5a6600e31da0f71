/* SPDX-License-Identifier: Apache-2.0 */
/* key: a client's name for a counter or a collection, and the hash codes that locate it. Where the keyspace takes a
 * `name` instead of a key, that is a stored name (crdt/name.h). */
#ifndef QUIPU_KEYSPACE_KEY_H
#define QUIPU_KEYSPACE_KEY_H

#include "crdt/name.h"

/* The other bits of a hash code select the stripe, and depend on nothing but the bytes of the key. */
#define HASH_BITS_IN_STRIPE (UINT64_MAX >> 16)

/* In a cell_ref, the bits below this one are the number of a collection. */
#define CELL_IS_COLLECTION (1u << 31)
/* The numbers of cells are below this. From here on, a cell_ref has the address of a meter's bucket (store/runs.h). */
#define BUCKET_ADDRESS_FIRST (1u << 30)

static inline bool address_is_of_bucket(uint32_t address)
{
    return address >= BUCKET_ADDRESS_FIRST;
}

struct keyspace;

struct key_ref {
    struct bytes name;
    uint64_t hash; /* equal to keyspace_hash of the counter with this key */
    uint32_t db;
};

/* Of a stored name. */
uint64_t keyspace_hash(const struct keyspace *k, struct bytes name);
/* Of a key in database 0, or of any other bytes. */
uint64_t keyspace_hash_key(const struct keyspace *k, struct bytes key);
/* Of a member or the head of a collection, from key_ref.hash. */
uint64_t keyspace_hash_member(uint64_t key_hash, enum name_kind kind, struct bytes field);

/* `hash` is from keyspace_hash_key. */
static inline uint64_t key_hash_in_db(uint64_t hash, uint32_t db)
{
    return hash ^ (db * UINT64_C(0x9e3779b97f4a7c15) & HASH_BITS_IN_STRIPE);
}

static inline struct key_ref key_in_db(struct bytes name, uint64_t hash, uint32_t db)
{
    return (struct key_ref){ name, key_hash_in_db(hash, db), db };
}

/* Of the counter with this key. */
static inline struct bytes key_stored_name(const struct key_ref *key, struct name_buffer *room)
{
    if (key->db == 0 && !name_is_encoded(key->name)) return key->name;
    return name_encode(&(struct name_parts){ .db = key->db, .key = key->name }, room->bytes);
}

#endif
