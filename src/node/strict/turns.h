/* SPDX-License-Identifier: Apache-2.0 */
/* turns: runs this node's commands of the level `strict`, and the steps that peers have forwarded (runner.h), one batch
 * at a time (docs/internals/STRICT.md). Private to src/node; workers see node/strict_gate.h.
 *
 *   idle -> locking -> [probing] -> draining -> running -> [flushing] -> voting -+-> publishing -> idle
 *                                                                                +-> abandoning -> idle
 *
 *  (1) A turn's writes are one commit, which is published, and its replies sent, only once it is chosen (proposer.h).
 *  (2) From its first command until then, nothing else writes the node's own entries, or reads a key that it has
 *      written. Other keys may be read once its commands have ended.
 *  (3) If it is not chosen in time, the node undoes the commit, and continues under a new replica ID. It does so only
 *      a few times in a row, and refuses its clients otherwise.
 *  (4) The node holds the region lock from the start of a turn to its end, so that turns rarely compete. If an
 *      origin may have acknowledged the writes that it undoes, it holds the lock until it has its new ID. The next
 *      holder then fetches them, as it does the writes of an unreachable member.
 *  (5) If the lock lacks a member, or the node may have missed a turn, a probe goes first. So a node that would lose
 *      the vote refuses its clients before their commands run.
 *  (6) A node probes even without clients if it has accepted a value and does not learn the outcome, or to change the
 *      voters. In a region that has never had a strict client, it does so without the lock.
 *  (7) The wait to become a voter, for a probe and for the votes is bounded, so that clients get an error within a
 *      second.
 *  (8) A reply does not wait for the sync of the published commit, so after a power loss only acceptors may have its
 *      writes. When a restarted node first reaches a quorum, it holds its other clients for a limited time, while a
 *      probe recovers those writes. Without a quorum, it refuses to read the keys of its own vote (recovered_vote.h).
 *
 * A node that is alone in its region publishes its writes at once; rules (1) to (3) do not apply. */
#ifndef QUIPU_NODE_STRICT_TURNS_H
#define QUIPU_NODE_STRICT_TURNS_H

#include "node/bottleneck.h"
#include "node/commit.h"
#include "node/strict_gate.h"

/* Ends a turn that is publishing or abandoning its writes. Call before the work that rule (2) holds back. */
void turns_conclude(struct node *n);
/* Call before the step's append begins, with the demand of that work. Returns the demand that applies. */
enum commit_demand turns_seal(struct node *n, enum commit_demand demand);
/* Call after lock_step. True: it has asked for the lock, left it or made a proposal, so call both again. */
bool turns_step(struct node *n);
/* Rule (8). Call once per step. */
bool turns_awaits_recovery(struct node *n);
/* Whether the node has to be stepped every barrier_period_ms. */
bool turns_is_timed(const struct node *n);
/* Why a command would be refused now, as far as the node can tell without a round. */
enum strict_refusal turns_expected_refusal(const struct node *n);
/* Whether the node could take a turn, and write in it, without waiting for its disk, memory or a backlog. */
bool turns_is_healthy(const struct node *n);
/* What the current turn is waiting for, or WAIT_CAUSES if there is no turn and no client wants one. */
enum wait_cause turns_wait_cause(const struct node *n);

#endif
