/* SPDX-License-Identifier: Apache-2.0 */
/* homes: a client charges budgets on any node of two regions, and resends each step until one accepts it. Meanwhile an
 * operator moves the budgets back and forth, and renames, loses and removes regions. Links and nodes fail.
 *
 *  (1) Only a budget's home accepts a step, and it does so once the faults have ended. Both regions serve reads.
 *  (2) Each reply shows all earlier steps once, also directly after a handover, and a resend is a replay.
 *  (3) After a take-over by force, or concurrent first steps, the merged budget has the steps of both regions, and
 *      exactly one home. */
#ifndef QUIPU_SIM_BUDGETS_HOMES_H
#define QUIPU_SIM_BUDGETS_HOMES_H

#include "sim/report.h"
#include "sim/sim.h"

static inline bool homes_have_seed(uint64_t seed)
{
    return seed % 16 == 6;
}

void scenario_budget_homes(uint64_t seed, struct tally *tally);

#define ALL_BUDGETS UINT32_MAX
/* For other scenarios with an east and a west: the region of these nodes takes the budget over by force. */
void homes_take_by_force(struct sim *s, uint32_t first_node, uint32_t nodes_count, uint32_t budget);

#endif
