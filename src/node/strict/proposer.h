/* SPDX-License-Identifier: Apache-2.0 */
/* proposer: this node's Paxos proposer (acceptor.h). It runs one round at a time, for turns.h. Private to src/node.
 *
 *  (1) A value is chosen once a quorum of the voters (vote_quorum.h) has accepted it under one number.
 *  (2) Phase 1 needs the promises of a quorum, and the node must hold their floors. Phase 2 then proposes the value
 *      with the highest number among them. That is a probe. It decides every earlier proposal for good.
 *  (3) A node that has had a number chosen may use the next one without phase 1, or hand it over to one peer. It
 *      does so once, and only in the same electorate.
 *  (4) Commands run under that number only when the node holds the chosen value: its floor and its writes. None
 *      run in the founding electorate, which can change during a turn.
 *  (5) A probe that finds no open value proposes a stop, if one is suggested (reconfiguration.h). Nothing follows a
 *      stop in its configuration. The next one begins once a quorum of its voters has accepted the stop too, so that
 *      each of its quorums holds the floor.
 *  (6) Writes are sent only once a restart would find them, or take a new replica ID for another reason.
 *  (7) If the quorum is no majority, phase 1 also needs the other members of the region (founding.h). */
#ifndef QUIPU_NODE_STRICT_PROPOSER_H
#define QUIPU_NODE_STRICT_PROPOSER_H

#include "node/strict/vote_link.h"

enum proposal_outcome {
    PROPOSAL_PENDING,
    PROPOSAL_CHOSEN,
    PROPOSAL_REFUSED, /* its writes may still be chosen. Another probe may succeed */
};

void proposer_receive(struct node *n, struct peer_link *l, struct bytes body);
/* Whether a turn may begin without a probe. */
bool proposer_is_current(const struct node *n);
/* Rule (3): gives the next number to the peer that takes the region lock next, if this node is passing that on. */
void proposer_hand_over(struct node *n);
/* The number of the latest proposal, apart from this node's probes that have directly followed it. Those have run no
 * command, and have decided no other value. */
uint64_t proposer_latest_turn(const struct node *n);

/* A round begins with one of these two, and ends with proposer_close. */
void proposer_probe(struct node *n);
/* Before a turn's commands run. Returns its number. */
struct vote_id proposer_open(struct node *n);
/* After the commands. Any writes are in the append that has just begun. */
void proposer_propose(struct node *n, const struct writes *writes);
enum proposal_outcome proposer_step(struct node *n);
/* Whether the node has accepted the proposal of this round, and that vote is on disk. */
bool proposer_has_voted(const struct node *n);
void proposer_close(struct node *n);

/* The time that the round needs beyond the usual, because it carries large writes. */
uint64_t proposer_transfer_ms(const struct node *n);

#endif
