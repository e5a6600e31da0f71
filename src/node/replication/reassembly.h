/* SPDX-License-Identifier: Apache-2.0 */
/* reassembly: joins the blocks that a link delivers into one that ends at a commit boundary. Private to src/node.
 *
 * A sender cuts a delta into frames, and omits the entries that later commits have superseded. So only the last frame
 * leaves the receiver with whole commits, and each earlier one names the seq of that boundary (FRAME_PART).
 *
 *  (1) Such blocks are held in memory. They are not accepted yet, so nothing is journaled, merged or confirmed, and
 *      they are dropped with their link.
 *  (2) At the boundary they become one block for each incarnation, and thus one journal record. These blocks are
 *      written in one append and merged in one step (merge_queue.h).
 *  (3) A link holds about config.held_bytes_max at most, and blocks that have been arriving for config.held_ms_max.
 *      Beyond either the node is catching up: it accepts the blocks as they arrive, until the boundary. So a transfer
 *      that is interrupted again and again makes progress. One pause of the sender does not exceed the time. The time
 *      runs on if the sender starts again, as it does for each repeated request. */
#ifndef QUIPU_NODE_REPLICATION_REASSEMBLY_H
#define QUIPU_NODE_REPLICATION_REASSEMBLY_H

#include "base/alloc.h"
#include "crdt/block.h"
#include "node/part.h"

#define HELD_BYTES_MAX_DEFAULT (1u << 20) /* one delta is merged in one step, which must stay well below a timeout */
#define HELD_MS_MAX_DEFAULT 1000u

/* The blocks of one replica, on their way to a boundary. */
struct partial_delta {
    uint32_t replica;
    bool is_catching_up; /* rule (3) */
    uint64_t to, boundary;
    uint64_t arrived_ms, held_ms; /* when the last block came, and the time that counts toward rule (3) */
    struct buffer blocks;         /* each after its length, u32 */
    struct block_writer writer;   /* of the last */
};

/* Per link. Zero-initialized is empty. */
struct reassembly {
    struct partial_delta *items;
    uint32_t count, cap;
};

static inline void reassembly_release(struct reassembly *r)
{
    for (uint32_t i = 0; i < r->count; i++) buffer_release(&r->items[i].blocks);
    mem_free(r->items);
    *r = (struct reassembly){ 0 };
}

/* A valid delta from a link. */
struct received_block {
    struct bytes bytes;
    struct block_header header;
    uint32_t replica;
    uint64_t seq_last; /* of its last entry */
    uint64_t boundary; /* from its FRAME_PART; otherwise 0 */
};

/* False: the caller handles the block as it is. Otherwise it handles those in *ret_ready, if any, and releases that
 * buffer. Each of them follows its length, u32. */
MUST_USE bool reassembly_take(struct node *n, struct peer_link *l, const struct received_block *block,
                              struct buffer *ret_ready);
/* Forgets the transfers whose entries the node has accepted meanwhile, as from another peer. */
void reassembly_prune(const struct node *n, struct peer_link *l);

#endif
