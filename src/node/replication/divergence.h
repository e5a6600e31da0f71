/* SPDX-License-Identifier: Apache-2.0 */
/* divergence: detects and separates two histories of one replica; divergence.c has the rules. Private to src/node. */
#ifndef QUIPU_NODE_REPLICATION_DIVERGENCE_H
#define QUIPU_NODE_REPLICATION_DIVERGENCE_H

#include "cluster/message.h"
#include "node/commit.h"
#include "node/peers/peer_link.h"

/* Whether a peer's digest item, request or block belongs to the local history. If not, the peer is told. */
bool divergence_digest_matches(struct node *n, struct peer_link *l, const struct digest_item *item, uint32_t replica);
bool divergence_request_matches(struct node *n, struct peer_link *l, const struct range_request *request,
                                uint32_t replica);
/* The block must leave no gap. */
bool divergence_block_matches(struct node *n, struct peer_link *l, const struct incoming *item);
/* The replica with the incarnation whose reassignment would create `reassigned`; REPLICA_NONE if there is none. */
uint32_t divergence_origin_of(const struct node *n, uint32_t reassigned, const struct incarnation **ret_incarnation);
void divergence_receive_history(struct node *n, struct peer_link *l, struct bytes body);
/* Asks the peer for its history of the replica. */
void divergence_request_history(struct node *n, struct peer_link *l, uint32_t replica);
void divergence_clone_met(struct node *n, struct peer_link *l); /* another process uses this node's replica ID */
/* Continues under a new replica id (node/rotation.h). Writes are refused for a moment, and all links restart. */
void divergence_rotate(struct node *n);
/* The same at once, for a node that has aborted a proposal (commit.h). All appends must be finished. */
void divergence_abandon_replica(struct node *n);
void divergence_restored(struct node *n); /* see node_was_restored */
/* Returns what a reassignment in progress demands of this step's commit. */
enum commit_demand divergence_step(struct node *n);
uint64_t divergence_wake_at_ms(const struct node *n);
MUST_USE enum err divergence_reassign(struct node *n, uint32_t replica, uint64_t divergence,
                                      uint64_t own_incarnation_id);

#endif
