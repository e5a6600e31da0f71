/* SPDX-License-Identifier: Apache-2.0 */
/* read_barrier: runs the rounds that clients' reads wait for, by rules (4) and (6) of barrier.h. Private to src/node.
 */
#ifndef QUIPU_NODE_REPLICATION_READ_BARRIER_H
#define QUIPU_NODE_REPLICATION_READ_BARRIER_H

#include "node/replication/barrier.h"

/* is_suspended: rule (6). */
void read_barrier_step(struct node *n, bool timed, bool is_suspended);
/* During a round: when it may be time to suspect a link, or to give up. */
uint64_t read_barrier_wake_at_ms(const struct node *n);

#endif
