/* SPDX-License-Identifier: Apache-2.0 */
/* corrections: a customer whose purchases are partly taken back, by negative top-ups and partial chargebacks. Most
 * have used a cap before their daily plan. customer.h checks the purchased credit after every call. */
#ifndef QUIPU_SIM_BUDGETS_CORRECTIONS_H
#define QUIPU_SIM_BUDGETS_CORRECTIONS_H

#include "sim/report.h"

void scenario_corrections(uint64_t seed, struct tally *tally);

#endif
