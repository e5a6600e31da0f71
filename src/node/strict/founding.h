/* SPDX-License-Identifier: Apache-2.0 */
/* founding: the electorate of a region that has no voters yet (electorate.h). Private to src/node.
 *
 *  (1) It consists of the region's members, and its ID is a hash of their names and epochs.
 *  (2) None of them has a history in it, so every round needs all of them (vote_quorum.h). An accepted value outlasts a
 *      change of members. So no later electorate that shares a member can choose another first configuration.
 *  (3) A node takes part only once all its configured peers have answered, unless it has ever enrolled.
 *  (4) Release 0.6.0 always votes in this electorate, and needs only a majority of the nodes that have enrolled in it.
 *      A node beside such a peer, or one that has enrolled before, does the same until the region has voters.
 *  (5) To enrol, a node adopts the state (acceptor.h) of all other members, or of half of the members, counting only
 *      those that have enrolled before. Every majority of the previous electorate includes one of them. */
#ifndef QUIPU_NODE_STRICT_FOUNDING_H
#define QUIPU_NODE_STRICT_FOUNDING_H

#include "cluster/message.h"
#include "node/part.h"

/* Notices a change of members. Call in each step, before the functions below. */
void founding_step(struct node *n, bool timed);

uint64_t founding_id(const struct node *n);   /* even, and not 0 */
uint32_t founding_size(const struct node *n); /* including this node */
/* Rule (3). */
bool founding_may_take_part(const struct node *n);

/* Rule (4). 0: the node has never enrolled. An odd ID is that of a region that still voted as release 0.5.0 did. */
uint64_t founding_enrolled_id(const struct node *n);
/* Whether the node has yet to enrol, and so may not propose. */
bool founding_must_enrol(const struct node *n);
/* Rule (5). Call in each step while the region has never had voters. is_fit: the node has caught up. */
void founding_enrol(struct node *n, bool is_fit);

/* The enrolment is an item of the members record. */
void founding_write(const struct node *n, struct buffer *out);
bool founding_recover(struct node *n, const struct member_item *item); /* false: it is another item */
void founding_discard(struct node *n);

#endif
