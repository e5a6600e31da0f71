/* SPDX-License-Identifier: Apache-2.0 */
/* catch_up: a node that may have missed writes holds back the commands that depend on existing values, until it has
 * merged what its reachable peers hold. It uses a poll (barrier.h). Private to src/node; clients see node/admission.h.
 *
 *  (1) It starts after a restart, a probation (node/gc/outage.h) or a stall (node/stall_detector.h). It tells the
 *      workers of a stall (node/stall.h) even if the node has no peers.
 *  (2) It waits for each member until that has replied, is silent or has stopped (node/peers/peer_wait.h).
 *  (3) It also fetches what peers hold from members that this node cannot reach, and waits until the node has removed
 *      what they have collected (node/gc/resync.h). A member that returns meanwhile gets a new timeout.
 *  (4) Clients of the levels `local` and `fresh` wait at most TIMEOUT_CATCH_UP. The lock waits for as long as
 *      the node is behind its own region, which it can also become by meeting a backlog.
 *  (5) Writes that meet the fence of a replica ID change (divergence.c) wait in the same bounded rounds.
 *  (6) After a restart, clients of all levels below `strict` also wait while a probe recovers acknowledged writes
 *      (strict/turns.h). The lock does not wait for that, since the probe needs it. */
#ifndef QUIPU_NODE_REPLICATION_CATCH_UP_H
#define QUIPU_NODE_REPLICATION_CATCH_UP_H

#include "cluster/link.h"
#include "node/admission.h"
#include "node/part.h"

enum catch_up_state {
    CATCH_UP_DONE,
    CATCH_UP_BLOCKING,
    CATCH_UP_BEHIND, /* rule (4): only the lock waits */
};

/* Per replica, for rule (3): what clients wait for a peer other than the owner to send. */
struct relay_wait {
    uint64_t began_ms, asked_ms; /* the first and the latest request for `to` */
    uint64_t to, accepted;
    uint64_t since_ms;  /* the request, or the last progress */
    link_id owner_link; /* the latest on which the owner has returned meanwhile */
};

/* Starts it, or starts it again. */
void catch_up_begin(struct node *n);
/* Rule (4). */
void catch_up_fall_behind(struct node *n);
/* Call from node_start. */
void catch_up_start(struct node *n);
void catch_up_after_stall(struct node *n);
/* Call after barrier_step. */
void catch_up_step(struct node *n, bool lock_has_waiters, bool awaits_probe);

/* Rule (3): requests those entries, and returns whether some are missing. If they take long, the node falls behind.
 * limit_ms bounds the wait for another region. */
bool catch_up_awaits_relay(struct node *n, uint64_t limit_ms);

/* Whether the node has to be stepped every barrier_period_ms. */
bool catch_up_is_timed(const struct node *n);
enum catch_up_state catch_up_state(const struct node *n);
/* Whether it has lasted TIMEOUT_CATCH_UP. */
bool catch_up_is_overdue(const struct node *n);
struct catch_up_status *catch_up_status(struct node *n);

#endif
