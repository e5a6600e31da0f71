/* SPDX-License-Identifier: Apache-2.0 */
#ifndef QUIPU_SIM_SCENARIOS_SCENARIO_DRAINS_H
#define QUIPU_SIM_SCENARIOS_SCENARIO_DRAINS_H

#include "sim/report.h"

void scenario_drains_of_leaving_nodes(uint64_t seed, struct tally *tally);

#endif
