/* SPDX-License-Identifier: Apache-2.0 */
/* turns: runs this node's commands of the level `strict`, one batch at a time (docs/internals/STRICT.md). Private to
 * src/node; workers see node/strict_gate.h.
 *
 *  (1) A turn is confirmed once a majority of the electorate, including this node, has accepted it (voter.h).
 *  (2) The node holds the region lock from the start of a turn to its end, so that turns rarely compete.
 *  (3) If the lock lacks a member, or the node may have missed a turn, a probe goes first: a turn without commands. So
 *      a node that would lose the vote refuses its clients before their commands run.
 *  (4) The wait for enrolment, for a probe and for the votes is bounded, so that clients get an error within a second.
 */
#ifndef QUIPU_NODE_STRICT_TURNS_H
#define QUIPU_NODE_STRICT_TURNS_H

#include "node/part.h"

/* Call before the step's append begins. */
void turns_seal(struct node *n);
/* Call after lock_step. True: it has asked for the lock or left it, so call both again. */
bool turns_step(struct node *n);
/* Whether the node has to be stepped every barrier_period_ms. */
bool turns_is_timed(const struct node *n);

#endif
