/* SPDX-License-Identifier: Apache-2.0 */
/* piece: one shard's part of the commit that is being taken. Private to the keyspace.
 *
 * Who takes a commit drains all dirty lists first. That tells how many entries each piece will have, and so its seqs.
 * He then encodes the pieces from the front. Those of a large commit are offered to the workers meanwhile, who encode
 * from the back (keyspace_help), each piece into a block of its own:
 *
 *   taker  -->  [ shard 0 | shard 1 | shard 2 | ... | shard 14 | shard 15 ]  <--  workers
 *
 *  (1) The commit's block has the same bytes, whoever encoded what.
 *  (2) A piece is under its shard's lock, and nobody waits for a helper any longer than for that. When the taker comes
 *      to a piece he withdraws the offer, appends what is there, and does the rest himself.
 *  (3) A helper encodes plain entries, and leaves the piece at the first that is not: those need what only the taker
 *      may read. He also leaves it when he gets no memory, or has done enough. */
#ifndef QUIPU_COUNT_KEYSPACE_PIECE_H
#define QUIPU_COUNT_KEYSPACE_PIECE_H

#include "keyspace/merge/keyspace_replica.h"

#include <stdatomic.h>

/* More than a worker commits by itself: commits fall behind, and the others have nothing better to do. */
#define PIECES_OFFERED_ENTRIES_MIN 2048u

/* Where entries go, and what they are numbered by. */
struct taking {
    uint64_t commit, seq_first;
    struct batch *batch;
    struct block_writer *block;
    const struct trail *loose; /* the own trail while a boot of it is loose; else NULL */
    uint64_t stood;            /* own entries up to this seq may have stood when such a boot began */
    bool is_help;
};

struct piece {
    uint32_t first, count; /* its entries, among those of the commit */
    size_t bytes;          /* room that is enough for them, as far as can be known */
    bool is_offered;       /* changed by the taker alone */
    /* A helper's; empty again once the taker has it. */
    struct taking taking;
    struct batch batch;
    struct buffer out;
    struct block_writer block;
};

struct pieces {
    _Atomic(uint64_t) *offers; /* a bit for each shard whose piece no helper has come for */
    /* The taker's. */
    uint32_t *shards; /* that have a piece, in the order of their seqs */
    uint32_t count, done;
    uint32_t entries;
    struct piece of[]; /* by shard */
};

struct pieces *pieces_new(uint32_t shards);          /* NULL without memory */
void pieces_free(struct pieces *p, uint32_t shards); /* NULL is fine */

#endif
