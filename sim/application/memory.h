/* SPDX-License-Identifier: Apache-2.0 */
/* memory: the oracle for a fault that persists. While applications keep creating keys that soon expire or are deleted,
 * the number of counters that a healthy node stores has to level off. */
#ifndef QUIPU_SIM_APPLICATION_MEMORY_H
#define QUIPU_SIM_APPLICATION_MEMORY_H

#include "sim/application/client.h"

/* Takes the fault's next step, and returns the time until it is to be called again, which is above 0. */
typedef uint32_t fault_step(struct sim *s, void *context);

struct lasting_fault {
    fault_step *step; /* NULL if the fault is in place and needs no steps, like a partitioned link */
    void *context;
    uint32_t failing_nodes; /* one bit each; they get no writes and are not checked */
    uint32_t live_keys;     /* that the fault itself writes */
};

/* Runs such traffic for a few simulated minutes, and ends the process if a node stores too much. The nodes must have
 * been started, with a grace period of at most 10 s. The fault is still in place afterwards. */
void memory_expect_bounded(struct client *c, const struct lasting_fault *fault);

#endif
