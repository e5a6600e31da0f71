/* SPDX-License-Identifier: Apache-2.0 */
/* backlog: an index of one replica's latest entries in seq order, so that a peer's missing entries can be read from the
 * keyspace without a scan. It holds positions, not entries. A superseded entry is skipped, since its newer version
 * comes later in the same order.
 *  (1) Every live entry with floor < seq <= top has a position.
 *  (2) It is bounded: dropping the oldest positions raises the floor. A peer below the floor needs a full scan. */
#ifndef QUIPU_CLUSTER_BACKLOG_H
#define QUIPU_CLUSTER_BACKLOG_H

#include "base/err.h"
#include "keyspace/keyspace.h"

#include <stdint.h>

struct backlog_position {
    uint64_t seq;
    cell_ref cell;
};

struct backlog {
    struct backlog_position *positions; /* a ring; cap is a power of two */
    uint32_t first, count, cap, cap_max;
    uint64_t floor, top;
};

/* cap_max, a power of two, limits the ring. The backlog covers nothing up to floor. */
void backlog_init(struct backlog *b, uint32_t cap_max, uint64_t floor);
void backlog_release(struct backlog *b);
/* Sets cap_max to the largest power of two within `positions`, at least 64. A larger ring keeps its size until
 * backlog_trim shrinks it. */
void backlog_limit(struct backlog *b, uint32_t positions);
/* Drops all positions and sets the floor. */
void backlog_clear(struct backlog *b, uint64_t floor);
/* seq must be above all earlier ones. Without memory, the oldest position is dropped. */
void backlog_add(struct backlog *b, uint64_t seq, cell_ref cell);
/* A hint that the entry with this seq, which may be 0, was superseded and need not be looked up. It does not search, so
 * it works only if every later seq has a position, as for the node's own replica. */
void backlog_supersede(struct backlog *b, uint64_t seq);
/* The number of positions in (from, to] that are not marked as superseded. */
uint32_t backlog_count_live(const struct backlog *b, uint64_t from, uint64_t to);
/* Drops the positions up to seq, which no peer should need, except for the latest `kept`. Shrinks a ring that is then
 * mostly empty. */
void backlog_trim(struct backlog *b, uint64_t seq, uint32_t kept);
/* Declares that every live entry up to top has been added. */
void backlog_raise(struct backlog *b, uint64_t top);

/* The header of a delta that starts after `from`, as the replica's history has it. */
struct block_header delta_header(const struct replicas *replicas, uint32_t replica, uint64_t from);

/* Writes a DELTA block of about bytes_goal that starts after `from` (floor <= from < top). It ends between entries, and
 * at the latest where the next incarnation begins. *ret_to is its end. */
struct backlog_request {
    struct keyspace *keyspace;
    const struct replicas *replicas;
    uint32_t replica;
    uint64_t from;
    uint32_t bytes_goal;
};
MUST_USE enum err backlog_write_delta(const struct backlog *b, const struct backlog_request *request,
                                      struct buffer *out, uint64_t *ret_to);

#endif
