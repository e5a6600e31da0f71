/* SPDX-License-Identifier: Apache-2.0 */
/* plan: a budget's allowance over time, with its time zone and a change that is scheduled. Private to this folder.
 *
 *  (1) A scheduled allowance replaces the current one at its start. The period that contains that time ends there.
 *  (2) The replaced allowance is kept, and applies again if a wrong clock has caused the switch.
 *  (3) Both are in the field `allowance`, the current one first.
 *  (4) After a merge, the credits may be those of a region that had another plan. They then take the merged plan as if
 *      its call had arrived late: their period keeps its spending, unless that call has begun a later one. The costs
 *      that are divided again use the highest allowance that either region has set in the period. */
#ifndef QUIPU_COMMAND_BUDGET_PLAN_H
#define QUIPU_COMMAND_BUDGET_PLAN_H

#include "command/budget/terms.h"

void plan_load(struct terms *t, struct bytes field);
/* Rule (4). Call it after plan_load, before the costs are divided. */
void plan_restore(struct terms *t, decimal spent, decimal lasting);
/* Stores what loading and advancing have changed. */
void plan_store(struct terms *t);
/* Ends the credits that are due, and begins the period of the run's time. */
void plan_advance(struct terms *t, decimal lasting);

/* False after an error, or if a step that follows a hold lacks the zone. *file holds the zone's data. */
bool plan_load_zone(struct budget_run *r, const char *name, bool is_stored, struct buffer *file,
                    struct time_zone *ret_zone);

/* These two replace a change that is scheduled. plan_change.h decides which of them a call needs. The caller
 * stores the result (plan_versions.h). */
void plan_schedule(struct terms *t, const struct allowance *a, int64_t switch_ms, bool keeps_cycle);
/* Unless it begins a period, the current one keeps its spending. */
void plan_replace(struct terms *t, const struct allowance *a, const struct time_zone *zone, int64_t now_ms,
                  bool begins_period);

#endif
