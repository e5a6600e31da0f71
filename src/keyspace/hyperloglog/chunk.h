/* SPDX-License-Identifier: Apache-2.0 */
/* chunk: the stored form of some registers of a HyperLogLog, at most CHUNK_BYTES_MAX long.
 *
 * Chunks form a tree of three levels: the root spans all registers, 8 branches an eighth each, and 32 leaves 512 each.
 * A register goes down its path until a chunk has room, and a leaf always has. Nothing ever moves, so a
 * small sketch is one chunk, a change rewrites one chunk, and the sketch is the union of any chunks in any order.
 *
 *   sparse   0, then 16 little-endian bits for each register: (distance from the previous one, or from the start of the
 *            span) << 6 | rank. A rank of 0 only bridges a long distance
 *   dense    1, then the packed registers of a leaf
 *   narrow   2, then 4 bits for each register of a leaf, low half first; then, as in a sparse one, those above 15
 *
 * Readers take any bytes, and ignore what lies outside the span. */
#ifndef QUIPU_KEYSPACE_HYPERLOGLOG_CHUNK_H
#define QUIPU_KEYSPACE_HYPERLOGLOG_CHUNK_H

#include "keyspace/hyperloglog/registers.h"

enum chunk_level { CHUNK_ROOT, CHUNK_BRANCH, CHUNK_LEAF, CHUNK_LEVELS };

#define CHUNK_BRANCH_REGISTERS 2048u
#define CHUNK_LEAF_REGISTERS 512u
#define CHUNK_BYTES_MAX (1 + HLL_PACKED_BYTES(CHUNK_LEAF_REGISTERS))

struct chunk_span {
    enum chunk_level level;
    uint32_t first, count; /* registers */
};

static inline struct chunk_span chunk_span_of(enum chunk_level level, uint32_t index)
{
    const uint32_t below_root = level == CHUNK_BRANCH ? CHUNK_BRANCH_REGISTERS : CHUNK_LEAF_REGISTERS;
    const uint32_t count = level == CHUNK_ROOT ? HLL_REGISTERS : below_root;
    return (struct chunk_span){ level, index & ~(count - 1), count };
}

/* One byte that names the span. */
static inline uint8_t chunk_span_id(struct chunk_span span)
{
    return (uint8_t)(span.level << 6 | span.first / CHUNK_LEAF_REGISTERS);
}
MUST_USE bool chunk_span_parse(uint8_t id, struct chunk_span *ret_span);

/* Distinct registers in ascending order. Where a function takes a span too, they lie in it. */
struct register_list {
    struct hll_register *items;
    uint32_t count;
};

/* Merges the chunk into *h. */
void chunk_read(struct bytes chunk, struct chunk_span span, struct hll *h);
/* Removes from the list the registers that are no higher than in the chunk. */
void chunk_filter(struct bytes chunk, struct chunk_span span, struct register_list *list);
/* The union of a chunk, which may be empty, and the list. Returns the length, or 0 if there is no room. */
size_t chunk_write(struct bytes chunk, struct chunk_span span, struct register_list list,
                   uint8_t ret_chunk[CHUNK_BYTES_MAX]);

#endif
