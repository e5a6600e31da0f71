/* SPDX-License-Identifier: Apache-2.0 */
/* linearizability: checks transactions of the level `exact` by what they return.
 *
 * A transaction reads a counter and a register. A write also adds its node's own digit to the counter, and sets or
 * deletes the register. The counter's value thus names the writes that the transaction saw. If each one sees all that
 * earlier ones saw or wrote, the order of execution is a linearization, because each runs between its request and its
 * reply. The register checks that sets and deletes follow the same order.
 *
 * A reply under `sync` promises that the writes which it shows survive any power loss. And a write that survives one
 * needs the writes that it has seen, even if it got no reply.
 *
 * A node may miss what another did before that node's fault, or while the two had neither a link nor a common peer,
 * until RECONNECT_MS after the fault. Its own fault excuses nothing, nor does a bad link. */
#ifndef QUIPU_SIM_EXACT_LINEARIZABILITY_H
#define QUIPU_SIM_EXACT_LINEARIZABILITY_H

#include "sim/sim.h"

#define EXACT_NODES_MAX 4u
#define RECONNECT_MS 6000u /* a dial that hangs, and a backoff */

#define RECENT_WRITES 256u

/* How many writes of each node. */
struct counts {
    uint32_t of[EXACT_NODES_MAX];
};

struct node_history {
    struct counts last;                   /* after its latest transaction */
    struct counts floor;                  /* that its `local` reads must see */
    uint32_t acknowledged;                /* of its own writes */
    uint32_t pending;                     /* ... once pending_commit is acknowledged */
    uint64_t pending_commit;              /* 0: nothing is pending */
    struct counts shown;                  /* by a reply that waits for shown_commit */
    uint64_t shown_commit;                /* 0: there is none */
    struct counts seen_by[RECENT_WRITES]; /* its latest writes, by their number */
    uint64_t fault_ends_ms;               /* UINT64_MAX: it is failing now */
    uint64_t lagged_ms;                   /* when it last had a backlog to merge, or a long step */
    bool has_run_since_fault;             /* so `last` is not excused */
};

struct linearizability {
    struct sim *sim;
    struct node_history nodes[EXACT_NODES_MAX];
    uint64_t partition_ends_ms[EXACT_NODES_MAX][EXACT_NODES_MAX];
    struct counts promised; /* by replies under `sync` */
    int64_t register_value; /* 0: absent */
    uint32_t register_writer;
    bool is_register_known; /* its writer had seen all earlier writes */
    bool is_overloaded;     /* so a node may lag. That excuses no wrong result under the lock */
};

/* Executes and checks one transaction. The caller holds the region lock. */
void linearizability_run(struct linearizability *h, uint32_t node, bool writes);
/* Checks a read of the level `local` that the node has admitted. */
void linearizability_read_local(struct linearizability *h, uint32_t node);
/* Call every millisecond. */
void linearizability_poll(struct linearizability *h);

/* Call once the nodes have converged. is_after_blackout: no write has run since all nodes lost power. */
void linearizability_check_survivors(struct linearizability *h, bool is_after_blackout);

void linearizability_fault_begins(struct linearizability *h, uint32_t node);
/* must_catch_up: it has restarted, or stalled for so long that it has to notice. */
void linearizability_fault_ends(struct linearizability *h, uint32_t node, bool must_catch_up);
/* Call after the restart. keeps_acknowledged: false after a power cut under `async`. */
void linearizability_restarted(struct linearizability *h, uint32_t node, bool keeps_acknowledged);
void linearizability_partition(struct linearizability *h, uint32_t a, uint32_t b, uint64_t ends_ms);
/* Whether a partition excuses anything now. */
bool linearizability_is_partitioned(const struct linearizability *h);
/* Whether the node has recently failed, lagged or been cut off. */
bool linearizability_may_be_behind(const struct linearizability *h, uint32_t node);
/* Whether no fault excuses this node now. */
bool linearizability_has_healthy_peers(const struct linearizability *h, uint32_t node);

#endif
