/* SPDX-License-Identifier: Apache-2.0 */
/* leaks: checks that idle nodes free the records of budget requests, and the ledger's acknowledged rows.
 *
 * GC never removes an entry of an ownerless replica above `complete` (docs/internals/GC.md). Such an entry pins its own
 * counter or field. A pinned field also keeps the head of its hash, and a pinned head keeps the fields, whose TTL it
 * holds. Any other record is a leak. */
#ifndef QUIPU_SIM_BUDGETS_LEAKS_H
#define QUIPU_SIM_BUDGETS_LEAKS_H

#include "sim/report.h"
#include "sim/sim.h"

/* Runs the simulation until the records are freed or overdue. All nodes must be up and connected. */
void leaks_check(struct sim *s);

void scenario_pinned_records(uint64_t seed, struct tally *tally);

#endif
