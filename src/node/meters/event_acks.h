/* SPDX-License-Identifier: Apache-2.0 */
/* event_acks: ends the rounds for which the replies to meters' events wait (node/peer_rounds.h). Private to src/node.
 *
 *     REPLICATED --(2)--> SUSPENDED --(3)--> RESUMED --(4)--> REPLICATED
 *                             ^-------(2)-------'
 *
 *  (1) A round ends when one peer of the region has this node's entries on disk, up to the round's commit. That covers
 *      replays too: the original is either among those entries, or came from another node, which has it as well.
 *  (2) If no member of the region is connected, or none confirms a round within the barrier timeout, all rounds end,
 *      and new ones end at once. The timeout starts when the reply would otherwise leave, and again after a stall.
 *  (3) The node then keeps one round of its own open, as a probe. Clients wait again once a probe is confirmed in time.
 *  (4) The next confirmed round covers all events that were acknowledged meanwhile.
 *  (5) From (2) to (4), the node announces OPTION_UNREPLICATED_EVENTS. So while it does not, a peer has every event
 *      that has waited for a round. */
#ifndef QUIPU_NODE_METERS_EVENT_ACKS_H
#define QUIPU_NODE_METERS_EVENT_ACKS_H

#include "node/part.h"

/* Call in each step, before the links are pumped. */
void event_acks_step(struct node *n);
uint64_t event_acks_wake_at_ms(const struct node *n);

#endif
