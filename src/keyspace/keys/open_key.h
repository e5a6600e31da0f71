/* SPDX-License-Identifier: Apache-2.0 */
/* open_key: one key of any type under its stripe's lock. Private to the keyspace.
 *
 * The caller admits a write first (keyspace_may_write, admission.h); nothing here refuses one. Only a failed
 * allocation can leave a write to several members applied to some of them. */
#ifndef QUIPU_KEYSPACE_KEYS_OPEN_KEY_H
#define QUIPU_KEYSPACE_KEYS_OPEN_KEY_H

#include "keyspace/slice.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/write.h"

/* Valid until the lock is released. */
struct open_key {
    struct keyspace *k;
    struct stripe *s;
    struct reader_view by;
    struct key_ref key;
    uint32_t counter;    /* the cell of the plain counter, or 0 */
    uint32_t collection; /* the number of the collection, or 0 */
};

/* The caller has locked the stripe. */
struct open_key key_open(struct keyspace *k, const struct key_ref *key, struct reader_view by);
/* These two take and release the lock. */
struct open_key key_lock(struct keyspace *k, const struct key_ref *key);
void key_unlock(const struct open_key *o);
/* Lets other threads take the lock for a moment. */
void key_yield(struct open_key *o);

/* Two keys, locked in the order of their stripes. */
struct key_pair {
    struct open_key from, to;
};
struct key_pair pair_lock(struct keyspace *k, const struct key_ref *from, const struct key_ref *to);
void pair_unlock(const struct key_pair *pair);

/* The key of the plain counter with this stored name and hash. */
static inline struct key_ref key_of_counter(uint64_t hash, struct bytes stored)
{
    const struct name_parts parts = name_decode(stored);
    return (struct key_ref){ parts.key, hash, parts.db };
}

/* NULL if there is none. */
static inline struct collection *key_collection(const struct open_key *o)
{
    return o->collection > 0 ? index_slot(stripe_index(o->k, o->s), o->collection) : NULL;
}

static inline bool key_is_large(const struct open_key *o)
{
    return o->collection > 0 && collection_count_stored(o->s, key_collection(o)) > KEY_ATOMIC_MEMBERS_MAX;
}

/* Reads the key, whatever its type. */
void key_read(const struct open_key *o, struct read_result *ret_reading);
MUST_USE static inline enum err key_read_as(const struct open_key *o, enum key_type type,
                                            struct read_result *ret_reading)
{
    key_read(o, ret_reading);
    return ret_reading->exists && ret_reading->type != type ? ERR_WRONG_TYPE : ERR_OK;
}
/* The value of the plain counter that key_read has just found. Text is valid until the counter changes. */
struct value key_value(const struct open_key *o, const struct read_result *reading);
/* Sets or removes the TTL of a key that exists, in constant time. */
MUST_USE enum err key_set_ttl(struct open_key *o, struct ttl_request ttl);

struct deferral {
    struct ttl_request ttl;
    uint8_t conditions; /* a set of enum ttl_condition */
    bool any_type;      /* otherwise it is only for a counter */
    bool key_exists;    /* with a TTL. That is frequent, so it has a lower priority */
};
/* Records a TTL for a key that another node may have created. It does nothing while the format gate is closed, or once
 * such records have used up their allowance of memory, which is renewed while all members answer. */
MUST_USE enum err key_defer_ttl(struct open_key *o, const struct deferral *deferral);
/* Writes the plain counter. Deleting one that does not exist does nothing. */
MUST_USE enum err key_assign(struct open_key *o, const struct assign_request *request);
/* Creates the plain counter's cell if there is none. */
MUST_USE enum err key_reserve_counter(struct open_key *o);

/* --- Members --- */

struct key_member {
    enum key_type type;
    struct bytes name;
    uint64_t hash;
    uint32_t cell;           /* its number in the store, which may be a packed bucket; 0: it is not stored */
    struct bucket_name room; /* for the name of a packed bucket in an iteration */
};

struct key_member key_member_find(const struct open_key *o, enum key_type type, struct bytes name);
void key_member_read(const struct open_key *o, const struct key_member *m, struct read_result *ret_reading);
/* The two together, for a name of any length. Raises *commit to cover the read. */
struct key_member key_member_look_up(const struct open_key *o, enum key_type type, struct bytes name, uint64_t *commit,
                                     struct read_result *ret_reading);
/* After key_member_read; as key_value. */
struct value key_member_value(const struct open_key *o, const struct key_member *m, const struct read_result *reading);
/* The text that it stores, live or not, and that a write to it may have to copy. */
size_t key_member_text_bytes(const struct open_key *o, const struct key_member *m);
/* Both fail like stripe_add_general. The first is for a member that holds an integer, and is faster. */
MUST_USE enum err key_member_add(struct open_key *o, struct key_member *m, int64_t delta,
                                 struct read_result *ret_reading);
MUST_USE enum err key_member_add_decimal(struct open_key *o, struct key_member *m, decimal amount,
                                         struct read_result *ret_reading);
/* By the rule of its type. It also clears what has expired, which a late extension would otherwise bring back. */
MUST_USE enum err key_member_delete(struct open_key *o, struct key_member *m);
/* The same, but it spares what has expired. */
MUST_USE enum err key_member_delete_live(struct open_key *o, struct key_member *m);
MUST_USE enum err key_member_assign(struct open_key *o, struct key_member *m, const struct assign_request *request);
/* Advances *cursor, which starts at 0, to the next stored member, whether or not it exists. After the last it returns
 * false, and the cursor is 0. The name is valid until the next write to the stripe, and not in a copy. */
bool key_member_next(const struct open_key *o, uint32_t *cursor, struct key_member *ret_member);
/* The same for a reader: it may skip deleted members, whose deletion the commit of key_read covers. */
bool key_member_scan(const struct open_key *o, uint32_t *cursor, struct key_member *ret_member);

#endif
