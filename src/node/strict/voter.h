/* SPDX-License-Identifier: Apache-2.0 */
/* voter: this node's votes on strict turns, its own and its peers' (docs/internals/STRICT.md). Private to src/node.
 *
 * The floor is everything that the turns which it has accepted saw or wrote. Safety rests on three rules:
 *  (1) It accepts a turn only if that had seen the floor when it began.
 *  (2) It answers only when all that the turn saw or wrote is on its disk, and has become part of the floor.
 *  (3) After a restart or a reassignment, the floor is all that the node holds.
 * Two more decide which of two concurrent turns fails:
 *  (4) It refuses a ballot that is not above the last one that it has accepted or used. So a node that wakes from a
 *      stall cannot displace the node that has taken over.
 *  (5) A request waits while another node is taking turns that its sender has not heard of. So a node that returns from
 *      a partition cannot displace it either. */
#ifndef QUIPU_NODE_STRICT_VOTER_H
#define QUIPU_NODE_STRICT_VOTER_H

#include "node/strict/vote_link.h"

void voter_receive(struct node *n, struct peer_link *l, struct bytes body);
/* Call after electorate_step, and before the step's append begins. */
void voter_step(struct node *n);
/* Whether the node has to be stepped every barrier_period_ms. */
bool voter_is_timed(const struct node *n);
/* Rule (3). The node's own turn loses its vote. */
void voter_reset_floor(struct node *n);
/* Own clients wait, so the node enrols and fetches what it lacks without delay. */
void voter_set_urgent(struct node *n, bool is_urgent);

/* Whether the node has accepted the latest turn that it knows of, and cannot have missed a request. */
bool voter_is_current(const struct node *n);
/* Starts an own turn: sets its ballot and `before`. */
void voter_open(struct node *n, struct vote_request *request);
/* Whether no other node has used that ballot or a higher one, as far as this node knows. */
bool voter_leads(const struct node *n, uint64_t ballot);
/* Votes on the own turn. If it accepts, the vote counts once *ret_append is synced. */
bool voter_accept_own(struct node *n, const struct vote_request *request, uint64_t *ret_append);
/* The own turn was not confirmed. */
void voter_note_failure(struct node *n);

#endif
