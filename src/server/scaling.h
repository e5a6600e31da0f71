/* SPDX-License-Identifier: Apache-2.0 */
/* scaling: keeps the member list equal to the pods of a Kubernetes StatefulSet. A pod gets the same SIGTERM for a
 * restart as for its removal, so the node reads the number of replicas. Pods with that ordinal or more are removed.
 *
 *  (1) On SIGTERM, a removed node leaves the cluster. It retries until a remaining peer has all its data on disk,
 *      and the remaining voters have a majority.
 *  (2) A remaining node forgets a removed member that is down: one that had crashed, or could not leave in time.
 *      It may only be cut off, so that overrides no vote in a region that has used `strict`.
 *  (3) If the number is 0 or cannot be read, no pod counts as removed.
 *  (4) The node is told the number, since a pod may found a cluster alone only if it is 1 (node/node.h).
 *
 * It runs on the main loop, and reads the number at startup, on SIGTERM, while a higher ordinal is down, and until the
 * node has met a peer. */
#ifndef QUIPU_SERVER_SCALING_H
#define QUIPU_SERVER_SCALING_H

#include "server/node_loop.h"

#include <uv.h>

#define SCALING_ERROR_BYTES 1024

/* A node ID of the form NAME-ORDINAL.DOMAIN:PORT. The parts point into the ID. */
struct pod_id {
    struct bytes stateful_set, rest; /* before and after -ORDINAL */
    int64_t ordinal;
};
bool pod_id_parse(const char *node_id, struct pod_id *ret_pod);

/* `read` runs in the thread pool and may block for a few seconds. */
struct replica_source {
    enum err (*read)(const struct replica_source *source, int64_t *ret_replicas, char ret_error[SCALING_ERROR_BYTES]);
    struct pod_id pod; /* this node */
};

enum scaling_phase {
    SCALING_OFF,
    SCALING_RUNNING,
    SCALING_SIGNALLED, /* a read that began before SIGTERM is in progress */
    SCALING_DECIDING,  /* the read that decides between leaving and stopping is in progress */
};

struct scaling {
    const struct replica_source *source; /* NULL: scaling stays off */
    void (*stop)(void *context);         /* stops the node without leaving */
    void *context;
    /* Private. */
    uv_loop_t *loop;
    struct node_loop *node_loop;
    enum scaling_phase phase;
    struct node_request leave, forget;
    bool is_reading, has_failed;
    atomic_bool is_leave_due; /* again, at the next tick */
    /* The pool's, while is_reading. */
    uv_work_t work;
    enum err result;
    int64_t replicas;
    char error[SCALING_ERROR_BYTES];
};

/* The caller has set the public fields and started the node loop. */
void scaling_start(struct scaling *s, uv_loop_t *loop, struct node_loop *node_loop);
/* Call every few seconds. */
void scaling_tick(struct scaling *s);
/* Call on SIGTERM. Either the node leaves or `stop` is called, possibly at once. */
void scaling_terminate(struct scaling *s);
/* Call when the node begins to stop, for any reason. */
void scaling_end(struct scaling *s);

#endif
