/* SPDX-License-Identifier: Apache-2.0 */
/* apply: merges journaled blocks into the keyspace and the replica table, at run time and in recovery. Private to
 * src/node. */
#ifndef QUIPU_NODE_REPLICATION_APPLY_H
#define QUIPU_NODE_REPLICATION_APPLY_H

#include "node/part.h"
#include "node/staging.h"

/* Merges a block that has been written to the journal, and advances the replica's version. */
MUST_USE enum err apply_block(struct node *n, struct incoming *item);
/* The same during recovery, for a delta that may follow a corrupt range; it then stays unclaimed. */
MUST_USE enum err apply_salvaged(struct node *n, struct incoming *item);
/* The block is synced, so the votes in its header may be reported to peers (crdt/incarnations.h). */
void apply_synced(struct node *n, const struct incoming *item);

#endif
