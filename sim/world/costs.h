/* SPDX-License-Identifier: Apache-2.0 */
/* costs: with sim_options.has_costs, a step keeps its node busy for as long as its work takes (WORK in base/force.h).
 * The node's events wait meanwhile, in order, while its workers go on.
 *
 * Work takes 32 times as long as on a real machine, and the node's units of work are that much smaller. So 30,000 keys
 * behave like a million. */
#ifndef QUIPU_SIM_WORLD_COSTS_H
#define QUIPU_SIM_WORLD_COSTS_H

#include "sim/world/world.h"

void costs_scale_options(struct sim_options *o);
void costs_begin_step(void);
void costs_end_step(struct sim *s, uint32_t node);
/* True if the task's node is busy. The task is then scheduled again. */
bool costs_postpone(struct sim *s, const struct sim_task *task);

#endif
