/* SPDX-License-Identifier: Apache-2.0 */
/* neighbours: nodes with the deployment's cluster name that belong to another cluster, and run beside it for a while.
 * They all discover each other. Neither side may get the other's members or keys, and each refusal must be shown.
 *
 * Each function leaves the neighbours stopped, and their addresses unused. */
#ifndef QUIPU_SIM_OPERATOR_NEIGHBOURS_H
#define QUIPU_SIM_OPERATOR_NEIGHBOURS_H

#include "sim/operator/deployment.h"

#define NO_ADDRESS UINT32_MAX

/* A second cluster. One of its nodes may use the machine of a stopped member, whose directory is empty. */
void neighbours_run_cluster(struct deployment *d, uint32_t reused);
/* A backup of the node, restored on another machine for a look, and then emptied with FLUSHALL. */
void neighbours_run_copy(struct deployment *d, uint32_t of);

#endif
