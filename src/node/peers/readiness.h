/* SPDX-License-Identifier: Apache-2.0 */
/* readiness: tells the peers whether clients should be sent to this node, and records what they report. It only
 * observes replication; its output is the view, from which node/routing.h chooses. Private to src/node.
 *
 *  (1) A node takes a rank when it is ready, reaches a majority (cluster/quorum.h) and holds all that its peers report.
 *      A node that does not know its cluster (bootstrap.h) has no majority, and one that is refused is not ready.
 *      Nor is a node whose disk is stuck (node/disk_health.h).
 *  (2) That rank is above all that it knows, so a returning node does not displace the primary.
 *  (3) It drops the rank when it is not ready, loses the majority or has stalled, and then has to catch up again.
 *  (4) A report ends with its link, so clients leave a crashed node before the peer timeout. It counts again while
 *      other members reach that peer, so that one broken link does not divide the clients. */
#ifndef QUIPU_NODE_PEERS_READINESS_H
#define QUIPU_NODE_PEERS_READINESS_H

#include "cluster/membership.h"
#include "node/part.h"
#include "node/view.h"

struct readiness_link {
    bool has_status; /* the peer was sent this node's current status */
};

/* As of the last step; see cluster/quorum.h. */
bool readiness_has_majority(const struct node *n);
void readiness_show(const struct node *n, struct view *v);
/* Whether the member's last report still holds (4). */
static inline bool readiness_has_report(const struct member *m)
{
    return member_is_connected(m) && m->status_link != 0;
}
/* A bit for each enum shared_setting in which that report differs from this node. */
uint32_t readiness_differing_settings(const struct node *n, const struct member *m);
/* The member's last report, of which only the usage and the region remain if it has ended (4). */
struct member_status readiness_of(const struct member *m);
/* Call before the link becomes its member's. The last report stands if the link only replaces another. */
void readiness_link_up(struct node *n, const struct peer_link *l);
void readiness_receive(struct node *n, struct peer_link *l, struct bytes body);
/* Rule (3), after a stall. */
void readiness_drop_rank(struct node *n);
void readiness_step(struct node *n, bool timed);

#endif
