/* SPDX-License-Identifier: Apache-2.0 */
/* lock: the region lock, under which commands of the level `exact` run (docs/internals/EXACT.md). It is Ricart-Agrawala
 * mutual exclusion in which a permission is the reply to a barrier (barrier.h), and so follows the peer's writes.
 * lock_role.h decides whether the node competes. Private to src/node; clients see node/admission.h.
 *
 *  (1) The node holds the lock while it competes, and has the permission of every member of its region that is neither
 *      silent nor stopped (peer_wait.h).
 *  (2) It grants a peer's request once it has no holders, unless it competes with an older Lamport timestamp. While a
 *      peer waits, new clients queue.
 *  (3) A grant ends the node's permission from that peer, and voids its open request to it.
 *  (4) A permission ends 3/4 of the timeout after it was requested, before the peer could go on without this node.
 *      A lock in use is renewed in the background. A permission also ends with its link, since rule (6) needs the
 *      version vector that came with it.
 *  (5) A node sends BARRIER_BUSY while it defers a request or its new link waits for a sync, unless its disk is stuck.
 *      That restarts the peer's timeout. A silent peer stays so until it sends that, a timely permission, a request
 *      or a backlog.
 *  (6) Before it takes the lock, it fetches what its peers hold of unreachable members' writes.
 *  (7) If a node's clients came back soon after its previous turn, it reserves its next one: it sends the request
 *      together with its grant. A reservation counts as a waiter, and is not repeated after a turn without clients.
 *  (8) If a script without the lock or a pause of the journal holds up a commit, a grant does not wait for that commit,
 *      unless it may have writes that were made under the lock. The node then sends BARRIER_BUSY.
 *  (9) A node that is behind withdraws: it gives each peer a permission without a time limit, since their requests
 *      would queue behind its backlog. That ends with the node's next request, which it sends once it has caught up.
 *      Without clients, it also waits until it is ready and its link waits for no sync.
 *      The peer also drops it after its own stall, or when a backlog arrives, since it could miss that request.
 * (10) A peer that has restarted cannot hold the lock before it has sent a request. Until that or its first permission,
 *      it is silent after one barrier period, even if it sends BARRIER_BUSY, unless it has a backlog to send. So
 *      clients do not wait for its first syncs.
 * (11) A permission does not follow deletes whose tombstones are collected. So a node is behind while it has to
 *      reconcile with a peer of its region, which the checkpoint before the permission reveals (node/gc/resync.h). */
#ifndef QUIPU_NODE_REPLICATION_LOCK_H
#define QUIPU_NODE_REPLICATION_LOCK_H

#include "node/replication/lock_role.h"

/* Call after catch_up_step. */
void lock_step(struct node *n);
/* Call when the links have closed, if clients may run before the next lock_step. */
void lock_expire(struct node *n);
bool lock_has_holders(const struct node *n);
/* Whether the node holds it without a recent reply from some member of the region. */
bool lock_lacks_member(const struct node *n);
/* Whether the lock is in use or contended, so that the node has to be stepped every barrier_period_ms. */
bool lock_is_timed(const struct node *n);

#endif
