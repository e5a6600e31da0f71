/* SPDX-License-Identifier: Apache-2.0 */
/* merge gate: keeps peers' writes out of scripts and transactions, so that a reset in one clears only what its reads
 * could see. It is a readers-writer lock: any number of atomic sections may be inside, or the node may merge.
 *
 *  (1) The node never waits. It asks, carries on with its other work, and is woken by the last section to leave.
 *  (2) After a request, sections still enter until the earlier ones have left, so a long script does not hold up new
 *      ones. Then the gate closes. A merge therefore waits for at most two sections in a row.
 *  (3) A section that finds the gate closed enters before the node can close it again. */
#ifndef QUIPU_KEYSPACE_MERGE_GATE_H
#define QUIPU_KEYSPACE_MERGE_GATE_H

#include "base/err.h"
#include "base/lock.h"

#include <stdbool.h>
#include <stdint.h>

enum merge_gate_state { MERGE_GATE_OPEN, MERGE_GATE_REQUESTED, MERGE_GATE_CLOSED };

/* Zero-initialized is open. */
struct merge_gate {
    struct spinlock lock;      /* of the members below */
    struct spinlock wait_lock; /* held while the gate is closed; sections wait on it */
    enum merge_gate_state state;
    uint32_t inside, waiting;
    uint32_t earlier;  /* the sections inside that entered before the request */
    uint32_t requests; /* so far; may wrap */
};

/* For workers. Waits while the gate is closed, and returns the ticket for merge_gate_leave. */
MUST_USE uint32_t merge_gate_enter(struct merge_gate *g);
/* True: the node can merge now, and the caller has to wake it. */
MUST_USE bool merge_gate_leave(struct merge_gate *g, uint32_t ticket);
/* For a caller that cannot wait, such as the simulator. */
bool merge_gate_is_closed(struct merge_gate *g);

/* For the node. Makes or repeats the request. True: it may merge until merge_gate_open. */
MUST_USE bool merge_gate_close(struct merge_gate *g);
void merge_gate_open(struct merge_gate *g);

#endif
