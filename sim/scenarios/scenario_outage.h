/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers of the scenarios with an excused member. */
#ifndef QUIPU_SIM_SCENARIOS_SCENARIO_OUTAGE_H
#define QUIPU_SIM_SCENARIOS_SCENARIO_OUTAGE_H

#include "sim/scenarios/scenario_common.h"

#define GRACE_MS 10000u
#define PHASE_MS 30000u /* enough to excuse a member, to finalize and to collect */
#define SETTLE_MS 120000u

/* Starts a cluster that excuses members after GRACE_MS, and lets it settle. */
struct sim *outage_scenario_begin(uint32_t nodes, uint64_t seed, struct tally *tally);

#endif
