/* SPDX-License-Identifier: Apache-2.0 */
/* writes: the blocks of a strict turn's commit, as part of a proposal (acceptor.h). Private to src/node.
 *
 * They are encoded as a length u32 and a delta block each. The blocks are consecutive, and omit nothing. */
#ifndef QUIPU_NODE_STRICT_WRITES_H
#define QUIPU_NODE_STRICT_WRITES_H

#include "crdt/block.h"
#include "node/part.h"
#include "node/undecided_keys.h"

#define WRITES_BYTES_MAX (255u << 20) /* they have to fit one journal record */

/* Zero-initialized, there are none. */
struct writes {
    struct shared *bytes;
    uint32_t replica;
    struct block_header header; /* as if they were one block */
};

static inline struct bytes writes_view(const struct writes *w)
{
    return w->bytes ? bytes_of(w->bytes->ptr, w->bytes->len) : bytes_of(NULL, 0);
}

/* Replaces *w with another reference to `from`, or with none for NULL. */
static inline void writes_set(struct writes *w, const struct writes *from)
{
    const struct writes copy = from ? *from : (struct writes){ 0 };
    if (copy.bytes) shared_hold(copy.bytes);
    shared_drop(w->bytes);
    *w = copy;
}

/* Replaces *w with a copy of these bytes, which may be empty. False: they are malformed, or the node has failed. */
bool writes_read(struct node *n, struct bytes encoded, struct writes *w);
/* Takes the next block from a reader over valid writes. */
struct bytes writes_next_block(struct reader *r);
/* Fills an empty set with the keys that they change. There must be writes. ERR_NOMEM, ERR_CORRUPT. */
MUST_USE enum err writes_list_keys(struct node *n, const struct writes *w, struct undecided_keys *keys);

/* Whether this node has merged or published all of them. */
bool writes_are_held(const struct node *n, const struct writes *w);
/* Whether they continue a history that this node has reassigned, so that it can never merge them. The node must have
 * held the entries that precede them. */
bool writes_are_obsolete(const struct node *n, const struct writes *w);

#endif
