/* SPDX-License-Identifier: Apache-2.0 */
/* availability: strict clients that expect no error and no wait of a second, unless their node is excused. */
#ifndef QUIPU_SIM_STRICT_AVAILABILITY_H
#define QUIPU_SIM_STRICT_AVAILABILITY_H

#include "base/random.h"
#include "sim/budgets/budget_clients.h"
#include "sim/bulk/bursts.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/bad_link.h"

#define WAIT_MS_MAX 1000u
#define SLOW_RETURN_WAIT_MS_MAX 400u /* while another node returns on a slow disk: one timeout, and a few turns */
#define RECONNECT_MS 6000u           /* a dial that hangs, and a backoff */
#define CATCH_UP_MS_MAX 5000u

struct node_fault {
    uint64_t excused_until_ms; /* requests that are sent until then may fail */
    uint64_t isolated_ms;      /* since when it has had no majority; 0: it has one */
    bool may_be_slow;          /* while it is excused */
};

struct availability {
    struct strict_clients clients; /* first, for `observe` */
    struct sim *sim;
    struct node_fault nodes[STRICT_NODES_MAX];
    struct bad_link bad_link;
    struct bursts *bursts;          /* may be NULL */
    struct budget_clients *budgets; /* likewise */
    uint32_t wait_ms_max;
    uint32_t local_one_in;  /* odds per millisecond of a write of the level `local`; 0: none */
    uint32_t foreign_nodes; /* a bit for each node of another region, which has no strict clients */
};

/* Takes over the simulation, draws the clients' habits, and starts all nodes. */
void availability_begin(struct availability *a, struct sim *s, struct random *random);
/* Adds clients of budgets, with the same expectations, on nodes that all forward steps. */
struct budget_habits *availability_add_budgets(struct availability *a);
void availability_serve(struct availability *a, uint32_t ms);
void availability_excuse(struct availability *a, uint32_t node, uint32_t ms, bool may_be_slow);
/* Checks the histories, and frees the simulation. */
void availability_finish(struct availability *a);

#endif
