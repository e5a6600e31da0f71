/* SPDX-License-Identifier: Apache-2.0 */
/* foreign_nodes: the nodes of other clusters that this node has recently refused (cluster_guard.h), for the log and the
 * view. Private to src/node.
 *
 *  (1) A node is logged once for as long as the two keep meeting.
 *  (2) New nodes that discover each other pass through several IDs. So a node that only discovery has found is reported
 *      once it has been foreign for a while. */
#ifndef QUIPU_NODE_PEERS_FOREIGN_NODES_H
#define QUIPU_NODE_PEERS_FOREIGN_NODES_H

#include "node/part.h"
#include "node/view.h"

/* Why the two nodes have met. Only the first is an error. */
enum foreign_cause {
    FOREIGN_BY_MISTAKE, /* --peers or a member's address leads to the other cluster */
    FOREIGN_BY_DISCOVERY,
    FOREIGN_BY_RESTORE, /* a backup that is being inspected remembers the member */
};

/* ret_why receives the message, which names both clusters and the remedy. */
void foreign_nodes_add(struct node *n, struct bytes name, uint64_t cluster_id, uint64_t own_id,
                       enum foreign_cause cause, char ret_why[LINK_ERROR_BYTES]);
void foreign_nodes_remove(struct node *n, const char *name);
void foreign_nodes_show(const struct node *n, uint64_t now_ms, struct view *v);

#endif
