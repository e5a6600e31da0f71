/* SPDX-License-Identifier: Apache-2.0 */
/* founding: the electorate of a region without voters (electorate.h), and the nodes that a node has to hear from before
 * it trusts its own knowledge of them. Private to src/node.
 *
 *  (1) The electorate consists of the region's members, and its ID is a hash of their names and epochs.
 *  (2) None of them has a history in it, so every round needs all of them (vote_quorum.h). An accepted value outlasts a
 *      change of members. So no later electorate that shares a member can choose another first configuration.
 *  (3) A node takes part only once it knows its cluster, and all its configured peers have answered (bootstrap.h).
 *  (4) A quorum that is no majority also waits for all members of the region, since one may have voted under another
 *      name. Without an intact voter its configuration may be outdated, so it waits for the configured peers too.
 *  (5) A node that starts as the only voter must know its cluster, and catch up with the members that are new to it. */
#ifndef QUIPU_NODE_STRICT_FOUNDING_H
#define QUIPU_NODE_STRICT_FOUNDING_H

#include "node/part.h"
#include "node/strict/configuration.h"

/* Notices a change of members. Call in each step, before the functions below. is_behind: for rule (5). */
void founding_step(struct node *n, const struct configuration *current, bool is_behind, bool timed);

uint64_t founding_id(const struct node *n);   /* even, and not 0 */
uint32_t founding_size(const struct node *n); /* including this node */
/* Rule (3). */
bool founding_may_take_part(const struct node *n);
/* Rules (4) and (5), given the intact voters that the node reaches. is_override: its quorum is no majority. */
bool founding_awaits_nodes(const struct node *n, uint32_t intact, bool is_override);

#endif
