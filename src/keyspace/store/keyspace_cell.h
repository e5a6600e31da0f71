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
#include "keyspace/store/keyspace_full.h"
#include "keyspace/store/keyspace_packed.h"
#include "keyspace/store/serialized.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define NAME_INLINE_MAX 16
#define NAME_IS_LONG 255 /* in the place of an inline name's length */

enum cell_kind {
    CELL_DIRTY_EVEN = 1, /* has changes for an even commit number that no commit has encoded */
    CELL_DIRTY_ODD = 2,
    CELL_FULL = 4,         /* `full` or `serialized` holds the counter */
    CELL_PACKED = 8,       /* cell_packed has the shares */
    CELL_LISTED_EVEN = 16, /* on the dirty list of an even commit number */
    CELL_LISTED_ODD = 32,
    CELL_INSIDE = 64,  /* packed, and they are in the cell, a wide one (keyspace_slab.h) */
    CELL_MARKED = 128, /* see keyspace_mark */
    CELL_DIRTY = CELL_DIRTY_EVEN | CELL_DIRTY_ODD,
    CELL_LISTED = CELL_LISTED_EVEN | CELL_LISTED_ODD,
};

/* A compact cell is one replica's entry without extras. It exists, and its value is net. The same holds for a packed
 * one, which has the shares of several. While nothing but increments happens a counter is one of these, and the first
 * of another replica makes the one the other; all else needs a full one. */
struct cell {
    union {
        int64_t net; /* with everything pending; of a free cell the number of the next */
        struct full *full;
        struct serialized *serialized;
    };
    uint32_t open; /* the number of its open record; 0: nothing is pending */
    union {
        uint16_t replica; /* of a packed one: the own one if it has a share, else REPLICA_NONE */
        struct {          /* of a full one */
            uint16_t serialized_len : SERIALIZED_LEN_BITS; /* 0: it is expanded, as always while a write is pending */
            uint16_t is_queued : 1;                        /* for garbage collection */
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
        uint64_t seq;            /* durable; 0: nothing is */
        struct packed *outside;  /* shares that are inside begin here, too */
        struct {                 /* of a full one */
            uint32_t heap_place; /* in the expiry heap, from 1; 0: none */
            uint32_t queue_next; /* the next cell in its list of the GC queue */
        };
    };
};
_Static_assert(sizeof(struct cell) == 40, "a cell is what most of the memory goes to");
#define CELL_WIDE_BYTES ((size_t)64)
#define CELL_INSIDE_BYTES (CELL_WIDE_BYTES - offsetof(struct cell, outside))

/* in_flight counts the commits that encoded the counter and were not published yet. The low halves of two numbers are
 * enough: the shard's number is not far above the one, the seq that was published last not far from the other. */
struct open_record {
    int64_t net_durable; /* of a compact cell */
    uint32_t cell;
    uint32_t next[2]; /* on the dirty lists of even and odd numbers */
    uint32_t commit;  /* the last that encoded the counter */
    uint32_t seq;     /* that it gave, to a compact cell */
    uint32_t in_flight;
};
_Static_assert(sizeof(struct open_record) == 32, "two records share a line");

static inline bool cell_is_full(const struct cell *c)
{
    return c->kind & CELL_FULL;
}

static inline bool cell_is_serialized(const struct cell *c)
{
    return cell_is_full(c) && c->serialized_len > 0;
}

static inline bool cell_is_expanded(const struct cell *c)
{
    return cell_is_full(c) && c->serialized_len == 0;
}

/* A full cell's cached evaluation; see serialized_read_head for the fields. */
static inline const struct full *cell_head(const struct cell *c, struct full *room)
{
    if (!cell_is_serialized(c)) return c->full;
    serialized_read_head(c->serialized, room);
    return room;
}

static inline bool cell_is_packed(const struct cell *c)
{
    return c->kind & CELL_PACKED;
}

static inline bool cell_is_free(const struct cell *c)
{
    return c->name_len == 0;
}

/* As of its last evaluation. */
static inline bool cell_exists(const struct cell *c)
{
    if (cell_is_serialized(c)) return c->serialized->exists;
    return cell_is_full(c) ? c->full->exists : !cell_is_free(c);
}

static inline bool cell_is_compact(const struct cell *c)
{
    return !(c->kind & (CELL_FULL | CELL_PACKED)) && !cell_is_free(c);
}

static inline bool cell_has_shares_outside(const struct cell *c)
{
    return (c->kind & (CELL_PACKED | CELL_INSIDE)) == CELL_PACKED;
}

static inline struct packed *cell_packed(const struct cell *c)
{
    return c->kind & CELL_INSIDE ? (struct packed *)((uintptr_t)c + offsetof(struct cell, outside)) : c->outside;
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

/* What glibc's malloc takes for a small request: a header, in steps of 16. */
static inline size_t allocated_bytes(size_t requested)
{
    return requested <= 24 ? 32 : (requested + 8 + 15) / 16 * 16;
}

/* The cell's part of its shard's heap_bytes. */
static inline size_t cell_heap_bytes(const struct cell *c)
{
    const size_t name = cell_has_long_name(c) ? c->name_long.len : 0u;
    if (cell_is_serialized(c)) return name + allocated_bytes(c->serialized_len);
    return name + (cell_is_full(c) ? full_bytes(c->full) : 0);
}

#endif
