/* SPDX-License-Identifier: Apache-2.0 */
/* collection: a key that consists of members, such as a hash. It is derived from the stored counters, and is never
 * stored or replicated itself. Private to the keyspace; call under the stripe's lock.
 *
 * The members hold the data. One more stored counter, the head, holds the TTL records. A member's cell caches its value
 * as if nothing had expired, and is counted in the group of each of its generations. So a new TTL, or the passing of
 * one, only has to look at the groups.
 *
 *  (1) Every member that holds anything is counted in its groups.
 *  (2) The groups' states, `type` and `length` hold for the times that groups_validity gives.
 *  (3) It exists for clients if a member with data does and no counter of the same name does.
 *  (4) After a generation ends, a sweep hands this node's entries in it to garbage collection.
 *  (5) A meter's floors, anchor and blocks of ids are metadata. Nodes write those in the background, so a deletion can
 *      miss them. Their generation is the key's only if it ends with the data, or never ends while there is no data.
 *      Otherwise it gives the key no TTL, no write joins it, and no new TTL has to cover it.
 *  (6) A member that is hidden in `members` holds nothing, unless the collection is ungrouped. */
#ifndef QUIPU_KEYSPACE_STORE_COLLECTION_H
#define QUIPU_KEYSPACE_STORE_COLLECTION_H

#include "keyspace/budget_range.h"
#include "keyspace/store/cell_set.h"
#include "keyspace/store/groups.h"
#include "keyspace/store/order_tree.h"

struct collection {
    uint8_t *key;            /* NULL: this slot of the index is free */
    uint64_t hash;           /* as in struct key_ref */
    struct cell_set members; /* including deleted ones, until they are collected; without buckets (runs.h) */
    struct groups groups;
    uint64_t commit; /* covers the local changes of length and TTL */
    uint32_t head;   /* its cell, or 0 */
    uint32_t length; /* members of `type` that exist; 0 if they are all metadata */
    uint32_t next;   /* in its bucket, or among the free ones */
    union {
        uint32_t position_max; /* no live field has a higher one (store/position.h) */
        uint32_t estimate;     /* of a HyperLogLog, until a member changes, ends or returns */
    };
    uint32_t number : 24, db : 8;
    uint16_t key_len;
    uint8_t type : 3;                 /* enum key_type */
    bool has_estimate : 1;            /* selects that member of the union */
    bool may_be_half_deleted : 1;     /* a repair was left out (merge/repairs.h) */
    bool has_live_head : 1;           /* as counted in the index */
    bool is_volatile : 1;             /* the same */
    bool is_shadowed : 1;             /* a counter of the same name exists */
    bool is_sweeping : 1;             /* (4) */
    bool is_ungrouped : 1;            /* an allocation failed, and (1) does not hold until the next update */
    bool is_unranked : 1;             /* the order of a sorted set needs repair (sorted_set/score_index.h) */
    bool is_new : 1, was_emptied : 1; /* not yet reported to the change feed */
};
_Static_assert(sizeof(struct collection) == 88, "it is most of the memory of a small key");

#define COLLECTIONS_PER_CHUNK 93u /* 8 KiB, which is a size class of the allocator */

/* The collections of a stripe, and the sizes of its databases. key_index.h maintains the table. */
struct key_index {
    struct collection **chunks; /* a collection never moves */
    uint32_t *buckets;
    struct score_index **score_indexes; /* by the number of the collection; NULL until the stripe has a sorted set */
    struct run_index *runs;             /* runs.h; NULL until the stripe has a bucket */
    uint32_t cap, used, count, free, score_indexes_cap;
    uint32_t live_heads;              /* of collections with a length */
    uint32_t sweeping, swept_member;  /* the collection whose sweep has begun, or 0, and the last member visited */
    size_t heap_bytes;                /* keys, lists of members, groups and score indexes */
    struct expiry_index timers;       /* by the number of the collection */
    struct range_snapshot *snapshots; /* in use; they outlive their collections */
    uint32_t keys[DATABASES], volatile_keys[DATABASES];
    struct order_tree budgets[BUDGET_NAME_KINDS]; /* budget_index.h */
};

static inline struct key_index *stripe_index(const struct keyspace *k, const struct stripe *s)
{
    return &k->indexes[s - k->stripes];
}

/* Numbers go from 1 to `used`. The slot may be free. */
static inline struct collection *index_slot(const struct key_index *x, uint32_t number)
{
    return &x->chunks[(number - 1) / COLLECTIONS_PER_CHUNK][(number - 1) % COLLECTIONS_PER_CHUNK];
}

/* Of a member or a head. */
static inline struct collection *collection_of(const struct stripe *s, const struct cell *c)
{
    return index_slot(stripe_index(s->keyspace, s), cell_collection(c));
}

static inline struct key_ref collection_key(const struct collection *coll)
{
    return (struct key_ref){ bytes_of(coll->key, coll->key_len), coll->hash, coll->db };
}

static inline bool collection_is_visible(const struct collection *coll)
{
    return coll->length > 0 && !coll->is_shadowed;
}

/* Whether it counts toward the size of its database. */
static inline bool collection_is_counted(const struct collection *coll)
{
    return collection_is_visible(coll) && !key_is_reserved(bytes_of(coll->key, coll->key_len));
}

/* Whether or not the key exists. */
static inline bool collection_has_metadata(const struct collection *coll)
{
    return groups_count_live(&coll->groups, GROUP_METADATA) > 0;
}

/* As in struct read_result. */
static inline uint64_t collection_expires_ms(const struct collection *coll)
{
    const uint64_t end_ms = groups_end_ms(&coll->groups);
    return end_ms < EXPIRY_NEVER ? end_ms : 0;
}

/* When the expiry timer must next visit it. */
static inline uint64_t collection_due_ms(const struct collection *coll)
{
    return coll->is_sweeping || coll->is_ungrouped ? 0 : groups_validity(&coll->groups).until_ms;
}

/* Call it before a member changes, and before using position_max. */
static inline void collection_drop_estimate(struct collection *coll)
{
    if (coll->has_estimate) coll->position_max = 0;
    coll->has_estimate = false;
}

/* Does nothing while a field of a hash holds anything. */
void collection_cache_estimate(struct collection *coll, uint32_t estimate);

/* An in-memory index that a type derives from its members, such as the order of a sorted set. The store maintains it
 * through the type's row. A collection can hold members of several types, so the last four get every collection. */
struct derived_index {
    /* After the value or the existence of a member may have changed. */
    void (*follow)(struct stripe *s, uint32_t number, struct reader_view by);
    /* Before a member's cell is freed. */
    void (*forget)(const struct key_index *x, const struct collection *coll, uint32_t number);
    /* After a generation has ended or returned. */
    void (*invalidate)(struct stripe *s, struct collection *coll);
    void (*release)(struct key_index *x, const struct collection *coll);
    size_t (*bytes)(const struct stripe *s, const struct collection *coll);
    /* NULL, or the invariant that is violated. */
    const char *(*check)(const struct stripe *s, const struct collection *coll);
};

static inline const struct key_type_row *member_row(const struct cell *member)
{
    return &key_types[key_type_of_member(cell_name_kind(member))];
}

/* The store calls this after a write or merge that can change a member's value or existence. It accepts any cell. */
static inline void derived_index_update(struct stripe *s, const struct cell *c, uint32_t number, struct reader_view by)
{
    const struct derived_index *index = cell_is_member(c) ? member_row(c)->index : NULL;
    if (index) index->follow(s, number, by);
}

size_t derived_index_bytes(const struct stripe *s, const struct collection *coll);

/* Counts an expired key in the index, or leaves that to the outcome of the proposal that has changed it. */
void expiry_count(const struct keyspace *k, struct expiry_index *index, bool is_proposed);
/* Evaluates it again, after its head has changed or time has passed. Reports an expiry or a return to the feed. */
void collection_refresh(struct stripe *s, struct collection *coll, struct reader_view by);

/* Restores (1) and (2). Call it before reading anything but the key and the cells. */
static inline void collection_update(struct stripe *s, struct collection *coll, struct reader_view by)
{
    const struct groups_validity valid = groups_validity(&coll->groups);
    if (coll->is_ungrouped || view_ms(by) < valid.since_ms || view_ms(by) >= valid.until_ms)
        collection_refresh(s, coll, by);
}

/* It borrows from *room, or from the head. */
struct lifetime collection_lifetime(const struct stripe *s, const struct collection *coll, struct reader_view by,
                                    struct counter_room *room);
/* Of the key's generations, by (5). */
struct survey collection_survey(const struct collection *coll, const struct lifetime *l);
/* Of those that its members hold, live or not; 0 if there is none or that is unknown. */
generation_id collection_oldest_generation(const struct collection *coll);
/* Whether a generation of its metadata is one of those. */
bool collection_owns_generation(const struct collection *coll, const struct lifetime *l, generation_id generation);

struct group_summary collection_group(const struct collection *coll, const struct cell *member);
/* The state of that group, for a member that may be a packed bucket. */
enum group_state collection_member_state(const struct stripe *s, const struct collection *coll, uint32_t number);
/* These two evaluate a member or a plain counter with the TTLs of its key, bypassing the cached value. */
struct evaluation cell_evaluate(const struct stripe *s, const struct cell *c, struct counter_view view,
                                struct reader_view by);
void cell_read_uncached(const struct stripe *s, const struct cell *c, struct reader_view by,
                        struct read_result *reading);
/* Applies expiry to *reading, which has the member's value as if nothing had expired. Leaves `commit` unchanged. */
void collection_read_member(struct stripe *s, const struct cell *member, struct reader_view by,
                            struct read_result *reading);
/* The same for a packed bucket; it sets all of *ret_reading. */
void collection_read_packed(struct stripe *s, uint32_t address, struct reader_view by, struct read_result *ret_reading);
/* Reads these packed slots of one of its runs, after collection_update. Returns those that exist, and sets their
 * elements of ret_amounts. */
uint64_t collection_read_run(const struct stripe *s, const struct collection *coll, uint32_t run, uint64_t slots,
                             struct reader_view by, decimal *ret_amounts);
/* Moves the member to the groups for its new entries, and records that in its cell. */
void collection_regroup(struct stripe *s, uint32_t number, struct counter_view view, struct reader_view by);
/* Counts a new bucket that is packed from the start, in a live group that exists. */
void collection_add_packed(struct stripe *s, struct collection *coll, generation_id generation);
/* As collection_next_address (runs.h). It hides a deleted member as it returns it, so later scans skip that one. */
uint32_t collection_scan_next(const struct stripe *s, struct collection *coll, uint32_t after);
/* A counter of the same name has come to exist, or ceased to. */
void collection_shadow(struct stripe *s, struct collection *coll, bool is_shadowed);
/* Frees its groups and its derived indexes. */
void collection_release(struct key_index *x, struct collection *coll);

/* NULL, or the invariant that is violated. */
const char *collection_check(const struct stripe *s, const struct collection *coll);

#endif
