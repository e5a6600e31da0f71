/* SPDX-License-Identifier: Apache-2.0 */
/* heartbeat: PING and PONG. Besides liveness they give the round-trip time and the peer's clock, and a PING asks
 * for a prompt confirmation of the sender's entries. Private to src/node. */
#ifndef QUIPU_NODE_PEERS_HEARTBEAT_H
#define QUIPU_NODE_PEERS_HEARTBEAT_H

#include "node/part.h"

void heartbeat_send(struct node *n, struct peer_link *l);
void heartbeat_ping(struct node *n, struct peer_link *l, struct bytes token);
void heartbeat_pong(struct node *n, struct peer_link *l, struct bytes body);

#endif
