/* SPDX-License-Identifier: Apache-2.0 */
/* early_release: passes the region lock on once the holder's commit is written, so that the nodes' syncs overlap
 * (docs/internals/EXACT.md). unsynced.h keeps clients from relying on such a commit, and boot_marker.h keeps the node
 * from reusing its sequence numbers. Private to src/node.
 *
 *  (1) A commit is published before its sync only while a grant waits for it.
 *  (2) That needs the boot marker on disk, and OPTION_UNSYNCED from every connected peer. Otherwise the grant waits for
 *      the sync.
 *  (3) A node does not compete for the lock until its marker is on disk, so no peer waits for that sync either.
 *  (4) An append that the lock depends on does not wait for the previous sync. */
#ifndef QUIPU_NODE_REPLICATION_EARLY_RELEASE_H
#define QUIPU_NODE_REPLICATION_EARLY_RELEASE_H

#include "node/part.h"

/* Rule (2). */
bool early_release_is_possible(const struct node *n);
/* Rule (3), for a node that has clients: requests the marker, and returns whether they have to wait for it. */
bool early_release_awaits_marker(struct node *n);
/* Publishes the written commits, or returns false and prepares for the next time. */
bool early_release_publish(struct node *n);
/* Call after the step's grants. is_waiting: this node has asked for a turn. */
void early_release_step(struct node *n, bool is_waiting);

#endif
