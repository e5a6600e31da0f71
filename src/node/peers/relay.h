/* SPDX-License-Identifier: Apache-2.0 */
/* relay: two members whose link is bad talk through a third (docs/internals/RELAY.md). This file sends and forwards
 * their messages, tunnel.h makes a link of them, and link_monitor.h decides when to use one. Private to src/node.
 *
 *  (1) Messages travel only on direct links that have completed the handshake, so both ends have passed the relay's own
 *      authentication. The relay names the origin itself. It never forwards into a tunnel, so there is one hop.
 *  (2) The relay keeps no state. If it has no link to the destination, or RELAY_QUEUE_BYTES_MAX are unsent there, it
 *      drops the message and tells the origin.
 *  (3) A node takes messages only from members whose direct link it would accept. */
#ifndef QUIPU_NODE_PEERS_RELAY_H
#define QUIPU_NODE_PEERS_RELAY_H

#include "cluster/relay_message.h"
#include "node/part.h"

#define RELAY_QUEUE_BYTES_MAX (8u << 20) /* above the largest frame, and below LINK_UNREAD_BYTES_MAX */

/* Has peering_step called by then. */
void relay_wake_by(struct node *n, uint64_t at_ms);

/* Whether the link's peer can forward messages for this node. */
bool relay_can_carry(const struct node *n, const struct peer_link *l);
/* Sets the addressing fields. The carrier may also be a link to the member itself. */
void relay_send(struct node *n, struct peer_link *carrier, uint32_t member, struct relay_message message);
/* Forwards a FRAME_RELAY and returns MEMBER_NONE, or returns the member that has sent it to this node. */
uint32_t relay_receive(struct node *n, struct peer_link *carrier, struct bytes body, struct relay_message *ret_message);

#endif
