/* SPDX-License-Identifier: Apache-2.0 */
/* lock_role: whether this node competes for the region lock (lock.h), given the state of its data and its disk. A node
 * that does not compete grants every request. Private to src/node.
 *
 *  (1) It does not compete while it catches up, or while its disk would hold up the lock (node/disk_health.h). A pause
 *      may last for TIMEOUT_CATCH_UP before it counts as such a disk.
 *  (2) If clients have waited for that long, or the disk is full, they run without the lock. But a node that is
 *      behind is not partitioned: its clients wait on for as long as it hears a peer.
 *  (3) It does not compete while its journal wants or has a pause (journal_pause.h). It allows the pause once the
 *      writes that were made under the lock are in the journal. Running commands, and clients that have waited through
 *      one pause, come before the next. The peers' timeouts stand still meanwhile.
 *  (4) The workers learn when clients wait for the disk, so that they drop the writes of those that have given up
 *      (node/stall.h). */
#ifndef QUIPU_NODE_REPLICATION_LOCK_ROLE_H
#define QUIPU_NODE_REPLICATION_LOCK_ROLE_H

#include "node/admission.h"
#include "node/journal_pause.h"
#include "node/part.h"

enum role {
    ROLE_UNUSED, /* neither a client nor a peer has asked for the lock since the start */
    ROLE_COMPETES,
    ROLE_PAUSED,      /* rule (3) */
    ROLE_BEHIND,      /* rule (1) */
    ROLE_AWAITS_DISK, /* rule (1) */
    ROLE_BYPASSES,    /* rule (2) */
};

/* What one step has found. */
struct lock_condition {
    enum role role;
    enum pause_stage pause;
    bool is_disk_stuck;
    bool is_turn_owed; /* rule (3) */
};

/* Call once per step. has_clients: some wait for the lock, or have used it recently. */
struct lock_condition lock_role_step(struct node *n, const struct region_lock *lock, bool has_clients);
/* As of the latest step. */
enum role lock_role(const struct node *n);
/* Whether clients have waited for TIMEOUT_CATCH_UP because the node is behind. */
bool lock_role_is_overdue(const struct node *n);
/* Rule (3). Returns whether the journal is paused. */
bool lock_role_allow_pause(struct node *n, const struct region_lock *lock, bool has_unwritten_locked_writes);

#endif
