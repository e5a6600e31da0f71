/* SPDX-License-Identifier: Apache-2.0 */
/* deployment: an operator's machines and load balancers, and the single actions of which procedures.h is made. The
 * clients (requests.h) run whenever time passes here. Sets of nodes have a bit for each node.
 *
 * A site is what the operator regards as one region, whatever the --region of its nodes is at the moment.
 *
 *  (1) A site's load balancer sends requests to each node that passes the deployment's probe, unless it is drained.
 *  (2) The operator sees only what the probes, `quipu status` and the commands' results show.
 *  (3) An action that does not succeed within PATIENCE_MS fails the run, unless its function returns a result. */
#ifndef QUIPU_SIM_OPERATOR_DEPLOYMENT_H
#define QUIPU_SIM_OPERATOR_DEPLOYMENT_H

#include "sim/operator/probes.h"
#include "sim/operator/requests.h"

#define SITES_MAX 2u
#define PATIENCE_MS 60000u /* above the longest dial backoff, plus a node's wait for unreachable peers */
#define START_DELAY_MS_MAX 15000u
#define LOADING_MS_MAX 20000u

struct site_plan {
    uint32_t nodes;     /* those that the operator wants to run */
    const char *region; /* for new nodes; NULL: none */
    uint32_t renames;
};

struct deployment {
    struct sim *sim;
    struct random random;
    struct requests requests;
    struct site_plan sites[SITES_MAX];
    enum probe probe;
    bool uses[REQUEST_KINDS];
    uint32_t think_ms_max;
    uint32_t slow_loading_one_in; /* the odds that a node with data takes long to load it */

    uint32_t machines_used;
    uint32_t neighbours;              /* the machines that only other clusters have used */
    uint32_t with_data;               /* the nodes whose data directory is not empty */
    uint32_t starting;                /* the nodes that do not answer yet, ... */
    uint64_t start_ms[MACHINES_MAX];  /* ... until this time */
    uint64_t launch_ms[MACHINES_MAX]; /* when their processes begin to load */
    uint32_t passing, drained, busy;  /* busy: they have open requests */
    uint64_t probe_due_ms, request_due_ms;
};

uint32_t deployment_draw(struct deployment *d, uint32_t below);
uint32_t deployment_nodes(const struct deployment *d); /* of all sites */
void deployment_run_ms(struct deployment *d, uint64_t ms);

/* Returns a new machine with the site's region, which has not been started. */
uint32_t deployment_add(struct deployment *d, uint32_t site);
/* Returns at once. The node's port opens after the delay. If it has data, it then loads for a random time. */
void deployment_start(struct deployment *d, uint32_t node, uint32_t delay_ms);
/* With SIGTERM, or sometimes with SIGKILL or by switching the machine off. */
void deployment_stop(struct deployment *d, uint32_t node);
void deployment_empty_directory(struct deployment *d, uint32_t node);
/* Takes the nodes out of their load balancers, and waits until `quipu status` shows no lag. A start undoes that. */
void deployment_drain(struct deployment *d, uint32_t nodes);
/* `quipu leave`. */
void deployment_leave(struct deployment *d, uint32_t node);
/* `quipu forget`, on any node that runs. The manual says when to add --override-vote. */
enum override { OVERRIDE_NEVER, OVERRIDE_IF_REFUSED, OVERRIDE_ALWAYS };
void deployment_forget(struct deployment *d, const char *name, enum override override);

/* Waits until the nodes have started, and then up to limit_ms until they all pass the probe. */
bool deployment_try_probe(struct deployment *d, uint32_t nodes, enum probe probe, uint32_t limit_ms);
/* The same, but the run fails if they do not. */
void deployment_await_probe(struct deployment *d, uint32_t nodes, enum probe probe, uint32_t limit_ms);
/* Waits until every node shows exactly the sites' nodes as members, all of them alive. */
void deployment_await_members(struct deployment *d);
/* Every node has to pass all probes, and to serve each kind of request that the clients use. */
void deployment_expect_service(struct deployment *d);

#endif
