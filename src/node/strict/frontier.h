/* SPDX-License-Identifier: Apache-2.0 */
/* frontier: a set of writes, as a position in each replica. Private to src/node.
 *
 * A version alone does not prove that a node has a write, since a delta omits entries that were superseded beyond its
 * end. So a position also has the replica's `complete` (gc/checkpoint.h). Comparisons leave out the replicas of other
 * regions' members, so that no turn waits for a distant link. A failed allocation sets n->failed. */
#ifndef QUIPU_NODE_STRICT_FRONTIER_H
#define QUIPU_NODE_STRICT_FRONTIER_H

#include "node/part.h"

struct writes;

struct position {
    uint64_t known, complete, incarnation_id; /* as in struct replica_version */
};

struct frontier {
    struct position *positions; /* by replica index */
    uint32_t count;
};

static inline void frontier_release(struct frontier *f)
{
    mem_free(f->positions);
    *f = (struct frontier){ 0 };
}

/* Sets it to what this node has merged, and has published of its own writes. */
void frontier_capture(struct node *n, struct frontier *f);
/* For a frontier that the node holds. */
void frontier_raise(struct node *n, struct frontier *f, const struct frontier *to);
/* The same for one replica, of which the node holds all entries up to `seq`. */
void frontier_extend_to(struct node *n, struct frontier *f, uint32_t replica, uint64_t seq);
/* Sets it to a floor that the node holds, and the writes, which may be none. */
void frontier_of_value(struct node *n, struct frontier *f, const struct frontier *floor, const struct writes *writes);

/* Whether this node's versions are at least those of f. */
bool frontier_is_reached(const struct node *n, const struct frontier *f);
/* Whether this node has merged all of it, with the same histories. */
bool frontier_is_held(const struct node *n, const struct frontier *f);
/* Asks the peer for what is missing and will not come from its owner. The node has lacked it since since_ms. */
void frontier_fetch(struct node *n, const struct frontier *f, struct peer_link *source, uint64_t since_ms);

void frontier_write(const struct node *n, const struct frontier *f, struct buffer *out);
/* Adds unknown replicas to the table. False: it is malformed, or the table is full. */
bool frontier_read(struct node *n, struct reader *r, struct frontier *f);

#endif
