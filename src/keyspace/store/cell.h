/* SPDX-License-Identifier: Apache-2.0 */
/* cell: a counter's fixed 48 bytes. Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_STORE_CELL_H
#define QUIPU_KEYSPACE_STORE_CELL_H

#include "base/bytes.h"
#include "base/little_endian.h"
#include "crdt/name.h"
#include "keyspace/meter/bucket.h"
#include "keyspace/store/arena.h"
#include "keyspace/store/expanded.h"
#include "keyspace/store/pending_record.h"
#include "keyspace/store/serialized.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define NAME_INLINE_MAX 16
#define NAME_IS_LONG 127 /* replaces the length of an inline name */
/* A member or a head stores the number of its collection instead of the key. Its name_len is NAME_IN_COLLECTION, plus
 * 16 times the kind of its name, plus the length of a member's own name or MEMBER_IS_LONG. */
#define NAME_IN_COLLECTION 128
#define MEMBER_INLINE_MAX 13 /* the number follows it */
#define MEMBER_IS_LONG 15
#define BUCKET_RUN_AT 8 /* in `name`, the number of a bucket's run (runs.h) */
#define CELL_COLLECTIONS_MAX ((1u << 24) - 1)
#define MARK_IS_OVERLAP (UINT64_C(1) << 63)

enum cell_kind {
    CELL_DIRTY_EVEN = 1, /* has changes for an even commit number that no commit has encoded */
    CELL_DIRTY_ODD = 2,
    CELL_EXPANDED = 4,
    CELL_SERIALIZED = 8,
    CELL_LISTED_EVEN = 16, /* on the dirty list of an even commit number */
    CELL_LISTED_ODD = 32,
    CELL_QUEUED = 64,       /* for garbage collection; never an inline cell */
    CELL_NOT_INTEGER = 128, /* of a serialized cell: `net` is a decimal, or NET_UNKNOWN plus the value's form */
    CELL_DIRTY = CELL_DIRTY_EVEN | CELL_DIRTY_ODD,
    CELL_LISTED = CELL_LISTED_EVEN | CELL_LISTED_ODD,
};

#define NET_UNKNOWN INT64_MIN

/* A counter has one of three encodings:
 *   inline       one replica's entry without extras, in the cell itself
 *   serialized   any entries, in the arena (serialized.h)
 *   expanded     a working copy (expanded.h) during a change. It stays for a counter that is too large to serialize,
 *                and while a write is pending if the counter has baselines or is rewritten often
 * The entries include pending changes, and versions.h keeps the durable own entry. But an increment of an inline or
 * serialized cell changes only `net`, and enters the own entry when that is next sealed or expanded. A meter's bucket
 * may also be packed, and then has no cell (runs.h). */
struct cell {
    union {
        int64_t net; /* the value, including pending increments; in a free cell, the next free cell */
        struct expanded *expanded;
    };
    uint32_t pending : 31;       /* the number of its pending-write record; 0: nothing is pending */
    uint32_t has_increments : 1; /* in `net`, that are in no entry yet. Their sum may be 0 */
    union {
        uint16_t replica; /* of an inline cell */
        struct {
            uint16_t serialized_len : SERIALIZED_LEN_BITS; /* an expanded one keeps its room for reuse */
            uint16_t exists : 1, feed_exists : 1;          /* as in struct expanded */
            uint16_t is_steady : 1;                        /* the same; also, it has an own entry and no baselines */
            uint16_t is_timed : 1, is_sum : 1;             /* as in struct serialized_draft */
        };
    };
    uint8_t kind;
    uint8_t name_len; /* or NAME_IS_LONG; 0: the cell is free */
    union {
        uint8_t name[NAME_INLINE_MAX];
        struct {
            uint8_t *bytes;
            uint32_t hash; /* the low half, to reject other names early. Of a member, the number of its collection */
            uint16_t len;
            uint8_t position; /* see cell_position */
        } name_long;
    };
    union {
        uint64_t seq; /* of an inline cell's durable entry; 0: there is none yet */
        struct {
            arena_ref serialized; /* 0: in the cell's tail (slab.h) */
            uint32_t queue_next;  /* the next cell in its list of the GC queue */
        };
    };
    /* Of an inline cell, its entry's. Otherwise one that lasts longest; for a member, see cell_generation. Serialized
     * entries store theirs relative to it, so it changes only while the cell is expanded. */
    generation_id generation;
};
_Static_assert(sizeof(struct cell) == 48, "a cell is what most of the memory goes to");

static inline bool cell_is_serialized(const struct cell *c)
{
    return c->kind & CELL_SERIALIZED;
}

static inline bool cell_is_expanded(const struct cell *c)
{
    return c->kind & CELL_EXPANDED;
}

/* Serialized, and increments of any replica only add to the value. Garbage collection has nothing to do. */
static inline bool cell_is_sum(const struct cell *c)
{
    return (c->kind & (CELL_SERIALIZED | CELL_QUEUED)) == CELL_SERIALIZED && c->is_sum;
}

static inline bool cell_is_free(const struct cell *c)
{
    return c->name_len == 0;
}

/* As of its last evaluation. For a member: it holds something, which may have expired. */
static inline bool cell_exists(const struct cell *c)
{
    if (cell_is_serialized(c)) return c->exists;
    return cell_is_expanded(c) ? c->expanded->exists : !cell_is_free(c);
}

static inline bool cell_is_inline(const struct cell *c)
{
    return !(c->kind & (CELL_EXPANDED | CELL_SERIALIZED)) && !cell_is_free(c);
}

static inline bool cell_has_long_name(const struct cell *c)
{
    return c->name_len >= NAME_IS_LONG && c->name_len % 16 == MEMBER_IS_LONG;
}

static inline bool cell_is_in_collection(const struct cell *c)
{
    return c->name_len >= NAME_IN_COLLECTION;
}

static inline enum name_kind cell_name_kind(const struct cell *c)
{
    return cell_is_in_collection(c) ? (enum name_kind)(c->name_len / 16 % 8) : NAME_COUNTER;
}

static inline bool cell_is_member(const struct cell *c)
{
    return cell_is_in_collection(c) && cell_name_kind(c) != NAME_HEAD;
}

/* The number of a member's or a head's collection. */
static inline uint32_t cell_collection(const struct cell *c)
{
    if (cell_has_long_name(c)) return c->name_long.hash;
    return (uint32_t)little_endian_load(c->name + MEMBER_INLINE_MAX, NAME_INLINE_MAX - MEMBER_INLINE_MAX);
}

/* The number of a bucket's run; 0 for any other counter. */
static inline uint32_t cell_run(const struct cell *c)
{
    if (c->name_len != NAME_IN_COLLECTION + 16 * NAME_BUCKET + BUCKET_NAME_BYTES) return 0;
    return (uint32_t)little_endian_load(c->name + BUCKET_RUN_AT, sizeof(uint32_t));
}

/* The generations that a member holds. */
struct cell_generation {
    enum { HOLDS_NOTHING, HOLDS_ONE, HOLDS_SEVERAL } kind;
    uint32_t overlap;   /* with several, their id (groups.h) */
    generation_id only; /* or the one */
};

/* Of a plain entry, in a counter that has no legacy TTL. */
static inline generation_id plain_generation(generation_id recorded)
{
    return recorded == GENERATION_UNRECORDED ? GENERATION_LEGACY_PERSISTENT : recorded;
}

static inline struct cell_generation cell_generation(const struct cell *c)
{
    if (c->generation & MARK_IS_OVERLAP)
        return (struct cell_generation){ HOLDS_SEVERAL, .overlap = (uint32_t)c->generation };
    if (c->generation == GENERATION_DISCARDED) return (struct cell_generation){ .kind = HOLDS_NOTHING };
    return (struct cell_generation){ HOLDS_ONE, .only = plain_generation(c->generation) };
}

/* Keeps an unrecorded generation, which an inline cell must send unchanged. */
static inline void cell_set_generation(struct cell *c, struct cell_generation mark)
{
    if (mark.kind == HOLDS_NOTHING) c->generation = GENERATION_DISCARDED;
    if (mark.kind == HOLDS_SEVERAL) c->generation = MARK_IS_OVERLAP | mark.overlap;
    if (mark.kind == HOLDS_ONE && plain_generation(c->generation) != mark.only) c->generation = mark.only;
}

/* The generation that the serialized entries' generations are relative to. */
static inline generation_id cell_base_generation(const struct cell *c)
{
    return c->generation & MARK_IS_OVERLAP ? GENERATION_UNRECORDED : c->generation;
}

static inline uint8_t dirty_bit(uint64_t number)
{
    return number % 2 ? CELL_DIRTY_ODD : CELL_DIRTY_EVEN;
}

static inline uint8_t listed_bit(uint64_t number)
{
    return number % 2 ? CELL_LISTED_ODD : CELL_LISTED_EVEN;
}

/* The stored name of a plain counter, or a member's own name. See cell_name.h. */
static inline struct bytes cell_stored_bytes(const struct cell *c)
{
    if (c->name_len <= NAME_INLINE_MAX) return bytes_of(c->name, c->name_len);
    return cell_has_long_name(c) ? bytes_of(c->name_long.bytes, c->name_long.len)
                                 : bytes_of(c->name, c->name_len % 16u);
}

static inline uint32_t cell_serialized_len(const struct cell *c)
{
    return c->kind & (CELL_EXPANDED | CELL_SERIALIZED) ? c->serialized_len : 0u;
}

/* The serialized bytes that are in the arena. */
static inline uint32_t cell_arena_len(const struct cell *c)
{
    return c->serialized > 0 ? cell_serialized_len(c) : 0;
}

/* The cell's part of its stripe's heap_bytes. */
static inline size_t cell_heap_bytes(const struct cell *c)
{
    const size_t name = cell_has_long_name(c) ? c->name_long.len : 0u;
    return name + cell_arena_len(c) + (cell_is_expanded(c) ? expanded_bytes(c->expanded) : 0);
}

#endif
