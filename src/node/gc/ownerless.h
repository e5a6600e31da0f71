/* SPDX-License-Identifier: Apache-2.0 */
/* ownerless: since when each replica that has entries has had no owner. Retirement (retire.h) counts the retention time
 * from then for a removal that has no timestamp of its own, such as ZREM, SREM or a drain.
 *
 *  (1) The time is noted when no active member is known to have the replica ID any more, and is dropped if one has it.
 *  (2) The members record holds the times, so a restart does not begin the retention again. To stay short, it has only
 *      those of the newest replicas.
 *  (3) A time holds for one version of the replica. Further entries show that the owner has been back, perhaps while
 *      this node was down, and start the time again. */
#ifndef QUIPU_NODE_GC_OWNERLESS_H
#define QUIPU_NODE_GC_OWNERLESS_H

#include "node/part.h"

struct member_item;

/* Call it often, while the node knows its cluster and can write. It does nothing unless the members may have changed.
 */
void ownerless_step(struct node *n);
/* Brings the times up to date, and replaces *since_ms with a uint64_t for each replica: 0 if this node or a connected
 * peer owns it. Returns whether any other has entries. */
bool ownerless_list(struct node *n, struct buffer *since_ms);

void ownerless_put_items(const struct node *n, struct buffer *members);
/* Whether the item is one of those. */
bool ownerless_recover(struct node *n, const struct member_item *item);
void ownerless_discard(struct node *n); /* only the last record applies */

#endif
