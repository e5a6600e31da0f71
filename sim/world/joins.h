/* SPDX-License-Identifier: Apache-2.0 */
/* joins: an operator who runs `quipu join` where a node refuses another cluster. That is done only in runs in which a
 * disk was lost, rolled back, corrupted or restored, so that any other split of the cluster fails the run. */
#ifndef QUIPU_SIM_WORLD_JOINS_H
#define QUIPU_SIM_WORLD_JOINS_H

#include "sim/sim.h"

/* Call when the node has logged a refusal. */
void joins_schedule(struct sim *s, uint32_t node);
/* For SIM_TASK_JOIN. It repeats until the node shows no foreign node. */
void joins_run(struct sim *s, uint32_t node);

#endif
