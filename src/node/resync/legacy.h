/* SPDX-License-Identifier: Apache-2.0 */
/* legacy: resync with peers and data directories of release 0.2.0, which has no `complete`. Private to src/node.
 *
 * That release trusts a copy of a replica up to its GC horizon, unless the copy is declared partial, and so does this
 * module. Such a peer cannot answer queries, so the node fetches the whole replica and notes which counters it has. */
#ifndef QUIPU_NODE_RESYNC_LEGACY_H
#define QUIPU_NODE_RESYNC_LEGACY_H

#include "cluster/digest.h"
#include "crdt/entry.h"

struct legacy_listing {
    uint32_t replica;     /* REPLICA_NONE: none was requested */
    uint64_t complete;    /* the peer's, at the request */
    uint64_t received_to; /* without a gap */
    uint64_t progress_ms;
    struct buffer hashes; /* of the names, as uint64_t; sorted at the end. A collision keeps an entry */
    bool has_ended;
};

struct incoming;
struct node;
struct peer_link;

/* Whether the peer collects garbage but sends no checkpoints. */
bool legacy_is_peer(const struct peer_link *l);
struct checkpoint legacy_checkpoint(const struct node *n, struct peer_link *l, uint32_t replica);
/* Whether entries above `from` may include some that the peer has collected. It would not refuse them. */
bool legacy_would_resurrect(const struct node *n, const struct peer_link *l, uint32_t replica, uint64_t from);

bool legacy_is_listing(const struct node *n, const struct peer_link *l, uint32_t replica);
void legacy_listing_request(struct node *n, struct peer_link *l, uint32_t replica);
bool legacy_listing_has_failed(const struct node *n);
/* After the end: whether the peer has collected the entry. */
bool legacy_listing_lacks(const struct node *n, struct bytes name, const struct share *share);
void legacy_block_received(struct node *n, struct peer_link *l, const struct incoming *item, struct bytes block);
/* A digest item marks the end of a listing. */
void legacy_claim_received(struct node *n, struct peer_link *l, uint32_t replica);

/* An owner that was gone before the upgrade never sends a checkpoint. Its replica counts as complete once all members
 * hold the same entries. */
bool legacy_is_agreed(const struct node *n, uint32_t replica);

#endif
