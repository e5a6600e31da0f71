/* SPDX-License-Identifier: Apache-2.0 */
/* exact_run: a cluster with clients of the level `exact` on each node, and the checker of their history. */
#ifndef QUIPU_SIM_EXACT_EXACT_RUN_H
#define QUIPU_SIM_EXACT_EXACT_RUN_H

#include "sim/bulk/bursts.h"
#include "sim/exact/worker.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/bad_link.h"

#define WORKERS_PER_NODE 2u

/* It must not move in memory. */
struct exact {
    struct sim *sim;
    struct linearizability history;
    struct bad_link bad_link;
    struct workload loads[EXACT_NODES_MAX];
    struct sim_worker workers[EXACT_NODES_MAX * WORKERS_PER_NODE];
    struct sim_session readers[EXACT_NODES_MAX]; /* of the level `local` */
    struct strict_clients *strict;               /* may be NULL */
    struct bursts *bursts;                       /* may be NULL */
};

/* Draws the clients' habits, and starts all nodes. */
void exact_begin(struct exact *e, struct sim *s);
void exact_serve(struct exact *e, uint32_t ms);

#endif
