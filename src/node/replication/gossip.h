/* SPDX-License-Identifier: Apache-2.0 */
/* gossip: incoming digests, requests and blocks. Private to src/node. */
#ifndef QUIPU_NODE_REPLICATION_GOSSIP_H
#define QUIPU_NODE_REPLICATION_GOSSIP_H

#include "node/peers/peer_link.h"

/* Larger entries from peers are refused. A block ends after the entry that reaches its target size, so every accepted
 * entry can be forwarded in one frame. */
#define PEER_ENTRY_BYTES_MAX (FRAME_BODY_BYTES_MAX - (64u << 10))

void gossip_digest(struct node *n, struct peer_link *l, struct bytes body);
void gossip_range_requests(struct node *n, struct peer_link *l, struct bytes body);
void gossip_block(struct node *n, struct peer_link *l, struct bytes body);
void gossip_compressed(struct node *n, struct peer_link *l, struct bytes body); /* the same, as FRAME_LZ4 */
void gossip_part(struct node *n, struct peer_link *l, struct bytes body);       /* one of those two, as FRAME_PART */
/* Takes a block of a strict turn that has been chosen (strict/proposer.h), if the node can do so now. */
bool gossip_takes_chosen(struct node *n, uint32_t replica);
void gossip_chosen(struct node *n, struct bytes block);

#endif
