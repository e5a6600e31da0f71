/* SPDX-License-Identifier: Apache-2.0 */
/* traffic: clients that write the same few members of keys of every type through all nodes, often at the same moment.
 * Each key is busy for a short time and then left alone, so that its state outlasts the faults that it met. Some
 * requests are scripts, which take time between their read and their write. */
#ifndef QUIPU_SIM_TYPES_TRAFFIC_H
#define QUIPU_SIM_TYPES_TRAFFIC_H

#include "sim/types/timeline.h"

#define TRAFFIC_TTL_MS_MAX 4000u /* except for TTLs that outlast the run */

struct traffic;

struct traffic *traffic_new(const struct conditions *conditions, uint64_t seed, bool has_stores);
void traffic_free(struct traffic *t);

/* Call after each client_poll, and before the following. */
void traffic_advance(struct traffic *t);
/* Sends the requests of one tick, and checks their replies. */
void traffic_send(struct traffic *t);
/* Aborts the scripts that are running. No node is paused. */
void traffic_end_scripts(struct traffic *t);
/* A few requests that have waited for this node. */
void traffic_send_to(struct traffic *t, uint32_t node);
/* The node's disk may no longer have what it accepted in this round. */
void traffic_doubt(struct traffic *t, uint32_t node);
/* Checks every key on every node. Call once the nodes have converged and short TTLs have passed. */
void traffic_check(struct traffic *t);

#endif
