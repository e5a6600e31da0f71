/* SPDX-License-Identifier: Apache-2.0 */
/* bottleneck: what a waiting request is waiting for at this moment, and on which member. It reads the node's state and
 * changes nothing. The server turns it into metrics and warnings (server/wait_ledger.h). */
#ifndef QUIPU_NODE_BOTTLENECK_H
#define QUIPU_NODE_BOTTLENECK_H

#include <stdint.h>

/* The event that a request waits for, as its worker knows it. */
enum wait_target { TARGET_COMMIT, TARGET_LOCK, TARGET_STRICT, TARGET_BARRIER, TARGET_CATCH_UP, WAIT_TARGETS };

/* Why that event has not happened yet. */
enum wait_cause {
    CAUSE_DISK,     /* this node's journal */
    CAUSE_SCRIPT,   /* a script or transaction on this node holds up a commit or a merge */
    CAUSE_LOCK,     /* the member holds the region lock, or does not answer the request for it */
    CAUSE_VOTES,    /* the member has not voted on a strict turn */
    CAUSE_BARRIER,  /* the member has not answered a read barrier */
    CAUSE_CATCH_UP, /* this node is catching up */
    WAIT_CAUSES
};

struct bottleneck {
    enum wait_cause cause;
    const char *peer;  /* NULL: this node. Valid until the next step */
    uint64_t progress; /* changes when the event happens */
};

struct admission;
struct node;
/* Call between steps. Returns a bit for each target that is pending, and writes only the bottlenecks of those.
 * A commit that only waits for the disk is left out, since the caller times the disk. `a` is the node_admission. */
uint32_t node_bottlenecks(struct node *n, const struct admission *a, struct bottleneck ret_bottlenecks[WAIT_TARGETS]);
const char *wait_cause_name(enum wait_cause cause);

#endif
