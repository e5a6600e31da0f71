/* SPDX-License-Identifier: Apache-2.0 */
/* plan: a budget's allowance over time, with its time zone and a change that is scheduled. Private to this folder.
 *
 *  (1) A scheduled allowance replaces the current one at its start. The period that contains that time ends there.
 *  (2) The replaced allowance is kept, and applies again if a wrong clock has caused the switch.
 *  (3) Both are in the field `allowance`, the current one first, which is all that release 0.7.0 reads. */
#ifndef QUIPU_COMMAND_BUDGET_PLAN_H
#define QUIPU_COMMAND_BUDGET_PLAN_H

#include "command/budget/terms.h"

void plan_load(struct terms *t, struct bytes field);
void plan_store(struct terms *t);
/* Ends the credits that are due, and begins the period of the run's time. */
void plan_advance(struct terms *t, decimal lasting);

/* The allowance that was set last. */
const struct allowance *plan_latest(const struct terms *t);
/* It is scheduled if its start is ahead and the current one has started. It replaces one that is scheduled. */
void plan_set(struct terms *t, const struct allowance *a);

#endif
