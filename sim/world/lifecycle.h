/* SPDX-License-Identifier: Apache-2.0 */
/* lifecycle: node removal and isolation, in addition to the controls in sim.h. */
#ifndef QUIPU_SIM_WORLD_LIFECYCLE_H
#define QUIPU_SIM_WORLD_LIFECYCLE_H

#include "sim/sim.h"

bool sim_remove(struct sim *s, uint32_t node);  /* permanently; false, and no effect, if at most two are left */
uint32_t sim_nodes_left(const struct sim *s);   /* that have not been removed */
void sim_isolate(struct sim *s, uint32_t node); /* partitions it from every other node */

#endif
