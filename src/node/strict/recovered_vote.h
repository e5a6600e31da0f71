/* SPDX-License-Identifier: Apache-2.0 */
/* recovered_vote: the writes that this node has only as a vote after a power loss (docs/internals/STRICT.md). A client
 * may have had their acknowledgement, so workers refuse to read their keys (node/undecided_keys.h). Private to
 * src/node.
 *
 *  (1) While a node of a region with strict clients runs, its members record has a marker that names the boot. A stop
 *      removes the marker. Without a power loss, the journal has every commit that the node has acknowledged.
 *  (2) A start that finds the marker of another boot treats the accepted writes that it does not hold as undecided.
 *      A backup has all that its node had acknowledged, so its marker does not count.
 *  (3) Meanwhile the marker says so instead of naming the boot. So they stay undecided in a restart or a backup.
 *  (4) They are decided once the node holds them, or has accepted another value, whose floor includes them if they were
 *      chosen. A new configuration does not suffice, since the node may lack its floor. */
#ifndef QUIPU_NODE_STRICT_RECOVERED_VOTE_H
#define QUIPU_NODE_STRICT_RECOVERED_VOTE_H

#include "cluster/message.h"
#include "node/part.h"
#include "node/undecided_keys.h"

void recovered_vote_write_marker(const struct node *n, struct buffer *members);
/* Recovery: call the first before each members record. The second returns false if the item is not a marker. */
void recovered_vote_discard_marker(struct node *n);
bool recovered_vote_recover_marker(struct node *n, const struct member_item *item);
/* Rule (2), at the end of the recovery. `keys` is the workers' empty set, which lives as long as the node. */
MUST_USE enum err recovered_vote_start(struct node *n, struct undecided_keys *keys, bool is_backup);
/* Call after acceptor_step, and before the step's append begins. Without is_supported, no vote can ever decide the
 * writes, so the node stops waiting for one. */
void recovered_vote_step(struct node *n, bool is_supported);

bool recovered_vote_is_undecided(const struct node *n);

#endif
