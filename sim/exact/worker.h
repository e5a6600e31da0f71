/* SPDX-License-Identifier: Apache-2.0 */
/* worker: a client of the level `exact` with a worker of its own, and the checks of how long it waits. */
#ifndef QUIPU_SIM_EXACT_WORKER_H
#define QUIPU_SIM_EXACT_WORKER_H

#include "sim/exact/linearizability.h"
#include "sim/world/session.h"

enum worker_state { WORKER_IDLE, WORKER_WAITING, WORKER_RUNNING };

struct workload {
    uint32_t think_ms_max, script_ms_max;
    uint32_t write_percent;
    bool only_increments;    /* so a node admits the requests during its initial sync */
    uint32_t wait_ms_max;    /* of a client whose own node does not fail */
    uint32_t backlog_ms_max; /* in addition, if a fault may have left its node with a backlog */
};

struct sim_worker {
    uint32_t node;
    enum worker_state state;
    struct sim_session session;
    uint64_t due_ms;        /* of the next request, or of the end of the running one */
    uint64_t waits_from_ms; /* the request, or the end of its node's fault */
    bool is_resting;        /* it sends no new request */
    bool was_interrupted;   /* its node stalled while the request ran, so nothing is promised for it */
};

/* Call every millisecond, also while its node is down or paused. */
void sim_worker_step(struct sim_worker *w, struct linearizability *h, const struct workload *load);

#endif
