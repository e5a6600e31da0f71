/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of relayed links (node/peers/relay.h). */
#ifndef QUIPU_SIM_STORIES_RELAY_H
#define QUIPU_SIM_STORIES_RELAY_H

#include "sim/report.h"

void story_bad_link_is_masked(uint64_t seed, struct tally *tally);
void story_flapping_link_stays_relayed(uint64_t seed, struct tally *tally);
void story_relay_memory_is_bounded(uint64_t seed, struct tally *tally);
void story_relay_fails(uint64_t seed, struct tally *tally);
void story_good_link_is_kept(uint64_t seed, struct tally *tally);

#endif
