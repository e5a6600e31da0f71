/* SPDX-License-Identifier: Apache-2.0 */
/* fork: detects and separates two histories of one replica; fork.c has the rules. Private to src/node. */
#ifndef QUIPU_NODE_FORK_H
#define QUIPU_NODE_FORK_H

#include "cluster/message.h"
#include "node/commit.h"
#include "node/peers/peer_link.h"

/* Whether a peer's claim, request or block belongs to the local history. If not, the peer is told. */
bool fork_claim_fits(struct node *n, struct peer_link *l, const struct digest_item *item, uint32_t replica);
bool fork_want_fits(struct node *n, struct peer_link *l, const struct want *want, uint32_t replica);
bool fork_block_fits(struct node *n, struct peer_link *l, const struct incoming *item); /* for a block without a gap */
/* The replica with the incarnation whose reassignment would create `part`; REPLICA_NONE if there is none. */
uint32_t fork_whole_of(const struct node *n, uint32_t part, const struct incarnation **ret_boot);
void fork_trail(struct node *n, struct peer_link *l, struct bytes body);
/* Asks the peer for its history of the replica. */
void fork_ask(struct node *n, struct peer_link *l, uint32_t replica);
void fork_copy_met(struct node *n, struct peer_link *l); /* another process runs under the own replica's id */
/* Continues under a new replica id (node/rotation.h). Writes are refused for a moment, and all links restart. */
void fork_rotate(struct node *n);
void fork_restored(struct node *n); /* see node_was_restored */
/* Returns what the reassignment under way needs of the commit in this step. */
enum commit_demand fork_step(struct node *n);
MUST_USE enum err fork_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t own_nonce);

#endif
