/* SPDX-License-Identifier: Apache-2.0 */
/* period_ends: one client's holds span the end of their credit, and it settles one of them below `strict`, before or
 * after that end. In most rounds it resends that step to a node that lacks it, and a member stays down until the next
 * period, which delays the correction. Every strict reply must be that of budget_model.h, which gets the cost once. */
#ifndef QUIPU_SIM_BUDGETS_PERIOD_ENDS_H
#define QUIPU_SIM_BUDGETS_PERIOD_ENDS_H

#include "sim/report.h"

void scenario_period_ends(uint64_t seed, struct tally *tally);
/* The same client takes back a top-up, a cost, a scheduled plan or the whole budget, without faults. */
void scenario_budget_reversals(uint64_t seed, struct tally *tally);

#endif
