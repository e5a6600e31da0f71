/* SPDX-License-Identifier: Apache-2.0 */
/* round_trip: exports a budget and imports it in its own place. The budget's model does not learn of this, so the later
 * replies and ledger rows show whether the dump was complete, and whether a fault has left a part of the import. */
#ifndef QUIPU_SIM_BUDGETS_ROUND_TRIP_H
#define QUIPU_SIM_BUDGETS_ROUND_TRIP_H

#include "sim/budgets/budget_step.h"

/* Call in a strict turn that has written already. Does nothing if the budget is absent, or needs several slices. */
void round_trip_run(struct sim *s, struct sim_session *session, uint32_t budget);

#endif
