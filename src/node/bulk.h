/* SPDX-License-Identifier: Apache-2.0 */
/* bulk: work on many keys runs in slices, and yields to clients and to the region lock between them
 * (docs/internals/BULK_WORK.md). Private to src/node; workers see bulk_gate.h.
 *
 *  (1) The node continues its own bulk work only in a timed step, by one slice. The next such step comes from its
 *      timer, so all events that have arrived meanwhile come first.
 *  (2) Each new entry adds to a debt, which enlarges the slices of expiry and GC. They thus keep up with any load.
 *  (3) Once the lock has been used, a bulk writer waits while a healthy peer of the region lacks more than a window of
 *      this node's entries. That includes GC, except for its debt. So little is queued ahead of the lock's messages.
 *  (4) The writers have a barrier timeout of patience with a peer, which earns it back by merging. A peer is sick while
 *      none is left, or if it is too far behind to catch up soon.
 *  (5) A node merges a slice of a peer's entries without waiting for its previous sync, and reports that to the peer.
 *      That applies to receipts too, which would otherwise pause the links (node_intake).
 *  (6) Other regions' writers do not wait. While the lock is in use, the node reads their links one slice at a time,
 *      and rests after each for as long as it took to merge. */
#ifndef QUIPU_NODE_BULK_H
#define QUIPU_NODE_BULK_H

#include "node/bulk_gate.h"
#include "node/part.h"

#define BULK_SLICE_CELLS_DEFAULT 1024u

/* Rule (2). */
enum debtor { DEBTOR_EXPIRY, DEBTOR_GC, DEBTORS };

/* Call before the step's other work. It expires keys. */
void bulk_begin_step(struct node *n, bool timed);
struct bulk_gate *bulk_gate(const struct node *n);

/* Rule (1). */
bool bulk_may_run(const struct node *n);
/* Work is left. Each timed step forgets the earlier calls. */
void bulk_continue_at(struct node *n, uint64_t at_ms);
/* Rule (2): the cells to add to this slice. */
uint32_t bulk_repay(struct node *n, enum debtor debtor);
void bulk_add_debt(struct node *n, enum debtor debtor, uint32_t cells);
/* Call when it has nothing left to do, or nothing that it can do now. */
void bulk_forgive(struct node *n, enum debtor debtor);
/* More entries than this are a backlog, which no healthy peer has under rule (3). */
uint64_t bulk_backlog(const struct node *n);

#endif
