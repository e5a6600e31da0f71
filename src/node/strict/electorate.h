/* SPDX-License-Identifier: Apache-2.0 */
/* electorate: the members of this node's region, and whether this node may vote among them. Private to src/node.
 *
 *  (1) Nodes exchange votes only while they agree on the members and their epochs.
 *  (2) A node votes, and runs turns, only for an electorate in which it has enrolled. The journal records that. An
 *      empty, restored, copied or corrupt data directory has no enrolment.
 *  (3) To enrol, it adopts the state (acceptor.h) of other members: of half of the electorate, counting only those that
 *      have enrolled before. Every majority includes one of them. In a new cluster there are none, so the states of
 *      all members also suffice, once every configured peer has answered.
 *  (4) A node that expects peers and has never met one has no electorate.
 *  (5) For a node that is enrolled, a member that joins is a learner, and not part of the electorate. A new node asks
 *      for floors only once it has caught up. The learners are promoted when all that are connected have asked and
 *      can enrol, or when a voter counts them. The journal records that before the node reveals its floor.
 *  (6) A node runs Paxos once all members of its region are connected and support it, or one of them runs it. That
 *      changes the electorate's ID, and is never undone. Until then the node votes as release 0.5.0 does. */
#ifndef QUIPU_NODE_STRICT_ELECTORATE_H
#define QUIPU_NODE_STRICT_ELECTORATE_H

#include "cluster/membership.h"
#include "cluster/message.h"
#include "node/strict/frontier.h"

/* Notices a change of members. Call in each step, before the functions below. */
void electorate_step(struct node *n, bool timed);
/* Rule (3). is_urgent: a client or a peer waits. */
void electorate_enrol(struct node *n, bool is_urgent);

uint64_t electorate_id(const struct node *n);   /* a hash, never 0 */
uint32_t electorate_size(const struct node *n); /* including this node */
bool electorate_is_majority(const struct node *n, uint32_t count);
bool electorate_includes(const struct node *n, const struct member *m);
bool electorate_is_enrolled(const struct node *n);
bool electorate_was_ever_enrolled(const struct node *n);

/* The enrolment and each learner are items of the members record. */
void electorate_write(const struct node *n, struct buffer *out);
bool electorate_recover(struct node *n, const struct member_item *item); /* false: it is another item */
void electorate_discard(struct node *n);

#endif
