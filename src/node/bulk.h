/* SPDX-License-Identifier: Apache-2.0 */
/* bulk: work on many keys runs in slices, and yields to clients and to the region lock between them
 * (docs/internals/BULK_WORK.md). Private to src/node; workers see bulk_gate.h.
 *
 *  (1) The node does a slice of its own bulk work only in a timed step. The next one comes from its timer, so all
 * events that have arrived meanwhile come first. (2) Each new entry adds to a debt, which enlarges the slices of expiry
 * and GC. They thus keep up with any load. (3) Once the lock has been used, a bulk writer waits while a healthy peer of
 * the region lacks more than a window of this node's entries. That includes GC, except for its debt. So little is
 * queued ahead of the lock's messages. (4) A peer is healthy from the moment that it is within the window, until it has
 * been outside for a barrier timeout. (5) A node reports to its peer after each slice of that peer's entries that it
 * has merged. */
#ifndef QUIPU_NODE_BULK_H
#define QUIPU_NODE_BULK_H

#include "node/bulk_gate.h"
#include "node/part.h"

#define BULK_SLICE_CELLS_DEFAULT 1024u

/* Rule (2), for one kind of work. */
struct bulk_debt {
    uint64_t entries; /* that have been accounted for */
    uint64_t cells;   /* set it to 0 when no work is left */
};

/* Rule (4). Per link. */
struct bulk_link {
    uint64_t healthy_until_ms; /* UINT64_MAX within the window */
};

/* Call before the step's other work. It expires keys. */
void bulk_begin_step(struct node *n, bool timed);
/* Call after lock_step. */
void bulk_pace_writers(struct node *n);
struct bulk_gate *bulk_gate(struct node *n);

/* Rule (1). */
bool bulk_may_run(const struct node *n);
/* Work is left. Each timed step forgets the earlier calls. */
void bulk_continue_at(struct node *n, uint64_t at_ms);
/* Rule (2): the cells to add to this slice. */
uint32_t bulk_repay(const struct node *n, struct bulk_debt *debt);
/* Rule (3), in entries. A longer queue is a backlog. */
uint64_t bulk_window(const struct node *n);

#endif
