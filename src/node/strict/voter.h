/* SPDX-License-Identifier: Apache-2.0 */
/* voter: decides the requests for this node's acceptor (acceptor.h), its own and its peers'. Private to src/node.
 *
 *  (1) It votes only in its current electorate, and answers a peer only once the vote is on disk.
 *  (2) A request to take over waits while another node is taking turns that its sender has not heard of. So a node
 *      that returns from a partition does not displace that one. The rounds that choose the first voters are no
 *      turns, and delay no request. */
#ifndef QUIPU_NODE_STRICT_VOTER_H
#define QUIPU_NODE_STRICT_VOTER_H

#include "node/strict/vote_link.h"

/* Returns as vote_link_receive does. */
enum vote_message voter_receive(struct node *n, struct peer_link *l, struct bytes body, struct vote_id *ret_id);
/* Call after electorate_step, and before the step's append begins. */
void voter_step(struct node *n);
/* Whether the node has to be stepped every barrier_period_ms. */
bool voter_is_timed(const struct node *n);
/* The node wants a turn, so it fetches what it lacks without delay. */
void voter_set_urgent(struct node *n, bool is_urgent);

/* The highest proposal number that the node knows of. */
uint64_t voter_highest(const struct node *n);
/* Of the phase 2 requests that it has made or received, the one with the highest number. */
struct vote_id voter_latest_proposal(const struct node *n);
/* When it last gave its vote. */
uint64_t voter_voted_ms(const struct node *n);
/* Whether the acceptor's value is this proposal of that peer, and the vote for it is on disk. */
bool voter_has_accepted(const struct node *n, const struct peer_link *l, struct vote_id id);
/* Whether a link is so new that the node may have missed a request on it. */
bool voter_may_have_missed_turn(const struct node *n);
/* Gives the node's own request this number, and fills in what rule (2) needs. */
void voter_open(struct node *n, struct vote_request *request, uint64_t number);
/* Votes on the node's own request. False: it refuses. The vote counts after acceptor_persist. */
bool voter_vote_own(struct node *n, const struct vote_request *request);

#endif
