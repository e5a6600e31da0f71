/* SPDX-License-Identifier: Apache-2.0 */
/* staging: what waits for the next append besides the dirty counters: peers' blocks, discards, and requests to write
 * metadata records. Any part may add to it; commit.c takes it. Private to src/node. */
#ifndef QUIPU_NODE_STAGING_H
#define QUIPU_NODE_STAGING_H

#include "crdt/block.h"
#include "node/action.h"
#include "node/part.h"

/* A peer's block between link and keyspace. */
struct incoming {
    struct shared *bytes; /* the block */
    uint32_t replica;
    struct block_header header;
    bool is_continued; /* the next block belongs to the same delta (replication/reassembly.h) */
    bool raised_known; /* it has raised the replica's `known` */
};

struct incoming_list {
    struct incoming *items;
    uint32_t count, cap;
    uint64_t bytes;
    struct buffer discards; /* removed after the blocks are merged (gc/discards.h) */
};

void incoming_release(struct incoming_list *list);
const char *incoming_check(const struct node *n, const struct incoming_list *list); /* as node_check */

/* Takes over one reference to item->bytes. If that is NULL, the node fails for lack of memory. */
void staging_add_block(struct node *n, const struct incoming *item);
void staging_add_discards(struct node *n, struct bytes list);
void staging_drop_blocks(struct node *n, uint32_t replica);
const struct incoming_list *staging_blocks(const struct node *n);
struct incoming_list staging_take_blocks(struct node *n);

/* The state behind a record of this kind has changed. The next append encodes it (records.h). */
void staging_request(struct node *n, enum record_kind kind);
bool staging_is_requested(const struct node *n, enum record_kind kind);
/* The same, and clears the request. */
bool staging_take_request(struct node *n, enum record_kind kind);
bool staging_has_requests(const struct node *n);

/* The appends up to this one, which may be the next, are synced without delay (flush.h). */
void staging_expedite(struct node *n, uint64_t append);
/* Something waits until the peers' blocks received so far are on disk. Under `sync`, their sync is not deferred. */
void staging_expedite_blocks(struct node *n);

#endif
