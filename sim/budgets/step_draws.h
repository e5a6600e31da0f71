/* SPDX-License-Identifier: Apache-2.0 */
/* step_draws: the random steps that the clients of budget_clients.h send. */
#ifndef QUIPU_SIM_BUDGETS_STEP_DRAWS_H
#define QUIPU_SIM_BUDGETS_STEP_DRAWS_H

#include "sim/budgets/budget_clients_state.h"

/* Any step, or the resend of one. */
struct budget_step_sent draw_step(struct budget_clients *c);
/* The next step of a pipeline. Mostly its result, or that of an earlier one, depends on their order. */
struct budget_step_sent draw_follower(struct budget_clients *c, const struct budget_step_sent *earlier);
/* Adds differences between the attempts of a step. */
void draw_variation(struct sim *s, struct budget_step_sent *step);
/* A charge that is valid and succeeds. */
struct budget_step_sent draw_covered_charge(struct budget_clients *c);
/* A step without an id. */
struct budget_step_sent draw_budgets(struct sim *s, enum budget_action action);

#endif
