/* SPDX-License-Identifier: Apache-2.0 */
/* finalize: the vote that makes provisional incarnations final, so that their before-images can be freed.
 *
 * The owner runs the vote for its own replica. For a replica without an owner (its node took a new id, left or was
 * forgotten) every member does. Votes only rise, so concurrent rounds agree. fork.c records and answers the votes. */
#ifndef QUIPU_NODE_FINALIZE_H
#define QUIPU_NODE_FINALIZE_H

struct node;

/* Call once per gossip round. */
void finalize_round(struct node *n);

#endif
