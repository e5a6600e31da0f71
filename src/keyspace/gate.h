/* SPDX-License-Identifier: Apache-2.0 */
/* gate: keeps some work of the node out of the clients' sections, such as scripts. It is a readers-writer lock: any
 * number of sections may be inside, or the node may do that work. The keyspace has two gates (section.h).
 *
 *  (1) The node waits for some microseconds at most. Then it carries on with its other work, and is woken by the last
 *      section to leave.
 *  (2) After a request, sections still enter until the earlier ones have left, so a long script does not hold up new
 *      ones. Then the gate closes. The node therefore waits for at most two sections in a row.
 *  (3) A section that finds the gate closed enters before the node can close it again. */
#ifndef QUIPU_KEYSPACE_GATE_H
#define QUIPU_KEYSPACE_GATE_H

#include "base/err.h"
#include "base/lock.h"

#include <stdbool.h>
#include <stdint.h>

enum gate_state { GATE_OPEN, GATE_REQUESTED, GATE_CLOSED };

/* Zero-initialized is open. */
struct gate {
    struct spinlock lock;      /* of the members below */
    struct spinlock wait_lock; /* held while the gate is closed; sections wait on it */
    atomic_bool is_granted;    /* closed, with no section inside; may be read without the lock */
    enum gate_state state;
    uint32_t inside, waiting;
    uint32_t earlier;  /* the sections inside that entered before the request */
    uint32_t requests; /* so far; may wrap */
};

/* For workers. Waits while the gate is closed, and returns the ticket for gate_leave. */
MUST_USE uint32_t gate_enter(struct gate *g);
/* True: the node can do its work now, and the caller has to wake it. */
MUST_USE bool gate_leave(struct gate *g, uint32_t ticket);
/* For a caller that cannot wait, such as the simulator. */
bool gate_is_closed(struct gate *g);

/* For the node. Makes or repeats the request. True: it may do its work until gate_open. */
MUST_USE bool gate_close(struct gate *g);
/* Also withdraws a request that has not been granted. */
void gate_open(struct gate *g);

#endif
