/* SPDX-License-Identifier: Apache-2.0 */
/* finalize: the vote that makes provisional incarnations final, so that their before-images can be freed.
 *
 * The owner runs the vote for its own replica. For a replica without an owner (its node took a new id, left or was
 * forgotten) every member does. Votes only rise, so concurrent rounds agree. history.c records and answers the votes.
 *
 * With a grace period (gc/outage.h), the owner does not wait for absent members that are verified, and a node
 * without members votes alone. docs/internals/GC.md gives the reasons and what this gives up. */
#ifndef QUIPU_NODE_REPLICATION_FINALIZE_H
#define QUIPU_NODE_REPLICATION_FINALIZE_H

#include "node/part.h"

/* An incarnation that has written this many entries holds enough memory to be finalized early. */
#define FINALIZE_BUSY_ENTRIES 4096u

/* Whether a replica that no connected peer owns can be taken to have no owner. False while a member is absent, stalled
 * or on probation, so true implies that none is excused. */
bool finalize_knows_all_owners(const struct node *n);
/* Call once per gossip round. */
void finalize_round(struct node *n);
/* Call in every step. */
void finalize_step(struct node *n);

#endif
