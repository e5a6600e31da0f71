/* SPDX-License-Identifier: Apache-2.0 */
/* pod: a node in a Kubernetes StatefulSet. Its peers have no DNS records while they are pending, so their absence does
 * not show that it is alone. Only the number of replicas does (peers/initial_sync.h, rule 7). */
#ifndef QUIPU_NODE_POD_H
#define QUIPU_NODE_POD_H

#include <stdint.h>

#define PODS_UNKNOWN 0u

struct node;

/* Before node_start. */
void node_runs_in_pod(struct node *n);
/* After node_start, with the result of each attempt to read that number. The caller has the node stepped. */
void node_report_pods(struct node *n, uint64_t count);

#endif
