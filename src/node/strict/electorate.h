/* SPDX-License-Identifier: Apache-2.0 */
/* electorate: the configurations that this node knows, and so the voters of its region. Private to src/node.
 *
 * The protocol is Stoppable Paxos (Lamport, Malkhi and Zhou). Each configuration has its own register, whose last value
 * is a stop that names the next configuration (proposer.h). reconfiguration.h suggests those values.
 *
 *  (1) A configuration comes only from a chosen stop, or from a peer that has it. The latest one applies.
 *  (2) Nodes exchange votes only within one electorate, which the ID identifies.
 *  (3) A new configuration starts with no accepted value. So it is not installed during the node's own turn.
 *  (4) The journal has the configuration and the token in one record with the acceptor's state. A data directory that
 *      is empty, restored, copied or corrupt, or is used under another name or region, gets a new token.
 *  (5) The node also keeps and passes on the configurations of the other regions, so that a new node there cannot
 *      found a second one during a partition.
 *  (6) A voter is gone if an operator has forced it out and it is no member, or if it now runs in another region.
 *      Without a configuration, or if all its voters are gone, the region's members vote (founding.h). */
#ifndef QUIPU_NODE_STRICT_ELECTORATE_H
#define QUIPU_NODE_STRICT_ELECTORATE_H

#include "node/part.h"
#include "node/strict/configuration.h"

#define REGIONS_MAX 255u

/* Call in each step after founding_step, and before the functions below. */
void electorate_step(struct node *n, bool timed);

uint64_t electorate_id(const struct node *n); /* never 0 */
/* NULL under rule (6). */
const struct configuration *electorate_voters(const struct node *n);
/* The known configurations, then NULL. The first is that of the node's region, even if there is none. */
const struct configuration *electorate_configuration(const struct node *n, uint32_t index);
/* A bit for each of its voters that is gone. */
uint32_t electorate_gone(const struct node *n, const struct configuration *c);
/* This node's seat, if it were a voter. */
struct seat electorate_own_seat(const struct node *n);

/* Rule (1), for any region. */
void electorate_learn(struct node *n, const struct configuration *c);
/* Whether a later configuration waits under rule (3). */
bool electorate_is_superseded(const struct node *n);
/* Rule (6), in each configuration in which the node has a seat. */
void electorate_force_out(struct node *n, uint64_t name_hash);

/* Sets acceptor_is_used, and has that journaled and announced. */
void electorate_note_use(struct node *n);
/* Rises with each change of a configuration, and at the first use. */
uint64_t electorate_version(const struct node *n);
/* Whether the region's configuration is on this node's disk. */
bool electorate_is_durable(const struct node *n);

/* The start of the record of voters_record.h. */
void electorate_write(const struct node *n, struct buffer *out);
MUST_USE enum err electorate_recover(struct node *n, struct reader *r);
/* During recovery: drops the configurations and the token. */
void electorate_discard(struct node *n);
/* After recovery: whether the node was in another region before. */
bool electorate_has_moved(const struct node *n);
/* Rule (4), after recovery. Returns whether it has discarded what was recovered. */
bool electorate_finish_recovery(struct node *n, bool may_be_outdated);

#endif
