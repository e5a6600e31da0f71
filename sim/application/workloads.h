/* SPDX-License-Identifier: Apache-2.0 */
/* workloads: what applications do with keys and TTLs. A few sessions run at a time, each on a new key, which it uses
 * through all nodes until its history is full. Keys are read until the end of the run. */
#ifndef QUIPU_SIM_APPLICATION_WORKLOADS_H
#define QUIPU_SIM_APPLICATION_WORKLOADS_H

#include "base/random.h"
#include "sim/application/application.h"
#include "sim/application/client.h"

#define WORKLOAD_TTL_MS_MAX 30000u /* except for TTLs that outlast the run */

struct workloads;

struct workloads *workloads_new(struct client *client, workload_set kinds, uint64_t seed);
void workloads_free(struct workloads *w);

/* Call after each client_poll, and before the following. */
void workloads_advance(struct workloads *w);
/* Sends the requests that are due. */
void workloads_write(struct workloads *w);
/* Each session sends a request to this node, as if it had waited there. */
void workloads_write_to(struct workloads *w, uint32_t node);
void workloads_read(struct workloads *w);

/* Once all nodes have synced and short TTLs have passed: they must agree. Gives the keys that may remain a short TTL.
 */
void workloads_finish(struct workloads *w);
/* After that has passed too. */
void workloads_expect_no_keys(struct workloads *w);

#endif
