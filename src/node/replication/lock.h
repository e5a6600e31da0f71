/* SPDX-License-Identifier: Apache-2.0 */
/* lock: the region lock, under which commands of the level `exact` run (docs/internals/EXACT.md). It is Ricart-Agrawala
 * mutual exclusion in which a permission is the reply to a barrier (barrier.h), and so follows the peer's writes.
 * Private to src/node; clients see node/admission.h.
 *
 *  (1) The node holds the lock while it has the permission of every member of its region that is not silent.
 *  (2) It grants a peer's request once it has no holders, unless its own waiters have an older Lamport timestamp.
 *      While a peer waits, new clients queue.
 *  (3) A grant ends the node's permission from that peer, and voids its open request to it.
 *  (4) A permission ends 3/4 of the timeout after it was requested, before the peer could go on without this node.
 *      A lock in use is renewed in the background. A permission also ends with its link, since rule (7) needs the
 *      version vector that came with it.
 *  (5) A peer is silent after one timeout without a timely permission or BARRIER_BUSY, until it sends one of those or
 *      a request. It has longer while its entries arrive, or while its link is being replaced
 *      (link_monitor.h). A node sends BARRIER_BUSY while it defers a request, unless its disk is stuck.
 *  (6) After its own stall, a node restarts all timeouts and considers no peer silent.
 *  (7) Before it takes the lock, it fetches what its peers hold of unreachable members' writes.
 *  (8) A node that catches up, or whose disk is stuck, does not compete for the lock. If that lasts for
 *      CATCH_UP_TIMEOUTS timeouts, or the disk is full, its clients run without it. A sync that the lock does
 *      not wait for (early_release.h) may take that long before the disk counts as stuck.
 *  (9) If a node's clients came back soon after its previous turn, it reserves its next one: it sends the request
 *      together with its grant. A reservation counts as a waiter, and is not repeated after a turn without clients.
 * (10) If a script without the lock holds up the next commit, a grant does not wait for that commit, unless it may have
 *      writes that were made under the lock. The node then sends BARRIER_BUSY.
 * (11) A node does not compete while its journal wants or has a pause (journal_pause.h). It allows the pause once the
 *      writes that were made under the lock are in the journal. Grants treat the commits that the pause holds up as in
 *      rule (10). The node's timeouts stand still, and its disk is stuck only after CATCH_UP_TIMEOUTS timeouts.
 *      Clients that have waited through a pause get a turn before the next one. */
#ifndef QUIPU_NODE_REPLICATION_LOCK_H
#define QUIPU_NODE_REPLICATION_LOCK_H

#include "node/part.h"

/* Call after catch_up_step. */
void lock_step(struct node *n);
bool lock_has_holders(const struct node *n);
/* Rule (8): whether turns begin without the lock. */
bool lock_is_bypassed(const struct node *n);
/* Whether the lock is in use or contended, so that the node has to be stepped every barrier_period_ms. */
bool lock_is_timed(const struct node *n);

#endif
