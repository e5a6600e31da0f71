/* SPDX-License-Identifier: Apache-2.0 */
/* horizon: how far each replica's entries may have been garbage collected. Private to src/node.
 *
 *  (1) Horizons are sent before entries. A node that takes entries from a peer inherits its horizon, journals it first,
 *      and passes it on.
 *  (2) A node refuses entries that both its horizon and its `complete` cover: it has them, or they were collected. */
#ifndef QUIPU_NODE_GC_HORIZON_H
#define QUIPU_NODE_GC_HORIZON_H

#include "node/part.h"

void horizons_send(struct node *n, struct peer_link *l);
void horizons_receive(struct node *n, struct peer_link *l, struct bytes body);
/* Stores a peer's horizon and returns the replica's index, or REPLICA_NONE if the link or the node has failed. */
uint32_t horizon_note(struct node *n, struct peer_link *l, const struct id128 *id, uint64_t gc_horizon);
/* Rule (1). The peer's history of the replica must match the local one. */
void horizon_inherit(struct node *n, uint32_t replica, uint64_t gc_horizon);
/* Sends the horizon to all peers and schedules its journal record. */
void horizon_publish(struct node *n, uint32_t replica);
/* Rule (2), for a delta that ends above version_collected. Returns the rest, with a new header; NULL without memory. */
MUST_USE struct shared *horizon_trim_block(struct node *n, struct incoming *item, struct bytes block);

#endif
