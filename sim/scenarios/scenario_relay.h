/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of relayed links (node/peers/relay.h). */
#ifndef QUIPU_SIM_SCENARIOS_SCENARIO_RELAY_H
#define QUIPU_SIM_SCENARIOS_SCENARIO_RELAY_H

#include "sim/report.h"

void scenario_bad_link_is_masked(uint64_t seed, struct tally *tally);
void scenario_flapping_link_stays_relayed(uint64_t seed, struct tally *tally);
void scenario_relay_memory_is_bounded(uint64_t seed, struct tally *tally);
void scenario_relay_fails(uint64_t seed, struct tally *tally);
void scenario_good_link_is_kept(uint64_t seed, struct tally *tally);
void scenario_busy_tunnel_is_kept(uint64_t seed, struct tally *tally);
void scenario_congested_links_carry_no_probes(uint64_t seed, struct tally *tally);

#endif
