/* SPDX-License-Identifier: Apache-2.0 */
/* lives: the ends and absences of nodes that runs and stories need beyond those of sim.h. */
#ifndef QUIPU_SIM_LIVES_H
#define QUIPU_SIM_LIVES_H

#include "sim/sim.h"

bool sim_remove(struct sim *s, uint32_t node);  /* for good; false: no more than two are left, and it stays */
uint32_t sim_nodes_left(const struct sim *s);   /* that are not gone for good */
void sim_isolate(struct sim *s, uint32_t node); /* sim_cut_both, with each other one */

#endif
