/* SPDX-License-Identifier: Apache-2.0 */
/* sweeper: decides when this node sweeps the meters (keyspace/meter/sweep.h), and how far. Private to src/node.
 *
 *  (1) Of the connected nodes, the one with the lowest name sweeps. Two sweepers only cause more writes.
 *  (2) It goes by the earliest of their clocks, and by the longest retention that any member has reported.
 *  (3) Freeing minutes loses no amount, and needs nothing more. Hours need a majority, a report from every member
 *      that has not been absent for over a day, and a clock that a peer confirms or that has been steady for a while.
 *      Days also need all members, and a meter loses one an hour at most. Ids need the same as hours, and a poll.
 *      Those of untimed events need only the clock.
 *  (4) A pass starts only when the connected peers have the previous one on disk. So a floor is replicated before its
 *      deletions, and a repair before its floor.
 *  (5) Every node with a memory limit measures the void buckets and untimed ids (keyspace/meter/void_buckets.h): once
 *      per id window, and constantly near the limit, where it also evicts those ids. */
#ifndef QUIPU_NODE_METERS_SWEEPER_H
#define QUIPU_NODE_METERS_SWEEPER_H

#include "node/part.h"

void sweeper_step(struct node *n);
uint64_t sweeper_wake_at_ms(const struct node *n);

#endif
