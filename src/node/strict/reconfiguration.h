/* SPDX-License-Identifier: Apache-2.0 */
/* reconfiguration: suggests the next voters from the member list. Only a vote makes a suggestion count (electorate.h),
 * so the rules here serve availability alone. Private to src/node.
 *
 *  (1) The first configuration has all members of the region, and is suggested once all are connected and fit. A node
 *      without members waits for its first strict command.
 *  (2) Members that are fit (announcer.h) are added, up to VOTERS_MAX, or get a seat with their new token. Voters that
 *      retire, or are no longer members of the region, are dropped.
 *  (3) Voters that do not answer are dropped as far as new ones replace them. One more is dropped to make an even
 *      number odd, down to three, since that needs one vote fewer. They are added again when they are back.
 *      A voter stays forced out until it answers.
 *  (4) A suggestion needs a reachable quorum of both the current and the next voters.
 *  (5) Without clients, the voters start a round for it one after another, so that they rarely compete.
 *  (6) A node that leaves stays until a quorum of the next voters has the configuration on disk, unless all members
 *      of the region leave. With --forget-after-ms a stopped node may never return, so a stopping voter does the same
 *      if the next voters can bear as many failures as the current ones. One of those may have happened unnoticed.
 *  (7) Once all members of the region are fit and moving to the same name, the suggestion renames the region,
 *      unless that name has voters. */
#ifndef QUIPU_NODE_STRICT_RECONFIGURATION_H
#define QUIPU_NODE_STRICT_RECONFIGURATION_H

#include "node/part.h"
#include "node/strict/configuration.h"

/* Call after announcer_step. */
void reconfiguration_step(struct node *n, bool timed);
/* Whether all members of the region are connected and fit, as rule (1) requires. */
bool reconfiguration_can_found(const struct node *n);
/* Rules (1) to (4), and (7). False: no change is needed or possible. */
bool reconfiguration_suggest(const struct node *n, struct configuration *ret_next);
/* Rule (5): when this node should run a probe. UINT64_MAX: it has no reason to. */
uint64_t reconfiguration_due_ms(const struct node *n);

/* Whether the region has a quorum now, and the members that stay would have none without this node. */
bool reconfiguration_needs_node(const struct node *n);
/* Rule (6), for a node that is told to stop. Returns whether it retires. */
bool reconfiguration_prepare_stop(struct node *n);
/* Rule (6): whether the node retires, and the region has yet to replace it. */
bool reconfiguration_is_awaited(const struct node *n);

#endif
