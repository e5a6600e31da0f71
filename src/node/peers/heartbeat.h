/* SPDX-License-Identifier: Apache-2.0 */
/* heartbeat: signs of life on a link, and what they tell beside that: how long a round trip takes, how the other's wall
 * clock stands, and that it would like to know soon what of its entries is on disk here. Private to src/node. */
#ifndef QUIPU_NODE_HEARTBEAT_H
#define QUIPU_NODE_HEARTBEAT_H

#include "node/part.h"

void heartbeat_send(struct node *n, struct peer_link *l);
void heartbeat_ping(struct node *n, struct peer_link *l, struct bytes token);
void heartbeat_pong(struct node *n, struct peer_link *l, struct bytes token);

#endif
