/* SPDX-License-Identifier: Apache-2.0 */
/* estimates: what an open reservation has counted on each rate limit. Private to this folder.
 *
 * A writer may settle with any negative cost. A spender gets back at most its reservation's cost, and only from the
 * bucket that has counted it, so it never erases the usage of other requests. */
#ifndef QUIPU_COMMAND_BUDGET_ESTIMATES_H
#define QUIPU_COMMAND_BUDGET_ESTIMATES_H

#include "command/budget/run.h"

/* For a new reservation, once it has its record and its limits have counted. */
void estimates_store(struct budget_run *r);
/* For a settlement, before its limits are checked. It reduces a spender's negative costs to what it may get back. */
void estimates_bound_refunds(struct budget_run *r);

#endif
