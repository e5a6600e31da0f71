/* SPDX-License-Identifier: Apache-2.0 */
/* discards: lists of entry versions, grouped by counter, and their removal from the keyspace. The same bytes serve as a
 * query, an answer and a journal record (docs/internals/FORMATS.md). Private to src/node.
 *
 *  (1) A version names the incarnation that wrote it, so it never matches an entry of a divergent history.
 *  (2) A counter's versions are removed together: one of them may hold the baseline that clears another.
 *  (3) A node never removes an entry of its current replica. */
#ifndef QUIPU_NODE_GC_DISCARDS_H
#define QUIPU_NODE_GC_DISCARDS_H

#include "keyspace/gc/discard.h"
#include "node/part.h"

/* Appends one counter, unless it has no versions. */
void discards_put(const struct node *n, struct buffer *list, const struct counter_versions *counter);
/* Reads one counter and leaves out versions that are not in the local history. False at the end or if r has failed. */
bool discards_next(const struct node *n, struct reader *r, struct counter_versions *ret_counter);
bool discards_are_valid(const struct node *n, struct bytes list);

/* Removes the versions of a journaled list, and raises the GC horizons to them. Also used at recovery. */
MUST_USE enum err discards_remove(struct node *n, struct bytes list);
/* Reports the removals up to this append to the peers. */
void discards_synced(struct node *n, uint64_t append);

#endif
