/* SPDX-License-Identifier: Apache-2.0 */
/* retry_faults: the crashes, stalls and partitions of the random scenarios in which clients retry with ids. */
#ifndef QUIPU_SIM_SCENARIOS_RETRY_FAULTS_H
#define QUIPU_SIM_SCENARIOS_RETRY_FAULTS_H

#include "sim/sim.h"

#define NO_OWN_FAULT UINT32_MAX

struct retry_faults {
    void (*start)(struct sim *s, uint32_t node);
    uint32_t own_count;     /* of faults that the scenario injects itself */
    uint32_t revive_weight; /* each fault has the weight 1 */
    uint32_t wait_ms_max;   /* for which the present faults may go on */
};

/* Ends all faults, and starts the nodes that are down. */
void retry_faults_revive(struct sim *s, const struct retry_faults *faults);
/* Injects or ends a fault at random. Returns the number of an own fault, which the caller injects, or NO_OWN_FAULT. */
uint32_t retry_faults_inject(struct sim *s, const struct retry_faults *faults, uint32_t node);

#endif
