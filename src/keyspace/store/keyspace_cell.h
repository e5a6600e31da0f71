/* SPDX-License-Identifier: Apache-2.0 */
/* cell: a counter's fixed 40 bytes, and the open record it has while it has changes that are not durable. Private to
 * the keyspace.
 *
 * Open records: a counter has one from its first change that is not durable until all its changes are. A commit takes
 * a dirty list by taking its head under the lock, and encodes it later in slices, while workers already put the same
 * counters on the next list. So a record has a link, and a cell a listed and a dirty bit, for even and one for odd
 * commit numbers: at most two neighbouring commits use them at a time. The bits are in the cell and not in the record,
 * since encoding has to touch the cell anyway, and an increment of a dirty counter then needs no record.
 *
 * Listed is on the list; dirty is to be written by its commit. A commit that encodes a counter takes all of its
 * changes, those too that were made after its list was taken: then the counter is on the next list and not dirty. If it
 * stays so that commit passes it over. Writing the same once more under a new seq would be a lie: who resets the
 * counter meanwhile has seen all increments, and would find another. */
#ifndef QUIPU_COUNT_KEYSPACE_CELL_H
#define QUIPU_COUNT_KEYSPACE_CELL_H

#include "base/bytes.h"
#include "keyspace/store/arena.h"
#include "keyspace/store/keyspace_full.h"
#include "keyspace/store/serialized.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define NAME_INLINE_MAX 16
#define NAME_IS_LONG 255 /* in the place of an inline name's length */

enum cell_kind {
    CELL_DIRTY_EVEN = 1, /* has changes for an even commit number that no commit has encoded */
    CELL_DIRTY_ODD = 2,
    CELL_EXPANDED = 4,
    CELL_SERIALIZED = 8,
    CELL_LISTED_EVEN = 16, /* on the dirty list of an even commit number */
    CELL_LISTED_ODD = 32,
    CELL_QUEUED = 64, /* for garbage collection; never a compact cell */
    CELL_DIRTY = CELL_DIRTY_EVEN | CELL_DIRTY_ODD,
    CELL_LISTED = CELL_LISTED_EVEN | CELL_LISTED_ODD,
};

/* A counter is in one of three states:
 *   compact      one replica's entry without extras, in the cell itself
 *   serialized   any entries, in the arena (serialized.h). They are durable; only increments can be pending, as the
 *                difference between `net` and the open record's `net_durable`
 *   expanded     a working copy (keyspace_full.h) for any other change, until that is durable */
struct cell {
    union {
        int64_t net; /* the value, with everything pending; of a free cell the number of the next */
        struct full *full;
    };
    uint32_t open; /* the number of its open record; 0: nothing is pending */
    union {
        uint16_t replica; /* of a compact one */
        struct {
            uint16_t serialized_len : SERIALIZED_LEN_BITS; /* an expanded one keeps its room for reuse */
            uint16_t exists : 1, was_there : 1;            /* as in struct full */
            uint16_t is_steady : 1;            /* the same; also, it has an own share and no lists of bases */
            uint16_t is_timed : 1, is_sum : 1; /* as in struct serialized_draft */
        };
    };
    uint8_t kind;
    uint8_t name_len; /* or NAME_IS_LONG; 0: the cell is free */
    union {
        uint8_t name[NAME_INLINE_MAX];
        struct {
            uint8_t *bytes;
            uint32_t hash; /* its low half: other names rarely get past it */
            uint16_t len;
        } name_long;
    };
    union {
        uint64_t seq; /* of a compact one, durable; 0: nothing is */
        struct {
            arena_ref serialized; /* 0: in the cell's tail (keyspace_slab.h) */
            uint32_t queue_next;  /* the next cell in its list of the GC queue */
        };
    };
};
_Static_assert(sizeof(struct cell) == 40, "a cell is what most of the memory goes to");

/* in_flight counts the commits that encoded the counter and were not published yet. The low halves of two numbers are
 * enough: the shard's number is not far above the one, the seq that was published last not far from the other. */
struct open_record {
    int64_t net_durable; /* the value without pending increments; not of an expanded cell */
    uint32_t cell;
    uint32_t next[2]; /* on the dirty lists of even and odd numbers */
    uint32_t commit;  /* the last that encoded the counter */
    uint32_t seq;     /* that it gave */
    uint32_t in_flight;
};
_Static_assert(sizeof(struct open_record) == 32, "two records share a line");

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

/* As of its last evaluation. */
static inline bool cell_exists(const struct cell *c)
{
    if (cell_is_serialized(c)) return c->exists;
    return cell_is_expanded(c) ? c->full->exists : !cell_is_free(c);
}

static inline bool cell_is_compact(const struct cell *c)
{
    return !(c->kind & (CELL_EXPANDED | CELL_SERIALIZED)) && !cell_is_free(c);
}

static inline bool cell_has_long_name(const struct cell *c)
{
    return c->name_len == NAME_IS_LONG;
}

static inline uint8_t dirty_bit(uint64_t number)
{
    return number % 2 ? CELL_DIRTY_ODD : CELL_DIRTY_EVEN;
}

static inline uint8_t listed_bit(uint64_t number)
{
    return number % 2 ? CELL_LISTED_ODD : CELL_LISTED_EVEN;
}

static inline struct bytes cell_name(const struct cell *c)
{
    return cell_has_long_name(c) ? bytes_of(c->name_long.bytes, c->name_long.len) : bytes_of(c->name, c->name_len);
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

/* The cell's part of its shard's heap_bytes. */
static inline size_t cell_heap_bytes(const struct cell *c)
{
    const size_t name = cell_has_long_name(c) ? c->name_long.len : 0u;
    return name + cell_arena_len(c) + (cell_is_expanded(c) ? full_bytes(c->full) : 0);
}

#endif
