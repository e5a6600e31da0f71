/* SPDX-License-Identifier: Apache-2.0 */
/* apply: merges journaled blocks into the keyspace and the replica table, at run time and in recovery. Private to
 * src/node. */
#ifndef QUIPU_NODE_APPLY_H
#define QUIPU_NODE_APPLY_H

#include "node/part.h"
#include "node/staging.h"

/* The block is in the journal's file: its entries become visible and its claim holds. */
MUST_USE enum err apply_block(struct node *n, struct incoming *item);
/* The same at recovery, for a delta that may stand behind a hole: then it stays unclaimed. */
MUST_USE enum err apply_salvaged(struct node *n, struct incoming *item);
/* It is on disk: others may be told of what its writer held for settled (crdt/incarnations.h). */
void apply_synced(struct node *n, const struct incoming *item);

#endif
