/* SPDX-License-Identifier: Apache-2.0 */
/* fork: two histories of one replica; fork.c says how they become two replicas. Private to src/node. */
#ifndef QUIPU_NODE_FORK_H
#define QUIPU_NODE_FORK_H

#include "cluster/message.h"
#include "node/commit.h"
#include "node/peers/peer_link.h"

/* Whether what a peer claims, asks for or sends belongs to the history that is here. If not it is told. */
bool fork_claim_fits(struct node *n, struct peer_link *l, const struct digest_item *item, uint32_t replica);
bool fork_want_fits(struct node *n, struct peer_link *l, const struct want *want, uint32_t replica);
bool fork_block_fits(struct node *n, struct peer_link *l, const struct incoming *item); /* it leaves no gap */
/* The replica that still has the boot of which `part` is made once that is split off; REPLICA_NONE if none has. */
uint32_t fork_whole_of(const struct node *n, uint32_t part, const struct boot **ret_boot);
void fork_trail(struct node *n, struct peer_link *l, struct bytes body);
/* The peer is to show its trail of the replica. */
void fork_ask(struct node *n, struct peer_link *l, uint32_t replica);
void fork_copy_met(struct node *n, struct peer_link *l); /* another process runs under the own replica's id */
/* Continues under a new replica id (node/rotation.h). Writes are refused for a moment, and all links restart. */
void fork_rotate(struct node *n);
void fork_restored(struct node *n); /* see node_was_restored */
/* Returns what the reassignment under way needs of the commit in this step. */
enum commit_demand fork_step(struct node *n);
MUST_USE enum err fork_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t own_nonce);

#endif
