/* SPDX-License-Identifier: Apache-2.0 */
/* electorate: the configurations that this node knows, and so the voters of its region. Private to src/node.
 *
 * The protocol is Stoppable Paxos (Lamport, Malkhi and Zhou). Each configuration has its own register, whose last value
 * is a stop that names the next configuration (proposer.h). reconfiguration.h suggests those values.
 *
 *  (1) A configuration comes only from a chosen stop, or from a peer that has it. The latest one applies.
 *  (2) Nodes exchange votes only within one electorate, which the ID identifies.
 *  (3) A new configuration starts with no accepted value. So it is not installed during the node's own turn.
 *  (4) A node never forgets what it has voted for. The journal has the configuration and the token in one record with
 *      the acceptor's state, and only a later configuration replaces them. A data directory that is restored, copied,
 *      corrupt or used under another name only gets a new token, since the original may still vote.
 *  (5) The node also keeps and passes on the configurations of the other regions, so that a new node there cannot
 *      found a second one during a partition.
 *  (6) A voter is gone if it is forced out and no member, or if it now votes in another region under another token. An
 *      operator forces a voter out, and a renamed node its former self. Without a configuration, or if all its voters
 *      are gone, the region's members vote (founding.h).
 *  (7) So only a stop changes the region in which a node votes. Until then, a node with another --region is moving. The
 *      stop leaves a forward under the former name. A backup, and a joining node that knows no voters of its
 *      region, take their --region at once, with a new token.
 *  (8) A region that has never had a strict client has no votes to keep either, but its members share the region lock.
 *      They move without a stop once none of them has the former name, or if their new region is already running. */
#ifndef QUIPU_NODE_STRICT_ELECTORATE_H
#define QUIPU_NODE_STRICT_ELECTORATE_H

#include "cluster/membership.h"
#include "node/part.h"
#include "node/strict/configuration.h"
#include "node/strict/vote_link.h"

#define REGIONS_MAX 255u

/* Call in each step after founding_step, and before the functions below. */
void electorate_step(struct node *n, bool timed);

uint64_t electorate_id(const struct node *n); /* never 0 */
/* NULL under rule (6). */
const struct configuration *electorate_voters(const struct node *n);
/* The known configurations, then NULL. The first is that of the node's region, even if there is none. */
const struct configuration *electorate_configuration(const struct node *n, uint32_t index);
/* The configuration of the region to which the node is moving, or NULL. */
const struct configuration *electorate_destination(const struct node *n);
/* A bit for each of its voters that is gone. */
uint32_t electorate_gone(const struct node *n, const struct configuration *c);
/* This node's seat, if it were a voter. */
struct seat electorate_own_seat(const struct node *n);

/* Rule (1), for any region. */
void electorate_learn(struct node *n, const struct configuration *c);
/* The same for a stop that was chosen in that region. */
void electorate_learn_stop(struct node *n, uint64_t region, const struct configuration *next);
/* Whether a later configuration waits under rule (3). */
bool electorate_is_superseded(const struct node *n);
/* Rule (6), in each configuration in which the node has a seat. */
void electorate_force_out(struct node *n, uint64_t name_hash);

/* Whether the member votes in the same region as this node, as far as is known. */
bool electorate_includes(const struct node *n, const struct member *m);
/* Rule (7). It cannot move if the new region already has voters. */
bool electorate_is_moving(const struct node *n);
bool electorate_cannot_move(const struct node *n);

/* The node's region has had a strict client. This sets acceptor_is_used and has it announced. */
void electorate_note_use(struct node *n);
/* The same for a peer's region, to which this node may belong. */
void electorate_note_peer_use(struct node *n, const struct voter_report *peer);
/* Whether the region of these voters is known to have had one. A restart loses that knowledge of other regions. */
bool electorate_is_used(const struct node *n, const struct configuration *c);
/* Whether the node has started with the configurations of a backup. */
bool electorate_is_restored(const struct node *n);
/* Rises with each change of a configuration, and at the first use. */
uint64_t electorate_version(const struct node *n);
/* Whether the region's configuration is on this node's disk. */
bool electorate_is_durable(const struct node *n);

/* The start of the record of voters_record.h. */
void electorate_write(const struct node *n, struct buffer *out);
MUST_USE enum err electorate_recover(struct node *n, struct reader *r);
/* During recovery: drops the configurations and the token. */
void electorate_discard(struct node *n);
/* Rules (4) and (7), after recovery. */
enum directory_state {
    DIRECTORY_INTACT,
    DIRECTORY_NEW, /* intact, but the node has not finished joining (peers/bootstrap.h) */
    DIRECTORY_MAY_BE_OUTDATED,
    DIRECTORY_RESTORED,
};
void electorate_finish_recovery(struct node *n, enum directory_state directory);

#endif
