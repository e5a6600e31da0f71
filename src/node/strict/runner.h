/* SPDX-License-Identifier: Apache-2.0 */
/* runner: runs the budget steps that peers have forwarded (origin.h) in this node's turns (turns.h). Private to
 * src/node.
 *
 *  (1) The node offers that while it is healthy and runs steps of its own clients, and returns all steps at other
 *      times. It makes no offer while its disk would slow the steps down (node/disk_health.h).
 *  (2) A step runs only in the first turn after the proposal in its latest permit, and once the node holds the origin's
 * earlier writes. It runs before the commands of the node's own clients, which may have arrived after the permit ended.
 *  (3) The results are sent once the turn is chosen and published. If it fails, their outcome is unknown.
 *  (4) A turn never waits for an origin. One whose steps keep missing their turns is declined.
 *  (5) Once a step has been returned or its turn has failed, no follower runs whose pipeline had begun by then.
 *  (6) A step's marks are kept until its origin reports that it has ended.
 *  (7) An origin that is a quorum together with this node also gets its results with the proposal, and is told once
 *      this node's vote is on disk. It may then reply (origin.h), whatever becomes of the turn here. */
#ifndef QUIPU_NODE_STRICT_RUNNER_H
#define QUIPU_NODE_STRICT_RUNNER_H

#include "node/strict/forward_link.h"

/* Reads a FORWARD_PERMIT after its first byte. False: it is malformed. */
bool runner_receive(struct node *n, struct peer_link *l, struct reader *r);
/* Rule (1). A step of the node's own clients has run. */
void runner_note_own_step(struct node *n);
/* False: runner_step has nothing to do. */
bool runner_is_active(const struct node *n);
void runner_step(struct node *n, bool is_healthy);
bool runner_is_offering(const struct node *n);

/* Whether a step could run in the next turn. */
bool runner_wants_turn(const struct node *n);
/* At the start of the turn with this number, while no client uses the keyspace. */
void runner_run(struct node *n, struct vote_id turn);
/* Rule (7), while its vote is pending. */
void runner_send_early(struct node *n);
/* At its end. */
void runner_report(struct node *n, bool is_confirmed);
/* Returns the steps that wait for a turn. */
void runner_return_steps(struct node *n);

#endif
