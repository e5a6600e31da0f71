/* SPDX-License-Identifier: Apache-2.0 */
/* peer_wait: how long a node waits for a member's reply to a read barrier, a poll or a lock request (barrier.h).
 * Private to src/node.
 *
 *  (1) The member has one barrier timeout. A delay on this node, by a stall or a script, starts the timeout again.
 *  (2) It has TIMEOUT_DELAYED_REPLY while its entries arrive, or its link is being replaced (link_monitor.h).
 *  (3) A member is not silent while its reply is queued behind a backlog: it is this node that is behind. The
 *      timeout starts again. Except for a read, which then ends, the node checks this after half a timeout. So the
 *      member has the other half once the backlog is gone, and the lock withdraws before its peers give up on it.
 *  (4) A member that is known to have stopped gets no time.
 *  (5) After a barrier period without a reply, the link is checked. */
#ifndef QUIPU_NODE_PEERS_PEER_WAIT_H
#define QUIPU_NODE_PEERS_PEER_WAIT_H

#include "node/peers/region.h"
#include "node/replication/barrier.h"

/* By the rule that applies. */
enum peer_verdict { PEER_IN_TIME, PEER_DELAYED, PEER_HAS_BACKLOG, PEER_STOPPED, PEER_SILENT };

/* Call at least once per barrier period while the reply is missing. The first call starts the timeout. */
enum peer_verdict peer_wait_judge(struct node *n, struct member *m, enum barrier_kind kind);
/* Starts it now. */
void peer_wait_start(const struct node *n, struct member *m, enum barrier_kind kind);
/* The next call of peer_wait_judge starts it again. For the lock, the member is then no longer silent. */
void peer_wait_restart(struct member *m, enum barrier_kind kind);
/* Restarts all timeouts: this node has not run for a while (stall_detector.h). */
void peer_wait_after_stall(struct node *n);
/* When that was last called. */
uint64_t peer_wait_resumed_ms(const struct node *n);
void peer_wait_extend_all(struct node *n, enum barrier_kind kind, uint64_t by_ms);
/* Rule (3): the reply waits for a merge, or the peer answers and has yet to send at least that many own entries. */
bool peer_has_backlog(const struct node *n, struct peer_link *l, enum barrier_kind kind, uint64_t entries);
/* Rule (4). Evidence from before this node's latest stall does not count. */
bool peer_has_stopped(const struct node *n, const struct member *m);

#endif
