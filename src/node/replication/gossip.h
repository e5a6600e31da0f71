/* SPDX-License-Identifier: Apache-2.0 */
/* gossip: what comes in (gossip.c), and what is asked for (chase.c). Private to src/node. */
#ifndef QUIPU_NODE_GOSSIP_H
#define QUIPU_NODE_GOSSIP_H

#include "node/commit.h"
#include "node/peers/peer_link.h"

struct node;
void gossip_digest(struct node *n, struct peer_link *l, struct bytes body);
void gossip_wants(struct node *n, struct peer_link *l, struct bytes body);
void gossip_block(struct node *n, struct peer_link *l, struct bytes body);
void gossip_compressed(struct node *n, struct peer_link *l, struct bytes body); /* the same, as FRAME_LZ4 */
void gossip_round(struct node *n);
bool gossip_is_behind(struct node *n);
bool gossip_has_source(struct node *n, uint32_t replica, uint64_t above); /* some peer claims more of it */

/* What a peer says of the replica has changed. */
void chase_heard(struct node *n, uint32_t replica, uint64_t claimed);
/* The peer sends a replica that its owner has come to send: it is told to stop, unless older entries are awaited. */
void chase_withdraw(struct node *n, struct peer_link *l, uint32_t replica);
/* Whether an older block is taken in, since it was asked for; then the rest of it is waited for. */
bool chase_mends(struct node *n, const struct peer_link *l, const struct incoming *item);

#endif
