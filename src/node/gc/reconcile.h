/* SPDX-License-Identifier: Apache-2.0 */
/* reconcile: removes the entries whose tombstones were collected while this node was away. Private to src/node.
 *
 * The node walks its keyspace and sends a peer the versions of each counter that has one below the peer's GC horizons.
 * The peer answers with those that it lacks although its `complete` covers them, or has a later tombstone for. Deltas
 * flow meanwhile, and horizon.c refuses what the local `complete` covers. Together this is the merge of an
 * observed-remove set, so any peer will do.
 *
 * A collection's TTL is stored in its head, apart from the members that it has ended. So the heads are listed in a
 * second walk, once the members are removed. Otherwise an expired key would exist again in between.
 *
 * An interrupted run needs no cleanup: the differing fingerprints start another. */
#ifndef QUIPU_NODE_GC_RECONCILE_H
#define QUIPU_NODE_GC_RECONCILE_H

#include "node/part.h"

bool reconcile_may_remove(const struct node *n);
/* Removes a list of versions (discards.h) here and on all connected peers. */
void reconcile_retire(struct node *n, struct bytes list);
void reconcile_step(struct node *n);
void reconcile_receive(struct node *n, struct peer_link *l, struct bytes body);

#endif
