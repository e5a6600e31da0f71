/* SPDX-License-Identifier: Apache-2.0 */
/* tampering: a client that writes a budget's keys with ordinary commands, which a node must refuse. */
#ifndef QUIPU_SIM_BUDGETS_TAMPERING_H
#define QUIPU_SIM_BUDGETS_TAMPERING_H

#include "sim/budgets/budget_step.h"

/* Call after the step has run in this session. `number` selects the key and the command. */
void tampering_try(struct sim *s, struct sim_session *session, const struct budget_step_sent *step, uint32_t number);

#endif
